//! The thresholds of balancing by load, which all follow from two options.

use node_cluster::Measure;
use serde::{Deserialize, Serialize};

/// The leader's options. It sends them with its request for a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadLimits {
    /// A tablet is split at twice this size.
    pub target_tablet_bytes: u64,
    /// No tablet or shard with fewer requests in a second is hot.
    pub hot_requests: u64,
}

impl LoadLimits {
    /// The amount up to which no tablet is split.
    pub(crate) fn split_above(self, measure: Measure) -> u64 {
        match measure {
            Measure::Requests => self.hot_requests.max(1),
            Measure::Bytes => self.target_tablet_bytes.max(1).saturating_mul(2),
        }
    }

    /// A difference up to this amount is too small to matter.
    pub(crate) fn slack(self, measure: Measure) -> u64 {
        let unit = match measure {
            Measure::Requests => self.hot_requests,
            Measure::Bytes => self.target_tablet_bytes,
        };
        (unit / 8).max(1)
    }

    /// Whether an amount is above another one by more than noise.
    pub(crate) fn exceeds(self, measure: Measure, amount: u64, other: u64) -> bool {
        amount.saturating_sub(other) > other / 4 + self.slack(measure)
    }

    /// Whether an amount is about the usual one. That is stricter than not to exceed it, so that a
    /// tablet at the edge is not recorded and forgotten by turns.
    pub(crate) fn is_usual(self, measure: Measure, amount: u64, usual: u64) -> bool {
        amount.abs_diff(usual) <= usual / 8 + self.slack(measure) / 2
    }
}

/// The rate above which a shard is hot, and a tablet too much for any shard, given the mean rate of
/// the shards.
pub(crate) fn hot_above(hot_requests: u64, mean: u64) -> u64 {
    hot_requests.max(mean.saturating_add(mean / 4))
}
