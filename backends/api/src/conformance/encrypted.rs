//! A factory whose databases are all encrypted, so that the whole suite can check them.

use std::sync::Arc;

use encryption::Keyring;

use crate::capability::Capability;
use crate::engine::Engine;
use crate::error::Error;
use crate::feature::Feature;
use crate::gc::GcHooks;
use crate::open::{Factory, OpenOptions};

/// Opens each database of a factory with one keyring. That has fixed keys, so it is only for tests.
pub struct Encrypted<F> {
    factory: F,
    keyring: Arc<Keyring>,
}

impl<F> Encrypted<F> {
    /// Wraps a factory that declares [`Feature::Encryption`].
    pub fn new(factory: F) -> Self {
        let keyring = Arc::new(Keyring::seeded(1));
        Self { factory, keyring }
    }
}

// It takes no other keyring, so it does not declare encryption itself.
#[expect(
    deprecated,
    reason = "wrappers of earlier releases ask the former methods"
)]
impl<F: Factory> Factory for Encrypted<F> {
    fn name(&self) -> &'static str {
        self.factory.name()
    }

    fn features(&self) -> Vec<Feature> {
        let mut features = self.factory.features();
        features.retain(|feature| *feature != Feature::Encryption);
        features
    }

    fn capabilities(&self) -> &'static [Capability] {
        self.factory.capabilities()
    }

    fn limits_filter_memory(&self) -> bool {
        self.factory.limits_filter_memory()
    }

    fn supports_concurrency(&self) -> bool {
        self.factory.supports_concurrency()
    }

    fn supports_merge(&self) -> bool {
        self.factory.supports_merge()
    }

    fn supports_changes(&self) -> bool {
        self.factory.supports_changes()
    }

    fn supports_range_options(&self) -> bool {
        self.factory.supports_range_options()
    }

    fn file_format(&self) -> Option<&'static str> {
        self.factory.file_format()
    }

    fn supports_pieces(&self) -> bool {
        self.factory.supports_pieces()
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error> {
        let keyring = Some(Arc::clone(&self.keyring));
        self.factory.open_with_keyring(options, hooks, keyring)
    }
}
