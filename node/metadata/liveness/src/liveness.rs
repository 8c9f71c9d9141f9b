//! The handle through which the rest of a node reads what its heartbeats have found.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use cql_types::HostId;
use node_cluster::Topology;
use node_env::Published;

use crate::damaged_tablets::DamagedTablets;
use crate::heartbeat::{Heartbeat, Phase};

/// By how many microseconds this node's clock is ahead of that of each node that answers; `None` before the first comparison.
pub type ClockSkews = Option<BTreeMap<IpAddr, i64>>;

/// What a node has heard from the others, and the phase and the damage that it tells them. Clones share it.
///
/// Each field is published by itself, so that a subscriber wakes only for what it follows.
#[derive(Clone)]
pub struct Liveness {
    /// The other nodes that are stopping, or whose heartbeats have timed out.
    pub down: Published<BTreeSet<HostId>>,
    /// The nodes whose disks are full, which may include this one.
    pub full: Published<BTreeSet<HostId>>,
    /// The last heartbeat of each other node, unless it has timed out.
    pub reports: Published<BTreeMap<HostId, Heartbeat>>,
    /// When each other node was last heard in this run, on the monotonic clock.
    pub last_heard: Published<BTreeMap<HostId, Duration>>,
    pub phase: Published<Phase>,
    /// The tablets of which this node has lost rows. The task that handles damaged blocks publishes them.
    pub damaged_tablets: Published<DamagedTablets>,
    pub clock_skews: Published<ClockSkews>,
}

impl Liveness {
    /// For a node that is starting, and has heard from nobody.
    #[must_use]
    pub fn starting() -> Self {
        Self {
            down: Published::new(BTreeSet::new()),
            full: Published::new(BTreeSet::new()),
            reports: Published::new(BTreeMap::new()),
            last_heard: Published::new(BTreeMap::new()),
            phase: Published::new(Phase::Starting),
            damaged_tablets: Published::new(DamagedTablets::default()),
            clock_skews: Published::new(None),
        }
    }

    /// Applies [`Topology::is_up`] to the nodes that are down now. It takes a lock, so a request
    /// path subscribes to `down` instead.
    #[must_use]
    pub fn is_up(&self, topology: &Topology, host: HostId) -> bool {
        topology.is_up(host, &self.down.load())
    }
}
