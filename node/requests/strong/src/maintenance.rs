//! What a group does at a tick: splits, changes of members, transfers of leadership, compaction, and falling silent.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use cql_types::HostId;
use node_cluster::Tablet;
use node_env::injected_bug;
use node_raft::{GroupId, GroupStatus, MemberId, MembersChange};

use crate::command::Split;
use crate::context::{Context, TICK_MILLIS};
use crate::envelope::Content;
use crate::full_disk;
use crate::group::Group;
use crate::membership::{self, Step, member_of, replica_of};

pub(crate) const TICK: Duration = Duration::from_millis(TICK_MILLIS);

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
    // Over slow links, one leader after the other is elected and steps down before it commits its first entry.
    let has_committed = group.applied_term == position.term;
    let awaits_commit = !has_committed && position.last_term == position.term && !group.is_copying;
    let needs_leader = (position.leader.is_none() || awaits_commit) && group.machine.is_some();
    ticks.leaderless = if needs_leader {
        (ticks.leaderless + 1).min(2 * LEADERLESS_TICKS)
    } else if has_committed {
        0
    } else {
        // It is catching up, and cannot tell yet whether its leader commits.
        ticks.leaderless.saturating_sub(1)
    };
    if position.is_leader {
        group.replicated = cx.driver.replicated(group.id);
    } else {
        group.drop_abandoned_rows();
    }
    if position.log_bytes >= LOG_BYTES {
        group.compact(group.replicated, cx);
    }
    group.persist_commit(cx);
    if let Some(participant) = group
        .leader
        .as_mut()
        .and_then(|one| one.participant.as_mut())
    {
        participant.tick(cx);
    }
    group.barriers.tick(position.is_leader);
    if group.has_requests() || group.has_transactions() {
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
    // A retired voter goes first, because other voters may not be able to spare it.
    let retired = membership::remove_retired(tablet, &status.members, cx.state.topology.version);
    let next = || membership::next_step(tablet, &status.members, group.identity.member);
    match retired.or_else(next) {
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
        Some(Step::TransferTo(members)) => {
            transfer(group, &members, status, tablet, cx);
        }
        None if tablet.transition.is_some() || status.members.is_joint() => {}
        None => match better_leaders(group, status, tablet, cx) {
            Some(better)
                if group.ticks.led >= LED_TICKS_MIN && !must_wait(group, &better, tablet, cx) =>
            {
                if transfer(group, &better, status, tablet, cx) && is_fit_to_lead(cx) {
                    group.returns.add(cx.clock.monotonic());
                }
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
        let can_lead = |one: MemberId| cx.can_lead(tablet, one) && !has_other_time(&one);
        preferred(group, tablet, can_lead, cx).into_iter().collect()
    };
    (!better.is_empty()).then_some(better)
}

/// The preferred leader, if that is another member and can lead. While it cannot, a leader outside
/// the preferred data center makes way for another member there.
fn preferred(
    group: &Group,
    tablet: &Tablet,
    can_lead: impl Fn(MemberId) -> bool,
    cx: &Context,
) -> Option<MemberId> {
    let (route, table, last) = (
        cx.route(group.identity),
        group.identity.table,
        tablet.last_token,
    );
    let (local, recorded) = (cx.state.local.host_id, tablet.raft_group.as_ref()?);
    let is_able = |host| {
        recorded
            .member(host)
            .and_then(MemberId::new)
            .is_some_and(&can_lead)
    };
    let mut replica = route.preferred_leader(table, last)?;
    if replica.host != local && !is_able(replica.host) {
        let other = route.leader_in_data_center(table, last, is_able);
        replica = other.filter(|_| !route.is_in_leader_data_center(local))?;
    }
    member_of(tablet, &replica).filter(|member| *member != group.identity.member)
}

/// Whether a transfer to a member would bring the leadership into the preferred data center.
fn is_return(group: &Group, tablet: &Tablet, to: MemberId, cx: &Context) -> bool {
    let route = cx.route(group.identity);
    !route.is_in_leader_data_center(cx.state.local.host_id)
        && replica_of(tablet, to).is_some_and(|one| route.is_in_leader_data_center(one.host))
}

fn is_fit_to_lead(cx: &Context) -> bool {
    !cx.clock.is_outvoted() && !full_disk::is_full(cx)
}

/// Whether a leader that is fit to lead keeps its place, because the preferred data center has
/// only just come back, or the preferred leader has lately failed to keep the leadership.
fn must_wait(group: &Group, to: &BTreeSet<MemberId>, tablet: &Tablet, cx: &Context) -> bool {
    let is_early = |member: MemberId| {
        let steady_at = replica_of(tablet, member).and_then(|one| cx.steady_at.get(&one.host));
        is_return(group, tablet, member, cx) && steady_at.is_some_and(|at| !at.has_passed())
    };
    is_fit_to_lead(cx)
        && (!group.returns.is_due(cx.clock.monotonic()) || to.iter().copied().all(is_early))
}

/// Makes the most advanced of some members the leader, if one can lead and has nearly the whole log. Those in the preferred data
/// center come first. Returns whether the transfer has begun.
fn transfer(
    group: &mut Group,
    to: &BTreeSet<MemberId>,
    status: &GroupStatus,
    tablet: &Tablet,
    cx: &mut Context,
) -> bool {
    let candidates = status.peers.iter().filter(|peer| {
        to.contains(&peer.member)
            && status.members.voters.contains(&peer.member)
            && peer.matched + LAG_MAX >= status.last_index
            && peer.matched > 0
            && cx.can_lead(tablet, peer.member)
    });
    let is_preferred = |member| {
        let route = cx.route(group.identity);
        replica_of(tablet, member).is_some_and(|one| route.is_in_leader_data_center(one.host))
    };
    let best =
        candidates.max_by_key(|peer| (peer.is_active, is_preferred(peer.member), peer.matched));
    let has_begun = best.is_some_and(|peer| {
        cx.driver.can_propose(group.id)
            && cx.driver.transfer_leadership(group.id, peer.member).is_ok()
    });
    if has_begun {
        group.ticks.led = 1;
    }
    has_begun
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
        && !group.has_transactions()
        && group.applied == index
        && cx.is_majority_up(tablet)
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
