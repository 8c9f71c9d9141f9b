//! Opening databases.

use std::sync::Arc;

use backend::directory::DatabaseDirectory;
use backend::{Engine, Error, Factory, Feature, GcHooks, OpenOptions};
use backend_lsm::salvage::Losses;
use backend_lsm::{BlockCache, long_values};

use crate::checkpoint::is_checkpoint;
use crate::database::Opener;
use crate::engine::FjallEngine;
use crate::state::FjallState;

/// Opens databases of fjall.
#[derive(Clone, Copy, Debug, Default)]
pub struct FjallFactory;

impl Factory for FjallFactory {
    fn name(&self) -> &'static str {
        "fjall"
    }

    fn features(&self) -> Vec<Feature> {
        vec![
            Feature::Persistent,
            Feature::Checksums,
            Feature::Salvage,
            Feature::Checkpoints,
            Feature::Changes,
        ]
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error> {
        Ok(Arc::new(open_engine(options, hooks)?))
    }
}

pub(crate) fn open_engine(
    options: &OpenOptions,
    hooks: Arc<dyn GcHooks>,
) -> Result<FjallEngine, Error> {
    let folder = Arc::new(DatabaseDirectory::open(&options.directory)?);
    // A worker would begin to merge at once.
    let has_long_values = long_values::are_marked_in(folder.path());
    let opener = Opener {
        cache: Arc::new(BlockCache::new(options.cache_bytes)),
        hooks,
        has_worker: (!has_long_values && !is_checkpoint(folder.path())).into(),
        losses: Losses::read(folder.path())?,
        sequence_floor: 0.into(),
    };
    Ok(FjallEngine::new(FjallState::open(opener, &folder)?))
}
