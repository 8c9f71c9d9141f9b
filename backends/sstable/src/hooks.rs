//! The hooks of the data's owner, which an engine asks for once.

use std::sync::Arc;

use backend::{GcHooks, MergeOperator, PrefixExtractor, PropertyHooks, RangeHooks, RangeOptions};

/// All hooks of one engine.
#[derive(Clone)]
pub(crate) struct Hooks {
    pub(crate) gc: Arc<dyn GcHooks>,
    pub(crate) merge: Option<Arc<dyn MergeOperator>>,
    pub(crate) properties: Option<Arc<dyn PropertyHooks>>,
    pub(crate) ranges: Option<Arc<dyn RangeHooks>>,
    pub(crate) extractor: Option<PrefixExtractor>,
}

impl Hooks {
    pub(crate) fn new(gc: Arc<dyn GcHooks>) -> Self {
        Self {
            merge: gc.merge_operator(),
            properties: gc.property_hooks(),
            ranges: gc.range_hooks(),
            extractor: gc.prefix_extractor(),
            gc,
        }
    }

    /// As [`RangeHooks::is_ready`].
    pub(crate) fn are_ranges_ready(&self) -> bool {
        self.ranges.as_ref().is_none_or(|ranges| ranges.is_ready())
    }

    /// As [`RangeHooks::options`], with the defaults if there are no such hooks.
    pub(crate) fn options(&self, key: &[u8]) -> (RangeOptions, Option<Vec<u8>>) {
        let ranges = self.ranges.as_ref();
        ranges.map_or_else(Default::default, |ranges| ranges.options(key))
    }
}
