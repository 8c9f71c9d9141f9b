//! Follows the cluster and the commit logs of this node, and gives both to the chain. It blocks.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_types::{ShardId, Uuid, WriteTime, timeuuid_micros};
use node_cluster::backups::{BackupJob, BackupState};
use node_cluster::{ClusterFeature, ClusterState, HexId};
use node_env::{ClockStatus, ColdFromIter as _, Env, Published, injected_bug};
use node_storage::{LogId, Positions, ShardLogs, Storage};
use system_tables::Timestamp;

use crate::chain_writer::{ChainWriter, Stored};
use crate::handle::Shared;
use crate::members::Members;
use crate::names::{Cause, Document};
use crate::packer::{Packed, Packer};
use crate::placement::PlacementCache;
use crate::spaces::Spaces;

/// The spool takes at most this part of what would be free without it.
const FREE_SPACE_DIVISOR: u64 = 4;

/// On a full disk the spool keeps only what is about to be uploaded.
const FULL_DISK_BYTES: u64 = 1 << 20;

/// The most bytes that may wait in the spool, by the options.
pub type SpoolLimit = Box<dyn Fn() -> u64 + Send + Sync>;

/// What came of the frames of one turn.
pub(crate) struct Turn {
    pub(crate) packed: Vec<Packed>,
    pub(crate) frame_bytes: usize,
    pub(crate) positions: Positions,
    pub(crate) has_dropped: bool,
    /// No frame before this time is still to come.
    pub(crate) until: i64,
    /// Whether the timeline ends there.
    pub(crate) is_last: bool,
    /// No transaction before this time is still to come.
    pub(crate) resolved: i64,
}

pub(crate) struct Recorder {
    pub(crate) env: Env,
    pub(crate) shared: Arc<Shared>,
    pub(crate) storage: Storage,
    pub(crate) logs: ShardLogs,
    pub(crate) published: Arc<Published<ClusterState>>,
    pub(crate) spool_limit: SpoolLimit,
    pub(crate) describe_schema: fn(&ClusterState) -> Vec<u8>,
    pub(crate) is_joining: bool,
    pub(crate) chain: Option<ChainWriter>,
    /// The state of the last schema.
    pub(crate) described: Option<Arc<ClusterState>>,
    pub(crate) placements: PlacementCache,
    /// The ID of the last run of a backup that it has seen.
    pub(crate) backup: Option<Uuid>,
}

fn running_backup(state: &ClusterState) -> Option<Uuid> {
    let run = BackupState::from_tables(&state.system_cache).ok()??.run?;
    (run.job == BackupJob::Backup).then_some(run.id)
}

/// Whether two states are sure to have the same archived schema, if they have the same tables and truncations.
fn is_described_alike(one: &ClusterState, other: &ClusterState) -> bool {
    let is_finalized = |state: &ClusterState| state.feature_enabled(ClusterFeature::FINALIZED);
    one.schema.is(&other.schema)
        && one.access.is(&other.access)
        && is_finalized(one) == is_finalized(other)
}

pub(crate) fn timeline_of(state: &ClusterState) -> Option<HexId> {
    BackupState::timeline_in(&state.system_cache).map(HexId::from)
}

/// Whether no backup of the timeline has begun.
fn awaits_first_base(state: &ClusterState, timeline: HexId) -> bool {
    let Ok(Some(backups)) = BackupState::from_tables(&state.system_cache) else {
        return false;
    };
    let began = timeuuid_micros(&timeline.uuid()).map(WriteTime);
    backups.timeline == Some(timeline.uuid())
        && backups.base_needed_since == began
        && backups.run.is_none_or(|run| run.job != BackupJob::Backup)
}

/// Whether a backup may be dated after `now`.
fn has_later_backup(state: &ClusterState, now: i64) -> bool {
    let Ok(Some(backups)) = BackupState::from_tables(&state.system_cache) else {
        return false;
    };
    let now = Timestamp::from(WriteTime(now));
    backups.run.is_some_and(|run| run.job == BackupJob::Backup)
        || (backups.last_good).is_some_and(|good| good.snapshot_time >= now)
}

impl Recorder {
    fn bytes_max(&self) -> u64 {
        if self.storage.disk().is_full() {
            return FULL_DISK_BYTES;
        }
        let (spool, limit) = (&self.shared.spool, (self.spool_limit)());
        let free_bytes = spool.free_bytes().saturating_add(spool.size().1);
        limit.min(free_bytes / FREE_SPACE_DIVISOR)
    }

    /// Goes on with the chain of the last run, from the frames that it had not stored. It comes before the replay.
    pub(crate) fn recover(&mut self) {
        self.shared.spool.encrypt_plain_files();
        let (state, now) = (self.published.load(), self.shared.now());
        let stored = self.shared.spool.read_state().ok().flatten();
        let stored = stored.and_then(Stored::decode);
        match stored {
            Some(stored) if Some(stored.timeline) == timeline_of(&state) => {
                let (shared, host) = (Arc::clone(&self.shared), state.local.host_id.0.into());
                self.chain = Some(ChainWriter::resume(shared, host, stored, self.bytes_max()));
                drop(self.logs.capture().switch(true));
                self.observe(&state, now);
                if let Some(chain) = &mut self.chain {
                    if !injected_bug!(self.env.bugs, ArchiveWithoutOldLogs) {
                        add_old_logs(&self.logs, chain);
                    }
                    chain.end_recovery(self.logs.generation());
                }
            }
            ended => {
                if let Some(ended) = ended {
                    self.shared.spool.reset(Some(ended.timeline), ended.next);
                    self.shared.spool.end_timeline();
                }
                self.shared.spool.reset(None, 0);
                self.observe(&state, now);
            }
        }
        if let Some(chain) = &mut self.chain {
            chain.commit();
        }
    }

    fn switch(&mut self, timeline: Option<HexId>) {
        let positions = self.logs.capture().switch(timeline.is_some());
        if let Some(mut ended) = self.chain.take() {
            ended.commit();
            self.shared.spool.end_timeline();
        }
        self.described = None;
        let Some(timeline) = timeline else {
            self.shared.spool.reset(None, 0);
            let mut progress = self.shared.progress.lock();
            (progress.lost, progress.needs_base_at, progress.must_end) = (None, None, None);
            return;
        };
        // This state is from after the switch, so a backup that it does not know gets its snapshot here later.
        let (state, generation) = (self.published.load(), self.logs.generation());
        // A run that ends before the node has joined starts no shard. A member with a partial snapshot joins too, but has logs.
        let is_new = generation == 1 || (self.is_joining && self.logs.old().is_empty());
        let has_no_writes = is_new && positions.values().all(|last| *last == 0);
        let by_shard = positions.iter().map(|(log, last)| (log.shard.0, *last));
        self.chain = Some(ChainWriter::start(
            Arc::clone(&self.shared),
            (timeline, state.local.host_id.0.into()),
            (generation, BTreeMap::cold_from_iter(by_shard)),
            has_no_writes || awaits_first_base(&state, timeline),
            self.bytes_max(),
        ));
    }

    /// Follows a state that the node had at the time `seen`.
    pub(crate) fn observe(&mut self, state: &Arc<ClusterState>, seen: i64) {
        let timeline = timeline_of(state);
        if timeline != self.chain.as_ref().map(|chain| chain.stored.timeline) {
            self.switch(timeline);
        }
        let Some(chain) = &mut self.chain else {
            return;
        };
        let (change, until) = (state.newest_change_time().0, chain.stored.until);
        let has_other_tables = chain.stored.spaces.observe(state, seen, until);
        let members = Members::of(state, &mut self.placements);
        chain.follow_members(members.nodes.keys().copied().collect());
        if chain.stored.lost.is_some() {
            self.described = None;
            return;
        }
        // Each backup gets documents of its own, so that a restore from it needs no older object.
        if let Some(backup) = running_backup(state)
            && self.backup.replace(backup) != Some(backup)
        {
            chain.forget_documents();
            self.described = None;
        }
        // The earliest time that any node gives a document counts, so one clock that is behind would date it for all.
        let is_sure = self.env.clock.status() >= ClockStatus::Confirmed || members.nodes.len() == 1;
        let seen = if is_sure { seen } else { change };
        chain.describe(Document::Members, change, seen, &members.encode());
        let is_described =
            (self.described.as_ref()).is_some_and(|last| is_described_alike(last, state));
        if has_other_tables || !is_described {
            let catalog = (self.describe_schema)(state);
            chain.describe(Document::Schema, change, seen, &catalog);
            self.described = Some(Arc::clone(state));
        }
    }

    /// `None` if writes are not archived.
    pub(crate) fn spaces(&self) -> Option<Arc<Spaces>> {
        let chain = self.chain.as_ref()?;
        Some(Arc::new(chain.stored.spaces.clone()))
    }

    /// Stores a turn as far as is due, and releases the frames that no restart needs. Returns whether a gap has ended.
    pub(crate) fn record(&mut self, turn: Turn) -> bool {
        let (bytes_max, spool) = (self.bytes_max(), &self.shared.spool);
        let Some(chain) = &mut self.chain else {
            return false;
        };
        chain.bytes_max = bytes_max;
        chain.held_bytes = chain.held_bytes.saturating_add(turn.frame_bytes);
        // Clients need the space more.
        if self.storage.disk().is_full() {
            spool.discard(&spool.ended);
            if spool.size().1 > FULL_DISK_BYTES {
                spool.discard(&spool.current);
                chain.lose(Cause::Backlog);
            }
        }
        // This comes before the frames, which could fill an object with their wrong times.
        let is_clock_wrong = self.env.clock.is_outvoted();
        if is_clock_wrong {
            chain.lose_to_clock();
        } else if self.env.clock.status() == ClockStatus::Agreed {
            chain.stored.agreed_until = Some(turn.until.max(0));
        }
        let has_damaged_file = std::mem::take(&mut self.shared.progress.lock().has_damaged_file);
        if has_damaged_file {
            chain.lose(Cause::Disk);
        }
        if turn.has_dropped {
            chain.lose(Cause::Overload);
        }
        turn.packed.into_iter().for_each(|one| chain.add(one));
        for (log, last) in turn.positions {
            let received = chain.received.entry(log.shard.0).or_default();
            *received = last.max(*received);
        }
        // A node may start with a clock that is ahead, and its chain would then claim times that are still to come.
        let is_checked = self.env.clock.is_checked();
        let until = if is_checked {
            turn.until
        } else {
            chain.stored.until
        };
        let newest = chain.stored.newest;
        chain.resolved = Some(turn.resolved);
        let has_gap_ended = chain.advance(until, is_clock_wrong);
        // The span cannot tell such a backup from one that is taken when its time comes again.
        if chain.stored.newest < newest
            && has_later_backup(&self.published.load(), chain.stored.newest)
        {
            chain.ask_for_new_timeline();
        }
        if turn.is_last {
            chain.seal(until);
        }
        chain.resolved = None;
        if has_gap_ended {
            self.described = None;
        }
        chain.commit();
        let generation = chain.stored.generation;
        let positions = chain.stored.positions.iter().map(|(shard, last)| {
            let shard = ShardId(*shard);
            (LogId { generation, shard }, *last)
        });
        self.logs.capture().release(&positions.collect());
        has_gap_ended
    }
}

fn add_old_logs(logs: &ShardLogs, chain: &mut ChainWriter) {
    let (generation, positions) = (chain.stored.generation, chain.stored.positions.clone());
    let mut old = logs.old();
    old.retain(|log| log.generation >= generation);
    let is_there = |shard: u32| old.iter().any(|log| log.shard.0 == shard);
    if old.iter().any(|log| log.generation > generation)
        || (positions.iter()).any(|(shard, last)| *last > 0 && !is_there(*shard))
    {
        chain.lose(Cause::Log);
    }
    let spaces = chain.stored.spaces.clone();
    let mut packer = Packer::new(&spaces);
    for log in old {
        if chain.stored.lost.is_some() {
            return;
        }
        let after = positions.get(&log.shard.0).copied().unwrap_or(0);
        let read = logs.read_old(log, after, &mut |body: &[u8]| {
            packer.add_frame(body);
            if let Some(packed) = packer.take_full() {
                chain.add(packed);
            }
        });
        if let Err(error) = read {
            tracing::warn!(%error, "failed to archive the rest of a commit log");
            chain.lose(Cause::Log);
        }
    }
    chain.add(packer.finish());
}
