//! The parts of a node that the engine's hooks consult.

use std::sync::Arc;

use node_env::{InjectedBugs, NodeClock};

use crate::catalogs::Catalogs;
use crate::disk::directories::FormatVersion;
use crate::metrics::stats::NodeCounters;
use crate::scheduling::backpressure::CompactionBacklog;
use crate::scheduling::cpu_priority::CpuPriority;

#[derive(Clone)]
pub(crate) struct FilterContext {
    pub(crate) backlog: Arc<CompactionBacklog>,
    pub(crate) catalogs: Catalogs,
    pub(crate) cpu_priority: Arc<CpuPriority>,
    pub(crate) clock: Arc<NodeClock>,
    pub(crate) counters: Arc<NodeCounters>,
    pub(crate) format: Arc<FormatVersion>,
    pub(crate) bugs: InjectedBugs,
}
