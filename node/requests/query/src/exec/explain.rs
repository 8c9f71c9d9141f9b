//! EXPLAIN: to the lines of the plan come the nodes and shards that the values lead to, and with ANALYZE what happened there.

use std::ops::{self, RangeInclusive};
use std::sync::Arc;

use bytes::BytesMut;
use cql_mutation::Partitions;
use cql_protocol::ErrorBody;
use cql_schema::Table;
use cql_types::{CdcStream, TableId, Token};
use node_coordinator::{Counts, Step};

use super::bound::Bound;
use super::completion::Completer;
use super::explain_path::{UNBOUND, path_lines};
use super::outcome::Outcome;
use super::read_reply::write_cells;
use crate::clients::Clients;
use crate::responder::Responder;
use crate::response::{Response, is_error};
use crate::statement::Explain;

/// A read gets advice when it passes so many rows or tombstones for each row that it keeps.
const WASTE: u64 = 10;

/// Responds with the plan, its replicas and its path. With ANALYZE, `run` executes the statement under a trace.
pub(super) fn explain(
    completer: &Completer,
    clients: &Clients,
    responder: Responder,
    explain: Arc<Explain>,
    bound: Option<Bound>,
    run: impl FnOnce(Bound, &mut BytesMut) -> Result<Outcome, ErrorBody>,
    out: &mut BytesMut,
) -> Result<Outcome, ErrorBody> {
    let mut lines = explain.lines.clone();
    for (node, shards) in completer
        .coordinator
        .replica_shards(bound.iter().flat_map(tokens))
    {
        let shards = Vec::from_iter(shards.iter().map(ToString::to_string));
        lines.push(format!("replica {node}: shard {}", shards.join(", ")));
    }
    lines.extend(
        bound
            .iter()
            .flat_map(|bound| path_lines(&completer.coordinator, clients, bound)),
    );
    let bound = bound.filter(|_| explain.analyzes);
    let write = move |lines: &[String], out: &mut BytesMut| {
        write_cells(
            responder,
            &explain.columns,
            lines.iter().map(|line| [Some(line)]),
            None,
            out,
        )
    };
    let Some(bound) = bound else {
        return write(&lines, out).map(|()| Outcome::READY);
    };
    if let Bound::Read(read) = &bound
        && read.0.page.rows != u64::MAX
        && !read.1.select.plan.is_aggregate()
    {
        lines.push(format!(
            "run for one page of at most {} rows",
            read.0.page.rows
        ));
    }
    let (completer, (trace, recording), mut bytes) = (
        completer.clone(),
        completer.coordinator.begin_trace(),
        BytesMut::new(),
    );
    let outcome = completer.detach(trace.during(|| run(bound, &mut bytes))?);
    Ok(Outcome::later(responder, async move {
        let response = trace
            .follow(completer.complete_durable(responder, outcome, bytes))
            .await;
        if is_error(&response.bytes) {
            return Ok(response);
        }
        drop(trace);
        lines.extend(analysis(&recording.steps().await));
        let mut bytes = BytesMut::new();
        write(&lines, &mut bytes)?;
        Ok(Response::new(bytes, response.sync))
    }))
}

/// Responds with the plan of a statement whose markers have no values.
#[cold]
pub(super) fn explain_unbound(
    responder: Responder,
    explain: &Explain,
    out: &mut BytesMut,
) -> Result<Outcome, ErrorBody> {
    let lines = explain.lines.iter().map(String::as_str).chain([UNBOUND]);
    write_cells(
        responder,
        &explain.columns,
        lines.map(|line| [Some(line)]),
        None,
        out,
    )?;
    Ok(Outcome::READY)
}

type Tokens = Vec<(TableId, RangeInclusive<Token>)>;

fn tokens(bound: &Bound) -> Tokens {
    match bound {
        Bound::Read(read) => read_tokens(read.1.select.plan.table(), &read.0.partitions),
        Bound::Feed(poll) => stream_tokens(&poll.request.feed, &poll.request.streams),
        Bound::Write(_, _, writes) => {
            let drafts = writes
                .read_before_writes
                .iter()
                .flat_map(|draft| read_tokens(draft.table(), &draft.command().partitions));
            writes
                .mutations
                .iter()
                .map(|one| (one.table, one.token..=one.token))
                .chain(drafts)
                .collect()
        }
        Bound::Conditional(_, bound, _) => {
            let parts = [&**bound].into_iter().chain(&bound.others);
            parts
                .flat_map(|part| read_tokens(&part.table, &part.update.read.partitions))
                .collect()
        }
        Bound::Transaction(_, request) => request
            .partitions()
            .map(|(table, key)| (table.id, table.token(key)..=table.token(key)))
            .collect(),
        Bound::Utility(..) | Bound::Explain(..) => Vec::new(),
    }
}

/// A stream lies in the tablets of the base table that overlap its range.
fn stream_tokens(log: &Table, streams: &RangeInclusive<CdcStream>) -> Tokens {
    let tokens = streams.start().first_token()..=streams.end().last_token();
    Vec::from_iter(log.cdc_base.map(|base| (base, tokens)))
}

fn read_tokens(table: &Table, partitions: &Partitions) -> Tokens {
    let inside = |bound: &ops::Bound<Token>, step, end| match *bound {
        ops::Bound::Included(token) => token,
        ops::Bound::Excluded(token) => Token(token.0.saturating_add(step)),
        ops::Bound::Unbounded => Token(end),
    };
    match partitions {
        Partitions::Keys(keys) if table.is_cdc_log() => keys
            .iter()
            .filter_map(|key| CdcStream::from_id(key.as_bytes()))
            .flat_map(|stream| stream_tokens(table, &(stream..=stream)))
            .collect(),
        Partitions::Keys(keys) => keys
            .iter()
            .map(|key| table.token(key))
            .map(|token| (table.id, token..=token))
            .collect(),
        Partitions::Range { start, end } => vec![(
            table.cdc_base.unwrap_or(table.id),
            inside(start, 1, i64::MIN)..=inside(end, -1, i64::MAX),
        )],
    }
}

fn analysis(steps: &[Step]) -> Vec<String> {
    let mut lines = Vec::from_iter(steps.iter().map(|step| {
        format!(
            "{} µs, {}: {}",
            step.at.as_micros(),
            step.node,
            step.activity
        )
    }));
    let all = steps
        .iter()
        .map(|step| step.counts)
        .fold(Counts::default(), Counts::plus);
    if all.scanned > 0 || all.tombstones > 0 {
        lines.push(format!("replicas read {all}"));
    }
    let client_memory = all.rows.max(1);
    if all.tombstones / client_memory >= WASTE {
        lines.push(format!(
            "advice: {} tombstones for each row; delete ranges or partitions, and bind unset instead of null",
            all.tombstones / client_memory
        ));
    } else if all.scanned / client_memory >= WASTE {
        lines.push(format!(
            "advice: the filter keeps one row of {}; restrict more key columns",
            all.scanned / client_memory
        ));
    }
    lines
}
