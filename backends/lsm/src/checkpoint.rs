//! Checkpoints: links to the table files, which never change, and a copy of the manifest.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use backend::Error;
use backend::directory::{create_durably, sync_directory};
use lsm_tree::{AbstractTree, AnyTree};

use crate::directory::{CURRENT_FILE, TABLES_DIRECTORY};
use crate::error::is_unreadable;
use crate::losses::LOST_FILE;
use crate::manifest;
use crate::state::LsmState;
use crate::verify::{CHECKSUMS_FILE, check_live_manifest};

impl LsmState {
    /// Makes a database of the present content; neither compactions nor ingests change the manifest meanwhile.
    pub(crate) fn checkpoint(&self, target: &Path) -> Result<(), Error> {
        let _maintenance = self.maintenance.lock();
        let open = self.open()?;
        self.recover_and_clean(&open)?;
        let _installs = self.hold_installs();
        let copying = |error| Error::io("create a checkpoint", error);
        if target.try_exists().map_err(copying)?
            && fs::read_dir(target).map_err(copying)?.next().is_some()
        {
            return Err(Error::NotEmpty {
                directory: target.to_owned(),
            });
        }
        let target = std::path::absolute(target).map_err(copying)?;
        let version = open.tree_to_write(&self.opener)?.current_version();
        check_live_manifest(&open.directory.path)?;
        let tables = target.join(TABLES_DIRECTORY);
        create_durably(&tables).map_err(copying)?;
        for table in version.iter_tables() {
            link_or_copy(&table.path, &tables.join(table.id().to_string())).map_err(copying)?;
        }
        sync_directory(&tables).map_err(copying)?;
        let source = &open.directory.path;
        copy_losses(source, &target).map_err(copying)?;
        sync_directory(&target).map_err(copying)?;
        // The last one makes it a database.
        let files = [
            manifest::version_file(source, version.id()),
            source.join(CURRENT_FILE),
        ];
        for file in files {
            let Some(name) = file.file_name() else {
                continue;
            };
            copy(&file, &target.join(name)).map_err(copying)?;
            sync_directory(&target).map_err(copying)?;
        }
        Ok(())
    }
}

/// Makes `target`, the directory of an empty tree that is closed, a checkpoint of a tree that may be compacting meanwhile.
///
/// # Errors
/// The operating system's.
pub fn link_tree(tree: &AnyTree, target: &Path) -> io::Result<()> {
    // The version keeps its tables on disk, but not its manifest.
    let (version, mut manifest) = loop {
        let version = tree.current_version();
        match File::open(manifest::version_file(
            &tree.tree_config().path,
            version.id(),
        )) {
            Err(_) if tree.current_version().id() != version.id() => {}
            opened => break (version, opened?),
        }
    };
    let tables = target.join(TABLES_DIRECTORY);
    for table in version.iter_tables() {
        link_or_copy(&table.path, &tables.join(table.id().to_string()))?;
    }
    sync_directory(&tables)?;
    let mut copy = File::create(manifest::version_file(target, version.id()))?;
    io::copy(&mut manifest, &mut copy)?;
    copy.sync_all()?;
    sync_directory(target)?;
    manifest::replace(target, version.id())
}

/// Gives a checkpoint the lists of lost keys and of salvaged files, if the database has them.
///
/// # Errors
/// The operating system's.
pub fn copy_losses(source: &Path, target: &Path) -> io::Result<()> {
    let copy_if_any = |name: &str| match copy(&source.join(name), &target.join(name)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        copied => copied,
    };
    copy_if_any(LOST_FILE)?;
    match copy_if_any(CHECKSUMS_FILE) {
        // Only verification needs this list, so a bad sector in it must not prevent a snapshot.
        Err(error) if is_unreadable(&error) => Ok(()),
        copied => copied,
    }
}

fn link_or_copy(from: &Path, to: &Path) -> io::Result<()> {
    match fs::hard_link(from, to) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => copy(from, to),
        linked => linked,
    }
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    fs::copy(from, to)?;
    File::open(to)?.sync_all()
}
