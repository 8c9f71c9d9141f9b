//! Which shard of a node may have a replica, so that it is [aligned](crate::alignment) and the
//! shards stay balanced.
//!
//! The *load* of a shard is its bytes. For a small table, whose bytes say nothing, it is the number
//! of that table's replicas.

use std::collections::BTreeMap;

use cql_types::{HostId, ShardId, TableId, length_u32};
use node_cluster::{TabletReplica, Topology};

use super::load::Usage;
use super::rates::Rates;
use super::view::{TableView, TabletView};
use crate::alignment::NodeShard;

/// The part of a node's mean load that alignment may cost a shard. It is below the limit at which
/// shards are evened out, so that a small change of a size turns no move around.
const TOLERANCE: f64 = 0.05;

/// The replicas on each shard, of the tables for which a shard was chosen.
#[derive(Debug, Default)]
pub(super) struct ReplicaCounts(BTreeMap<TableId, BTreeMap<TabletReplica, u64>>);

impl ReplicaCounts {
    /// Counts the replicas of a table, unless that was done.
    pub(super) fn include(&mut self, table: &TableView<'_>, usage: &Usage) {
        self.0.entry(table.table.id).or_insert_with(|| {
            let mut counts = BTreeMap::new();
            for replica in table.tablets().flat_map(TabletView::replicas) {
                *counts.entry(usage.running(*replica)).or_default() += 1;
            }
            counts
        });
    }

    /// Notes that a tablet gets other replicas.
    pub(super) fn change(&mut self, view: TabletView<'_>, to: &[TabletReplica], usage: &Usage) {
        let Some(counts) = self.0.get_mut(&view.table.table.id) else {
            return;
        };
        for (replicas, change) in [(view.replicas(), -1), (to, 1)] {
            for replica in replicas {
                let count = counts.entry(usage.running(*replica)).or_default();
                *count = count.saturating_add_signed(change);
            }
        }
    }

    fn on_shard(&self, table: TableId, shard: TabletReplica) -> u64 {
        let count = self.0.get(&table).and_then(|counts| counts.get(&shard));
        count.copied().unwrap_or(0)
    }

    fn on_node(&self, table: TableId, host: HostId) -> u64 {
        let [first, last] = [0, u32::MAX].map(|shard| TabletReplica {
            host,
            shard: ShardId(shard),
        });
        let counts = self.0.get(&table).into_iter();
        let counts = counts.flat_map(|counts| counts.range(first..=last));
        counts.map(|(_, count)| *count).sum()
    }
}

/// What a plan knows of all shards. A small table must be [included](ReplicaCounts::include).
#[derive(Clone, Copy)]
pub(super) struct ShardChoice<'p> {
    pub(super) topology: &'p Topology,
    pub(super) usage: &'p Usage,
    pub(super) rates: &'p Rates,
    pub(super) counts: &'p ReplicaCounts,
}

/// What a tablet adds to the load of a shard.
fn weight(view: TabletView<'_>) -> u64 {
    if view.table.is_small { 1 } else { view.bytes }
}

/// The higher of two loads once the first has given an amount to the second, and got one `back`;
/// `None` if it has not risen.
fn raised_peak((from, to): (u64, u64), given: u64, back: u64) -> Option<u64> {
    let lowered = from.saturating_sub(given).saturating_add(back);
    let raised = to.saturating_sub(back).saturating_add(given);
    Some(lowered.max(raised)).filter(|peak| *peak > from.max(to))
}

impl ShardChoice<'_> {
    fn shard_count(self, host: HostId) -> u32 {
        let node = self.usage.node(host);
        node.map_or(1, |node| length_u32(node.shards.len()))
    }

    fn load(self, table: &TableView<'_>, shard: TabletReplica) -> u64 {
        if table.is_small {
            self.counts.on_shard(table.table.id, shard)
        } else {
            self.usage.shard(shard).bytes
        }
    }

    fn node_load(self, table: &TableView<'_>, host: HostId) -> u64 {
        if table.is_small {
            self.counts.on_node(table.table.id, host)
        } else {
            self.usage.node(host).map_or(0, |node| node.bytes)
        }
    }

    /// The load that a node is to have once all tablets have arrived.
    fn expected_load(self, view: TabletView<'_>, host: HostId) -> f64 {
        if !view.table.is_small {
            return self.usage.node(host).map_or(0.0, |node| node.expected);
        }
        view.rules().domain_of(host).map_or(0.0, |domain| {
            let replicas = view.table.map.tablets().len() * domain.reachable();
            replicas as f64 / domain.nodes.len().max(1) as f64
        })
    }

    /// The shard for a new replica of a tablet that keeps the replicas `others`.
    ///
    /// It has room for the tablet's requests, is within the tolerance, and is aligned, in that
    /// order of importance. Among equals it is the least loaded.
    pub(super) fn arrival(
        self,
        view: TabletView<'_>,
        host: HostId,
        others: &[TabletReplica],
    ) -> TabletReplica {
        let (table, requests, shards) = (view.table, view.requests(), self.shard_count(host));
        let all = || ShardId::all(shards).map(move |shard| TabletReplica { host, shard });
        let loads = Vec::from_iter(all().map(|shard| self.load(table, shard)));
        // A node that is being filled is measured by what it is going to have.
        let weight = weight(view) as f64;
        let total = self.node_load(table, host) as f64 + weight;
        let mean = total.max(self.expected_load(view, host)) / f64::from(shards);
        let least = loads.iter().min().copied().unwrap_or(0) as f64;
        let load_max = least.max(mean - weight) + TOLERANCE * mean;
        // The replicas that are away from home will mostly leave.
        let (home, mut at_home, mut away) = (view.home(), Vec::new(), Vec::new());
        for other in others {
            let side = if home.contains(&other.host) {
                &mut at_home
            } else {
                &mut away
            };
            side.push(NodeShard::of(self.topology, *other));
        }
        let best = all().zip(loads).min_by_key(|&(replica, load)| {
            let (shard, usage) = (replica.shard, self.usage.shard(replica));
            let own = NodeShard { shard, shards };
            (
                self.rates.excess(replica, requests),
                load as f64 > load_max,
                own.misaligned_with(&at_home),
                own.misaligned_with(&away),
                load,
                self.counts.on_shard(table.table.id, replica),
                usage.bytes,
                usage.slots_in,
            )
        });
        let shard = best.map_or(ShardId(0), |(replica, _)| replica.shard);
        TabletReplica { host, shard }
    }

    /// Whether the replica of `from` would be aligned with the others if it moved to the node `to`.
    pub(super) fn arrives_aligned(self, view: TabletView<'_>, from: HostId, to: HostId) -> bool {
        let others = view.replicas().iter().copied();
        let others = Vec::from_iter(others.filter(|one| one.host != from));
        let own = NodeShard::of(self.topology, self.arrival(view, to, &others));
        let mut others = others.iter().map(|one| NodeShard::of(self.topology, *one));
        others.all(|other| own.following(other) == own.shard)
    }

    /// Whether the balance lets a tablet move between two shards of a node, in exchange for a
    /// `partner` or without one. The partner of a small table's tablet is of the same table.
    ///
    /// Neither by load nor by requests may the fuller shard become fuller, except within the
    /// tolerance. So no convex measure of what exceeds the limits of the other rules can rise.
    pub(super) fn tolerates(
        self,
        view: TabletView<'_>,
        (from, to): (TabletReplica, TabletReplica),
        partner: Option<TabletView<'_>>,
    ) -> bool {
        let (table, host) = (view.table, to.host);
        let loads = (self.load(table, from), self.load(table, to));
        let is_even =
            raised_peak(loads, weight(view), partner.map_or(0, weight)).is_none_or(|peak| {
                let mean = self.node_load(table, host) as f64 / f64::from(self.shard_count(host));
                peak as f64 <= (1.0 + TOLERANCE) * mean
            });
        is_even && {
            let rates = (self.rates.of(from), self.rates.of(to));
            let back = partner.map_or(0, TabletView::requests);
            raised_peak(rates, view.requests(), back)
                .is_none_or(|peak| self.rates.is_cool(host, peak))
        }
    }
}
