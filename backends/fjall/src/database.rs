//! The files: made whole or not at all, and opened.

use std::fs;
use std::io;
use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use backend::directory::{DatabaseDirectory, sync_directory};
use backend::{Error, GcHooks};
use backend_lsm::BlockCache;
use backend_lsm::salvage::Losses;
use backend_lsm::verify::check_manifest;
use fjall::config::{PartitioningPolicy, PinningPolicy};
use fjall::{Database, Keyspace, KeyspaceCreateOptions};

use crate::compaction_filter::Filters;
use crate::error::translate;
use crate::metadata::MetadataFiles;

/// fjall's directory inside of the engine's.
const DATABASE: &str = "database";

/// The directory in it with one tree for the map, and one for fjall's list of maps.
const KEYSPACES: &str = "keyspaces";

/// The name of fjall's directory until all of it is durable.
const UNFINISHED: &str = "unfinished";

/// fjall's default.
pub(crate) const BLOCK_BYTES: u32 = 4 << 10;

/// The name of the one map.
const MAP: &str = "map";

/// The handle that ingests and maintenance hold: the map, and the directory that stays in use while they do.
pub(crate) struct Map {
    pub(crate) keyspace: Keyspace,
    pub(crate) folder: Arc<DatabaseDirectory>,
    pub(crate) metadata: MetadataFiles,
}

/// An open database. Its worker ends when it is dropped, however many still read the map.
pub(crate) struct Opened {
    /// `None` once it was dropped to end its worker. The map keeps the files open and locked.
    pub(crate) database: Option<Database>,
    pub(crate) map: Arc<Map>,
}

/// How to open the database of an engine, as often as it takes.
pub(crate) struct Opener {
    pub(crate) cache: Arc<BlockCache>,
    pub(crate) hooks: Arc<dyn GcHooks>,
    pub(crate) losses: Losses,
    /// The sequence number that callers get, which follows the published views. A reopened tree goes
    /// on from there, also if its newest entries are gone.
    pub(crate) sequence_floor: AtomicU64,
    /// Whether the database compacts by itself.
    pub(crate) has_worker: AtomicBool,
}

impl Opener {
    /// Opens the database in a directory, and makes it when there is none.
    pub(crate) fn open(&self, folder: &Arc<DatabaseDirectory>) -> Result<Opened, Error> {
        let path = folder.path().join(DATABASE);
        let is_there = path.try_exists();
        if !is_there.map_err(|error| Error::io("look for the database", error))? {
            folder.refuse_foreign_files(|name| name == UNFINISHED)?;
            self.create(folder)?;
        }
        check_manifests(&path)?;
        let (database, keyspace) = self
            .open_files(&path)
            .map_err(|error| translate("open the database", error))?;
        let metadata = MetadataFiles::read(&path)
            .map_err(|error| Error::io("read the database's metadata", error))?;
        self.cache.count_cache_of(&keyspace.tree);
        // New values must count as newer than a loss, even if that has taken the newest ones.
        let after_losses = self.losses.newest().map_or(0, |lost| lost + 1);
        let floor = after_losses.max(self.sequence_floor.load(Ordering::SeqCst));
        if floor > 0 {
            database.supervisor.seqno.fetch_max(floor);
            database.supervisor.snapshot_tracker.set(floor);
        }
        Ok(Opened {
            database: Some(database),
            map: Arc::new(Map {
                keyspace,
                folder: Arc::clone(folder),
                metadata,
            }),
        })
    }

    fn open_files(&self, path: &Path) -> fjall::Result<(Database, Keyspace)> {
        let filters = Arc::new(Filters(AssertUnwindSafe(Arc::clone(&self.hooks))));
        let database = Database::builder(path)
            .cache_size(self.cache.tree_cache_bytes())
            .max_cached_files(Some(backend::directory::cached_files()))
            // Of several workers the first hands every compaction back to the queue that it takes it from, and keeps a
            // processor busy while another compacts. What needs a second one are inserts, and there are none.
            .worker_threads_unchecked(self.has_worker.load(Ordering::Acquire).into())
            .with_compaction_filter_factories(Arc::new(move |_| Some(Arc::clone(&filters) as _)))
            .open()?;
        let keyspace = database.keyspace(MAP, || {
            // Indexes and filters go through the cache, so that its cap holds for them too.
            KeyspaceCreateOptions::default()
                .index_block_partitioning_policy(PartitioningPolicy::all(true))
                .filter_block_partitioning_policy(PartitioningPolicy::all(true))
                .index_block_pinning_policy(PinningPolicy::disabled())
                .filter_block_pinning_policy(PinningPolicy::disabled())
        })?;
        Ok((database, keyspace))
    }

    /// Makes an empty database under another name, and gives it its own when all of it is durable.
    #[expect(
        clippy::disallowed_methods,
        reason = "an engine owns the files of its directory"
    )]
    fn create(&self, folder: &DatabaseDirectory) -> Result<(), Error> {
        let creating = |error| Error::io("create the database", error);
        let unfinished = folder.path().join(UNFINISHED);
        remove_all(&unfinished).map_err(creating)?;
        let made = self.open_files(&unfinished);
        drop(made.map_err(|error| translate("create the database", error))?);
        sync_recursively(&unfinished).map_err(creating)?;
        fs::rename(&unfinished, folder.path().join(DATABASE)).map_err(creating)?;
        sync_directory(folder.path()).map_err(creating)?;
        folder
            .path()
            .parent()
            .map_or(Ok(()), sync_directory)
            .map_err(creating)
    }
}

/// fjall would take a damaged manifest as it is, and delete the tables that it does not name, or a whole map without one.
fn check_manifests(database: &Path) -> Result<(), Error> {
    let listing = |error| Error::io("list the trees of the database", error);
    for entry in fs::read_dir(database.join(KEYSPACES)).map_err(listing)? {
        let entry = entry.map_err(listing)?;
        if entry.file_type().map_err(listing)?.is_dir() {
            check_manifest(&entry.path())?;
        }
    }
    Ok(())
}

/// Makes the entries of a directory and of all below it durable.
fn sync_recursively(path: &Path) -> io::Result<()> {
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            sync_recursively(&entry.path())?;
        }
    }
    sync_directory(path)
}

/// Removes what a start that was cut short has left.
fn remove_all(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}
