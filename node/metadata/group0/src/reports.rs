//! What the rest of the node and group 0 tell each other beside commands.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cql_types::HostId;
use node_cluster::{LocalProgress, NodeLoad, Topology};
use node_env::Published;

/// Published values; a clone is the same.
#[derive(Debug, Clone)]
pub struct Reports {
    /// For the leader: how far this node is with its streams, and whether it is ready to leave.
    pub progress: Published<LocalProgress>,
    /// For the other nodes: how much this one stores.
    pub load: Published<NodeLoad>,
    /// The last load of each member, this one included.
    pub loads: Published<BTreeMap<HostId, NodeLoad>>,
    /// What tablets in transition have been waiting for, as lines for the operator.
    pub obstacles: Published<Vec<String>>,
    /// Whether the decommission of this node is done. Its own state never says so: it is out of the Raft group by then.
    pub has_left: Published<bool>,
    /// Published when an operator waits for dead ranges, which then do not wait for further moves.
    pub cleanups: Published<()>,
    /// How many dead token ranges the engine has not been told of. It is never behind the published state.
    pub ranges_to_discard: Published<usize>,
    /// The nodes that relay the heartbeats of a large cluster; none while all nodes talk to each other.
    pub relays: Published<BTreeSet<HostId>>,
    /// The members that a joining node has found last. It turns to them if its join gets no further.
    pub join_contacts: Published<Vec<HostId>>,
    /// What self-healing does, as this node sees it.
    pub healing: Published<HealingStatus>,
    /// How far this node is with the rows of the replicas that were rebuilt without it.
    pub delivery: Published<DeliveryStatus>,
    /// The keyspaces in which this node's requests need a quorum at every level, because it is cut
    /// off and self-healing may have rebuilt its replicas.
    pub quorum_keyspaces: Published<BTreeSet<Arc<str>>>,
    /// Whether this node leads group 0, or gets the Raft messages of its leader.
    pub is_led: Published<bool>,
    /// Until when this node may answer alone, by its monotonic clock; `None` if it needs no lease.
    pub lease: Published<Option<Duration>>,
}

/// What self-healing does, as one node sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HealingStatus {
    /// For how many seconds a node is down before it is marked out; 0 if self-healing is off.
    pub delay_s: u32,
    /// What it is doing, or why it does nothing, as lines for the operator.
    pub notices: Vec<String>,
    /// Whether it should rebuild replicas, and cannot.
    pub is_blocked: bool,
}

/// What a node has done since its start with the rows of replicas that were rebuilt without it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeliveryStatus {
    /// The rows that it has sent to a replica that lacked them.
    pub delivered_rows: u64,
    /// The rows that a replica lacked, and that were too old for it, by the name of their table.
    pub too_old_rows: BTreeMap<String, u64>,
    /// Why the last attempt has failed.
    pub obstacle: Option<String>,
}

impl Default for Reports {
    fn default() -> Self {
        Self {
            progress: Published::new(LocalProgress::default()),
            load: Published::new(NodeLoad::default()),
            loads: Published::new(BTreeMap::new()),
            obstacles: Published::new(Vec::new()),
            has_left: Published::new(false),
            cleanups: Published::new(()),
            ranges_to_discard: Published::new(0),
            relays: Published::new(BTreeSet::new()),
            join_contacts: Published::new(Vec::new()),
            healing: Published::new(HealingStatus::default()),
            delivery: Published::new(DeliveryStatus::default()),
            quorum_keyspaces: Published::new(BTreeSet::new()),
            is_led: Published::new(false),
            lease: Published::new(None),
        }
    }
}

impl Reports {
    pub(crate) fn add_load(&self, host: HostId, load: NodeLoad, topology: &Topology) {
        self.loads.publish_with(|old| {
            let mut loads = BTreeMap::clone(old);
            loads.insert(host, load);
            loads.retain(|host, _| topology.is_member(*host));
            Arc::new(loads)
        });
    }
}
