//! `await_schema`: a node responds when it has applied a change of schema or roles.
//!
//! The request is the id of the change, 16 bytes; the response is empty.

use std::rc::Rc;

use bytes::Bytes;
use cql_types::{Uuid, timeuuid_micros};
use node_rpc::{HandlerResult, Request};

use super::service::ReplicaService;

pub(super) async fn serve(service: Rc<ReplicaService>, request: Request) -> HandlerResult {
    let version = Uuid::from_slice(&request.body).map_err(|_| "invalid schema version")?;
    let wanted = timeuuid_micros(&version);
    service
        .local
        .await_state(|state| timeuuid_micros(&state.newest_change()) >= wanted)
        .await;
    Ok(Bytes::new())
}
