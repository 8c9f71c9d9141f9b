//! Sending tablets home, relieving nodes, and evening out shards.
//!
//! These rules cannot undo each other for ever. Going home lifts no node above [`HOME_LIMIT`]. Relief lowers a node that is
//! above [`RELIEF_LIMIT`], and lifts no other one as high as that was. The other moves home do not depend on load, and relief
//! never reverts them. A tablet that need not move goes only to a shard that has room for its requests.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use cql_types::{HostId, ShardId};
use node_cluster::{ClusterNode, TabletReplica};
use node_env::injected_bug;

use super::align::with_followers;
use super::homes::has_replica;
use super::planner::Planner;
use super::rules::rack_gain;
use super::view::{TableView, TabletView};
use crate::alignment::misaligned_pairs;

/// A tablet goes home while that leaves the node within this multiple of the mean utilisation.
const HOME_LIMIT: f64 = 1.05;

/// A node or shard above this multiple of the mean gives tablets away.
pub(super) const RELIEF_LIMIT: f64 = 1.10;

/// Of the tablets that could leave a full shard, so many of the largest are compared by alignment.
const CANDIDATES_MAX: usize = 16;

/// The mean utilisation of each data center.
pub(super) type Means<'a> = BTreeMap<&'a str, f64>;

/// What leaving nodes have counts too: it is about to arrive.
pub(super) fn means<'a>(planner: &Planner<'a>) -> Means<'a> {
    let mut sums: BTreeMap<&str, (f64, f64)> = BTreeMap::new();
    for (host, node) in planner.topology.present() {
        if let Some(usage) = planner.usage.node(host) {
            let (bytes, capacity) = sums.entry(&node.data_center).or_default();
            *bytes += usage.bytes as f64;
            *capacity += if node.accepts_tablets() && !planner.topology.is_out(host) {
                usage.capacity
            } else {
                0.0
            };
        }
    }
    sums.into_iter()
        .map(|(name, (bytes, capacity))| (name, bytes / capacity.max(1.0)))
        .collect()
}

pub(super) fn mean_at(means: &Means<'_>, node: &ClusterNode) -> f64 {
    means.get(node.data_center.as_str()).copied().unwrap_or(0.0)
}

/// Moves one replica of a tablet to its home.
pub(super) fn go_home(planner: &mut Planner<'_>, means: &Means<'_>, view: TabletView<'_>) {
    let (rules, replicas, home) = (view.rules(), view.replicas(), view.home());
    let hosts = || replicas.iter().map(|replica| replica.host);
    // Only SimpleStrategy lets a tablet have more or fewer replicas in a data center than its home has.
    let surplus = |node: &ClusterNode| {
        let is_there = |host: &HostId| {
            rules
                .staying(*host)
                .is_some_and(|other| other.data_center == node.data_center)
        };
        hosts()
            .filter(is_there)
            .count()
            .cmp(&home.iter().copied().filter(is_there).count())
    };
    let (mut moves, mut blocked) = (Vec::new(), Vec::new());
    for from in hosts().filter(|host| !home.contains(host)) {
        let Some((source, domain)) = rules.staying(from).zip(rules.domain_of(from)) else {
            continue;
        };
        let racks = rules.racks(domain, replicas, Some(from));
        for &to in home.iter().filter(|host| !has_replica(replicas, **host)) {
            let Some(target) = rules.staying(to).filter(|node| domain.covers(node)) else {
                continue;
            };
            let gain = rack_gain(&racks, source, target);
            let is_due = if source.data_center == target.data_center {
                let fits = planner.usage.utilisation(to, view.bytes as f64)
                    <= HOME_LIMIT * mean_at(means, target);
                let is_cool = planner.rates.fits_on_node(view, to)
                    || view.table.keyspace.keyspace.uses_vnodes()
                    || injected_bug!(planner.input.state.local.bugs, GoHomeToHotShard);
                gain > 0 || (gain == 0 && is_cool && (fits || view.table.stays_home()))
            } else {
                surplus(source).is_gt() && surplus(target).is_lt()
            };
            if is_due && planner.obstacle(to, view.bytes).is_none() {
                moves.push((gain, planner.usage.utilisation(from, 0.0), from, to));
            } else if is_due && !planner.topology.is_out(to) {
                blocked.push(to);
            }
        }
    }
    match moves
        .into_iter()
        .max_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)))
    {
        Some((.., from, to)) => {
            planner.begin(view, Some(from), Some(to), |planner| {
                format!("the ring places it on node {}", planner.name(to))
            });
        }
        None => planner.wait_for_receivers(&blocked),
    }
}

/// The free tablets of some tables on each of some nodes.
fn tablets_on<'v>(
    planner: &Planner<'_>,
    tables: impl Iterator<Item = &'v TableView<'v>>,
    hosts: impl Iterator<Item = HostId>,
) -> BTreeMap<HostId, Vec<TabletView<'v>>> {
    let mut found = BTreeMap::from_iter(hosts.map(|host| (host, Vec::new())));
    if found.is_empty() {
        return found;
    }
    for view in tables
        .flat_map(TableView::tablets)
        .filter(|view| view.bytes > 0 && planner.is_free(*view))
    {
        for replica in view.replicas() {
            if let Some(views) = found.get_mut(&replica.host) {
                views.push(view);
            }
        }
    }
    found
}

/// Moves tablets off the nodes that are far above the mean, the worst first.
pub(super) fn relieve<'v>(
    planner: &mut Planner<'_>,
    means: &Means<'_>,
    tables: &'v [TableView<'v>],
) {
    let usable = planner
        .topology
        .present()
        .filter(|(_, node)| node.accepts_tablets());
    let ratios = usable.map(|(host, node)| {
        (
            planner.usage.utilisation(host, 0.0) / mean_at(means, node),
            host,
            node,
        )
    });
    let mut sources = Vec::from_iter(ratios.filter(|(ratio, ..)| *ratio > RELIEF_LIMIT));
    sources.sort_by(|a, b| b.0.total_cmp(&a.0));
    let movable = tables
        .iter()
        .filter(|table| !table.stays_home() && !table.keyspace.is_changing);
    let mut tablets = tablets_on(planner, movable, sources.iter().map(|(_, host, _)| *host));
    for (_, host, node) in sources {
        let mut views = tablets.remove(&host).unwrap_or_default();
        views.sort_by_key(|view| Reverse(view.bytes));
        let (at_home, away): (Vec<TabletView<'_>>, Vec<_>) = views
            .into_iter()
            .partition(|view| view.home().contains(&host));
        let mean = mean_at(means, node);
        for views in [away, at_home] {
            let misaligned = relieve_node(planner, (host, node), mean, &views, true);
            relieve_node(planner, (host, node), mean, &misaligned, false);
        }
    }
}

/// With `needs_alignment`, returns the tablets that would arrive misaligned instead of moving them.
fn relieve_node<'v>(
    planner: &mut Planner<'_>,
    (from, source): (HostId, &ClusterNode),
    mean: f64,
    views: &[TabletView<'v>],
    needs_alignment: bool,
) -> Vec<TabletView<'v>> {
    let topology = planner.topology;
    let is_target =
        |node: &ClusterNode| node.accepts_tablets() && node.data_center == source.data_center;
    let by_utilisation = |planner: &Planner<'_>| {
        let targets = topology.present().filter(|(_, node)| is_target(node));
        let mut targets = Vec::from_iter(
            targets.map(|(host, node)| (planner.usage.utilisation(host, 0.0), host, node)),
        );
        targets.sort_by(|a, b| a.0.total_cmp(&b.0));
        targets
    };
    let (mut targets, mut misaligned) = (by_utilisation(planner), Vec::new());
    for &view in views {
        let utilisation = planner.usage.utilisation(from, 0.0);
        if utilisation <= RELIEF_LIMIT * mean || !planner.can_begin() {
            break;
        }
        let Some(domain) = view
            .rules()
            .domain_of(from)
            .filter(|_| planner.is_free(view))
        else {
            continue;
        };
        let (replicas, bytes) = (view.replicas(), view.bytes as f64);
        let racks = view.rules().racks(domain, replicas, Some(from));
        let limit = planner
            .usage
            .utilisation(from, -bytes)
            .max(HOME_LIMIT * mean);
        let home = view
            .home()
            .iter()
            .filter_map(|host| Some((*host, topology.nodes.get(host)?)));
        let others = targets
            .iter()
            .take_while(|(utilisation, ..)| *utilisation < limit);
        let mut candidates = home
            .filter(|(_, node)| is_target(node))
            .chain(others.map(|(_, host, node)| (*host, *node)));
        let found = candidates.find(|(to, target)| {
            rack_gain(&racks, source, target) >= 0
                && !has_replica(replicas, *to)
                && planner.usage.utilisation(*to, bytes) <= limit
                && planner.obstacle(*to, view.bytes).is_none()
                && planner.rates.fits_on_node(view, *to)
        });
        let reason = |planner: &Planner<'_>| {
            format!(
                "node {} is {:.0} % above the mean utilisation",
                planner.name(from),
                (utilisation / mean - 1.0) * 100.0
            )
        };
        let Some((to, _)) = found else {
            continue;
        };
        // A tablet whose streams are busy waits anyway, so its shard is not worth choosing yet.
        let own = replicas.iter().find(|one| one.host == from);
        let can_send = planner.usage.can_send(own.copied().as_slice(), view.bytes);
        if needs_alignment && can_send && !planner.shards().arrives_aligned(view, from, to) {
            misaligned.push(view);
        } else if planner.begin(view, Some(from), Some(to), reason) {
            targets = by_utilisation(planner);
        }
    }
    misaligned
}

type ShardBytes = (u64, ShardId);

/// The shards of a node that are far above its mean, the fullest first, and its emptiest shard; each with its bytes.
fn uneven_shards(planner: &Planner<'_>, host: HostId) -> Option<(Vec<ShardBytes>, ShardBytes)> {
    let node = planner.usage.node(host)?;
    let limit = RELIEF_LIMIT * node.shard_mean();
    let shards = node
        .shards
        .iter()
        .map(|shard| shard.bytes)
        .zip((0..).map(ShardId));
    let mut full = Vec::from_iter(shards.clone().filter(|(bytes, _)| *bytes as f64 > limit));
    full.sort_by_key(|shard| Reverse(*shard));
    (!full.is_empty()).then_some(full).zip(shards.min())
}

/// The tablet whose move to a shard does the most for alignment, the first among equals; with its
/// new replicas.
fn best_aligned<'v>(
    planner: &Planner<'_>,
    views: impl Iterator<Item = TabletView<'v>>,
    to: TabletReplica,
) -> Option<(TabletView<'v>, Vec<TabletReplica>)> {
    let shards = planner.shards();
    let moves = views.take(CANDIDATES_MAX).map(|view| {
        let replicas = with_followers(planner, view, to, |step| shards.tolerates(view, step, None));
        (view, replicas)
    });
    moves.min_by_key(|(view, replicas)| {
        let before = misaligned_pairs(planner.topology, view.replicas());
        misaligned_pairs(planner.topology, replicas).cast_signed() - before.cast_signed()
    })
}

/// Moves tablets between the shards of each node.
pub(super) fn even_out_shards<'v>(planner: &mut Planner<'_>, tables: &'v [TableView<'v>]) {
    let usable = planner
        .topology
        .present()
        .filter(|(_, node)| node.accepts_tablets());
    let hosts = usable
        .map(|(host, _)| host)
        .filter(|host| !planner.input.down.contains(host));
    let hosts = hosts.filter(|host| uneven_shards(planner, *host).is_some());
    let movable = tables.iter().filter(|table| !table.is_small);
    for (host, mut views) in tablets_on(planner, movable, hosts) {
        views.retain(|view| planner.can_reassign(*view));
        views.sort_by_key(|view| view.bytes);
        let mut on_shard: BTreeMap<ShardId, Vec<TabletView<'_>>> = BTreeMap::new();
        for view in views {
            for replica in view
                .replicas()
                .iter()
                .filter(|replica| replica.host == host)
            {
                on_shard
                    .entry(planner.usage.shard_of(*replica))
                    .or_default()
                    .push(view);
            }
        }
        while planner.can_act()
            && let Some((full, (least, shard))) = uneven_shards(planner, host)
        {
            // A larger tablet would do little more than swap the two shards.
            let found = full.into_iter().find_map(|(bytes, from)| {
                let views = on_shard.get(&from)?.iter().rev().copied();
                let to = TabletReplica { host, shard };
                let views = views.filter(|view| planner.rates.fits(*view, to));
                let fitting = views
                    .filter(|view| view.bytes <= (bytes - least) / 3 * 2 && planner.is_free(*view));
                Some((from, best_aligned(planner, fitting, to)?))
            });
            let Some((from, (view, replicas))) = found else {
                break;
            };
            let reason = format!(
                "shard {} of node {} has more than its share",
                from.0,
                planner.name(host)
            );
            planner.reassign(view, replicas, &reason);
        }
    }
}
