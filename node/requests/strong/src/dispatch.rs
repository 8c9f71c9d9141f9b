//! Gives a request to the group of its tablet, or to the shard that has that.

use std::sync::Arc;

use node_cluster::Tablet;
use node_env::injected_bug;
use node_raft::GroupId;
use node_replica::WriteError;

use crate::context::{AfterSync, Context};
use crate::groups::{Groups, id_of};
use crate::handle::Request;
use crate::holders::Holder;
use crate::operation::{Operation, Outcome, Refusal, Response};
use crate::standby::needs_admission;
use crate::{copy, freeze, survivor};

pub(crate) fn dispatch(mut request: Request, groups: &mut Groups, cx: &mut Context) {
    let route = cx.state.route(request.table.id);
    let route = route.filter(|route| !route.has_replaced(&request.table));
    let tablet = route.as_ref().map(|route| route.tablet(request.token));
    let Some((tablet, recorded)) = tablet.and_then(|one| Some((one, one.raft_group.as_deref()?)))
    else {
        return request.responder.retry(None);
    };
    let id = id_of(recorded);
    // A CDC log is read behind the barriers of its base table, whose newest options say what is captured.
    let base = request
        .table
        .cdc_base
        .and_then(|id| cx.state.schema.table_by_id(id));
    let newest = base.or_else(|| route.as_ref()?.captured_table());
    if let Some(table) = newest.filter(|table| !Arc::ptr_eq(table, &request.table)) {
        // The leader could not tell any more under which standby state it was admitted.
        let is_fenced = (route.as_ref()).is_some_and(|route| route.has_fenced(&request.table));
        if is_fenced && needs_admission(&request.operation) {
            return request.responder.retry(None);
        }
        request.table = Arc::clone(table);
    }
    // An import repeats this with the state that it began with, which may name a former shard.
    if matches!(*request.operation, Operation::Advance(_))
        && let Some(Holder::Shard(shard)) = cx.holders.holder(id)
        && shard != cx.replica.shard()
    {
        return cx.handle.pass_on(shard, request);
    }
    // Clients are served only on the shard that reads the rows of the tablet.
    let is_here = !groups.leaving.contains_key(&id);
    match *request.operation {
        Operation::AwaitWrite(after) => match groups.running.get_mut(&id) {
            Some(group) => {
                group.watchers.add(after, request.responder);
                group.watchers.notify(group.last_time());
            }
            None => request.responder.retry(None),
        },
        // A time that is committed stays so, and any member may tell.
        Operation::AdvanceTo(time)
            if let Some(group) = groups.running.get(&id)
                && group
                    .machine
                    .is_some_and(|one| one.first <= request.token && time <= one.last_time)
                && request.truncation == cx.state.last_truncation([request.table.id]) =>
        {
            let outcome = Outcome::Covered(time, group.identity.last);
            request.responder.respond(Ok(outcome));
        }
        Operation::Write(_)
        | Operation::Conditional(_)
        | Operation::Increment(_)
        | Operation::Logged(..)
        | Operation::Replay(_)
        | Operation::Transaction(..)
        | Operation::Fence(_)
        | Operation::AdvanceTo(_)
        | Operation::Advance(_) => {
            // A merge founds its group on the rows that the replicas had when they were asked.
            // It also needs the transactions to end, for which the leader refuses their prepares.
            let takes_writes = !cx.is_frozen(recorded)
                || request.operation.is_transaction() && request.operation.lock().is_none()
                || injected_bug!(cx.bugs, WriteWhileFrozen);
            match groups.running.get_mut(&id) {
                Some(group) if is_here && takes_writes => group.write(request, cx),
                Some(_) | None => request.responder.retry(None),
            }
        }
        Operation::Settle(last)
            if last != tablet.last_token && !injected_bug!(cx.bugs, CdcFeedWithoutCoverage) =>
        {
            let stale = Refusal::Failed(WriteError::Stale);
            request.responder.respond(Err(stale));
        }
        Operation::Barrier | Operation::ReadBarrier(_) | Operation::Settle(_) => {
            match groups.running.get_mut(&id) {
                Some(group) if is_here => group.barrier(request, cx),
                Some(_) | None => request.responder.retry(None),
            }
        }
        Operation::Raise(_)
        | Operation::Flush(_)
        | Operation::Standing
        | Operation::LogEnd
        | Operation::Frozen(_) => match cx.holders.holder(id) {
            Some(Holder::Shard(shard)) if shard != cx.replica.shard() => {
                cx.handle.pass_on(shard, request);
            }
            Some(Holder::Moving(_)) => request.responder.retry(Some(cx.state.local.host_id)),
            // Another shard may have its state, and be unable to read it.
            None if !groups.contains(id) => request.responder.retry(None),
            Some(Holder::Shard(_)) | None => serve_held(request, (id, tablet), groups, cx),
        },
    }
}

/// Serves a request about the Raft state of a replica, which this shard holds.
fn serve_held(
    request: Request,
    (id, tablet): (GroupId, &Tablet),
    groups: &mut Groups,
    cx: &mut Context,
) {
    let (table, token, local) = (request.table.id, request.token, cx.state.local.host_id);
    let response: Response = match (&*request.operation, groups.running.get_mut(&id)) {
        (Operation::LogEnd, _) => {
            let standing = survivor::standing(groups, table, token, cx);
            let end = standing.map(|standing| Outcome::LogEnd(standing.end));
            return request.responder.respond(end);
        }
        (Operation::Standing, _) => {
            survivor::standing(groups, table, token, cx).map(Outcome::Standing)
        }
        (&Operation::Frozen(asked), _) => freeze::respond(groups, tablet, asked, cx),
        // The rows may be of transactions that came after the cut of a backup.
        (Operation::Raise(_), _) if cx.handle.transactions().delays_imports() => {
            return request.responder.retry(Some(local));
        }
        // The merge may have been told the last write time already.
        (&Operation::Raise(time), Some(group))
            if time > group.last_time()
                && tablet
                    .raft_group
                    .as_deref()
                    .is_some_and(|one| cx.is_frozen(one)) =>
        {
            return request.responder.retry(Some(local));
        }
        (&Operation::Raise(time), Some(group)) => {
            group.raise(time, cx);
            Ok(Outcome::Covered(time, group.identity.last))
        }
        (&Operation::Flush(wanted), Some(group)) => return copy::flush(group, wanted, request, cx),
        (Operation::Raise(_) | Operation::Flush(_), None) => return request.responder.retry(None),
        (
            Operation::Write(_)
            | Operation::Conditional(_)
            | Operation::Increment(_)
            | Operation::Logged(..)
            | Operation::Replay(_)
            | Operation::Advance(_)
            | Operation::AdvanceTo(_)
            | Operation::Fence(_)
            | Operation::AwaitWrite(_)
            | Operation::Transaction(..)
            | Operation::ReadBarrier(_)
            | Operation::Settle(_)
            | Operation::Barrier,
            _,
        ) => unreachable!("group {id} serves a client's request outside its log"),
    };
    // The caller relies on the response after a crash too: it stores rows up to the raised time,
    // merges the tablet, or lets a replica that has gone on alone forget its suspension.
    match response {
        Ok(outcome) => cx
            .after_sync
            .push(AfterSync::Respond(request.responder, outcome)),
        Err(refusal) => request.responder.respond(Err(refusal)),
    }
}
