//! What a group does at a tick: splits, changes of members, transfers of leadership, compaction, and falling silent.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use cql_types::HostId;
use node_cluster::Tablet;
use node_env::injected_bug;
use node_raft::{GroupId, GroupStatus, MemberId, MembersChange};

use crate::command::Split;
use crate::context::Context;
use crate::envelope::Content;
use crate::full_disk;
use crate::group::Group;
use crate::membership::{self, Step, member_of, replica_of};

pub(crate) const TICK: Duration = Duration::from_millis(50);

/// A leader without requests falls silent after so many ticks.
const IDLE_TICKS: u32 = 20;

/// It leads for so many before it makes way for the preferred leader, so that a failing transfer stalls writes seldom.
const LED_TICKS_MIN: u32 = 60;

/// A group counts as leaderless after so many.
pub(crate) const LEADERLESS_TICKS: u32 = 100;

/// A member that lacks more entries than this is not made the leader.
const LAG_MAX: u64 = 16;

/// The log of a busy group is compacted when it has so many bytes.
const LOG_BYTES: usize = 256 << 10;

/// A split has at most so many children; the rest follow in the next.
const CHILDREN_MAX: usize = 512;

/// The driver answers a change of members by then; nobody waits for that.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// To be called before the driver's tick, so that no heartbeat follows the message that puts a follower to sleep.
pub(crate) fn tick(group: &mut Group, cx: &mut Context) {
    let Some(position) = cx.driver.position(group.id) else {
        return;
    };
    if position.is_leader && group.ticks.led == 0 {
        cx.handle.counters().elections_won.add(1);
    }
    let ticks = &mut group.ticks;
    ticks.idle = ticks.idle.saturating_add(1);
    ticks.led = if position.is_leader {
        ticks.led.saturating_add(1)
    } else {
        0
    };
    let needs_leader = position.leader.is_none() && group.machine.is_some();
    ticks.leaderless = if needs_leader {
        ticks.leaderless.saturating_add(1)
    } else {
        0
    };
    if position.is_leader {
        group.replicated = cx.driver.replicated(group.id);
    }
    if position.log_bytes >= LOG_BYTES {
        group.compact(group.replicated, cx);
    }
    group.persist_commit(cx);
    if group.has_requests() {
        cx.touched.insert(group.id);
    }
    if let Some((term, status)) = group.ready_term(cx).zip(
        position
            .is_leader
            .then(|| cx.driver.status(group.id))
            .flatten(),
    ) {
        lead(group, term, &status, cx);
    }
}

fn lead(group: &mut Group, term: u64, status: &GroupStatus, cx: &mut Context) {
    let route = cx.route(group.identity);
    let tablet = route.tablet(group.identity.last);
    if cx.is_stopping {
        transfer(group, &status.members.voters, status, tablet, cx);
        return;
    }
    // Members change only afterwards: the children take those of their parent.
    if let Some(split) = split_of(group, cx) {
        if group.splitting_in != Some(term) {
            group.propose_split(term, &split, cx);
        }
        return;
    }
    let retired = || membership::remove_retired(tablet, &status.members, cx.state.topology.version);
    match membership::next_step(tablet, &status.members, group.identity.member).or_else(retired) {
        Some(Step::Change(steps)) => {
            let change = MembersChange {
                steps,
                context: Bytes::new(),
            };
            // A change that is refused is found again at the next tick.
            if cx.driver.can_propose(group.id) {
                drop(cx.driver.change_members(group.id, change, CHANGE_TIMEOUT));
            }
        }
        Some(Step::TransferTo(members)) => transfer(group, &members, status, tablet, cx),
        None if tablet.transition.is_some() || status.members.is_joint() => {}
        None => match better_leaders(group, status, tablet, cx) {
            Some(better) if group.ticks.led >= LED_TICKS_MIN => {
                transfer(group, &better, status, tablet, cx);
            }
            Some(_) => {}
            None => quiesce(group, status, tablet, cx),
        },
    }
}

/// The split that the tablets have made, and the group not yet.
fn split_of(group: &Group, cx: &Context) -> Option<Split> {
    let first = group.machine?.first;
    let below = cx
        .state
        .tablets
        .get(group.identity.table)?
        .overlapping(first, group.identity.last);
    let children = below.filter(|tablet| (first..group.first).contains(&tablet.last_token));
    let children = children.filter_map(|tablet| {
        Some((
            GroupId(tablet.raft_group.as_ref()?.id.as_u128()),
            tablet.last_token,
        ))
    });
    let children = Vec::from_iter(children.take(CHILDREN_MAX));
    (!children.is_empty()).then(|| Split {
        version: cx.state.topology.version,
        children,
    })
}

/// The members that should lead instead of this one, if there are any. A full node rejects writes. A clock that is out of sync
/// gives write times that are in order, but say nothing of when the writes were made.
fn better_leaders(
    group: &Group,
    status: &GroupStatus,
    tablet: &Tablet,
    cx: &Context,
) -> Option<BTreeSet<MemberId>> {
    let has_other_time = |member: &MemberId| {
        cx.has_other_time(tablet, *member) && !injected_bug!(cx.bugs, ImportOutsideTabletLog)
    };
    let voters = status.members.voters.iter().copied();
    let others = voters.filter(|one| *one != group.identity.member && cx.can_lead(tablet, *one));
    let better: BTreeSet<_> = if cx.clock.is_outvoted() {
        others.filter(has_other_time).collect()
    } else if full_disk::is_full(cx) {
        others.filter(|one| !has_other_time(one)).collect()
    } else {
        let preferred = preferred(group, tablet, cx).into_iter();
        preferred.filter(|one| !has_other_time(one)).collect()
    };
    (!better.is_empty()).then_some(better)
}

/// The preferred leader, if that is another member and can lead.
fn preferred(group: &Group, tablet: &Tablet, cx: &Context) -> Option<MemberId> {
    let table = group.identity.table;
    let replica = cx
        .state
        .tablets
        .get(table)?
        .preferred_leader(table, tablet.last_token)?;
    member_of(tablet, &replica)
        .filter(|member| *member != group.identity.member && cx.can_lead(tablet, *member))
}

/// Makes the most advanced of some members the leader, if one can lead and has nearly the whole log.
fn transfer(
    group: &mut Group,
    to: &BTreeSet<MemberId>,
    status: &GroupStatus,
    tablet: &Tablet,
    cx: &mut Context,
) {
    let candidates = status.peers.iter().filter(|peer| {
        to.contains(&peer.member)
            && status.members.voters.contains(&peer.member)
            && peer.matched + LAG_MAX >= status.last_index
            && peer.matched > 0
            && cx.can_lead(tablet, peer.member)
    });
    if let Some(peer) = candidates.max_by_key(|peer| (peer.is_active, peer.matched))
        && cx.driver.can_propose(group.id)
        && cx.driver.transfer_leadership(group.id, peer.member).is_ok()
    {
        group.ticks.led = 1;
    }
}

/// Whether a leader that stops has a member to make way for.
pub(crate) fn has_successor(group: &Group, cx: &Context) -> bool {
    let route = cx.route(group.identity);
    let voters = cx
        .driver
        .members(group.id)
        .into_iter()
        .flat_map(|members| &members.voters);
    let mut others = voters.filter(|member| **member != group.identity.member);
    cx.driver.position(group.id).is_some_and(|at| at.is_leader)
        && others.any(|member| cx.can_lead(route.tablet(group.identity.last), *member))
}

/// Puts an idle group to sleep. A member that is down is caught up when it is back, which wakes the group.
fn quiesce(group: &mut Group, status: &GroupStatus, tablet: &Tablet, cx: &mut Context) {
    let index = status.last_index;
    let is_settled = group.ticks.idle >= IDLE_TICKS
        && !group.has_requests()
        && group.applied == index
        && status
            .peers
            .iter()
            .all(|peer| peer.matched == index || !cx.is_member_up(tablet, peer.member));
    if !is_settled {
        return;
    }
    let (term, replicated) = (status.term, group.replicated);
    for peer in &status.peers {
        cx.send(
            group.id,
            group.identity,
            peer.member,
            Content::Quiesce {
                term,
                index,
                replicated,
            },
        );
    }
    group.sleep(replicated, cx);
}

/// Whether a member that is up needs entries that the others have long applied.
pub(crate) fn is_catching_up(group: &Group, cx: &Context) -> bool {
    let route = cx.route(group.identity);
    cx.driver.status(group.id).is_some_and(|status| {
        status.peers.iter().any(|peer| {
            peer.matched + LAG_MAX < group.applied
                && cx.is_member_up(route.tablet(group.identity.last), peer.member)
        })
    })
}

/// For a leader: the nodes of the voters that need entries which the log has dropped.
pub(crate) fn voters_behind(group: &Group, cx: &Context) -> Vec<HostId> {
    let position = cx.driver.position(group.id);
    let status = position
        .filter(|own| own.is_leader && group.replicated + 1 < own.first_index)
        .and_then(|_| cx.driver.status(group.id));
    let Some(status) = status else {
        return Vec::new();
    };
    let route = cx.route(group.identity);
    let behind = status.peers.iter().filter(|peer| {
        peer.matched + 1 < status.first_index && status.members.voters.contains(&peer.member)
    });
    let replicas =
        behind.filter_map(|peer| replica_of(route.tablet(group.identity.last), peer.member));
    replicas.map(|replica| replica.host).collect()
}

/// Drops half of a log, so that members that are a little behind need no copy.
pub(crate) fn shorten_log(group: &mut Group, cx: &mut Context) {
    if let Some(position) = cx.driver.position(group.id) {
        group.compact(
            position
                .first_index
                .midpoint(group.applied)
                .max(group.replicated),
            cx,
        );
    }
}
