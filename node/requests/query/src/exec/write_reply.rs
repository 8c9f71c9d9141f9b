//! Encodes the outcome of a write as its response.

use std::sync::Arc;

use bytes::BytesMut;
use cql_mutation::{Mutation, is_one_partition};
use cql_protocol::{Consistency, ErrorBody, Head, WriteType};
use node_coordinator::{
    Coordinator, LogPosition, PendingStrongWrite, RequestOptions, ShardView, WriteError, WriteKind,
    WriteOutcome, WritePath,
};

use crate::counters::RequestCounters;
use crate::exec::outcome::{InFlight, Outcome, Reply};
use crate::failure;
use crate::responder::Responder;
use crate::response::{RequestKind, Response, SyncWait};
use crate::rights::Rights;
use crate::routing::Routing;

/// All that it takes to answer a write once it is done, now or later.
#[derive(Debug)]
pub(crate) struct WriteReply {
    pub(super) responder: Responder,
    pub(super) options: RequestOptions,
    /// For a driver that has asked the wrong shard.
    pub(super) routing: Option<Routing>,
    pub(super) kind: WriteType,
    /// The warnings for its client.
    pub(super) warnings: Vec<String>,
    pub(super) is_limited: bool,
    /// Whether the statement has `BYPASS LARGE_DATA_GUARDRAILS`.
    pub(super) bypasses_guardrails: bool,
    /// Whether the session is a follower's.
    pub(super) is_follower: bool,
    /// Whether the mutations are counter updates.
    pub(super) is_counter: bool,
    /// Whether the result of a condition shows masks instead of values.
    pub(super) is_masked: bool,
    /// Whether a conditional write has a table of which the client sees masks, so that its errors give no length of a list.
    pub(super) hides_lengths: bool,
    /// For a conditional write or a transaction, whose result has rows.
    pub(super) rights: Option<Arc<Rights>>,
    /// Whether a logged batch begins as a transaction.
    pub(super) is_transaction: bool,
    /// Where these are counted.
    pub(super) counters: Option<Arc<RequestCounters>>,
}

impl WriteReply {
    pub(super) fn new(responder: Responder, consistency: Consistency, kind: WriteType) -> Self {
        Self {
            responder,
            options: consistency.into(),
            routing: None,
            kind,
            warnings: Vec::new(),
            is_limited: false,
            bypasses_guardrails: false,
            is_follower: false,
            is_counter: false,
            is_masked: false,
            hides_lengths: false,
            rights: None,
            is_transaction: false,
            counters: None,
        }
    }

    /// The kind by which the coordinator plans the write.
    #[inline]
    pub(super) fn write_kind(&self) -> WriteKind {
        if self.is_counter {
            WriteKind::Counter
        } else if self.kind == WriteType::Batch {
            WriteKind::Logged
        } else if self.kind == WriteType::Simple {
            WriteKind::Statement
        } else {
            WriteKind::Unlogged
        }
    }

    /// Makes a batch for one partition a simple write, as Cassandra does. A timeout of the type
    /// `BATCH` would promise a replay, and `UNLOGGED_BATCH` would say that a part may be missing.
    #[inline]
    pub(super) fn simplify_batch(&mut self, mutations: &[Mutation]) {
        let is_batch = matches!(self.kind, WriteType::Batch | WriteType::UnloggedBatch);
        if is_batch && is_one_partition(mutations) {
            self.kind = WriteType::Simple;
        }
    }

    /// Finds out whether a batch runs as a transaction.
    pub(super) fn note_transaction(
        &mut self,
        coordinator: &Coordinator,
        state: &ShardView,
        mutations: &[Mutation],
    ) {
        let is_strong = |one: &Mutation| {
            state
                .route(one.table)
                .is_some_and(|route| route.is_strongly_consistent())
        };
        self.is_transaction = self.kind == WriteType::Batch
            && mutations.first().is_some_and(is_strong)
            && matches!(
                coordinator.plan_write(state, mutations, self.options.level, WriteKind::Logged),
                Ok(WritePath::Transaction)
            );
    }

    /// The level at which these mutations are written.
    #[inline]
    pub(super) fn raised_level(
        &self,
        coordinator: &Coordinator,
        state: &ShardView,
        mutations: &[Mutation],
    ) -> Consistency {
        let level = self.options.level;
        // A counter update at ANY is invalid, and must stay so.
        if level == Consistency::Any && self.is_counter {
            return level;
        }
        coordinator.raised_level(state, mutations.iter().map(|one| one.table), level)
    }

    /// The kind that errors report.
    fn write_type(&self) -> WriteType {
        if self.is_counter {
            WriteType::Counter
        } else {
            self.kind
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
        if let Some(counters) = &self.counters {
            counters.counter_updates.add(1);
        }
        SyncWait {
            until: position,
            request_kind: RequestKind::Write(self.options.level, self.write_type()),
        }
    }

    /// Waits for a write to several strongly consistent partitions, and notes the warning if it was not isolated.
    pub(super) async fn await_strong(
        &mut self,
        pending: PendingStrongWrite,
    ) -> Result<LogPosition, WriteError> {
        if let Some(warning) = pending.await? {
            self.warnings.push(warning.to_string());
        }
        Ok(LogPosition::NONE)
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
        if let Some(counters) = self.counters.as_ref().filter(|_| error.may_be_applied()) {
            counters.counter_unknown.add(1);
        }
        if self.is_transaction {
            return failure::transactional_batch(error, self.options.level);
        }
        failure::write(error, self.options.level, self.write_type())
    }

    /// Answers with what became of a write.
    pub(super) fn reply_with(
        self,
        written: Result<WriteOutcome, WriteError>,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        match written {
            Ok(WriteOutcome::Local(position)) => Ok(Outcome::Ready(self.write(position, out))),
            Ok(WriteOutcome::OtherShard(ticket)) => {
                let reply = Reply::Write(self, ticket.deadline());
                Ok(Outcome::Sent(ticket, reply))
            }
            Ok(WriteOutcome::InFlight(completion)) => {
                Ok(Outcome::InFlight(InFlight::Write(self, completion)))
            }
            Ok(WriteOutcome::Pending(pending)) => {
                Ok(Outcome::later(self.responder, async move {
                    // It is durable where it was written.
                    self.respond(pending.await.map(|()| LogPosition::NONE))
                }))
            }
            Ok(WriteOutcome::PendingStrong(pending)) => {
                Ok(Outcome::later(self.responder, async move {
                    let mut reply = self;
                    let written = reply.await_strong(pending).await;
                    reply.respond(written)
                }))
            }
            Err(error) => Err(self.failure(&error)),
        }
    }
}
