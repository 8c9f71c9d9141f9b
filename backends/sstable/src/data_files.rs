//! The files of SSTables: their numbers, and their removal once nobody reads them.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::file_names;
use crate::file_system::FileSystem;
use crate::table::{TableCache, TableFile};

/// The data files of one directory.
pub(crate) struct DataFiles {
    pub(crate) file_system: Arc<dyn FileSystem>,
    pub(crate) directory: PathBuf,
    pub(crate) cache: Arc<TableCache>,
    next_number: AtomicU64,
    /// The files that the current version does not have. Since this list holds each of them too, a
    /// reader is never the one who closes or removes a file.
    obsolete: Mutex<BTreeMap<u64, Arc<TableFile>>>,
}

impl DataFiles {
    pub(crate) fn new(
        file_system: Arc<dyn FileSystem>,
        directory: &Path,
        cache: Arc<TableCache>,
    ) -> Self {
        Self {
            file_system,
            directory: directory.to_owned(),
            cache,
            next_number: AtomicU64::new(1),
            obsolete: Mutex::default(),
        }
    }

    /// Keeps new files from getting a number.
    pub(crate) fn reserve(&self, number: u64) {
        self.next_number
            .fetch_max(number.saturating_add(1), Ordering::Relaxed);
    }

    /// Makes the one handle of a file, and reserves its number.
    pub(crate) fn handle(&self, number: u64) -> Arc<TableFile> {
        self.reserve(number);
        TableFile::new(
            &self.cache,
            number,
            self.directory.join(file_names::data(number)),
        )
    }

    /// The handle of a file that does not exist yet.
    pub(crate) fn new_handle(&self) -> Arc<TableFile> {
        self.handle(self.next_number.fetch_add(1, Ordering::Relaxed))
    }

    /// Notes that no version from now on has this file.
    pub(crate) fn retire(&self, file: Arc<TableFile>) {
        self.obsolete.lock().insert(file.number(), file);
    }

    /// Takes up to `count` of the retired files that nobody holds any more, the newest first.
    pub(crate) fn take_unused(&self, count: usize) -> Vec<Arc<TableFile>> {
        let mut obsolete = self.obsolete.lock();
        let files = obsolete.values().rev();
        let unused = files.filter(|file| Arc::strong_count(file) == 1);
        let unused = Vec::from_iter(unused.take(count).cloned());
        for file in &unused {
            obsolete.remove(&file.number());
        }
        unused
    }

    /// Removes unused files. One that cannot be removed is retired again.
    pub(crate) fn remove(&self, unused: Vec<Arc<TableFile>>) {
        for file in unused {
            match self.file_system.remove(file.path()) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => self.retire(file),
                Ok(()) | Err(_) => {}
            }
        }
    }
}
