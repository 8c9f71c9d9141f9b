//! Says where a replica's writes to a tablet end, so that a recovery, or a tablet with suspended replicas, can choose the best.
//!
//! Group 0 commits a split before the tablet's group does. A replica that has not applied it has no log of the new tablet, and
//! that is no empty log: the tablet's writes are in the log of the group that it is split off, whether that runs or is suspended.

use cql_types::{TableId, Token};
use node_env::injected_bug;
use node_replica::{WriteCause, WriteError};

use crate::context::Context;
use crate::groups::{Groups, id_of, wanted};
use crate::log_store::Identity;
use crate::operation::{LogEnd, Refusal, Standing};
use crate::retired::may_spare;

/// Where this shard's replica of a tablet stands. `last` is its last token as the asker knows it: this node may not even have
/// applied the split in group 0.
pub(crate) fn standing(
    groups: &Groups,
    table: TableId,
    last: Token,
    cx: &Context,
) -> Result<Standing, Refusal> {
    let map = cx.state.tablets.get(table).ok_or(Refusal::Retry(None))?;
    let own = map.tablet(last).and_then(|tablet| wanted(tablet, cx));
    let (group, member) = own.ok_or(Refusal::Retry(None))?;
    // The asker may know the merged tablet, whose log begins anew and would seem shorter.
    if group.merge.is_some() && !injected_bug!(cx.bugs, ReportFrozenLog) {
        return Err(Refusal::Retry(Some(cx.state.local.host_id)));
    }
    let nearest = groups.nearest_log(Identity {
        table,
        last,
        member,
    });
    let looks_for_parent = !injected_bug!(cx.bugs, RecoverChildOnAnySurvivor);
    if looks_for_parent && !groups.failed.is_empty() {
        let bound = nearest.map_or(Token::MAX, |log| log.last);
        let nearer = map.overlapping(last, bound);
        let mut nearer = nearer.filter_map(|tablet| wanted(tablet, cx));
        if nearer.any(|(group, one)| one == member && groups.failed.contains(&id_of(group))) {
            let stopped = WriteError::Failed(WriteCause::ReplicaStopped);
            return Err(Refusal::Failed(stopped));
        }
    }
    let log = nearest.filter(|log| log.has(last) && (looks_for_parent || log.last == last));
    let end = log.and_then(|log| {
        let (term, index) = match groups.suspended.get(&log.id) {
            Some(left) => left.end(),
            None => cx
                .driver
                .position(log.id)
                .map(|at| (at.last_term, at.last_index))?,
        };
        Some(LogEnd {
            term,
            index,
            ancestor: (log.last != last).then_some(log.last),
        })
    });
    let members = log.and_then(|log| cx.driver.members(log.id));
    let voters = members.iter().flat_map(|all| [&all.voters, &all.outgoing]);
    let voters = voters.filter(|set| !set.is_empty());
    let voters = Vec::from_iter(voters.map(|set| set.iter().map(|id| id.get()).collect()));
    let running = log.and_then(|log| groups.running.get(&log.id));
    // What is kept of a former member says nothing about a new one.
    let left = groups.suspended.get(&id_of(group));
    Ok(Standing {
        is_suspended: left.is_some_and(|left| left.0.identity.member == member),
        end: end.unwrap_or_default(),
        voters,
        may_spare: running.is_some_and(|group| may_spare(group, cx)),
    })
}
