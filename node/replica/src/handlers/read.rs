//! `read`, `digest` and `versions`: a replica returns its live rows, their digest, or its mutations for read repair.

use std::rc::Rc;

use cql_mutation::{ReadResult, ReplicaRows};
use node_env::injected_bug;
use node_rpc::{HandlerResult, Reply, Request};

use super::service::ReplicaService;
use crate::error::ReadError;
use crate::messages::read::{ReadRequest, decode, encode_digest};
use crate::messages::response::encode_read;
use crate::read_routing::read_owner;
use crate::truncation::refers_to_dropped_table;

pub(super) fn serve_rows(service: &Rc<ReplicaService>, request: Request) -> Reply {
    serve_as(service, &request, ReadResult::encode)
}

pub(super) fn serve_digest(service: &Rc<ReplicaService>, request: Request) -> Reply {
    serve_as(service, &request, encode_digest)
}

pub(super) async fn serve_mutations(
    service: Rc<ReplicaService>,
    request: Request,
) -> HandlerResult {
    let rows = async {
        let ReadRequest {
            truncation,
            command,
            mode,
            ..
        } = decode_unfenced(&service, &request.body)?;
        let deadline = request.deadline;
        let table = service
            .admit_read(command.table, truncation, deadline)
            .await?;
        service
            .local
            .read_mutations(&table, &command, mode, deadline)
            .await
    };
    Ok(encode_read(rows.await, ReplicaRows::encode))
}

/// Responds with an encoding of the rows; inline if they take a few look-ups on this shard.
fn serve_as(
    service: &Rc<ReplicaService>,
    request: &Request,
    encode: fn(&ReadResult, &mut Vec<u8>),
) -> Reply {
    let now = |read| Reply::Now(Ok(encode_read(read, encode)));
    let ReadRequest {
        truncation,
        command,
        mode,
        ..
    } = match decode_unfenced(service, &request.body) {
        Ok(read) => read,
        Err(error) => return now(Err(error)),
    };
    let state = service.local.state();
    if let Some(table) = state.schema.table_by_id(command.table)
        && state.last_truncation([table.id]) >= truncation
        && !refers_to_dropped_table(&state, table.id, truncation)
    {
        match service.local.read_local_now(table, &command, mode) {
            Ok(Some((rows, position))) if service.local.is_durable(position) => {
                return now(Ok(rows));
            }
            Ok(Some((rows, position))) => {
                return Reply::WhenDurable(position.0, encode_read(Ok(rows), encode));
            }
            Ok(None) => {
                let owner = read_owner(table, &command, |token| state.owner(table.id, token));
                service.count_forwarded(owner);
            }
            Err(error) => return now(Err(error)),
        }
    }
    let (service, deadline) = (Rc::clone(service), request.deadline);
    Reply::later(async move {
        let rows = async {
            let table = service
                .admit_read(command.table, truncation, deadline)
                .await?;
            service
                .local
                .read_local(&table, &command, mode, deadline)
                .await
        };
        Ok(encode_read(rows.await, encode))
    })
}

fn decode_unfenced(service: &ReplicaService, body: &[u8]) -> Result<ReadRequest, ReadError> {
    let request = decode(body)?;
    if request.version < service.local.state().topology.fence_version
        && !injected_bug!(service.bugs, SkipReadFence)
    {
        return Err(ReadError::stale());
    }
    Ok(request)
}
