//! The optional parts of the contract, which an engine declares in [`Factory::features`](crate::Factory::features).

/// A group of optional methods or clauses.
///
/// The conformance suite checks those that an engine declares, and the node does without the others (C32).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Feature {
    // The variants of release 0.5 come first, so that they keep their numbers.
    /// Runs several ingests and several compaction steps at a time (C34, C35).
    Concurrency,
    /// Tells [what was ingested](crate::Engine::changes_since) since a [sequence number](crate::Engine::sequence) (C43, C44).
    Changes,
    /// Takes [operands](crate::Ingest::merge) and keeps [properties](crate::PropertyHooks) (C36 to C39).
    Merge,
    /// Obeys [`RangeHooks`](crate::RangeHooks) (C40).
    RangeOptions,
    /// [Exports](crate::Engine::export_range) and [imports](crate::Engine::import_range) ranges in its
    /// [file format](crate::Factory::file_format) (C41, C42).
    Files,
    /// Takes a [keyring](crate::Factory::open_with_keyring), and then encrypts its files (C45, C46).
    Encryption,
    /// Lists and imports [pieces](crate::Engine::pieces) (C47, C48). Their chunks have the
    /// [file format](crate::Factory::file_format), which every later release of the engine must then import.
    Pieces,
    /// Data outlives the process (C10).
    Persistent,
    /// Stored bytes carry checksums, so damage is found (C25, C26).
    Checksums,
    /// Ingests and compactions go on beside damage (C31).
    Salvage,
    /// Writes and compactions that met a full disk work again when it has room, even during reads (C14, C15). Without
    /// it, the engine may have to reopen its files first, or fail.
    Resume,
    /// Reads go on while an ingest or a compaction is installed (C16).
    ReadsBesideInstalls,
    /// Compactions happen on the threads that ask for them and at no other time, in bounded steps (C19). Without it, an
    /// engine compacts with threads of its own, and says `Idle` whatever is due.
    CompactionSteps,
    /// Gives back the bytes of [discarded ranges](crate::Engine::discard_range) (C23). Without it, they go when hooks drop their keys.
    Discards,
    /// Makes [checkpoints](crate::Engine::checkpoint) (C24).
    Checkpoints,
    /// Obeys [`Engine::limit_filter_memory`](crate::Engine::limit_filter_memory) (C49).
    FilterMemory,
}

impl Feature {
    /// All that this release knows. Later releases add more, so an engine that is not shipped with Messina
    /// must list its own features instead.
    pub const ALL: &[Self] = &[
        Self::Persistent,
        Self::Checksums,
        Self::Salvage,
        Self::Resume,
        Self::ReadsBesideInstalls,
        Self::CompactionSteps,
        Self::Discards,
        Self::Checkpoints,
        Self::FilterMemory,
        Self::Changes,
        Self::Merge,
        Self::Concurrency,
        Self::RangeOptions,
        Self::Files,
        Self::Pieces,
        Self::Encryption,
    ];

    /// The words used in reports and in the log.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Persistent => "persistence",
            Self::Checksums => "checksums",
            Self::Salvage => "writes beside damage",
            Self::Resume => "resuming after a full disk during reads",
            Self::ReadsBesideInstalls => "reads during an install",
            Self::CompactionSteps => "compaction in steps",
            Self::Discards => "discarding ranges",
            Self::Checkpoints => "checkpoints",
            Self::FilterMemory => "a limit of filter memory",
            Self::Changes => "changes since a sequence number",
            Self::Merge => "merge operands",
            Self::Concurrency => "concurrent ingests and compactions",
            Self::RangeOptions => "range options",
            Self::Files => "the export and import of files",
            Self::Pieces => "the pieces of backups",
            Self::Encryption => "encryption",
        }
    }
}
