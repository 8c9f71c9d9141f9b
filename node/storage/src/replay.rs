//! Old logs become memtables of new owners.
//!
//! The logs of older runs are read frame by frame, whatever number of shards wrote them; each mutation goes to the
//! memtable of the shard that owns its token now. The memtables are handed over sealed; when all are flushed, the logs go.
//!
//! Cost: one pass over the logs, one mutation decoded at a time; memtables that grow too large are flushed on the way.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use cql_mutation::Mutation;
use cql_types::{ShardId, Space, TableId, Token, WriteTime, length_usize};

use crate::batch::BatchReader;
use crate::commitlog::reader::{LogReader, OnMissing, ReplayError};
use crate::commitlog::{LogId, LogPosition};
use crate::error::StorageError;
use crate::layout::metadata_keys::RETIRED;
use crate::memtable::{Memtable, Origin};
use crate::node::{Node, ReplayGroup};
use crate::purge::rules::SpaceRules;
use crate::yield_now::yield_now;

/// Frames between two chances for others to run.
const FRAMES_PER_YIELD: u64 = 256;

/// The new owner of a mutation from an old log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// This shard.
    Shard(ShardId),
    /// Nobody: its table is gone.
    Gone,
    /// Nobody knows: no table was ever there, so the definition of one is lost.
    Unknown,
    /// Nobody here: the space is one of another table, so the log is one of another node.
    Foreign,
}

/// Says who gets a mutation of a table in a space.
type FindOwner<'a> = dyn Fn(Space, TableId, Token) -> Owner + 'a;

/// Counts of a replay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplayReport {
    /// Logs of older runs.
    pub logs: usize,
    /// Frames applied.
    pub frames: u64,
    /// Bytes of their bodies.
    pub bytes: u64,
    /// Mutations applied.
    pub mutations: u64,
    /// Mutations of dead spaces, which were skipped.
    pub skipped: u64,
}

/// Rows of old logs for one shard, sealed.
pub struct Replayed {
    pub(crate) memtables: Vec<Arc<Memtable>>,
    pub(crate) group: Arc<ReplayGroup>,
}

/// Reads `logs` and makes memtables for `shards` owners.
pub(crate) async fn replay(
    node: &Arc<Node>,
    logs: Vec<LogId>,
    shards: usize,
    owner: &FindOwner<'_>,
) -> Result<(Vec<Replayed>, ReplayReport), StorageError> {
    let group = ReplayGroup::new(Arc::clone(node), logs.clone());
    let mut replay = Replay {
        node,
        rules: node.spaces.rules(),
        owner,
        group: Arc::clone(&group),
        open: (0..shards).map(|_| None).collect(),
        sealed: (0..shards).map(|_| Vec::new()).collect(),
        dead: BTreeSet::new(),
        undefined: BTreeSet::new(),
        bytes: 0,
        flush_above: length_usize(node.options.memtable_bytes / 2),
        report: ReplayReport {
            logs: logs.len(),
            ..ReplayReport::default()
        },
    };
    for log in logs {
        replay.log(log).await?;
    }
    for shard in 0..shards {
        replay.seal(shard);
    }
    let Replay { sealed, report, .. } = replay;
    node.counters.replayed_frames.add(report.frames);
    node.counters.replayed_bytes.add(report.bytes);
    node.counters.replay_skipped_dead.add(report.skipped);
    // Without a memtable to flush, the logs can go at once; if they cannot, that is no reason not to start.
    if let Err(error) = group.done().await {
        tracing::warn!(%error, "failed to remove old commit logs, will retry after the next flush");
    }
    let replayed = sealed
        .into_iter()
        .map(|memtables| Replayed {
            memtables,
            group: Arc::clone(&group),
        })
        .collect();
    Ok((replayed, report))
}

struct Replay<'a> {
    node: &'a Arc<Node>,
    rules: Arc<SpaceRules>,
    owner: &'a FindOwner<'a>,
    group: Arc<ReplayGroup>,
    open: Vec<Option<Memtable>>,
    sealed: Vec<Vec<Arc<Memtable>>>,
    /// Dead spaces that the logs name.
    dead: BTreeSet<Space>,
    /// Tables whose rows are left out because nothing defines them.
    undefined: BTreeSet<TableId>,
    /// Of all memtables that wait.
    bytes: usize,
    /// With more bytes than this they are flushed on the way.
    flush_above: usize,
    report: ReplayReport,
}

impl Replay<'_> {
    async fn log(&mut self, id: LogId) -> Result<(), StorageError> {
        let known = self.node.old_logs.get(&id).copied().unwrap_or_default();
        if known.flushed == RETIRED {
            return Ok(());
        }
        let missing = if self.node.options.start_without.contains(&id) {
            OnMissing::Skip
        } else {
            OnMissing::Fail
        };
        let mut reader = LogReader::open(&self.node.log_location(id), known, missing)?;
        let mut frames = 0;
        while let Some(frame) = reader.next()? {
            self.frame(id, frame.sequence, frame.body)?;
            frames += 1;
            // After each one: a frame may have 32 MiB.
            if self.bytes > self.flush_above {
                self.flush_all().await?;
            }
            if frames % FRAMES_PER_YIELD == 0 {
                yield_now().await;
            }
        }
        Ok(())
    }

    fn frame(&mut self, log: LogId, sequence: u64, body: &[u8]) -> Result<(), StorageError> {
        let unreadable = |what: String| {
            StorageError::Replay(ReplayError::Frame {
                log: log.to_string(),
                sequence,
                what,
            })
        };
        let mut batch = BatchReader::new(body)
            .ok_or_else(|| unreadable("it is not a write batch".to_owned()))?;
        if let Some(assigned) = batch.assigned {
            self.node.assigned.fetch_max(assigned.0, Ordering::AcqRel);
        }
        while let Some(next) = batch.next() {
            let (space, bytes) = next.ok_or_else(|| unreadable("it is truncated".to_owned()))?;
            let mutation = Mutation::decode(bytes).map_err(|why| unreadable(why.to_string()))?;
            let table = mutation.table;
            match self.apply(space, mutation, batch.assigned) {
                Owner::Shard(_) | Owner::Gone => {}
                Owner::Foreign => {
                    return Err(unreadable(format!(
                        "it writes table {} into the {space} of another table, so it belongs to another node",
                        table.0
                    )));
                }
                Owner::Unknown if self.node.options.start_without.contains(&log) => {
                    if self.undefined.insert(table) {
                        tracing::error!(
                            %log,
                            table = %table.0,
                            "skipping the rows of a table without a schema, as requested; the log is kept"
                        );
                    }
                }
                Owner::Unknown => {
                    let (log, table) = (log.to_string(), table.0);
                    return Err(ReplayError::Undefined {
                        log,
                        sequence,
                        table,
                    }
                    .into());
                }
            }
        }
        self.report.frames += 1;
        self.report.bytes += body.len() as u64;
        Ok(())
    }

    fn apply(&mut self, space: Space, mutation: Mutation, assigned: Option<WriteTime>) -> Owner {
        let owner = if self.rules.is_dead(space, mutation.token) {
            // The mark stays as long as the log: without it the next replay would not know the space.
            if self.dead.insert(space) {
                self.group
                    .pin(self.node.watermarks.pin(space, WriteTime::MAX));
            }
            Owner::Gone
        } else {
            (self.owner)(space.primary(), mutation.table, mutation.token)
        };
        let Owner::Shard(shard) = owner else {
            self.report.skipped += 1;
            return owner;
        };
        let shards = self.open.len();
        let Some(slot) = self.open.get_mut(shard.index()) else {
            unreachable!("shard {shard} of {shards} cannot own a token");
        };
        let memtable = slot.get_or_insert_with(|| self.node.memtable(Origin::Replay));
        let before = memtable.bytes();
        let Mutation {
            key, token, update, ..
        } = mutation;
        memtable.apply(space, token, key, update, LogPosition::NONE);
        if let Some(assigned) = assigned {
            memtable.assigned(assigned);
        }
        self.bytes = self.bytes + memtable.bytes() - before;
        self.report.mutations += 1;
        owner
    }

    fn seal(&mut self, shard: usize) {
        let Some(mut memtable) = self.open.get_mut(shard).and_then(Option::take) else {
            return;
        };
        self.group.add(memtable.take_pins());
        if let Some(sealed) = self.sealed.get_mut(shard) {
            sealed.push(Arc::new(memtable));
        }
    }

    /// Memory is short: what was read so far goes to the engine before the next frame is read.
    async fn flush_all(&mut self) -> Result<(), StorageError> {
        for shard in 0..self.open.len() {
            self.seal(shard);
        }
        for memtables in &mut self.sealed {
            while let Some(memtable) = memtables.first() {
                match self.node.flush_worker.flush(Arc::clone(memtable)).await {
                    Ok(()) => {}
                    Err(StorageError::Stopped) => return Err(StorageError::Stopped),
                    Err(error) => {
                        // The node starts all the same, and its shards go on trying. What waits is no more than what the run
                        // before held in memory.
                        tracing::warn!(%error, "flush failed during commit log replay; the rows stay in memory");
                        self.flush_above = usize::MAX;
                        return Ok(());
                    }
                }
                memtables.remove(0);
                self.group.done().await?;
            }
        }
        self.bytes = 0;
        Ok(())
    }
}
