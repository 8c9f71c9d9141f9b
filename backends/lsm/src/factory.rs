//! Opening databases: the options of the engine and what they are set to.

use std::sync::Arc;

use backend::{Engine, Error, Factory, Feature, GcHooks, OpenOptions};
use lsm_tree::Cache;

use crate::compaction_filter::Filters;
use crate::directory::Directory;
use crate::discards::Discards;
use crate::engine::LsmEngine;
use crate::fault::FaultSwitch;
use crate::in_place::InPlace;
use crate::losses::Losses;
use crate::manifest;
use crate::opener::{OpenTree, Opener};
use crate::state::LsmState;
use crate::strategy::{StrategyOptions, TABLE_BYTES_MIN};
use crate::table::BlockCache;

/// Opens databases of `lsm-tree`.
#[derive(Clone, Debug)]
pub struct LsmFactory {
    block_bytes: u32,
    strategy_options: StrategyOptions,
    faults: Arc<FaultSwitch>,
}

impl Default for LsmFactory {
    fn default() -> Self {
        Self {
            block_bytes: 4_096,
            strategy_options: StrategyOptions::default(),
            faults: Arc::default(),
        }
    }
}

impl LsmFactory {
    /// Sets the size of data blocks, before compression; 4 KiB when not set.
    ///
    /// Larger blocks compress better and make point reads dearer.
    #[must_use]
    pub fn with_block_bytes(mut self, bytes: u32) -> Self {
        self.block_bytes = bytes.clamp(1_024, 1_024 * 1_024);
        self
    }

    /// Sets the size at which compactions cut table files; 64 MiB when not set.
    ///
    /// It is also the unit of a compaction step.
    #[must_use]
    pub fn with_table_bytes(mut self, bytes: u64) -> Self {
        self.strategy_options.table_bytes = bytes.max(TABLE_BYTES_MIN);
        self
    }

    /// Sets how many files the data may fill before they grow beyond that size; 1,000 when not set.
    #[must_use]
    pub fn with_tables_wanted(mut self, count: u64) -> Self {
        self.strategy_options.tables_wanted = count.max(1);
        self
    }

    /// Lets a test refuse the writes of the engines that are opened from here on.
    #[must_use]
    pub fn with_faults(mut self, faults: Arc<FaultSwitch>) -> Self {
        self.faults = faults;
        self
    }

    /// As [`Factory::open`], with the type of the engine.
    ///
    /// # Errors
    /// As [`Factory::open`].
    pub fn open_engine(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<LsmEngine>, Error> {
        let directory = Arc::new(Directory::open(&options.directory)?);
        let discards = Discards::default();
        let in_place = InPlace::with(
            &directory.path,
            Arc::clone(&hooks),
            discards.clone(),
            self.block_bytes,
            self.strategy_options,
        );
        let cache = Arc::new(BlockCache::new(options.cache_bytes));
        let opener = Opener {
            tree_cache: Arc::new(Cache::with_capacity_bytes(cache.tree_cache_bytes())),
            cache,
            filters: Arc::new(Filters::new(hooks, discards.clone(), self.faults.clone())),
            block_bytes: self.block_bytes,
            losses: Losses::read(&directory.path)?,
            suggestions: Arc::clone(in_place.suggestions()),
            sequence_floor: 0.into(),
        };
        // The engine trusts the manifest; a changed byte in it must not get that far. Without one nothing was ever written,
        // and the files are made when something is.
        let open = match manifest::read(&directory.path)? {
            Some(_) => OpenTree::with_tree(opener.open(&directory)?, directory),
            None => OpenTree::empty(directory),
        };
        let state = LsmState::new(
            open,
            opener,
            discards,
            in_place,
            self.strategy_options,
            self.faults.clone(),
        );
        Ok(Arc::new(LsmEngine::new(state)))
    }
}

impl Factory for LsmFactory {
    fn name(&self) -> &'static str {
        "lsm"
    }

    fn features(&self) -> Vec<Feature> {
        vec![
            Feature::Persistent,
            Feature::Checksums,
            Feature::Salvage,
            Feature::Resume,
            Feature::ReadsBesideInstalls,
            Feature::CompactionSteps,
            Feature::Discards,
            Feature::Checkpoints,
            Feature::FilterMemory,
            Feature::Changes,
        ]
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error> {
        Ok(self.open_engine(options, hooks)?)
    }
}
