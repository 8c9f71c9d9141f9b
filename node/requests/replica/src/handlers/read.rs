//! `read`, `digest`, `row_digest` and `versions`: a replica returns its live rows, their digest, or its mutations for read repair.

use std::rc::Rc;

use cql_mutation::{ReadResult, ReplicaRows};
use cql_types::{TableId, WriteTime};
use node_env::injected_bug;
use node_rpc::{HandlerResult, Reply, Request};

use super::service::ReplicaService;
use crate::error::{ReadCause, ReadError};
use crate::messages::read::{ReadRequest, decode, encode_digest};
use crate::messages::response::encode_read;
use crate::messages::row_digest::{self, RowDigestRequest};
use crate::read_memory::ReadMode;
use crate::read_routing::read_owner;
use crate::truncation::refers_to_dropped_table;
use crate::view::ShardView;

pub(super) fn serve_rows(service: &Rc<ReplicaService>, request: Request) -> Reply {
    serve_as(service, &request, ReadResult::encode)
}

pub(super) fn serve_digest(service: &Rc<ReplicaService>, request: Request) -> Reply {
    serve_as(service, &request, encode_digest)
}

/// Responds with the digest of one row; inline if this shard has the row at hand.
pub(super) fn serve_row_digest(service: &Rc<ReplicaService>, request: Request) -> Reply {
    let encode = |digest| encode_read(digest, row_digest::encode_digest);
    let fail = |error| Reply::Now(Ok(encode(Err(error))));
    let RowDigestRequest {
        version,
        truncation,
        read,
    } = match row_digest::decode(&request.body) {
        Ok(request) => request,
        Err(error) => return fail(ReadError::Failed(ReadCause::Malformed(error))),
    };
    let (local, state) = (&service.local, service.local.state());
    if let Err(error) = check_fence(service, &state, version) {
        return fail(error);
    }
    let table = state.schema.table_by_id(read.table);
    let located = table.map(|table| (table, table.token(&read.key)));
    let mut command = read.into_command();
    command.page = ReadMode::short_row_limit(command.page);
    if let Some((table, token)) = located
        && let Some(route) = state.route(table.id)
        && knows_truncation(&state, table.id, truncation)
    {
        let owner = route.owner(token);
        service.count_forwarded(owner);
        // After an error here, the general read reports it.
        if owner == Some(local.shard())
            && local.replica().fast_paths().is_enabled()
            && let Ok((rows, position)) = local.read_row(&state, &route, table, &command, token)
        {
            let response = encode(Ok(rows.row_digest()));
            return if local.is_durable(position) {
                Reply::Now(Ok(response))
            } else {
                Reply::WhenDurable(position.0, response)
            };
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
                .read_for_peer(&table, command, ReadMode::ShortRow, deadline)
                .await
        };
        let digest = rows.await.map(|rows| rows.row_digest());
        Ok(encode_read(digest, row_digest::encode_digest))
    })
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
        && knows_truncation(&state, table.id, truncation)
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
                .read_for_peer(&table, command, mode, deadline)
                .await
        };
        Ok(encode_read(rows.await, encode))
    })
}

fn decode_unfenced(service: &ReplicaService, body: &[u8]) -> Result<ReadRequest, ReadError> {
    let request = decode(body)?;
    check_fence(service, &service.local.state(), request.version)?;
    Ok(request)
}

/// Rejects a read that was routed by a topology before the fence.
#[inline]
fn check_fence(service: &ReplicaService, state: &ShardView, version: i64) -> Result<(), ReadError> {
    if version < state.topology.fence_version && !injected_bug!(service.bugs, SkipReadFence) {
        return Err(ReadError::stale());
    }
    Ok(())
}

/// Whether this node has the table that a coordinator means, and the truncation that it names.
#[inline]
fn knows_truncation(state: &ShardView, table: TableId, named: WriteTime) -> bool {
    state.last_truncation([table]) >= named && !refers_to_dropped_table(state, table, named)
}
