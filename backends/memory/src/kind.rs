//! The choice between the engines that run on a simulated disk.

use std::fmt;
use std::str::FromStr;

use backend::Factory;

use crate::disk::MemoryDisk;
use crate::factory::MemoryFactory;
use crate::sstable::SimulatedSstableFactory;

/// An engine that runs on a [`MemoryDisk`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EngineKind {
    /// It has none of the optional clauses, and so stands for `lsm`, `fjall` and older engines.
    Memory,
    /// The real engine, with tiny groups and files.
    Sstable,
}

impl EngineKind {
    /// All of them.
    pub const ALL: [Self; 2] = [Self::Memory, Self::Sstable];

    /// The engine that `MESSINA_SIM_ENGINE` names, for tests that would run on any.
    ///
    /// # Panics
    /// If it names none.
    #[must_use]
    pub fn from_env() -> Option<Self> {
        let engine = std::env::var("MESSINA_SIM_ENGINE").ok()?.parse();
        Some(engine.unwrap_or_else(|why| panic!("MESSINA_SIM_ENGINE: {why}")))
    }

    /// A factory for this engine on `disk`.
    #[must_use]
    pub fn factory(self, disk: &MemoryDisk) -> Box<dyn Factory> {
        match self {
            Self::Memory => Box::new(MemoryFactory::new(disk.clone())),
            Self::Sstable => Box::new(SimulatedSstableFactory::new(disk.clone())),
        }
    }
}

impl fmt::Display for EngineKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Memory => "memory",
            Self::Sstable => "sstable",
        })
    }
}

impl FromStr for EngineKind {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = Self::ALL.into_iter().find(|kind| kind.to_string() == name);
        found.ok_or_else(|| {
            format!("no engine {name} runs on a simulated disk; choose memory or sstable")
        })
    }
}
