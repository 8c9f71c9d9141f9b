//! EXPLAIN: in lines of text, what a statement would read or write.

use std::sync::Arc;

use cql_mutation::{ColumnSet, Order, Statics};
use cql_schema::{Column, ColumnId, Index, Preimage, Table};
use cql_types::CqlType;

use crate::compile::access;
use crate::error::PlanError;
use crate::plan::{
    Action, ClusteringRestriction, Conditions, ExplainPlan, FeedPlan, PositionTerm, PrefixPart,
    PreparedKind, ReadPlan, ResultColumn, Target, TransactionPlan, TupleSet, ValueSet, WritePlan,
};

const FULL_SCAN: &str = "partitions: all (full scan)";
const FILTER: &str = "filter:";
const NOT_NULL: &str = "NOT NULL: the columns that it leaves out are read and tested";

/// What EXPLAIN would say of a plan. It holds names, but no values.
#[derive(Debug)]
pub struct PlanSummary {
    /// The lines of EXPLAIN.
    pub lines: Vec<String>,
    /// Whether neither keys, tokens nor an index narrow the partitions.
    pub is_full_scan: bool,
    /// Whether every row that is read is tested.
    pub is_filtered: bool,
}

impl PlanSummary {
    /// Of a SELECT.
    #[must_use]
    pub fn of_read(plan: &ReadPlan) -> Self {
        Self::new(read(plan))
    }

    /// Of an INSERT, UPDATE or DELETE.
    #[must_use]
    pub fn of_write(plan: &WritePlan) -> Self {
        Self::new(write(plan, may_span_partitions(plan)))
    }

    /// The summary of a transaction.
    #[must_use]
    pub fn of_transaction(plan: &TransactionPlan) -> Self {
        Self::new(transaction(plan))
    }

    fn new(lines: Vec<String>) -> Self {
        Self {
            is_full_scan: lines.iter().any(|line| line == FULL_SCAN),
            is_filtered: lines.iter().any(|line| line.starts_with(FILTER)),
            lines,
        }
    }
}

/// The column of an answer to EXPLAIN.
pub(crate) fn columns() -> Arc<[ResultColumn]> {
    Arc::from([ResultColumn {
        keyspace: Arc::from("system"),
        table: Arc::from("explain"),
        name: Arc::from("plan"),
        ty: CqlType::Text,
    }])
}

pub(crate) fn explain(
    explained: PreparedKind,
    columns: Option<Arc<[ResultColumn]>>,
    analyzes: bool,
) -> Result<PreparedKind, PlanError> {
    if matches!(&explained, PreparedKind::Read(plan) if plan.fragments_of.is_some()) {
        return Err(
            PlanError::invalid("MUTATION_FRAGMENTS has no plan to explain")
                .help("it always scans its partitions on the node that is asked"),
        );
    }
    if analyzes
        && !matches!(
            explained,
            PreparedKind::Read(_)
                | PreparedKind::Write(_)
                | PreparedKind::Batch(_)
                | PreparedKind::Transaction(_)
        )
    {
        return Err(PlanError::invalid(
            "EXPLAIN ANALYZE only supports statements that read or write rows",
        )
        .help("remove ANALYZE"));
    }
    Ok(PreparedKind::Explain(Box::new(ExplainPlan {
        lines: lines(&explained),
        analyzes,
        explained,
        columns,
    })))
}

fn lines(kind: &PreparedKind) -> Vec<String> {
    match kind {
        PreparedKind::Read(plan) => read(plan),
        PreparedKind::Write(plan) => write(plan, may_span_partitions(plan)),
        PreparedKind::Batch(batch) => {
            let word = match batch.statements.first() {
                _ if batch.is_conditional() => "conditional",
                Some(first) if first.table.is_counter() => "counter",
                _ if batch.logged => "logged",
                _ => "unlogged",
            };
            let mut lines = vec![format!("{word} batch of {}", batch.statements.len())];
            for statement in &batch.statements {
                let may_span = batch.statements.len() > 1 || may_span_partitions(statement);
                let part = write(statement, batch.logged && may_span);
                lines.extend(part.into_iter().map(|line| format!("  {line}")));
            }
            lines
        }
        PreparedKind::Transaction(plan) => transaction(plan),
        PreparedKind::Truncate(table, _) => vec![format!("drop all rows of {}", name(table))],
        PreparedKind::PruneView(plan) => vec![format!(
            "delete the rows of {} that have no base row",
            name(&plan.table)
        )],
        PreparedKind::Schema(_) => vec!["schema change".to_owned()],
        PreparedKind::SchemaBatch(batch) => {
            vec![format!("schema batch of {}", batch.statements.len())]
        }
        PreparedKind::Access => unreachable!("access statements are rejected before planning"),
        PreparedKind::Nothing => {
            vec!["no-op: the object does not exist".to_owned()]
        }
        PreparedKind::Use(keyspace) => vec![format!("use keyspace {keyspace}")],
        PreparedKind::Describe(_) => vec!["read the schema".to_owned()],
        PreparedKind::Explain(plan) => plan.lines.clone(),
    }
}

fn transaction(plan: &TransactionPlan) -> Vec<String> {
    let kind = if plan.is_read_only() {
        "read-only transaction"
    } else {
        "transaction"
    };
    let mut lines = vec![kind.to_owned()];
    let mut add = |title: String, part: Vec<String>| {
        lines.push(format!("  {title}"));
        lines.extend(part.iter().map(|line| format!("    {line}")));
    };
    for row in &plan.lets {
        add(format!("let {}", row.name), rows_read(&row.read));
    }
    if let Some(select) = plan.select() {
        add("select".to_owned(), rows_read(select));
    }
    for write in &plan.writes {
        let title = match plan.branches.as_slice() {
            _ if plan.is_trailing(write) => "write".to_owned(),
            [only] if only.is_empty() => "write".to_owned(),
            [_] => "write, if the conditions hold".to_owned(),
            _ => format!("write, if branch {} is taken", write.branch + 1),
        };
        let (write, mut part) = (&write.plan, rows_written(&write.plan));
        part.extend(write.needs_read().then(|| read_before_write(write)));
        part.extend(write.tests_not_null.then(|| NOT_NULL.to_owned()));
        add(title, part);
    }
    lines
}

fn changes(feed: &FeedPlan) -> Vec<String> {
    let start = match feed.position {
        None => "start: the oldest change that is kept",
        Some(PositionTerm::Now) => "start: now, so only a position is returned",
        Some(PositionTerm::Frontier) => "start: the last commit, so only a position is returned",
        Some(PositionTerm::Created) => "start: before all writes, so only a position is returned",
        Some(PositionTerm::Blob(_)) if feed.last_position.is_some() => {
            "start: after a position, up to another and without waiting"
        }
        Some(PositionTerm::Blob(_)) => "start: after a position",
    };
    let streams = if feed.tokens.is_empty() {
        "streams: all, merged by time"
    } else {
        "streams: those of a token range, merged by time"
    };
    let guarantee = if feed.base.is_strongly_consistent {
        "strongly consistent: each committed write once, in order"
    } else {
        "eventually consistent: each write that was acknowledged at QUORUM, at least once"
    };
    let mut lines = vec![format!("read the changes of {}", name(&feed.base))];
    lines.extend([start, streams, guarantee].map(str::to_owned));
    lines
}

fn read(plan: &ReadPlan) -> Vec<String> {
    if let Some(feed) = &plan.feed {
        return changes(feed);
    }
    let mut lines = rows_read(plan);
    if plan.table.options.transactional_mode.is_on() {
        lines.push("strongly consistent: at any level, one replica reads after a Raft read barrier for each tablet".to_owned());
    } else if plan.table.is_strongly_consistent {
        lines.push("strongly consistent: above ONE, one replica reads after a Raft read barrier for each tablet; at ONE it may be stale".to_owned());
    }
    lines
}

fn rows_read(plan: &ReadPlan) -> Vec<String> {
    let table = &*plan.table;
    let restrictions = &plan.restrictions;
    let mut lines = vec![format!("read {}", name(table))];
    // A search cannot start from a global index.
    let mut indexes = access::explain(
        restrictions,
        table,
        plan.order == Order::Forward && !plan.is_search(),
    );
    if let Some(nearest) = &plan.nearest {
        let index = table
            .indexes()
            .iter()
            .filter(|index| index.number == nearest.number);
        indexes.extend(index.map(|index| {
            format!(
                "vector index: {} proposes the nearest rows by {}, which are scored exactly",
                index.name, nearest.column.name
            )
        }));
    }
    let has_index = !indexes.is_empty();
    lines.extend(indexes);
    lines.push(if restrictions.names_partitions() {
        format!(
            "partitions: {}",
            partitions(restrictions.partition.iter().flatten(), table)
        )
    } else if has_index {
        "partitions: those that the index names".to_owned()
    } else if restrictions.tokens.is_empty() {
        FULL_SCAN.to_owned()
    } else {
        "partitions: token range (scan)".to_owned()
    });
    if !table.clustering().is_empty() && !plan.distinct {
        lines.push(format!("rows: {}", rows(&restrictions.clustering, table)));
    }
    let mut filters: Vec<&str> = restrictions
        .filters
        .iter()
        .map(|filter| &*filter.column.name)
        .collect();
    if !restrictions.names_partitions() {
        let keys = restrictions.partition.iter().zip(table.partition_key());
        let restricted = keys.filter(|(choice, _)| choice.is_some());
        filters.extend(restricted.map(|(_, column)| &*column.name));
    }
    if !filters.is_empty() {
        lines.push(format!(
            "{FILTER} {} (tested on every row read)",
            filters.join(", ")
        ));
        lines.extend(
            restrictions
                .suggested_key(table)
                .filter(|_| !has_index)
                .map(|key| format!("advice: a table with {key} needs no filter")),
        );
    }
    lines.push(format!("columns: {}", read_columns(plan)));
    if plan.distinct {
        lines.push("one row per partition".to_owned());
    }
    if plan.order == Order::Reverse {
        lines.push("order: reverse clustering order".to_owned());
    }
    if plan.projection.grouping.is_some() {
        lines.push("aggregate per group".to_owned());
    } else if plan.is_aggregate() {
        lines.push("aggregate over all rows".to_owned());
    }
    if plan.limit.is_some() {
        lines.push("stops at LIMIT".to_owned());
    }
    if plan.per_partition_limit.is_some() {
        lines.push("skips to the next partition at PER PARTITION LIMIT".to_owned());
    }
    lines
}

fn read_columns(plan: &ReadPlan) -> String {
    let statics = match plan.statics {
        Statics::Skip => "",
        Statics::Fetch | Statics::StandAlone => " with the static row",
    };
    let names: Vec<&str> = plan
        .columns
        .iter()
        .filter_map(|number| plan.table.column_by_number(number))
        .map(|column| &*column.name)
        .collect();
    if names.is_empty() {
        "only keys".to_owned()
    } else {
        format!("keys, {}{statics}", names.join(", "))
    }
}

fn rows_written(plan: &WritePlan) -> Vec<String> {
    let table = &*plan.table;
    let (verb, rows_matter) = match plan.target {
        Target::Insert => ("insert a row into", true),
        Target::Cells => ("write cells of", true),
        Target::StaticCells => ("write static cells of", false),
        Target::Rows => ("delete rows of", true),
        Target::Ranges => ("delete ranges of rows of", true),
        Target::Partitions => ("delete partitions of", false),
    };
    let mut lines = vec![format!("{verb} {}", name(table))];
    lines.push(format!(
        "partitions: {}",
        partitions(plan.partition.iter(), table)
    ));
    if rows_matter && !table.clustering().is_empty() {
        lines.push(format!("rows: {}", rows(&plan.clustering, table)));
    }
    if reads_images(plan) {
        lines.push("CDC: the change is logged with images of its rows".to_owned());
    } else if table.active_cdc_log().is_some() {
        lines.push("CDC: the change is logged".to_owned());
    }
    lines
}

fn reads_images(plan: &WritePlan) -> bool {
    let (table, options) = (&plan.table, &plan.table.options.cdc);
    let has_preimage = options.preimage != Preimage::Off;
    table.active_cdc_log().is_some()
        && match plan.target {
            Target::Insert | Target::Cells | Target::StaticCells => {
                has_preimage || options.postimage
            }
            Target::Rows => has_preimage,
            Target::Ranges | Target::Partitions => has_preimage && table.clustering().is_empty(),
        }
}

fn may_span_partitions(plan: &WritePlan) -> bool {
    !plan.partition.iter().all(ValueSet::is_single_valued)
}

/// `is_atomic_group` says that it may write several partitions, or be one of several statements, that must change together.
fn write(plan: &WritePlan, is_atomic_group: bool) -> Vec<String> {
    let (table, mut lines) = (&*plan.table, rows_written(plan));
    if let Some(conditions) = &plan.conditions {
        let columns = Vec::from_iter(conditions.terms().iter().map(|term| &*term.column.name));
        lines.push(match conditions {
            Conditions::Exists => "condition: the row exists".to_owned(),
            Conditions::NotExists => "condition: the row does not exist".to_owned(),
            Conditions::Columns(_) => format!("condition: on {}", columns.join(", ")),
        });
    }
    if table.is_strongly_consistent {
        let reads = plan.conditions.is_some()
            || plan.depends_on_rows()
            || table.is_counter()
            || reads_images(plan);
        let first = if reads {
            "the leader reads the partition, then "
        } else {
            ""
        };
        lines.push(if is_atomic_group && !table.is_counter() {
            format!("strongly consistent: one transaction if several partitions are written; otherwise {first}one Raft round, at any consistency level")
        } else {
            format!("strongly consistent: {first}one Raft round for each partition, at any consistency level")
        });
        lines.extend(plan.tests_not_null.then(|| NOT_NULL.to_owned()));
        lines.extend(strong_views(plan));
        return lines;
    }
    if plan.conditions.is_some() {
        lines.push(
            "lightweight transaction: Paxos, or one locked read and write if there is one replica"
                .to_owned(),
        );
        return lines;
    }
    let mut operations = plan.operations.iter().chain(&plan.static_operations);
    if operations.any(|operation| {
        matches!(
            operation.action,
            Action::Increment(_) | Action::Decrement(_)
        )
    }) {
        lines.push(
            "counter update: one replica reads and adds under a lock, and its total is replicated"
                .to_owned(),
        );
        return lines;
    }
    lines.push(read_before_write(plan));
    lines
}

/// What the unique indexes and views of a strongly consistent table add to a write.
fn strong_views(plan: &WritePlan) -> Option<String> {
    let deletes_rows = match plan.target {
        // No unique index or view has a static column.
        Target::StaticCells => return None,
        Target::Insert | Target::Cells => false,
        Target::Rows | Target::Ranges | Target::Partitions => true,
    };
    let is_written = |id| (plan.operations.iter()).any(|one| id == ColumnId::Cell(one.number));
    // An index of key columns alone depends on whether the row exists, which any cell can change.
    let is_affected = |index: &&Index| {
        deletes_rows
            || index.columns().any(is_written)
            || !index.columns().any(|id| matches!(id, ColumnId::Cell(_)))
    };
    let table = &*plan.table;
    let unique = table.indexes().iter().filter(|index| index.is_unique());
    let has_views = table.views().len() > unique.clone().count();
    let affected = unique.filter(is_affected);
    let mut all = Vec::from_iter(affected.map(|index| format!("unique index {}", index.name)));
    all.extend(has_views.then(|| "a materialized view".to_owned()));
    (!all.is_empty()).then(|| {
        format!("a transaction if it changes {}: it locks and reads the rows, locks their old and new keys, and takes two Raft rounds", all.join(" or "))
    })
}

fn read_before_write(plan: &WritePlan) -> String {
    let lists: Vec<&str> = plan
        .lists
        .iter()
        .flat_map(ColumnSet::iter)
        .filter_map(|number| plan.table.column_by_number(number))
        .map(|column| &*column.name)
        .chain(reads_images(plan).then_some("the rows for CDC images"))
        .collect();
    if lists.is_empty() {
        "no read-before-write".to_owned()
    } else {
        format!("read-before-write of {}", lists.join(", "))
    }
}

fn name(table: &Table) -> String {
    format!("{}.{}", table.keyspace, table.name)
}

fn partitions<'c>(choices: impl Iterator<Item = &'c ValueSet>, table: &Table) -> String {
    choices
        .zip(table.partition_key())
        .map(|(choice, column)| restricted(choice, column))
        .collect::<Vec<_>>()
        .join(" and ")
}

fn restricted(choice: &ValueSet, column: &Column) -> String {
    match choice {
        ValueSet::One(_) => format!("{} = one value", column.name),
        ValueSet::Many(terms) => format!("{} = one of {} values", column.name, terms.len()),
        ValueSet::List(_) => format!("{} = one of a bound list", column.name),
    }
}

fn rows(clustering: &ClusteringRestriction, table: &Table) -> String {
    if clustering.is_empty() {
        return "whole partition".to_owned();
    }
    let names = |from: usize, width: usize| -> String {
        let columns = table.clustering().iter().skip(from).take(width);
        let names: Vec<&str> = columns.map(|column| &*column.name).collect();
        match names.as_slice() {
            [one] => (*one).to_owned(),
            several => format!("({})", several.join(", ")),
        }
    };
    let mut parts = Vec::new();
    let mut position = 0;
    for part in &clustering.prefix {
        parts.push(match part {
            PrefixPart::Single(choice) => match table.clustering().get(position) {
                Some(column) => restricted(choice, column),
                None => String::new(),
            },
            PrefixPart::Tuple(width, choice) => {
                let values = match choice {
                    TupleSet::One(_) => "one tuple".to_owned(),
                    TupleSet::Many(tuples) => format!("one of {} tuples", tuples.len()),
                    TupleSet::List(_) => "one of a bound list of tuples".to_owned(),
                };
                format!("{} = {values}", names(position, *width))
            }
        });
        position += part.width();
    }
    for range in &clustering.ranges {
        let side = if range.op.is_start() {
            "with a lower bound"
        } else {
            "with an upper bound"
        };
        parts.push(format!("{} {side}", names(position, range.width)));
    }
    parts.extend(clustering.exclusions.iter().map(|exclusion| {
        format!(
            "{} excluding some values",
            names(position, exclusion.width())
        )
    }));
    parts.join(" and ")
}
