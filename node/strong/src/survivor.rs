//! Says where a replica's writes to a tablet end, so that a recovery can choose among the survivors.
//!
//! Group 0 commits a split before the tablet's group does. A replica that has not applied it has no group for the new tablet, and
//! that is no empty log: the tablet's writes are in the log of the group that it is split off.

use cql_types::{TableId, Token};
use node_env::injected_bug;
use node_raft::GroupId;
use node_replica::{WriteCause, WriteError};

use crate::context::Context;
use crate::groups::Groups;
use crate::operation::{LogEnd, Outcome, Refusal, Response};

/// The response to [`Operation::LogEnd`](crate::Operation::LogEnd).
pub(crate) fn log_end(groups: &Groups, table: TableId, token: Token, cx: &Context) -> Response {
    let map = cx.state.tablets.get(table).ok_or(Refusal::Retry(None))?;
    let looks_for_parent = !injected_bug!(cx.bugs, RecoverChildOnAnySurvivor);
    let (host, mut own) = (cx.state.local.host_id, None);
    // A tablet that was split off lies below its parent, and has the same member ids.
    for tablet in map.overlapping(token, Token::MAX) {
        let Some(group) = &tablet.raft_group else {
            break;
        };
        let (last, member) = *own.get_or_insert((tablet.last_token, group.member(host)));
        let (id, is_own) = (GroupId(group.id.as_u128()), tablet.last_token == last);
        if !is_own && !looks_for_parent {
            break;
        }
        if group.member(host) != member {
            continue;
        }
        if groups.failed.contains(&id) && looks_for_parent {
            let stopped = WriteError::Failed(WriteCause::ReplicaStopped);
            return Err(Refusal::Failed(stopped));
        }
        let Some(running) = groups.running.get(&id) else {
            continue;
        };
        let has_writes = running.machine.is_some_and(|machine| machine.first <= last);
        let position = cx.driver.position(id).filter(|_| has_writes);
        let end = position.map(|at| LogEnd {
            term: at.last_term,
            index: at.last_index,
            ancestor: (!is_own).then_some(tablet.last_token),
        });
        return Ok(Outcome::LogEnd(end.unwrap_or_default()));
    }
    Ok(Outcome::LogEnd(LogEnd::default()))
}
