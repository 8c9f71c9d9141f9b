//! Opening an engine, and what an engine can do.

use std::path::PathBuf;
use std::sync::Arc;

use encryption::Keyring;

use crate::capability::Capability;
use crate::engine::Engine;
use crate::error::Error;
use crate::feature::Feature;
use crate::gc::GcHooks;

/// Opens engines of one kind.
pub trait Factory: Send + Sync {
    /// The name that `--backend` takes.
    fn name(&self) -> &'static str;

    /// What its engines can do beyond the clauses that all must keep. A factory that wraps another forwards it.
    ///
    /// The default reads the deprecated methods below, by which engines of earlier releases declare themselves.
    #[expect(deprecated, reason = "this maps the former declarations onto features")]
    fn features(&self) -> Vec<Feature> {
        let methods = [
            (Feature::FilterMemory, self.limits_filter_memory()),
            (Feature::Concurrency, self.supports_concurrency()),
            (Feature::Merge, self.supports_merge()),
            (Feature::Changes, self.supports_changes()),
            (Feature::RangeOptions, self.supports_range_options()),
            (Feature::Pieces, self.supports_pieces()),
            (Feature::Encryption, self.supports_encryption()),
            (Feature::Files, self.file_format().is_some()),
        ];
        let declared = methods.into_iter().filter(|(_, is_declared)| *is_declared);
        let capabilities = self.capabilities().iter().copied().map(Feature::from);
        capabilities
            .chain(declared.map(|(feature, _)| feature))
            .collect()
    }

    /// Names the format of the chunks of [`Feature::Files`] and [`Feature::Pieces`].
    ///
    /// Nodes exchange files only if these names are equal, so a change of the format needs another.
    fn file_format(&self) -> Option<&'static str> {
        None
    }

    /// Opens the database in a directory and creates it when there is none (C27).
    ///
    /// # Errors
    /// [`Error::Locked`] when it is open already, [`Error::Format`] when another version wrote it,
    /// [`Error::Corrupt`] or [`Error::Io`] when it cannot be read.
    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error>;

    /// As [`open`](Self::open). With a keyring the engine encrypts all that it writes, and its
    /// compactions rewrite what is still in the clear (C45). The database and its checkpoints need
    /// that keyring from then on.
    ///
    /// # Errors
    /// Those of [`open`](Self::open). [`Error::is_wrong_key`] holds if the database needs another
    /// keyring (C46). [`Error::Io`], the default, for a keyring without
    /// [`Feature::Encryption`].
    fn open_with_keyring(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
        keyring: Option<Arc<Keyring>>,
    ) -> Result<Arc<dyn Engine>, Error> {
        match keyring {
            Some(_) => Err(Error::no_encryption()),
            None => self.open(options, hooks),
        }
    }

    /// The former way to declare the features of the same names.
    #[deprecated(since = "0.6.0", note = "use `features`")]
    fn capabilities(&self) -> &'static [Capability] {
        &[]
    }

    /// The former way to declare [`Feature::FilterMemory`].
    #[deprecated(since = "0.6.0", note = "use `features`")]
    fn limits_filter_memory(&self) -> bool {
        false
    }

    /// The former way to declare [`Feature::Concurrency`].
    #[deprecated(since = "0.6.0", note = "use `features`")]
    fn supports_concurrency(&self) -> bool {
        false
    }

    /// The former way to declare [`Feature::Merge`].
    #[deprecated(since = "0.6.0", note = "use `features`")]
    fn supports_merge(&self) -> bool {
        false
    }

    /// The former way to declare [`Feature::Changes`].
    #[deprecated(since = "0.6.0", note = "use `features`")]
    fn supports_changes(&self) -> bool {
        false
    }

    /// The former way to declare [`Feature::RangeOptions`].
    #[deprecated(since = "0.6.0", note = "use `features`")]
    fn supports_range_options(&self) -> bool {
        false
    }

    /// The former way to declare [`Feature::Pieces`].
    #[deprecated(since = "0.6.0", note = "use `features`")]
    fn supports_pieces(&self) -> bool {
        false
    }

    /// The former way to declare [`Feature::Encryption`].
    #[deprecated(since = "0.6.0", note = "use `features`")]
    fn supports_encryption(&self) -> bool {
        false
    }
}

impl Feature {
    /// Whether the factory declares it.
    #[must_use]
    pub fn is_supported_by(self, factory: &dyn Factory) -> bool {
        factory.features().contains(&self)
    }
}

/// Where and how to open a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenOptions {
    /// The directory of the database; made, with its parents, when missing.
    pub directory: PathBuf,
    /// The most bytes that the block cache may hold, filters and indexes included.
    pub cache_bytes: u64,
}

impl OpenOptions {
    /// Options for a directory, with a cache of 16 MiB.
    pub fn new(directory: impl Into<PathBuf>) -> Self {
        Self {
            directory: directory.into(),
            cache_bytes: 16 * 1024 * 1024,
        }
    }
}
