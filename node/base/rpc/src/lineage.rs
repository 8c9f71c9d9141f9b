//! Generations, by which peers tell a node's current data directory from an older copy of it. Pure.
//!
//! A node stores each new generation before it announces it, and its peers remember the last one that they heard. A directory
//! whose lineage lacks that generation has gone back in time. A counter alone would not do: a restored copy counts on, and
//! reaches the same numbers again.

use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A lineage keeps so many runs, so that it fits into a hello. Older generations count as its own.
const RUNS_MAX: usize = 16;

/// More generations than any directory reaches by counting.
const ERA: u64 = 1 << 32;

/// A point in the history of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Generation {
    /// Grows with each generation, from 1.
    pub count: u64,
    /// The [incarnation](crate::Hello::incarnation) of the process that made it.
    pub run: u64,
}

/// The generations that a data directory has been through.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    count: u64,
    /// The first generation of each run, oldest first.
    runs: Vec<Generation>,
}

impl Lineage {
    /// The newest generation.
    #[must_use]
    pub fn current(&self) -> Option<Generation> {
        self.runs.last().map(|first| Generation {
            count: self.count,
            run: first.run,
        })
    }

    /// Begins the next generation.
    pub fn advance(&mut self, run: u64) {
        self.count = self.count.saturating_add(1);
        if self.runs.last().is_none_or(|first| first.run != run) {
            let count = self.count;
            self.runs.push(Generation { count, run });
            self.runs.drain(..self.runs.len().saturating_sub(RUNS_MAX));
        }
    }

    /// Whether the directory has been through a generation, as far as it can tell.
    #[must_use]
    pub fn contains(&self, generation: Generation) -> bool {
        let mut runs = self.runs.iter();
        let then = runs.rfind(|first| first.count <= generation.count);
        generation.count <= self.count && then.is_none_or(|first| first.run == generation.run)
    }

    /// Takes the place of the lost directory that had reached `count`. Other peers may remember a larger count than that.
    pub fn supersede(&mut self, count: u64) {
        self.count = (self.count.max(count) / ERA + 1).saturating_mul(ERA);
        self.runs.clear();
    }
}

impl fmt::Display for Generation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{:x}", self.count, self.run)
    }
}

impl FromStr for Generation {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (count, run) = text.split_once('/').unwrap_or((text, ""));
        Ok(Self {
            count: count.parse()?,
            run: u64::from_str_radix(run, 16)?,
        })
    }
}

impl fmt::Display for Lineage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.count)?;
        self.runs.iter().try_for_each(|first| write!(f, " {first}"))
    }
}

impl FromStr for Lineage {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut words = text.split(' ');
        Ok(Self {
            count: words.next().unwrap_or_default().parse()?,
            runs: words.map(str::parse).collect::<Result<_, _>>()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;

    /// Goes through so many runs, and returns their generations.
    fn live(lineage: &mut Lineage, runs: u64, rng: &mut SeededRng) -> Vec<Generation> {
        let mut generations = Vec::new();
        for _ in 0..runs {
            let run = rng.next_u64();
            for _ in 0..=rng.below(3) {
                lineage.advance(run);
                generations.extend(lineage.current());
            }
        }
        generations
    }

    #[test]
    fn a_copy_lacks_later_generations_however_far_it_counts() {
        for seed in 0..500 {
            let rng = &mut SeededRng::new(seed);
            let mut original = Lineage::default();
            let shared = live(&mut original, rng.below(40), rng);
            let mut copy: Lineage = original.to_string().parse().unwrap();
            assert_eq!(copy, original);
            let lost = live(&mut original, 1 + rng.below(40), rng);
            live(&mut copy, rng.below(RUNS_MAX as u64), rng);
            assert!(original.runs.len() <= RUNS_MAX);
            for generation in &shared {
                assert!(original.contains(*generation) && copy.contains(*generation));
            }
            for generation in &lost {
                assert!(original.contains(*generation) && !copy.contains(*generation));
            }
            copy.supersede(lost[0].count);
            let new = live(&mut copy, 1, rng);
            assert!(lost.iter().all(|generation| copy.contains(*generation)));
            assert!(!original.contains(new[0]));
        }
    }

    #[test]
    fn a_lineage_is_stored_as_this_text() {
        let mut lineage = Lineage::default();
        for run in [10, 10, 255] {
            lineage.advance(run);
        }
        assert_eq!(lineage.to_string(), "3 1/a 3/ff");
        for damaged in ["", "3 1", "3 1/", "3 /a", "x"] {
            assert!(damaged.parse::<Lineage>().is_err(), "{damaged}");
        }
    }
}
