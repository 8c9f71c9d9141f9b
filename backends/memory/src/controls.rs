//! What a test does to the engines of a [`MemoryDisk`]: it crashes, fills and damages their disk, and plans their faults.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use backend_disk::{Crash, SimDisk};

use crate::device::Device;
use crate::disk::{Directory, Fault, MemoryDisk, Operation};
use crate::mix::{Dice, mix};
use crate::run::Version;

const KEYS_OF_FILES: &str = "only the memory engine loses chosen keys; use it, or call `damage`";

impl MemoryDisk {
    /// The engines' part of a machine's disk, of which there must be only one.
    ///
    /// After a [`Fault::Crash`] that disk stays down until it is crashed, because the machine's node is still running.
    #[must_use]
    pub fn on(disk: &SimDisk) -> Self {
        Self::with_device(Device::shared(disk))
    }

    /// The disk that it lies on.
    #[must_use]
    pub fn sim_disk(&self) -> &SimDisk {
        &self.device.disk
    }

    /// What is installed now, on a [copy](SimDisk::copy) of the whole disk.
    #[must_use]
    pub fn copy(&self) -> Self {
        let copy = Self::on(&self.device.disk.copy());
        for (path, directory) in &self.lock().directories {
            let directory = Directory::with(Arc::clone(&directory.version));
            copy.lock().directories.insert(path.clone(), directory);
        }
        copy.account(&copy.lock());
        copy
    }

    /// Durably removes a directory with all below it.
    pub fn remove_directory(&self, directory: &Path) {
        let mut state = self.lock();
        state
            .directories
            .retain(|path, _| !path.starts_with(directory));
        self.account(&state);
        self.device.disk.remove_all(directory);
    }

    /// Limits the bytes of the whole disk, ingests in progress included; `None` lifts the limit.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.device.disk.set_capacity(bytes);
    }

    /// The bytes in use on the whole disk.
    #[must_use]
    pub fn used_bytes(&self) -> u64 {
        let _has_noticed_crashes = self.lock();
        self.device.disk.used_bytes()
    }

    /// The whole disk loses power: engines, snapshots and ingests of before are dead, and what was not installed is gone.
    ///
    /// The seed decides which of the writes and names that were not synced are lost or torn.
    pub fn crash(&self, seed: u64) {
        self.device.disk.crash(Crash::Power { seed });
    }

    /// Lets every write fail in this way until it is called with `None`.
    ///
    /// [`Fault::Crash`] strikes once. [`Fault::NoSpace`] spares writes into space that a file has.
    pub fn refuse_writes(&self, fault: Option<Fault>) {
        self.lock().refusing = fault;
    }

    /// Lets the operation fail that comes after `skip` more of its kind.
    pub fn inject(&self, operation: Operation, skip: u64, fault: Fault) {
        self.lock().faults.push((operation, skip, fault));
    }

    /// Lets every `period`th nonblocking read miss the cache, so that it would block; `None` ends that.
    pub fn miss_cache_every(&self, period: Option<u64>) {
        self.lock().cache_misses = period.map(|period| (period, 0));
    }

    /// Lets the engines on it report a block cache of this size, which they do not have.
    pub fn set_cache_bytes(&self, bytes: Option<u64>) {
        self.lock().cache_bytes = bytes;
    }

    /// Calls `observer` before each operation, for delays in simulated time and for traces.
    ///
    /// The observer must not use the disk or its engines.
    pub fn observe(&self, observer: impl Fn(Operation) + Send + Sync + 'static) {
        *self.observer.lock() = Some(Arc::new(observer));
    }

    /// Turns one stored bit of a directory over; false when there is none. Of files, it takes those with
    /// SSTables.
    #[must_use]
    pub fn damage(&self, directory: &Path, seed: u64) -> bool {
        if self.has_files(directory) {
            return self.damage_sstable(directory, &mut Dice(seed));
        }
        let mut state = self.lock();
        let Some(directory) = state.directories.get_mut(directory) else {
            return false;
        };
        let mut version = Version::clone(&directory.version);
        let Some(entries) = version
            .runs
            .iter()
            .map(|run| run.len())
            .sum::<u64>()
            .checked_sub(1)
        else {
            return false;
        };
        let mut nth = usize::try_from(mix(seed) % (entries + 1)).unwrap_or(0);
        for run in &mut version.runs {
            let len = usize::try_from(run.len()).unwrap_or(usize::MAX);
            if nth < len {
                Arc::make_mut(run).damage(nth, mix(seed ^ 1));
                directory.version = Arc::new(version);
                return true;
            }
            nth -= len;
        }
        false
    }

    /// Turns one bit of the newest entry of a key over; false when there is none.
    ///
    /// # Panics
    /// If the directory holds files, in which only the engine can find a key.
    #[must_use]
    pub fn damage_key(&self, directory: &Path, key: &[u8]) -> bool {
        let mut state = self.lock();
        assert!(!self.has_files(directory), "{KEYS_OF_FILES}");
        let Some(directory) = state.directories.get_mut(directory) else {
            return false;
        };
        let runs = &mut Arc::make_mut(&mut directory.version).runs;
        let found = runs.iter_mut().find_map(|run| {
            let nth = run.iter().position(|(stored, _)| stored == key)?;
            Some((run, nth))
        });
        found
            .map(|(run, nth)| Arc::make_mut(run).damage(nth, 0))
            .is_some()
    }

    /// Loses the entries of `keys`, as with a damaged block. Reads of them fail until they are marked as restored.
    ///
    /// # Panics
    /// As [`damage_key`](Self::damage_key).
    pub fn lose(&self, directory: &Path, keys: Range<Vec<u8>>) {
        assert!(!self.has_files(directory), "{KEYS_OF_FILES}");
        let mut state = self.lock();
        if let Some(directory) = state.directories.get_mut(directory) {
            directory.version = Arc::new(directory.version.losing(keys));
        }
        self.account(&state);
    }

    fn has_files(&self, directory: &Path) -> bool {
        !self.device.disk.files_below(directory).is_empty()
    }

    fn damage_sstable(&self, directory: &Path, dice: &mut Dice) -> bool {
        let mut files = self.device.disk.files_below(directory);
        files.retain(|file| file.path.extension().is_some_and(|found| found == "sst"));
        let total: u64 = files.iter().map(|file| file.written).sum();
        let mut offset = dice.below(usize::try_from(total.max(1)).unwrap_or(usize::MAX)) as u64;
        for file in files {
            if offset < file.written {
                return self
                    .device
                    .disk
                    .flip(&file.path, offset, 1 << dice.below(8));
            }
            offset -= file.written;
        }
        false
    }

    /// Calls `body` while an install is held back, as if its sync took that long.
    ///
    /// For the conformance check of C16.
    pub fn while_install_held(&self, body: &mut dyn FnMut()) {
        let _held = self.install.lock();
        body();
    }
}
