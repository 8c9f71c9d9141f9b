//! The engine: the storage trait over what [`shared`](crate::shared) keeps.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::{
    Bytes, Direction, Engine, Error, Goal, Health, Ingest, Progress, Reclaimed, Scan, Snapshot,
    Stats, VerifyReport,
};
use lsm_tree::AbstractTree;

use crate::discards::KeyRange;
use crate::ingest::LsmIngest;
use crate::locks::lock;
use crate::scan::ViewScan;
use crate::shared::Shared;
use crate::verify;
use crate::view::{Lost, View};

/// From this many runs on, an ingest does a compaction step first.
const MOST_RUNS: usize = 64;

/// From this many on it is refused: the manifest has room for 255 in a level.
const LAST_RUNS: usize = 250;

/// `lsm-tree` behind the storage trait.
pub struct LsmEngine {
    pub(crate) shared: Arc<Shared>,
}

impl LsmEngine {
    pub(crate) fn new(shared: Shared) -> Self {
        Self {
            shared: Arc::new(shared),
        }
    }

    /// Calls `body` while the lock is held that the tree holds over the syncs of an install.
    ///
    /// For the conformance check of C16.
    ///
    /// # Errors
    /// [`Error::Closed`] if the engine has been closed.
    pub fn while_install_held(&self, body: &mut dyn FnMut()) -> Result<(), Error> {
        let open = self.shared.open()?;
        let tree = open.tree_to_write(&self.shared.opener)?;
        let _held = tree.get_version_history_lock();
        body();
        Ok(())
    }

    /// Keeps the runs in bounds before another one comes.
    fn make_room_for_a_run(&self) -> Result<(), Error> {
        let runs = || Ok::<_, Error>(self.shared.view()?.runs().len());
        // Rewriting everything may take an hour; then the limit of the manifest is the limit.
        if runs()? < MOST_RUNS
            || self.shared.rewriting.load(Ordering::Acquire) && runs()? < LAST_RUNS
        {
            return Ok(());
        }
        // The step under way may do.
        drop(lock(&self.shared.upkeep));
        if runs()? < MOST_RUNS {
            return Ok(());
        }
        match self.compact(Goal::Due) {
            // What keeps compactions from working must not keep writes from coming in, as long as there is room.
            Err(_) if runs()? < LAST_RUNS => Ok(()),
            compacted => compacted.map(drop),
        }
    }

    fn look(&self, lost: Lost) -> LsmSnapshot {
        LsmSnapshot {
            view: self.shared.view().ok(),
            lost,
        }
    }

    /// Replaced views that are still read, or were when a writer looked last.
    #[must_use]
    pub fn retired_views(&self) -> usize {
        self.shared.retired_count()
    }
}

impl Engine for LsmEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.shared.view()?.get(key, Lost::Fails)
    }

    fn snapshot(&self) -> Arc<dyn Snapshot> {
        Arc::new(self.look(Lost::Fails))
    }

    fn survivors(&self) -> Arc<dyn Snapshot> {
        Arc::new(self.look(Lost::IsAbsent))
    }

    fn ingest(&self) -> Result<Box<dyn Ingest>, Error> {
        self.make_room_for_a_run()?;
        let open = self.shared.begin_ingest()?;
        Ok(Box::new(LsmIngest::new(self.shared.clone(), open)))
    }

    fn discard_range(&self, start: &[u8], end: Option<&[u8]>) -> Result<Reclaimed, Error> {
        self.shared.open()?;
        self.shared.discards.add(KeyRange::new(start, end));
        // A compaction under way does the rest when it is done.
        match self.shared.upkeep.try_lock() {
            Ok(_upkeep) => self.shared.drop_discarded(),
            Err(_) => Ok(Reclaimed::default()),
        }
    }

    fn compact(&self, goal: Goal) -> Result<Progress, Error> {
        let progress = self.shared.compact(goal);
        // A step without work says nothing about a disk that has refused a flush.
        if !matches!(progress, Ok(Progress::Idle)) {
            self.shared.note(&progress);
        }
        progress
    }

    fn checkpoint(&self, directory: &Path) -> Result<(), Error> {
        self.shared.checkpoint(directory)
    }

    fn verify(&self, cancel: &AtomicBool) -> Result<VerifyReport, Error> {
        let directory = self.shared.open()?.directory.clone();
        verify::verify(&directory, &*self.shared.view()?, cancel)
    }

    fn stats(&self) -> Stats {
        let Ok(view) = self.shared.view() else {
            return Stats::default();
        };
        let pinned = |table: &lsm_tree::Table| {
            (table.pinned_filter_size() + table.pinned_block_index_size()) as u64
        };
        Stats {
            disk_bytes: view.bytes(),
            files: view.tables().count() as u64,
            entries: view.tables().map(|table| table.metadata.item_count).sum(),
            runs: view.runs().len() as u64,
            runs_limit: Some(MOST_RUNS as u64),
            cache_bytes: self.shared.opener.cache.size(),
            pinned_bytes: view.tables().map(pinned).sum(),
            pending_discards: self.shared.discards.len(),
            ingests: self.shared.ingests.load(Ordering::Relaxed),
            compactions: self.shared.compactions.load(Ordering::Relaxed),
            compaction_written_bytes: self.shared.compaction_written_bytes.load(Ordering::Relaxed),
        }
    }

    fn health(&self) -> Health {
        if self.shared.view().is_err() {
            return Health::Failed {
                reason: "the engine is closed".to_owned(),
            };
        }
        match self.shared.trouble() {
            None => Health::Ok,
            Some(reason) => Health::ReadOnly { reason },
        }
    }

    fn close(&self) -> Result<(), Error> {
        self.shared.close()
    }
}

/// A view that somebody reads.
struct LsmSnapshot {
    /// `None` when the engine was closed already.
    view: Option<Arc<View>>,
    lost: Lost,
}

impl LsmSnapshot {
    fn view(&self) -> Result<&Arc<View>, Error> {
        self.view.as_ref().ok_or(Error::Closed)
    }
}

impl Snapshot for LsmSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.view()?.get(key, self.lost)
    }

    fn scan(
        &self,
        start: std::ops::Bound<&[u8]>,
        end: std::ops::Bound<&[u8]>,
        direction: Direction,
    ) -> Result<Box<dyn Scan>, Error> {
        let view = self.view()?.clone();
        Ok(Box::new(ViewScan::new(
            view, start, end, direction, self.lost,
        )?))
    }
}
