//! `write`: a replica applies mutations, and responds when they are durable.

use std::rc::Rc;

use node_env::injected_bug;
use node_rpc::{Reply, Request};

use super::service::ReplicaService;
use crate::batchlog_entry::{batch_in_entry, redirect_late_entry};
use crate::error::WriteError;
use crate::fallback::ApplyOutcome;
use crate::fencing::Origin;
use crate::messages::response::{encode_write, encode_write_for};
use crate::messages::write::decode;
use crate::truncation::{fence_of, tables_of};
use crate::write_routing::local_owner;

pub(super) fn serve(
    service: &Rc<ReplicaService>,
    Request {
        from,
        body,
        deadline,
    }: Request,
) -> Reply {
    let failed = |error: WriteError| Reply::Now(Ok(encode_write_for(&from.features, Err(error))));
    let (mut fence, level, mut mutations) = match decode(&body) {
        Ok(write) => write,
        Err(error) => return failed(error.into()),
    };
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
        mutations = match local.replica().try_apply(mutations, origin) {
            Ok(ApplyOutcome::Applied(position)) => {
                return Reply::WhenDurable(position.0, encode_write(Ok(())));
            }
            Ok(ApplyOutcome::Declined(mutations, why)) => {
                local.note_fallback("a write that waits for its shard", why);
                mutations
            }
            Err(error) => return failed(error.into()),
        };
    }
    service.count_forwarded(owner);
    let service = Rc::clone(service);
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
