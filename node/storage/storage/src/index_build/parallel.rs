//! Lets several flush workers build one index side by side, if the engine takes concurrent ingests.
//!
//! Each slice takes the first keys that are neither built nor taken, locks their tokens, and writes
//! an ingest of its own. One slice at a time also moves the mark over all that is built behind it
//! without a gap. The others write no mark, and so need not wait for each other.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::{Space, Token};

use crate::index::catalog::Indexes;
use crate::index::layout::IndexId;
use crate::layout::key::{FRONT, parse_space_token};
use crate::space::SpaceRange;
use crate::spaces::rules::key_bounds;

/// Each slice adds a run. So many fit between the backlog at which none begins, and that which delays writes.
const SLICES_MAX: usize = 32;

/// The work of one slice that runs beside others of its index.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct ParallelTask {
    pub(super) id: IndexId,
    /// Its first key, which has the first locked token.
    pub(super) from: Vec<u8>,
    pub(super) locked: SpaceRange,
    pub(super) moves_mark: bool,
}

/// The slices of a node that run side by side.
#[derive(Default)]
pub(super) struct ParallelSlices {
    running_max: usize,
    running: Vec<ParallelTask>,
    /// An index whose slice has failed gets no other until this time, however many of them succeed.
    pub(super) retries: BTreeMap<IndexId, Duration>,
}

impl ParallelSlices {
    /// For so many flush workers of shards. One more worker is then left for other builds.
    pub(super) fn new(workers: usize) -> Self {
        Self {
            running_max: workers.min(SLICES_MAX),
            ..Self::default()
        }
    }

    /// Whether the build of this index may have them. The lists of a vector index mix all tokens.
    pub(super) fn may_build(&self, indexes: &Indexes, id: IndexId) -> bool {
        let definition = indexes.definition(id);
        self.running_max > 1 && definition.is_some_and(|(_, index)| index.vector().is_none())
    }

    pub(super) fn running_in(&self, space: Space) -> usize {
        let running = self.running.iter();
        running.filter(|task| task.id.space == space).count()
    }

    /// Takes about `span` tokens for a slice of an index whose mark is at `build_from`. After
    /// `None`, the end of a running slice is the time to ask again.
    pub(super) fn begin(
        &mut self,
        indexes: &Indexes,
        id: IndexId,
        build_from: &[u8],
        span: u64,
    ) -> Option<ParallelTask> {
        if self.running.len() >= self.running_max {
            return None;
        }
        let others = || self.running.iter().filter(|task| task.id == id);
        let (mut taken, mut locked) = (indexes.built_keys(id), SpaceRange::whole(id.space));
        for task in others() {
            taken.add(task.from.clone()..key_bounds(task.locked).1);
        }
        let token_of = |key: &[u8]| {
            let found = parse_space_token(key).filter(|(space, _)| *space == id.space);
            found.map(|(_, token)| token)
        };
        let from = if let Some(gap) = taken.first_gap(id.space, build_from) {
            locked.first = token_of(&gap.start).unwrap_or(Token::MIN);
            locked.last = Token(locked.first.0.saturating_add_unsigned(span));
            if let Some(end) = token_of(&gap.end) {
                // A key that is only a token comes before all entries of that token.
                let last = Token(end.0 - i64::from(gap.end.len() == FRONT));
                locked.last = locked.last.min(last);
            }
            gap.start
        } else if others().next().is_none() {
            // All is built, so a slice of the last token only has to move the mark.
            locked.first = Token::MAX;
            key_bounds(locked).0
        } else {
            return None;
        };
        let task = ParallelTask {
            id,
            from,
            locked,
            moves_mark: !others().any(|task| task.moves_mark),
        };
        self.running.push(task.clone());
        Some(task)
    }

    /// The catalog must know by now what the slice has built.
    pub(super) fn end(&mut self, task: &ParallelTask) {
        self.running.retain(|other| other != task);
    }
}
