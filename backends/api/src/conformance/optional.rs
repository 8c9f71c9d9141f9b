//! The checks of the optional clauses, which bind only an engine whose factory supports them.

use super::report::Check;
use crate::open::Factory;

/// A group of optional clauses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Feature {
    /// [`Factory::supports_concurrency`].
    Concurrency,
    /// [`Factory::supports_changes`].
    Changes,
    /// [`Factory::supports_merge`].
    Merge,
    /// [`Factory::supports_range_options`].
    RangeOptions,
    /// [`Factory::file_format`].
    Files,
    /// [`Factory::supports_encryption`].
    Encryption,
    /// [`Factory::supports_pieces`].
    Pieces,
}

impl Feature {
    /// Whether the factory declares it.
    #[must_use]
    pub fn is_supported_by(self, factory: &dyn Factory) -> bool {
        match self {
            Self::Concurrency => factory.supports_concurrency(),
            Self::Changes => factory.supports_changes(),
            Self::Merge => factory.supports_merge(),
            Self::RangeOptions => factory.supports_range_options(),
            Self::Files => factory.file_format().is_some(),
            Self::Encryption => factory.supports_encryption(),
            Self::Pieces => factory.supports_pieces(),
        }
    }

    /// The words used in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Concurrency => "concurrent ingests and compactions",
            Self::Changes => "changes since a sequence number",
            Self::Merge => "merge operands",
            Self::RangeOptions => "range options",
            Self::Files => "the export and import of files",
            Self::Encryption => "encryption",
            Self::Pieces => "the pieces of backups",
        }
    }
}

/// A check, and the feature without which it proves nothing.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct OptionalCheck {
    /// The check.
    pub check: Check,
    /// What a factory must support.
    pub feature: Feature,
}
