//! Optional engine capabilities, beyond the clauses that every engine must keep.

/// Something that an engine can do and an honest ordered map need not.
///
/// What an engine does not name here it refuses or leaves undone (C32): the conformance suite skips the checks that want
/// it, by name, and the node does without.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Capability {
    /// Data outlives the process.
    Persistent,
    /// Stored bytes carry checksums, so damage is found (C25, C26).
    Checksums,
    /// Damage costs what it damages: ingests and compactions go on beside it (C31).
    Salvage,
    /// Writes and compactions that met a full disk work again when it has room, even during reads (C14, C15). Without
    /// it, the engine may have to reopen its files first, or fail.
    Resume,
    /// Reads go on while an ingest or a compaction is installed (C16).
    ReadsBesideInstalls,
    /// Compactions happen on the threads that ask for them and at no other time, in bounded steps (C19). Without it, an
    /// engine compacts with threads of its own, and says `Idle` whatever is due.
    CompactionSteps,
    /// Gives back the bytes of discarded ranges (C23). Without it, they go when hooks drop their keys.
    Discards,
    /// Makes checkpoints (C24).
    Checkpoints,
}

impl Capability {
    /// All of them, in the order of the scorecard.
    pub const ALL: &[Self] = &[
        Self::Persistent,
        Self::Checksums,
        Self::Salvage,
        Self::Resume,
        Self::ReadsBesideInstalls,
        Self::CompactionSteps,
        Self::Discards,
        Self::Checkpoints,
    ];

    /// The capability as a verb phrase, to complete "it cannot ...".
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Persistent => "persist data",
            Self::Checksums => "detect corruption",
            Self::Salvage => "keep working despite corruption",
            Self::Resume => "resume writes after a full disk during reads",
            Self::ReadsBesideInstalls => "serve reads during an install",
            Self::CompactionSteps => "leave compactions to its caller",
            Self::Discards => "reclaim discarded ranges",
            Self::Checkpoints => "create checkpoints",
        }
    }
}
