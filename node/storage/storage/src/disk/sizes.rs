//! How large the reserve is, and when a disk counts as full. Pure; all sizes are bytes.

use crate::options::Reserve;

const MIB: u64 = 1 << 20;

impl Reserve {
    /// A flush of the fullest memtables, two data files of a small node, and a share of the data for a large node's files.
    pub(super) fn of_data(self, data: u64, unflushed_peak: u64) -> u64 {
        match self {
            Self::Off => 0,
            Self::Fixed(bytes) => bytes,
            Self::Automatic => {
                let files = data.saturating_mul(2).min(144 * MIB);
                16 * MIB + unflushed_peak + files + (data / 512).min(20_480 * MIB)
            }
        }
    }

    /// Some short segments for each log.
    pub(super) fn of_log(self, shards: u32) -> u64 {
        match self {
            Self::Off => 0,
            Self::Fixed(bytes) => bytes,
            Self::Automatic => (4 + u64::from(shards)) * MIB,
        }
    }

    /// With less to write than this, a disk of any size is low.
    pub(super) const fn low_min(self) -> u64 {
        match self {
            Self::Off => 0,
            Self::Fixed(bytes) => bytes,
            Self::Automatic => 8 * MIB,
        }
    }
}

/// What a node accepts, from the most room to the least.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskState {
    /// Everything.
    #[default]
    Ok,
    /// Everything, but less than a tenth of the space for its data is left.
    Low,
    /// Only writes that add no data.
    Full,
    /// No writes to tables: half of the reserve is used, and the rest is needed to free space.
    Exhausted,
}

impl DiskState {
    pub(super) const fn from_byte(byte: u8) -> Self {
        match byte {
            0 => Self::Ok,
            1 => Self::Low,
            2 => Self::Full,
            _ => Self::Exhausted,
        }
    }
}

/// The size that a reserve is to have. It grows only to a quarter of the capacity, and keeps its size when other programs take
/// that capacity: it is there for just that.
pub(super) fn resized(size: u64, needed: u64, capacity: u64) -> u64 {
    if size / 2 > needed {
        needed
    } else {
        size.max(needed.min(capacity / 4))
    }
}

/// The data directory at one moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sizes {
    pub(super) reserve: Reserve,
    /// The files of the engine.
    pub(super) data: u64,
    pub(super) free: u64,
    /// What the reserve file has, and what it has when nothing is lent.
    pub(super) held: u64,
    pub(super) wanted: u64,
    pub(super) unflushed: u64,
    /// What a running compaction step has written and will give back. It counts as free, or each step would stop the writers.
    pub(super) loan: u64,
}

impl Sizes {
    pub(super) const fn spare(&self) -> u64 {
        self.free.saturating_add(self.held)
    }

    /// The disk, without what snapshots and other programs take.
    pub(super) const fn capacity(&self) -> u64 {
        self.data.saturating_add(self.spare())
    }

    /// For what is written between two looks, and for small files.
    pub(super) fn margin(&self) -> u64 {
        match self.reserve {
            Reserve::Off => 0,
            Reserve::Fixed(bytes) => bytes / 4,
            Reserve::Automatic => (self.capacity() / 64).clamp(2 * MIB, 8_192 * MIB),
        }
    }

    /// The free space that is not for new data: the margin, and what the reserve lacks.
    pub(super) fn kept_free(&self) -> u64 {
        self.margin() + self.wanted.saturating_sub(self.held)
    }

    /// What unflushed rows may take; negative if there is not even room for none.
    pub(super) fn room(&self) -> i64 {
        let signed = |bytes| i64::try_from(bytes).unwrap_or(i64::MAX);
        signed(self.free.saturating_add(self.loan)) - signed(self.kept_free())
    }

    pub(super) fn writable(&self) -> u64 {
        self.free
            .saturating_add(self.loan)
            .saturating_sub(self.kept_free() + self.unflushed)
    }

    /// What a compaction step may borrow: flushes must still fit beside it, also of the writes that are still accepted.
    pub(super) fn loan_max(&self) -> u64 {
        let kept = self.unflushed + self.writable() + self.margin().min(self.wanted / 16);
        self.spare().saturating_sub(kept)
    }

    pub(super) fn state(&self, before: DiskState) -> DiskState {
        // A node that is full stays so until there is clearly room, or it would change with every flush.
        let needed = if before >= DiskState::Full {
            self.margin() / 4
        } else {
            0
        };
        let low = (self.data.saturating_add(self.free) / 10).max(self.reserve.low_min());
        // The part of the reserve that is for memtables is meant to be used up by their flush.
        let floor = self.wanted.min(self.reserve.of_data(self.data, 0)) / 2;
        if self.spare().saturating_add(self.loan) <= floor + self.unflushed {
            DiskState::Exhausted
        } else if self.writable() <= needed {
            DiskState::Full
        } else if self.writable() < low {
            DiskState::Low
        } else {
            DiskState::Ok
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    fn node(data: u64, free: u64) -> Sizes {
        let wanted = resized(0, Reserve::Automatic.of_data(data, 0), data + free);
        Sizes {
            reserve: Reserve::Automatic,
            data,
            free,
            held: wanted,
            wanted,
            unflushed: 0,
            loan: 0,
        }
    }

    #[test]
    fn a_node_of_any_size_warns_before_it_is_full() {
        for capacity in [64 * MIB, 2 * GIB, 500 * GIB, 10_000 * GIB] {
            let fill = |permille| {
                node(
                    capacity / 1_000 * permille,
                    capacity / 1_000 * (1_000 - permille),
                )
            };
            let mut states = Vec::from_iter((0..=1_000).map(|at| fill(at).state(DiskState::Ok)));
            states.dedup();
            assert_eq!(states, [DiskState::Ok, DiskState::Low, DiskState::Full]);
        }
    }

    #[test]
    fn deletes_leave_room_to_rewrite_a_file() {
        for data in [GIB, 10_000 * GIB] {
            let mut full = node(data, 0);
            full.held = full.wanted / 2 + 1;
            assert_eq!(full.state(DiskState::Full), DiskState::Full);
            // The files of `lsm` grow to a thousandth of the data.
            assert!(full.loan_max() > (data / 1_000).clamp(64 * MIB, 8 * GIB));
            full.held -= 1;
            assert_eq!(full.state(DiskState::Full), DiskState::Exhausted);
        }
    }

    #[test]
    fn the_reserve_is_small_for_a_new_node_and_outlasts_a_shrinking_disk() {
        assert_eq!(node(0, 500 * GIB).wanted, 16 * MIB);
        assert_eq!(node(0, 20 * MIB).wanted, 5 * MIB);
        assert_eq!(resized(16 * MIB, 16 * MIB, 17 * MIB), 16 * MIB);
        assert_eq!(resized(GIB, 16 * MIB, 500 * GIB), 16 * MIB);
    }
}
