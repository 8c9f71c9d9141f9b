//! How many tablets a new table gets, on which nodes, and the warnings for its client.
//!
//! Tablets begin at their home on the ring. Until all nodes can move tablets the ring is not used: a replica on a lost node is
//! then missing for ever, and a node that is left out never gets one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cql_schema::{Diff, Keyspace, Replication, Table};
use cql_types::{HostId, ShardId, TableId, Token, length_u32};
use node_cluster::{
    ClusterFeature, ClusterNode, ClusterState, Ring, Tablet, TabletMap, TabletReplica, Topology,
    even_last_tokens,
};
use system_tables::types::NodeState;

use crate::alignment::align_new_tablets;
use crate::balancer::counts::{Counts, TABLETS_MIN, table_tablets_max};
use crate::balancer::homes::{Homes, has_replica, ring_cuts};
use crate::balancer::rules::{Rules, goal_of};
use crate::balancer::small::{SMALL_CUTS_MAX, home_token, scatter};
use crate::placement::{
    PlacementError, PlacementNode, assign_shards, default_tablet_count, exclude_if_spare,
    place_tablets,
};

/// The most bytes that a tablet with one replica takes in a commit log frame, as Raft entry and as rows.
pub const TABLET_BYTES: usize = 160;

/// The tablet size by which `expected_data_size_in_gb` counts at first; the balancer goes by the configured one.
const TARGET_TABLET_BYTES: u64 = 5 << 30;

/// A node that is down for so long is not merely restarting; it also loses its vote then.
const LONG_DOWN: Duration = Duration::from_secs(10);

/// What each further replica adds to [`TABLET_BYTES`].
const REPLICA_BYTES: usize = 80;

/// What the placement of a table depends on, beside the state.
#[derive(Debug)]
pub struct PlacementLimits<'a> {
    /// For how long nodes have been down.
    pub downtimes: &'a BTreeMap<HostId, Duration>,
    /// The bytes that its tablets may take if the keyspace asks for more than usual.
    pub bytes_max: usize,
}

/// The tablets of a new table of a keyspace.
///
/// # Errors
/// The strategy has no tablets, or tablets cannot move yet and there are too few nodes for the replicas of the keyspace.
pub fn tablets_for_new_table(
    state: &ClusterState,
    keyspace: &Keyspace,
    table: &Table,
    limits: &PlacementLimits<'_>,
    warnings: &mut Vec<String>,
) -> Result<TabletMap, PlacementError> {
    let topology = &*state.topology;
    let rules = Rules::new(topology, keyspace, goal_of(topology, keyspace));
    if !state.feature_enabled(ClusterFeature::TabletMigration) || rules.anywhere.nodes.is_empty() {
        return fixed_tablets(state, keyspace, limits, warnings);
    }
    let has_tablets = !matches!(
        keyspace.replication,
        Replication::Local | Replication::Everywhere
    );
    if !has_tablets && rules.anywhere.nodes.len() > 1 {
        return Err(PlacementError::NoTablets);
    }
    warnings.extend(missing_replicas_warning(keyspace, &rules));
    let mut nodes = Vec::from_iter(
        rules
            .anywhere
            .nodes
            .iter()
            .map(|(host, node)| placement_node(*host, node)),
    );
    let (mut avoided, mut needed) = (Vec::new(), Vec::from_iter(limits.downtimes.keys().copied()));
    if !keyspace.uses_vnodes() {
        // The balancer gives them their share when they return, so no tablet need begin on dead nodes alone.
        let down = nodes
            .iter()
            .filter(|node| limits.downtimes.contains_key(&node.host));
        let votes = down.count() << u8::from(table.is_strongly_consistent);
        let timeout = if votes >= rules.reachable() {
            Duration::ZERO
        } else {
            LONG_DOWN
        };
        let replication = reachable_replication(&rules);
        (avoided, needed) = avoid_down_nodes(&mut nodes, &replication, limits.downtimes, timeout);
    }
    let ring = ring_without(topology, &avoided);
    let homes = Homes::new(&ring, &rules.replication);
    let counts = Counts::new(keyspace, &rules, homes.cuts().len()).of_small_table();
    // The rows of a Raft group take as much as the replicas.
    let fitting = fitting_tablets(limits.bytes_max, rules.reachable())
        >> u8::from(table.is_strongly_consistent);
    let count = even_count(keyspace, table, counts, fitting, warnings);
    let has_few = !keyspace.uses_vnodes() && homes.cuts().len() > SMALL_CUTS_MAX;
    let cuts = if keyspace.uses_vnodes() {
        ring_cuts(&ring)
    } else if has_few {
        Vec::new()
    } else {
        homes.cuts().to_vec()
    };
    let mut ends = BTreeSet::from_iter(even_last_tokens(count));
    let all = ends.len() + cuts.len();
    let is_sane = state.tablets.count() + all <= counts.cluster_max();
    if all <= fitting && (is_sane || keyspace.uses_vnodes()) {
        ends.extend(cuts);
    }
    let mut tablets = tablets_ending_at(ends, |first, last| {
        let token = if has_few {
            home_token(table.id, count, first, last)
        } else {
            homes.largest_part(first, last).0
        };
        ring.replicas(&rules.replication, token)
    });
    assign_shards(&mut tablets, &nodes);
    if has_few {
        rotate_shards(&mut tablets, topology, table.id);
    }
    align_new_tablets(state, &mut tablets);
    warnings.extend(topology.format_addresses(avoided).map(|nodes| {
        format!("the table has no replicas on nodes that are down ({nodes}); they get their share when they return")
    }));
    needed.retain(|host| {
        tablets
            .iter()
            .any(|tablet| has_replica(&tablet.replicas, *host))
    });
    warnings.extend(topology.format_addresses(needed).map(|nodes| {
        format!(
            "the table has replicas on nodes that are down ({nodes}), so ALL and TRUNCATE fail until they are back, \
             replaced or removed"
        )
    }));
    Ok(TabletMap::new(tablets)?)
}

/// The tablets with these last tokens, each on the nodes that `hosts_of` gives for its tokens.
fn tablets_ending_at(
    ends: BTreeSet<Token>,
    hosts_of: impl Fn(Token, Token) -> Vec<HostId>,
) -> Vec<Tablet> {
    let mut first = Token::MIN;
    Vec::from_iter(ends.into_iter().map(|last_token| {
        let hosts = hosts_of(first, last_token).into_iter();
        first = last_token.next().unwrap_or(last_token);
        Tablet {
            last_token,
            replicas: hosts
                .map(|host| TabletReplica {
                    host,
                    shard: ShardId(0),
                })
                .collect(),
            transition: None,
            raft_group: None,
        }
    }))
}

/// A node that gets few tablets of each table would otherwise keep them all on its first shards.
fn rotate_shards(tablets: &mut [Tablet], topology: &Topology, table: TableId) {
    for replica in tablets.iter_mut().flat_map(|tablet| &mut tablet.replicas) {
        let node = topology.nodes.get(&replica.host);
        let shards = node.map_or(1, |node| node.shards.max(1));
        let offset = scatter(table, replica.host.0.as_u64_pair().0) % u64::from(shards);
        let shard = (offset + u64::from(replica.shard.0)) % u64::from(shards);
        replica.shard = ShardId(u32::try_from(shard).unwrap_or(0));
    }
}

/// The warning for a table whose `min_tablet_count` is more than this cluster gives it.
#[must_use]
pub fn tablet_count_warning(topology: &Topology, table: &Table) -> Option<String> {
    let max = table_tablets_max(topology);
    let asked = table.options.tablets.min_count;
    let asked = asked.filter(|asked| *asked > max)?;
    Some(format!(
        "the table asks for {asked} tablets, and gets at most {max} until more nodes join: every node keeps all of them in memory"
    ))
}

fn missing_replicas_warning(keyspace: &Keyspace, rules: &Rules<'_>) -> Option<String> {
    let lacking = rules
        .domains
        .iter()
        .find(|domain| domain.reachable() < domain.factor)?;
    let (count, factor) = (
        rules.reachable(),
        rules
            .domains
            .iter()
            .map(|domain| domain.factor)
            .sum::<usize>(),
    );
    let (plural, name) = (if count == 1 { "" } else { "s" }, &keyspace.name);
    Some(
        if rules.domains.iter().all(|domain| domain.nodes.is_empty()) {
            format!(
                "no data center of keyspace {name} has a node, so the table has 1 replica elsewhere; its replicas are added when \
             nodes join {}",
                lacking.place()
            )
        } else {
            format!(
                "the table has {count} replica{plural}, and keyspace {name} asks for {factor}: the others are added when nodes join {}",
                lacking.place()
            )
        },
    )
}

/// The replication with no factor above its nodes.
fn reachable_replication(rules: &Rules<'_>) -> Replication {
    match rules.replication {
        Replication::NetworkTopology { .. } => {
            let domains = rules.domains.iter();
            let factors = domains.filter_map(|domain| {
                Some((domain.data_center?.into(), length_u32(domain.reachable())))
            });
            Replication::NetworkTopology {
                per_dc: factors.collect(),
            }
        }
        Replication::Simple { .. } | Replication::Local | Replication::Everywhere => {
            Replication::Simple {
                rf: length_u32(rules.reachable()),
            }
        }
    }
}

/// Removes the spare nodes that are down for `timeout` or longer, the longest first. Returns those, and the other nodes that are down.
fn avoid_down_nodes(
    nodes: &mut Vec<PlacementNode>,
    replication: &Replication,
    downtimes: &BTreeMap<HostId, Duration>,
    timeout: Duration,
) -> (Vec<HostId>, Vec<HostId>) {
    let mut down = Vec::from_iter(downtimes.keys().copied());
    down.sort_by_key(|host| std::cmp::Reverse(downtimes.get(host)));
    down.into_iter().partition(|host| {
        downtimes.get(host) >= Some(&timeout) && exclude_if_spare(nodes, replication, *host)
    })
}

fn ring_without(topology: &Topology, hosts: &[HostId]) -> Ring {
    if hosts.is_empty() {
        return Ring::new(topology);
    }
    let mut topology = topology.clone();
    topology.nodes.retain(|host, _| !hosts.contains(host));
    Ring::new(&topology)
}

/// The minimum count of a table, as far as that fits.
fn even_count(
    keyspace: &Keyspace,
    table: &Table,
    counts: Counts,
    fitting: usize,
    warnings: &mut Vec<String>,
) -> u32 {
    let count = halved_to_fit(
        counts.minimum(table, TARGET_TABLET_BYTES),
        counts.default,
        fitting,
    );
    warnings.extend(initial_warning(keyspace, count));
    let requested = counts.requested(table, TARGET_TABLET_BYTES);
    if u64::from(count) < requested {
        let reason = if count < counts.max {
            "more do not fit in a Raft log entry or in the memory for tablets; the balancer splits them, to at most"
        } else {
            "every node keeps all tablets in memory, so in this cluster a table has at most"
        };
        warnings.push(format!(
            "the table has {count} tablets, and its options ask for {requested}: {reason} {}",
            counts.max
        ));
    }
    count
}

/// The tablets of a table that will never move.
fn fixed_tablets(
    state: &ClusterState,
    keyspace: &Keyspace,
    limits: &PlacementLimits<'_>,
    warnings: &mut Vec<String>,
) -> Result<TabletMap, PlacementError> {
    let (mut nodes, factor) = (placement_nodes(state), factor(&keyspace.replication));
    let mut replication = &keyspace.replication;
    if nodes.is_empty() {
        let local = &state.local;
        nodes.push(PlacementNode {
            host: local.host_id,
            shards: local.shards,
            data_center: local.data_center.clone(),
            rack: local.rack.clone(),
        });
        replication = &Replication::Simple { rf: 1 };
        warnings.extend((factor > 1).then(|| {
            format!(
                "the table has 1 replica, and keyspace {} asks for {factor}: it gets no more when nodes join, so QUORUM stays \
                 UNAVAILABLE until it is dropped and recreated",
                keyspace.name
            )
        }));
    }
    // An excluded node never returns, however shortly this node has seen it down.
    let mut downtimes = limits.downtimes.clone();
    let dead = state
        .topology
        .present()
        .filter(|(_, node)| node.is_excluded);
    downtimes.extend(dead.map(|(host, _)| (host, Duration::MAX)));
    let (excluded, mut needed) = avoid_down_nodes(&mut nodes, replication, &downtimes, LONG_DOWN);
    let default = default_tablet_count(&nodes, TABLETS_MIN);
    let initial = keyspace.tablets.and_then(|tablets| tablets.initial);
    let fitting = fitting_tablets(limits.bytes_max, factor as usize);
    let count = halved_to_fit(
        initial.map_or(default, u32::next_power_of_two),
        default,
        fitting,
    );
    warnings.extend(initial_warning(keyspace, count));
    let mut tablets = place_tablets(&nodes, replication, count)?
        .tablets()
        .to_vec();
    align_new_tablets(state, &mut tablets);
    let map = TabletMap::new(tablets)?;
    warnings.extend(state.topology.format_addresses(excluded).map(|nodes| {
        format!("the table has no replicas on nodes that are down ({nodes}), and will get none when they return")
    }));
    needed.retain(|host| {
        map.tablets()
            .iter()
            .any(|tablet| has_replica(&tablet.replicas, *host))
    });
    warnings.extend(state.topology.format_addresses(needed).map(|nodes| {
        format!(
            "the table has replicas on nodes that are down ({nodes}), so ALL and TRUNCATE fail until they are back; if they are \
             lost, add nodes to their racks and create the table anew"
        )
    }));
    Ok(map)
}

/// Rejects a new replication for keyspaces with tables, unless all nodes can move tablets.
///
/// # Errors
/// [`PlacementError::ReplicationChange`].
pub fn check_replication_change(
    state: &ClusterState,
    keyspaces: &[Diff<Keyspace>],
) -> Result<(), PlacementError> {
    let moves_tables = |diff: &Diff<Keyspace>| match diff {
        Diff::Updated { before, after } => {
            before.replication != after.replication && !before.tables.is_empty()
        }
        Diff::Created(_) | Diff::Dropped(_) => false,
    };
    if state.feature_enabled(ClusterFeature::TabletMigration)
        || placement_nodes(state).is_empty()
        || !keyspaces.iter().any(moves_tables)
    {
        return Ok(());
    }
    Err(PlacementError::ReplicationChange)
}

/// The nodes that own tablets; none if this one is alone. It then owns everything, and the other replicas that a keyspace
/// asks for have yet to join.
fn placement_nodes(state: &ClusterState) -> Vec<PlacementNode> {
    let nodes = state.topology.nodes.iter();
    let nodes = nodes.filter(|(_, node)| node.state == NodeState::Normal);
    let nodes = Vec::from_iter(nodes.map(|(host, node)| placement_node(*host, node)));
    if nodes.len() < 2 { Vec::new() } else { nodes }
}

fn placement_node(host: HostId, node: &ClusterNode) -> PlacementNode {
    PlacementNode {
        host,
        shards: node.shards,
        data_center: node.data_center.clone(),
        rack: node.rack.clone(),
    }
}

/// The replicas of each tablet, in all data centers.
fn factor(replication: &Replication) -> u32 {
    match replication {
        Replication::Local | Replication::Everywhere => 1,
        Replication::Simple { rf } => *rf,
        Replication::NetworkTopology { per_dc } => {
            per_dc.values().copied().fold(0, u32::saturating_add)
        }
    }
}

/// How many tablets with so many replicas fit in some bytes.
fn fitting_tablets(bytes: usize, replicas: usize) -> usize {
    bytes / (TABLET_BYTES + replicas.saturating_sub(1) * REPLICA_BYTES)
}

/// The default always fits.
fn halved_to_fit(mut count: u32, default: u32, fitting: usize) -> u32 {
    while count > default && count as usize > fitting {
        count /= 2;
    }
    count
}

fn initial_warning(keyspace: &Keyspace, count: u32) -> Option<String> {
    let initial = keyspace
        .tablets?
        .initial
        .filter(|initial| count < *initial)?;
    Some(format!(
        "the table has {count} tablets, and keyspace {} asks for {initial}: more do not fit in a Raft log entry or in \
         the memory for tablets",
        keyspace.name
    ))
}

#[cfg(test)]
mod tests {
    use cql_schema::KeyspaceKind;

    use super::*;
    use crate::balancer::model::{self, Model, replication};
    use crate::fixtures::{cluster, host};

    /// Places a table with two replicas while node 2 has been down for some time.
    fn place(normal: u64, downtime: Duration) -> (bool, Vec<String>) {
        let state = cluster(&Vec::from_iter(
            (1..=normal).map(|id| (id, NodeState::Normal)),
        ));
        let keyspace = Keyspace::new("k", KeyspaceKind::User, Replication::Simple { rf: 2 });
        let limits = PlacementLimits {
            downtimes: &[(host(2, 1), downtime)].into(),
            bytes_max: usize::MAX,
        };
        let mut warnings = Vec::new();
        let table = model::table("k", "t", &[]);
        let map = tablets_for_new_table(&state, &keyspace, &table, &limits, &mut warnings).unwrap();
        let mut replicas = map.tablets().iter().flat_map(|tablet| &tablet.replicas);
        (replicas.any(|replica| replica.host == host(2, 1)), warnings)
    }

    #[test]
    fn a_node_that_is_down_for_long_gets_no_replicas_unless_it_is_needed() {
        for (normal, downtime, has_replicas, warning) in [
            (
                3,
                LONG_DOWN,
                false,
                "has no replicas on nodes that are down",
            ),
            (
                3,
                LONG_DOWN / 2,
                true,
                "has replicas on nodes that are down",
            ),
            (2, LONG_DOWN, true, "has replicas on nodes that are down"),
            (1, LONG_DOWN, false, "has 1 replica"),
        ] {
            let (found, warnings) = place(normal, downtime);
            assert_eq!(found, has_replicas, "{normal} nodes, {downtime:?}");
            assert!(
                matches!(&warnings[..], [one] if one.contains(warning)),
                "{warnings:?}"
            );
        }
    }

    /// Places a table of keyspace `k` while node 2 is long down or up.
    fn place_on_ring(
        model: &Model,
        options: &[(&str, &str)],
        is_down: bool,
        bytes_max: usize,
    ) -> (TabletMap, String) {
        let limits = PlacementLimits {
            downtimes: &BTreeMap::from_iter(is_down.then_some((model::host(2), LONG_DOWN))),
            bytes_max,
        };
        let (keyspace, table) = (
            model.state.schema.keyspace("k").unwrap(),
            model::table("k", "t", options),
        );
        let mut warnings = Vec::new();
        let map = tablets_for_new_table(&model.state, keyspace, &table, &limits, &mut warnings);
        (map.unwrap(), warnings.join("\n"))
    }

    #[test]
    fn tablets_begin_at_home_and_on_all_shards() {
        for (places, factors, uses_vnodes, counts, warning) in [
            (
                "a/1",
                "3",
                false,
                16..=16,
                "has 1 replica, and keyspace k asks for 3: the others are added",
            ),
            ("a/1 a/1 a/1", "a=3", false, 16..=16, ""),
            ("a/1 a/1 a/1", "a=3", true, 28..=28, ""),
            ("a/1 a/2 a/1 a/2 a/1", "a=2", false, 17..=36, ""),
            (
                "a/1 a/1 a/1 b/1",
                "a=2 b=2 c=1",
                false,
                17..=32,
                "has 3 replicas, and keyspace k asks for 5",
            ),
        ] {
            let mut model = Model::new(places, 4);
            model.keyspace("k", factors, uses_vnodes.then_some(model::VNODES));
            let (map, warnings) = place_on_ring(&model, &[], false, usize::MAX);
            assert!(
                counts.contains(&map.tablets().len()),
                "{places}: {}",
                map.tablets().len()
            );
            assert!(
                warnings.contains(warning) && warnings.is_empty() == warning.is_empty(),
                "{warnings}"
            );
            assert!(model.is_at_home(&map, &replication(factors)), "{places}");
            let shards =
                BTreeSet::from_iter(map.tablets().iter().flat_map(|tablet| &tablet.replicas));
            assert_eq!(
                shards.len(),
                2 * model.state.topology.nodes.len(),
                "{places}"
            );
        }
    }

    #[test]
    fn a_table_has_replicas_even_if_its_data_centers_have_no_nodes() {
        let mut model = Model::new("a/1 a/1", 4);
        model.keyspace("k", "b=2", None);
        let (map, warnings) = place_on_ring(&model, &[], false, usize::MAX);
        assert!(
            map.tablets()
                .iter()
                .all(|tablet| tablet.replicas.len() == 1)
        );
        assert!(
            warnings.contains("when nodes join data center b"),
            "{warnings}"
        );
    }

    #[test]
    fn only_a_vnode_keyspace_keeps_a_spare_node_that_is_long_down() {
        for (tablets, is_used, warning) in [
            (None, false, "has no replicas on"),
            (Some(model::VNODES), true, "has replicas on"),
        ] {
            let mut model = Model::new("a/1 a/1 a/1 b/1", 4);
            model.keyspace("k", "a=2 b=3", tablets);
            let (map, warnings) = place_on_ring(&model, &[], true, usize::MAX);
            assert_eq!(
                map.tablets()
                    .iter()
                    .any(|tablet| has_replica(&tablet.replicas, model::host(2))),
                is_used
            );
            assert!(warnings.contains(warning), "{warnings}");
        }
    }

    #[test]
    fn no_tablet_begins_on_dead_nodes_alone() {
        for (is_excluded, can_move) in [(false, true), (true, true), (true, false)] {
            let mut model = Model::new("a/1 a/1 a/1", 4);
            model.keyspace("k", "1", None);
            model.node(2).is_excluded = is_excluded;
            if !can_move {
                model.topology().features.clear();
            }
            let limits = PlacementLimits {
                downtimes: &BTreeMap::from_iter(
                    (!is_excluded).then_some((model::host(2), Duration::ZERO)),
                ),
                bytes_max: usize::MAX,
            };
            let (keyspace, table) = (
                model.state.schema.keyspace("k").unwrap(),
                model::table("k", "t", &[]),
            );
            let map =
                tablets_for_new_table(&model.state, keyspace, &table, &limits, &mut Vec::new())
                    .unwrap();
            let is_on_dead = |tablet: &Tablet| has_replica(&tablet.replicas, model::host(2));
            assert!(
                !map.tablets().iter().any(is_on_dead),
                "{is_excluded} {can_move}"
            );
        }
    }

    #[test]
    fn options_and_limits_decide_the_count() {
        let mut model = Model::new("a/1 a/1 a/1", 16);
        model.keyspace("k", "3", None);
        for (option, value, bytes_max, count, warning) in [
            ("min_tablet_count", "3", usize::MAX, 4, ""),
            ("min_per_shard_tablet_count", "20.5", usize::MAX, 64, ""),
            ("expected_data_size_in_gb", "1", usize::MAX, 16, ""),
            ("expected_data_size_in_gb", "500", usize::MAX, 128, ""),
            (
                "expected_data_size_in_gb",
                "1000000000",
                usize::MAX,
                16_384,
                "at most 16384",
            ),
            ("min_tablet_count", "1000", 100_000, 256, "more do not fit"),
        ] {
            let (map, warnings) = place_on_ring(&model, &[(option, value)], false, bytes_max);
            assert_eq!(map.tablets().len(), count, "{option} {value}");
            assert!(
                warnings.contains(warning) && warnings.is_empty() == warning.is_empty(),
                "{warnings}"
            );
        }
        model.keyspace("k", "1", None);
        let (map, _) = place_on_ring(&model, &[], false, 20 * TABLET_BYTES);
        assert_eq!(map.tablets().len(), 16, "the cuts do not fit");
    }

    #[test]
    fn the_replication_of_tables_changes_once_all_nodes_can_move_tablets() {
        let mut model = Model::new("a/1 a/1", 1);
        model.keyspace("k", "1", None);
        model.table("k", "t", 0);
        let before = model.state.schema.keyspace("k").unwrap().clone();
        let mut after = Keyspace::clone(&before);
        after.replication = replication("2");
        let change = [Diff::Updated {
            before,
            after: after.into(),
        }];
        assert_eq!(check_replication_change(&model.state, &change), Ok(()));
        model.topology().features.clear();
        assert_eq!(
            check_replication_change(&model.state, &change),
            Err(PlacementError::ReplicationChange)
        );
    }
}
