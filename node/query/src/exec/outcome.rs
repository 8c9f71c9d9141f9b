//! The outcome of a request.

use std::future::Future;
use std::pin::Pin;

use cql_protocol::ErrorBody;
use futures_util::FutureExt as _;
use node_coordinator::Ticket;

use crate::answer::{Answer, Hold};
use crate::exec::rows::RowsReply;
use crate::exec::written::WriteReply;
use crate::responder::Responder;

/// The outcome of a request in the turn in which it was decoded.
#[expect(
    clippy::large_enum_variant,
    reason = "a box would be an allocation for each request to another shard"
)]
pub(crate) enum Outcome {
    /// The answer is in the output buffer.
    Answered(Hold),
    /// Another shard was asked; what it says is for [`Executor::answered`](super::Executor::answered).
    Sent(Ticket, Reply),
    /// The answer comes later.
    Later(Pin<Box<dyn Future<Output = Answer>>>),
}

/// All that it takes to answer a request when another shard has done it.
pub(crate) enum Reply {
    Rows(RowsReply),
    Write(WriteReply),
}

impl Reply {
    pub(crate) fn responder(&self) -> Responder {
        match self {
            Self::Rows(reply) => reply.responder,
            Self::Write(reply) => reply.responder,
        }
    }
}

impl Outcome {
    /// The answer is in the output buffer and may leave at once.
    pub(crate) const READY: Self = Self::Answered(Hold::NONE);

    /// The answer comes later; `responder` answers if it is an error.
    pub(crate) fn later(
        responder: Responder,
        answer: impl Future<Output = Result<Answer, ErrorBody>> + 'static,
    ) -> Self {
        Self::Later(Box::pin(answer.map(move |answer| {
            answer.unwrap_or_else(|error| Answer::error(&responder, &error, Hold::NONE))
        })))
    }
}
