//! The hooks of both engines of a conversion. They merge operands and collect properties, but remove nothing.

use std::sync::Arc;

use backend::{
    GcHooks, GcRun, KeepAll, MergeOperator, PrefixExtractor, PropertyHooks, RangeHooks,
    RangeOptions,
};

use crate::offline_hooks;

pub(super) struct ConversionHooks(Arc<dyn GcHooks>);

impl ConversionHooks {
    pub(super) fn new() -> Self {
        Self(offline_hooks())
    }
}

impl GcHooks for ConversionHooks {
    fn run(&self, _last_level: bool) -> Box<dyn GcRun> {
        Box::new(KeepAll)
    }

    fn merge_operator(&self) -> Option<Arc<dyn MergeOperator>> {
        self.0.merge_operator()
    }

    fn property_hooks(&self) -> Option<Arc<dyn PropertyHooks>> {
        self.0.property_hooks()
    }

    fn range_hooks(&self) -> Option<Arc<dyn RangeHooks>> {
        Some(Arc::new(BetweenSpaces))
    }

    fn prefix_extractor(&self) -> Option<PrefixExtractor> {
        self.0.prefix_extractor()
    }
}

/// A conversion knows neither tablets nor table options, so it leaves the splits within a space to the node.
struct BetweenSpaces;

impl RangeHooks for BetweenSpaces {
    fn split_key(&self, first: &[u8], middle: &[u8], last: &[u8]) -> Option<Vec<u8>> {
        let space = |key: &[u8]| key.first_chunk().copied().map(u32::from_be_bytes);
        let split = space(middle)?.max(space(first)?.checked_add(1)?);
        (split <= space(last)?).then(|| split.to_be_bytes().to_vec())
    }

    fn options(&self, _key: &[u8]) -> (RangeOptions, Option<Vec<u8>>) {
        (RangeOptions::default(), None)
    }
}
