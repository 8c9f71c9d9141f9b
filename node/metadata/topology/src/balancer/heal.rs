//! Self-healing: rebuilding the replicas of nodes that are marked out.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use cql_types::HostId;
use node_cluster::{ClusterNode, NodeLoad, load_profiles};
use node_env::injected_bug;

use super::load::{BalancerInput, table_sizes};
use super::planner::Planner;
use super::view::{TableView, TabletView, keyspace_views, table_views};
use crate::healing::{is_in_maintenance, suspension};

/// A receiver keeps one part in so many of its capacity free. Nobody has asked for the rebuild, so
/// it must not be what fills the disk.
const FREE_PARTS: u64 = 10;

/// Why the replica of a node that is marked out is not rebuilt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Blocker {
    /// The live replicas may lack writes that a quorum has acknowledged.
    NoMajority,
    /// Another replica is down, and not marked out yet.
    OtherReplicaDown,
    /// Every live node that could have the tablet has it already.
    NoFreeNode,
    /// The tablet would be in fewer racks.
    Racks,
    /// The nodes that could take it are too full.
    DiskSpace,
}

impl fmt::Display for Blocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoMajority => {
                "too few other replicas are live to have all that a quorum has acknowledged"
            }
            Self::OtherReplicaDown => "another replica is down too",
            Self::NoFreeNode => "no other live node is free to take them",
            Self::Racks => "every free node is in the rack of another replica",
            Self::DiskSpace => "the free nodes would have less than 10 % of their disk space left",
        })
    }
}

/// The tablets that have a replica on one of some nodes, each with the first such node.
fn tablets_on<'v>(
    tables: &'v [TableView<'v>],
    hosts: &BTreeSet<HostId>,
) -> Vec<(TabletView<'v>, HostId)> {
    let is_concerned = |table: &&TableView<'_>| hosts.iter().any(|host| table.map.has_host(*host));
    let views = tables.iter().filter(is_concerned);
    Vec::from_iter(views.flat_map(TableView::tablets).filter_map(|view| {
        let mut replicas = view.tablet.replicas.iter();
        Some((view, replicas.find(|one| hosts.contains(&one.host))?.host))
    }))
}

/// Begins to rebuild the replicas of the nodes that are marked out and still down.
pub(super) fn heal<'v>(planner: &mut Planner<'_>, tables: &'v [TableView<'v>]) {
    let (state, down, topology) = (planner.input.state, planner.input.down, planner.topology);
    let lost = BTreeSet::from_iter(topology.healing.out.keys().copied().filter(|host| {
        topology.is_out(*host) && down.contains(host) && !is_in_maintenance(state, *host)
    }));
    if lost.is_empty() || !topology.healing.is_enabled || !planner.can_begin() {
        return;
    }
    let tablets = tablets_on(tables, &lost);
    if tablets.is_empty() || suspension(state, down).is_some() {
        return;
    }
    planner.is_healing = true;
    for (view, from) in tablets {
        if planner.can_begin()
            && planner.is_free(view)
            && let Ok(to) = receiver(planner, view, from, usize::MAX)
        {
            planner.claim(view);
            planner.begin(view, Some(from), Some(to), |planner| {
                format!("self-healing: node {} is down", planner.name(from))
            });
        }
    }
    planner.is_healing = false;
}

/// The node that gets the replica: in a rack of its own if there is one, and the least utilised.
/// Only the first `choices` nodes that can take it are compared.
fn receiver(
    planner: &Planner<'_>,
    view: TabletView<'_>,
    from: HostId,
    choices: usize,
) -> Result<HostId, Blocker> {
    let (topology, bugs) = (planner.topology, planner.input.state.local.bugs);
    let replicas = view.replicas();
    if !view.tablet.keeps_quorums(replicas, topology) && !injected_bug!(bugs, HealWithoutMajority) {
        return Err(Blocker::NoMajority);
    }
    let others = replicas.iter().map(|one| one.host);
    let others = others.filter(|host| *host != from && !topology.is_excluded(*host));
    if (others.clone()).any(|host| planner.is_down(host) && !topology.is_out(host)) {
        return Err(Blocker::OtherReplicaDown);
    }
    // Racks count here under every strategy, because nobody has chosen to give one up.
    let is_rack_used = |node: &ClusterNode| {
        let mut nodes = others.clone().filter_map(|host| topology.nodes.get(&host));
        nodes.any(|other| other.data_center == node.data_center && other.rack == node.rack)
    };
    let domain = view.rules().domain_of(from).ok_or(Blocker::NoFreeNode)?;
    let free = domain.free(replicas);
    let mut live = free.filter(|(host, _)| !planner.is_down(*host)).peekable();
    if live.peek().is_none() {
        return Err(Blocker::NoFreeNode);
    }
    let was_shared = topology.nodes.get(&from).is_some_and(is_rack_used);
    let may_share = was_shared || injected_bug!(bugs, HealIntoUsedRack);
    let mut candidates = live
        .map(|(host, node)| (is_rack_used(node), host))
        .filter(|(is_shared, _)| may_share || !*is_shared)
        .peekable();
    if candidates.peek().is_none() {
        return Err(Blocker::Racks);
    }
    let has_space = |host: HostId| {
        let load = planner.input.loads.get(&host);
        let headroom = load.map_or(0, NodeLoad::capacity_bytes) / FREE_PARTS;
        let bytes = view.bytes.saturating_add(headroom);
        planner.usage.can_store(host, bytes)
    };
    let utilisation = |host| planner.usage.utilisation(host, view.bytes as f64);
    // The tablets of a small table change no utilisation, so all would queue for the same node.
    let streams = |host: HostId| -> u32 {
        let node = planner.usage.node(host).filter(|_| view.table.is_small);
        node.map_or(0, |node| node.shards.iter().map(|one| one.slots_in).sum())
    };
    let ready = candidates.filter(|(_, host)| has_space(*host));
    let best = ready.take(choices).min_by(|a, b| {
        let by_load = utilisation(a.1).total_cmp(&utilisation(b.1));
        (a.0, streams(a.1)).cmp(&(b.0, streams(b.1))).then(by_load)
    });
    best.map(|(_, host)| host).ok_or(Blocker::DiskSpace)
}

/// How many replicas the nodes that are marked out still have, by what keeps them from being
/// rebuilt; `None` stands for those that only wait for their turn.
#[must_use]
pub fn unhealed_replicas(input: &BalancerInput<'_>) -> BTreeMap<(HostId, Option<Blocker>), usize> {
    let (state, mut counts) = (input.state, BTreeMap::new());
    let has_replicas = |host: HostId| state.user_tablets().any(|(_, map)| map.has_host(host));
    let out = state.topology.healing.out.keys().copied();
    let out =
        BTreeSet::from_iter(out.filter(|host| state.topology.is_out(*host) && has_replicas(*host)));
    if out.is_empty() {
        return counts;
    }
    let keyspaces = keyspace_views(state);
    let profiles = load_profiles(&state.system_cache);
    let (sizes, target_bytes) = (table_sizes(input), input.target_tablet_bytes);
    let tables = table_views(state, &keyspaces, &sizes, &profiles, target_bytes);
    let planner = Planner::new(*input, &tables);
    for (view, _) in tablets_on(&tables, &out) {
        let hosts = view.tablet.replicas.iter().map(|one| one.host);
        for host in hosts.filter(|host| out.contains(host)) {
            // Every node asks this of every lost replica, and any receiver answers it.
            let found = planner
                .is_free(view)
                .then(|| receiver(&planner, view, host, 1));
            *counts
                .entry((host, found.and_then(Result::err)))
                .or_insert(0) += 1;
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use cql_types::{Seconds, TableId};

    use super::*;
    use crate::balancer::model::{GIB, HOT_REQUESTS, Model, host, hosts};
    use crate::healing::Suspension;
    use crate::plan::{Action, TabletChange};

    /// A settled cluster with self-healing, and a table of 30 GiB.
    fn cluster(places: &str, factors: &str) -> (Model, TableId) {
        let mut model = Model::new(places, 4);
        model.topology().healing.is_enabled = true;
        model.keyspace("k", factors, None);
        let table = model.table("k", "t", 30 * GIB);
        model.settle();
        (model, table)
    }

    fn lose(model: &mut Model, number: u8) {
        model.down.insert(host(number));
        let out = &mut model.topology().healing.out;
        out.insert(host(number), Seconds(0));
    }

    /// Settles, and returns what keeps the replicas that are left.
    fn blockers(model: &mut Model) -> BTreeSet<Option<Blocker>> {
        model.settle();
        let counts = unhealed_replicas(&BalancerInput {
            state: &model.state,
            loads: &model.loads,
            down: &model.down,
            target_tablet_bytes: model.target_tablet_bytes,
            hot_requests: HOT_REQUESTS,
        });
        counts.into_keys().map(|(_, blocker)| blocker).collect()
    }

    #[test]
    fn one_loss_after_another_is_healed_whatever_their_racks() {
        let (mut model, table) = cluster("a/1 a/2 a/3 a/4 a/5", "a=3");
        for number in [1, 2] {
            lose(&mut model, number);
            assert_eq!(blockers(&mut model), [].into());
        }
        for tablet in model.map(table).tablets() {
            assert_eq!(hosts(&tablet.replicas), [3, 4, 5].map(host).into());
        }
        assert_eq!(model.plan().waiting, Vec::<String>::new());
    }

    #[test]
    fn a_replica_stays_in_its_rack_or_is_not_rebuilt() {
        let (mut model, table) = cluster("a/1 a/2 a/3 a/1 a/2 a/3", "a=3");
        lose(&mut model, 1);
        assert_eq!(blockers(&mut model), [].into());
        let mut tablets = model.map(table).tablets().iter();
        assert!(tablets.all(|tablet| hosts(&tablet.replicas).contains(&host(4))));
        lose(&mut model, 4);
        assert_eq!(blockers(&mut model), [Some(Blocker::Racks)].into());
    }

    #[test]
    fn the_replicas_of_an_empty_table_are_rebuilt_on_many_nodes() {
        let mut model = Model::new("a/1 a/2 a/3 a/4 a/5 a/6 a/7 a/8", 4);
        model.topology().healing.is_enabled = true;
        model.keyspace("k", "a=3", None);
        model.table("k", "t", 0);
        model.settle();
        lose(&mut model, 1);
        let mut receivers = BTreeSet::new();
        for action in model.plan().actions {
            if let TabletChange::Transition(change) = action.change {
                receivers.extend(&hosts(&change.to) - &hosts(&change.from));
            }
        }
        assert!(receivers.len() > 3, "{receivers:?}");
    }

    #[test]
    fn what_keeps_a_replica_is_named() {
        let five = "a/1 a/1 a/1 a/1 a/1";
        for (places, factors, blocker) in [
            (five, "a=2", Blocker::NoMajority),
            ("a/1 a/1 a/1", "a=3", Blocker::NoFreeNode),
            // Its one replica is a LOCAL_QUORUM.
            ("a/1 a/1 b/1 b/1 b/1", "a=1 b=3", Blocker::NoMajority),
        ] {
            let (mut model, _) = cluster(places, factors);
            lose(&mut model, 1);
            assert_eq!(blockers(&mut model), [Some(blocker)].into(), "{factors}");
        }
        let (mut model, _) = cluster(five, "a=3");
        for load in model.loads.values_mut() {
            (load.used_bytes, load.available_bytes) = (924 * GIB, 100 * GIB);
        }
        lose(&mut model, 1);
        assert_eq!(blockers(&mut model), [Some(Blocker::DiskSpace)].into());
    }

    #[test]
    fn nothing_is_rebuilt_during_a_maintenance_a_suspension_or_without_the_option() {
        let stays = |change: &dyn Fn(&mut Model)| {
            let (mut model, table) = cluster("a/1 a/2 a/3 a/4 a/5", "a=3");
            lose(&mut model, 1);
            change(&mut model);
            let is_healing = |action: &Action| action.reason.starts_with("self-healing");
            !model.settle().iter().any(is_healing) && model.map(table).has_host(host(1))
        };
        assert!(!stays(&|_| {}));
        assert!(stays(&|model| model.topology().healing.is_enabled = false));
        assert!(stays(&|model| model.down.clear()));
        assert!(stays(&|model| model.down.extend([host(2)])));
        assert!(stays(&|model| {
            let maintenance = &mut model.topology().healing.maintenance;
            maintenance.extend([(host(1), Seconds::MAX)]);
        }));
    }

    #[test]
    fn large_failures_suspend_it() {
        let down = |numbers: &[u8]| BTreeSet::from_iter(numbers.iter().copied().map(host));
        let (model, _) = cluster("a/1 a/1 a/1 a/2 a/3 a/4", "a=3");
        assert_eq!(suspension(&model.state, &down(&[1, 2])), None);
        assert_eq!(
            suspension(&model.state, &down(&[1, 2, 3])),
            Some(Suspension::TooManyNodes { down: 3, up: 3 })
        );
        let racks = ["a/1", "a/2"].map(str::to_owned).into();
        assert_eq!(
            suspension(&model.state, &down(&[1, 4])),
            Some(Suspension::SeveralRacks(racks))
        );
    }
}
