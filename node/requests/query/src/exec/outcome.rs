//! The outcome of a request.

use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;

use cql_protocol::ErrorBody;
use futures_util::FutureExt as _;
use node_cluster::ClusterState;
use node_coordinator::{Coordinator, Mailbox, ReadCompletion, RequestId, WriteCompletion};
use node_env::Deadline;

use crate::exec::read_reply::RowsReply;
use crate::exec::write_reply::WriteReply;
use crate::responder::Responder;
use crate::response::{Response, SyncWait};

/// The outcome of a request in the time slice in which it was decoded.
pub(crate) enum Outcome {
    /// The response is in the output buffer.
    Ready(SyncWait),
    /// Another shard was asked; what it says is for `Completer::on_shard_response`.
    Sent(RequestId, Reply),
    /// The coordinator waits for other nodes; what it posts is for `Completer::on_completion`.
    InFlight(InFlight),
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

/// A request that waits for other nodes, and all that it takes to respond to it.
pub(crate) enum InFlight {
    Rows(RowsReply, ReadCompletion),
    Write(WriteReply, WriteCompletion),
}

impl InFlight {
    pub(crate) fn responder(&self) -> Responder {
        match self {
            Self::Rows(reply, _) => reply.responder,
            Self::Write(reply, _) => reply.responder,
        }
    }

    /// Has `tag` posted to a mailbox when the coordinator has completed the request.
    pub(crate) fn deliver(&self, mailbox: &Rc<Mailbox>, tag: usize) {
        match self {
            Self::Rows(_, completion) => completion.deliver(mailbox, tag),
            Self::Write(_, completion) => completion.deliver(mailbox, tag),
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

/// Lets the hold of a conversion wait for a write that takes several steps, so that it does not fail halfway.
#[inline]
pub(super) fn awaited_by_conversions(
    coordinator: &Coordinator,
    state: &ClusterState,
    outcome: Outcome,
) -> Outcome {
    match outcome {
        Outcome::Later(response) if state.tablets.has_conversions() => {
            let version = coordinator.local_shards().replica().hold_version();
            Outcome::Later(Box::pin(response.inspect(move |_| drop(version))))
        }
        Outcome::Later(_) | Outcome::Ready(_) | Outcome::Sent(..) | Outcome::InFlight(_) => outcome,
    }
}
