//! The directory of a database: who uses it, what lies in it, and that it is there after a loss of power.

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use backend::Error;
use backend::directory::DatabaseDirectory;

/// The directory of the table files.
pub(crate) const TABLES_DIRECTORY: &str = "tables";

/// The file that names the manifest in force.
pub(crate) const CURRENT_FILE: &str = "current";

/// A directory that this process uses; others may when the last holder drops it.
#[derive(Debug)]
pub(crate) struct Directory {
    pub(crate) path: PathBuf,
    _folder: DatabaseDirectory,
}

impl Directory {
    /// Takes a directory into use, making it when it is missing.
    pub(crate) fn open(path: &Path) -> Result<Self, Error> {
        let folder = DatabaseDirectory::open(path)?;
        let path = folder.path().to_owned();
        let is_database = path.join(CURRENT_FILE).try_exists();
        if !is_database.map_err(|error| Error::io("read the database directory", error))? {
            // What a creation that was cut short leaves: a first manifest and temporary files beside it.
            folder.refuse_foreign_files(|name| {
                name == TABLES_DIRECTORY
                    || name == "v0"
                    || name.as_encoded_bytes().starts_with(b".tmp")
            })?;
        }
        Ok(Self {
            path,
            _folder: folder,
        })
    }

    pub(crate) fn tables(&self) -> PathBuf {
        self.path.join(TABLES_DIRECTORY)
    }

    /// The numbers of all table files, and their paths.
    pub(crate) fn table_files(&self) -> io::Result<Vec<(u64, PathBuf)>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(self.tables())? {
            let path = entry?.path();
            if let Some(number) = path
                .file_name()
                .and_then(OsStr::to_str)
                .and_then(|name| name.parse().ok())
            {
                files.push((number, path));
            }
        }
        Ok(files)
    }
}
