//! A replay thread: it reads old logs, one after the other, into the memtables that all threads share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use cql_mutation::Mutation;
use cql_types::{Space, TableId, WriteTime};
use node_env::{Loop, LoopPoll, Phase, Priority};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::{FindOwner, Owner, ReplayReport};
use crate::commitlog::reader::{LogReader, OnMissing, ReplayError};
use crate::commitlog::{LogId, LogPosition};
use crate::error::StorageError;
use crate::layout::metadata_keys::RETIRED;
use crate::memtable::{Memtable, Origin};
use crate::node::{Node, ReplayGroup};
use crate::spaces::rules::SpaceRules;
use crate::store::batch::BatchReader;

/// Operators know these lines by this name.
const LOGGER: &str = "node_storage::replay::reader";

/// Frames of one poll.
const FRAMES_PER_STEP: u64 = 256;

/// The threads together exceed the limit of memory by about one such part of it, and by a frame each.
const UNREPORTED_SHARE: usize = 16;

/// The memtable of one shard, in cache lines of its own. Unless `smp` has changed, mostly one thread writes it.
#[derive(Default)]
#[repr(align(128))]
pub(super) struct OpenMemtable(pub(super) Mutex<Option<Memtable>>);

/// The state that the threads of a replay share.
pub(super) struct Replay {
    pub(super) node: Arc<Node>,
    pub(super) rules: Arc<SpaceRules>,
    pub(super) owner: FindOwner,
    pub(super) group: Arc<ReplayGroup>,
    pub(super) logs: Vec<LogId>,
    /// The index of the first log that no thread has taken.
    pub(super) next_log: AtomicUsize,
    /// Why logs have failed. The first one counts, so that the error does not depend on the order of the threads.
    pub(super) errors: Mutex<BTreeMap<LogId, StorageError>>,
    pub(super) open: Vec<OpenMemtable>,
    /// Tables whose rows are left out because nothing defines them.
    pub(super) undefined: Mutex<BTreeSet<TableId>>,
    /// Of all memtables that wait.
    pub(super) bytes: AtomicUsize,
}

/// The state of one thread, which outlasts the flushes on the way.
pub(super) struct Reader {
    replay: Arc<Replay>,
    log: Option<(LogId, LogReader)>,
    /// Dead spaces that its logs name.
    dead: BTreeSet<Space>,
    /// The growth of the memtables that [`Replay::bytes`] lacks, and how large it may get.
    unreported_bytes: usize,
    unreported_bytes_max: usize,
    assigned: WriteTime,
    pub(super) report: ReplayReport,
    pub(super) has_ended: bool,
}

impl Reader {
    /// `share_bytes` is its part of the limit of memory.
    pub(super) fn new(replay: Arc<Replay>, share_bytes: usize) -> Box<Self> {
        Box::new(Self {
            replay,
            log: None,
            dead: BTreeSet::new(),
            unreported_bytes: 0,
            unreported_bytes_max: share_bytes / UNREPORTED_SHARE,
            assigned: WriteTime::MIN,
            report: ReplayReport::default(),
            has_ended: false,
        })
    }

    /// Reads on a thread of its own, and comes back when no log is left or the memtables take more than `bytes_max`.
    pub(super) fn start(
        self: Box<Self>,
        number: usize,
        bytes_max: usize,
    ) -> oneshot::Receiver<Box<Self>> {
        let (spawn, (sender, back)) = (Arc::clone(&self.replay.node.env.spawn), oneshot::channel());
        let body = ReaderLoop {
            reader: Some((self, sender)),
            bytes_max,
        };
        let name = format!("replay-{number}");
        spawn.dedicated(&name, Priority::Foreground, Box::new(body));
        back
    }

    /// Returns whether it can go on.
    fn step(&mut self, bytes_max: usize) -> bool {
        let (id, log) = match self.log.take() {
            Some((id, log)) => (id, Some(log)),
            None => {
                let index = self.replay.next_log.fetch_add(1, Ordering::Relaxed);
                let Some(id) = self.replay.logs.get(index) else {
                    self.has_ended = true;
                    return false;
                };
                (*id, None)
            }
        };
        if self.replay.errors.lock().range(..id).next().is_some() {
            self.has_ended = true;
            return false;
        }
        if let Err(error) = self.read(id, log, bytes_max) {
            self.replay.errors.lock().insert(id, error);
        }
        self.report_bytes();
        let assigned = &self.replay.node.assigned;
        assigned.fetch_max(self.assigned.0, Ordering::AcqRel);
        self.replay.bytes.load(Ordering::Relaxed) <= bytes_max
    }

    /// Applies some frames, and keeps the log if it has more.
    fn read(
        &mut self,
        id: LogId,
        log: Option<LogReader>,
        bytes_max: usize,
    ) -> Result<(), StorageError> {
        let node = &self.replay.node;
        let known = node.old_logs.get(&id).copied().unwrap_or_default();
        let missing = if node.options.start_without.contains(&id) {
            OnMissing::Skip
        } else {
            OnMissing::Fail
        };
        let mut log = match log {
            Some(log) => log,
            None if known.flushed == RETIRED => return Ok(()),
            None => LogReader::open(&node.log_location(id), known, missing)?,
        };
        for _ in 0..FRAMES_PER_STEP {
            let Some(frame) = log.next()? else {
                return Ok(());
            };
            self.frame(id, frame.sequence, frame.body)?;
            // After each one: a frame may have 32 MiB.
            if self.unreported_bytes > self.unreported_bytes_max && self.report_bytes() > bytes_max
            {
                break;
            }
        }
        self.log = Some((id, log));
        Ok(())
    }

    /// Returns the bytes of all memtables.
    fn report_bytes(&mut self) -> usize {
        let bytes = std::mem::take(&mut self.unreported_bytes);
        self.replay.bytes.fetch_add(bytes, Ordering::Relaxed) + bytes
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
            self.assigned = self.assigned.max(assigned);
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
                Owner::Unknown if self.replay.node.options.start_without.contains(&log) => {
                    if self.replay.undefined.lock().insert(table) {
                        tracing::error!(
                            target: LOGGER,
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
        let replay = &*self.replay;
        let owner = if replay.rules.is_dead(space, mutation.token) {
            // The mark stays as long as the log: without it the next replay would not know the space.
            if self.dead.insert(space) {
                replay
                    .group
                    .pin(replay.node.catalogs.watermarks.pin(space, WriteTime::MAX));
            }
            Owner::Gone
        } else {
            (replay.owner)(space.primary(), mutation.table, mutation.token)
        };
        let Owner::Shard(shard) = owner else {
            self.report.skipped += 1;
            return owner;
        };
        let shards = replay.open.len();
        let Some(OpenMemtable(slot)) = replay.open.get(shard.index()) else {
            unreachable!("shard {shard} of {shards} cannot own a token");
        };
        let mut slot = slot.lock();
        let memtable = slot.get_or_insert_with(|| replay.node.memtable(Origin::Replay));
        let before = memtable.bytes();
        let Mutation {
            key, token, update, ..
        } = mutation;
        memtable.apply(space, token, key, update, LogPosition::NONE);
        if let Some(assigned) = assigned {
            memtable.assigned(assigned);
        }
        // An overwrite may shrink it. Counting too much only brings the next flush forward.
        self.unreported_bytes += memtable.bytes().saturating_sub(before);
        self.report.mutations += 1;
        owner
    }
}

struct ReaderLoop {
    reader: Option<(Box<Reader>, oneshot::Sender<Box<Reader>>)>,
    bytes_max: usize,
}

impl Loop for ReaderLoop {
    fn poll(&mut self, _: Phase) -> LoopPoll {
        let Some((mut reader, caller)) = self.reader.take() else {
            return LoopPoll::Done;
        };
        // If the caller is gone, the start was given up.
        if !caller.is_closed() && reader.step(self.bytes_max) {
            self.reader = Some((reader, caller));
            return LoopPoll::Again;
        }
        drop(caller.send(reader));
        LoopPoll::Done
    }
}
