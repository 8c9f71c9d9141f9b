//! What an operator can take back, and what that means for each kind of task.

use cql_schema::Keyspace;
use cql_types::{HostId, Uuid};
use node_cluster::{ClusterFeature, ClusterState};
use system_tables::types::{NodeRequest, NodeState};

use crate::transitions::{StageChange, first_stage_back};

/// The rules of [`cancellation`], for an operator.
pub(crate) const CANCELLABLE: &str = "a decommission can until its node has no tablets left, a move until its stage `use_new`, \
    and a removal or a change of replication while it runs";

/// What cancelling a task does.
#[derive(Debug, Clone, PartialEq)]
pub enum Cancellation<'s> {
    /// The node stays, and gets tablets again.
    Decommission(HostId),
    /// The node stays excluded, and no further replica of it is rebuilt until it is removed again.
    Removal(HostId),
    /// The tablets return to the replication that the schema still shows.
    ReplicationChange(&'s Keyspace),
    /// The transition is rolled back.
    Transition(StageChange),
}

/// What cancelling the request or transition with this id does; `None` if it has ended, or cannot be taken back.
#[must_use]
pub fn cancellation(state: &ClusterState, id: Uuid) -> Option<Cancellation<'_>> {
    let topology = &*state.topology;
    let mut nodes = topology.nodes.iter();
    if let Some((host, node)) = nodes.find(|(_, node)| node.request_id == Some(id)) {
        return match node.request? {
            NodeRequest::Leave if node.state == NodeState::Normal => {
                Some(Cancellation::Decommission(*host))
            }
            NodeRequest::Remove if state.feature_enabled(ClusterFeature::CancelledRemovals) => {
                Some(Cancellation::Removal(*host))
            }
            _ => None,
        };
    }
    let mut changes = topology.replication_changes.iter();
    if let Some((name, change)) = changes.find(|(_, change)| change.request == id) {
        let keyspace = state.schema.keyspace(name)?;
        // One that is on its way back has nowhere else to go.
        return (change.goal != keyspace.replication)
            .then_some(Cancellation::ReplicationChange(keyspace));
    }
    let mut transitions = state.tablets.transitions();
    let (table, _, tablet, transition) = transitions.find(|(.., one)| one.id == id)?;
    let back = first_stage_back(transition.stage)?;
    // Otherwise its new replica may have the last copy.
    let can_return = tablet
        .replicas
        .iter()
        .any(|one| !topology.is_excluded(one.host));
    can_return.then(|| {
        Cancellation::Transition(StageChange {
            table,
            last_token: tablet.last_token,
            transition: id,
            from: transition.stage,
            to: Some(back),
            ballot_floor: None,
            failure: Some("cancelled by an operator".to_owned()),
        })
    })
}
