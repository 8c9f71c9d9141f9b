//! Moves between the shards of a node that [align](crate::alignment) the replicas of a tablet.
//!
//! They cannot go on for ever. Each lowers the number of misaligned pairs of replicas. None raises
//! the sums that the rules for hot shards and for full shards lower, which are the squares of what
//! the shards have above their limits. Those rules part replicas only when they lower their sums.
//! Small tables are judged without their bytes, but the rule for full shards never moves them.
//!
//! A member of a Raft group stops while it changes its shard. So a plan aligns one replica of a
//! strongly consistent tablet at most, and only if the others are up and form a majority.

use std::cell::Cell;
use std::collections::BTreeMap;

use cql_types::{HostId, ShardId, TableId};
use node_cluster::TabletReplica;

use super::planner::Planner;
use super::view::{TableView, TabletView};
use crate::alignment::{NodeShard, misaligned_pairs};
use crate::plan::Action;

/// The most replicas that change their shard on one node in a plan. Each can cost a flush.
pub(super) const NODE_MOVES_MAX: usize = 8;

/// So many tablets of a shard are tried for a swap.
const PARTNERS_MAX: usize = 16;

/// A search ends once it has tried so many moves and swaps, because no other rule runs meanwhile.
/// A tablet that cannot be aligned costs over 500 of them on nodes with 32 shards.
pub(super) const TRIES_MAX: usize = 500_000;

/// The result of one search for alignment.
#[derive(Debug, Default)]
pub struct AlignmentPlan {
    /// The moves between shards.
    pub actions: Vec<Action>,
    /// The position of the first misaligned tablet that the search has left out at its work limit.
    pub next: Option<usize>,
}

/// The state of one search.
#[derive(Default)]
struct Search<'v> {
    /// The misaligned tablets on each shard. Those of a small table are kept apart under its ID.
    partners: BTreeMap<(Option<TableId>, TabletReplica), Vec<TabletView<'v>>>,
    /// The number of moves and swaps that it has tried.
    tries: Cell<usize>,
}

impl Search<'_> {
    fn count_try(&self) {
        self.tries.update(|tries| tries + 1);
    }
}

fn small_table(view: TabletView<'_>) -> Option<TableId> {
    view.table.is_small.then_some(view.table.table.id)
}

fn has_raft_group(view: TabletView<'_>) -> bool {
    view.table.map.is_strongly_consistent()
}

/// Whether a tablet stays available while one of its replicas changes its shard.
fn can_spare_replica(planner: &Planner<'_>, view: TabletView<'_>) -> bool {
    planner.can_reassign(view) && (!has_raft_group(view) || view.replicas().len() >= 3)
}

/// The same replicas, with that of one node on another shard.
fn with_shard(replicas: &[TabletReplica], to: TabletReplica) -> Vec<TabletReplica> {
    let moved = |one: &TabletReplica| if one.host == to.host { to } else { *one };
    replicas.iter().map(moved).collect()
}

/// The shards between which a replica moves to be aligned with `goal`, unless it is already or its
/// node is not in service.
fn step_towards(
    planner: &Planner<'_>,
    replica: TabletReplica,
    goal: NodeShard,
) -> Option<(TabletReplica, TabletReplica)> {
    let (host, own) = (replica.host, NodeShard::of(planner.topology, replica));
    let [from, to] = [own.shard, own.following(goal)].map(|shard| TabletReplica { host, shard });
    let node = planner.topology.nodes.get(&host).filter(|_| from != to)?;
    (node.accepts_tablets() && !planner.is_down(host)).then_some((from, to))
}

/// The replicas of a tablet once one of them has moved to the shard `to` of its node. The others
/// follow where `may_follow` accepts their old and new shard, if that aligns more of them. Those of
/// a Raft group stay, and are left to [`align`].
pub(super) fn with_followers(
    planner: &Planner<'_>,
    view: TabletView<'_>,
    to: TabletReplica,
    may_follow: impl Fn((TabletReplica, TabletReplica)) -> bool,
) -> Vec<TabletReplica> {
    let topology = planner.topology;
    let (alone, goal) = (with_shard(view.replicas(), to), NodeShard::of(topology, to));
    if has_raft_group(view) {
        return alone;
    }
    let together = Vec::from_iter(alone.iter().map(|&replica| {
        let step = step_towards(planner, replica, goal).filter(|step| may_follow(*step));
        step.map_or(replica, |(_, new)| new)
    }));
    if misaligned_pairs(topology, &together) < misaligned_pairs(topology, &alone) {
        together
    } else {
        alone
    }
}

/// New shards for a tablet, and for the tablets that make room for it.
struct Exchange<'v> {
    replicas: Vec<TabletReplica>,
    partners: Vec<(TabletView<'v>, Vec<TabletReplica>)>,
    /// The node of each replica that moves.
    moves: Vec<HostId>,
}

/// Aligns the replicas of a tablet with `goal`, each by a move or else by a swap with a tablet that
/// loses no alignment. If one cannot follow, it stays, or with `needs_all` nothing is returned.
/// A tablet with a Raft group moves only the first of its replicas that can follow.
fn exchange<'v>(
    planner: &Planner<'_>,
    search: &Search<'v>,
    view: TabletView<'v>,
    goal: NodeShard,
    needs_all: bool,
) -> Option<Exchange<'v>> {
    let (topology, shards) = (planner.topology, planner.shards());
    let mut found = Exchange {
        replicas: view.replicas().to_vec(),
        partners: Vec::new(),
        moves: Vec::new(),
    };
    for replica in &mut found.replicas {
        search.count_try();
        let Some((from, to)) = step_towards(planner, *replica, goal) else {
            continue;
        };
        if !shards.tolerates(view, (from, to), None) {
            let is_free = |other: &TabletView<'v>| {
                let mut taken = found.partners.iter();
                planner.is_free(*other)
                    && !taken.any(|(one, _)| std::ptr::eq(one.tablet, other.tablet))
            };
            let others = search.partners.get(&(small_table(view), to));
            let others = others.into_iter().flatten();
            let swap = (others.copied().filter(is_free).take(PARTNERS_MAX))
                .inspect(|_| search.count_try())
                .filter(|other| shards.tolerates(view, (from, to), Some(*other)))
                .map(|other| (other, with_shard(other.replicas(), from)))
                .find(|(other, new)| {
                    misaligned_pairs(topology, new) <= misaligned_pairs(topology, other.replicas())
                });
            match swap {
                Some(swap) => found.partners.push(swap),
                None if needs_all => return None,
                None => continue,
            }
            found.moves.push(to.host);
        }
        found.moves.push(to.host);
        *replica = to;
        if has_raft_group(view) {
            break;
        }
    }
    Some(found)
}

/// The exchange that aligns a tablet best with the fewest moves, if one improves it at all.
fn best_exchange<'v>(
    planner: &Planner<'_>,
    search: &Search<'v>,
    view: TabletView<'v>,
) -> Option<Exchange<'v>> {
    let topology = planner.topology;
    let misaligned = |found: &Exchange<'v>| misaligned_pairs(topology, &found.replicas);
    let own = view.replicas().iter();
    let own = own.map(|replica| NodeShard::of(topology, *replica));
    let NodeShard { shard, shards } = own.clone().max_by_key(|one| one.shards)?;
    let before = misaligned_pairs(topology, view.replicas());
    let near = own.filter_map(|goal| exchange(planner, search, view, goal, false));
    let near = near.filter(|found| misaligned(found) < before);
    let near = near.min_by_key(|found| (misaligned(found), found.moves.len()));
    let left = near.as_ref().map_or(before, misaligned);
    if left == 0 || has_raft_group(view) {
        return near;
    }
    // All replicas may find room under a number that none of them has.
    let goals = (1..shards).map(|step| NodeShard {
        shard: ShardId((shard.0 + step) % shards),
        shards,
    });
    let mut far = goals.filter_map(|goal| exchange(planner, search, view, goal, true));
    far.find(|found| misaligned(found) < left).or(near)
}

/// Aligns some tablets. The plan must have no other actions, and no tablet may be in transition.
///
/// The search begins at the position `start` among the misaligned tablets. If it reaches
/// `tries_max`, it returns the position at which it has stopped.
pub(super) fn align<'v>(
    planner: &mut Planner<'_>,
    tables: &'v [TableView<'v>],
    start: usize,
    tries_max: usize,
) -> Option<usize> {
    let topology = planner.topology;
    let views = tables.iter().flat_map(TableView::tablets);
    let views = views.filter(|view| misaligned_pairs(topology, view.replicas()) > 0);
    let views = Vec::from_iter(views.filter(|view| can_spare_replica(planner, *view)));
    let mut search = Search::default();
    for &view in &views {
        for replica in view.replicas() {
            let key = (small_table(view), planner.usage.running(*replica));
            search.partners.entry(key).or_default().push(view);
        }
    }
    let mut moves: BTreeMap<HostId, usize> = BTreeMap::new();
    for (position, view) in views.into_iter().enumerate().skip(start) {
        if search.tries.get() >= tries_max {
            return Some(position);
        }
        // A swap takes two moves.
        let is_busy = |one: &TabletReplica| {
            let count = moves.get(&one.host);
            count.is_some_and(|count| count + 2 > NODE_MOVES_MAX)
        };
        if view.replicas().iter().any(is_busy) || !planner.is_free(view) {
            continue;
        }
        if view.table.is_small {
            planner.count_replicas(view.table);
        }
        let Some(found) = best_exchange(planner, &search, view) else {
            continue;
        };
        if found.partners.len() >= planner.actions_left() {
            break;
        }
        for host in found.moves {
            *moves.entry(host).or_default() += 1;
        }
        planner.reassign(
            view,
            found.replicas,
            "its replicas have different shard numbers",
        );
        for (partner, replicas) in found.partners {
            planner.reassign(partner, replicas, "it makes room to align another tablet");
        }
    }
    None
}
