//! The views of a tree that another engine drives, as `fjall` does.
//!
//! The tree's own reader waits for installs and for the disk, and fills its cache with every scan.
//! So that engine publishes a view after each change, and all reads use the table reader of `lsm`.
//! A view that lags behind a compaction gives the same values, from the files that it keeps.

use std::ops::Bound;
use std::sync::{Arc, OnceLock};

use backend::directory::DatabaseDirectory;
use backend::suggestions::Suggestions;
use backend::{
    Bytes, ChangeVisitor, Changes, Direction, Error, Published, ReadOptions, Scan, Snapshot,
};
use lsm_tree::{AbstractTree as _, AnyTree};
use parking_lot::{Mutex, MutexGuard};

use crate::changes::{ViewChanges, sequence_after};
use crate::losses::Losses;
use crate::snapshot::ViewSnapshot;
use crate::table::BlockCache;
use crate::view::{OnLoss, ThreadView, View};

/// An open tree whose entries are all in tables.
#[derive(Clone, Copy)]
pub struct Source<'a> {
    /// The tree.
    pub tree: &'a AnyTree,
    /// The keys that it has lost.
    pub losses: &'a Losses,
    /// Where scans note the ranges in which they pass many deletes.
    pub suggestions: &'a Arc<Suggestions>,
    /// The directory, which each view keeps in use.
    pub directory: &'a Arc<DatabaseDirectory>,
}

/// The view with which a suspension has ended, or `None` if the tree stays closed.
type Resumed = OnceLock<Option<Arc<ThreadView>>>;

#[derive(Clone)]
enum Current<V> {
    Open(V),
    Suspended(Arc<Resumed>),
    Closed,
}

impl Current<Arc<View>> {
    fn for_thread(&self) -> Current<Arc<ThreadView>> {
        match self {
            Self::Open(view) => Current::Open(Arc::new(ThreadView(Arc::clone(view)))),
            Self::Suspended(resumed) => Current::Suspended(Arc::clone(resumed)),
            Self::Closed => Current::Closed,
        }
    }

    fn into_open(self) -> Option<Arc<View>> {
        match self {
            Self::Open(view) => Some(view),
            Self::Suspended(_) | Self::Closed => None,
        }
    }
}

#[derive(Default)]
struct Publisher {
    /// The version of the tree that the newest view has at least.
    version: u64,
    /// Replaced views that may still be read. A writer drops them, because that deletes files.
    retired: Vec<Arc<View>>,
}

impl Publisher {
    fn successor(
        &mut self,
        previous: Option<&View>,
        source: Source<'_>,
        cache: &Arc<BlockCache>,
    ) -> Arc<View> {
        self.version = source.tree.current_version().id();
        let (tree, directory) = (Some(source.tree), Arc::clone(source.directory));
        Arc::new(View::of_tree(
            tree,
            cache,
            source.losses,
            source.suggestions,
            directory,
            previous,
        ))
    }

    fn drop_unread(&mut self) {
        self.retired.retain(|view| Arc::strong_count(view) > 1);
    }
}

/// The published view of a tree. Taking a snapshot of it never waits.
pub struct TreeViews {
    cache: Arc<BlockCache>,
    published: Published<Current<Arc<View>>, Current<Arc<ThreadView>>>,
    publisher: Mutex<Publisher>,
}

impl TreeViews {
    /// Reads fail as closed until the first call of [`Self::refresh`].
    #[must_use]
    pub fn new(cache: Arc<BlockCache>) -> Self {
        Self {
            cache,
            published: Published::new(Current::Closed),
            publisher: Mutex::default(),
        }
    }

    /// Publishes the newest version of the tree and its losses, if either has changed, and returns a
    /// sequence number above those of its entries. It waits for an install that is in progress.
    pub fn refresh(&self, source: Source<'_>) -> u64 {
        let mut publisher = self.publisher.lock();
        let view = match self.published.load().into_open() {
            Some(view)
                if publisher.version == source.tree.current_version().id()
                    && *view.losses() == *source.losses.list() =>
            {
                view
            }
            previous => {
                let view = publisher.successor(previous.as_deref(), source, &self.cache);
                self.published.replace(Current::Open(Arc::clone(&view)));
                publisher.retired.extend(previous);
                view
            }
        };
        publisher.drop_unread();
        sequence_after(view.tables())
    }

    /// Whether reads fail because the tree is closed. A suspended tree is not.
    pub fn is_closed(&self) -> bool {
        matches!(self.published.load(), Current::Closed)
    }

    /// As [`backend::Engine::changes_since`]. Like a snapshot, it is taken without a wait.
    pub fn changes_from(&self, sequence: u64) -> Option<Arc<dyn Changes>> {
        match self.published.load() {
            Current::Open(view) => Some(Arc::new(ViewChanges::new(view, sequence))),
            Current::Suspended(resumed) => Some(Arc::new(SuspendedChanges { resumed, sequence })),
            Current::Closed => None,
        }
    }

    /// As [`backend::Engine::snapshot_with`].
    pub fn take_snapshot(&self, options: ReadOptions) -> Arc<dyn Snapshot> {
        self.snapshot_of(OnLoss::Fails, options)
    }

    /// As [`backend::Engine::survivors`].
    pub fn take_survivors(&self) -> Arc<dyn Snapshot> {
        self.snapshot_of(OnLoss::IsAbsent, ReadOptions::default())
    }

    fn snapshot_of(&self, lost: OnLoss, options: ReadOptions) -> Arc<dyn Snapshot> {
        match self.published.with(Current::for_thread, Clone::clone) {
            Current::Open(view) => Arc::new(ViewSnapshot::new(Some(view), lost, options)),
            Current::Closed => Arc::new(ViewSnapshot::new(None, lost, options)),
            Current::Suspended(resumed) => Arc::new(SuspendedSnapshot {
                resumed,
                lost,
                options,
            }),
        }
    }

    /// Keeps new snapshots away from the files until the result is dropped.
    pub fn suspend(&self) -> Suspension<'_> {
        let (publisher, resumed) = (self.publisher.lock(), Arc::new(Resumed::new()));
        let suspended = Current::Suspended(Arc::clone(&resumed));
        Suspension {
            views: self,
            publisher,
            view: self.published.replace(suspended).into_open(),
            resumed,
        }
    }
}

/// While it lives, the reads of new snapshots wait, or fail if they are nonblocking. They then get
/// the view that it ends with, and so no later ingest.
#[must_use]
pub struct Suspension<'a> {
    views: &'a TreeViews,
    publisher: MutexGuard<'a, Publisher>,
    view: Option<Arc<View>>,
    resumed: Arc<Resumed>,
}

impl Suspension<'_> {
    /// Whether all earlier snapshots have ended.
    pub fn has_no_readers(&mut self) -> bool {
        self.publisher.drop_unread();
        let is_unread = |view: &Arc<View>| Arc::strong_count(view) == 1;
        self.publisher.retired.is_empty() && self.view.as_ref().is_none_or(is_unread)
    }

    /// Lets go of all tables. Reads then fail as closed, unless [`Self::resume_with`] follows.
    pub fn release_tables(&mut self) {
        self.view = None;
        self.publisher.retired.clear();
    }

    /// Ends with the newest version of a tree.
    pub fn resume_with(mut self, source: Source<'_>) {
        let previous = self.view.as_deref();
        let view = self
            .publisher
            .successor(previous, source, &self.views.cache);
        let previous = self.view.replace(view);
        self.publisher.retired.extend(previous);
    }
}

impl Drop for Suspension<'_> {
    fn drop(&mut self) {
        let view = self.view.take();
        self.resumed
            .get_or_init(|| view.clone().map(|view| Arc::new(ThreadView(view))));
        let current = view.map_or(Current::Closed, Current::Open);
        self.views.published.replace(current);
        self.publisher.drop_unread();
    }
}

/// A snapshot that was taken during a suspension.
struct SuspendedSnapshot {
    resumed: Arc<Resumed>,
    lost: OnLoss,
    options: ReadOptions,
}

impl SuspendedSnapshot {
    fn once_resumed(&self) -> Result<ViewSnapshot, Error> {
        let view = if self.options.nonblocking {
            self.resumed.get().ok_or_else(Error::would_block)?
        } else {
            self.resumed.wait()
        };
        Ok(ViewSnapshot::new(view.clone(), self.lost, self.options))
    }
}

impl Snapshot for SuspendedSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.once_resumed()?.get(key)
    }

    fn scan(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Result<Box<dyn Scan>, Error> {
        self.once_resumed()?.scan(start, end, direction)
    }
}

/// Changes that were taken during a suspension.
struct SuspendedChanges {
    resumed: Arc<Resumed>,
    sequence: u64,
}

impl Changes for SuspendedChanges {
    fn visit(
        &self,
        start: &[u8],
        end: &[u8],
        visitor: &mut ChangeVisitor<'_>,
    ) -> Result<(), Error> {
        let view = self.resumed.wait().as_ref().ok_or(Error::Closed)?;
        ViewChanges::new(Arc::clone(&view.0), self.sequence).visit(start, end, visitor)
    }
}
