//! The task that archives a node's writes. It only passes work on: offload threads compress and spool, and others upload.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, join, join_all, join3};
use node_cluster::ClusterState;
use node_cluster::backups::{BackupChange, BackupJob, BackupState};
use node_env::{Env, Published};
use node_group0::Group0Handle;
use node_repository::Repositories;
use node_storage::{CapturedFrames, Storage};
use parking_lot::Mutex;

use crate::blocking::blocking;
use crate::handle::{Archive, Shared, UnresolvedSince};
use crate::names::SKEW_MICROS;
use crate::packer::{Packed, Packer};
use crate::placement::PlacementCache;
use crate::recorder::{Recorder, SpoolLimit, Turn, timeline_of};
use crate::spaces::Spaces;
use crate::spool::Spool;
use crate::uploader::{ReadMarker, Uploader};

/// The folder of the spool in the data directory.
const SPOOL_DIRECTORY: &str = "archive";

const TURN_INTERVAL: Duration = Duration::from_secs(1);

/// States share nearly all of their memory. One that finds so many waiting is given up, as a gap.
const STATES_MAX: usize = 1_024;

/// The frames of a turn are compressed in at most so many jobs, side by side.
const JOBS_MAX: usize = 8;

/// Fewer bytes of frames are not worth a job of their own.
const JOB_BYTES_MIN: usize = 2 << 20;

const BASE_INTERVAL: Duration = Duration::from_secs(5);

/// The handles that the archive uses.
pub struct ArchiveContext {
    /// The environment interfaces.
    pub env: Env,
    /// The storage of all shards.
    pub storage: Storage,
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    /// Whether the node was no member of the cluster when this run began.
    pub is_joining: bool,
    /// Opens the location.
    pub repositories: Repositories,
    /// The most bytes that may wait on the disk.
    pub spool_limit: SpoolLimit,
    /// Encodes the schema and the roles of a state. Equal ones must give equal bytes.
    pub describe_schema: fn(&ClusterState) -> Vec<u8>,
    /// Reads the marker of a location.
    pub read_marker: ReadMarker,
    /// Holds the chain back for transactions.
    pub unresolved_since: UnresolvedSince,
}

/// The work of a node's archive. Run it on the thread of group 0, so that it sees each state.
pub struct Archiver {
    turns: Turns,
    uploader: Uploader,
}

struct Turns {
    env: Env,
    shared: Arc<Shared>,
    storage: Storage,
    published: Arc<Published<ClusterState>>,
    recorder: Arc<Mutex<Recorder>>,
    /// The states that the recorder has not seen, each with the time at which it came.
    states: RefCell<Vec<(Arc<ClusterState>, i64)>>,
    /// The version of the last state that was looked at, and whether it has a timeline.
    newest: Cell<Option<(u64, bool)>>,
    has_dropped_state: Cell<bool>,
}

impl Archiver {
    /// Archives what the last run has left in its commit logs. Call it before their replay. No failure keeps the node from starting.
    ///
    /// # Cancel safety
    /// Not safe: start again with a new process.
    pub fn open(context: ArchiveContext) -> LocalBoxFuture<'static, (Archive, Self)> {
        Box::pin(Self::open_spool(context))
    }

    async fn open_spool(context: ArchiveContext) -> (Archive, Self) {
        let (env, storage, published) = (context.env, context.storage, context.published);
        let directory = storage.data_directory().join(SPOOL_DIRECTORY);
        let archive = Archive::new(&env, Spool::new(&env, directory));
        let shared = Arc::clone(&archive.0);
        shared.transactions.get_or_init(|| context.unresolved_since);
        let recorder = Arc::new(Mutex::new(Recorder {
            env: env.clone(),
            shared: Arc::clone(&shared),
            storage: storage.clone(),
            logs: storage.for_archive(),
            published: Arc::clone(&published),
            spool_limit: context.spool_limit,
            describe_schema: context.describe_schema,
            is_joining: context.is_joining,
            chain: None,
            described: None,
            placements: PlacementCache::default(),
            backup: None,
        }));
        let has_timeline = timeline_of(&published.load()).is_some();
        if has_timeline || shared.spool.may_exist() {
            let recorder = Arc::clone(&recorder);
            let recover = move || recorder.lock().recover();
            blocking(&env, "archive old commit logs", recover).await;
        }
        let uploader = Uploader {
            env: env.clone(),
            shared: Arc::clone(&shared),
            published: Arc::clone(&published),
            group0: context.group0,
            repositories: context.repositories,
            read_marker: context.read_marker,
            has_passed_barrier: Cell::new(false),
            used: RefCell::default(),
        };
        let turns = Turns {
            env,
            shared,
            storage,
            published,
            recorder,
            states: RefCell::default(),
            newest: Cell::new(None),
            has_dropped_state: Cell::new(false),
        };
        (archive, Self { turns, uploader })
    }

    /// Never ends. While writes are not archived, it only looks for a timeline in each state.
    pub fn run(self) -> LocalBoxFuture<'static, ()> {
        Box::pin(self.record_and_upload())
    }

    async fn record_and_upload(self) {
        let Self { turns, uploader } = self;
        let group0 = uploader.group0.clone();
        let recording = join(turns.follow_states(), turns.run());
        join3(recording, turns.ask_for_bases(&group0), uploader.run()).await;
    }
}

/// Whether a backup has begun between two times. All nodes ask for one after a removal, and the first request is enough.
fn has_backup_between(state: &ClusterState, from: i64, until: i64) -> bool {
    let Ok(Some(backups)) = BackupState::from_tables(&state.system_cache) else {
        return false;
    };
    let run = backups.run.filter(|run| run.job == BackupJob::Backup);
    let good = backups.last_good.map(|good| good.snapshot_time);
    let mut times = run.map(|run| run.started_at).into_iter().chain(good);
    times.any(|time| (from..=until).contains(&time.0.saturating_mul(1_000)))
}

impl Turns {
    fn is_on(&self) -> bool {
        self.shared.spool.uploaded_until().is_some()
    }

    /// Queues the newest state, unless that was done or nothing is archived before or after it.
    fn note_state(&self) {
        let (state, last) = (self.published.load(), self.newest.get());
        if last.is_some_and(|(version, _)| version == state.version) {
            return;
        }
        let has_timeline = timeline_of(&state).is_some();
        self.newest.set(Some((state.version, has_timeline)));
        if has_timeline || last.map_or_else(|| self.is_on(), |(_, had_one)| had_one) {
            let mut states = self.states.borrow_mut();
            if states.len() >= STATES_MAX {
                states.pop();
                self.has_dropped_state.set(true);
            }
            states.push((state, self.shared.now()));
            self.shared.woken.notify_one();
        }
    }

    async fn follow_states(&self) {
        let mut states = self.published.subscribe();
        loop {
            self.note_state();
            states.changed().await;
        }
    }

    async fn run(&self) {
        let (logs, mut spaces) = (self.storage.for_archive(), None::<Arc<Spaces>>);
        loop {
            tokio::select! {
                biased;
                () = self.shared.woken.notified() => {}
                () = logs.capture().filled() => {}
                () = tokio::time::sleep(TURN_INTERVAL), if spaces.is_some() => {}
            }
            // This comes before the frames, so they have each transaction that has ceased to hold the chain.
            let resolved = self.shared.now().min(self.shared.unresolved_since());
            // The state comes after the frames, so it has their spaces, and every change that was acknowledged before `until`.
            let (captured, until) = logs.capture().take();
            self.note_state();
            let (mut states, has_dropped_state) =
                (self.states.take(), self.has_dropped_state.take());
            // A timeline that ends gets the frames up to then, before the next one begins.
            let timeline = self.shared.spool.current.timeline();
            let end = (states.iter())
                .position(|(state, _)| timeline.is_some() && timeline_of(state) != timeline);
            let later = states.split_off(end.unwrap_or(states.len()));
            if end.is_some() || !states.is_empty() {
                spaces = self.observe(states).await;
            }
            if let Some(spaces) = &spaces {
                let frame_bytes = captured.frames.iter().map(CapturedFrames::bytes).sum();
                let mut packed = self.pack(captured.frames, spaces).await;
                packed.extend(self.pack_undelivered(spaces).await);
                let turn = Turn {
                    frame_bytes,
                    packed,
                    positions: captured.positions,
                    has_dropped: captured.has_dropped || has_dropped_state,
                    until: later.first().map_or(until, |(_, seen)| until.min(*seen)),
                    is_last: end.is_some(),
                    resolved: resolved.min(until),
                };
                let recorder = Arc::clone(&self.recorder);
                let record = move || recorder.lock().record(turn);
                if blocking(&self.env, "spool archived writes", record).await {
                    // The gap may have taken documents with it, so the state is described again.
                    self.newest.set(None);
                    self.note_state();
                }
            }
            if end.is_some() {
                spaces = self.observe(later).await;
                self.shared.woken.notify_one();
            }
        }
    }

    /// Returns the spaces after these states; `None` if writes are not archived then.
    async fn observe(&self, states: Vec<(Arc<ClusterState>, i64)>) -> Option<Arc<Spaces>> {
        let recorder = Arc::clone(&self.recorder);
        let observe = move || {
            let mut recorder = recorder.lock();
            for (state, seen) in states {
                recorder.observe(&state, seen);
            }
            recorder.spaces()
        };
        blocking(&self.env, "archive the schema", observe).await
    }

    async fn pack(&self, frames: Vec<CapturedFrames>, spaces: &Arc<Spaces>) -> Vec<Packed> {
        let total: usize = frames.iter().map(CapturedFrames::bytes).sum();
        let share = (total / JOBS_MAX).max(JOB_BYTES_MIN);
        let mut parts = Vec::<(usize, Vec<CapturedFrames>)>::new();
        for one in frames {
            match parts.last_mut() {
                Some((bytes, part)) if *bytes < share => {
                    *bytes += one.bytes();
                    part.push(one);
                }
                Some(_) | None => parts.push((one.bytes(), vec![one])),
            }
        }
        let jobs = parts.into_iter().map(|(_, part)| {
            let (spaces, bugs) = (Arc::clone(spaces), self.env.bugs);
            blocking(&self.env, "compress archived writes", move || {
                let mut packer = Packer::new(&spaces);
                packer.bugs = bugs;
                for frames in part {
                    frames.bodies().for_each(|body| packer.add_frame(body));
                }
                packer.finish()
            })
        });
        join_all(jobs).await
    }

    /// All get one time, so a batch is whole or absent.
    async fn pack_undelivered(&self, spaces: &Arc<Spaces>) -> Option<Packed> {
        let writes = std::mem::take(&mut *self.shared.undelivered.lock());
        if writes.is_empty() {
            return None;
        }
        let (spaces, time) = (Arc::clone(spaces), self.shared.now());
        let pack = move || {
            let mut packer = Packer::new(&spaces);
            for (truncation, mutation) in writes {
                packer.add_undelivered(time, truncation.0, mutation);
            }
            packer.finish()
        };
        Some(blocking(&self.env, "compress undelivered writes", pack).await)
    }

    /// After a gap, only a new base backup makes later times restorable in full.
    async fn ask_for_bases(&self, group0: &Group0Handle) {
        loop {
            let mut states = self.published.subscribe();
            while timeline_of(states.load()).is_none() {
                states.changed().await;
            }
            drop(states);
            tokio::time::sleep(BASE_INTERVAL).await;
            let (due, must_end) = {
                let progress = self.shared.progress.lock();
                (progress.needs_base_at, progress.must_end)
            };
            let now = self.env.clock.newest_time();
            if let Some(timeline) = must_end {
                let change = BackupChange::EndTimeline(timeline.uuid());
                if let Err(error) = group0.change_backups(change, now).await {
                    tracing::debug!(%error, "failed to ask for a new timeline");
                }
                continue;
            }
            let Some(due) = due.filter(|due| *due <= now.0) else {
                continue;
            };
            if !has_backup_between(
                &self.published.load(),
                due,
                now.0.saturating_add(SKEW_MICROS),
            ) && let Err(error) = group0.change_backups(BackupChange::NeedBase, now).await
            {
                tracing::debug!(%error, "failed to ask for a base backup");
                continue;
            }
            let mut progress = self.shared.progress.lock();
            progress.needs_base_at = progress.needs_base_at.filter(|at| *at != due);
        }
    }
}
