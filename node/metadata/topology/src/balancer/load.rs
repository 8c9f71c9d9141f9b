//! The sizes of tables, and what each node and shard stores and streams.
//!
//! The bytes of a node are the sum of its tablets, not what it reports: they change with a decision, not minutes later.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::{HostId, ShardId, TableId, Token};
use node_cluster::{ClusterState, NodeLoad, TabletReplica};

use super::rules::Domain;
use crate::alignment::SHARDS_MAX;

/// A reported table size above this is a fault.
const TABLE_BYTES_MAX: u64 = 1 << 56;

/// The most slots that a stream takes.
const STREAM_SLOTS: u32 = 32;

/// The slots of a shard in each direction.
const SHARD_SLOTS: u32 = 2 * STREAM_SLOTS;

/// Tablets that move together share their barriers and the flush of their source, so small ones take fewer slots.
const SLOT_BYTES: u64 = 16 << 20;

/// What the balancer decides on.
#[derive(Debug, Clone, Copy)]
pub struct BalancerInput<'a> {
    /// The nodes, tables and tablets.
    pub state: &'a ClusterState,
    /// The last report of each node that has sent one.
    pub loads: &'a BTreeMap<HostId, NodeLoad>,
    /// The nodes that do not respond.
    pub down: &'a BTreeSet<HostId>,
    /// Tablets are split above twice this size, and merged below half of it.
    pub target_tablet_bytes: u64,
    /// No shard with fewer requests in a second is hot.
    pub hot_requests: u64,
}

fn median(mut values: Vec<u64>) -> Option<u64> {
    values.sort_unstable();
    values.get(values.len().saturating_sub(1) / 2).copied()
}

/// The bytes of one copy of each table that some node reports.
pub(super) fn table_sizes(input: &BalancerInput<'_>) -> BTreeMap<TableId, u64> {
    let mut reports: BTreeMap<TableId, Vec<u64>> = BTreeMap::new();
    let loads = input
        .loads
        .iter()
        .filter(|(host, _)| !input.state.topology.is_excluded(**host));
    for (table, bytes) in loads.flat_map(|(_, load)| &load.table_bytes) {
        if *bytes <= TABLE_BYTES_MAX {
            reports.entry(*table).or_default().push(*bytes);
        }
    }
    reports
        .into_iter()
        .filter_map(|(table, sizes)| Some((table, median(sizes)?)))
        .collect()
}

/// The part of a table's bytes that a range has.
pub(super) fn range_bytes(table_bytes: u64, first: Token, last: Token) -> u64 {
    let width = u128::from(last.unsigned() - first.unsigned()) + 1;
    u64::try_from((u128::from(table_bytes) * width) >> 64).unwrap_or(table_bytes)
}

fn slots_of(bytes: u64) -> u32 {
    u32::try_from(bytes.div_ceil(SLOT_BYTES))
        .map_or(STREAM_SLOTS, |slots| slots.clamp(1, STREAM_SLOTS))
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ShardUsage {
    pub(super) bytes: u64,
    pub(super) slots_in: u32,
    slots_out: u32,
}

#[derive(Debug)]
pub(super) struct NodeUsage {
    pub(super) bytes: u64,
    pub(super) capacity: f64,
    pub(super) shards: Vec<ShardUsage>,
    /// Its share of the bytes of all tables, by its capacity.
    pub(super) expected: f64,
    /// Unknown without a report.
    available: Option<u64>,
    arriving: u64,
}

impl NodeUsage {
    /// The mean bytes of its shards. While tablets arrive, the shards fill one after the other, so
    /// it is the mean that they are going to have.
    pub(super) fn shard_mean(&self) -> f64 {
        let expected = if self.arriving > 0 {
            self.expected
        } else {
            0.0
        };
        expected.max(self.bytes as f64) / self.shards.len() as f64
    }
}

/// The usage of all nodes, as if all transitions had ended.
#[derive(Debug)]
pub(super) struct Usage {
    nodes: BTreeMap<HostId, NodeUsage>,
}

impl Usage {
    /// Without any tablet.
    pub(super) fn new(input: &BalancerInput<'_>) -> Self {
        let capacities = input.loads.values().map(NodeLoad::capacity_bytes);
        let usual = median(capacities.filter(|bytes| *bytes > 0).collect()).unwrap_or(1);
        let nodes = input.state.topology.present().map(|(host, node)| {
            let load = input.loads.get(&host);
            let capacity = load
                .map(NodeLoad::capacity_bytes)
                .filter(|bytes| *bytes > 0);
            let usage = NodeUsage {
                bytes: 0,
                capacity: capacity.unwrap_or(usual) as f64,
                shards: vec![ShardUsage::default(); node.shards.clamp(1, SHARDS_MAX) as usize],
                expected: 0.0,
                available: load.map(|load| load.available_bytes),
                arriving: 0,
            };
            (host, usage)
        });
        Self {
            nodes: nodes.collect(),
        }
    }

    /// Shares out the replicas that a domain is to have of tables with so many bytes.
    pub(super) fn share_out(&mut self, domain: &Domain<'_>, bytes: f64) {
        let nodes = domain.nodes.iter().filter_map(|(host, _)| self.node(*host));
        let capacity: f64 = nodes.map(|node| node.capacity).sum();
        for (host, _) in &domain.nodes {
            if let Some(node) = self.nodes.get_mut(host) {
                let copies = domain.reachable() as f64 * node.capacity / capacity;
                node.expected += bytes * copies.min(1.0);
            }
        }
    }

    pub(super) fn node(&self, host: HostId) -> Option<&NodeUsage> {
        self.nodes.get(&host)
    }

    /// The shard that keeps a replica now; its node may have had more.
    pub(super) fn shard_of(&self, replica: TabletReplica) -> ShardId {
        let shards = self.node(replica.host).map_or(1, |node| node.shards.len());
        replica.shard_of(cql_types::length_u32(shards))
    }

    /// The same replica on [the shard that keeps it now](Usage::shard_of).
    pub(super) fn running(&self, replica: TabletReplica) -> TabletReplica {
        let shard = self.shard_of(replica);
        TabletReplica { shard, ..replica }
    }

    pub(super) fn shard(&self, replica: TabletReplica) -> ShardUsage {
        let node = self.node(replica.host);
        let shard = node.and_then(|node| node.shards.get(self.shard_of(replica).index()));
        shard.copied().unwrap_or_default()
    }

    fn update(&mut self, replica: TabletReplica, change: impl FnOnce(&mut ShardUsage)) {
        let Some(node) = self.nodes.get_mut(&replica.host) else {
            return;
        };
        let index = replica.shard.index() % node.shards.len();
        if let Some(shard) = node.shards.get_mut(index) {
            node.bytes = node.bytes.saturating_sub(shard.bytes);
            change(shard);
            node.bytes = node.bytes.saturating_add(shard.bytes);
        }
    }

    pub(super) fn add(&mut self, replica: TabletReplica, bytes: u64) {
        self.update(replica, |shard| {
            shard.bytes = shard.bytes.saturating_add(bytes)
        });
    }

    pub(super) fn remove(&mut self, replica: TabletReplica, bytes: u64) {
        self.update(replica, |shard| {
            shard.bytes = shard.bytes.saturating_sub(bytes)
        });
    }

    /// The part of a node's capacity that it would use with so many more bytes.
    pub(super) fn utilisation(&self, host: HostId, more: f64) -> f64 {
        self.node(host)
            .map_or(0.0, |node| (node.bytes as f64 + more) / node.capacity)
    }

    /// Whether a node has space for a tablet, if nothing else arrives.
    pub(super) fn could_store(&self, host: HostId, bytes: u64) -> bool {
        let available = self.node(host).and_then(|node| node.available);
        available.is_none_or(|available| available >= NodeLoad::RESERVE_BYTES.saturating_add(bytes))
    }

    /// Whether it has, beside what is on its way.
    pub(super) fn can_store(&self, host: HostId, bytes: u64) -> bool {
        let arriving = self.node(host).map_or(0, |node| node.arriving);
        self.could_store(host, bytes.saturating_add(arriving))
    }

    pub(super) fn reserve_space(&mut self, host: HostId, bytes: u64) {
        if let Some(node) = self.nodes.get_mut(&host) {
            node.arriving = node.arriving.saturating_add(bytes);
        }
    }

    pub(super) fn can_send(&self, sources: &[TabletReplica], bytes: u64) -> bool {
        sources
            .iter()
            .all(|source| self.shard(*source).slots_out + slots_of(bytes) <= SHARD_SLOTS)
    }

    pub(super) fn can_receive(&self, receivers: &[TabletReplica], bytes: u64) -> bool {
        receivers
            .iter()
            .all(|receiver| self.shard(*receiver).slots_in + slots_of(bytes) <= SHARD_SLOTS)
    }

    pub(super) fn take_slots(
        &mut self,
        sources: &[TabletReplica],
        receivers: &[TabletReplica],
        bytes: u64,
    ) {
        for source in sources {
            self.update(*source, |shard| shard.slots_out += slots_of(bytes));
        }
        for receiver in receivers {
            self.update(*receiver, |shard| shard.slots_in += slots_of(bytes));
        }
    }
}
