//! `sstable` under another name, which must cost a request what it costs under its own.

use std::sync::Arc;

use backend::{Engine, Error, Factory, Feature, GcHooks, OpenOptions};
use backend_sstable::SstableFactory;

#[derive(Default)]
pub(crate) struct Renamed(SstableFactory);

impl Factory for Renamed {
    fn name(&self) -> &'static str {
        "renamed"
    }

    fn features(&self) -> Vec<Feature> {
        self.0.features()
    }

    fn file_format(&self) -> Option<&'static str> {
        self.0.file_format()
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error> {
        self.0.open(options, hooks)
    }
}
