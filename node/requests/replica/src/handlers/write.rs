//! `write`: a replica applies mutations, and responds when they are durable.

use std::ops::ControlFlow;
use std::rc::Rc;

use cql_mutation::{Mutation, RowMutation};
use cql_types::Consistency;
use node_env::injected_bug;
use node_rpc::{Reply, Request};
use node_storage::LogPosition;
use system_tables::system::batchlog_v2;

use super::service::ReplicaService;
use crate::batchlog_entry::{batch_in_entry, redirect_late_entry};
use crate::error::WriteError;
use crate::fallback::ApplyOutcome;
use crate::fencing::{Fence, Origin};
use crate::messages::mutations;
use crate::messages::response::{encode_write, encode_write_for};
use crate::messages::write::split;
use crate::replica::Replica;
use crate::truncation::{fence_of, tables_of};
use crate::write_routing::local_owner;

/// Mutations that only change rows go from the request into the commit log and the memtable. Any
/// other write, and one that cannot be applied at once, is decoded first.
pub(super) fn serve(service: &Rc<ReplicaService>, request: Request) -> Reply {
    let (fence, level, list) = match split(&request.body) {
        Ok(write) => write,
        Err(error) => return failed(&request, error.into()),
    };
    let replica = service.local.replica();
    let single = mutations::single(list).filter(|_| replica.fast_paths().is_enabled());
    let decoded = match single.and_then(RowMutation::parse) {
        Some(row) if row.header().table == batchlog_v2::TABLE.id() => vec![row.to_mutation()],
        Some(row) => match replica.try_apply_row(&row, &fence.into()) {
            Ok(Some(position)) => return Reply::WhenDurable(position.0, encode_write(Ok(()))),
            Ok(None) => vec![row.to_mutation()],
            Err(error) => return failed(&request, error.into()),
        },
        None => match apply_or_decode(replica, list, fence) {
            Ok(ControlFlow::Break(position)) => {
                return Reply::WhenDurable(position.0, encode_write(Ok(())));
            }
            Ok(ControlFlow::Continue(decoded)) => decoded,
            Err(error) => return failed(&request, error),
        },
    };
    serve_decoded(service, request, fence, level, decoded)
}

/// Applies a list of mutations from its bytes if it can, and otherwise returns them decoded.
#[inline(never)]
fn apply_or_decode(
    replica: &Replica,
    list: &[u8],
    fence: Fence,
) -> Result<ControlFlow<LogPosition, Vec<Mutation>>, WriteError> {
    let borrowed = replica.fast_paths().is_enabled().then_some(list);
    let Some(batch) = borrowed.and_then(mutations::borrow) else {
        return Ok(ControlFlow::Continue(mutations::decode(list)?));
    };
    let is_entry = |row: &RowMutation<'_>| row.header().table == batchlog_v2::TABLE.id();
    if !batch.rows().first().is_some_and(is_entry)
        && let Some(position) = replica.try_apply_borrowed(&batch, &fence.into())?
    {
        return Ok(ControlFlow::Break(position));
    }
    Ok(ControlFlow::Continue(batch.to_mutations()))
}

#[cold]
fn failed(request: &Request, error: WriteError) -> Reply {
    Reply::Now(Ok(encode_write_for(&request.from.features, Err(error))))
}

#[inline(never)]
fn serve_decoded(
    service: &Rc<ReplicaService>,
    request: Request,
    mut fence: Fence,
    level: Option<Consistency>,
    mut mutations: Vec<Mutation>,
) -> Reply {
    redirect_late_entry(&service.clock, &mut mutations);
    let local = &*service.local;
    let state = local.state();
    let unknown_batch = batch_in_entry(&mutations).filter(|(truncation, batch)| {
        tables_of(batch).any(|table| state.schema.table_by_id(table).is_none())
            || state.last_truncation(tables_of(batch)) < *truncation
            || !state.knows_columns(batch)
    });
    if injected_bug!(service.bugs, SkipWriteFence) {
        fence = fence_of(&state, tables_of(&mutations));
    }
    let origin = Origin {
        level,
        ..fence.into()
    };
    let owner = local_owner(&state, &mutations);
    if owner == Some(local.shard())
        && Some(state.last_truncation(tables_of(&mutations))) >= fence.truncation
        && unknown_batch.is_none()
    {
        mutations = match local.replica().try_apply_owned(mutations, origin) {
            Ok(ApplyOutcome::Applied(position)) => {
                return Reply::WhenDurable(position.0, encode_write(Ok(())));
            }
            Ok(ApplyOutcome::Declined(mutations, why)) => {
                local.note_fallback("a write that waits for its shard", why);
                mutations
            }
            Err(error) => return failed(&request, error.into()),
        };
    }
    service.count_forwarded(owner);
    let (service, Request { from, deadline, .. }) = (Rc::clone(service), request);
    Reply::later(async move {
        if let Some((truncation, batch)) = unknown_batch
            && let Err(error) = service.admit_batch(truncation, &batch, deadline).await
        {
            return Ok(encode_write(Err(error)));
        }
        Ok(encode_write_for(
            &from.features,
            match service.admit_write(fence, &mutations, deadline).await {
                Ok(()) => service.local.write_local(mutations, origin, deadline).await,
                Err(behind) => Err(behind.into()),
            },
        ))
    })
}
