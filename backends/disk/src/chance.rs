//! What a power cut may do, and the random choices among that.

use rand_xoshiro::Xoshiro256PlusPlus;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng as _};

/// What a program may assume of changes that it has not synced. The disk does the worst that this allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guarantees {
    /// A sector is written whole or not at all, and the changes to one name survive in their order.
    SectorsAndOrder,
    /// A write may tear at any byte, and each change of a directory survives or not, whatever becomes of the others.
    Nothing,
}

pub(crate) struct Chance(Xoshiro256PlusPlus);

impl Chance {
    pub(crate) fn new(seed: u64) -> Self {
        Self(Xoshiro256PlusPlus::seed_from_u64(seed))
    }

    /// A number below `end`, which must not be zero.
    pub(crate) fn below(&mut self, end: usize) -> usize {
        usize::try_from(self.0.next_u64() % end as u64).unwrap_or(0)
    }

    pub(crate) fn one_in(&mut self, of: usize) -> bool {
        self.below(of) == 0
    }

    pub(crate) fn fill(&mut self, out: &mut [u8]) {
        self.0.fill_bytes(out);
    }
}

/// How much of what was not synced survives. It is chosen for each file and directory, so that the plain cases are met as well.
#[derive(Clone, Copy)]
pub(crate) enum Survival {
    Nothing,
    Everything,
    Some,
}

impl Survival {
    pub(crate) fn choose(chance: &mut Chance) -> Self {
        match chance.below(4) {
            0 => Self::Nothing,
            1 => Self::Everything,
            _ => Self::Some,
        }
    }

    pub(crate) fn keeps(self, chance: &mut Chance) -> bool {
        self.kept_of(1, chance) == 1
    }

    /// How many of `count` changes survive, which can only do so in their order.
    pub(crate) fn kept_of(self, count: usize, chance: &mut Chance) -> usize {
        match (self, chance.below(3)) {
            (Self::Nothing, _) | (Self::Some, 0) => 0,
            (Self::Everything, _) | (Self::Some, 1) => count,
            (Self::Some, _) => chance.below(count + 1),
        }
    }
}
