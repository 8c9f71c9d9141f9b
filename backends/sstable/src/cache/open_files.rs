//! A bounded cache of open files.

use std::io;
use std::path::Path;
use std::sync::Arc;

use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, UnitWeighter};

use crate::file_system::{FileSystem, ReadFile};
use crate::number_hasher::FixedState;

/// Open files by their IDs. A file that is evicted closes when the read that uses it ends.
pub(crate) struct OpenFiles {
    file_system: Arc<dyn FileSystem>,
    files: Cache<u64, Arc<dyn ReadFile>, UnitWeighter, FixedState>,
}

impl OpenFiles {
    pub(crate) fn new(file_system: Arc<dyn FileSystem>, capacity: usize) -> Self {
        let shards = 1 << (capacity / 64).clamp(1, 128).ilog2();
        let options = OptionsBuilder::new()
            .shards(shards)
            .estimated_items_capacity(capacity)
            .weight_capacity((capacity - capacity % shards) as u64)
            .build()
            .expect("both capacities are set");
        let lifecycle = DefaultLifecycle::default();
        let files = Cache::with_options(options, UnitWeighter, FixedState::default(), lifecycle);
        Self { file_system, files }
    }

    /// Opening may wait for the disk, so it fails with [`io::ErrorKind::WouldBlock`] if `nonblocking`.
    pub(crate) fn get(
        &self,
        id: u64,
        path: &Path,
        nonblocking: bool,
    ) -> io::Result<Arc<dyn ReadFile>> {
        if let Some(file) = self.files.get(&id) {
            return Ok(file);
        }
        if nonblocking {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let file = self.file_system.open(path)?;
        self.files.insert(id, Arc::clone(&file));
        Ok(file)
    }

    pub(crate) fn close(&self, id: u64) {
        self.files.remove(&id);
    }
}
