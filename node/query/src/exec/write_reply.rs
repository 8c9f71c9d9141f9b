//! Encodes the outcome of a write as its response.

use bytes::BytesMut;
use cql_protocol::{Consistency, ErrorBody, Head, WriteType};
use node_coordinator::{LogPosition, RequestOptions, WriteError, WriteOutcome};

use crate::exec::outcome::{Outcome, Reply};
use crate::failure;
use crate::responder::Responder;
use crate::response::{RequestKind, Response, SyncWait};
use crate::routing::Routing;

/// All that it takes to answer a write once it is done, now or later.
#[derive(Debug)]
pub(crate) struct WriteReply {
    pub(super) responder: Responder,
    pub(super) terms: RequestOptions,
    /// For a driver that has asked the wrong shard.
    pub(super) routing: Option<Routing>,
    pub(super) kind: WriteType,
    /// Of a batch.
    pub(super) warnings: Vec<String>,
    pub(super) is_limited: bool,
}

impl WriteReply {
    pub(super) fn new(responder: Responder, consistency: Consistency, kind: WriteType) -> Self {
        Self {
            responder,
            terms: consistency.into(),
            routing: None,
            kind,
            warnings: Vec::new(),
            is_limited: false,
        }
    }

    /// Answers a write that becomes durable with this position of the shard's log.
    pub(super) fn write(&self, position: LogPosition, out: &mut BytesMut) -> SyncWait {
        let payload = self.routing.as_ref().map(Routing::payload);
        let head = Head {
            payload: payload.as_slice(),
            ..self.responder.head(&self.warnings)
        };
        self.responder.encoder.void(out, head);
        SyncWait {
            until: position,
            request_kind: RequestKind::Write(self.terms.level, self.kind),
        }
    }

    /// The response to a write that ended later.
    pub(super) fn respond(
        &self,
        written: Result<LogPosition, WriteError>,
    ) -> Result<Response, ErrorBody> {
        let position = written.map_err(|error| self.failure(&error))?;
        let mut bytes = BytesMut::new();
        let sync = self.write(position, &mut bytes);
        Ok(Response::new(bytes, sync))
    }

    pub(super) fn failure(&self, error: &WriteError) -> ErrorBody {
        failure::write(error, self.terms.level, self.kind)
    }

    /// Answers with what became of a write.
    pub(super) fn reply_with(
        self,
        written: Result<WriteOutcome, WriteError>,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        match written {
            Ok(WriteOutcome::Local(position)) => Ok(Outcome::Ready(self.write(position, out))),
            Ok(WriteOutcome::OtherShard(ticket)) => Ok(Outcome::Sent(ticket, Reply::Write(self))),
            Ok(WriteOutcome::Pending(pending)) => {
                Ok(Outcome::later(self.responder, async move {
                    // It is durable where it was written.
                    self.respond(pending.await.map(|()| LogPosition::NONE))
                }))
            }
            Err(error) => Err(self.failure(&error)),
        }
    }
}
