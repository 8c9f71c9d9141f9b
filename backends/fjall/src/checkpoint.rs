//! Checkpoints: an empty database whose map then gets links to the table files.

use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;

use backend::directory::{DatabaseDirectory, sync_directory};
use backend::{Error, KeepAll};
use backend_lsm::BlockCache;
use backend_lsm::checkpoint::{copy_losses, link_tree};
use backend_lsm::salvage::Losses;
use backend_lsm::verify::check_live_manifest;
use parking_lot::Mutex;

use crate::database::{Map, Opener};

/// Marks a database that opens without its worker, whose compactions would turn the links into copies.
const MARKER_FILE: &str = "checkpoint";

/// The empty database is never read.
const CACHE_BYTES: u64 = 64 << 10;

pub(crate) fn is_checkpoint(directory: &Path) -> bool {
    fs::metadata(directory.join(MARKER_FILE)).is_ok()
}

/// Holding `map` keeps its files from being reopened meanwhile.
pub(crate) fn checkpoint(map: &Map, install: &Mutex<()>, target: &Path) -> Result<(), Error> {
    let copying = |error| Error::io("create a checkpoint", error);
    if target.try_exists().map_err(copying)?
        && fs::read_dir(target).map_err(copying)?.next().is_some()
    {
        return Err(Error::NotEmpty {
            directory: target.to_owned(),
        });
    }
    // The copy gets a new checksum, which would hide damage.
    check_live_manifest(map.keyspace.path())?;
    let folder = Arc::new(DatabaseDirectory::open(target)?);
    let opener = Opener {
        cache: Arc::new(BlockCache::new(CACHE_BYTES)),
        hooks: Arc::new(KeepAll),
        losses: Losses::read(folder.path())?,
        sequence_floor: 0.into(),
        has_worker: false.into(),
    };
    let tree = opener.open(&folder)?.map.keyspace.path().to_owned();
    File::create(folder.path().join(MARKER_FILE)).map_err(copying)?;
    // Before the tables, which repair may restore meanwhile.
    copy_losses(map.folder.path(), folder.path()).map_err(copying)?;
    sync_directory(folder.path()).map_err(copying)?;
    // While a merge of long values is installed, the tree has a version without a manifest.
    let _installs = install.lock();
    link_tree(&map.keyspace.tree, &tree).map_err(copying)
}
