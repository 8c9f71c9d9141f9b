//! How a leader brings its group in line with its tablet. Pure.
//!
//! Voters change only in `use_new`, which is never rolled back. So a leader that sees an older stage cannot undo a change, and a
//! rollback has only a learner to remove.

use std::collections::BTreeSet;

use node_cluster::{Tablet, TabletReplica};
use node_raft::{MemberId, MemberStep, Members};
use system_tables::types::TabletStage;

/// What a leader must do next.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Change(Vec<MemberStep>),
    /// It is to be removed, and first makes one of these the leader, so that the group needs no election.
    TransferTo(BTreeSet<MemberId>),
}

pub(crate) fn member_of(tablet: &Tablet, replica: &TabletReplica) -> Option<MemberId> {
    MemberId::new(tablet.raft_group.as_ref()?.member(replica.host)?)
}

/// The replica that is a member.
pub(crate) fn replica_of(tablet: &Tablet, member: MemberId) -> Option<TabletReplica> {
    let host = tablet.raft_group.as_ref()?.host(member.get())?;
    tablet.all_replicas().find(|one| one.host == host).copied()
}

/// The voters that the stage `use_new` asks for; `None` in any other.
pub(crate) fn new_voters(tablet: &Tablet) -> Option<BTreeSet<MemberId>> {
    let transition = tablet.transition.as_ref();
    let new = &transition
        .filter(|one| one.stage == TabletStage::UseNew)?
        .new_replicas;
    new.iter().map(|one| member_of(tablet, one)).collect()
}

pub(crate) fn next_step(tablet: &Tablet, members: &Members, leader: MemberId) -> Option<Step> {
    if members.is_joint() {
        return None;
    }
    if let Some(new) = new_voters(tablet).filter(|new| *new != members.voters) {
        let added = new.difference(&members.voters).copied();
        let mut steps = Vec::from_iter(added.map(MemberStep::AddVoter));
        if new.contains(&leader) {
            let removed = members.voters.difference(&new).copied();
            steps.extend(removed.map(MemberStep::Remove));
        } else if steps.is_empty() {
            return Some(Step::TransferTo(new));
        }
        return Some(Step::Change(steps));
    }
    let learns = tablet.transition.as_ref().is_some_and(|transition| {
        matches!(
            transition.stage,
            TabletStage::Streaming | TabletStage::WriteBothReadNew
        )
    });
    let pending = tablet.pending_replica().filter(|_| learns);
    let learner = pending.and_then(|replica| member_of(tablet, &replica));
    let stale = members.learners.iter().filter(|one| Some(**one) != learner);
    let mut steps = Vec::from_iter(stale.copied().map(MemberStep::Remove));
    // One that votes already must not be demoted by a leader that has not seen `use_new`.
    steps.extend(
        learner
            .filter(|learner| !members.contains(*learner))
            .map(MemberStep::AddLearner),
    );
    (!steps.is_empty()).then_some(Step::Change(steps))
}

/// Removes the voters whose replicas were given up without a transition, as of a `version` of the topology.
pub(crate) fn remove_retired(tablet: &Tablet, members: &Members, version: i64) -> Option<Step> {
    let group = tablet.raft_group.as_ref().filter(|_| !members.is_joint())?;
    let is_retired = |voter: &MemberId| group.is_retired(voter.get(), version);
    let retired = members.voters.iter().copied().filter(is_retired);
    let steps = Vec::from_iter(retired.map(MemberStep::Remove));
    (!steps.is_empty()).then_some(Step::Change(steps))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cql_types::{HostId, ShardId, Token, Uuid, WriteTime};
    use node_cluster::{RaftGroup, Transition};
    use system_tables::types::TabletTransition;

    use super::*;

    fn member(id: u64) -> MemberId {
        MemberId::new(id).unwrap()
    }

    fn members(voters: &[u64], learners: &[u64]) -> Members {
        Members {
            learners: learners.iter().copied().map(member).collect(),
            ..Members::of_voters(voters.iter().copied().map(member))
        }
    }

    /// Moves from member 3 to member 4.
    fn moving(stage: TabletStage) -> Tablet {
        let replicas = |hosts: &[u128]| {
            Vec::from_iter(hosts.iter().map(|host| TabletReplica {
                host: HostId(Uuid::from_u128(*host)),
                shard: ShardId(0),
            }))
        };
        Tablet {
            last_token: Token::MAX,
            replicas: replicas(&[1, 2, 3]),
            transition: Some(Box::new(Transition {
                stage,
                new_replicas: replicas(&[1, 2, 4]),
                kind: TabletTransition::Migration,
                id: Uuid::nil(),
                version: 1,
                started: WriteTime(0),
                reason: "".into(),
            })),
            raft_group: Some(Arc::new(RaftGroup::founded(
                Uuid::nil(),
                Token::MIN,
                replicas(&[1, 2, 3, 4]).iter().map(|one| one.host),
            ))),
        }
    }

    #[test]
    fn the_pending_replica_learns_and_then_takes_the_vote() {
        let step = |stage, members| next_step(&moving(stage), &members, member(1));
        let change = |steps: &[MemberStep]| Some(Step::Change(steps.to_vec()));
        assert_eq!(
            step(TabletStage::WriteBothReadOld, members(&[1, 2, 3], &[])),
            None
        );
        assert_eq!(
            step(TabletStage::Streaming, members(&[1, 2, 3], &[])),
            change(&[MemberStep::AddLearner(member(4))])
        );
        assert_eq!(
            step(TabletStage::WriteBothReadNew, members(&[1, 2, 3], &[4])),
            None
        );
        assert_eq!(
            step(TabletStage::CleanupTarget, members(&[1, 2, 3], &[4])),
            change(&[MemberStep::Remove(member(4))])
        );
        assert_eq!(
            step(TabletStage::UseNew, members(&[1, 2, 3], &[4])),
            change(&[
                MemberStep::AddVoter(member(4)),
                MemberStep::Remove(member(3))
            ])
        );
        assert_eq!(step(TabletStage::UseNew, members(&[1, 2, 4], &[])), None);
    }

    #[test]
    fn a_leader_that_sees_an_older_stage_undoes_nothing() {
        let tablet = moving(TabletStage::WriteBothReadNew);
        assert_eq!(
            next_step(&tablet, &members(&[1, 2, 4], &[]), member(1)),
            None
        );
    }

    #[test]
    fn a_leaving_leader_never_removes_itself() {
        let step = |members| next_step(&moving(TabletStage::UseNew), &members, member(3));
        assert_eq!(
            step(members(&[1, 2, 3], &[4])),
            Some(Step::Change(vec![MemberStep::AddVoter(member(4))]))
        );
        assert_eq!(
            step(members(&[1, 2, 3, 4], &[])),
            Some(Step::TransferTo([1, 2, 4].map(member).into()))
        );
    }
}
