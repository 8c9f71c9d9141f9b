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
    /// Whether it does without a single retired voter of even sets, once it knows of that.
    pub may_spare: bool,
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
///
/// The asker judges who can spare a voter, because a replica may learn of the retirement just after it has reported.
fn is_blocked<L: Ord>(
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
    let log_of = |id: &u64| Some(&reports.get(&group.host(*id)?)?.log);
    let is_stuck = |one: &ReplicaReport<L>| {
        let all = one.voters.iter().flatten();
        let retired =
            BTreeSet::from_iter(all.filter(|id| group.is_retired(**id, topology.version)));
        let has_retired = |voters: &BTreeSet<u64>| retired.iter().any(|id| voters.contains(*id));
        let spares = one.may_spare
            && retired.len() == 1
            && (one.voters.iter()).all(|set| !has_retired(set) || set.len().is_multiple_of(2));
        one.voters.iter().any(|set| {
            let gone = set.iter().filter(is_gone).count();
            if spares && has_retired(set) && 2 * gone == set.len() {
                // It needs the vote of each that is left, and one with a longer log refuses that.
                let mut left = set.iter().filter(|id| !is_gone(id));
                left.any(|id| log_of(id) > Some(&one.log))
            } else {
                2 * gone >= set.len()
            }
        })
    };
    let mut candidates = reports.values().filter(|one| !one.voters.is_empty());
    (candidates.clone()).any(|one| one.has_retired_voter(tablet, topology))
        && candidates.all(is_stuck)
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cql_types::{ShardId, Token, Uuid};
    use node_cluster::RaftGroup;
    use system_tables::types::NodeState;

    use super::*;
    use crate::fixtures::{host, topology};

    const EVEN: &[u64] = &[1, 2, 3, 4];

    fn report(log: u64, voters: &[&[u64]]) -> ReplicaReport<u64> {
        ReplicaReport {
            is_suspended: false,
            log,
            voters: Vec::from_iter(voters.iter().map(|set| set.iter().copied().collect())),
            may_spare: true,
        }
    }

    /// The members 1 and 2 report, the node of 3 is excluded, and 4 and 5 are retired. The voter 1,000,000 is new.
    fn are_blocked(first: ReplicaReport<u64>, second: ReplicaReport<u64>) -> bool {
        let hosts = [1, 2, 3].map(|number| host(number, 1));
        let mut topology = topology(&[1, 2, 3].map(|number| (number, NodeState::Normal)));
        topology.nodes.get_mut(&host(3, 1)).unwrap().is_excluded = true;
        let group = RaftGroup::founded(Uuid::nil(), Token::MIN, hosts.into_iter());
        let shard = ShardId(0);
        let tablet = Tablet {
            last_token: Token::MAX,
            replicas: Vec::from(hosts.map(|host| TabletReplica { host, shard })),
            transition: None,
            raft_group: Some(Arc::new(group)),
        };
        let reports = BTreeMap::from([(host(1, 1), first), (host(2, 1), second)]);
        is_blocked(&tablet, &topology, &reports)
    }

    #[test]
    fn a_group_that_spares_its_retired_voter_is_not_blocked() {
        assert!(!are_blocked(report(1, &[EVEN]), report(2, &[EVEN])));
        let unable = ReplicaReport {
            may_spare: false,
            ..report(1, &[EVEN])
        };
        assert!(are_blocked(unable.clone(), unable));
        let two_retired = report(1, &[&[1, 2, 4, 5]]);
        assert!(are_blocked(two_retired.clone(), two_retired));
    }

    #[test]
    fn a_member_that_spares_a_voter_is_of_no_use_beside_a_longer_log() {
        let joint = report(2, &[&[1, 2, 3, 4, 1_000_000], EVEN]);
        assert!(are_blocked(report(1, &[EVEN]), joint.clone()));
        assert!(!are_blocked(report(2, &[EVEN]), joint));
    }
}
