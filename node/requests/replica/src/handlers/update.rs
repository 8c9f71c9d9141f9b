//! The Paxos, conditional and counter verbs: a replica reads and writes one partition, and responds when that is durable.

use std::rc::Rc;
use std::sync::Arc;

use cql_schema::Table;
use node_env::Deadline;
use node_rpc::{Reply, Request};

use super::service::ReplicaService;
use crate::error::{MessageError, ReplicaBehind, WriteError};
use crate::fencing::FencingToken;
use crate::messages::update::{UpdateRequest, decode, encode_response, schema_time};
use crate::update::{Operation, Update, Updated};
use crate::view::ShardView;

pub(super) fn serve(
    service: &Rc<ReplicaService>,
    verb: u16,
    Request { body, deadline, .. }: Request,
) -> Reply {
    let failed = |error: WriteError| Reply::Now(Ok(encode_response(Err(error))));
    let request = match decode(verb, &body) {
        Ok(request) => request,
        Err(error) => return failed(error.into()),
    };
    let Some(table) = current_table(&service.local.state(), &request) else {
        return later(catch_up_and_run(Rc::clone(service), request, deadline));
    };
    let update = match bind(request, table) {
        Ok(update) => update,
        Err(error) => return failed(error),
    };
    match service.local.replica().update_now(&update) {
        Ok(Some((updated, position))) => {
            Reply::WhenDurable(position.0, encode_response(Ok(updated)))
        }
        Ok(None) => {
            service.count_forwarded(service.local.state().owner(update.table.id, update.token));
            let local = Rc::clone(&service.local);
            later(async move { local.update(&Arc::new(update), deadline).await })
        }
        Err(error) => failed(error),
    }
}

fn later(response: impl Future<Output = Result<Updated, WriteError>> + 'static) -> Reply {
    Reply::later(async { Ok(encode_response(response.await)) })
}

/// The table, if this node knows of it and its truncations at least what the coordinator does.
fn current_table(state: &ShardView, request: &UpdateRequest) -> Option<Arc<Table>> {
    let table = state.schema.table_by_id(request.table)?;
    let is_current = schema_time(&table.version) >= request.schema_time
        && Some(state.last_truncation([table.id])) >= request.fence.truncation
        && state.topology.version >= request.fence.version;
    is_current.then(|| Arc::clone(table))
}

async fn catch_up_and_run(
    service: Rc<ReplicaService>,
    request: UpdateRequest,
    deadline: Deadline,
) -> Result<Updated, WriteError> {
    let local = &service.local;
    service.await_table(request.table, deadline).await?;
    let find = || current_table(&local.state(), &request);
    let _timed_out = deadline.run(local.await_state(|_| find().is_some())).await;
    let table = find().ok_or(ReplicaBehind::State)?;
    local
        .update(&Arc::new(bind(request, table)?), deadline)
        .await
}

fn bind(request: UpdateRequest, table: Arc<Table>) -> Result<Update, WriteError> {
    let UpdateRequest {
        fence,
        key,
        operation,
        ..
    } = request;
    // State rows have the tokens of the default partitioner.
    if table.partitioner != node_paxos::state_row::TABLE.partitioner
        || matches!(operation, Operation::Increment(_)) && !table.is_counter()
    {
        return Err(MessageError::Inconsistent.into());
    }
    Ok(Update {
        token: table.token(&key),
        table,
        key,
        fencing_token: FencingToken::Fenced(fence),
        operation,
    })
}
