//! Looks at the requests that wait behind the current one, and has the store prefetch their rows.
//!
//! The look-ahead is only a hint: an outdated statement or a malformed frame costs a useless prefetch.

use cql_protocol::Frame;
use cql_types::{Partitioner, TableId};
use node_coordinator::Coordinator;

use crate::peek::{ExecuteLayout, PeekedExecute, split_frame};
use crate::statement::{Statement, StatementKind, WriteStatement};
use crate::statement_cache::RecentStatements;
use crate::statement_id::StatementId;

/// The number of frames in a batch is prime, so that statements that take turns are all learned.
const BATCH_FRAMES: usize = 13;

/// The number of frames that pass without a look after a batch that had little to prefetch.
const BACKOFF_FRAMES: usize = 251;

const STATEMENTS_MAX: usize = 8;
const KEY_COLUMNS_MAX: usize = 4;

/// A longer key is not worth hashing twice.
const KEY_BYTES_MAX: usize = 128;

/// The markers in which the requests of a statement have their partition key.
#[derive(Clone, Copy)]
struct KeyMarkers {
    id: StatementId,
    table: TableId,
    partitioner: Partitioner,
    markers: [u16; KEY_COLUMNS_MAX],
    columns: usize,
    /// The statement reads a row whose key in the row cache follows from the partition key alone.
    reads_cached_row: bool,
}

impl KeyMarkers {
    fn of_statement(id: &StatementId, statement: &Statement) -> Option<Self> {
        let table = match &statement.kind {
            StatementKind::Read(select) => select.plan.table(),
            StatementKind::Write(WriteStatement::One(plan)) => plan.table(),
            StatementKind::Write(WriteStatement::Batch(_))
            | StatementKind::Transaction(_)
            | StatementKind::Use(_)
            | StatementKind::Explain(_)
            | StatementKind::Utility(_) => return None,
        };
        let (key, mut markers) = (&statement.partition_key, [0; KEY_COLUMNS_MAX]);
        markers.get_mut(..key.len())?.copy_from_slice(key);
        (!key.is_empty()).then_some(Self {
            id: *id,
            table: table.id,
            partitioner: table.partitioner,
            markers,
            columns: key.len(),
            reads_cached_row: matches!(statement.kind, StatementKind::Read(_))
                && table.clustering().is_empty()
                && table.options.caches_rows(),
        })
    }

    /// The serialized partition key of a request. A composite key is written into `buffer`.
    #[inline]
    fn serialized_key<'a>(
        &self,
        execute: &PeekedExecute<'a>,
        buffer: &'a mut [u8; KEY_BYTES_MAX],
    ) -> Option<&'a [u8]> {
        let markers = self.markers.get(..self.columns)?;
        if let [only] = markers {
            return execute
                .marker_value(*only)
                .filter(|key| key.len() <= KEY_BYTES_MAX);
        }
        let mut end = 0;
        for marker in markers {
            let value = execute.marker_value(*marker)?;
            let length = u16::try_from(value.len()).ok()?.to_be_bytes();
            let parts: [&[u8]; 3] = [&length, value, &[0]];
            for part in parts {
                buffer.get_mut(end..end + part.len())?.copy_from_slice(part);
                end += part.len();
            }
        }
        buffer.get(..end)
    }
}

/// The look-ahead of one connection.
#[derive(Default)]
pub(crate) struct LookAhead {
    /// The statements that the connection has executed, the newest first.
    statements: [Option<KeyMarkers>; STATEMENTS_MAX],
    /// The frames that are executed before the next batch.
    countdown: usize,
}

impl LookAhead {
    /// Counts a frame that was executed, and returns whether the next batch is due.
    #[inline]
    pub(crate) fn is_batch_due(&mut self) -> bool {
        self.countdown = self.countdown.saturating_sub(1);
        self.countdown == 0
    }

    #[inline]
    fn markers_of(&self, id: &StatementId) -> Option<&KeyMarkers> {
        self.statements
            .iter()
            .flatten()
            .find(|known| known.id == *id)
    }

    fn learn_markers(&mut self, last: &RecentStatements) {
        let Some(new) = last
            .executed()
            .and_then(|(id, statement)| KeyMarkers::of_statement(id, statement))
        else {
            return;
        };
        // A table that was dropped and created again has another id.
        if let Some(known) = self
            .statements
            .iter_mut()
            .flatten()
            .find(|known| known.id == new.id)
        {
            *known = new;
            return;
        }
        self.statements.rotate_right(1);
        let [newest, ..] = &mut self.statements;
        *newest = Some(new);
    }

    /// Prefetches for the first frames of `input`, which follows the frame `executed`.
    #[inline(never)]
    pub(crate) fn prefetch_batch(
        &mut self,
        coordinator: &Coordinator,
        (executed, last): (&Frame, &RecentStatements),
        mut input: &[u8],
    ) {
        let store = coordinator.local_shards().replica().store();
        let Some(mut prefetcher) = store.prefetcher() else {
            self.countdown = BACKOFF_FRAMES;
            return;
        };
        self.learn_markers(last);
        let (state, layout) = (coordinator.state_seen(), ExecuteLayout::like(executed));
        let (mut frames, mut prefetched, mut buffer) = (0, 0, [0; KEY_BYTES_MAX]);
        while frames < BATCH_FRAMES
            && let Some((frame, rest)) = split_frame(input)
        {
            input = rest;
            frames += 1;
            if let Some(execute) = layout.peek_execute(frame)
                && let Some(known) = self.markers_of(execute.id)
                && let Some(key) = known.serialized_key(&execute, &mut buffer)
                && let Some(route) = state.route(known.table)
            {
                let token = known.partitioner.token(key);
                if (state.local.shards == 1 || route.owner(token) == Some(coordinator.shard()))
                    && let Some(space) = route.space(token)
                {
                    prefetcher.add_partition(space, token);
                    if known.reads_cached_row {
                        prefetcher.add_cached_row(space, token, key);
                    }
                    prefetched += 1;
                }
            }
        }
        prefetcher.prefetch_all();
        self.countdown = if prefetched * 3 < frames {
            BACKOFF_FRAMES
        } else {
            frames
        };
    }
}
