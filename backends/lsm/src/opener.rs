//! Opens the tree of a directory: at the start, when its first entry comes, and again when a damaged table was replaced.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use backend::Error;
use backend::directory::{cached_files, create_durably, sync_directory};
use backend::suggestions::Suggestions;
use lsm_tree::config::{BlockSizePolicy, CompressionPolicy, PinningPolicy};
use lsm_tree::{
    AbstractTree, AnyTree, Cache, CompressionType, Config, DescriptorTable, SequenceNumberCounter,
};
use parking_lot::Mutex;

use crate::compaction_filter::Filters;
use crate::directory::Directory;
use crate::error::translate;
use crate::losses::Losses;
use crate::table::BlockCache;

/// The newest files are not compressed, as in `fjall`. They are few and soon merged, and compression would hold one more
/// copy of a long value in each flush, merge and read. The last entry applies to all further levels.
const COMPRESSION_BY_LEVEL: [CompressionType; 3] = [
    CompressionType::None,
    CompressionType::None,
    CompressionType::Lz4,
];

/// A tree and the directory it lives in; the directory is free when both are gone.
pub(crate) struct OpenTree {
    /// Empty until the first entry comes.
    tree: OnceLock<AnyTree>,
    /// Held while the tree is made.
    creating: Mutex<()>,
    pub(crate) directory: Arc<Directory>,
}

impl OpenTree {
    /// A directory in which nothing was ever written.
    pub(crate) fn empty(directory: Arc<Directory>) -> Self {
        Self {
            tree: OnceLock::new(),
            creating: Mutex::default(),
            directory,
        }
    }

    pub(crate) fn with_tree(tree: AnyTree, directory: Arc<Directory>) -> Self {
        Self {
            tree: OnceLock::from(tree),
            ..Self::empty(directory)
        }
    }

    /// The tree, if anything was ever written.
    pub(crate) fn tree(&self) -> Option<&AnyTree> {
        self.tree.get()
    }

    /// The tree, made if there is none.
    pub(crate) fn tree_to_write(&self, opener: &Opener) -> Result<&AnyTree, Error> {
        let _creating = self.creating.lock();
        if let Some(tree) = self.tree.get() {
            return Ok(tree);
        }
        let tree = opener.open(&self.directory)?;
        Ok(self.tree.get_or_init(|| tree))
    }
}

/// How the trees of an engine are set up.
pub(crate) struct Opener {
    pub(crate) cache: Arc<BlockCache>,
    pub(crate) tree_cache: Arc<Cache>,
    pub(crate) filters: Arc<Filters>,
    pub(crate) block_bytes: u32,
    pub(crate) losses: Losses,
    pub(crate) suggestions: Arc<Suggestions>,
    /// The highest sequence number that a caller has got. A reopened tree goes on from there, also if
    /// its newest entries are gone.
    pub(crate) sequence_floor: AtomicU64,
}

impl Opener {
    /// Opens the tree of a directory, and makes it when there is none.
    pub(crate) fn open(&self, directory: &Directory) -> Result<AnyTree, Error> {
        let syncing = |error| Error::io("sync the database directory", error);
        if let Some(parent) = directory.path.parent() {
            // The directory's creator left its name to be synced by the first user that has something to lose.
            sync_directory(parent).map_err(syncing)?;
        }
        create_durably(&directory.tables())
            .map_err(|error| Error::io("create the tables directory", error))?;
        let seqno = SequenceNumberCounter::default();
        let visible_seqno = SequenceNumberCounter::default();
        let tree = Config::new(&directory.path, seqno.clone(), visible_seqno.clone())
            .use_cache(self.tree_cache.clone())
            .use_descriptor_table(Some(Arc::new(DescriptorTable::new(cached_files()))))
            .data_block_size_policy(BlockSizePolicy::all(self.block_bytes))
            .data_block_compression_policy(CompressionPolicy::new(COMPRESSION_BY_LEVEL))
            .index_block_partitioning_policy(PinningPolicy::all(true))
            .filter_block_partitioning_policy(PinningPolicy::all(true))
            .index_block_pinning_policy(PinningPolicy::disabled())
            .filter_block_pinning_policy(PinningPolicy::disabled())
            .with_compaction_filter_factory(Some(self.filters.clone()))
            .open()
            .map_err(|error| translate("open the database", error))?;
        self.cache.count_cache_of(&tree);
        // Newer than everything that was ever lost, also when nothing of that age is left.
        let newest = tree.get_highest_seqno().max(self.losses.newest());
        let next = newest.map_or(0, |newest| newest + 1);
        let next = next.max(self.sequence_floor.load(Ordering::SeqCst));
        seqno.set(next);
        visible_seqno.set(next);
        sync_directory(&directory.path).map_err(syncing)?;
        Ok(tree)
    }
}
