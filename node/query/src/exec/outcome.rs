//! The outcome of a request.

use std::future::Future;
use std::pin::Pin;

use cql_protocol::ErrorBody;
use futures_util::FutureExt as _;
use node_coordinator::RequestId;
use node_env::Deadline;

use crate::exec::read_reply::RowsReply;
use crate::exec::write_reply::WriteReply;
use crate::responder::Responder;
use crate::response::{Response, SyncWait};

/// The outcome of a request in the time slice in which it was decoded.
#[expect(
    clippy::large_enum_variant,
    reason = "a box would be an allocation for each request to another shard"
)]
pub(crate) enum Outcome {
    /// The response is in the output buffer.
    Ready(SyncWait),
    /// Another shard was asked; what it says is for `Completer::on_shard_response`.
    Sent(RequestId, Reply),
    /// The response comes later.
    Later(Pin<Box<dyn Future<Output = Response>>>),
}

/// All that it takes to answer a request when another shard has done it, and the deadline of the request.
pub(crate) enum Reply {
    Rows(RowsReply, Deadline),
    Write(WriteReply, Deadline),
}

impl Reply {
    pub(crate) fn responder(&self) -> Responder {
        match self {
            Self::Rows(reply, _) => reply.responder,
            Self::Write(reply, _) => reply.responder,
        }
    }
}

impl Outcome {
    /// The response is in the output buffer and may leave immediately.
    pub(crate) const READY: Self = Self::Ready(SyncWait::NONE);

    /// The response comes later; `responder` answers if it is an error.
    pub(crate) fn later(
        responder: Responder,
        response: impl Future<Output = Result<Response, ErrorBody>> + 'static,
    ) -> Self {
        Self::Later(Box::pin(response.map(move |response| {
            response.unwrap_or_else(|error| Response::error(&responder, &error, SyncWait::NONE))
        })))
    }
}
