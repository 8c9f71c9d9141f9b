//! The rule that leaves one intact copy of each acknowledged write.
//!
//! Any fault can end in the replacement of its node, so a damaged node counts as having no copy until
//! it is healed. Tablets move meanwhile, so the rule assumes that each has replicas on all such nodes.
//! With damage, clients write at QUORUM, and the log of a Raft group needs a majority.

use std::collections::BTreeSet;
use std::rc::Rc;

use cql_types::HostId;
use node_cluster::{ClusterState, Tablet};

use crate::world::{Host, World, voters};

/// Which replicas of the eventually consistent tablets have each acknowledged write.
pub(super) enum Replicas {
    /// Some quorum has it.
    Unequal,
    /// All have it, except those on these nodes.
    EqualWithout(Vec<HostId>),
}

/// The members, and the former members whose replicas are not rebuilt yet.
fn nodes_of(state: &ClusterState) -> BTreeSet<HostId> {
    let tablets = state.user_tablets().flat_map(|(_, map)| map.tablets());
    let holders = tablets.flat_map(Tablet::all_replicas).map(|it| it.host);
    let members = state.topology.present().map(|(id, _)| id);
    members.chain(holders).collect()
}

/// Whether one of `factor` equal replicas keeps the writes so far, and each quorum keeps the later ones.
/// The `damaged` nodes are among the `lost` ones, but they still acknowledge writes.
const fn equal_replicas_keep_a_copy(factor: usize, lost: usize, damaged: usize) -> bool {
    lost < factor && damaged <= factor / 2
}

/// Whether an intact copy of each acknowledged write remains if the damaged nodes and `victim` lose all that they have.
pub(super) fn leaves_a_copy(world: &World, victim: Option<&Host>, replicas: &Replicas) -> bool {
    let (state, hosts) = (world.state(), world.hosts());
    let is_damaged = |host: &Host| {
        victim.is_some_and(|victim| std::ptr::eq(victim, host))
            || host.damage().is_some_and(|known| known.may_lose_writes)
    };
    let is_intact = |id: &HostId| {
        let host = hosts.iter().find(|host| host.id.get() == Some(*id));
        !state.topology.is_out(*id)
            && !matches!(replicas, Replicas::EqualWithout(absent) if absent.contains(id))
            && host.is_some_and(|host| {
                !host.is_stopped() && !host.lacks_writes.get() && !is_damaged(host.as_ref())
            })
    };
    let (nodes, voters) = (nodes_of(&state), voters(&state));
    let lost = nodes.iter().filter(|id| !is_intact(id)).count();
    let lost_voters = voters.iter().filter(|id| !is_intact(id)).count();
    let damaged = hosts
        .iter()
        .map(Rc::as_ref)
        .filter(|host| is_damaged(host))
        .count();
    let leaving = hosts.iter().filter(|host| host.is_leaving.get()).count();
    let keeps_copy = |tablet: &Tablet| {
        let new = tablet.transition.as_ref().map(|it| it.new_replicas.len());
        let factor = tablet.replicas.len().min(new.unwrap_or(usize::MAX));
        let factor = factor.min(world.coming_factor.get().unwrap_or(usize::MAX));
        match replicas {
            _ if tablet.raft_group.is_some() => 2 * lost < factor,
            _ if world.variant.converts && 2 * lost >= factor => false,
            Replicas::EqualWithout(_) => equal_replicas_keep_a_copy(factor, lost, damaged),
            // Any fault may put one more node out, and no recovery waits for that one.
            Replicas::Unequal => lost + usize::from(world.variant.is_healing) <= factor / 2,
        }
    };
    let mut tablets = state.user_tablets().flat_map(|(_, map)| map.tablets());
    2 * lost + leaving < nodes.len() && 2 * lost_voters < voters.len() && tablets.all(keeps_copy)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repair_makes_up_for_an_absent_replica_but_not_for_a_damaged_quorum() {
        assert!(equal_replicas_keep_a_copy(3, 2, 1));
        assert!(!equal_replicas_keep_a_copy(3, 2, 2));
        assert!(!equal_replicas_keep_a_copy(3, 3, 1));
    }
}
