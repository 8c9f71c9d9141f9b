//! What becomes of a strongly consistent tablet when one of its replicas may have lost Raft entries or votes.
//!
//! That replica is *suspended*: it never takes part under its member id again, unless it goes on alone. It leaves the tablet,
//! and the balancer builds a new one, only when a majority without it has all that is committed. If no such majority can
//! exist, the tablet goes on from its best replica.
//!
//! The member id of a replica that has left is *retired*, and the leader removes it. Until then a group can do without one such voter.
//! With several, the loss of another replica can leave the group without a majority although its tablet has one. That loses no write,
//! since a majority of the tablet's replicas has each, so the tablet goes on from its best replica then too.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::{HostId, TableId};
use node_cluster::{Completeness, Tablet, TabletReplica, Topology};
use system_tables::types::TabletStage;

/// Takes replicas from a tablet at once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaLoss {
    /// Its table.
    pub table: TableId,
    /// As it was when its replicas were asked. Any change voids the request.
    pub tablet: Tablet,
    /// Those that stay; never none.
    pub replicas: Vec<TabletReplica>,
    /// With these its transition goes on; otherwise that ends.
    pub new_replicas: Option<Vec<TabletReplica>>,
    /// Whether those that stay are known to have every acknowledged write.
    pub is_lossless: bool,
}

/// What a replica that has all rows of its tablet says of itself.
#[derive(Debug, Clone)]
pub struct ReplicaReport<L> {
    /// Whether it may have lost Raft state.
    pub is_suspended: bool,
    /// How far its log goes.
    pub log: L,
    /// The sets of member ids of which it needs a majority each; none if it cannot lead.
    pub voters: Vec<BTreeSet<u64>>,
}

impl<L> ReplicaReport<L> {
    /// Whether its group still counts the vote of a replica that has left the tablet.
    #[must_use]
    pub fn has_retired_voter(&self, tablet: &Tablet, topology: &Topology) -> bool {
        let mut voters = self.voters.iter().flatten();
        let group = tablet.raft_group.as_ref();
        group.is_some_and(|group| voters.any(|id| group.is_retired(*id, topology.version)))
    }
}

/// Whether retired voters leave every replica short of a majority for good. No log of the group can grow then.
fn is_blocked<L>(
    tablet: &Tablet,
    topology: &Topology,
    reports: &BTreeMap<HostId, ReplicaReport<L>>,
) -> bool {
    let Some(group) = &tablet.raft_group else {
        return false;
    };
    let is_gone = |id: &&u64| match group.host(**id) {
        Some(host) => {
            topology.is_excluded(host) || reports.get(&host).is_some_and(|one| one.is_suspended)
        }
        None => group.is_retired(**id, topology.version),
    };
    let is_lost =
        |voters: &BTreeSet<u64>| 2 * voters.iter().filter(is_gone).count() >= voters.len();
    let mut candidates = reports.values().filter(|one| !one.voters.is_empty());
    (candidates.clone()).any(|one| one.has_retired_voter(tablet, topology))
        && candidates.all(|one| one.voters.iter().any(is_lost))
}

fn hosts(replicas: &[TabletReplica]) -> BTreeSet<HostId> {
    replicas.iter().map(|replica| replica.host).collect()
}

fn stage(tablet: &Tablet) -> Option<TabletStage> {
    tablet.transition.as_ref().map(|one| one.stage)
}

impl ReplicaLoss {
    /// The nodes that have all rows of a tablet, and may still be asked.
    #[must_use]
    pub fn holders(tablet: &Tablet, topology: &Topology) -> BTreeSet<HostId> {
        let all = tablet.all_replicas().map(|replica| replica.host);
        all.filter(|host| !topology.is_excluded(*host))
            .filter(|host| matches!(tablet.storage_on(*host), Some((_, Completeness::Complete))))
            .collect()
    }

    /// Takes a suspended replica away that the others do not need. `None` if its transition is about to do that.
    #[must_use]
    pub fn without(table: TableId, tablet: &Tablet, host: HostId) -> Option<Self> {
        let others = |all: &[TabletReplica]| {
            Vec::from_iter(all.iter().copied().filter(|one| one.host != host))
        };
        let replicas = others(&tablet.replicas);
        let new_replicas = match (stage(tablet), &tablet.transition) {
            (Some(TabletStage::Cleanup | TabletStage::EndMigration), _) => return None,
            // The voters may have changed already, so this stage is never rolled back while it has a replica to add or drop.
            (Some(TabletStage::UseNew), Some(transition)) => {
                let new = others(&transition.new_replicas);
                if new == transition.new_replicas {
                    return None;
                }
                Some(new).filter(|new| !new.is_empty() && hosts(new) != hosts(&replicas))
            }
            (Some(_) | None, _) => None,
        };
        (!replicas.is_empty()).then(|| Self {
            table,
            tablet: tablet.clone(),
            replicas,
            new_replicas,
            is_lossless: true,
        })
    }

    /// Leaves a tablet with its best replica, if too many voters are suspended or retired for a majority ever to form.
    ///
    /// `None` unless all holders have reported, or if acknowledged writes may be lost and no operator has accepted that.
    #[must_use]
    pub fn keeping_best<L: Ord>(
        table: TableId,
        tablet: &Tablet,
        topology: &Topology,
        reports: &BTreeMap<HostId, ReplicaReport<L>>,
        accepts_loss: bool,
    ) -> Option<Self> {
        let is_absent = |host| reports.get(&host).is_none_or(|one| one.is_suspended);
        // A majority that was lost with its nodes waits for `nodetool recovertablets`.
        if !reports.keys().eq(&Self::holders(tablet, topology))
            || !(tablet.lacks_majority(is_absent) || is_blocked(tablet, topology, reports))
            || tablet.has_lost_majority(topology)
        {
            return None;
        }
        // Every majority has a member among half of the voters.
        let has_half = |voters: &[TabletReplica]| {
            2 * voters.iter().filter(|one| !is_absent(one.host)).count() >= voters.len()
        };
        let is_lossless = has_half(tablet.replica_sets().write)
            && (stage(tablet) != Some(TabletStage::UseNew) || has_half(&tablet.replicas));
        let candidates = reports
            .iter()
            .filter(|(_, one)| !is_lossless || !one.is_suspended);
        let (best, _) = candidates.max_by_key(|(_, one)| (&one.log, !one.is_suspended))?;
        let (replica, _) = tablet.storage_on(*best)?;
        (is_lossless || accepts_loss).then(|| Self {
            table,
            tablet: tablet.clone(),
            replicas: vec![replica],
            new_replicas: None,
            is_lossless,
        })
    }
}
