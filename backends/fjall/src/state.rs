//! State shared by an engine and its ingest: the open database, and how it is reopened after an error.
//!
//! The files can only be reopened while nobody holds the map or a view: the tables of an old version delete
//! their files when the last reader goes, and a new database may have given the names to others by then.
//!
//! Views are published under the read lock of `status`, and suspended under its write lock. Snapshots take neither.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use backend::directory::DatabaseDirectory;
use backend::{Error, Health, Stats};
use backend_lsm::BlockCache;
use backend_lsm::in_place::InPlace;
use backend_lsm::salvage::Losses;
use backend_lsm::tree_views::{Source, Suspension, TreeViews};
use fjall::{Database, Keyspace, PersistMode};
use parking_lot::{Mutex, RwLock, RwLockReadGuard};

use crate::database::{BLOCK_BYTES, Map, Opened, Opener};

/// A salvage holds up new readers for at most so many milliseconds, while the others finish.
const READERS_WAIT_MS: u32 = 50;

/// Before that, it waits at most so long for a compaction of the worker.
const WORKER_WAIT_MS: u32 = 5_000;

/// Fails with [`Error::IngestInProgress`] after about `limit_ms`.
fn wait_until(limit_ms: u32, mut holds: impl FnMut() -> Result<bool, Error>) -> Result<(), Error> {
    for _ in 0..limit_ms {
        if holds()? {
            return Ok(());
        }
        #[expect(clippy::disallowed_methods, reason = "an engine's calls block")]
        std::thread::sleep(Duration::from_millis(1));
    }
    Err(Error::IngestInProgress)
}

/// Runs that a read may have to visit, counted by the tables of the first level, where each ingest adds one or more.
pub(crate) fn runs(keyspace: &Keyspace) -> u64 {
    let first = keyspace.l0_table_count();
    (first + usize::from(keyspace.table_count() > first)) as u64
}

/// Whether there is a database.
enum Status {
    Open(Opened),
    /// It could not be reopened; the next write tries again.
    Failed {
        reason: String,
        folder: Arc<DatabaseDirectory>,
    },
    Closed,
}

/// State shared by an engine and its ingest.
pub(crate) struct FjallState {
    status: RwLock<Status>,
    pub(crate) views: TreeViews,
    opener: Opener,
    /// The figures of the tree at the last measurement. Its lock is never held during a wait.
    tree_stats: Mutex<Stats>,
    /// Without this lock, an older measurement could be stored last.
    measuring: Mutex<()>,
    /// Whether an ingest is alive.
    ingesting: AtomicBool,
    /// An install has failed: what is on disk may be ahead of what is in memory.
    needs_recovery: AtomicBool,
    /// Half an ingest or replaced tables lie in the directory, and go when the files are opened.
    has_orphan_files: AtomicBool,
    /// Why the last write failed, if it did.
    last_error: Mutex<Option<String>>,
    /// Held during a compaction on a caller's thread.
    pub(crate) maintenance: Mutex<()>,
    /// Held while an ingest or a merge of long values changes the tree, and while a checkpoint links it.
    pub(crate) install: Mutex<()>,
    /// Whether the ingest that is alive will wake the worker at its end.
    wakes_worker: Mutex<bool>,
    pub(crate) in_place: InPlace,
    /// Held during a salvage.
    pub(crate) last_damaged_table: Mutex<Option<u64>>,
    /// Of fjall's worker, since the last salvage.
    pub(crate) failed_compactions: AtomicU64,
    is_failure_counted: AtomicBool,
    pub(crate) ingests: AtomicU64,
    pub(crate) compactions: AtomicU64,
    pub(crate) compaction_written_bytes: AtomicU64,
}

impl FjallState {
    pub(crate) fn open(opener: Opener, folder: &Arc<DatabaseDirectory>) -> Result<Self, Error> {
        let opened = opener.open(folder)?;
        let state = Self {
            status: RwLock::new(Status::Open(opened)),
            views: TreeViews::new(Arc::clone(&opener.cache)),
            maintenance: Mutex::default(),
            install: Mutex::default(),
            wakes_worker: Mutex::default(),
            in_place: InPlace::new(folder.path(), Arc::clone(&opener.hooks), BLOCK_BYTES),
            opener,
            tree_stats: Mutex::default(),
            measuring: Mutex::default(),
            ingesting: AtomicBool::default(),
            needs_recovery: AtomicBool::default(),
            has_orphan_files: AtomicBool::default(),
            last_error: Mutex::default(),
            last_damaged_table: Mutex::default(),
            failed_compactions: AtomicU64::default(),
            is_failure_counted: AtomicBool::default(),
            ingests: AtomicU64::default(),
            compactions: AtomicU64::default(),
            compaction_written_bytes: AtomicU64::default(),
        };
        state.refresh_view();
        Ok(state)
    }

    pub(crate) fn cache(&self) -> &BlockCache {
        &self.opener.cache
    }

    fn source<'a>(&'a self, map: &'a Map) -> Source<'a> {
        Source {
            tree: &map.keyspace.tree,
            losses: self.losses(),
            suggestions: self.in_place.suggestions(),
            directory: &map.folder,
        }
    }

    /// Lets readers see what has changed. A database that is not open publishes it when it is reopened.
    pub(crate) fn refresh_view(&self) {
        if let Status::Open(opened) = &*self.status() {
            // The lock keeps a reopen from reading the floor before it is raised.
            let sequence = self.views.refresh(self.source(&opened.map));
            let floor = &self.opener.sequence_floor;
            floor.fetch_max(sequence, Ordering::SeqCst);
            self.measure(opened);
        }
    }

    /// It waits for an install that is in progress.
    fn measure(&self, opened: &Opened) {
        let _alone = self.measuring.lock();
        let (keyspace, database) = (&opened.map.keyspace, opened.database.as_ref());
        let measured = Stats {
            disk_bytes: keyspace.disk_space(),
            files: keyspace.table_count() as u64,
            entries: keyspace.approximate_len() as u64,
            runs: runs(keyspace),
            // Only the number of the worker's compactions is known.
            compactions: database.map_or(0, Database::compactions_completed) as u64,
            ..Stats::default()
        };
        *self.tree_stats.lock() = measured;
    }

    /// The figures of the tree when a view was last published. It waits for no install or reopen.
    pub(crate) fn tree_stats(&self) -> Stats {
        *self.tree_stats.lock()
    }

    pub(crate) const fn losses(&self) -> &Losses {
        &self.opener.losses
    }

    /// As [`backend::Engine::sequence`]. Shards ask for it, so it waits for no install or reopen.
    pub(crate) fn sequence(&self) -> Option<u64> {
        let floor = &self.opener.sequence_floor;
        (!self.views.is_closed()).then(|| floor.load(Ordering::SeqCst))
    }

    fn status(&self) -> RwLockReadGuard<'_, Status> {
        self.status.read()
    }

    /// Does something with the database, if there is one.
    pub(crate) fn with<T>(&self, body: impl FnOnce(&Opened) -> T) -> Result<T, Error> {
        match &*self.status() {
            Status::Open(opened) => Ok(body(opened)),
            Status::Failed { reason, .. } => {
                let source = io::Error::other(reason.clone());
                Err(Error::io("reopen the database", source))
            }
            Status::Closed => Err(Error::Closed),
        }
    }

    /// The map, which stays readable for as long as somebody holds it.
    pub(crate) fn map(&self) -> Result<Arc<Map>, Error> {
        self.with(|opened| Arc::clone(&opened.map))
    }

    /// Whether the database refuses writes. A compaction that failed has poisoned the journal, which is empty otherwise.
    pub(crate) fn check_worker(&self) -> Result<bool, Error> {
        let persist = |database: &Database| database.persist(PersistMode::Buffer);
        match self.with(|opened| opened.database.as_ref().map(persist)) {
            Ok(None | Some(Ok(()))) => return Ok(false),
            Ok(Some(Err(_))) => {}
            Err(Error::Closed) => return Err(Error::Closed),
            Err(_) => return Ok(true),
        }
        // The worker does not say why it has failed. Looking for damage reads everything, which must stay rare on a full disk.
        if !self.is_failure_counted.swap(true, Ordering::AcqRel)
            && (self.failed_compactions.fetch_add(1, Ordering::Relaxed) + 1).is_power_of_two()
        {
            self.losses().damaged.store(true, Ordering::Release);
        }
        Ok(true)
    }

    /// Makes sure that the database takes writes: after an error its files are reopened.
    ///
    /// # Errors
    /// [`Error::Io`] while somebody reads, and when the files cannot be opened; the next call tries again.
    pub(crate) fn recover(&self) -> Result<(), Error> {
        let poisoned = self.check_worker()?;
        let needed = poisoned || self.needs_recovery.load(Ordering::Acquire);
        if !needed && !self.has_orphan_files.load(Ordering::Acquire) {
            return Ok(());
        }
        let mut status = self.status.write();
        let mut suspension = self.views.suspend();
        let has_readers = !suspension.has_no_readers();
        let folder = match &*status {
            Status::Open(opened) if has_readers || Arc::strong_count(&opened.map) > 1 => {
                let busy =
                    io::Error::new(io::ErrorKind::ResourceBusy, "readers are still using it");
                return if needed {
                    Err(Error::io("reopen the database after an error", busy))
                } else {
                    Ok(())
                };
            }
            Status::Open(opened) => Arc::clone(&opened.map.folder),
            Status::Failed { folder, .. } => Arc::clone(folder),
            Status::Closed => return Err(Error::Closed),
        };
        self.reopen(&mut status, suspension, folder)
    }

    /// Changes the files between closing and reopening them. Holding `map` until now has kept others from reopening them.
    ///
    /// # Errors
    /// [`Error::IngestInProgress`] while somebody else holds the map; those of `change`, and of opening.
    pub(crate) fn while_closed(
        &self,
        map: Arc<Map>,
        change: impl FnOnce() -> Result<(), Error>,
    ) -> Result<(), Error> {
        // Closing waits for the worker, and readers would wait with it.
        wait_until(WORKER_WAIT_MS, || {
            let active =
                |opened: &Opened| opened.database.as_ref().map(Database::active_compactions);
            Ok(self.with(active)?.unwrap_or(0) == 0 || self.check_worker()?)
        })?;
        let mut status = self.status.write();
        if !matches!(*status, Status::Open(_)) {
            return Err(Error::Closed);
        }
        let mut suspension = self.views.suspend();
        wait_until(READERS_WAIT_MS, || {
            if self.ingesting.load(Ordering::Acquire) {
                return Err(Error::IngestInProgress);
            }
            Ok(Arc::strong_count(&map) == 2 && suspension.has_no_readers())
        })?;
        let folder = Arc::clone(&map.folder);
        drop(map);
        suspension.release_tables();
        *status = Status::Closed;
        let changed = change();
        self.reopen(&mut status, suspension, folder).and(changed)
    }

    /// Changes the tree while nobody but the caller holds `map`.
    ///
    /// # Errors
    /// [`Error::IngestInProgress`] while somebody else does; those of `change`.
    pub(crate) fn while_unread<T>(
        &self,
        map: &Arc<Map>,
        change: impl FnOnce() -> Result<T, Error>,
    ) -> Result<T, Error> {
        let status = self.status.write();
        let Status::Open(opened) = &*status else {
            return Err(Error::Closed);
        };
        let mut suspension = self.views.suspend();
        wait_until(READERS_WAIT_MS, || {
            Ok(Arc::strong_count(map) == 2 && suspension.has_no_readers())
        })?;
        let changed = change();
        suspension.resume_with(self.source(map));
        self.measure(opened);
        changed
    }

    pub(crate) fn has_worker(&self) -> bool {
        self.opener.has_worker.load(Ordering::Acquire)
    }

    /// Once it is true, it stays so.
    pub(crate) fn has_long_values(&self) -> Result<bool, Error> {
        let map = self.map()?;
        Ok(self.in_place.long_values().are_in(&map.keyspace.tree))
    }

    /// Whether an ingest that begins to write is to wake the worker at its end.
    pub(crate) fn will_wake_worker(&self, map: &Map) -> bool {
        let mut wakes = self.wakes_worker.lock();
        *wakes = !self.in_place.long_values().are_in(&map.keyspace.tree);
        *wakes
    }

    /// Ends the worker of a tree with long values, and waits for its last merge. Reads and ingests go on.
    fn end_worker(&self) -> Result<(), Error> {
        // A wakeup that nobody receives would keep the files locked. With long values, no later ingest sends one.
        wait_until(WORKER_WAIT_MS, || Ok(!*self.wakes_worker.lock()))?;
        // Held to the end, so that no other thread reopens the database meanwhile.
        let _map = self.map()?;
        if self.check_worker()? {
            // Only the database tells that its worker has failed.
            self.mark_for_recovery();
        }
        let mut status = self.status.write();
        let Status::Open(opened) = &mut *status else {
            return Err(Error::Closed);
        };
        let database = opened.database.take();
        self.opener.has_worker.store(false, Ordering::Release);
        drop(status);
        let compactions = database.as_ref().map_or(0, Database::compactions_completed);
        self.compactions
            .fetch_add(compactions as u64, Ordering::Relaxed);
        // This is its only handle, and returns when the worker has ended.
        drop(database);
        self.refresh_view();
        Ok(())
    }

    /// Reopens the database if it is to gain or lose its worker. The caller holds `maintenance`.
    pub(crate) fn set_worker(&self, is_wanted: bool) -> Result<(), Error> {
        if self.has_worker() == is_wanted {
            return Ok(());
        }
        // A reopen needs a moment without readers, which a node under load lacks.
        if !is_wanted && self.has_long_values()? {
            return self.end_worker();
        }
        self.while_closed(self.map()?, || {
            self.opener.has_worker.store(is_wanted, Ordering::Release);
            Ok(())
        })
    }

    fn reopen(
        &self,
        status: &mut Status,
        mut suspension: Suspension<'_>,
        folder: Arc<DatabaseDirectory>,
    ) -> Result<(), Error> {
        // The old database must be gone first: it has the files in use.
        suspension.release_tables();
        *status = Status::Closed;
        match self.opener.open(&folder) {
            Ok(opened) => {
                suspension.resume_with(self.source(&opened.map));
                self.measure(&opened);
                *status = Status::Open(opened);
                self.needs_recovery.store(false, Ordering::Release);
                self.is_failure_counted.store(false, Ordering::Release);
                self.has_orphan_files.store(false, Ordering::Release);
                Ok(())
            }
            Err(error) => {
                let reason = error.to_string();
                *status = Status::Failed { reason, folder };
                Err(error)
            }
        }
    }

    /// Takes the place of the one ingest.
    pub(crate) fn begin_ingest(&self) -> Result<(), Error> {
        if self.ingesting.swap(true, Ordering::AcqRel) {
            Err(Error::IngestInProgress)
        } else {
            Ok(())
        }
    }

    /// Gives the place back.
    pub(crate) fn end_ingest(&self) {
        *self.wakes_worker.lock() = false;
        self.ingesting.store(false, Ordering::Release);
    }

    /// After an install or a compaction that failed.
    pub(crate) fn mark_for_recovery(&self) {
        self.needs_recovery.store(true, Ordering::Release);
    }

    /// After an ingest or a compaction that left files behind.
    pub(crate) fn note_orphan_files(&self) {
        self.has_orphan_files.store(true, Ordering::Release);
    }

    /// Remembers for [`FjallState::health`] how a write went; mistakes of the caller do not count.
    pub(crate) fn record_outcome<T>(&self, result: &Result<T, Error>) {
        let last_error = match result {
            Ok(_) => None,
            Err(error @ (Error::Io { .. } | Error::Corrupt { .. })) => Some(error.to_string()),
            Err(_) => return,
        };
        *self.last_error.lock() = last_error;
    }

    /// Shards ask for it, so it does not wait for a reopen.
    pub(crate) fn health(&self) -> Health {
        let status = self.status.try_read();
        match (status.as_deref(), &*self.last_error.lock()) {
            (Some(Status::Closed), _) => Health::Failed {
                reason: "the engine is closed".to_owned(),
            },
            (Some(Status::Failed { reason, .. }), _) => Health::Failed {
                reason: reason.clone(),
            },
            (Some(Status::Open(_)) | None, Some(reason)) => Health::ReadOnly {
                reason: reason.clone(),
            },
            (Some(Status::Open(_)) | None, None) => Health::Ok,
        }
    }

    pub(crate) fn close(&self) -> Result<(), Error> {
        if self.ingesting.load(Ordering::Acquire) {
            return Err(Error::IngestInProgress);
        }
        let mut status = self.status.write();
        self.views.suspend().release_tables();
        *status = Status::Closed;
        Ok(())
    }
}
