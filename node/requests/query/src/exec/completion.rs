//! Completes requests whose response is not ready in the time slice that began them.

use std::rc::Rc;

use bytes::BytesMut;
use cql_protocol::ErrorBody;
use node_coordinator::{Coordinator, ShardResult};

use super::offload::OffloadQueue;
use super::outcome::{InFlight, Outcome, Reply};
use super::read;
use crate::responder::Responder;
use crate::response::{Response, SyncWait, is_error};
use crate::stats::Recorder;

/// Drives an [`Outcome`] to its response.
#[derive(Clone)]
pub(crate) struct Completer {
    pub(super) coordinator: Rc<Coordinator>,
    pub(super) offload: Rc<OffloadQueue>,
    pub(super) recorder: Rc<Recorder>,
}

impl Completer {
    /// Answers a request that another shard was asked for.
    pub(crate) fn on_shard_response(
        &self,
        reply: Reply,
        response: ShardResult,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        match reply {
            Reply::Rows(reply, deadline) => {
                let read = self
                    .coordinator
                    .on_shard_read(response, reply.options.level, deadline);
                read::reply_with(read, reply, &self.offload, &self.recorder, out)
            }
            Reply::Write(reply, deadline) => {
                let written =
                    self.coordinator
                        .on_shard_write(response, reply.options.level, deadline);
                reply.reply_with(written, out)
            }
        }
    }

    /// Responds to a request whose tag has come to the mailbox.
    #[inline]
    pub(crate) fn on_completion(
        &self,
        request: InFlight,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        match request {
            InFlight::Rows(reply, completion) => {
                let read = completion.take().unwrap_or_else(|lost| Err(lost.into()));
                read::reply_with(read, reply, &self.offload, &self.recorder, out)
            }
            InFlight::Write(reply, completion) => {
                let written = completion.take().unwrap_or_else(|lost| Err(lost.into()));
                reply.reply_with(written, out)
            }
        }
    }

    /// An outcome that may be looked at in a later time slice, which `Outcome::Sent` may not.
    pub(crate) fn detach(&self, outcome: Outcome) -> Outcome {
        let Outcome::Sent(ticket, reply) = outcome else {
            return outcome;
        };
        let (completer, response) = (self.clone(), self.coordinator.shard_response(ticket));
        Outcome::later(reply.responder(), async move {
            let mut bytes = BytesMut::new();
            let outcome = completer.on_shard_response(reply, response.await, &mut bytes)?;
            completer.complete(outcome, bytes).await
        })
    }

    /// Waits for the response to a request that had `bytes` for its output buffer.
    pub(super) async fn complete(
        &self,
        mut outcome: Outcome,
        mut bytes: BytesMut,
    ) -> Result<Response, ErrorBody> {
        loop {
            outcome = match outcome {
                Outcome::Ready(sync) => return Ok(Response::new(bytes, sync)),
                Outcome::Sent(ticket, reply) => {
                    let response = self.coordinator.shard_response(ticket).await;
                    self.on_shard_response(reply, response, &mut bytes)?
                }
                Outcome::InFlight(InFlight::Rows(reply, completion)) => {
                    let read = completion.await.unwrap_or_else(|lost| Err(lost.into()));
                    read::reply_with(read, reply, &self.offload, &self.recorder, &mut bytes)?
                }
                Outcome::InFlight(InFlight::Write(reply, completion)) => {
                    let written = completion.await.unwrap_or_else(|lost| Err(lost.into()));
                    reply.reply_with(written, &mut bytes)?
                }
                Outcome::Later(response) => return Ok(response.await),
            }
        }
    }

    /// A response, once it may leave: the wait for the log is part of its time.
    pub(crate) async fn complete_durable(
        &self,
        responder: Responder,
        outcome: Outcome,
        bytes: BytesMut,
    ) -> Response {
        let response = self
            .complete(outcome, bytes)
            .await
            .unwrap_or_else(|error| Response::error(&responder, &error, SyncWait::NONE));
        if !self.coordinator.is_durable(response.sync.until) {
            self.coordinator
                .note(|| "Waiting for the commit log".to_owned());
            // The connection looks again, and tells the client of a log that has failed.
            let _ = self.coordinator.durable_at(response.sync.until).await;
        }
        self.coordinator.note(|| {
            if is_error(&response.bytes) {
                "Failed".to_owned()
            } else {
                format!("Done, with a response of {} bytes", response.bytes.len())
            }
        });
        response
    }
}
