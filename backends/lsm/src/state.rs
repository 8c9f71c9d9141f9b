//! State shared by an engine and its ingest: the tree, the view that is read, and the locks between writers.
//!
//! Locks, in the order in which they are taken:
//! `maintenance` (compaction, discards, checkpoint) → `slot` (is an ingest alive?) → `install` (an ingest becomes part of the
//! tree) → `publishing` (the view follows the tree). Readers take none of them, only `published` for a moment.
//!
//! After an error of the tree, the manifest is rolled back and what was half written is removed, both by the next writer that
//! holds `maintenance` and knows that no ingest is alive: only then can nothing be installed meanwhile.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use backend::{Error, Published};
use lsm_tree::{AbstractTree, SeqNo};
use parking_lot::{Mutex, MutexGuard, RwLock};

use crate::discards::Discards;
use crate::fault::FaultSwitch;
use crate::in_place::InPlace;
use crate::manifest;
use crate::opener::{OpenTree, Opener};
use crate::strategy::StrategyOptions;
use crate::view::{ThreadView, View};

/// Versions below it may go: all but the newest, because views keep the tables that they read.
pub(crate) const EVERY_OLD_VERSION: SeqNo = SeqNo::MAX;

/// State shared by an engine and its ingest.
pub(crate) struct LsmState {
    /// `None` once closed.
    open: RwLock<Option<Arc<OpenTree>>>,
    published: Published<Option<Arc<View>>, Option<Arc<ThreadView>>>,
    /// Views that were replaced and may still be read; dropped by writers, because that deletes files.
    retired: Mutex<Vec<Arc<View>>>,
    pub(crate) maintenance: Mutex<()>,
    /// Whether an ingest is alive.
    slot: Mutex<bool>,
    install: Mutex<()>,
    publishing: Mutex<()>,
    pub(crate) opener: Opener,
    pub(crate) discards: Discards,
    pub(crate) in_place: InPlace,
    pub(crate) strategy_options: StrategyOptions,
    pub(crate) faults: Arc<FaultSwitch>,
    /// An install failed; the manifest on disk may be ahead of the tree.
    needs_recovery: AtomicBool,
    /// Files of something that failed or was aborted may lie around.
    has_orphan_files: AtomicBool,
    /// Everything is being rewritten, which may take long.
    pub(crate) rewriting: AtomicBool,
    /// Compactions keep space amplification low.
    pub(crate) minimizes_space: AtomicBool,
    /// What they may still read in their current pass over the last level.
    pub(crate) pass_bytes_left: AtomicU64,
    last_error: Mutex<Option<String>>,
    /// Of the published version; asking the tree would wait for an install.
    pub(crate) backlog_bytes: AtomicU64,
    pub(crate) ingests: AtomicU64,
    pub(crate) compactions: AtomicU64,
    pub(crate) compaction_written_bytes: AtomicU64,
}

impl LsmState {
    pub(crate) fn new(
        open: OpenTree,
        opener: Opener,
        discards: Discards,
        in_place: InPlace,
        strategy_options: StrategyOptions,
        faults: Arc<FaultSwitch>,
    ) -> Self {
        let view = Arc::new(View::of(&open, &opener, None));
        let backlog_bytes = open
            .tree()
            .map_or(0, |tree| strategy_options.backlog_bytes(tree));
        Self {
            backlog_bytes: AtomicU64::new(backlog_bytes),
            open: RwLock::new(Some(Arc::new(open))),
            published: Published::new(Some(view)),
            retired: Mutex::default(),
            maintenance: Mutex::default(),
            slot: Mutex::default(),
            install: Mutex::default(),
            publishing: Mutex::default(),
            opener,
            discards,
            in_place,
            strategy_options,
            faults,
            needs_recovery: AtomicBool::new(false),
            has_orphan_files: AtomicBool::new(false),
            rewriting: AtomicBool::new(false),
            minimizes_space: AtomicBool::new(false),
            pass_bytes_left: AtomicU64::new(0),
            last_error: Mutex::default(),
            ingests: AtomicU64::new(0),
            compactions: AtomicU64::new(0),
            compaction_written_bytes: AtomicU64::new(0),
        }
    }

    pub(crate) fn open(&self) -> Result<Arc<OpenTree>, Error> {
        self.open.read().clone().ok_or(Error::Closed)
    }

    pub(crate) fn view(&self) -> Result<Arc<View>, Error> {
        self.published.load().ok_or(Error::Closed)
    }

    /// As [`view`](Self::view), for readers: it writes to no memory that other threads use.
    pub(crate) fn thread_view(&self) -> Result<Arc<ThreadView>, Error> {
        let derive = |view: &Option<Arc<View>>| view.clone().map(|view| Arc::new(ThreadView(view)));
        let view = self.published.with(derive, Clone::clone);
        view.ok_or(Error::Closed)
    }

    /// Makes the newest version of the tree the one that is read.
    pub(crate) fn publish(&self, open: &OpenTree) {
        let _publishing = self.publishing.lock();
        let previous = self.published.load();
        let view = Arc::new(View::of(open, &self.opener, previous.as_deref()));
        drop(previous);
        let old = self.published.replace(Some(view));
        self.retired.lock().extend(old);
        if let Some(tree) = open.tree() {
            self.backlog_bytes
                .store(self.strategy_options.backlog_bytes(tree), Ordering::Relaxed);
            // Lets the tree forget older versions and their manifests. What fails here is tried again by the next one.
            let mut versions = tree.get_version_history_lock();
            let done = versions.maintenance(&open.directory.path, EVERY_OLD_VERSION);
            drop(versions);
            if done.is_err() {
                self.has_orphan_files.store(true, Ordering::Release);
            }
        }
        self.drop_retired();
    }

    /// Publishes the same tables under another limit for their filters.
    pub(crate) fn limit_filter_memory(&self, bytes: u64) {
        self.republish(|view| view.with_filter_limit(bytes));
    }

    /// Publishes a changed view of the same tables.
    pub(crate) fn republish(&self, change: impl FnOnce(View) -> View) {
        let _publishing = self.publishing.lock();
        let Ok(view) = self.view().map(|view| change(View::clone(&view))) else {
            return;
        };
        let old = self.published.replace(Some(Arc::new(view)));
        self.retired.lock().extend(old);
        self.drop_retired();
    }

    /// Drops the replaced views that nobody reads any more, and with them the files of deleted tables.
    pub(crate) fn drop_retired(&self) {
        let mut retired = self.retired.lock();
        let (unread, read) = retired
            .drain(..)
            .partition(|view| Arc::strong_count(view) == 1);
        *retired = read;
        drop(retired);
        let unread: Vec<Arc<View>> = unread;
        drop(unread);
    }

    /// Remembers for [`Engine::health`] how a write went; mistakes of the caller do not count.
    pub(crate) fn record_outcome<T>(&self, result: &Result<T, Error>) {
        let last_error = match result {
            Ok(_) => None,
            Err(error @ (Error::Io { .. } | Error::Corrupt { .. })) => Some(error.to_string()),
            Err(_) => return,
        };
        *self.last_error.lock() = last_error;
    }

    /// Takes the place of the one ingest, and with it the tree that stays until the place is given back.
    pub(crate) fn begin_ingest(&self) -> Result<Arc<OpenTree>, Error> {
        let mut slot = self.slot.lock();
        if *slot {
            return Err(Error::IngestInProgress);
        }
        let open = self.open()?;
        *slot = true;
        Ok(open)
    }

    /// Gives that place back; files of an ingest that was not finished go first.
    pub(crate) fn end_ingest(&self, open: &OpenTree) {
        let maintenance = self.maintenance.try_lock();
        let mut slot = self.slot.lock();
        *slot = false;
        if maintenance.is_some() {
            self.clean(open, *slot);
        }
    }

    /// Runs an install of an ingest; the caller holds the slot.
    pub(crate) fn install(
        &self,
        open: &OpenTree,
        install: impl FnOnce() -> Result<(), Error>,
    ) -> Result<(), Error> {
        let _recovering = self
            .needs_recovery
            .load(Ordering::Acquire)
            .then(|| self.maintenance.lock());
        self.recover(open)?;
        let installing = self.install.lock();
        let installed = install();
        drop(installing);
        match &installed {
            Ok(()) => {
                self.ingests.fetch_add(1, Ordering::Relaxed);
                self.publish(open);
            }
            Err(_) => self.failed(),
        }
        installed
    }

    /// After an error of the tree: the manifest is to be checked and the directory to be cleaned.
    pub(crate) fn failed(&self) {
        self.needs_recovery.store(true, Ordering::Release);
        self.has_orphan_files.store(true, Ordering::Release);
    }

    /// After an ingest that left files behind.
    pub(crate) fn note_orphan_files(&self) {
        self.has_orphan_files.store(true, Ordering::Release);
    }

    /// Puts the manifest back if a failed install left it ahead. Nothing may be installed meanwhile.
    fn recover(&self, open: &OpenTree) -> Result<(), Error> {
        if self.needs_recovery.load(Ordering::Acquire)
            && let Some(tree) = open.tree()
        {
            manifest::roll_back(&open.directory.path, tree.current_version().id())?;
            self.needs_recovery.store(false, Ordering::Release);
        }
        Ok(())
    }

    /// Recovers and cleans before a compaction; the caller holds `maintenance`.
    ///
    /// # Errors
    /// When the manifest cannot be put back, or not yet because an ingest is alive.
    pub(crate) fn recover_and_clean(&self, open: &OpenTree) -> Result<(), Error> {
        let slot = self.slot.lock();
        if *slot && self.needs_recovery.load(Ordering::Acquire) {
            return Err(Error::IngestInProgress);
        }
        self.recover(open)?;
        self.clean(open, *slot);
        Ok(())
    }

    /// Removes the files of what failed or was aborted. The caller holds `maintenance` and the slot.
    #[expect(
        clippy::disallowed_methods,
        reason = "an engine owns the files of its directory"
    )]
    fn clean(&self, open: &OpenTree, ingesting: bool) {
        if ingesting
            || self.needs_recovery.load(Ordering::Acquire)
            || !self.has_orphan_files.load(Ordering::Acquire)
        {
            return;
        }
        let Some(tree) = open.tree() else { return };
        let _publishing = self.publishing.lock();
        let mut alive: Vec<u64> = tree
            .current_version()
            .iter_tables()
            .map(lsm_tree::Table::id)
            .collect();
        for view in self.retired.lock().iter() {
            alive.extend(view.tables().map(lsm_tree::Table::id));
        }
        let Ok(files) = open.directory.table_files() else {
            return;
        };
        let dead = files.iter().filter(|(number, _)| !alive.contains(number));
        let removed = dead
            .map(|(_, path)| std::fs::remove_file(path))
            .all(|removed| removed.is_ok());
        self.has_orphan_files.store(!removed, Ordering::Release);
    }

    /// Reopens the tree after one of its files was replaced by `replace`. False if an ingest is alive or an older view
    /// is still read: both know the files as they were. The caller holds `maintenance`.
    pub(crate) fn reopen(
        &self,
        open: &OpenTree,
        replace: impl FnOnce() -> Result<(), Error>,
    ) -> Result<bool, Error> {
        self.drop_retired();
        let slot = self.slot.lock();
        if *slot || self.retired_count() > 0 {
            return Ok(false);
        }
        replace()?;
        let directory = open.directory.clone();
        let open = Arc::new(OpenTree::with_tree(
            self.opener.open(&directory)?,
            directory,
        ));
        *self.open.write() = Some(open.clone());
        self.publish(&open);
        Ok(true)
    }

    /// Keeps ingests from being installed while the guard lives.
    pub(crate) fn hold_installs(&self) -> MutexGuard<'_, ()> {
        self.install.lock()
    }

    pub(crate) fn retired_count(&self) -> usize {
        self.retired.lock().len()
    }

    /// Why the last write failed, if it did.
    pub(crate) fn last_error(&self) -> Option<String> {
        self.last_error.lock().clone()
    }

    /// Lets go of the tree and the view; the directory is free when the last reader is gone.
    pub(crate) fn close(&self) -> Result<(), Error> {
        let _maintenance = self.maintenance.lock();
        if *self.slot.lock() {
            return Err(Error::IngestInProgress);
        }
        let _publishing = self.publishing.lock();
        drop(self.published.replace(None));
        self.retired.lock().clear();
        self.open.write().take();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use backend::{Engine, KeepAll, OpenOptions};

    use crate::LsmFactory;
    use crate::directory::CURRENT_FILE;
    use crate::manifest::{Current, version_file};

    /// An install that failed after it had replaced `current`: the file names a manifest that the tree does not know.
    #[test]
    fn a_manifest_that_a_failed_install_left_ahead_is_mended_before_the_next() {
        let folder = tempfile::TempDir::new().unwrap();
        let options = OpenOptions::new(folder.path());
        let put = |engine: &dyn Engine, key: &[u8]| {
            let mut ingest = engine.ingest().unwrap();
            ingest.put(key, b"value").unwrap();
            ingest.finish().unwrap();
        };
        for step in ["ingest", "compaction"] {
            let engine = LsmFactory::default()
                .open_engine(&options, std::sync::Arc::new(KeepAll))
                .unwrap();
            put(&*engine, b"before");
            let version = super::manifest::read(folder.path())
                .unwrap()
                .unwrap()
                .version;
            std::fs::copy(
                version_file(folder.path(), version),
                version_file(folder.path(), version + 1),
            )
            .unwrap();
            let ahead = Current::of(folder.path(), version + 1).unwrap().to_bytes();
            let ahead_file = folder.path().join("ahead");
            std::io::Write::write_all(&mut std::fs::File::create(&ahead_file).unwrap(), &ahead)
                .unwrap();
            std::fs::copy(&ahead_file, folder.path().join(CURRENT_FILE)).unwrap();
            engine.state.failed();
            match step {
                "ingest" => put(&*engine, b"after"),
                _ => drop(engine.compact(backend::CompactionGoal::Due).unwrap()),
            }
            let recovered = super::manifest::read(folder.path())
                .unwrap()
                .unwrap()
                .version;
            assert_eq!(
                recovered,
                if step == "ingest" {
                    version + 1
                } else {
                    version
                },
                "{step}"
            );
            assert_eq!(
                engine.get(b"before").unwrap().as_deref(),
                Some(&b"value"[..])
            );
            engine.close().unwrap();
        }
        let engine = LsmFactory::default()
            .open_engine(&options, std::sync::Arc::new(KeepAll))
            .unwrap();
        for key in [b"before".as_slice(), b"after"] {
            assert_eq!(engine.get(key).unwrap().as_deref(), Some(&b"value"[..]));
        }
    }
}
