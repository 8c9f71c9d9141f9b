//! The factory, which says what the engine can do and on which disk it works.

use std::sync::Arc;

use backend::{Engine, Error, Factory, Feature, GcHooks, Keyring, OpenOptions};

use crate::engine::SstableEngine;
use crate::file_system::FileSystem;
use crate::hooks::Hooks;
use crate::open::open;
use crate::real_files::RealFileSystem;
use crate::sizes::Sizes;
use crate::transfer::FILE_FORMAT;

/// Opens databases of the engine `sstable`. The default uses real files.
#[derive(Clone, Debug)]
pub struct SstableFactory {
    file_system: Arc<dyn FileSystem>,
    sizes: Sizes,
}

impl SstableFactory {
    /// A factory whose engines use `file_system`. A database may be opened with any sizes.
    #[must_use]
    pub fn new(file_system: Arc<dyn FileSystem>, sizes: Sizes) -> Self {
        Self { file_system, sizes }
    }
}

impl Default for SstableFactory {
    fn default() -> Self {
        Self::new(Arc::new(RealFileSystem), Sizes::default())
    }
}

impl Factory for SstableFactory {
    fn name(&self) -> &'static str {
        "sstable"
    }

    fn features(&self) -> Vec<Feature> {
        Feature::ALL.to_vec()
    }

    fn file_format(&self) -> Option<&'static str> {
        Some(FILE_FORMAT)
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error> {
        self.open_with_keyring(options, hooks, None)
    }

    fn open_with_keyring(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
        keyring: Option<Arc<Keyring>>,
    ) -> Result<Arc<dyn Engine>, Error> {
        let hooks = Hooks::new(hooks);
        let state = open(&self.file_system, self.sizes, options, hooks, keyring)?;
        Ok(Arc::new(SstableEngine::new(state)))
    }
}
