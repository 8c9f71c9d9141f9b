//! A file of SSTables.

use std::any::Any;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use crate::cache::TableCache;

/// A file of SSTables, which is opened on demand and closed when this is dropped.
///
/// The file may be closed and opened again at any time, so it must keep its name while this lives. Each of its SSTables, and
/// so each cursor, holds it.
pub(crate) struct TableFile {
    pub(super) cache: Arc<TableCache>,
    id: u64,
    number: u64,
    path: PathBuf,
    guard: OnceLock<Box<dyn Any + Send + Sync>>,
}

impl TableFile {
    pub(crate) fn new(cache: &Arc<TableCache>, number: u64, path: PathBuf) -> Arc<Self> {
        Arc::new(Self {
            cache: Arc::clone(cache),
            id: cache.new_id(),
            number,
            path,
            guard: OnceLock::new(),
        })
    }

    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Keeps `guard` until the file is closed for the last time; its `Drop` may remove the file. Only the first call counts.
    pub(crate) fn hold(&self, guard: Box<dyn Any + Send + Sync>) {
        self.guard.get_or_init(|| guard);
    }

    pub(super) fn read_at(&self, offset: u64, out: &mut [u8], nonblocking: bool) -> io::Result<()> {
        let file = self.cache.files.get(self.id, &self.path, nonblocking)?;
        if nonblocking {
            file.read_cached_at(offset, out)
        } else {
            file.read_at(offset, out)
        }
    }
}

impl Drop for TableFile {
    fn drop(&mut self) {
        self.cache.files.close(self.id);
    }
}
