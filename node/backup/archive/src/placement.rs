//! Which nodes share the tablets of a table, in a form that rarely changes. Field names are file format.
//!
//! A replica set names *groups* of nodes. In a cluster with few tablets each node is a group, and each table has its sets. In a
//! larger one that would change with every move, so each rack is a group, and each keyspace has the sets of all its tables.

use std::collections::{BTreeMap, BTreeSet};

use cql_schema::KeyspaceKind;
use cql_types::TableId;
use node_cluster::{ClusterState, HexId, TabletMap, TabletReplica};
use node_env::ColdSort as _;
use serde::{Deserialize, Serialize};

/// Up to so many tablets, the sets name nodes.
const EXACT_TABLETS_MAX: usize = 512;

/// A cluster whose keyspace has more sets is judged by the number of missing nodes.
const SETS_MAX: usize = 4_096;

/// Each set has the position of a group for each replica, ascending.
pub(crate) type Sets = BTreeSet<Vec<usize>>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Group {
    pub(crate) data_center: String,
    pub(crate) hosts: BTreeSet<HexId>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Placement {
    pub(crate) groups: Vec<Group>,
    pub(crate) tables: BTreeMap<HexId, Sets>,
    pub(crate) keyspaces: BTreeMap<String, Sets>,
}

/// The writes that missing nodes alone may have acknowledged.
#[derive(Debug, Default)]
pub(crate) struct AtRisk<'p> {
    pub(crate) has_quorum_writes: bool,
    /// Those with writes at LOCAL_QUORUM.
    pub(crate) data_centers: BTreeSet<&'p str>,
}

impl Placement {
    /// Takes the worst case: the missing nodes of a group are those that have the replicas.
    pub(crate) fn at_risk<'p>(&'p self, sets: &[&Sets], missing: &BTreeSet<HexId>) -> AtRisk<'p> {
        let groups = self.groups.iter();
        let absent = Vec::from_iter(groups.map(|one| one.hosts.intersection(missing).count()));
        let mut risk = AtRisk::default();
        for set in sets.iter().copied().flatten() {
            let mut by_data_center = BTreeMap::<&'p str, (usize, usize)>::new();
            for run in set.chunk_by(|one, next| one == next) {
                let position = run.first().copied().unwrap_or(usize::MAX);
                if let Some((group, absent)) = self.groups.get(position).zip(absent.get(position)) {
                    let (lost, all) = by_data_center
                        .entry(group.data_center.as_str())
                        .or_default();
                    *lost += run.len().min(*absent);
                    *all += run.len();
                }
            }
            let lost: usize = by_data_center.values().map(|one| one.0).sum();
            risk.has_quorum_writes |= 2 * lost > set.len();
            let thin = by_data_center.into_iter();
            let thin = thin.filter(|(_, (lost, all))| 2 * *lost > *all);
            risk.data_centers.extend(thin.map(|(name, _)| name));
        }
        risk
    }
}

/// Keeps the sets of each table, so that the move of a tablet costs a look at only its table.
#[derive(Default)]
pub(crate) struct PlacementCache {
    groups: Vec<Group>,
    sets: BTreeMap<TableId, (TabletMap, Sets)>,
}

fn groups_of(state: &ClusterState, is_exact: bool) -> Vec<Group> {
    let mut groups = BTreeMap::<_, BTreeSet<HexId>>::new();
    for (host, node) in state.topology.present() {
        let host = HexId::from(host.0);
        let key = (&node.data_center, &node.rack, is_exact.then_some(host));
        groups.entry(key).or_default().insert(host);
    }
    Vec::from_iter(
        groups
            .into_iter()
            .map(|((data_center, _, _), hosts)| Group {
                data_center: data_center.clone(),
                hosts,
            }),
    )
}

/// A write during a move reaches its level among the old replicas, the new ones or both.
fn sets_of(map: &TabletMap, groups: &[Group]) -> Sets {
    let mut positions = BTreeMap::new();
    for (position, group) in groups.iter().enumerate() {
        positions.extend(group.hosts.iter().map(|host| (*host, position)));
    }
    // A node that is gone is in no group, and acknowledges nothing.
    let position_of = |replica: &TabletReplica| {
        let position = positions.get(&HexId::from(replica.host.0));
        position.copied().unwrap_or(groups.len())
    };
    let mut sets = Sets::new();
    for (_, tablet) in map.ranges() {
        let new = tablet
            .transition
            .iter()
            .map(|one| one.new_replicas.as_slice());
        for replicas in new.chain([tablet.replicas.as_slice()]) {
            let mut set = Vec::from_iter(replicas.iter().map(position_of));
            set.cold_sort();
            sets.insert(set);
        }
    }
    sets
}

impl PlacementCache {
    /// Returns `None` if a keyspace has too many sets.
    pub(crate) fn placement_of(&mut self, state: &ClusterState) -> Option<Placement> {
        let is_exact = state.tablets.count() <= EXACT_TABLETS_MAX;
        let (groups, mut known) = (groups_of(state, is_exact), std::mem::take(&mut self.sets));
        if groups != self.groups {
            known.clear();
            self.groups.clone_from(&groups);
        }
        let mut placement = Placement {
            groups,
            ..Placement::default()
        };
        let keyspaces = state.schema.keyspaces();
        for keyspace in keyspaces.filter(|one| one.kind == KeyspaceKind::User) {
            let tables = keyspace.tables.values();
            let tables = tables.filter(|table| {
                !cql_schema::is_staging_name(&table.name) && !table.is_standby_positions()
            });
            for table in tables.filter(|table| table.view.is_none() && !table.is_cdc_log()) {
                let Some(map) = state.tablets.get(table.id) else {
                    continue;
                };
                let same = known.remove(&table.id).filter(|(old, _)| old.is(map));
                let sets = same.map_or_else(|| sets_of(map, &self.groups), |(_, sets)| sets);
                if is_exact {
                    placement.tables.insert(table.id.0.into(), sets.clone());
                } else {
                    let all = placement.keyspaces.entry(keyspace.name.to_string());
                    all.or_default().extend(sets.iter().cloned());
                }
                self.sets.insert(table.id, (map.clone(), sets));
            }
        }
        let is_small = (placement.keyspaces.values()).all(|sets| sets.len() <= SETS_MAX);
        is_small.then_some(placement)
    }
}
