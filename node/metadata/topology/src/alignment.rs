//! Alignment: the replicas of a tablet prefer the same shard number.
//!
//! A shard sends its requests to the peer's shard with its own number, modulo the peer's shard
//! count. If another shard owns the tablet there, each request takes a second hop.
//!
//! Two replicas are *aligned* if their numbers are equal modulo the smaller shard count. That is
//! asked only where one count divides the other: with other counts, the shards of one node would
//! map unevenly to those of the other.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use cql_types::{HostId, ShardId};
use node_cluster::{ClusterState, Tablet, TabletReplica, Topology};

/// Bounds what a shard count from another node allocates.
pub(crate) const SHARDS_MAX: u32 = 4_096;

/// A shard, with the shard count of its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct NodeShard {
    pub(crate) shard: ShardId,
    /// At least 1.
    pub(crate) shards: u32,
}

impl NodeShard {
    /// The shard of a replica. An excluded node gets no requests, so it counts as having one shard,
    /// which is aligned with all others.
    pub(crate) fn of(topology: &Topology, replica: TabletReplica) -> Self {
        let node = topology.nodes.get(&replica.host);
        let node = node.filter(|node| !node.is_excluded);
        let shards = node.map_or(1, |node| node.shards.clamp(1, SHARDS_MAX));
        Self {
            shard: replica.shard_of(shards),
            shards,
        }
    }

    /// The shard of this node that is aligned with `other`; this one if it is already.
    pub(crate) fn following(self, other: Self) -> ShardId {
        let (few, many) = (self.shards.min(other.shards), self.shards.max(other.shards));
        if many.is_multiple_of(few) {
            ShardId(self.shard.0 - self.shard.0 % few + other.shard.0 % few)
        } else {
            self.shard
        }
    }

    /// How many of `others` it is not aligned with.
    pub(crate) fn misaligned_with(self, others: &[Self]) -> usize {
        let is_misaligned = |other: &&Self| self.following(**other) != self.shard;
        others.iter().filter(is_misaligned).count()
    }
}

/// How many pairs of these replicas are not aligned.
pub(crate) fn misaligned_pairs(topology: &Topology, replicas: &[TabletReplica]) -> usize {
    // Most tablets need no look at their nodes.
    if replicas.is_sorted_by(|a, b| a.shard == b.shard) {
        return 0;
    }
    let (mut seen, mut pairs) = (Vec::with_capacity(replicas.len()), 0);
    for replica in replicas {
        let shard = NodeShard::of(topology, *replica);
        pairs += shard.misaligned_with(&seen);
        seen.push(shard);
    }
    pairs
}

/// What a shard has while a new table is placed.
#[derive(Debug, Clone, Copy, Default)]
struct Placed {
    /// The tokens of the new table.
    tokens: u128,
    /// The replicas of all tables.
    replicas: usize,
}

/// The shards of a node before the new table is placed.
fn placed_on(state: &ClusterState, host: HostId, shards: u32) -> Vec<Placed> {
    let mut placed = vec![Placed::default(); shards as usize];
    for (shard, count) in state.tablets.counts_on(host) {
        if let Some(one) = placed.get_mut(ShardId(shard.0 % shards).index()) {
            one.replicas += count;
        }
    }
    placed
}

/// Chooses the shards of a new table anew, unless its replicas are aligned already.
///
/// The widest tablets come first. Each takes the number under which its nodes have the fewest
/// tokens of the table. Among equals, that is the one that the table has used least, because its
/// tablets keep their numbers when they split; and then the one with the fewest other replicas.
pub(crate) fn align_new_tablets(state: &ClusterState, tablets: &mut [Tablet]) {
    let topology = &*state.topology;
    let is_aligned = |tablet: &Tablet| misaligned_pairs(topology, &tablet.replicas) == 0;
    if tablets.iter().all(is_aligned) {
        return;
    }
    let mut first = 0;
    let mut by_width = Vec::from_iter(tablets.iter_mut().map(|tablet| {
        let end = u128::from(tablet.last_token.unsigned()) + 1;
        (end - std::mem::replace(&mut first, end), tablet)
    }));
    by_width.sort_by_key(|(width, _)| Reverse(*width));
    let mut nodes: BTreeMap<HostId, Vec<Placed>> = BTreeMap::new();
    let mut uses = vec![0_usize; SHARDS_MAX as usize];
    for (width, tablet) in by_width {
        let replicas = tablet.replicas.iter_mut();
        let mut left =
            Vec::from_iter(replicas.map(|one| (NodeShard::of(topology, *one).shards, one)));
        // The replicas whose shard counts divide the largest one share a number.
        while let Some(most) = left.iter().map(|(shards, _)| *shards).max() {
            let (group, rest): (Vec<_>, Vec<_>) = left
                .into_iter()
                .partition(|(shards, _)| most.is_multiple_of(*shards));
            left = rest;
            let mut sums = vec![Placed::default(); most as usize];
            for (shards, replica) in &group {
                let node = nodes.entry(replica.host);
                let node = node.or_insert_with(|| placed_on(state, replica.host, *shards));
                for (sum, placed) in sums.iter_mut().zip(node.iter().cycle()) {
                    sum.tokens += placed.tokens;
                    sum.replicas += placed.replicas;
                }
            }
            let numbers = ShardId::all(most).zip(sums.iter().zip(&uses));
            let best = numbers.min_by_key(|(_, (sum, uses))| (sum.tokens, **uses, sum.replicas));
            let number = best.map_or(ShardId(0), |(number, _)| number);
            if let Some(count) = uses.get_mut(number.index()) {
                *count += 1;
            }
            for (shards, replica) in group {
                replica.shard = ShardId(number.0 % shards);
                let node = nodes.get_mut(&replica.host);
                if let Some(placed) = node.and_then(|node| node.get_mut(replica.shard.index())) {
                    placed.tokens += width;
                    placed.replicas += 1;
                }
            }
        }
    }
}

/// Hands out the shards of a node so that their counts end up differing by one at most.
struct Quota {
    counts: Vec<usize>,
    /// The count that every shard reaches.
    least: usize,
    /// How many more shards may exceed that.
    extra: usize,
}

impl Quota {
    fn count(&self, shard: ShardId) -> usize {
        self.counts.get(shard.index()).copied().unwrap_or(0)
    }

    fn has_room(&self, shard: ShardId) -> bool {
        self.count(shard) < self.least + usize::from(self.extra > 0)
    }

    fn take(&mut self, shard: ShardId) -> ShardId {
        if let Some(count) = self.counts.get_mut(shard.index()) {
            self.extra -= usize::from(*count == self.least);
            *count += 1;
        }
        shard
    }
}

/// New shards for the replicas of a node that has started with so many `shards`, in counts that
/// differ by one at most. Each tablet comes with the shard that it gets if no aligned one has room.
/// The result does not depend on the shards that the replicas of `host` have now.
pub(crate) fn aligned_shards(
    topology: &Topology,
    (host, shards): (HostId, u32),
    tablets: &[(&Tablet, ShardId)],
) -> Vec<ShardId> {
    let mut quota = Quota {
        counts: vec![0; shards as usize],
        least: tablets.len() / shards as usize,
        extra: tablets.len() % shards as usize,
    };
    let starting_at =
        |first: ShardId| (0..shards).map(move |step| ShardId((first.0 + step) % shards));
    let mut aligned = Vec::with_capacity(tablets.len());
    for &(tablet, fallback) in tablets {
        let others = tablet.replicas.iter().filter(|one| one.host != host);
        let others = Vec::from_iter(others.map(|one| NodeShard::of(topology, *one)));
        let misaligned = |shard: ShardId| NodeShard { shard, shards }.misaligned_with(&others);
        let worst = ShardId::all(shards).map(misaligned).max().unwrap_or(0);
        let better = starting_at(fallback).filter(|shard| misaligned(*shard) < worst);
        let open = better.filter(|shard| quota.has_room(*shard));
        let best = open.min_by_key(|shard| (misaligned(*shard), quota.count(*shard)));
        aligned.push(best.map(|shard| quota.take(shard)));
    }
    let all = aligned.into_iter().zip(tablets);
    Vec::from_iter(all.map(|(aligned, &(_, fallback))| {
        aligned.unwrap_or_else(|| {
            let open = starting_at(fallback).find(|shard| quota.has_room(*shard));
            quota.take(open.unwrap_or(fallback))
        })
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_are_aligned_modulo_a_shard_count_that_divides_the_other() {
        let at = |shard, shards| NodeShard {
            shard: ShardId(shard),
            shards,
        };
        for (own, other, followed) in [
            (at(3, 8), at(5, 8), 5),
            (at(3, 4), at(6, 8), 2),
            (at(6, 8), at(3, 4), 7),
            (at(6, 8), at(0, 1), 6),
            (at(3, 8), at(5, 6), 3),
        ] {
            assert_eq!(own.following(other), ShardId(followed), "{own:?} {other:?}");
            assert_eq!(own.misaligned_with(&[other]), other.misaligned_with(&[own]));
            assert_eq!(at(followed, own.shards).misaligned_with(&[other]), 0);
        }
    }
}
