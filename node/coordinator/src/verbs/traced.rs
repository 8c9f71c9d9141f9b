//! `traced`: the number of another verb, a u16, little-endian, and its request. Answered with a [`TracedAnswer`].

use std::rc::Rc;

use bytes::Buf as _;
use node_replica::LogPosition;
use node_rpc::{HandlerResult, Reply, Request, body, verb};

use super::{digest, read, versions, write};
use crate::coordinator::Coordinator;
use crate::nodes::TracedAnswer;

pub(super) async fn serve(coordinator: Rc<Coordinator>, mut request: Request) -> HandlerResult {
    let number = request
        .body
        .try_get_u16_le()
        .map_err(|short| short.to_string())?;
    let (trace, recording) = coordinator.begin_trace();
    trace.note(format!(
        "Message received from {}",
        request.from.address.ip()
    ));
    let reply = trace.during(|| match number {
        _ if number == verb::WRITE.number => write::serve(&coordinator, request),
        _ if number == verb::READ.number => read::serve(&coordinator, request),
        _ if number == verb::DIGEST.number => digest::serve(&coordinator, request),
        _ if number == verb::MUTATION_READ.number => {
            Reply::later(versions::serve(Rc::clone(&coordinator), request))
        }
        _ => Reply::Now(Err(format!("verb {number} cannot be traced"))),
    });
    let answer = match reply {
        Reply::Now(answer) => answer?,
        Reply::Later(answer) => trace.follow(answer).await?,
        Reply::WhenDurable(position, answer) => {
            trace.note("Waiting for the commit log".to_owned());
            if coordinator.durable_at(LogPosition(position)).await.is_err() {
                // The node ends. An error would say that nothing was done.
                std::future::pending::<()>().await;
            }
            answer
        }
    };
    trace.note("Answering".to_owned());
    drop(trace);
    Ok(body::to_bytes(&TracedAnswer {
        answer: answer.into(),
        steps: recording.steps().await,
    })
    .into())
}
