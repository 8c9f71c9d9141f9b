//! Imports chunks on one replica.
//!
//! Chunks go to the old and the new replicas of their tablets. Each checks, before and after its import, that it sees the
//! placement by which they were routed. So a move that begins later streams the rows, and any other has got them directly.
//! The routing node also watches for a move and its reverse; see [`crate::placement`].
//!
//! Rows of a strongly consistent table bypass the Raft logs, so their newest write time goes through these first.
//! Other rows come without their Paxos state, so a time that some clock may not have reached becomes the table's ballot floor.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cql_types::{HostId, TableId, Token, WriteTime};
use node_cluster::{ClusterState, Tablet};
use node_env::{Deadline, NodeClock, Published, offload};
use node_group0::Group0Handle;
use node_storage::{ExportChunk, ImportBatch, SpaceRange};
use node_strong::{Origin, StrongHandle};

use crate::chunk::Chunk;
use crate::columns::ColumnMap;
use crate::error::StepError;
use crate::format::Id;
use crate::store::Snapshots;

/// The sender may have applied a change a moment earlier.
const STATE_TIMEOUT: Duration = Duration::from_secs(1);
const BACKLOG_INTERVAL: Duration = Duration::from_millis(20);

/// No clock that is in sync is behind another by so many microseconds.
const RECENT_MICROS: i64 = 30_000_000;

/// The table of an import, as the restore has found it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Target {
    pub(crate) table: TableId,
    pub(crate) truncation: i64,
    pub(crate) restore: Id,
}

/// Starts a check of views unless the rows are known to be stored before their restore has ended. Otherwise the builds may have
/// passed them, and an install goes on when its import is cancelled.
struct Install<'c> {
    check_views: &'c (dyn Fn(TableId) + Send + Sync),
    /// The table, while that is not known.
    unsure: Option<TableId>,
}

impl Drop for Install<'_> {
    fn drop(&mut self) {
        if let Some(table) = self.unsure {
            (self.check_views)(table);
        }
    }
}

pub(crate) fn moved() -> StepError {
    StepError::Transient("the tablets or the table have changed".to_owned())
}

/// The newest write time of each mutation, and that of the stored rows.
fn write_times(rows: &ExportChunk) -> impl Iterator<Item = WriteTime> {
    let times = rows.mutations.iter().map(|one| one.update.max_timestamp());
    times.chain([rows.rows.max_timestamp()]).flatten()
}

fn is_in_the_future(time: WriteTime, now: WriteTime) -> bool {
    time > now && !NodeClock::is_tolerable(time.0.saturating_sub(now.0))
}

/// The time that later ballots must be above, unless the clocks see to that. A time in the future is a client's own, which
/// conditional updates do not follow in any table.
fn ballot_floor(rows: &ExportChunk, now: WriteTime) -> Option<WriteTime> {
    let is_recent = |time: &WriteTime| time.0 > now.0.saturating_sub(RECENT_MICROS);
    let times = write_times(rows).filter(|time| !is_in_the_future(*time, now));
    times.max().filter(is_recent)
}

/// The newest write time of some rows. All later writes to a strongly consistent tablet get a time above it, so it must not be
/// further ahead than a clock may be: DROP of a column goes by the clock, and would leave their values.
fn check_write_times(rows: &ExportChunk, now: WriteTime) -> Result<Option<WriteTime>, StepError> {
    match write_times(rows).max() {
        Some(newest) if is_in_the_future(newest, now) => Err(StepError::Permanent(format!(
            "a row has a write time {} s in the future, which all later writes to a strongly consistent table would have to follow; \
             repeat the restore after that time, or restore into an eventually consistent table and copy the rows with INSERT",
            newest.0.abs_diff(now.0).div_ceil(1_000_000)
        ))),
        newest => Ok(newest),
    }
}

/// Waits until the compactions of some ranges have caught up, so that an import does not add to their backlog.
pub(crate) async fn await_compactions(snapshots: &Snapshots, ranges: &[SpaceRange]) {
    while snapshots
        .storage
        .is_compaction_behind(ranges.iter().copied())
    {
        tokio::time::sleep(BACKLOG_INTERVAL).await;
    }
}

impl Target {
    pub(crate) const fn new(table: Id, truncation: i64, restore: Id) -> Self {
        Self {
            table: TableId(table.uuid()),
            truncation,
            restore,
        }
    }

    pub(crate) fn is_open(self, state: &ClusterState) -> bool {
        let marker = state.restore_by_id(self.table);
        marker.is_some_and(|marker| marker.id == self.restore)
            && state.truncation(self.table).0 == self.truncation
    }

    pub(crate) fn tablets<'s>(self, state: &'s ClusterState, chunk: &Chunk) -> Vec<&'s Tablet> {
        let map = state.tablets.get(self.table);
        map.map(|map| Vec::from_iter(map.overlapping(chunk.first, chunk.last)))
            .unwrap_or_default()
    }

    /// Where this node would store the rows of some chunks.
    pub(crate) fn ranges(self, state: &ClusterState, chunks: &[Chunk]) -> Vec<SpaceRange> {
        let (spaces, mut ranges) = (state.space_assignments(self.table), Vec::new());
        let spaces = spaces.map_or(&[][..], |spaces| spaces);
        for chunk in chunks {
            let below = spaces.partition_point(|one| one.last < chunk.first);
            let rest = spaces.iter().skip(below);
            ranges.extend(
                rest.take_while(|one| one.first <= chunk.last)
                    .map(|one| SpaceRange {
                        space: one.space,
                        first: one.first.max(chunk.first),
                        last: one.last.min(chunk.last),
                    }),
            );
        }
        ranges
    }

    /// The nodes that must import a chunk; `None` if some of its rows would be stored nowhere.
    pub(crate) fn hosts(self, state: &ClusterState, chunk: &Chunk) -> Option<BTreeSet<HostId>> {
        let mut hosts = BTreeSet::new();
        for tablet in self.tablets(state, chunk) {
            let all = tablet.all_replicas().map(|replica| replica.host);
            let mut usable = all
                .filter(|host| !state.topology.is_excluded(*host))
                .peekable();
            usable.peek()?;
            hosts.extend(usable);
        }
        Some(hosts)
    }

    /// Changes when a move of one of their tablets begins or ends.
    pub(crate) fn placement(self, state: &ClusterState, chunks: &[Chunk]) -> Id {
        let mut bytes = Vec::new();
        for tablet in chunks.iter().flat_map(|chunk| self.tablets(state, chunk)) {
            bytes.extend(tablet.last_token.0.to_le_bytes());
            bytes.extend(
                tablet
                    .all_replicas()
                    .flat_map(|replica| replica.host.0.as_bytes()),
            );
            bytes.extend(
                tablet
                    .transition
                    .iter()
                    .flat_map(|transition| transition.id.as_bytes()),
            );
        }
        Id::checksum(&bytes)
    }

    /// The rows are durable when it returns.
    pub(crate) async fn import(
        self,
        snapshots: &Arc<Snapshots>,
        (states, strong, group0): (&Published<ClusterState>, &StrongHandle, &Group0Handle),
        placement: Id,
        columns: ColumnMap,
        chunks: &[Chunk],
        check_views: &(dyn Fn(TableId) + Send + Sync),
    ) -> Result<(), StepError> {
        let agrees = |state: &ClusterState| {
            self.is_open(state) && self.placement(state, chunks) == placement
        };
        let (mut states, deadline) = (states.subscribe(), Deadline::after(STATE_TIMEOUT));
        while !agrees(states.load()) {
            deadline.run(states.changed()).await.map_err(|_| moved())?;
        }
        let (mut batch, columns) = (snapshots.storage.import_batch(), Arc::new(columns));
        let mut newest = None;
        // A job for each chunk, so that clients get the offload threads in between.
        for chunk in chunks {
            let (node, state, columns, chunk) = (
                Arc::clone(snapshots),
                Arc::clone(states.seen()),
                Arc::clone(&columns),
                chunk.clone(),
            );
            let add = move || {
                let now = if node.env.clock.is_outvoted() {
                    // The restore has begun with a change of the schema.
                    state.newest_change_time()
                } else {
                    node.env.clock.newest_time()
                };
                let time = self.add(&mut batch, (&*node, &*state), &columns, &chunk, now)?;
                Ok::<_, StepError>((batch, newest.max(time)))
            };
            (batch, newest) = offload(&snapshots.env.spawn, "decode a backup chunk", add).await??;
        }
        if let Some(newest) = newest {
            let state = Arc::clone(states.load());
            Box::pin(self.cover(&state, strong, group0, chunks, newest)).await?;
        }
        if !agrees(states.load()) {
            return Err(moved());
        }
        let table = states.seen().schema.table_by_id(self.table);
        let mut install = Install {
            check_views,
            unsure: table
                .is_some_and(|one| !one.views().is_empty())
                .then_some(self.table),
        };
        snapshots.storage.install(batch).await?;
        let state = states.load();
        let table = state.schema.table_by_id(self.table);
        let needs_check =
            table.is_some_and(|one| state.restore_of(one).is_none() && !one.views().is_empty());
        install.unsure = needs_check.then_some(self.table);
        drop(install);
        agrees(state).then_some(()).ok_or_else(moved)
    }

    /// Puts the times that the table's leaders or proposers assign from now on above `newest`.
    async fn cover(
        self,
        state: &ClusterState,
        strong: &StrongHandle,
        group0: &Group0Handle,
        chunks: &[Chunk],
        newest: WriteTime,
    ) -> Result<(), StepError> {
        let (table, map) = (
            state.schema.table_by_id(self.table),
            state.tablets.get(self.table),
        );
        if table.is_some_and(|table| table.is_strongly_consistent) {
            let ranges = chunks.iter().map(|one| (one.first, one.last)).collect();
            let covered = strong.cover(state, self.table, &ranges, (newest, Origin::Import));
            covered.await.map_err(|error| {
                StepError::Transient(format!(
                    "a strongly consistent tablet cannot take the rows; see `messina nodetool health`: {error}"
                ))
            })?;
        } else if map.is_some_and(|map| map.ballot_floor() < newest) {
            let raised = group0.raise_ballot_floor(self.table, newest).await;
            raised.map_err(|error| {
                StepError::Transient(format!(
                    "the write times of the rows cannot be recorded; see `messina nodetool health`: {error}"
                ))
            })?;
        }
        Ok(())
    }

    /// Adds the rows that belong on this node. Returns the write time that must be covered before they are stored.
    fn add(
        self,
        batch: &mut ImportBatch,
        (node, state): (&Snapshots, &ClusterState),
        columns: &ColumnMap,
        chunk: &Chunk,
        now: WriteTime,
    ) -> Result<Option<WriteTime>, StepError> {
        // The space of a token, if it is stored here, and the last token for which that holds.
        let place = |token: Token| {
            let tablet = state.tablets.get(self.table)?.tablet(token)?;
            if tablet.storage_on(state.local.host_id).is_none() {
                return Some((None, tablet.last_token));
            }
            let spaces = state.space_assignments(self.table)?;
            let found = spaces.get(spaces.partition_point(|one| one.last < token))?;
            (found.first <= token).then_some((Some(found.space), found.last.min(tablet.last_token)))
        };
        let place = |token| {
            place(token)
                .ok_or_else(|| StepError::Transient(format!("token {token} has no space yet")))
        };
        let mut rows = chunk.decode()?;
        columns.apply(&mut rows);
        if let Some(expiry) = columns.expiry {
            let count = expiry.apply_to(&mut rows, now.seconds());
            node.expiry_counts.add_import(self.table.0.into(), &count);
        }
        let newest = match state.schema.table_by_id(self.table) {
            Some(table) if table.is_strongly_consistent => check_write_times(&rows, now)?,
            // A leader puts a total above those that it reads.
            Some(table) if !table.is_counter() => ballot_floor(&rows, now),
            Some(_) | None => None,
        };
        for mutation in rows.mutations {
            if let (Some(space), _) = place(mutation.token)? {
                batch.add(space, mutation);
            }
        }
        while let Some((first, _)) = rows.rows.tokens() {
            let (space, last) = place(first)?;
            let part = rows.rows.split_to(last);
            if let Some(space) = space {
                batch.add_stored(space, part);
            }
        }
        Ok(newest)
    }
}
