//! How far the build of a view has come, and why it does not get on.

use cql_mutation::{Position, ReplicaRows};
use cql_types::{HostId, Token};
use node_env::Injected;
use node_replica::{ReadError, WriteError};

const PAGE_ROWS: u64 = 512;

/// Why a build does not get on for now.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// The view is gone.
    #[error("the view was dropped")]
    Dropped,
    /// This node is no longer a complete replica of the next base rows.
    #[error("a tablet of the base table has left this node")]
    NotStored,
    /// The base rows cannot be read; their tablet may have left.
    #[error("cannot read the base table: {0}")]
    Read(#[from] ReadError),
    /// Too few view replicas take the rows.
    #[error("cannot write the view: {0}")]
    Write(#[from] WriteError),
    /// A base replica does not take the rows that it lacks.
    #[error("cannot repair the base table: {0}")]
    Repair(WriteError),
    /// A base replica may have a write that the others lack, or lack one and have no build of its own.
    #[error("node {0} has a replica of the base table, and is down")]
    ReplicaDown(HostId),
    /// A replica of a strongly consistent base table may still take writes without the view.
    #[error("node {0} has not confirmed that it knows the view")]
    Unconfirmed(HostId),
    /// This node's clock would decide which cells of a strongly consistent table have expired.
    #[error("the clock of this node is not confirmed by the other nodes; synchronize the clocks")]
    UncheckedClock,
    /// A base row with this token does not fit a transaction.
    #[error("a row of the partition with token {} is too large for a transaction; shorten or delete it, or drop the view", .0.0)]
    RowTooLarge(Token),
    /// How rows of the page violate the index. The reasons quote keys, so they are not a part of the message.
    #[error("rows violate the unique index; see violation in system.messina_view_builds")]
    Violated(Vec<String>),
    /// An injection point failed it.
    #[error(transparent)]
    Injected(#[from] Injected),
}

/// How far a range of base tokens is built.
#[derive(Debug, Clone)]
pub struct BuildCursor {
    first: Token,
    pub(super) last: Token,
    pub(super) resume: Option<Box<Position>>,
    is_done: bool,
    /// The size of the next page, which shrinks to get past a row that is too large.
    pub(super) rows: u64,
    /// In a strongly consistent table: no write without the view can be committed up to this token any more.
    pub(super) fenced_to: Option<Token>,
    /// The last token of the next page, if its rows violate a unique index.
    pub(super) violated_to: Option<Token>,
    for_all_from: Option<Token>,
}

impl BuildCursor {
    /// Before the first row of these tokens.
    #[must_use]
    pub const fn new(first: Token, last: Token) -> Self {
        Self {
            first,
            last,
            resume: None,
            is_done: false,
            rows: PAGE_ROWS,
            fenced_to: None,
            violated_to: None,
            for_all_from: None,
        }
    }

    /// The first and the last token that are left; `None` at the end.
    #[must_use]
    pub fn remaining(&self) -> Option<(Token, Token)> {
        (!self.is_done).then_some((self.next_token(), self.last))
    }

    /// The token from which on every page has had the rows of all replicas; `None` if the last page has not.
    #[must_use]
    pub const fn for_all_from(&self) -> Option<Token> {
        self.for_all_from
    }

    /// Moves it to `next`, behind a page that has had the rows of all replicas, or only of some.
    pub(super) fn advance(&mut self, next: Self, is_for_all: bool) {
        // An earlier page may have had a part of the first partition.
        let first = match &self.resume {
            Some(position) => position.token.next(),
            None => Some(self.first),
        };
        *self = Self {
            for_all_from: self.for_all_from.or(first).filter(|_| is_for_all),
            ..next
        };
    }

    /// Keeps the lower half of the tokens that are left, and returns a cursor for the upper half.
    /// A single token cannot be split.
    pub fn split_off(&mut self) -> Option<Self> {
        let (next, last) = self.remaining().filter(|(next, last)| next < last)?;
        self.last = Token::from_unsigned(next.unsigned().midpoint(last.unsigned()));
        Some(Self::new(Token(self.last.0 + 1), last))
    }

    /// Keeps the tokens of a page whose rows violate a unique index, and returns a cursor for those behind it, if there are any.
    pub fn split_behind_violation(&mut self) -> Option<Self> {
        let end = self.violated_to.take().filter(|end| *end < self.last)?;
        let behind = Self::new(end.next()?, self.last);
        self.last = end;
        Some(behind)
    }

    /// Moves it behind a page that has had all rows up to the token `end`, without building one.
    #[cfg(feature = "simulation")]
    pub fn skip_to_end_of(&mut self, end: Token) {
        *self = self.behind(&ReplicaRows::default(), end);
    }

    pub(super) fn next_token(&self) -> Token {
        self.resume
            .as_ref()
            .map_or(self.first, |position| position.token)
    }

    /// Orders the cursors of one range by how far they are.
    pub(super) fn progress(&self) -> impl Ord + use<> {
        let resume = self.resume.as_ref().map(|at| {
            (
                at.token,
                at.key.clone(),
                at.clustering.is_none(),
                at.clustering.clone(),
            )
        });
        (self.is_done, self.next_token(), resume)
    }

    /// Behind a page of the tokens up to `end`.
    pub(super) fn behind(&self, page: &ReplicaRows, end: Token) -> Self {
        let resume = page.complete_to.clone().map(|(token, key)| {
            let last = page.partitions.last().filter(|last| last.key == key);
            Box::new(Position {
                token,
                key,
                clustering: last.and_then(|last| last.complete_to.clone()),
                partition_has_rows: false,
                remaining_rows: None,
                remaining_in_partition: None,
            })
        });
        self.resuming(resume, end)
    }

    /// Behind a page that has ended at `resume`, or else has had all tokens up to `end`.
    pub(super) fn resuming(&self, resume: Option<Box<Position>>, end: Token) -> Self {
        let next = end.next().filter(|_| resume.is_none() && end < self.last);
        Self {
            first: next.unwrap_or(self.first),
            last: self.last,
            is_done: resume.is_none() && next.is_none(),
            resume,
            rows: PAGE_ROWS.min(2 * self.rows),
            fenced_to: self.fenced_to,
            violated_to: None,
            for_all_from: self.for_all_from,
        }
    }
}

#[cfg(test)]
mod tests {
    use cql_types::PartitionKey;

    use super::*;

    #[test]
    fn a_partition_counts_for_all_replicas_only_if_each_of_its_pages_does() {
        let mut cursor = BuildCursor::new(Token(0), Token(99));
        for (ends_in, is_for_all, from) in [
            (5, true, Some(0)),
            (7, true, Some(0)),
            (7, false, None),
            (7, true, Some(8)),
            (20, true, Some(8)),
        ] {
            let key = PartitionKey::from_components(&[b"key"]).unwrap();
            let page = ReplicaRows {
                partitions: Vec::new(),
                complete_to: Some((Token(ends_in), key)),
            };
            let next = cursor.behind(&page, Token(99));
            cursor.advance(next, is_for_all);
            assert_eq!(cursor.for_all_from(), from.map(Token));
        }
    }
}
