//! The answers of a factory to wrappers that were written before [`Factory::features`].

use std::sync::{Arc, OnceLock};

use encryption::Keyring;

use crate::capability::Capability;
use crate::engine::Engine;
use crate::error::Error;
use crate::feature::Feature;
use crate::gc::GcHooks;
use crate::open::{Factory, OpenOptions};

/// Answers the deprecated methods of [`Factory`] from its features, since such wrappers forward those.
///
/// Their defaults cannot do that, because the default of `features` calls them.
#[doc(hidden)]
pub struct WithFormerMethods<F> {
    factory: F,
    capabilities: OnceLock<&'static [Capability]>,
}

impl<F> WithFormerMethods<F> {
    /// Wraps a factory.
    pub fn new(factory: F) -> Self {
        let capabilities = OnceLock::new();
        Self {
            factory,
            capabilities,
        }
    }
}

#[deny(clippy::missing_trait_methods)]
impl<F: Factory> Factory for WithFormerMethods<F> {
    fn name(&self) -> &'static str {
        self.factory.name()
    }

    fn features(&self) -> Vec<Feature> {
        self.factory.features()
    }

    fn file_format(&self) -> Option<&'static str> {
        self.factory.file_format()
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error> {
        self.factory.open(options, hooks)
    }

    fn open_with_keyring(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
        keyring: Option<Arc<Keyring>>,
    ) -> Result<Arc<dyn Engine>, Error> {
        self.factory.open_with_keyring(options, hooks, keyring)
    }

    fn capabilities(&self) -> &'static [Capability] {
        self.capabilities.get_or_init(|| {
            let all = Capability::ALL.iter().copied();
            Vec::from_iter(all.filter(|one| Feature::from(*one).is_supported_by(self))).leak()
        })
    }

    fn limits_filter_memory(&self) -> bool {
        Feature::FilterMemory.is_supported_by(self)
    }

    fn supports_concurrency(&self) -> bool {
        Feature::Concurrency.is_supported_by(self)
    }

    fn supports_merge(&self) -> bool {
        Feature::Merge.is_supported_by(self)
    }

    fn supports_changes(&self) -> bool {
        Feature::Changes.is_supported_by(self)
    }

    fn supports_range_options(&self) -> bool {
        Feature::RangeOptions.is_supported_by(self)
    }

    fn supports_pieces(&self) -> bool {
        Feature::Pieces.is_supported_by(self)
    }

    fn supports_encryption(&self) -> bool {
        Feature::Encryption.is_supported_by(self)
    }
}
