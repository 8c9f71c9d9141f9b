//! Whether tablets have their replicas, and whether nodes may go.

use std::collections::BTreeSet;

use cql_schema::Replication;
use cql_types::{HostId, Token};
use node_cluster::{ClusterNode, ClusterState, Tablet};
use system_tables::types::NodeState;

use crate::balancer::rules::{Rules, goal_of};
use crate::balancer::view::{tablet_maps, user_keyspaces};

/// Why nodes may not go unless that is forced.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}; {}", self.reason(), self.remedy())]
pub enum RemovalError {
    /// A keyspace would fall below its replication factor.
    TooFewNodes {
        /// Its name.
        keyspace: String,
        /// Where the nodes are counted; `None` for the whole cluster.
        data_center: Option<String>,
        /// Its factor there, after a pending change.
        factor: usize,
        /// The nodes that would accept tablets.
        nodes: usize,
        /// Whether the nodes are removed, and not decommissioned.
        are_dead: bool,
    },
    /// All replicas of a tablet are gone.
    LastReplica {
        /// Its name, with the keyspace.
        table: String,
        /// The first token of the tablet.
        first: Token,
        /// Its last token.
        last: Token,
    },
    /// A quorum of the replicas of a tablet is gone.
    Quorum {
        /// Its name, with the keyspace.
        table: String,
        /// The first token of the tablet.
        first: Token,
        /// Its last token.
        last: Token,
        /// Its replicas on dead or excluded nodes.
        lost: usize,
        /// All its replicas.
        replicas: usize,
    },
}

impl RemovalError {
    /// What the removal would break, without the remedy.
    pub(crate) fn reason(&self) -> String {
        match self {
            Self::TooFewNodes {
                keyspace,
                data_center,
                factor,
                nodes,
                ..
            } => format!(
                "keyspace {keyspace} has replication factor {factor}, but {} would be left with {nodes} of the {factor} nodes that it needs",
                data_center
                    .as_ref()
                    .map_or("the cluster".to_owned(), |name| format!(
                        "data center {name}"
                    ))
            ),
            Self::LastReplica { table, first, last } => format!(
                "table {table} would lose its last replica of tokens {} to {}",
                first.0, last.0
            ),
            Self::Quorum {
                table,
                first,
                last,
                lost,
                replicas,
            } => format!(
                "table {table} would lose {lost} of its {replicas} replicas of tokens {} to {}, and with them writes that a quorum \
                 has acknowledged",
                first.0, last.0
            ),
        }
    }

    const fn remedy(&self) -> &'static str {
        match self {
            Self::TooFewNodes { are_dead: true, .. } => {
                "replace the node, add one, lower the factor and repeat this command while that ALTER KEYSPACE waits, or pass --allow-fewer-replicas"
            }
            Self::TooFewNodes { .. } => "lower the factor, add a node, or pass --force",
            Self::LastReplica { .. } => "bring a node back, or force and lose that data",
            Self::Quorum { .. } => "bring a node back, or force",
        }
    }
}

/// Whether no tablet of a keyspace is in transition, and each has the replicas of `goal` as far as there are nodes for them.
#[must_use]
pub fn replication_reached(state: &ClusterState, keyspace: &str, goal: &Replication) -> bool {
    state.schema.keyspace(keyspace).is_none_or(|keyspace| {
        let rules = Rules::new(&state.topology, keyspace, goal);
        let mut tablets = tablet_maps(state, keyspace).flat_map(|(_, map)| map.tablets());
        tablets.all(|tablet| tablet.transition.is_none() && rules.is_reached(&tablet.replicas))
    })
}

/// How many tablets have yet to gain, lose or rebuild a replica, whoever is down. A transition counts until it has ended.
#[must_use]
pub fn missing_replicas(state: &ClusterState) -> usize {
    let topology = &*state.topology;
    let counts = user_keyspaces(state).map(|keyspace| {
        let rules = Rules::new(topology, keyspace, goal_of(topology, keyspace));
        let is_missing = |tablet: &&Tablet| {
            let new = tablet
                .transition
                .as_ref()
                .map(|transition| &transition.new_replicas);
            new.into_iter()
                .chain([&tablet.replicas])
                .any(|replicas| !rules.is_reached(replicas))
        };
        tablet_maps(state, keyspace)
            .flat_map(|(_, map)| map.tablets())
            .filter(is_missing)
            .count()
    });
    counts.sum()
}

/// A line for each factor of a keyspace with tables that is above the nodes that can hold its replicas.
#[must_use]
pub fn unreachable_factors(state: &ClusterState) -> Vec<String> {
    let mut lines = Vec::new();
    for keyspace in user_keyspaces(state) {
        let rules = Rules::new(
            &state.topology,
            keyspace,
            goal_of(&state.topology, keyspace),
        );
        let lacking = rules
            .domains
            .iter()
            .filter(|domain| domain.reachable() < domain.factor);
        lines.extend(lacking.map(|domain| {
            format!(
                "keyspace {} has replication factor {}, but only {} of the nodes in {} can hold replicas; add nodes, or lower the factor",
                keyspace.name, domain.factor, domain.reachable(), domain.place()
            )
        }));
    }
    lines
}

/// Checks a decommission, or the removal of dead nodes. Nodes that are leaving or excluded already count as gone.
///
/// # Errors
/// A keyspace with tables would have fewer nodes than now and than its factor, or [`check_data_loss`] fails for dead nodes.
pub fn check_removal(
    state: &ClusterState,
    leaving: &BTreeSet<HostId>,
    are_dead: bool,
) -> Result<(), RemovalError> {
    if are_dead {
        check_data_loss(state, leaving)?;
    }
    let first = lacking_factors(state, leaving, are_dead).into_iter().next();
    first.map_or(Ok(()), Err)
}

/// A [`RemovalError::TooFewNodes`] for each keyspace that needs these nodes.
///
/// Only the goal of a pending change counts: it may wait for these very nodes to go.
pub(crate) fn lacking_factors(
    state: &ClusterState,
    leaving: &BTreeSet<HostId>,
    are_dead: bool,
) -> Vec<RemovalError> {
    let topology = &*state.topology;
    // Whatever their requests, so that the check gives the same once they have one.
    let counts = |node: &&ClusterNode| {
        node.state == NodeState::Normal && !node.is_excluded && !node.tokens.is_empty()
    };
    let lost = Vec::from_iter(
        leaving
            .iter()
            .filter_map(|host| topology.nodes.get(host))
            .filter(counts),
    );
    let errors = user_keyspaces(state).filter_map(|keyspace| {
        let rules = Rules::new(topology, keyspace, goal_of(topology, keyspace));
        let mut domains = rules.domains.iter().chain([&rules.anywhere]);
        domains.find_map(|domain| {
            let nodes = domain
                .nodes
                .iter()
                .filter(|(host, _)| !leaving.contains(host))
                .count();
            let is_short = nodes < domain.factor && lost.iter().any(|node| domain.covers(node));
            is_short.then(|| RemovalError::TooFewNodes {
                keyspace: keyspace.name.to_string(),
                data_center: domain.data_center.map(str::to_owned),
                factor: domain.factor,
                nodes,
                are_dead,
            })
        })
    });
    errors.collect()
}

/// Checks that the data of dead nodes can be rebuilt from others.
///
/// # Errors
/// One of their tablets has all or a quorum of its replicas on them or on excluded nodes; the former is reported first.
pub fn check_data_loss(state: &ClusterState, dead: &BTreeSet<HostId>) -> Result<(), RemovalError> {
    let mut result = Ok(());
    for (table, map) in user_keyspaces(state).flat_map(|keyspace| tablet_maps(state, keyspace)) {
        for (first, tablet) in map.ranges() {
            let hosts = tablet
                .replica_sets()
                .write
                .iter()
                .map(|replica| replica.host);
            if !hosts.clone().any(|host| dead.contains(&host)) {
                continue;
            }
            let (replicas, last) = (hosts.len(), tablet.last_token);
            let lost = hosts
                .filter(|host| dead.contains(host) || state.topology.is_excluded(*host))
                .count();
            let name = || format!("{}.{}", table.keyspace, table.name);
            if lost == replicas {
                return Err(RemovalError::LastReplica {
                    table: name(),
                    first,
                    last,
                });
            }
            if lost > replicas / 2 && result.is_ok() {
                result = Err(RemovalError::Quorum {
                    table: name(),
                    first,
                    last,
                    lost,
                    replicas,
                });
            }
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use system_tables::types::NodeRequest;

    use super::*;
    use crate::balancer::model::{Model, host};

    fn check(model: &Model, nodes: &[u8], are_dead: bool) -> String {
        let result = check_removal(
            &model.state,
            &nodes.iter().copied().map(host).collect(),
            are_dead,
        );
        result.map_or_else(|error| error.to_string(), |()| "ok".to_owned())
    }

    #[test]
    fn a_node_may_leave_unless_a_keyspace_with_tables_needs_it() {
        let mut model = Model::new("a/1 a/1 a/1 a/1 b/1 c/1", 2);
        model.keyspace("empty", "6", None);
        model.keyspace("k", "a=3 b=2", None);
        model.table("k", "t", 0);
        assert_eq!(
            check(&model, &[1, 6], false),
            "ok",
            "b has too few nodes, but loses none"
        );
        assert!(
            check(&model, &[5], false).contains("factor 2, but data center b would be left with 0")
        );
        let unreachable = unreachable_factors(&model.state);
        assert!(
            matches!(&unreachable[..], [line] if line.contains("k has replication factor 2, but only 1")),
            "{unreachable:?}"
        );
        model.node(1).request = Some(NodeRequest::Leave);
        assert_eq!(check(&model, &[1], false), "ok");
        assert!(check(&model, &[2], false).contains("data center a would be left with 2"));
        model.alter("k", "a=4");
        assert!(check(&model, &[1], false).contains("factor 4"));
    }

    #[test]
    fn dead_nodes_may_not_take_a_quorum_with_them() {
        let mut model = Model::new("a/1 a/1 a/1", 2);
        model.keyspace("k", "3", None);
        model.table("k", "t", 0);
        assert_eq!(check_data_loss(&model.state, &[host(1)].into()), Ok(()));
        assert!(check(&model, &[1], true).contains("lower the factor"));
        model.node(2).is_excluded = true;
        assert!(
            check(&model, &[1], true)
                .contains("k.t would lose 2 of its 3 replicas of tokens -9223372036854775808 to")
        );
        assert!(check(&model, &[1, 3], true).contains("its last replica"));
    }
}
