//! Opening engines on a simulated disk.

use std::sync::Arc;

use backend::{Engine, Error, Factory, Feature, GcHooks, OpenOptions};

use crate::disk::MemoryDisk;
use crate::engine::MemoryEngine;

/// Opens engines on one [`MemoryDisk`].
#[derive(Clone, Debug, Default)]
pub struct MemoryFactory {
    disk: MemoryDisk,
    disk_owner: DiskOwner,
}

/// Its features when its data ends with the process.
const VOLATILE: &[Feature] = &[
    Feature::Checksums,
    Feature::Salvage,
    Feature::Resume,
    Feature::ReadsBesideInstalls,
    Feature::CompactionSteps,
    Feature::Discards,
    Feature::Checkpoints,
    Feature::Changes,
];

/// Who keeps the disk when its engines and their factory are gone.
#[derive(Clone, Copy, Debug, Default)]
enum DiskOwner {
    /// Nobody: everything goes with the process.
    #[default]
    Nobody,
    /// The caller, for the next run of a simulated machine.
    Caller,
}

impl MemoryFactory {
    /// A factory for a disk; keep a handle of the disk to crash it and to open its data again.
    #[must_use]
    pub fn new(disk: MemoryDisk) -> Self {
        Self {
            disk,
            disk_owner: DiskOwner::Caller,
        }
    }

    /// The disk of its engines.
    #[must_use]
    pub fn disk(&self) -> &MemoryDisk {
        &self.disk
    }
}

impl Factory for MemoryFactory {
    fn name(&self) -> &'static str {
        "memory"
    }

    fn features(&self) -> Vec<Feature> {
        match self.disk_owner {
            DiskOwner::Nobody => VOLATILE.to_vec(),
            DiskOwner::Caller => [&[Feature::Persistent], VOLATILE].concat(),
        }
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error> {
        let (lease, directory_lock) = self.disk.open(&options.directory)?;
        Ok(Arc::new(MemoryEngine::new(
            self.disk.clone(),
            lease,
            directory_lock,
            hooks,
        )))
    }
}
