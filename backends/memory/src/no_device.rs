//! What stands for the simulated disk in the program that ships: memory has no limit here, and never crashes.

#[derive(Clone, Default)]
pub(crate) struct Device(());

impl Device {
    pub(crate) fn epoch(&self) -> u64 {
        0
    }

    pub(crate) fn is_up(&self) -> bool {
        true
    }

    pub(crate) fn count_change(&self) -> bool {
        true
    }

    pub(crate) fn has_room_for(&self, _bytes: u64) -> bool {
        true
    }

    pub(crate) fn set_used_bytes(&self, _bytes: impl FnOnce() -> u64) {}

    pub(crate) fn cut_power(&self, _seed: u64) {
        unreachable!("only the feature `simulation` can plan a crash");
    }
}
