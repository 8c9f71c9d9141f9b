//! The options that the balancer and streams read while they run.

use std::time::Duration;

use node_cluster::Topology;
use node_topology::LoadLimits;

/// The live options of balancing and streaming.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BalancerOptions {
    /// What the node may receive by streams; 0 is no limit.
    pub stream_bytes_per_second: u64,
    /// Whether it asks for tablets as files.
    pub receives_files: bool,
    /// A tablet is split at twice this size, and merged below half of it.
    pub target_tablet_bytes: u64,
    /// How often the node measures its tables.
    pub load_interval: Duration,
    /// Whether the node, while it leads, has the sizes and request rates of tablets measured.
    pub balances_by_load: bool,
    /// No tablet or shard with fewer requests in a second is hot.
    pub hot_requests: u64,
    /// For how many seconds a node is down before it is marked out; 0 turns self-healing off, and
    /// `None` leaves that to the cluster.
    pub healing_delay_s: Option<u32>,
    /// Whether the node answers alone only while it has a lease.
    pub requires_lease: bool,
}

impl BalancerOptions {
    /// Longer than a reboot takes, and short beside the time that an operator takes to arrive.
    pub(crate) const HEALING_DELAY_S: u32 = 1_800;

    /// The delay of self-healing in a cluster; 0 if it is off.
    pub(crate) fn healing_delay_in(self, topology: &Topology) -> u32 {
        let default = u32::from(topology.healing.is_enabled) * Self::HEALING_DELAY_S;
        self.healing_delay_s.unwrap_or(default)
    }

    pub(super) const fn load_limits(self) -> LoadLimits {
        LoadLimits {
            target_tablet_bytes: self.target_tablet_bytes,
            hot_requests: self.hot_requests,
        }
    }
}

impl Default for BalancerOptions {
    fn default() -> Self {
        Self {
            stream_bytes_per_second: 0,
            receives_files: true,
            target_tablet_bytes: 5 << 30,
            load_interval: Duration::from_secs(60),
            balances_by_load: true,
            hot_requests: 5_000,
            healing_delay_s: None,
            requires_lease: false,
        }
    }
}
