//! Old logs become memtables of new owners.
//!
//! The logs of older runs are read frame by frame, whatever number of shards wrote them; each mutation goes to the
//! memtable of the shard that owns its token now. The memtables are handed over sealed; when all are flushed, the logs go.
//!
//! A thread for each shard reads the logs, each one log at a time. Rows merge in any order, so the threads need none.
//!
//! Cost: one pass over the logs, and one segment in memory for each thread. When the memtables grow too large, the threads
//! pause and the memtables are flushed side by side.

mod reader;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use cql_types::{ShardId, Space, TableId, Token, length_usize};
use parking_lot::Mutex;

use self::reader::{OpenMemtable, Reader, Replay};
use crate::commitlog::LogId;
use crate::error::StorageError;
use crate::memtable::Memtable;
use crate::node::{Node, ReplayGroup};

/// Operators know these lines by this name.
const LOGGER: &str = "node_storage::replay";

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
type FindOwner = Box<dyn Fn(Space, TableId, Token) -> Owner + Send + Sync>;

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

/// Reads `logs`, which ascend, and makes memtables for `shards` owners.
pub(crate) async fn replay(
    node: &Arc<Node>,
    logs: Vec<LogId>,
    shards: usize,
    owner: FindOwner,
) -> Result<(Vec<Replayed>, ReplayReport), StorageError> {
    let group = ReplayGroup::new(Arc::clone(node), logs.clone());
    let replay = Arc::new(Replay {
        node: Arc::clone(node),
        rules: node.catalogs.spaces.rules(),
        owner,
        group: Arc::clone(&group),
        logs,
        next_log: AtomicUsize::new(0),
        errors: Mutex::default(),
        open: (0..shards).map(|_| OpenMemtable::default()).collect(),
        undefined: Mutex::default(),
        bytes: AtomicUsize::new(0),
    });
    let mut sealed = vec![Vec::new(); shards];
    let report = read_logs(&replay, &mut sealed).await?;
    node.counters.replayed_frames.add(report.frames);
    node.counters.replayed_bytes.add(report.bytes);
    node.counters.replay_skipped_dead.add(report.skipped);
    // Without a memtable to flush, the logs can go at once; if they cannot, that is no reason not to start.
    if let Err(error) = group.done().await {
        tracing::warn!(target: LOGGER, %error, "failed to remove old commit logs, will retry after the next flush");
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

async fn read_logs(
    replay: &Arc<Replay>,
    sealed: &mut [Vec<Arc<Memtable>>],
) -> Result<ReplayReport, StorageError> {
    let options = &replay.node.options;
    // One half of the memory is for the memtables, and the other one for the segments that are being read.
    let mut bytes_max = length_usize(options.memtable_bytes / 2);
    let segments = (bytes_max / length_usize(options.log.segment_bytes).max(1)).max(1);
    let threads = sealed.len().min(segments).min(replay.logs.len());
    let readers = (0..threads).map(|_| Reader::new(Arc::clone(replay), bytes_max / threads));
    let mut readers = Vec::from_iter(readers);
    let mut report = ReplayReport {
        logs: replay.logs.len(),
        ..ReplayReport::default()
    };
    while !readers.is_empty() {
        let started = readers.drain(..).enumerate();
        let started = started.map(|(number, reader)| reader.start(number, bytes_max));
        for thread in Vec::from_iter(started) {
            let reader = thread.await.map_err(|_| StorageError::Stopped)?;
            if reader.has_ended {
                report.frames += reader.report.frames;
                report.bytes += reader.report.bytes;
                report.mutations += reader.report.mutations;
                report.skipped += reader.report.skipped;
            } else {
                readers.push(reader);
            }
        }
        for (OpenMemtable(open), sealed) in replay.open.iter().zip(&mut *sealed) {
            if let Some(mut memtable) = open.lock().take() {
                replay.group.add(memtable.take_pins());
                sealed.push(Arc::new(memtable));
            }
        }
        if !readers.is_empty() && !flush_all(replay, sealed).await? {
            bytes_max = usize::MAX;
        }
    }
    let failed = replay.errors.lock().pop_first();
    failed.map_or(Ok(report), |(_, error)| Err(error))
}

/// Memory is short: what was read so far goes to the engine before the next frame is read. Returns whether all of it did.
async fn flush_all(
    replay: &Replay,
    sealed: &mut [Vec<Arc<Memtable>>],
) -> Result<bool, StorageError> {
    let mut flushes = Vec::new();
    for (shard, memtables) in (0..).zip(sealed) {
        // No flush has failed so far, so a shard has one at most.
        if let Some(memtable) = memtables.last().cloned() {
            let workers = &replay.node.flush_workers;
            flushes.push((
                workers.begin_flush(ShardId(shard), memtable).await,
                memtables,
            ));
        }
    }
    let mut failure = None;
    for (flush, memtables) in flushes {
        match flush.finished().await {
            Ok(()) => {
                memtables.pop();
                replay.group.done().await?;
            }
            Err(StorageError::Stopped) => return Err(StorageError::Stopped),
            Err(error) => failure = Some(error),
        }
    }
    if let Some(error) = &failure {
        // The node starts all the same, and its shards go on trying. What waits is no more than what the run before held in
        // memory.
        tracing::warn!(target: LOGGER, %error, "flush failed during commit log replay; the rows stay in memory");
    }
    replay.bytes.store(0, Ordering::Relaxed);
    Ok(failure.is_none())
}
