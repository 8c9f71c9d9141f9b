//! Whether a new node may join under its `node_name`, and which member it then replaces.
//!
//! Nobody has confirmed such a replacement, and an excluded node can never return. So the rules are
//! stricter than for `replace_node_first_boot`, and a node that fails them waits.

use std::collections::BTreeSet;

use cql_schema::Replication;
use cql_types::{HostId, Token};
use node_cluster::{ClusterState, TabletReplica, Topology};
use system_tables::types::NodeRequest;

use crate::balancer::view::{tablet_maps, user_keyspaces};
use crate::removal::{RemovalError, check_data_loss};

/// Why a node cannot join under its name yet. The text is sent to that node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("its node_name {name} belongs to node {owner}, {reason}")]
pub struct NameConflict {
    name: String,
    owner: HostId,
    reason: Reason,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum Reason {
    #[error(
        "which is up at {0}, or was until a few seconds ago; if both nodes are meant to run, give this one another name"
    )]
    Up(String),
    #[error("which has not finished joining, and is being removed")]
    Joining,
    #[error("which is being removed or replaced; this node joins as a new one afterwards")]
    Removing,
    #[error("which was decommissioned; to let this node join, run `nodetool recommission {0}`")]
    Decommissioned(String),
    #[error(
        "which is in data center {0}, rack {1}, with join_ring: {2}; give this node the same options, or another name"
    )]
    OtherPlace(String, String, bool),
    #[error("and not to the node that it is told to replace; give it another name")]
    NotReplaced,
    #[error(
        "without which table {table} has no majority: the tablet that ends at token {} has {live} of its {replicas} replicas{place} \
         on live nodes. Start the nodes that are down, or start this node with its former data directory. If that is impossible, \
         `nodetool recover --all` on a live node shows which writes may be lost, and how to go on",
        last.0
    )]
    NoMajority {
        table: String,
        last: Token,
        place: String,
        live: usize,
        replicas: usize,
    },
    #[error(
        "without which {0}. To accept that loss, run `nodetool removenode {1} --force` on a live node; this node then joins as a new one"
    )]
    LastReplica(String, HostId),
}

impl NameConflict {
    /// The owner, if it fell silent while it joined. It has no data, so its join can be aborted.
    #[must_use]
    pub fn interrupted_join(&self) -> Option<HostId> {
        (self.reason == Reason::Joining).then_some(self.owner)
    }
}

/// What a new node with a name says of itself.
pub(crate) struct Applicant<'a> {
    pub(crate) name: &'a str,
    pub(crate) data_center: &'a str,
    pub(crate) rack: &'a str,
    pub(crate) joins_ring: bool,
    /// The node that an operator has told it to replace.
    pub(crate) replaces: Option<HostId>,
}

/// The node that has a name. While a node joins in the place of another, the name is the new one's.
#[must_use]
pub fn name_owner(topology: &Topology, name: &str) -> Option<HostId> {
    let named = topology.present().filter(|(_, node)| node.has_name(name));
    named
        .min_by_key(|(host, node)| (topology.is_member(*host), node.is_excluded))
        .map(|(host, _)| host)
}

/// Checks that the name is free, or that its owner may be replaced.
pub(crate) fn check_name(
    state: &ClusterState,
    new: &Applicant<'_>,
    down: &BTreeSet<HostId>,
) -> Result<(), Box<NameConflict>> {
    let topology = &*state.topology;
    let conflict = |owner, reason| {
        let name = new.name.to_owned();
        Err(Box::new(NameConflict {
            name,
            owner,
            reason,
        }))
    };
    let owner = name_owner(topology, new.name);
    let Some((owner, old)) = owner.and_then(|host| Some((host, topology.nodes.get(&host)?))) else {
        let mut nodes = topology.nodes.iter();
        let left = nodes.find(|(_, node)| node.is_decommissioned && node.has_name(new.name));
        return left.map_or(Ok(()), |(host, _)| {
            conflict(*host, Reason::Decommissioned(new.name.to_owned()))
        });
    };
    let has_tokens = !old.tokens.is_empty();
    let reason = if topology.is_up(owner, down) {
        Some(Reason::Up(
            topology.format_addresses([owner]).unwrap_or_default(),
        ))
    } else if !topology.is_member(owner) {
        Some(Reason::Joining)
    } else if let Some(replaced) = new.replaces {
        (replaced != owner).then_some(Reason::NotReplaced)
    } else if old.request == Some(NodeRequest::Remove) || topology.successor(owner).is_some() {
        Some(Reason::Removing)
    } else if (&*old.data_center, &*old.rack, has_tokens)
        != (new.data_center, new.rack, new.joins_ring)
    {
        Some(Reason::OtherPlace(
            old.data_center.clone(),
            old.rack.clone(),
            has_tokens,
        ))
    } else if old.is_excluded {
        // The node cannot return, so waiting would save none of its writes.
        let loss = check_data_loss(state, &[owner].into()).err();
        loss.filter(|loss| matches!(loss, RemovalError::LastReplica { .. }))
            .map(|loss| Reason::LastReplica(loss.reason(), owner))
    } else {
        lost_majority(state, owner, &old.data_center, down)
    };
    reason.map_or(Ok(()), |reason| conflict(owner, reason))
}

/// Finds a tablet of a dead node that has no live majority, in the cluster or in that node's data center.
fn lost_majority(
    state: &ClusterState,
    dead: HostId,
    data_center: &str,
    down: &BTreeSet<HostId>,
) -> Option<Reason> {
    let topology = &*state.topology;
    assert!(!topology.is_up(dead, down), "node {dead} is up");
    let minority = |set: &[TabletReplica], is_local: bool| {
        let hosts = set.iter().map(|replica| replica.host);
        let hosts = hosts.filter(|host| !is_local || topology.distance(*host, dead) < 2);
        let replicas = hosts.clone().count();
        let live = hosts
            .filter(|host| topology.is_up(*host, down) && !topology.is_out(*host))
            .count();
        (2 * live <= replicas).then_some((live, replicas, is_local))
    };
    for keyspace in user_keyspaces(state) {
        for (table, map) in tablet_maps(state, keyspace) {
            let has_local_quorums = !table.is_strongly_consistent
                && matches!(keyspace.replication, Replication::NetworkTopology { .. });
            for tablet in map.tablets() {
                // The write set is complete, and every write has reached its level in it. A move that
                // still streams waits for the dead node, so its new set could never become complete.
                // The voters of a strongly consistent tablet may be either set.
                let sets = tablet.replica_sets();
                let sets = match &tablet.transition {
                    Some(moving) if table.is_strongly_consistent => {
                        [&tablet.replicas[..], &moving.new_replicas[..]]
                    }
                    Some(_) | None => [sets.write, sets.read],
                };
                let mut own = sets
                    .into_iter()
                    .filter(|set| set.iter().any(|replica| replica.host == dead));
                let found = own.find_map(|set| {
                    minority(set, false).or_else(|| minority(set, has_local_quorums))
                });
                if let Some((live, replicas, is_local)) = found {
                    return Some(Reason::NoMajority {
                        table: format!("{}.{}", table.keyspace, table.name),
                        last: tablet.last_token,
                        place: if is_local {
                            format!(" in data center {data_center}")
                        } else {
                            String::new()
                        },
                        live,
                        replicas,
                    });
                }
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use cql_types::ShardId;
    use system_tables::types::{NodeState, TabletStage};

    use super::*;
    use crate::balancer::model::{Model, host, transition};

    fn model(places: &str, factors: &str) -> Model {
        let mut model = Model::new(places, 2);
        model.node(1).name = Some("pod".to_owned());
        model.keyspace("k", factors, None);
        model.table("k", "t", 0);
        model
    }

    #[track_caller]
    fn expect(model: &Model, down: &[u8], expected: &str) {
        let new = Applicant {
            name: "pod",
            data_center: "a",
            rack: "1",
            joins_ring: true,
            replaces: None,
        };
        let checked = check_name(
            &model.state,
            &new,
            &down.iter().copied().map(host).collect(),
        );
        let text = checked.map_or_else(|why| why.to_string(), |()| "admitted".to_owned());
        assert!(text.contains(expected), "{text}");
    }

    #[test]
    fn each_tablet_of_the_former_node_needs_a_live_majority() {
        for (places, factors, down, expected) in [
            ("a/1 a/1 a/1", "a=3", &[1][..], "admitted"),
            ("a/1 a/1 a/1", "a=3", &[2], "is up at 10.0.0.1"),
            ("a/1 a/1 a/1", "a=3", &[1, 2], "1 of its 3 replicas on"),
            ("a/1 a/1 a/1", "a=2", &[1], "1 of its 2 replicas on"),
            ("a/1", "1", &[1], "0 of its 1 replicas on"),
            ("a/1 a/1 a/2 a/3", "a=3", &[1, 2], "admitted"),
            (
                "a/1 b/1 b/1 b/1",
                "a=1 b=3",
                &[1],
                "0 of its 1 replicas in data center a",
            ),
            ("a/1 a/1 a/1 b/1", "a=3", &[1, 4], "admitted"),
            ("a/2 a/1 a/1", "a=3", &[1], "rack 2"),
        ] {
            expect(&model(places, factors), down, expected);
        }
    }

    #[test]
    fn a_new_replica_counts_only_when_its_move_cannot_be_rolled_back() {
        let replicas = |numbers: [u8; 3]| {
            numbers
                .map(|number| TabletReplica {
                    host: host(number),
                    shard: ShardId(0),
                })
                .to_vec()
        };
        for (stage, down, expected) in [
            (TabletStage::Streaming, &[1][..], "admitted"),
            (TabletStage::Streaming, &[1, 3], "no majority"),
            (TabletStage::Streaming, &[1, 4], "admitted"),
            (TabletStage::WriteBothReadNew, &[1, 3], "no majority"),
            (TabletStage::WriteBothReadNew, &[1, 4], "no majority"),
            (TabletStage::UseNew, &[1, 3], "admitted"),
            (TabletStage::UseNew, &[1, 4], "no majority"),
        ] {
            let mut model = model("a/1 a/1 a/1 a/1", "a=3");
            let table = model.table("k", "t", 0);
            model.edit(table, |tablets| {
                for tablet in tablets {
                    tablet.replicas = replicas([1, 2, 3]);
                    let mut moving = transition(&tablet.replicas, replicas([1, 2, 4]));
                    moving.stage = stage;
                    tablet.transition = Some(moving);
                }
            });
            expect(&model, down, expected);
        }
    }

    #[test]
    fn an_operator_overrides_the_wait_by_excluding_or_removing_the_node() {
        let mut model = model("a/1 a/1", "2");
        model.node(1).is_excluded = true;
        expect(&model, &[], "admitted");
        model.node(2).is_excluded = true;
        expect(&model, &[], "its last replica");
        model.remove(1);
        expect(&model, &[], "admitted");
        model.node(1).is_decommissioned = true;
        expect(&model, &[], "nodetool recommission pod");
    }

    #[test]
    fn no_replica_goes_to_another_rack_while_the_replacement_joins() {
        let mut model = model("a/1 a/2 a/2 a/3", "a=3");
        model.topology().is_balancing_disabled = true;
        model.join("a/1");
        model.node(1).is_excluded = true;
        let new = model.node(5);
        (new.state, new.replaces) = (NodeState::Bootstrapping, Some(host(1)));
        let moves = |model: &Model| {
            model
                .plan()
                .actions
                .iter()
                .any(|action| matches!(action.change, crate::TabletChange::Transition(_)))
        };
        assert!(!moves(&model));
        model.down.insert(host(5));
        assert!(moves(&model));
    }

    #[test]
    fn a_second_replacement_ends_only_when_the_first_nodes_replicas_are_rebuilt() {
        let mut model = model("a/1 a/1 a/1", "3");
        for (old, new) in [(1, 4), (4, 5)] {
            model.join("a/1");
            model.remove(old);
            let node = model.node(new);
            (node.state, node.request, node.replaces) = (
                NodeState::Normal,
                Some(NodeRequest::Replace),
                Some(host(old)),
            );
        }
        assert_eq!(crate::node_request_step(&model.state, host(5)), None);
    }
}
