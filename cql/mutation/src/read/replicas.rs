//! One answer of several replicas.
//!
//! ```text
//!  replicas ──► ReadResult::digest ──► all equal? ──► the answer of any of them
//!                                        └ no, or digests do not suffice
//!  replicas ──► ReplicaRows ──► reconcile ──► rows up to where all of them know everything
//!                   ▲                  ├────► what each of them lacks ──► writes to them
//!                   └── ask again ◄────┘      those that stopped too early
//! ```
//!
//! The answers are sources of a [`Reconciler`], as memtables and files are where a replica reads. So filters, limits, static
//! rows and pages come behind merging, and mean the same.
//!
//! A replica stops where it thinks that there is enough. If the others know that its rows are deleted, too few are left, and
//! what follows them there is not known: the answer ends at this place, and goes on when the replica was asked for more.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::RangeBounds as _;

use bytes::Bytes;
use cql_schema::Table;
use cql_types::Token;

use super::command::Partitions;
use super::remaining::{PartitionRank, RemainingPartitions};
use super::{
    Order, PartitionAction, PartitionHead, PartitionRows, Position, Progress, ReadCommand,
    ReadResult, Reconciler, ReplicaRows, RowCopies, SortedRows,
};
use crate::DecodeError;
use crate::clustering::ClusteringKey;
use crate::row::{RowBuf, RowRef};

/// The merged answer of several replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reconciled {
    /// The rows, and where the next page goes on.
    pub result: ReadResult,
    /// What the replicas have together of all that decided these rows; [`ReplicaRows::missing_in`] tells what one of them
    /// lacks.
    pub merged: ReplicaRows,
    /// How to go on within the page, if there is room left in it and rows may follow.
    pub more: Option<ShortRead>,
}

/// How a page goes on whose replicas stopped too early.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShortRead {
    /// The read behind the rows that were answered, for what is left of the page.
    pub command: ReadCommand,
    /// The replicas, by the number of their answer, that know of nothing there: they have to answer this command. The
    /// answers of the others serve again.
    pub replicas: Vec<usize>,
}

/// Merges the answers of some replicas to `command`, or to one before it, see [`ShortRead`].
///
/// The rows end where the first of the answers ends, or earlier if a limit is reached. Costs a copy of all rows.
///
/// # Panics
/// If one of [`ShortRead::replicas`] was not asked again.
#[must_use]
pub fn reconcile(command: &ReadCommand, table: &Table, responses: &[ReplicaRows]) -> Reconciled {
    let remaining = RemainingPartitions::new(command);
    let ends = responses.iter().filter_map(|response| {
        let (token, key) = response.complete_to.as_ref()?;
        let Some(end) = remaining.rank(*token, key) else {
            unreachable!("a response ends before the start of the read: {key:?}")
        };
        Some(end)
    });
    let end = ends.min();
    let mut partitions: BTreeMap<PartitionRank<'_>, Vec<&PartitionRows>> = BTreeMap::new();
    for partition in responses.iter().flat_map(|response| &response.partitions) {
        // Others were read before, or are not known by all.
        let place = remaining.rank(partition.token, &partition.key);
        if let Some(place) = place.filter(|place| end.is_none_or(|end| *place <= end)) {
            partitions.entry(place).or_default().push(partition);
        }
    }
    let mut reconciler = Reconciler::merging(command, table);
    for versions in partitions.values() {
        if read_partition(&mut reconciler, command.order, versions) == Progress::Stop {
            break;
        }
    }
    if let Some((_, token, key)) = end {
        reconciler.end_after(token, key);
    }
    let (result, merged) = reconciler.finish_rows();
    let more = result
        .more
        .as_ref()
        .zip(command.page.remaining_after(&result));
    let more = more.map(|(position, page)| {
        let replicas = responses.iter().enumerate();
        let replicas = replicas.filter(|(_, response)| !response.is_complete_after(position));
        ShortRead {
            command: ReadCommand {
                resume: Some(position.clone()),
                page,
                ..command.clone()
            },
            replicas: replicas.map(|(number, _)| number).collect(),
        }
    });
    Reconciled {
        result,
        merged,
        more,
    }
}

fn read_partition<'c>(
    reconciler: &mut Reconciler<'c>,
    order: Order,
    versions: &[&'c PartitionRows],
) -> Progress {
    let Some(PartitionRows { token, key, .. }) = versions.first() else {
        unreachable!("a partition that no replica has")
    };
    let mut head = PartitionHead::default();
    for PartitionRows { update, .. } in versions {
        let static_row = update.static_row.as_ref().map(RowBuf::as_ref);
        head.add(update.deletion, static_row);
        head.tombstones.add(update.tombstones.clone());
    }
    if reconciler.begin_partition(Cow::Borrowed(key), *token, head) == PartitionAction::Stop {
        return Progress::Stop;
    }
    let sources = versions.iter().map(|version| version.source(order));
    let mut sources: Vec<SortedRows> = sources.collect();
    loop {
        let Ok(progress) = reconciler.run(&mut sources, u64::MAX);
        match progress {
            Progress::Budget => {}
            Progress::Partition | Progress::Stop => return progress,
            Progress::RowOutgrowsPage => unreachable!("rows in a response must be complete"),
        }
    }
}

impl ReadResult {
    /// Whether the [digests](ReadResult::digest) of other replicas confirm this result of a command.
    ///
    /// When the last row of a range fills a page, a replica that has yet to ask another shard ends
    /// behind that partition, and one that has not says that nothing follows. Their rows agree, and
    /// this result then takes the end that lets the read go on.
    pub fn match_digests(&mut self, digests: &[u128], command: &ReadCommand) -> bool {
        let own = self.digest();
        if digests.iter().all(|digest| *digest == own) {
            return true;
        }
        let rows_left = command.rows_left().saturating_sub(self.rows);
        let Some(end) = self.behind_last_partition(command.row_limit.map(|_| rows_left)) else {
            return false;
        };
        let equivalent = [self.digest_with_end(None), self.digest_with_end(Some(&end))];
        let is_match =
            equivalent.contains(&own) && digests.iter().all(|digest| equivalent.contains(digest));
        if is_match {
            self.more = Some(end);
        }
        is_match
    }

    /// Reads the answer of another node to a command.
    ///
    /// # Errors
    /// As [`ReadResult::decode`], and if it has a partition or ends in one that was not asked for.
    pub fn decode_response(bytes: &Bytes, command: &ReadCommand) -> Result<Self, DecodeError> {
        Self::decode_requested(bytes, |token, key| match &command.partitions {
            Partitions::Keys(keys) => keys.iter().any(|remaining| remaining.as_bytes() == key),
            Partitions::Range { start, end } => (*start, *end).contains(&token),
        })
    }

    /// As [`ReadResult::decode_response`]; `is_asked` knows the partitions of the request.
    pub(super) fn decode_requested(
        bytes: &Bytes,
        is_asked: impl Fn(Token, &[u8]) -> bool,
    ) -> Result<Self, DecodeError> {
        let result = Self::decode(bytes)?;
        let mut last = None;
        let mut partitions = result
            .iter()
            .map(|row| row.partition)
            .filter(|one| last.replace(one.key) != Some(one.key));
        if partitions.all(|one| is_asked(one.token, one.key))
            && result
                .more
                .as_ref()
                .is_none_or(|end| is_asked(end.token, end.key.as_bytes()))
        {
            return Ok(result);
        }
        Err(DecodeError::Invalid {
            what: "a response has a partition that was not requested",
        })
    }
}

impl PartitionRows {
    /// The rows in reading order.
    fn source(&self, order: Order) -> SortedRows {
        let mut copies = RowCopies::with_capacity(self.update.rows.len() + 1);
        let mut copy = |(key, row): &(ClusteringKey, RowBuf)| copies.push(key, row.as_ref());
        match order {
            Order::Forward => self.update.rows.iter().for_each(&mut copy),
            Order::Reverse => self.update.rows.iter().rev().for_each(&mut copy),
        }
        let Some(end) = &self.complete_to else {
            return SortedRows::complete(copies);
        };
        let last = match order {
            Order::Forward => self.update.rows.last(),
            Order::Reverse => self.update.rows.first(),
        };
        if last.is_none_or(|(last, _)| last != end) {
            // A source ends at its last row. One without anything changes nothing.
            copies.push(end, RowRef::trusted(&[]));
        }
        SortedRows::cut(copies)
    }
}

impl ReplicaRows {
    /// Whether it knows what follows a position at which it knows everything.
    fn is_complete_after(&self, position: &Position) -> bool {
        let Some(last) = &position.clustering else {
            let end = self.complete_to.as_ref();
            return end.is_none_or(|(_, key)| *key != position.key);
        };
        let mut partitions = self.partitions.iter();
        let partition = partitions.find(|partition| partition.key == position.key);
        partition.is_none_or(|partition| partition.complete_to.as_ref() != Some(last))
    }
}
