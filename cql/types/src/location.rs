//! Where a partition lies inside of a node: the shard that owns it, and the space that stores it.

use std::fmt;

/// A shard of a node, counted from 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardId(pub u32);

impl ShardId {
    /// The shards of a node that has `count` of them, ascending.
    pub fn all(count: u32) -> impl Iterator<Item = Self> + Clone {
        (0..count).map(Self)
    }

    /// Its position in a list with one entry per shard.
    #[must_use]
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A prefix of the engine's keys: one incarnation of a table on one node. Its number is handed out once and never again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Space(pub u32);

impl Space {
    /// The entries of the store itself.
    pub const STORE: Self = Self(0);
    /// The first number that is handed out; those below are fixed, for tables that every node has.
    pub const FIRST_DYNAMIC: Self = Self(1024);
    /// The postings of attached indexes.
    pub const POSTINGS: Self = Self(u32::MAX - 2);
    /// Values that could not be decoded, as they were found, under their keys.
    pub const DAMAGED: Self = Self(u32::MAX - 1);
    /// The clean-up index.
    pub const CLEANUP: Self = Self(u32::MAX);

    /// Numbers that are handed out stay below this one, so that their companions stay below [`Space::POSTINGS`].
    pub const DYNAMIC_END: Self = Self(Self::POSTINGS.0 & !Self::COMPANION_BIT);

    const COMPANION_BIT: u32 = 1 << 31;

    /// The space with the Paxos state of this one's partitions. It is replayed, moved and dropped with it.
    #[must_use]
    pub const fn companion(self) -> Self {
        Self(self.0 | Self::COMPANION_BIT)
    }

    /// The space whose companion this is, or else itself.
    #[must_use]
    pub const fn primary(self) -> Self {
        if self.is_for_data() {
            Self(self.0 & !Self::COMPANION_BIT)
        } else {
            self
        }
    }

    /// Whether rows may be written to it.
    #[must_use]
    pub const fn is_for_data(self) -> bool {
        self.0 != Self::STORE.0 && self.0 < Self::POSTINGS.0
    }
}

impl fmt::Display for Space {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "space {}", self.0)
    }
}
