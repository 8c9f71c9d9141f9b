//! `traced`: serves the request of another verb, and returns the steps that it took with its response.

use std::rc::Rc;

use bytes::Buf as _;
use node_rpc::{HandlerResult, Reply, Request, body, verb};
use node_storage::LogPosition;

use super::service::ReplicaService;
use super::{read, update, write};
use crate::local_shards::LocalShards;
use crate::messages;
use crate::messages::traced::TracedResponse;

pub(super) async fn serve(service: Rc<ReplicaService>, request: Request) -> HandlerResult {
    let dispatch = |number: u16, request: Request| {
        Some(match number {
            _ if number == verb::WRITE.number => write::serve(&service, request),
            _ if number == verb::READ.number => read::serve_rows(&service, request),
            _ if number == verb::DIGEST.number => read::serve_digest(&service, request),
            _ if number == verb::ROW_DIGEST.number => read::serve_row_digest(&service, request),
            _ if number == verb::MUTATION_READ.number => {
                Reply::later(read::serve_mutations(Rc::clone(&service), request))
            }
            _ if messages::update::VERBS
                .iter()
                .any(|verb| verb.number == number) =>
            {
                update::serve(&service, number, request)
            }
            _ => return None,
        })
    };
    serve_traced(&service.local, request, dispatch).await
}

/// Serves a wrapped request under a trace. `dispatch` handles it, if it knows the number of its verb.
///
/// # Errors
/// The request is malformed, its verb is unknown, or its handler has rejected it.
///
/// # Cancel safety
/// The call is as safe to cancel as the handler of the wrapped verb.
pub async fn serve_traced(
    local: &LocalShards,
    mut request: Request,
    dispatch: impl FnOnce(u16, Request) -> Option<Reply>,
) -> HandlerResult {
    let number = request
        .body
        .try_get_u16_le()
        .map_err(|short| short.to_string())?;
    let (trace, recording) = local.begin_trace();
    trace.note(format!(
        "Message received from {}",
        request.from.address.ip()
    ));
    let reply = trace.during(|| dispatch(number, request));
    let reply = reply.ok_or_else(|| format!("verb {number} cannot be traced"))?;
    let response = match reply {
        Reply::Now(response) => response?,
        Reply::Later(response) => trace.follow(response).await?,
        Reply::WhenDurable(position, response) => {
            trace.note("Waiting for the commit log".to_owned());
            if local.durable_at(LogPosition(position)).await.is_err() {
                // The node ends. An error would say that nothing was done.
                std::future::pending::<()>().await;
            }
            response
        }
    };
    trace.note("Sending response".to_owned());
    drop(trace);
    Ok(body::to_bytes(&TracedResponse {
        response: response.into(),
        steps: recording.steps().await,
    })
    .into())
}
