//! Requests with a trace: those whose client asks for one, a share of all, and the slow ones.
//!
//! Such a request runs as any other, inside a [`Trace`]. A client that has asked is answered when the trace is stored, so it
//! finds that at once; nobody waits for the others.

use std::collections::{BTreeMap, BTreeSet};

use bytes::BytesMut;
use cql_protocol::{Frame, Opcode, Request, StatementSource};
use node_coordinator::{Recording, Trace, TracedRequest};
use node_env::Sampling;

use super::executor::Executor;
use super::outcome::Outcome;
use crate::answer::{Answer, Hold, is_error, may_be_syntax_error};
use crate::responder::Responder;
use crate::session::Session;
use crate::statement::shown;

/// So many statements of a batch are kept.
const BATCH_STATEMENTS: usize = 16;

/// Why a request is traced.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reason {
    Asked,
    Drawn,
    MayBeSlow,
}

/// A request whose trace has begun.
pub(crate) struct Traced {
    trace: Trace,
    recording: Recording,
    request: TracedRequest,
    reason: Reason,
    sampling: Sampling,
}

impl Traced {
    /// The trace, unless the request is to be kept without its steps.
    pub(crate) fn steps(&self) -> Option<&Trace> {
        (self.reason != Reason::MayBeSlow || !self.sampling.is_fast).then_some(&self.trace)
    }
}

impl Executor {
    /// Begins the trace of a request, if it is to have one.
    pub(crate) fn begin_traced(
        &self,
        frame: &Frame,
        session: &Session,
        sampling: Sampling,
    ) -> Option<Traced> {
        let kind = match frame.opcode {
            Opcode::Query => "Execute CQL3 query",
            Opcode::Execute => "Execute CQL3 prepared query",
            Opcode::Batch => "Execute batch of CQL3 queries",
            Opcode::Prepare => "Preparing CQL3 query",
            _ => return None,
        };
        let reason = if frame.wants_tracing() {
            Reason::Asked
        } else if (self.coordinator.unique() as f64) < sampling.probability * u64::MAX as f64 {
            Reason::Drawn
        } else {
            sampling.logs_slow.then_some(Reason::MayBeSlow)?
        };
        let (trace, recording) = self.coordinator.begin_trace();
        let mut request = TracedRequest {
            began: self.coordinator.clock().request_time(),
            took: trace.elapsed(),
            client: session.client,
            username: session.caller.login().map(|login| login.role.to_string()),
            kind,
            parameters: BTreeMap::new(),
            tables: BTreeSet::new(),
            slow_ttl: None,
        };
        self.note_parameters(&Request::decode(frame).ok()?, &mut request);
        Some(Traced {
            trace,
            recording,
            request,
            reason,
            sampling,
        })
    }

    /// Sees a traced request to its end; `bytes` are what it has answered so far.
    pub(crate) fn finish_traced(
        &self,
        traced: Traced,
        responder: Responder,
        outcome: Outcome,
        bytes: BytesMut,
    ) -> Outcome {
        let executor = self.clone();
        Outcome::Later(Box::pin(async move {
            let answer = executor.durable_answer(responder, outcome, bytes);
            let mut answer = match traced.steps() {
                Some(trace) => trace.follow(answer).await,
                None => answer.await,
            };
            let Traced {
                trace,
                recording,
                mut request,
                reason,
                sampling,
            } = traced;
            (request.took, request.tables) = (trace.elapsed(), trace.tables());
            request.slow_ttl =
                (sampling.logs_slow && request.took >= sampling.threshold).then_some(sampling.ttl);
            drop(trace);
            if may_be_syntax_error(&answer.bytes) {
                // All may read traces, and nobody can tell where the password is in what does not parse.
                request.parameters.remove("query");
            }
            match reason {
                Reason::Asked => responder.encoder.name_trace(
                    &mut answer.bytes,
                    executor.coordinator.keep_trace(request, recording).await,
                ),
                Reason::MayBeSlow if request.slow_ttl.is_none() => {}
                Reason::Drawn | Reason::MayBeSlow => {
                    executor.coordinator.keep_trace_later(request, recording)
                }
            }
            answer
        }))
    }

    /// An answer, once it may leave: the wait for the log is part of its time.
    pub(crate) async fn durable_answer(
        &self,
        responder: Responder,
        outcome: Outcome,
        bytes: BytesMut,
    ) -> Answer {
        let answer = self
            .answer(outcome, bytes)
            .await
            .unwrap_or_else(|error| Answer::error(&responder, &error, Hold::NONE));
        if !self.coordinator.is_durable(answer.hold.until) {
            self.coordinator
                .note(|| "Waiting for the commit log".to_owned());
            // The connection looks again, and tells the client of a log that has failed.
            let _ = self.coordinator.durable_at(answer.hold.until).await;
        }
        self.coordinator.note(|| {
            if is_error(&answer.bytes) {
                "Failed".to_owned()
            } else {
                format!("Done, with an answer of {} bytes", answer.bytes.len())
            }
        });
        answer
    }

    fn note_parameters(&self, request: &Request<'_>, traced: &mut TracedRequest) {
        let (sources, level, page) = match request {
            Request::Query(query) => (
                vec![StatementSource::Text(query.text)],
                Some(query.parameters.consistency),
                query.parameters.page_size,
            ),
            Request::Execute(execute) => (
                vec![StatementSource::Prepared(execute.id)],
                Some(execute.parameters.consistency),
                execute.parameters.page_size,
            ),
            Request::Batch(batch) => (
                batch
                    .statements()
                    .take(BATCH_STATEMENTS)
                    .map(|one| one.source)
                    .collect(),
                Some(batch.consistency),
                None,
            ),
            Request::Prepare(prepare) => (vec![StatementSource::Text(prepare.text)], None, None),
            other => unreachable!("{} is never traced", other.opcode()),
        };
        let texts = sources.into_iter().filter_map(|source| match source {
            StatementSource::Text(text) => Some(shown(text)),
            StatementSource::Prepared(id) => Some(shown(
                &self.clients.statements.get(id.try_into().ok()?)?.text,
            )),
        });
        let parameters = [
            ("query", Some(Vec::from_iter(texts).join("; "))),
            ("consistency_level", level.map(|level| level.to_string())),
            ("page_size", page.map(|rows| rows.to_string())),
        ];
        traced.parameters.extend(
            parameters
                .into_iter()
                .filter_map(|(name, value)| Some((name.to_owned(), value?))),
        );
    }
}
