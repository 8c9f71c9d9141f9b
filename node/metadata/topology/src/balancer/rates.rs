//! The request rate of each shard by the load profiles, as if all transitions had ended.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use cql_types::{HostId, ShardId};
use node_cluster::TabletReplica;

use super::load::{BalancerInput, Usage};
use super::view::{TableView, TabletView};
use crate::tablet_load::limits::hot_above;

#[derive(Debug, Default)]
struct NodeRates {
    shards: Vec<u64>,
    /// The rate of its coolest shard, and that shard.
    coolest: (u64, ShardId),
    total: u64,
    /// A shard above this rate gives tablets away.
    hot_above: u64,
    /// A tablet fits on a shard that then has at most this rate. It is lower, so that a small
    /// change of a profile turns no move around.
    fits_up_to: u64,
}

impl NodeRates {
    fn shard(&mut self, shard: ShardId) -> Option<&mut u64> {
        let index = shard.index().checked_rem(self.shards.len())?;
        self.shards.get_mut(index)
    }

    fn sum_up(&mut self) {
        let rates = self.shards.iter().copied();
        self.total = rates.clone().fold(0, u64::saturating_add);
        self.coolest = rates.zip((0..).map(ShardId)).min().unwrap_or_default();
    }
}

/// It has no nodes if no table has a profile of its requests.
#[derive(Debug, Default)]
pub(super) struct Rates(BTreeMap<HostId, NodeRates>);

impl Rates {
    pub(super) fn new(input: &BalancerInput<'_>, usage: &Usage, tables: &[TableView<'_>]) -> Self {
        let busy = || tables.iter().filter(|table| table.rates.is_some());
        if busy().next().is_none() {
            return Self::default();
        }
        let topology = &input.state.topology;
        let mut nodes = BTreeMap::from_iter(topology.present().map(|(host, _)| {
            let rates = NodeRates {
                shards: vec![0; usage.node(host).map_or(1, |node| node.shards.len())],
                ..NodeRates::default()
            };
            (host, rates)
        }));
        for view in busy().flat_map(TableView::tablets) {
            let requests = view.requests();
            for replica in view.replicas() {
                let node = nodes.get_mut(&replica.host);
                if let Some(rate) = node.and_then(|node| node.shard(replica.shard)) {
                    *rate = rate.saturating_add(requests);
                }
            }
        }
        // The requests and shards of each data center. What leaving nodes have is about to arrive.
        let mut sums: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
        for (host, node) in topology.present() {
            if let Some(rates) = nodes.get_mut(&host) {
                rates.sum_up();
                let (requests, shards) = sums.entry(&node.data_center).or_default();
                *requests = requests.saturating_add(rates.total);
                *shards += u64::from(node.accepts_tablets()) * rates.shards.len() as u64;
            }
        }
        let floor = input.hot_requests.max(1);
        for (host, node) in topology.present() {
            let sum = sums.get(node.data_center.as_str());
            if let Some((rates, (requests, shards))) = nodes.get_mut(&host).zip(sum.copied()) {
                let mean = requests / shards.max(1);
                rates.hot_above = hot_above(floor, mean);
                rates.fits_up_to = (floor - floor / 10).max(mean.saturating_add(mean / 20 * 3));
            }
        }
        Self(nodes)
    }

    /// Notes that a tablet gets other replicas.
    pub(super) fn change(&mut self, view: TabletView<'_>, to: &[TabletReplica]) {
        let requests = view.requests();
        let leaving = view.replicas().iter().map(|replica| (replica, false));
        for (replica, arrives) in leaving.chain(to.iter().map(|replica| (replica, true))) {
            let Some(node) = self.0.get_mut(&replica.host) else {
                continue;
            };
            if let Some(rate) = node.shard(replica.shard) {
                *rate = if arrives {
                    rate.saturating_add(requests)
                } else {
                    rate.saturating_sub(requests)
                };
            }
            node.sum_up();
        }
    }

    pub(super) fn of(&self, replica: TabletReplica) -> u64 {
        let rate = self.0.get(&replica.host).and_then(|node| {
            let index = replica.shard.index().checked_rem(node.shards.len())?;
            node.shards.get(index).copied()
        });
        rate.unwrap_or(0)
    }

    pub(super) fn of_node(&self, host: HostId) -> u64 {
        self.0.get(&host).map_or(0, |node| node.total)
    }

    /// The shard of a node with the lowest rate.
    pub(super) fn coolest(&self, host: HostId) -> TabletReplica {
        let shard = self.0.get(&host).map_or(ShardId(0), |node| node.coolest.1);
        TabletReplica { host, shard }
    }

    /// By how much a tablet with so many requests would overfill a shard; 0 if it fits there.
    pub(super) fn excess(&self, to: TabletReplica, requests: u64) -> u64 {
        let node = self.0.get(&to.host).filter(|_| requests > 0);
        node.map_or(0, |node| {
            let rate = self.of(to).saturating_add(requests);
            rate.saturating_sub(node.fits_up_to)
        })
    }

    /// Whether a tablet fits on a shard.
    pub(super) fn fits(&self, view: TabletView<'_>, to: TabletReplica) -> bool {
        self.excess(to, view.requests()) == 0
    }

    /// Whether a tablet fits on some shard of a node.
    pub(super) fn fits_on_node(&self, view: TabletView<'_>, host: HostId) -> bool {
        self.fits(view, self.coolest(host))
    }

    /// Whether tablets with so many requests in all fit on a shard of a node.
    pub(super) fn is_cool(&self, host: HostId, rate: u64) -> bool {
        let node = self.0.get(&host);
        node.is_none_or(|node| rate <= node.fits_up_to)
    }

    pub(super) fn is_hot(&self, shard: TabletReplica) -> bool {
        let node = self.0.get(&shard.host);
        node.is_some_and(|node| self.of(shard) > node.hot_above)
    }

    /// The hot shards, the hottest first.
    pub(super) fn hot_shards(&self) -> Vec<TabletReplica> {
        let mut hot = Vec::new();
        for (&host, node) in &self.0 {
            let shards = (0..).map(ShardId).take(node.shards.len());
            let shards = shards.map(|shard| TabletReplica { host, shard });
            hot.extend(shards.filter(|shard| self.is_hot(*shard)));
        }
        hot.sort_by_key(|shard| Reverse(self.of(*shard)));
        hot
    }
}
