//! Verification of the files that fjall reads only at an open: its format version and its list of maps.
//!
//! fjall does not expose the tree with that list, nor its checksums. But the files are small and do not change while the
//! database is open, so they are compared with what the open has accepted.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use backend::Error;
use backend::page_cache::DirectFile;

/// The file with the format version, and the tree with the list of maps.
const PATHS: [&str; 2] = ["version", "keyspaces/0"];

/// The files and their contents.
pub(crate) struct MetadataFiles(Vec<(PathBuf, Vec<u8>)>);

impl MetadataFiles {
    /// Reads those of a database that has just been opened.
    pub(crate) fn read(database: &Path) -> io::Result<Self> {
        let mut pending = Vec::from(PATHS.map(|path| database.join(path)));
        let mut files = Vec::new();
        while let Some(path) = pending.pop() {
            if path.is_dir() {
                for entry in fs::read_dir(&path)? {
                    pending.push(entry?.path());
                }
            } else {
                let bytes = fs::read(&path)?;
                files.push((path, bytes));
            }
        }
        Ok(Self(files))
    }

    /// Returns a finding for each file that is missing or has changed on the disk.
    pub(crate) fn verify(&self) -> Result<Vec<String>, Error> {
        let mut damage = Vec::new();
        for (path, expected) in &self.0 {
            let fault = match has_contents(path, expected) {
                Ok(true) => continue,
                Ok(false) => "has changed since the database was opened",
                Err(error) if error.kind() == io::ErrorKind::NotFound => "is missing",
                Err(error) => return Err(Error::io("verify the database's metadata", error)),
            };
            damage.push(format!("file {} {fault}", path.display()));
        }
        Ok(damage)
    }
}

fn has_contents(path: &Path, expected: &[u8]) -> io::Result<bool> {
    let file = DirectFile::open(path)?;
    if file.size()? != expected.len() as u64 {
        return Ok(false);
    }
    let mut found = vec![0; expected.len()];
    file.read_at(0, &mut found)?;
    Ok(found == expected)
}
