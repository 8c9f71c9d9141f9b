//! Planning `BEGIN TRANSACTION`, and what its statements must not do.

use std::sync::Arc;

use cql_schema::{Column, ColumnKind, Table};
use cql_syntax::{
    BatchStatement, BatchStatementKind, Expr, InsertSource, Let, Name, QualifiedName, Select,
    Selectors, Transaction, TransactionSelect,
};

use crate::compile::resolve::Scope;
use crate::compile::selector::Masks;
use crate::compile::{access, modify, reference, select};
use crate::error::{PlanError, PlanErrorKind};
use crate::expr::{Clause, NamedRow, Term, Variables, user_mask};
use crate::plan::{
    ElementSelector, Item, LetPlan, NamedElements, Projection, ReadPlan, ResultColumn,
    TransactionPlan, TransactionResult, TransactionWrite,
};

/// The most `LET`s and writes, and the most branches. Each may need a read of its own.
const STATEMENTS_MAX: usize = 1_024;

/// The columns of a result; `None` without a SELECT.
type Columns = Option<Arc<[ResultColumn]>>;

pub(super) fn transaction(
    transaction: &Transaction,
    scope: &Scope<'_>,
    variables: &mut Variables,
) -> Result<(TransactionPlan, Columns), PlanError> {
    if transaction.select.is_none() && transaction.writes().next().is_none() {
        return Err(is_empty());
    }
    let rows: usize = transaction.writes().map(row_count).sum();
    if transaction.lets.len() + rows > STATEMENTS_MAX {
        return Err(TransactionPlan::too_large(format!(
            "have at most {STATEMENTS_MAX} LETs and writes"
        )));
    }
    if transaction.branches.len() > STATEMENTS_MAX {
        return Err(TransactionPlan::too_large(format!(
            "have at most {STATEMENTS_MAX} branches"
        )));
    }
    let reads = transaction
        .lets
        .iter()
        .map(|row| named_row(row, scope, variables));
    let reads = reads.collect::<Result<Vec<_>, _>>()?;
    let (result, columns) = result(transaction, scope, variables)?;
    // As in Cassandra, drivers route by the key of the SELECT, or else of the first write.
    let mut key = matches!(result, TransactionResult::Rows(_)).then(|| variables.key());
    let (mut branches, mut writes) = (Vec::new(), Vec::with_capacity(rows));
    let parts = (transaction.branches.iter())
        .map(|branch| (Some(&branch.conditions), &branch.writes))
        .chain([(None, &transaction.trailing_writes)]);
    for (index, (conditions, statements)) in parts.enumerate() {
        if let Some(conditions) = conditions {
            variables.references().clause = Clause::Condition(index);
            let tests = conditions
                .iter()
                .map(|one| reference::condition(one, variables));
            branches.push(tests.collect::<Result<_, _>>()?);
        }
        variables.references().clause = Clause::Write(index);
        for statement in statements {
            let first = write(statement, index, scope, variables)?;
            key.get_or_insert_with(|| variables.key());
            let more = more_rows(statement, &first, variables)?;
            writes.push(first);
            writes.extend(more);
        }
    }
    variables.route_by(key.unwrap_or_default());
    let mut rows = std::mem::take(&mut variables.references().rows);
    for row in rows.iter_mut().filter(|row| row.table.has_masks()) {
        for reference in &mut row.references {
            let mask = reference
                .column
                .mask
                .as_ref()
                .zip(scope.schema.keyspace(&row.table.keyspace));
            reference.user_mask =
                mask.and_then(|(mask, keyspace)| user_mask(&reference.marker, mask, keyspace));
        }
    }
    let lets = reads.into_iter().zip(rows).map(narrowed).collect();
    Ok((
        TransactionPlan {
            lets,
            result,
            branches,
            writes,
            calls: std::mem::take(&mut variables.references().calls),
        },
        columns,
    ))
}

fn is_empty() -> PlanError {
    PlanError::invalid("Transaction contains no reads or writes")
        .help("add a SELECT, INSERT, UPDATE or DELETE")
}

/// The table of a name, if it takes transactions.
fn table<'s>(name: &QualifiedName, scope: &Scope<'s>) -> Result<&'s Arc<Table>, PlanError> {
    let (_, table) = scope.table(name)?;
    let (what, help) = if table.view.is_some() {
        ("a materialized view", "use its base table")
    } else if table.is_cdc_log() {
        ("a CDC log", "use its base table")
    } else if table.is_counter() {
        (
            "a counter table",
            "keep the value in a bigint column, and change it with +=",
        )
    } else if !table.is_strongly_consistent {
        ("not strongly consistent", table.how_to_become_strong())
    } else {
        return Ok(table);
    };
    let message = format!(
        "A transaction cannot use {}.{}, which is {what}",
        table.keyspace, table.name
    );
    Err(PlanError::invalid(message).at(name.span()).help(help))
}

fn check_source(select: &Select) -> Result<(), PlanError> {
    let Some(function) = select.function else {
        return Ok(());
    };
    let message = format!("A SELECT in a transaction cannot read {}", function.name());
    Err(PlanError::invalid(message)
        .at(select.from.span())
        .help("run this SELECT by itself"))
}

/// Has a read find its row by a unique index, if one serves it.
fn use_unique_index(plan: &mut ReadPlan, scope: &Scope<'_>) {
    let index = access::unique_index(&plan.restrictions, &plan.table);
    let table = index.and_then(|index| scope.schema.table_by_id(index.table?));
    plan.unique_index = table.cloned();
}

fn check_read(select: &Select, plan: &ReadPlan) -> Result<(), PlanError> {
    let (what, help) = if plan.is_aggregate() {
        ("have aggregates or GROUP BY", "run this SELECT by itself")
    } else if !select.order_by.is_empty() {
        (
            "have ORDER BY",
            "its rows come in the clustering order of the table",
        )
    } else if !plan.restrictions.names_partitions() && plan.unique_index.is_none() {
        (
            "scan a table or use an index",
            "restrict the whole partition key, or each column of a unique index to one value",
        )
    } else if plan.restrictions.has_partition_in() && plan.limit.is_some() {
        (
            "have both IN on the partition key and LIMIT",
            "use PER PARTITION LIMIT",
        )
    } else {
        return Ok(());
    };
    Err(
        PlanError::invalid(format!("A SELECT in a transaction cannot {what}"))
            .at(select.from.span())
            .help(help),
    )
}

fn named_row(
    Let { name, select, .. }: &Let,
    scope: &Scope<'_>,
    variables: &mut Variables,
) -> Result<ReadPlan, PlanError> {
    check_source(select)?;
    let has_alias = matches!(&select.selectors, Selectors::List(list) if list.iter().any(|one| one.alias.is_some()));
    if has_alias
        || select.json
        || select.distinct
        || select.relations.is_empty()
        || !select.group_by.is_empty()
        || !select.order_by.is_empty()
        || select.per_partition_limit.is_some()
        || select.allow_filtering.is_some()
    {
        return Err(PlanError::invalid(
            "expected LET name = (SELECT columns FROM table WHERE ... [LIMIT 1])",
        )
        .kind(PlanErrorKind::Syntax)
        .at(name.span));
    }
    if variables.references().row(name).is_ok() {
        return Err(
            PlanError::invalid(format!("The name {name} is already used by a LET"))
                .at(name.span)
                .help("choose another name"),
        );
    }
    let table = table(&select.from, scope)?;
    let (mut plan, _) = select::plan(select, scope.table(&select.from)?, variables, Masks::Ignore)?;
    let may_be_one = match &plan.limit {
        Some(Term::Constant(limit)) => **limit == 1_i32.to_be_bytes(),
        limit => limit.is_some(),
    };
    if !plan.restrictions.names_partitions() || LetPlan::needs_limit(&plan) && !may_be_one {
        use_unique_index(&mut plan, scope);
    }
    check_read(select, &plan)?;
    if LetPlan::needs_limit(&plan) && !may_be_one {
        return Err(LetPlan::several_rows().at(name.span));
    }
    let selects_all = matches!(select.selectors, Selectors::All(_));
    let selected = table
        .columns()
        .iter()
        .map(|column| selects_all || plan.projection.mentions(column));
    variables.references().rows.push(NamedRow {
        name: name.text.clone(),
        table: Arc::clone(table),
        selected: selected.collect(),
        references: Vec::new(),
    });
    Ok(plan)
}

/// The plan of a `LET` that reads only the columns and elements which references name.
fn narrowed((mut read, row): (ReadPlan, NamedRow)) -> LetPlan {
    let mut projection = Projection::empty();
    let items = row.references.iter().map(|reference| Item {
        term: projection.shown(&reference.column, None),
        name: Arc::clone(&reference.column.name),
        ty: reference.column.ty.clone(),
    });
    let items = items.collect();
    projection.show(items);
    (read.columns, read.statics) =
        select::read_columns(&projection, &read.restrictions, None, &row.table);
    let selected = |column: &Column| -> Option<Vec<ElementSelector>> {
        let mut references = row.references.iter();
        match references.find(|one| one.column.id() == column.id()) {
            Some(one) if one.keys.len() < one.uses => None,
            Some(one) => one.keys.iter().map(ElementSelector::of_key).collect(),
            None => Some(Vec::new()),
        }
    };
    read.elements =
        NamedElements::of_read(&row.table, &read.columns, &read.restrictions, &selected);
    read.projection = projection;
    LetPlan {
        name: row.name,
        read,
        references: row.references,
    }
}

fn result(
    transaction: &Transaction,
    scope: &Scope<'_>,
    variables: &mut Variables,
) -> Result<(TransactionResult, Columns), PlanError> {
    match &transaction.select {
        None => Ok((TransactionResult::Void, None)),
        Some(TransactionSelect::Rows(select)) => {
            check_source(select)?;
            variables.begin_key(table(&select.from, scope)?);
            let (mut plan, columns) = select::select(select, scope, variables)?;
            if !plan.restrictions.names_partitions() {
                use_unique_index(&mut plan, scope);
            }
            check_read(select, &plan)?;
            Ok((TransactionResult::Rows(Box::new(plan)), Some(columns)))
        }
        Some(TransactionSelect::References(selectors)) => {
            let lets = &transaction.lets;
            let mut tables = lets
                .iter()
                .map(|row| &row.select.from)
                .chain(transaction.writes().map(written_table));
            let first = table(tables.next().ok_or_else(is_empty)?, scope)?;
            let selected = selectors
                .iter()
                .map(|one| reference::selected(one, lets, first, variables));
            let (values, columns): (_, Vec<_>) = selected.collect::<Result<_, _>>()?;
            Ok((TransactionResult::References(values), Some(columns.into())))
        }
    }
}

fn written_table(statement: &BatchStatement) -> &QualifiedName {
    match &statement.kind {
        BatchStatementKind::Insert(insert) => &insert.table,
        BatchStatementKind::Update(update) => &update.table,
        BatchStatementKind::Delete(delete) => &delete.table,
    }
}

/// How many writes a statement counts for.
fn row_count(statement: &BatchStatement) -> usize {
    match &statement.kind {
        BatchStatementKind::Insert(insert) => 1 + insert.source.more_rows().len(),
        BatchStatementKind::Update(_) | BatchStatementKind::Delete(_) => 1,
    }
}

/// The writes of the rows that an INSERT has behind its `first`.
fn more_rows(
    statement: &BatchStatement,
    first: &TransactionWrite,
    variables: &mut Variables,
) -> Result<Vec<TransactionWrite>, PlanError> {
    let mut writes = Vec::new();
    if let BatchStatementKind::Insert(insert) = &statement.kind
        && let InsertSource::Values { columns, .. } = &insert.source
    {
        let plans = modify::more_rows(insert, &first.plan, variables)?;
        for (plan, row) in plans.into_iter().zip(insert.source.more_rows()) {
            let has_references = inserts_references(columns, &row.node, &plan.table)?;
            writes.push(TransactionWrite {
                plan,
                branch: first.branch,
                has_references,
                span: row.span,
            });
        }
    }
    Ok(writes)
}

fn write(
    statement: &BatchStatement,
    branch: usize,
    scope: &Scope<'_>,
    variables: &mut Variables,
) -> Result<TransactionWrite, PlanError> {
    let table = table(written_table(statement), scope)?;
    variables.begin_key(table);
    let (plan, has_references) = match &statement.kind {
        BatchStatementKind::Insert(insert) => (
            modify::insert(insert, scope, variables)?,
            match &insert.source {
                InsertSource::Values {
                    columns, values, ..
                } => inserts_references(columns, values, table)?,
                InsertSource::Json { .. } => false,
            },
        ),
        BatchStatementKind::Update(update) => (
            modify::update(update, scope, variables)?,
            update.assignments.iter().any(|one| {
                one.value.has_column() || one.default.as_ref().is_some_and(Expr::has_column)
            }),
        ),
        BatchStatementKind::Delete(delete) => (modify::delete(delete, scope, variables)?, false),
    };
    if plan.is_conditional() {
        return Err(
            PlanError::invalid("A write in a transaction cannot have its own condition")
                .at(statement.span)
                .help("read the row with LET, and put the writes between IF ... THEN and END IF"),
        );
    }
    Ok(TransactionWrite {
        plan,
        branch,
        has_references,
        span: statement.span,
    })
}

/// Whether the values of an INSERT have references. Its key must not, since it is locked before anything is read.
fn inserts_references(columns: &[Name], values: &[Expr], table: &Table) -> Result<bool, PlanError> {
    let mut has_references = false;
    for (name, value) in columns
        .iter()
        .zip(values)
        .filter(|(_, value)| value.has_column())
    {
        let kind = table.column(name.as_str()).map(|column| column.kind);
        if matches!(
            kind,
            Some(ColumnKind::PartitionKey | ColumnKind::Clustering)
        ) {
            return Err(PlanError::invalid(format!(
                "A reference cannot be inserted into PRIMARY KEY column {name}"
            ))
            .at(value.span)
            .help("read the value first, bind it, and test in IF that it has not changed"));
        }
        has_references = true;
    }
    Ok(has_references)
}
