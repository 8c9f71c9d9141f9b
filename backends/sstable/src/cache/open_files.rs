//! A bounded cache of open files.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, UnitWeighter};

use crate::file_system::{FileSystem, ReadFile};
use crate::number_hasher::FixedState;

/// Where the owner of a file keeps it open while it is pinned.
pub(crate) type PinnedFile = OnceLock<Arc<dyn ReadFile>>;

/// Open files by their IDs. A file that is evicted closes when the read that uses it ends.
///
/// Half of the capacity is for pinned files, whose reads take no lock and count no reference.
pub(crate) struct OpenFiles {
    file_system: Arc<dyn FileSystem>,
    files: Cache<u64, Arc<dyn ReadFile>, UnitWeighter, FixedState>,
    /// The number of files that may still be pinned.
    free_pins: AtomicUsize,
}

impl OpenFiles {
    pub(crate) fn new(file_system: Arc<dyn FileSystem>, capacity: usize) -> Self {
        let (pins, capacity) = (capacity / 2, capacity.div_ceil(2));
        let shards = 1 << (capacity / 64).clamp(1, 128).ilog2();
        let options = OptionsBuilder::new()
            .shards(shards)
            .estimated_items_capacity(capacity)
            .weight_capacity((capacity - capacity % shards) as u64)
            .build()
            .expect("both capacities are set");
        let lifecycle = DefaultLifecycle::default();
        let files = Cache::with_options(options, UnitWeighter, FixedState::default(), lifecycle);
        Self {
            file_system,
            files,
            free_pins: AtomicUsize::new(pins),
        }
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

    /// Moves an open file from the cache into `slot`, if there is room for another pinned one.
    pub(crate) fn pin(&self, id: u64, file: &Arc<dyn ReadFile>, slot: &PinnedFile) {
        let take = |free: usize| free.checked_sub(1);
        let taken = self
            .free_pins
            .try_update(Ordering::Relaxed, Ordering::Relaxed, take);
        if taken.is_ok() {
            if slot.set(Arc::clone(file)).is_err() {
                self.free_pins.fetch_add(1, Ordering::Relaxed);
            }
            self.files.remove(&id);
        }
    }

    /// Closes a file, whether it is cached or pinned in `slot`.
    pub(crate) fn close(&self, id: u64, slot: &mut PinnedFile) {
        self.files.remove(&id);
        if slot.take().is_some() {
            self.free_pins.fetch_add(1, Ordering::Relaxed);
        }
    }
}
