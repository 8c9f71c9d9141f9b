//! The rows of EXPLAIN that name the path of a request, from the functions that plan it when it runs.

use std::collections::BTreeSet;
use std::fmt::Display;

use cql_mutation::{Mutation, PartitionUpdate, Partitions, ReadCommand};
use cql_plan::{RangeAggregates, ReadBeforeWrite, ReadPlan, Writes};
use cql_types::{Consistency, TableId};
use node_coordinator::{Coordinator, ShardView, can_aggregate_in_parallel, plan_list_write};

use super::bound::Bound;
use super::read::read_level;
use super::write_reply::WriteReply;
use crate::clients::Clients;

/// The row for a statement whose markers have no values.
pub(super) const UNBOUND: &str =
    "path: depends on the values of the markers, which select the tablets, shards and rows";

/// The paths that a statement would take if this shard ran it now, in their order.
pub(super) fn path_lines(
    coordinator: &Coordinator,
    clients: &Clients,
    bound: &Bound,
) -> Vec<String> {
    let state = &coordinator.state();
    match bound {
        Bound::Read(read) => {
            let (command, reply) = &**read;
            let level = read_level(coordinator, state, command, reply.options.level);
            let plan = &reply.select.plan;
            let path = coordinator.plan_read(state, plan.table(), command, level);
            let mut lines = vec![line(path)];
            lines.extend(parallel_line(coordinator, state, plan, command, level));
            lines
        }
        Bound::Feed(_) => {
            vec![
                "path: the change feed, which waits up to half the timeout for a change".to_owned(),
            ]
        }
        Bound::Write(_, reply, writes) => write_lines(coordinator, state, reply, writes),
        Bound::Transaction(_, request) if request.for_leader(state, clients).is_some() => {
            vec![
                "path: a transaction that its Raft leader evaluates, committed in one Raft entry"
                    .to_owned(),
            ]
        }
        Bound::Transaction(_, request) => {
            let partitions =
                BTreeSet::from_iter(request.partitions().map(|(table, key)| (table.id, key)));
            let written = request.keys.writes.iter().map(|(table, _)| table.id);
            // Each lookup locks its entry, and the row that this names.
            let looked_up = 2 * request.keys.lookups.len();
            vec![transaction_line(
                state,
                partitions.len() + looked_up,
                written,
            )]
        }
        Bound::Conditional(_, bound, _) if !bound.others.is_empty() => {
            let others = bound.others.iter().map(|part| part.table.id);
            let written = others.chain([bound.table.id]);
            vec![transaction_line(state, 1 + bound.others.len(), written)]
        }
        Bound::Conditional(_, bound, _) => {
            let token = bound.table.token(&bound.update.key);
            let path = coordinator.plan_cas(state, &bound.table, token);
            vec![format!("path: {path}")]
        }
        Bound::Utility(..) | Bound::Explain(..) => Vec::new(),
    }
}

/// The row that says what a read does in parallel. It is no part of `path:`, whose text traces have too.
fn parallel_line(
    coordinator: &Coordinator,
    state: &ShardView,
    plan: &ReadPlan,
    command: &ReadCommand,
    level: Consistency,
) -> Option<String> {
    let table = plan.table();
    let what = if plan.is_aggregate()
        && can_aggregate_in_parallel(coordinator, state, table, command, level)
        && RangeAggregates::of(plan).is_some()
    {
        "after the first page, the shards of the replicas aggregate their tablets"
    } else if !coordinator.may_read_in_waves(state, table, command, level) {
        return None;
    } else if matches!(command.partitions, Partitions::Keys(_)) {
        "several partitions are read at once, as far as the page has room"
    } else {
        "several token ranges are read at once, as far as the page has room"
    };
    Some(format!("parallel: {what}"))
}

/// The row for a transaction that names so many partitions, and writes to these tables.
fn transaction_line(
    state: &ShardView,
    partitions: usize,
    written: impl Iterator<Item = TableId>,
) -> String {
    let mut written = written.peekable();
    let writes = written.peek().is_some();
    let mut routes = written.filter_map(|table| state.route(table));
    let has_views = routes.any(|route| !route.strong_views().is_empty());
    let commit = match (writes, partitions) {
        (false, _) => "confirmed by a Raft read barrier",
        (true, 1) if has_views => "committed in two phases unless it changes none of those",
        (true, 1) => "committed in one Raft entry",
        (true, _) => "committed in two phases",
    };
    let plural = if partitions == 1 { "" } else { "s" };
    // Their number depends on the old rows, which EXPLAIN does not read.
    let views = if has_views {
        " and those that it changes in views and unique indexes"
    } else {
        ""
    };
    format!("path: a transaction that locks {partitions} partition{plural}{views}, {commit}")
}

fn write_lines(
    coordinator: &Coordinator,
    state: &ShardView,
    reply: &WriteReply,
    writes: &Writes,
) -> Vec<String> {
    let (drafts, kind) = (&writes.read_before_writes, reply.write_kind());
    let plan = |mutations: &[Mutation]| {
        let level = reply.raised_level(coordinator, state, mutations);
        line(coordinator.plan_write(state, mutations, level, kind))
    };
    let Some(first) = drafts.first() else {
        return vec![plan(&writes.mutations)];
    };
    // Nothing is read here, so the rows cannot disclose what a list holds.
    let mut mutations = writes.mutations.clone();
    mutations.extend(drafts.iter().flat_map(empty_mutations));
    if first.table().is_strongly_consistent {
        let partitions = BTreeSet::from_iter(mutations.iter().map(|one| (one.table, one.token)));
        return vec![line(plan_list_write(
            state,
            partitions.len(),
            reply.options.level,
            kind,
        ))];
    }
    let reads = BTreeSet::from_iter(drafts.iter().map(|draft| {
        let level = read_level(coordinator, state, draft.command(), reply.options.level);
        line(coordinator.plan_read(state, draft.table(), draft.command(), level))
    }));
    reads.into_iter().chain([plan(&mutations)]).collect()
}

/// A mutation without rows for each partition that a draft will write.
fn empty_mutations(draft: &ReadBeforeWrite) -> Vec<Mutation> {
    let Partitions::Keys(keys) = &draft.command().partitions else {
        unreachable!("a write reads a range of partitions")
    };
    let keys = keys.iter().cloned();
    keys.map(|key| Mutation::new(draft.table(), key, PartitionUpdate::default()))
        .collect()
}

/// EXPLAIN succeeds also if the request would be rejected.
fn line(path: Result<impl Display, impl Display>) -> String {
    match path {
        Ok(path) => format!("path: {path}"),
        Err(error) => format!("path: none, the request would be rejected: {error}"),
    }
}
