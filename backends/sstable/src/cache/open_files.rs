//! A bounded cache of open files.

use std::hash::{BuildHasherDefault, Hasher};
use std::io;
use std::path::Path;
use std::sync::Arc;

use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, UnitWeighter};

use crate::file_system::{FileSystem, ReadFile};

/// Hashes the engine's own numbers, which no client chooses, alike in every run.
pub(crate) type FixedState = BuildHasherDefault<NumberHasher>;

#[derive(Default)]
pub(crate) struct NumberHasher(u64);

impl Hasher for NumberHasher {
    fn write(&mut self, bytes: &[u8]) {
        bytes
            .iter()
            .for_each(|byte| self.write_u64(u64::from(*byte)));
    }

    #[inline]
    fn write_u64(&mut self, number: u64) {
        let product = (self.0 ^ number)
            .wrapping_add(1)
            .wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.0 = product ^ (product >> 32);
    }

    #[inline]
    fn finish(&self) -> u64 {
        self.0.wrapping_mul(0xd6e8_feb8_6659_fd93).rotate_left(26)
    }
}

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
