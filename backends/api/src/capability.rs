//! The eight features that releases up to 0.5 knew as capabilities.

use crate::feature::Feature;

/// The former name of some [features](Feature). Engines of earlier releases may match it exhaustively, so it gains no variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Capability {
    /// [`Feature::Persistent`].
    Persistent,
    /// [`Feature::Checksums`].
    Checksums,
    /// [`Feature::Salvage`].
    Salvage,
    /// [`Feature::Resume`].
    Resume,
    /// [`Feature::ReadsBesideInstalls`].
    ReadsBesideInstalls,
    /// [`Feature::CompactionSteps`].
    CompactionSteps,
    /// [`Feature::Discards`].
    Discards,
    /// [`Feature::Checkpoints`].
    Checkpoints,
}

impl Capability {
    /// All of them.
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

impl From<Capability> for Feature {
    fn from(capability: Capability) -> Self {
        match capability {
            Capability::Persistent => Self::Persistent,
            Capability::Checksums => Self::Checksums,
            Capability::Salvage => Self::Salvage,
            Capability::Resume => Self::Resume,
            Capability::ReadsBesideInstalls => Self::ReadsBesideInstalls,
            Capability::CompactionSteps => Self::CompactionSteps,
            Capability::Discards => Self::Discards,
            Capability::Checkpoints => Self::Checkpoints,
        }
    }
}
