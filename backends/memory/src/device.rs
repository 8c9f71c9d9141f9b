//! The simulated disk below the `memory` engine, which shares its space and its crashes with all files of the machine.

use std::sync::Arc;

use backend_disk::{Crash, Guarantees, Mount, SimDisk};
use parking_lot::Mutex;

use crate::mix::Dice;

#[derive(Clone, Default)]
pub(crate) struct Device {
    pub(crate) disk: SimDisk,
    /// Whether a node may run on it too. That must not outlive a power cut, so the disk then stays down until its owner has
    /// crashed the machine.
    is_shared: bool,
    dice: Arc<Mutex<Dice>>,
}

impl Device {
    pub(crate) fn shared(disk: &SimDisk) -> Self {
        Self {
            disk: disk.clone(),
            is_shared: true,
            dice: Arc::default(),
        }
    }

    /// It grows with each crash.
    pub(crate) fn epoch(&self) -> u64 {
        self.disk.epoch()
    }

    fn mount(&self) -> Mount {
        Mount::new(&self.disk, Guarantees::Nothing)
    }

    pub(crate) fn is_up(&self) -> bool {
        self.mount().check().is_ok()
    }

    /// Returns whether the machine is still up.
    pub(crate) fn count_change(&self) -> bool {
        self.mount().count_change().is_ok()
    }

    pub(crate) fn has_room_for(&self, bytes: u64) -> bool {
        self.disk.free_bytes().is_none_or(|free| bytes <= free)
    }

    pub(crate) fn set_used_bytes(&self, bytes: impl FnOnce() -> u64) {
        self.disk.set_bytes_outside_files(bytes());
    }

    pub(crate) fn cut_power(&self, seed: u64) {
        if self.is_shared {
            self.disk.cut_power(seed);
        } else {
            self.disk.crash(Crash::Power { seed });
        }
    }

    /// The next number below `end`, which decides where in an operation on files a fault strikes.
    pub(crate) fn draw(&self, end: usize) -> usize {
        self.dice.lock().below(end)
    }
}
