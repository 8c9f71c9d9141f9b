//! What one round of questions to the seeds allows a node with `wait_for_init` to do. Pure.
//!
//! # Invariant
//! At most one node creates a cluster. A node reports [`InitState::Creating`] from before its round until it is a member or has
//! given up, and goes on only if all other seeds report [`InitState::Waiting`]. Of two that try, the later one hears of the
//! earlier. The operator gives the number of seeds, because DNS may name only some.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use cql_types::{HostId, Uuid};
use node_env::ColdFromIter as _;
use node_group0::{InitState, SeedStatus};
use node_rpc::cluster_id_of;

/// A message names at most so many seeds.
const NAMED_MAX: usize = 5;

/// The responses of the seeds in one round.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    pub(crate) responses: BTreeMap<SocketAddr, SeedStatus>,
    /// The names and addresses that gave none, each with the reason.
    pub(crate) failures: Vec<String>,
    /// Whether this node is a seed.
    pub(crate) has_own: bool,
}

impl Survey {
    /// The members of the cluster, or why it is unclear which cluster that is. With a `cluster_id`, no other one counts.
    pub(crate) fn members(
        &self,
        cluster_id: Option<Uuid>,
    ) -> Result<Vec<(HostId, SocketAddr)>, String> {
        let is_wanted =
            |seed: &SeedStatus| cluster_id.is_none_or(|id| groups_of(seed).contains(&id));
        let members = self
            .responses
            .iter()
            .filter(|(_, seed)| seed.is_member && is_wanted(seed));
        let groups = members
            .clone()
            .filter_map(|(address, seed)| Some((seed.group?, address)));
        if let [one, other, ..] = Vec::from_iter(BTreeMap::cold_from_iter(groups).into_values())[..]
        {
            return Err(format!(
                "the seeds {one} and {other} belong to two different clusters of the same name; remove the wrong one from the seeds"
            ));
        }
        Ok(members
            .map(|(address, seed)| (seed.host, *address))
            .collect())
    }

    /// Why a node waits that has found no member of the cluster with this ID.
    pub(crate) fn describe_absence(&self, cluster_id: Uuid) -> String {
        let others = self.responses.iter().filter_map(|(address, seed)| {
            let id = cluster_id_of(&groups_of(seed))?;
            Some(format!("node {address} belongs to the cluster {id}"))
        });
        let mut parts = Vec::from_iter(others.take(NAMED_MAX));
        parts.push(self.describe());
        format!(
            "no seed that responds belongs to the cluster {cluster_id}, which cluster_id names ({}); \
             start its members and add one to the seeds, or correct cluster_id",
            parts.join("; ")
        )
    }

    /// Says why this node must not create a cluster that is to have `nodes` seeds.
    pub(crate) fn check_init(&self, nodes: usize) -> Result<(), String> {
        for (address, seed) in &self.responses {
            let why = match (seed.is_member, seed.init) {
                (false, Some(InitState::Waiting)) => continue,
                (true, _) => "belongs to a cluster",
                (false, Some(InitState::Creating)) => "is handling another init request",
                (false, Some(InitState::Joining)) => {
                    "has begun to join a cluster, or has a cluster_id; start the members of that cluster. \
                     If all are lost, empty the workdir of that node, and remove its cluster_id"
                }
                (false, None) => "may create a cluster by itself; set wait_for_init on it",
            };
            return Err(format!("node {address} {why}"));
        }
        if !self.failures.is_empty() || self.count() < nodes {
            return Err(format!(
                "{nodes} nodes and all seeds must respond, because any of them may have the data of a cluster; {}",
                self.describe()
            ));
        }
        if !self.has_own {
            return Err("this node is not among its seeds, so they would not find its cluster; send the request to a seed".to_owned());
        }
        Ok(())
    }

    /// How many nodes there are, and which seeds are silent.
    pub(crate) fn describe(&self) -> String {
        let mut parts = vec![format!("nodes found, this one included: {}", self.count())];
        let named = self.failures.iter().take(NAMED_MAX);
        parts.extend(named.map(|failure| format!("no response from {failure}")));
        if let more @ 1.. = self.failures.len().saturating_sub(NAMED_MAX) {
            parts.push(format!("no response from {more} more"));
        }
        parts.join("; ")
    }

    /// A node that has several addresses counts once.
    fn count(&self) -> usize {
        1 + BTreeSet::from_iter(self.responses.values().map(|seed| seed.host)).len()
    }
}

/// Each group that a cluster has had identifies it.
fn groups_of(seed: &SeedStatus) -> Vec<Uuid> {
    Vec::from_iter(seed.group.iter().chain(&seed.group_history).copied())
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;

    fn address(node: usize) -> SocketAddr {
        ([10, 0, 0, u8::try_from(node).unwrap()], 7000).into()
    }

    fn empty(node: usize) -> SeedStatus {
        SeedStatus {
            host: HostId(Uuid::from_u128(node as u128)),
            is_member: false,
            group: None,
            group_history: Vec::new(),
            init: Some(InitState::Waiting),
        }
    }

    fn survey(seeds: &[SeedStatus]) -> Survey {
        Survey {
            responses: (0..).map(address).zip(seeds.iter().cloned()).collect(),
            failures: Vec::new(),
            has_own: true,
        }
    }

    #[test]
    fn only_a_seed_that_has_heard_all_others_creates_a_cluster() {
        let all = || survey(&[empty(1), empty(2)]);
        let with = |init| survey(&[empty(1), SeedStatus { init, ..empty(2) }]);
        assert_eq!(all().check_init(3), Ok(()));
        for (survey, expected) in [
            (survey(&[empty(1), empty(1)]), "included: 2"),
            (
                Survey {
                    failures: vec!["db".to_owned()],
                    ..all()
                },
                "no response from db",
            ),
            (
                Survey {
                    has_own: false,
                    ..all()
                },
                "not among its seeds",
            ),
            (with(None), "set wait_for_init"),
            (with(Some(InitState::Joining)), "has begun to join"),
        ] {
            let why = survey.check_init(3).unwrap_err();
            assert!(why.contains(expected), "{why}");
        }
    }

    #[test]
    fn a_node_joins_neither_of_two_clusters() {
        let member = |node, group| SeedStatus {
            is_member: true,
            group: Some(Uuid::from_u128(group)),
            ..empty(node)
        };
        assert_eq!(
            survey(&[member(1, 7), member(2, 7), empty(3)])
                .members(None)
                .unwrap()
                .len(),
            2
        );
        survey(&[member(1, 7), member(2, 8)])
            .members(None)
            .unwrap_err();
    }

    #[test]
    fn a_node_with_a_cluster_id_joins_only_that_cluster_also_after_a_recovery() {
        let id = Uuid::from_u128;
        let member = |node, group, former: &[u128]| SeedStatus {
            is_member: true,
            group: Some(id(group)),
            group_history: former.iter().copied().map(id).collect(),
            ..empty(node)
        };
        let unnamed = SeedStatus {
            is_member: true,
            ..empty(3)
        };
        let seeds = survey(&[member(1, 6, &[]), member(2, 8, &[7]), unnamed]);
        for wanted in [7, 8] {
            assert_eq!(
                seeds.members(Some(id(wanted))),
                Ok(vec![(HostId(id(2)), address(1))])
            );
        }
        assert_eq!(seeds.members(Some(id(9))), Ok(Vec::new()));
        let why = seeds.describe_absence(id(9));
        let expected = format!("node {} belongs to the cluster {}", address(1), id(7));
        assert!(why.contains(&expected), "{why}");
    }

    #[test]
    fn concurrent_requests_with_partial_answers_create_at_most_one_cluster() {
        let mut created = 0;
        for seed in 0..1_000 {
            let mut rng = SeededRng::new(seed);
            let count = 2 + rng.index(3);
            let mut nodes = Vec::from_iter((0..count).map(empty));
            let mut rounds = BTreeMap::<usize, Survey>::new();
            for _ in 0..300 {
                let (node, other) = (rng.index(count), rng.index(count));
                match rounds.get_mut(&node) {
                    None if !nodes[node].is_member && rng.one_in(4) => {
                        nodes[node].init = Some(InitState::Creating);
                        rounds.insert(node, survey(&[]));
                    }
                    None => {}
                    Some(round) if other != node => {
                        round
                            .responses
                            .entry(address(other))
                            .or_insert_with(|| nodes[other].clone());
                    }
                    Some(round) => {
                        nodes[node].is_member = round.check_init(count).is_ok();
                        nodes[node].init = Some(InitState::Waiting);
                        rounds.remove(&node);
                    }
                }
            }
            let clusters = nodes.iter().filter(|node| node.is_member).count();
            assert!(clusters <= 1, "seed {seed}");
            created += clusters;
        }
        assert!(created > 500, "{created}");
    }
}
