//! The files of a conversion in the data directory, and how a start or a later run settles them.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use node_env::files::{read_optional, replace_file};
use node_env::{FileError, FileErrorKind, Files, SyncPoint};

use crate::disk::directories::SNAPSHOTS_DIRECTORY;
use crate::disk::directories::copies::differ_in_one_bit;
use crate::error::StorageError;
use crate::options::StorageOptions;

/// The files that a conversion writes, and its renames.
const SYNC_CONVERSION: SyncPoint = SyncPoint("storage.conversion");

/// It names the target engine, and exists from before the copy until the original is deleted.
const CONVERSION_FILE: &str = "CONVERSION";
const COPY: &str = "engine.new";
const ORIGINAL: &str = "engine.old";

/// No engine has a file of this name.
const ABSENT: &str = "conversion.absent";

/// A file with the tag of a snapshot and this extension names the engine that wrote it, if the node was converted since.
pub const SNAPSHOT_ENGINE_EXTENSION: &str = "engine";

fn read_engine_name(files: &dyn Files, path: &Path) -> Result<Option<String>, FileError> {
    let bytes = read_optional(files, path, 1024)?;
    Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).trim_end().to_owned()))
}

/// Returns the name of an engine that a conversion has written into a file, if that file exists. The file has no checksum,
/// so this corrects a flipped bit in one of the `known` names.
///
/// # Errors
/// The file cannot be read.
pub fn read_known_engine_name(
    files: &dyn Files,
    path: &Path,
    known: &[&str],
) -> Result<Option<String>, FileError> {
    let Some(stored) = read_optional(files, path, 1024)? else {
        return Ok(None);
    };
    let text = String::from_utf8_lossy(&stored);
    let name = text.trim_end();
    let is_close = |it: &&str| differ_in_one_bit(&stored, format!("{it}\n").as_bytes());
    let corrected = known.iter().copied().find(is_close);
    let corrected = corrected.filter(|_| !known.contains(&name));
    Ok(Some(corrected.unwrap_or(name).to_owned()))
}

/// The caller holds the locks of the directories.
pub(crate) struct ConversionFiles<'a> {
    files: &'a dyn Files,
    options: &'a StorageOptions,
}

impl<'a> ConversionFiles<'a> {
    pub(crate) fn new(files: &'a dyn Files, options: &'a StorageOptions) -> Self {
        Self { files, options }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.options.directory.join(name)
    }

    pub(super) fn copy(&self) -> PathBuf {
        self.path(COPY)
    }

    /// The target of the conversion that is in progress.
    pub(super) fn target(&self) -> Result<Option<String>, FileError> {
        read_engine_name(self.files, &self.path(CONVERSION_FILE))
    }

    /// A mount point cannot be renamed, and renaming a link would leave the original's files behind.
    pub(super) fn is_engine_renamable(&self) -> bool {
        let engine = std::fs::symlink_metadata(self.options.engine_directory());
        // A bind mount has the device of its source, but Linux refuses a rename out of it before it looks for the file.
        #[expect(clippy::disallowed_methods, reason = "it renames nothing")]
        let is_mounted = || {
            let inside = self.options.engine_directory().join(ABSENT);
            std::fs::rename(inside, self.path(ABSENT))
                .is_err_and(|error| error.kind() == io::ErrorKind::CrossesDevices)
        };
        match (engine, std::fs::metadata(&self.options.directory)) {
            (Ok(engine), Ok(parent)) => {
                engine.is_dir() && engine.dev() == parent.dev() && !is_mounted()
            }
            // Opening the engine makes a missing directory, and reports other errors.
            (Err(_), _) | (_, Err(_)) => true,
        }
    }

    pub(super) fn begin(&self, target: &str) -> Result<(), StorageError> {
        if self.target()?.is_none() {
            // Nothing says what such directories hold, so no copy resumes in them.
            self.remove_directory(COPY)?;
            self.remove_directory(ORIGINAL)?;
        }
        Ok(self.write_name(&self.path(CONVERSION_FILE), target)?)
    }

    /// Keeps the checkpoints of snapshots readable, which stay in the format of their engine.
    pub(super) fn mark_snapshots(&self, engine: &str) -> Result<(), FileError> {
        let folder = self.path(SNAPSHOTS_DIRECTORY);
        if self.files.entry(&folder)?.is_none() {
            return Ok(());
        }
        for entry in self.files.list(&folder)? {
            let Some(tag) = entry.name.strip_suffix(".data") else {
                continue;
            };
            let mark = folder.join(format!("{tag}.{SNAPSHOT_ENGINE_EXTENSION}"));
            if self.files.entry(&mark)?.is_none() {
                self.write_name(&mark, engine)?;
            }
        }
        // An earlier run may have ended before a name was durable.
        self.files.sync_dir(&folder, SYNC_CONVERSION)
    }

    /// Refuses to go on without the files of `engine`, since the other folders of the conversion may then have the only data.
    pub(super) fn check_engine(&self, engine: &str, target: &str) -> Result<(), StorageError> {
        let directory = self.options.engine_directory();
        let awaits_rename = target == engine && self.files.entry(&self.copy())?.is_some();
        let has_files =
            self.files.entry(&directory)?.is_some() && !self.files.list(&directory)?.is_empty();
        if awaits_rename || has_files {
            Ok(())
        } else {
            Err(StorageError::ConversionEngineMissing { directory })
        }
    }

    /// Leaves only the files of `engine`, which a durable `FORMAT` names. Each step may be repeated after a crash.
    pub(crate) fn settle(&self, engine: &str) -> Result<(), StorageError> {
        let Some(mut target) = self.target()? else {
            return Ok(());
        };
        // The file has no checksum, and a flipped bit must not cost the copy that `FORMAT` names. No two names are so close.
        let stored = read_optional(self.files, &self.path(CONVERSION_FILE), 1024)?;
        let intact = format!("{engine}\n");
        if stored.is_some_and(|stored| differ_in_one_bit(&stored, intact.as_bytes())) {
            engine.clone_into(&mut target);
        }
        self.check_engine(engine, &target)?;
        let current = self.options.engine_directory();
        if target != engine {
            tracing::warn!(
                target_engine = target,
                "deleting the copy of an unfinished conversion; the next one starts over"
            );
            // With no target named, no later conversion resumes in a copy that is half deleted.
            self.write_name(&self.path(CONVERSION_FILE), "")?;
            self.remove_directory(COPY)?;
        } else if self.files.entry(&self.copy())?.is_some() {
            if self.files.entry(&current)?.is_some() {
                self.rename(&current, &self.path(ORIGINAL))?;
            }
            self.rename(&self.copy(), &current)?;
        }
        self.remove_directory(ORIGINAL)?;
        self.files.remove(&self.path(CONVERSION_FILE))?;
        Ok(self.sync()?)
    }

    fn sync(&self) -> Result<(), FileError> {
        self.files
            .sync_dir(&self.options.directory, SYNC_CONVERSION)
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<(), FileError> {
        self.files.rename(from, to)?;
        self.sync()
    }

    fn remove_directory(&self, name: &str) -> Result<(), StorageError> {
        // A rename that a killed process made must be durable before its source is deleted.
        self.sync()?;
        match self.files.remove_dir_all(&self.path(name)) {
            Err(error) if error.kind != FileErrorKind::NotFound => Err(error.into()),
            Ok(()) | Err(_) => Ok(self.sync()?),
        }
    }

    fn write_name(&self, path: &Path, engine: &str) -> Result<(), FileError> {
        let new = path.with_file_name(format!("{CONVERSION_FILE}.new"));
        let (text, sync) = (format!("{engine}\n"), SYNC_CONVERSION);
        replace_file(self.files, &new, path, text.as_bytes(), sync, sync)
    }
}

#[cfg(test)]
mod tests {
    use node_env::SimFiles;

    use super::*;

    #[test]
    fn no_flipped_bit_changes_the_engine_of_a_snapshot() {
        for bit in 0..32 {
            let (files, options) = (SimFiles::new(), StorageOptions::new("/node", 1));
            let conversion = ConversionFiles::new(&files, &options);
            let folder = conversion.path(SNAPSHOTS_DIRECTORY);
            let created = files.create_dirs_all(&[folder.as_path()], SYNC_CONVERSION);
            created.unwrap();
            let mark = folder.join("tag.engine");
            conversion.write_name(&mark, "lsm").unwrap();
            assert!(files.flip(&mark, bit / 8, 1 << (bit % 8)));
            let found = read_known_engine_name(&files, &mark, &["sstable", "lsm"]).unwrap();
            assert_eq!(found.as_deref(), Some("lsm"), "bit {bit}");
        }
    }

    #[test]
    fn no_flipped_bit_of_the_target_deletes_a_committed_copy() {
        for bit in 0..32 {
            let (files, options) = (SimFiles::new(), StorageOptions::new("/node", 1));
            let conversion = ConversionFiles::new(&files, &options);
            let (current, copy) = (options.engine_directory(), conversion.copy());
            for (folder, engine) in [(&current, "sstable"), (&copy, "lsm")] {
                let created = files.create_dirs_all(&[folder.as_path()], SYNC_CONVERSION);
                created.unwrap();
                conversion.write_name(&folder.join("name"), engine).unwrap();
            }
            let marker = conversion.path(CONVERSION_FILE);
            conversion.write_name(&marker, "lsm").unwrap();
            assert!(files.flip(&marker, bit / 8, 1 << (bit % 8)));
            conversion.settle("lsm").unwrap();
            let found = read_engine_name(&files, &current.join("name")).unwrap();
            assert_eq!(found.as_deref(), Some("lsm"), "bit {bit}");
        }
    }
}
