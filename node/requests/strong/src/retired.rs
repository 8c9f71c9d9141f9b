//! Lets a group do without the voter of a replica that was given up, before its leader has removed that voter.
//!
//! A majority is three of four voters, but only two of the three remaining replicas. If one of those dies, the group could
//! not even elect the leader that removes the voter. So each member that has applied the command of group 0 counts the voter as
//! agreeing, which makes a majority of the tablet's replicas a quorum. With an odd number of voters it is one anyway.
//!
//! All members must choose the same voter, whatever state of group 0 each has. So a member chooses only while a single voter is
//! retired: a member ID never comes back, so that is the first one for all.

use node_cluster::{ClusterFeature, Tablet};
use node_raft::MemberId;

use crate::context::Context;
use crate::group::Group;

/// Whether a member spares a single retired voter as soon as that has left its tablet, whatever becomes of other tablets.
pub(crate) fn may_spare(group: &Group, cx: &Context) -> bool {
    cx.state.feature_enabled(ClusterFeature::DataFormat6)
        && group.machine.is_some_and(|one| one.first == group.first)
}

/// The retired voter that a member counts as agreeing.
pub(crate) fn spared_voter(group: &Group, cx: &Context) -> Option<MemberId> {
    // A member of release 0.5 with the longest log could neither lead nor let another member lead.
    if !cx.state.feature_enabled(ClusterFeature::DataFormat6) {
        return None;
    }
    let (map, last) = (
        cx.state.tablets.get(group.identity.table)?,
        group.identity.last,
    );
    let (tablet, members) = (map.tablet(last)?, cx.driver.members(group.id)?);
    let has_left = |tablet: &Tablet, voter: MemberId| {
        let recorded = tablet.raft_group.as_ref();
        recorded.is_some_and(|one| one.is_retired(voter.get(), cx.state.topology.version))
    };
    let voters = members.all_voters().into_iter();
    let mut retired = voters.filter(|voter| has_left(tablet, *voter));
    let voter = retired.next()?;
    // The log also has the writes of the tablets that it has yet to split off, and a majority of their replicas must have each.
    let mut tablets = map.overlapping(group.machine?.first, last);
    let is_spared = retired.next().is_none()
        && members.can_spare(voter)
        && tablets.all(|one| has_left(one, voter));
    is_spared.then_some(voter)
}
