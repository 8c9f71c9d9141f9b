//! The parts of a node that the engine's hooks consult.

use std::sync::Arc;

use node_env::{InjectedBugs, NodeClock};

use super::rules::PurgeRules;
use super::watermark::PurgeWatermarks;
use crate::backpressure::CompactionBacklog;
use crate::cpu_priority::CpuPriority;
use crate::index::catalog::IndexCatalog;
use crate::statistics::shared::Statistics;
use crate::stats::NodeCounters;

#[derive(Clone)]
pub(crate) struct FilterContext {
    pub(crate) backlog: Arc<CompactionBacklog>,
    pub(crate) spaces: Arc<PurgeRules>,
    pub(crate) cpu_priority: Arc<CpuPriority>,
    pub(crate) indexes: Arc<IndexCatalog>,
    pub(crate) watermarks: Arc<PurgeWatermarks>,
    pub(crate) statistics: Arc<Statistics>,
    pub(crate) clock: Arc<NodeClock>,
    pub(crate) counters: Arc<NodeCounters>,
    pub(crate) bugs: InjectedBugs,
}
