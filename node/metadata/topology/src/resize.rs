//! Which nodes leave, stay or may join again when an operator lists the names that a cluster keeps.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::HostId;
use node_cluster::{ClusterNode, ClusterState, NodeLoad};
use system_tables::types::{NodeRequest, NodeState};

use crate::balancer::rules::{Rules, goal_of};
use crate::balancer::view::user_keyspaces;
use crate::removal::check_removal;

/// The names that a cluster is to have, and what the node that is asked observes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resize {
    /// Members whose names match this pattern leave, unless they are kept. It has one `*`.
    pub pattern: Option<String>,
    /// The names that stay, or may join.
    pub keep: BTreeSet<String>,
    /// The nodes that are down.
    pub down: BTreeSet<HostId>,
    /// The last load of each node.
    pub loads: BTreeMap<HostId, NodeLoad>,
}

/// What a [`Resize`] changes.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ResizePlan {
    /// The nodes whose decommission begins.
    pub leaving: BTreeSet<HostId>,
    /// The nodes whose decommission is cancelled.
    pub staying: BTreeSet<HostId>,
    /// The decommissioned nodes whose names may join again.
    pub recommissioned: BTreeSet<HostId>,
    /// The nodes whose decommission goes on.
    pub pending: BTreeSet<HostId>,
}

/// Why a [`Resize`] is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ResizeError {
    /// The pattern is invalid.
    #[error("the pattern `{0}` must have exactly one `*`")]
    Pattern(String),
    /// A name to keep is probably mistyped, and its node would leave.
    #[error("the name `{0}` does not match the pattern; correct one of them")]
    Mismatch(String),
    /// The pattern or name is probably mistyped.
    #[error(
        "no node of this cluster has a node_name like `{0}`; `nodetool status` lists the names"
    )]
    Unknown(String),
    /// A node cannot hand over its tablets.
    #[error("node {0} is to leave, but is down; start it, or run `nodetool removenode {0}`")]
    Down(String),
    /// A node has another request.
    #[error(
        "node {0} is to leave, but is still joining or replacing a node; repeat the command when that has ended"
    )]
    Busy(String),
    /// No node would be left that stores data.
    #[error("no node would be left that can own tablets; keep at least one")]
    LastNode,
    /// A keyspace would fall below its factor.
    #[error("{0}; lower the factor, or keep more nodes")]
    Factor(String),
    /// Replicas that are in different racks would share one.
    #[error(
        "keyspace {0} would have its replicas in only {1} racks of {2}, so the loss of a rack would cost more of them; \
         keep a node in each rack, add another rack first, or run `nodetool decommission` on each node to accept that"
    )]
    Racks(String, usize, String),
    /// The nodes that stay have no room.
    #[error(
        "the leaving nodes of {0} store {1} MiB, but the others there have room for {2} MiB; free disk space, or keep more nodes"
    )]
    DiskSpace(String, u64, u64),
}

impl Resize {
    fn matches(&self, name: &str) -> bool {
        let parts = self
            .pattern
            .as_deref()
            .and_then(|text| text.split_once('*'));
        parts.is_some_and(|(start, end)| {
            name.strip_prefix(start)
                .is_some_and(|rest| rest.ends_with(end))
        })
    }

    fn check_names(&self, state: &ClusterState) -> Result<(), ResizeError> {
        let names = || {
            state
                .topology
                .nodes
                .values()
                .filter_map(|node| node.name.as_deref())
        };
        let Some(pattern) = &self.pattern else {
            let unknown = self
                .keep
                .iter()
                .find(|kept| !names().any(|name| name == *kept));
            return unknown.map_or(Ok(()), |name| Err(ResizeError::Unknown(name.clone())));
        };
        if pattern.matches('*').count() != 1 {
            return Err(ResizeError::Pattern(pattern.clone()));
        }
        if let Some(name) = self.keep.iter().find(|name| !self.matches(name)) {
            return Err(ResizeError::Mismatch(name.clone()));
        }
        if !names().any(|name| self.matches(name)) {
            return Err(ResizeError::Unknown(pattern.clone()));
        }
        Ok(())
    }

    /// Decides what changes.
    ///
    /// # Errors
    /// A name is wrong, or the nodes cannot all leave.
    pub fn plan(&self, state: &ClusterState) -> Result<ResizePlan, ResizeError> {
        self.check_names(state)?;
        let mut plan = ResizePlan::default();
        for (&host, node) in &state.topology.nodes {
            let Some(name) = &node.name else { continue };
            let is_kept = self.keep.contains(name);
            if !is_kept && !self.matches(name) {
                continue;
            }
            let set = match (node.state, node.request) {
                (NodeState::Left, _) if is_kept && node.is_decommissioned => {
                    &mut plan.recommissioned
                }
                (NodeState::Left, _) => continue,
                (NodeState::Normal, Some(NodeRequest::Leave)) if is_kept => &mut plan.staying,
                (_, Some(NodeRequest::Leave)) => &mut plan.pending,
                _ if is_kept => continue,
                _ if !state.topology.is_up(host, &self.down) => {
                    return Err(ResizeError::Down(name.clone()));
                }
                (NodeState::Normal, None) => &mut plan.leaving,
                _ => return Err(ResizeError::Busy(name.clone())),
            };
            set.insert(host);
        }
        if !plan.leaving.is_empty() {
            let mut state = state.clone();
            let topology = std::sync::Arc::make_mut(&mut state.topology);
            for host in &plan.staying {
                if let Some(node) = topology.nodes.get_mut(host) {
                    node.request = None;
                }
            }
            self.check_departure(&state, &(&plan.leaving | &plan.pending))?;
        }
        Ok(plan)
    }

    fn check_departure(
        &self,
        state: &ClusterState,
        leaving: &BTreeSet<HostId>,
    ) -> Result<(), ResizeError> {
        let topology = &*state.topology;
        if !topology
            .present()
            .any(|(host, node)| node.accepts_tablets() && !leaving.contains(&host))
        {
            return Err(ResizeError::LastNode);
        }
        check_removal(state, leaving, false)
            .map_err(|error| ResizeError::Factor(error.reason()))?;
        for keyspace in user_keyspaces(state) {
            for domain in Rules::new(topology, keyspace, goal_of(topology, keyspace)).domains {
                self.check_space(state, leaving, domain.place(), |node| domain.covers(node))?;
                if domain.data_center.is_none() {
                    continue;
                }
                let before = BTreeSet::from_iter(domain.nodes.iter().map(|(_, node)| &node.rack));
                let staying = domain
                    .nodes
                    .iter()
                    .filter(|(host, _)| !leaving.contains(host));
                let racks = BTreeSet::from_iter(staying.map(|(_, node)| &node.rack));
                if racks.len() < before.len().min(domain.factor) {
                    return Err(ResizeError::Racks(
                        keyspace.name.to_string(),
                        racks.len(),
                        domain.place(),
                    ));
                }
                // With one replica in each rack, tablets stay in their rack.
                for rack in racks.iter().filter(|_| racks.len() == domain.factor) {
                    let place = format!("rack {rack} in {}", domain.place());
                    self.check_space(state, leaving, place, |node| {
                        domain.covers(node) && node.rack == **rack
                    })?;
                }
            }
        }
        Ok(())
    }

    fn check_space(
        &self,
        state: &ClusterState,
        leaving: &BTreeSet<HostId>,
        place: String,
        is_there: impl Fn(&ClusterNode) -> bool,
    ) -> Result<(), ResizeError> {
        let (mut needed, mut room) = (0_u64, 0_u64);
        for (host, node) in state.topology.present().filter(|(_, node)| is_there(node)) {
            let load = self.loads.get(&host);
            if leaving.contains(&host) {
                needed = needed.saturating_add(load.map_or(0, |load| load.used_bytes));
            } else if node.accepts_tablets() {
                // As for the balancer, a node has room until it has reported its load.
                let available = load.map_or(u64::MAX, |load| load.available_bytes);
                room = room.saturating_add(available.saturating_sub(NodeLoad::RESERVE_BYTES));
            }
        }
        if needed > room {
            return Err(ResizeError::DiskSpace(
                place,
                needed.div_ceil(1 << 20),
                room >> 20,
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::balancer::model::{Model, host};

    fn model() -> Model {
        let mut model = Model::new("a/1 a/2 a/3 a/1 a/2", 2);
        for number in 1..=5 {
            model.node(number).name = Some(format!("{number}.db"));
        }
        model.keyspace("k", "a=3", None);
        model.table("k", "t", 0);
        model
    }

    fn plan(model: &Model, pattern: &str, keep: &[u8]) -> Result<ResizePlan, String> {
        let resize = Resize {
            pattern: Some(pattern.to_owned()),
            keep: keep.iter().map(|number| format!("{number}.db")).collect(),
            down: model.down.clone(),
            loads: model.loads.clone(),
        };
        resize.plan(&model.state).map_err(|error| error.to_string())
    }

    #[test]
    fn the_nodes_are_checked_together_before_any_leaves() {
        let mut model = model();
        model.load(4).used_bytes = 1_500 << 30;
        model.down.insert(host(2));
        for (pattern, keep, expected) in [
            ("*.db", &[1, 2][..], "replication factor 3"),
            ("*.db", &[1, 2, 4, 5], "only 2 racks"),
            (
                "*.db",
                &[1, 2, 3],
                "rack 1 in data center a store 1536000 MiB",
            ),
            ("*.db", &[1, 3, 4, 5], "2.db is to leave, but is down"),
            ("*.bd", &[1], "does not match"),
            ("*.bd", &[], "no node of this cluster"),
            ("*.*", &[], "exactly one"),
        ] {
            let refusal = plan(&model, pattern, keep).unwrap_err();
            assert!(refusal.contains(expected), "{refusal}");
        }
    }

    #[test]
    fn a_plan_continues_from_any_earlier_one() {
        let mut model = model();
        model.node(4).request = Some(NodeRequest::Leave);
        model.remove(5);
        model.node(5).is_decommissioned = true;
        let only = |number| BTreeSet::from([host(number)]);
        let repeated = ResizePlan {
            pending: only(4),
            ..ResizePlan::default()
        };
        assert_eq!(plan(&model, "*.db", &[1, 2, 3]), Ok(repeated));
        let changed = ResizePlan {
            leaving: only(1),
            staying: only(4),
            recommissioned: only(5),
            pending: BTreeSet::new(),
        };
        assert_eq!(plan(&model, "*.db", &[2, 3, 4, 5, 6]), Ok(changed));
    }
}
