//! Which engine the machines of a simulation run.

use std::fmt;
use std::str::FromStr;

use backend_memory::EngineKind;
use node_env::{Rng as _, SeededRng};

/// The engines of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Engines {
    /// All nodes run this one.
    All(EngineKind),
    /// Nodes with odd numbers run `sstable`, and the others `memory`.
    Mixed,
}

impl Engines {
    /// Half of the seeds get `sstable`, and a quarter each `memory` and both, unless
    /// [`EngineKind::from_env`] chooses. The choice takes no number from the seed's schedule.
    #[must_use]
    pub fn of_seed(seed: u64) -> Self {
        let drawn = match SeededRng::new(seed).fork("engines").below(4) {
            0 => Self::All(EngineKind::Memory),
            1 => Self::Mixed,
            _ => Self::All(EngineKind::Sstable),
        };
        EngineKind::from_env().map_or(drawn, Self::All)
    }

    /// The engine of the node with this number; the first is 1.
    #[must_use]
    pub fn of_node(self, number: u8) -> EngineKind {
        match self {
            Self::All(engine) => engine,
            Self::Mixed if number % 2 == 1 => EngineKind::Sstable,
            Self::Mixed => EngineKind::Memory,
        }
    }
}

impl fmt::Display for Engines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All(engine) => engine.fmt(f),
            Self::Mixed => f.write_str("mixed"),
        }
    }
}

impl FromStr for Engines {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        match name {
            "mixed" => Ok(Self::Mixed),
            _ => name
                .parse()
                .map(Self::All)
                .map_err(|why| why + ", or mixed"),
        }
    }
}
