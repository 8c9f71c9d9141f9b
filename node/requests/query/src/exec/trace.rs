//! Requests with a trace: those whose client asks for one, a share of all, and the slow ones.
//!
//! Such a request runs as any other, inside a [`Trace`]. A client that has asked is answered when the trace is stored, so it
//! finds that immediately; nobody waits for the others.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bytes::BytesMut;
use cql_protocol::{ErrorCode, Frame, Opcode, Request, StatementSource};
use cql_schema::Schema;
use node_coordinator::{Coordinator, Recording, Trace, TracedRequest};
use node_env::{Rng as _, Sampling, SeededRng};

use super::completion::Completer;
use super::outcome::Outcome;
use crate::responder::Responder;
use crate::response::error_code;
use crate::session::Session;
use crate::statement::redacted;
use crate::statement_cache::StatementCache;

/// So many statements of a batch are kept.
const BATCH_STATEMENTS: usize = 16;

/// Why a request is traced.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reason {
    Requested,
    Sampled,
    MayBeSlow,
}

/// A request whose trace has begun.
pub(crate) struct TracedExecution {
    trace: Trace,
    recording: Recording,
    request: TracedRequest,
    reason: Reason,
    sampling: Sampling,
}

/// Unique numbers advance in equal steps, and a traced request draws more of them than another. So
/// one only seeds the decision, or each decision would bias the next.
fn is_sampled(unique: u64, probability: f64) -> bool {
    probability > 0.0 && (SeededRng::new(unique).next_u64() as f64) < probability * u64::MAX as f64
}

impl TracedExecution {
    /// Begins the trace of a request, if it is to have one.
    pub(crate) fn begin(
        coordinator: &Rc<Coordinator>,
        statements: &StatementCache,
        frame: &Frame,
        session: &Session,
        sampling: Sampling,
    ) -> Option<TracedExecution> {
        let kind = match frame.opcode {
            Opcode::Query => "Execute CQL3 query",
            Opcode::Execute => "Execute CQL3 prepared query",
            Opcode::Batch => "Execute batch of CQL3 queries",
            Opcode::Prepare => "Preparing CQL3 query",
            _ => return None,
        };
        let reason = if frame.wants_tracing() {
            Reason::Requested
        } else if is_sampled(coordinator.unique(), sampling.probability) {
            Reason::Sampled
        } else {
            sampling.logs_slow.then_some(Reason::MayBeSlow)?
        };
        let (trace, recording) = coordinator.begin_trace();
        let mut request = TracedRequest {
            began: coordinator.clock().request_time(),
            took: trace.elapsed(),
            client: session.client,
            username: session.caller.login().map(|login| login.role.to_string()),
            kind,
            parameters: BTreeMap::new(),
            tables: BTreeSet::new(),
            slow_ttl: None,
        };
        record_parameters(statements, &Request::decode(frame).ok()?, &mut request);
        Some(Self {
            trace,
            recording,
            request,
            reason,
            sampling,
        })
    }

    /// The trace, unless the request is to be kept without its steps.
    pub(crate) fn steps(&self) -> Option<&Trace> {
        (self.reason != Reason::MayBeSlow || !self.sampling.is_fast).then_some(&self.trace)
    }

    /// Sees a traced request to its end; `bytes` are what it has answered so far.
    pub(crate) fn finish(
        self,
        completer: Completer,
        responder: Responder,
        outcome: Outcome,
        bytes: BytesMut,
    ) -> Outcome {
        Outcome::Later(Box::pin(async move {
            let response = completer.complete_durable(responder, outcome, bytes);
            let mut response = match self.steps() {
                Some(trace) => trace.follow(response).await,
                None => response.await,
            };
            let Self {
                trace,
                recording,
                mut request,
                reason,
                sampling,
            } = self;
            (request.took, request.tables) = (trace.elapsed(), trace.tables());
            let is_slow = completer.recorder.is_slow(request.took, sampling.threshold);
            request.slow_ttl = (sampling.logs_slow && is_slow).then_some(sampling.ttl);
            drop(trace);
            let error = error_code(&response.bytes);
            if error == Some(ErrorCode::SyntaxError) {
                // All may read traces, and nobody can tell where the password is in what does not parse.
                request.parameters.remove("query");
            }
            let schema = &completer.coordinator.state().schema.clone();
            if request
                .parameters
                .get("query")
                .is_some_and(|text| names_masked_table(text, schema))
            {
                request.parameters.remove("query");
            }
            let traces = completer.coordinator.traces();
            let id = (reason != Reason::MayBeSlow || request.slow_ttl.is_some())
                .then(|| traces.new_id(&request));
            completer
                .recorder
                .traced(&request, id, &recording, error.map(Into::into));
            match id {
                Some(id) if reason == Reason::Requested => {
                    traces.store(id, request, recording).await;
                    responder.encoder.name_trace(&mut response.bytes, id);
                }
                Some(id) => traces.store_in_background(id, request, recording),
                None => {}
            }
            response
        }))
    }
}

fn record_parameters(
    statements: &StatementCache,
    request: &Request<'_>,
    traced: &mut TracedRequest,
) {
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
        StatementSource::Text(text) => Some(redacted(text)),
        StatementSource::Prepared(id) => Some(redacted(&statements.get(id.try_into().ok()?)?.text)),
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

/// Whether a statement may hold values of masked columns, which all could then read in its trace. It goes by words, since a
/// statement that fails has no table.
fn names_masked_table(text: &str, schema: &Schema) -> bool {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    let mut masked = schema.tables().filter(|table| table.has_masks());
    masked.any(|table| {
        words
            .clone()
            .any(|word| word.eq_ignore_ascii_case(&table.name))
    })
}
