//! Planning INSERT, UPDATE, DELETE and BATCH.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_schema::{Column, ColumnKind, Table};
use cql_syntax::{
    Batch, BatchKind, BatchStatementKind, Delete, Expr, Insert, InsertSource, Name, Relation, Span,
    Update, Using, UsingKind,
};
use cql_types::{CqlType, quoted};

use crate::compile::assignment::{assigned, assignment_action, delete_action, receiver};
use crate::compile::condition::{check_conditional, conditions};
use crate::compile::constraint::{check_deleted, tests_not_null};
use crate::compile::counter::{BatchContents, check_counter, insert_into_counter_table};
use crate::compile::list::lists_read;
use crate::compile::relation::Filtering;
use crate::compile::resolve::{Scope, column};
use crate::error::{DiagnosticCode, PlanError, PlanErrorKind};
use crate::expr::{Receiver, Term, Variables};
use crate::plan::{
    Action, BatchPlan, ClusteringRestriction, Conditions, JsonRow, Operation, PrefixPart,
    PreparedKind, Restrictions, Target, ValueSet, WritePlan,
};

/// The most rows of an INSERT: as many as a batch of the protocol has statements.
const ROWS_MAX: usize = 65_535;

/// An INSERT that is in no batch or transaction. Several rows make it a logged batch.
pub(super) fn single_insert(
    statement: &Insert,
    scope: &Scope<'_>,
    variables: &mut Variables,
) -> Result<PreparedKind, PlanError> {
    let first = insert(statement, scope, variables)?;
    let more = more_rows(statement, &first, variables)?;
    if more.is_empty() {
        return Ok(PreparedKind::Write(Arc::new(first)));
    }
    let timeout = first.timeout.clone();
    Ok(PreparedKind::Batch(BatchPlan {
        logged: true,
        statements: std::iter::once(first).chain(more).map(Arc::new).collect(),
        timestamp: None,
        timeout,
    }))
}

/// The rows of an INSERT behind the `first`, whose `USING` they share.
pub(super) fn more_rows(
    insert: &Insert,
    first: &WritePlan,
    variables: &mut Variables,
) -> Result<Vec<WritePlan>, PlanError> {
    let InsertSource::Values {
        columns,
        more_rows: rows,
        ..
    } = &insert.source
    else {
        return Ok(Vec::new());
    };
    // It could mean each row that is new, or all rows if each is.
    if let Some(span) = insert.if_not_exists.filter(|_| !rows.is_empty()) {
        return Err(PlanError::invalid("An INSERT of several rows cannot have IF NOT EXISTS")
            .with_code(DiagnosticCode::Condition)
            .at(span)
            .help("send one INSERT ... IF NOT EXISTS for each row; to insert all or none, put those into a batch"));
    }
    if rows.len() >= ROWS_MAX {
        return Err(
            PlanError::invalid(format!("An INSERT may have at most {ROWS_MAX} rows"))
                .with_code(DiagnosticCode::Limit)
                .help("split it into several, or load the rows with COPY FROM"),
        );
    }
    let mut plans = Vec::with_capacity(rows.len());
    for row in rows {
        let terms = inserted(columns, &row.node, row.span, &first.table, variables)?;
        plans.push(WritePlan {
            timestamp: first.timestamp.clone(),
            timeout: first.timeout.clone(),
            ttl: first.ttl.clone(),
            ..inserted_row(&first.table, terms, insert.table.span())?
        });
    }
    Ok(plans)
}

/// The first row of an INSERT; [`more_rows`] plans the others.
pub(crate) fn insert(
    insert: &Insert,
    scope: &Scope<'_>,
    variables: &mut Variables,
) -> Result<WritePlan, PlanError> {
    let table = &scope.for_write(scope.writable(&insert.table)?);
    variables.enter(table);
    if table.is_counter() {
        return Err(insert_into_counter_table(insert.table.span()));
    }
    let (terms, json) = match &insert.source {
        InsertSource::Values {
            columns,
            values,
            values_span,
            ..
        } => (
            inserted(columns, values, *values_span, table, variables)?,
            None,
        ),
        InsertSource::Json { value, default } => {
            let text = Term::compile(
                value,
                Receiver {
                    name: "[json]",
                    ty: &CqlType::Text,
                },
                variables,
            )?;
            let row = JsonRow {
                text,
                default: *default,
                span: value.span,
            };
            (json_markers(table), Some(row))
        }
    };
    let row = inserted_row(table, terms, insert.table.span())?;
    let using = UsingClause::compile(&insert.using, variables)?;
    let plan = WritePlan {
        json,
        timestamp: using.timestamp,
        timeout: using.timeout,
        ttl: using.ttl,
        conditions: insert.if_not_exists.map(|_| Conditions::NotExists),
        ..row
    };
    checked(plan, scope, insert.table.span())
}

/// The write of one row, without the clauses of its statement.
fn inserted_row(
    table: &Arc<Table>,
    terms: Vec<(&Column, Term)>,
    span: Span,
) -> Result<WritePlan, PlanError> {
    let mut partition: Vec<Option<ValueSet>> = vec![None; table.partition_key().len()];
    let mut clustering: Vec<Option<Term>> = vec![None; table.clustering().len()];
    let mut operations = Vec::new();
    for (column, term) in terms {
        let position = usize::from(column.position);
        match column.kind {
            ColumnKind::PartitionKey => {
                if let Some(slot) = partition.get_mut(position) {
                    *slot = Some(ValueSet::One(term));
                }
            }
            ColumnKind::Clustering => {
                if let Some(slot) = clustering.get_mut(position) {
                    *slot = Some(term);
                }
            }
            ColumnKind::Static | ColumnKind::Regular => {
                operations.push(Operation::new(table, column, Action::Set(term)));
            }
        }
    }
    let partition = all_partition(partition, table)?;
    let only_statics =
        !operations.is_empty() && operations.iter().all(|operation| operation.is_static);
    let target = if clustering.iter().all(Option::is_none) && !clustering.is_empty() && only_statics
    {
        Target::StaticCells
    } else {
        Target::Insert
    };
    let prefix = match target {
        Target::Insert => whole_clustering(clustering, table, span)?,
        _ => Vec::new(),
    };
    let tests_not_null = tests_not_null(table, &operations, span)?;
    let (static_operations, operations) = by_number(operations);
    Ok(WritePlan {
        table: Arc::clone(table),
        partition,
        clustering: ClusteringRestriction {
            prefix,
            ..ClusteringRestriction::default()
        },
        target,
        static_operations,
        operations,
        lists: None,
        tests_not_null,
        json: None,
        timestamp: None,
        timeout: None,
        ttl: None,
        bypasses_guardrails: false,
        conditions: None,
    })
}

fn timestamp_in_raft_order(span: Span) -> PlanError {
    PlanError::invalid("USING TIMESTAMP is not supported on a strongly consistent table: its writes are ordered by their Raft log")
        .at(span)
        .help("remove USING TIMESTAMP")
}

fn checked(mut plan: WritePlan, scope: &Scope<'_>, span: Span) -> Result<WritePlan, PlanError> {
    let has_stored_rows = scope.has_stored_rows(&plan.table);
    if has_stored_rows {
        plan.accept_any_vector();
    }
    let Table { keyspace, name, .. } = &*plan.table;
    if (plan.conditions.is_some() || plan.ttl.is_some() || plan.timestamp.is_some())
        && plan.table.is_superuser_writable()
    {
        return Err(PlanError::invalid(format!(
            "a write to {keyspace}.{name} cannot have a condition, a TTL or a timestamp"
        ))
        .at(span)
        .help("remove IF and USING"));
    }
    if plan.has_timestamp() && plan.table.is_strongly_consistent && !has_stored_rows {
        return Err(timestamp_in_raft_order(span));
    }
    check_conditional(&plan, span)?;
    check_counter(&plan, span)?;
    Ok(plan)
}

/// Each column of an INSERT with its value.
fn inserted<'t>(
    columns: &[Name],
    values: &[Expr],
    values_span: Span,
    table: &'t Table,
    variables: &mut Variables,
) -> Result<Vec<(&'t Column, Term)>, PlanError> {
    if columns.len() != values.len() {
        return Err(PlanError::invalid("Unmatched column names/values")
            .at(values_span)
            .help(format!(
                "got {} columns and {} values",
                columns.len(),
                values.len()
            )));
    }
    let (mut terms, mut seen) = (Vec::with_capacity(columns.len()), BTreeSet::new());
    for (name, value) in columns.iter().zip(values) {
        let column = column(table, name)?;
        if !seen.insert(name.as_str()) {
            return Err(PlanError::invalid(format!(
                "The column names contains duplicates: {}",
                name.as_str()
            ))
            .at(name.span));
        }
        terms.push((column, Term::compile(value, receiver(column), variables)?));
    }
    Ok(terms)
}

/// The clustering key of an INSERT, which must name all of it.
fn whole_clustering(
    clustering: Vec<Option<Term>>,
    table: &Table,
    span: Span,
) -> Result<Vec<PrefixPart>, PlanError> {
    let missing: Vec<&str> = clustering
        .iter()
        .zip(table.clustering())
        .filter(|(term, _)| term.is_none())
        .map(|(_, column)| &*column.name)
        .collect();
    if !missing.is_empty() {
        return Err(PlanError::invalid(format!(
            "Some clustering keys are missing: {}",
            missing.join(", ")
        ))
        .at(span));
    }
    Ok(clustering
        .into_iter()
        .flatten()
        .map(|term| PrefixPart::Single(ValueSet::One(term)))
        .collect())
}

pub(crate) fn update(
    update: &Update,
    scope: &Scope<'_>,
    variables: &mut Variables,
) -> Result<WritePlan, PlanError> {
    let table = &scope.for_write(scope.updatable(update)?);
    variables.enter(table);
    let conditions = conditions(update.condition.as_ref(), table, variables)?;
    let using = UsingClause::compile(&update.using, variables)?;
    let mut operations = Vec::with_capacity(update.assignments.len());
    let (mut changed, mut set) = (BTreeSet::new(), BTreeSet::new());
    for assignment in &update.assignments {
        let column = assigned(table, &assignment.target)?;
        let action = assignment_action(
            column,
            assignment,
            variables,
            conditions.is_some() || table.is_strongly_consistent,
        )?;
        // What sets the whole column goes with nothing else, and a field is set once.
        let is_first = changed.insert(column.number);
        let conflict = set.contains(&(column.number, None))
            || match action {
                Action::Set(_) | Action::Calculate(..) => {
                    !(set.insert((column.number, None)) && is_first)
                }
                Action::SetField(field, _) => !set.insert((column.number, Some(field))),
                _ => false,
            };
        if conflict {
            return Err(PlanError::invalid(format!(
                "Multiple incompatible setting of column {}",
                column.name
            ))
            .kind(PlanErrorKind::Syntax)
            .at(assignment.span));
        }
        operations.push(Operation::new(table, column, action));
    }
    let restrictions = written_rows(&update.relations, table, update.table.span(), "", variables)?;
    let only_statics = is_only_static(&operations, conditions.as_ref());
    let target = if only_statics && restrictions.clustering.is_empty() {
        Target::StaticCells
    } else {
        Target::Cells
    };
    if only_statics && !restrictions.clustering.is_empty() {
        return Err(PlanError::invalid(format!(
            "Invalid restrictions on clustering columns since the UPDATE statement modifies only static columns ({})",
            table.clustering().iter().map(|column| &*column.name).collect::<Vec<_>>().join(", ")
        ))
        .at(update.table.span()));
    }
    if target == Target::Cells {
        if restrictions.clustering.has_range() {
            return Err(PlanError::invalid(
                "Slice restrictions are not supported on the clustering columns in UPDATE statements",
            )
            .at(update.table.span()));
        }
        require_clustering(&restrictions.clustering, table, update.table.span())?;
    }
    let tests_not_null = tests_not_null(table, &operations, update.table.span())?;
    let lists = lists_read(&operations, update.table.span())?;
    let (static_operations, operations) = by_number(operations);
    let plan = WritePlan {
        table: Arc::clone(table),
        partition: all_partition(restrictions.partition, table)?,
        clustering: restrictions.clustering,
        target,
        static_operations,
        operations,
        lists,
        tests_not_null,
        json: None,
        timestamp: using.timestamp,
        timeout: using.timeout,
        ttl: using.ttl,
        bypasses_guardrails: false,
        conditions,
    };
    checked(plan, scope, update.table.span())
}

pub(crate) fn delete(
    delete: &Delete,
    scope: &Scope<'_>,
    variables: &mut Variables,
) -> Result<WritePlan, PlanError> {
    let table = &scope.for_write(scope.writable(&delete.table)?);
    variables.enter(table);
    let conditions = conditions(delete.condition.as_ref(), table, variables)?;
    let mut operations = Vec::with_capacity(delete.targets.len());
    for target in &delete.targets {
        let column = assigned(table, target)?;
        operations.push(Operation::new(
            table,
            column,
            delete_action(column, target, variables)?,
        ));
    }
    let using = UsingClause::compile(&delete.using, variables)?;
    if let Some(ttl) = delete.using.ttl() {
        return Err(PlanError::invalid("DELETE does not support TTL").at(ttl.span));
    }
    let span = delete.table.span();
    let otherwise = if operations.is_empty() {
        ", or delete all rows with TRUNCATE"
    } else {
        ""
    };
    let restrictions = written_rows(&delete.relations, table, span, otherwise, variables)?;
    let clustering = restrictions.clustering;
    let complete = !clustering.has_range() && clustering.prefix_len() == table.clustering().len();
    let only_statics = is_only_static(&operations, conditions.as_ref());
    let target = match (operations.is_empty(), clustering.is_empty()) {
        (true, _) if conditions.is_some() && !complete => {
            return Err(PlanError::invalid(
                "DELETE statements must restrict all PRIMARY KEY columns with equality relations in order to use IF",
            )
            .with_code(DiagnosticCode::Condition)
            .at(span)
            .help("to delete several rows, put this DELETE without IF into a batch with a conditional statement"));
        }
        (true, true) if !table.clustering().is_empty() => Target::Partitions,
        (true, _) if table.clustering().is_empty() => Target::Partitions,
        (true, _) if complete => Target::Rows,
        (true, _) => Target::Ranges,
        (false, true) if only_statics => Target::StaticCells,
        (false, _) => {
            if only_statics {
                return Err(PlanError::invalid(
                    "Invalid restrictions on clustering columns since the DELETE statement modifies only static columns",
                )
                .at(span));
            }
            if clustering.has_range() {
                return Err(PlanError::invalid(
                    "Range deletions are not supported for specific columns",
                )
                .at(span));
            }
            require_clustering(&clustering, table, span)?;
            Target::Cells
        }
    };
    check_deleted(table, &operations, span)?;
    let lists = lists_read(&operations, span)?;
    let (static_operations, operations) = by_number(operations);
    let plan = WritePlan {
        table: Arc::clone(table),
        partition: all_partition(restrictions.partition, table)?,
        clustering,
        target,
        static_operations,
        operations,
        lists,
        tests_not_null: false,
        json: None,
        timestamp: using.timestamp,
        timeout: using.timeout,
        ttl: None,
        conditions,
        bypasses_guardrails: delete.bypass_large_data_guardrails.is_some(),
    };
    checked(plan, scope, span)
}

pub(crate) fn batch(
    batch: &Batch,
    scope: &Scope<'_>,
    variables: &mut Variables,
) -> Result<BatchPlan, PlanError> {
    let using = UsingClause::compile(&batch.using, variables)?;
    if let Some(ttl) = batch.using.ttl() {
        return Err(
            PlanError::invalid("Global TTL on the BATCH statement is not supported.").at(ttl.span),
        );
    }
    let mut statements: Vec<Arc<WritePlan>> = Vec::with_capacity(batch.statements.len());
    let mut contents = BatchContents::default();
    for statement in &batch.statements {
        let plan = match &statement.kind {
            BatchStatementKind::Insert(one) => insert(one, scope, variables)?,
            BatchStatementKind::Update(one) => update(one, scope, variables)?,
            BatchStatementKind::Delete(one) => delete(one, scope, variables)?,
        };
        if using.timestamp.is_some() && plan.has_timestamp() {
            return Err(PlanError::invalid(
                "Timestamp must be set either on BATCH or individual statements",
            )
            .at(statement.span));
        }
        if (using.timestamp.is_some() || plan.has_timestamp()) && plan.table.is_strongly_consistent
        {
            return Err(timestamp_in_raft_order(statement.span));
        }
        contents
            .add(
                &plan,
                batch.kind == BatchKind::Logged,
                batch.kind == BatchKind::Counter,
            )
            .map_err(|error| error.at(statement.span))?;
        let more = if let BatchStatementKind::Insert(one) = &statement.kind {
            more_rows(one, &plan, variables)?
        } else {
            Vec::new()
        };
        statements.push(Arc::new(plan));
        statements.extend(more.into_iter().map(Arc::new));
    }
    let is_conditional = statements.iter().any(|plan| plan.is_conditional());
    let may_be_transaction = batch.kind == BatchKind::Logged
        && statements
            .iter()
            .all(|plan| plan.table.is_strongly_consistent);
    if is_conditional
        && !may_be_transaction
        && !statements.is_sorted_by(|a, b| a.table.id == b.table.id)
    {
        return Err(
            PlanError::invalid("Batch with conditions cannot span multiple tables")
                .with_code(DiagnosticCode::Condition)
                .help("use one batch for each table"),
        );
    }
    let is_counter = contents.has_counters || batch.kind == BatchKind::Counter;
    if using.timestamp.is_some() && (is_conditional || is_counter) {
        let (kind, code) = if is_counter {
            ("counter", DiagnosticCode::Counter)
        } else {
            ("conditional", DiagnosticCode::Condition)
        };
        return Err(PlanError::invalid(format!(
            "Cannot provide custom timestamp for {kind} BATCH"
        ))
        .with_code(code)
        .help("remove USING TIMESTAMP"));
    }
    Ok(BatchPlan {
        logged: batch.kind == BatchKind::Logged,
        statements,
        timestamp: using.timestamp,
        timeout: using.timeout,
    })
}

/// USING, compiled.
pub(super) struct UsingClause {
    timestamp: Option<Term>,
    ttl: Option<Term>,
    pub(super) timeout: Option<Term>,
}

impl UsingClause {
    pub(super) fn compile(using: &Using, variables: &mut Variables) -> Result<Self, PlanError> {
        let mut times = Self {
            timestamp: None,
            timeout: None,
            ttl: None,
        };
        for parameter in &using.parameters {
            match parameter.kind {
                UsingKind::Timestamp => {
                    let to = Receiver {
                        name: "[timestamp]",
                        ty: &CqlType::BigInt,
                    };
                    times.timestamp = Some(Term::compile(&parameter.value, to, variables)?);
                }
                UsingKind::Ttl => {
                    let to = Receiver {
                        name: "[ttl]",
                        ty: &CqlType::Int,
                    };
                    times.ttl = Some(Term::compile(&parameter.value, to, variables)?);
                }
                UsingKind::Timeout => {
                    let to = Receiver {
                        name: "[timeout]",
                        ty: &CqlType::Duration,
                    };
                    times.timeout = Some(Term::compile(&parameter.value, to, variables)?);
                }
            }
        }
        Ok(times)
    }
}

/// Those of static columns and those of regular ones, both by number.
fn by_number(mut operations: Vec<Operation>) -> (Vec<Operation>, Vec<Operation>) {
    operations.sort_by_key(|operation| operation.number);
    operations
        .into_iter()
        .partition(|operation| operation.is_static)
}

fn all_partition(
    choices: Vec<Option<ValueSet>>,
    table: &Table,
) -> Result<Vec<ValueSet>, PlanError> {
    let missing: Vec<&str> = choices
        .iter()
        .zip(table.partition_key())
        .filter(|(choice, _)| choice.is_none())
        .map(|(_, column)| &*column.name)
        .collect();
    if missing.is_empty() {
        return Ok(choices.into_iter().flatten().collect());
    }
    Err(PlanError::invalid(format!(
        "Some partition key parts are missing: {}",
        missing.join(", ")
    )))
}

fn require_clustering(
    clustering: &ClusteringRestriction,
    table: &Table,
    span: Span,
) -> Result<(), PlanError> {
    let missing: Vec<&str> = table
        .clustering()
        .iter()
        .skip(clustering.prefix_len())
        .map(|column| &*column.name)
        .collect();
    if missing.is_empty() {
        return Ok(());
    }
    Err(PlanError::invalid(format!(
        "Some clustering keys are missing: {}",
        missing.join(", ")
    ))
    .at(span))
}

/// The WHERE clause of a write, which must be there. `otherwise` ends the hint if it is not.
fn written_rows(
    relations: &[Relation],
    table: &Table,
    span: Span,
    otherwise: &str,
    variables: &mut Variables,
) -> Result<Restrictions, PlanError> {
    if relations.is_empty() {
        let keys: Vec<String> = table
            .partition_key()
            .iter()
            .map(|column| format!("{} = ...", quoted(&column.name)))
            .collect();
        return Err(
            PlanError::invalid("expected WHERE: a write must specify its partition key")
                .kind(PlanErrorKind::Syntax)
                .at(span)
                .help(format!("add WHERE {}{otherwise}", keys.join(" AND "))),
        );
    }
    let restrictions = Restrictions::compile(relations, table, variables, Filtering::Forbidden)?;
    reject_filters(&restrictions)?;
    Ok(restrictions)
}

/// Whether a statement needs no clustering key.
fn is_only_static(operations: &[Operation], conditions: Option<&Conditions>) -> bool {
    operations.iter().all(|operation| operation.is_static)
        && !conditions.is_some_and(Conditions::has_regular_column)
}

fn reject_filters(restrictions: &Restrictions) -> Result<(), PlanError> {
    if let Some(filter) = restrictions.filters.first() {
        if filter.test.is_null_test() {
            return Err(PlanError::invalid(
                "IS NULL and IS NOT NULL cannot select the rows of a write",
            )
            .at(filter.span)
            .help("use IF column = null or IF column != null"));
        }
        return Err(PlanError::invalid(format!(
            "Non PRIMARY KEY columns found in where clause: {}",
            filter.column.name
        ))
        .at(filter.span)
        .help("SELECT the keys first, by an index or with ALLOW FILTERING, and write by those; to test a column of one row, use IF"));
    }
    if !restrictions.tokens.is_empty() {
        return Err(PlanError::invalid(
            "The token function cannot be used in WHERE clauses for UPDATE and DELETE statements",
        ));
    }
    Ok(())
}

/// A JSON object is bound as if it were the values of a marker for each column.
fn json_markers(table: &Table) -> Vec<(&Column, Term)> {
    let numbered = table.columns().iter().zip(JsonRow::FIRST_MARKER..);
    numbered
        .map(|(column, index)| {
            let (ty, name) = (column.ty.clone(), Arc::clone(&column.name));
            (column, Term::Marker { index, ty, name })
        })
        .collect()
}
