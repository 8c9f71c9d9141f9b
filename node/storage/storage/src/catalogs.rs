//! What stores, flushes and compactions all look up about a space.

use std::sync::Arc;

use crate::engine::compression::catalog::CompressionCatalog;
use crate::index::catalog::IndexCatalog;
use crate::spaces::rules::PurgeRules;
use crate::spaces::watermark::PurgeWatermarks;
use crate::statistics::shared::Statistics;

/// It is held by value, so that a request follows only one pointer to each catalog.
#[derive(Clone)]
pub(crate) struct Catalogs {
    pub(crate) spaces: Arc<PurgeRules>,
    pub(crate) watermarks: Arc<PurgeWatermarks>,
    pub(crate) indexes: Arc<IndexCatalog>,
    pub(crate) compression: Arc<CompressionCatalog>,
    pub(crate) statistics: Arc<Statistics>,
}
