//! Planning SELECT.

use std::sync::Arc;

use cql_mutation::{ColumnSet, Order, Statics};
use cql_schema::{Column, ColumnKind, Keyspace, KeyspaceKind, Table};
use cql_syntax::{Expr, OrderBy, OrderByColumn, Select, TableFunction};
use cql_types::{ComponentOrder, CqlType};

use crate::compile::modify::UsingClause;
use crate::compile::relation::Filtering;
use crate::compile::resolve::{Scope, column};
use crate::compile::selector::Masks;
use crate::compile::{access, advice, feed, fragments, index_hints, nearest};
use crate::error::{DiagnosticCode, PlanError, WithCode as _};
use crate::expr::{Receiver, Term, Variables};
use crate::plan::{
    ElementSelector, FeedPlan, FilterTerm, NamedElements, Projection, ReadPlan, Restrictions,
    ResultColumn,
};

/// Plans a SELECT and names the columns of its result.
pub(crate) fn select(
    select: &Select,
    scope: &Scope<'_>,
    variables: &mut Variables,
) -> Result<(ReadPlan, Arc<[ResultColumn]>), PlanError> {
    let source @ (keyspace, base) = scope.table(&select.from)?;
    match select.function {
        None => with_masks(variables, |variables, masks| {
            plan(select, source, variables, masks)
        }),
        Some(TableFunction::MutationFragments) => {
            let (select, table) = fragments::rewrite(select, base)?;
            let (mut plan, result) = plan(&select, (keyspace, &table), variables, Masks::Ignore)?;
            plan.fragments_of = Some(Arc::clone(base));
            Ok((plan, result))
        }
        Some(TableFunction::Changes) => {
            let (table, selection) = (feed::table(select, scope)?, feed::selection(select)?);
            with_masks(variables, |variables, masks| {
                let (mut plan, result) = plan(&selection, (keyspace, &table), variables, masks)?;
                if plan.is_aggregate() {
                    return Err(feed::unsupported("Aggregates"));
                }
                plan.feed = Some(Box::new(FeedPlan::compile(
                    &select.relations,
                    base,
                    variables,
                )?));
                Ok((plan, result))
            })
        }
    }
}

/// Plans a read and, if its table has masks, the same for roles without UNMASK.
fn with_masks(
    variables: &mut Variables,
    plan: impl Fn(&mut Variables, Masks) -> Result<(ReadPlan, Arc<[ResultColumn]>), PlanError>,
) -> Result<(ReadPlan, Arc<[ResultColumn]>), PlanError> {
    let mut unused = variables.clone();
    let (mut clear, result) = plan(variables, Masks::Ignore)?;
    if clear.table.has_masks() {
        clear.masked = Some(Box::new(plan(&mut unused, Masks::Apply)?.0));
    }
    Ok((clear, result))
}

/// Plans the partitions of PRUNE MATERIALIZED VIEW.
pub(crate) fn pruned_rows(
    rows: &Select,
    scope: &Scope<'_>,
    variables: &mut Variables,
) -> Result<ReadPlan, PlanError> {
    let source @ (_, table) = scope.table(&rows.from)?;
    if table.view.is_none() {
        let message = format!(
            "{}.{} is not a materialized view",
            table.keyspace, table.name
        );
        return Err(PlanError::invalid(message).at(rows.from.span()));
    }
    let restrictions = Restrictions::compile(
        &rows.relations,
        table,
        &mut variables.clone(),
        Filtering::Allowed,
    )?;
    if !restrictions.filters.is_empty()
        || restrictions
            .columns(table)
            .any(|column| column.kind != ColumnKind::PartitionKey)
    {
        return Err(
            PlanError::invalid("PRUNE MATERIALIZED VIEW works on whole partitions")
                .help("restrict the whole partition key with = or IN, or its token"),
        );
    }
    Ok(plan(rows, source, variables, Masks::Ignore)?.0)
}

pub(super) fn plan(
    select: &Select,
    (keyspace, table): (&Arc<Keyspace>, &Arc<Table>),
    variables: &mut Variables,
    masks: Masks,
) -> Result<(ReadPlan, Arc<[ResultColumn]>), PlanError> {
    variables.enter(table);
    let filtering = match select.allow_filtering {
        None if table.indexes().is_empty() => Filtering::Forbidden,
        Some(_) | None => Filtering::Allowed,
    };
    let mut restrictions = Restrictions::compile(&select.relations, table, variables, filtering)?;
    let included = index_hints::exclude(select, table, &mut restrictions)?;
    access::use_indexes(
        &mut restrictions,
        table,
        select.allow_filtering.is_some(),
        select.from.span(),
    );
    let projection = Projection::compile(select, &restrictions, table, keyspace, variables, masks)
        .with_code(DiagnosticCode::Selection)?;
    let is_one_row = projection.is_aggregate() && projection.grouping.is_none();
    if select.distinct {
        check_distinct(select, &projection, &restrictions, table)
            .with_code(DiagnosticCode::Distinct)?;
    }
    check_filtering(select, &restrictions, keyspace, table).with_code(DiagnosticCode::Filtering)?;
    check_statics(select, &projection, &restrictions, table)?;
    if let (Some(limit), true) = (&select.per_partition_limit, is_one_row) {
        return Err(PlanError::invalid(
            "PER PARTITION LIMIT is not allowed with aggregate queries.",
        )
        .at(limit.span));
    }
    let nearest = nearest::nearest(select, &projection, table, variables)
        .with_code(DiagnosticCode::OrderBy)?;
    let order_by = if nearest.is_some() {
        &[]
    } else {
        &select.order_by[..]
    };
    let order = order(order_by, &restrictions, table).with_code(DiagnosticCode::OrderBy)?;
    index_hints::include(
        &included,
        table,
        (order, nearest.as_ref()),
        &mut restrictions,
    )?;
    let ordered_across = ordered_columns(order_by, table)
        .filter(|_| !restrictions.names_one_partition() && !is_one_row);
    let ranked = nearest.as_ref().map(|nearest| &nearest.column);
    let per_partition = select.per_partition_limit.as_ref();
    let per_partition_limit = limit_term(per_partition, "[per_partition_limit]", variables)?;
    let limit = limit_term(select.limit.as_ref(), "[limit]", variables)?;
    let (columns, statics) = read_columns(&projection, &restrictions, ranked, table);
    let selected = |column: &Column| ElementSelector::of_projection(&projection, column);
    let elements = NamedElements::of_read(table, &columns, &restrictions, &selected);
    let warnings = warnings(&projection, &restrictions);
    let result = projection.result_columns(table);
    // Groups by a function of a column tell in which interval its values lie.
    let by_function = projection
        .grouping
        .as_ref()
        .filter(|by| by.function.is_some());
    let plan = ReadPlan {
        masked: None,
        unique_index: None,
        fragments_of: None,
        feed: None,
        restricted_masks: restrictions
            .columns(table)
            .chain(by_function.and_then(|by| table.clustering().get(by.columns)))
            .chain(ranked)
            .filter(|column| column.mask.is_some())
            .map(|column| Arc::clone(&column.name))
            .collect(),
        table: Arc::clone(table),
        restrictions,
        projection,
        columns,
        elements,
        statics,
        distinct: select.distinct,
        bypass_cache: select.bypass_cache.is_some(),
        order,
        ordered_across,
        nearest: nearest.map(Box::new),
        limit,
        per_partition_limit,
        timeout: UsingClause::compile(&select.using, variables)?.timeout,
        warnings,
    };
    Ok((plan, result))
}

fn limit_term(
    expr: Option<&Expr>,
    name: &str,
    variables: &mut Variables,
) -> Result<Option<Term>, PlanError> {
    let ty = &CqlType::Int;
    expr.map(|expr| Term::compile(expr, Receiver { name, ty }, variables))
        .transpose()
}

pub(super) fn read_columns(
    projection: &Projection,
    restrictions: &Restrictions,
    ranked: Option<&Column>,
    table: &Table,
) -> (ColumnSet, Statics) {
    let mut columns = projection.columns();
    for column in restrictions
        .filters
        .iter()
        .map(|filter| &filter.column)
        .chain(ranked)
    {
        match column.kind {
            ColumnKind::Static | ColumnKind::Regular => columns.insert(column.number),
            ColumnKind::PartitionKey | ColumnKind::Clustering => {}
        }
    }
    let filters_rows = restrictions
        .filters
        .iter()
        .any(|filter| filter.needs_row() && !filter.test.accepts_null());
    // A partition that has only static columns is a row of a read that asks for whole partitions. Storage sees that there
    // is a static row without its columns, of which there may be more than an answer can hold.
    let whole_partitions = restrictions.clustering.is_empty() && !filters_rows;
    let wants_statics = table
        .statics()
        .iter()
        .any(|column| columns.contains(column.number));
    let statics = match (table.has_static() && whole_partitions, wants_statics) {
        (true, _) => Statics::StandAlone,
        (false, true) => Statics::Fetch,
        (false, false) => Statics::Skip,
    };
    (columns, statics)
}

fn warnings(projection: &Projection, restrictions: &Restrictions) -> Vec<String> {
    let mut warnings = Vec::new();
    if projection.is_aggregate() {
        if !restrictions.mentions_partition() {
            warnings.push("Aggregation query used without partition key".to_owned());
        } else if restrictions.has_partition_in() {
            warnings.push(
                "Aggregation query used on multiple partition keys (IN restriction)".to_owned(),
            );
        }
    }
    warnings
}

fn check_distinct(
    select: &Select,
    projection: &Projection,
    restrictions: &Restrictions,
    table: &Table,
) -> Result<(), PlanError> {
    let span = select.from.span();
    if let Some(limit) = &select.per_partition_limit {
        return Err(PlanError::invalid(
            "PER PARTITION LIMIT is not allowed with SELECT DISTINCT queries",
        )
        .at(limit.span));
    }
    if let Some(by) = select.order_by.first()
        && !restrictions.names_one_partition()
    {
        return Err(PlanError::invalid(format!(
            "SELECT DISTINCT queries must only request partition key columns and/or static columns (not {}, by which the partitions would be ordered)",
            by.column.as_str()
        ))
        .at(by.column.span));
    }
    let filters_rows = restrictions.filters.iter().any(FilterTerm::needs_row);
    if filters_rows || !restrictions.clustering.is_empty() {
        return Err(PlanError::invalid(
            "SELECT DISTINCT with WHERE clause only supports restriction by partition key and/or static columns.",
        )
        .at(span));
    }
    if projection.reads_marker() {
        return Err(
            PlanError::invalid("SELECT DISTINCT cannot show a row marker")
                .at(span)
                .help("remove DISTINCT, because a marker belongs to a row"),
        );
    }
    let wrong = table.columns().iter().find(|column| {
        matches!(column.kind, ColumnKind::Clustering | ColumnKind::Regular)
            && projection.mentions(column)
    });
    if let Some(column) = wrong {
        return Err(PlanError::invalid(format!(
            "SELECT DISTINCT queries must only request partition key columns and/or static columns (not {})",
            column.name
        ))
        .at(span)
        .help("create a materialized view with that column as its partition key"));
    }
    let missing = table
        .partition_key()
        .iter()
        .find(|column| !restrictions.names_partitions() && !projection.mentions(column));
    if let Some(column) = missing {
        return Err(PlanError::invalid(format!(
            "SELECT DISTINCT queries must request all the partition key columns (missing {})",
            column.name
        ))
        .at(span));
    }
    Ok(())
}

/// Static columns belong to whole partitions: with nothing else selected, no row can be chosen.
fn check_statics(
    select: &Select,
    projection: &Projection,
    restrictions: &Restrictions,
    table: &Table,
) -> Result<(), PlanError> {
    let mentions = |columns: &[Column]| columns.iter().any(|column| projection.mentions(column));
    let filtered = restrictions
        .filters
        .iter()
        .any(|filter| filter.column.kind == ColumnKind::Clustering && !filter.test.accepts_null());
    let chooses_rows = filtered || !restrictions.clustering.is_empty();
    let only_statics =
        mentions(table.statics()) && !mentions(table.clustering()) && !mentions(table.regulars());
    if chooses_rows && only_statics && !projection.reads_marker() {
        Err(PlanError::invalid(
            "Cannot restrict clustering columns when selecting only static columns",
        )
        .at(select.from.span()))
    } else {
        Ok(())
    }
}

const NEEDS_FILTERING: &str = "Cannot execute this query as it might involve data filtering and thus may have unpredictable performance. If you want to execute this query despite the performance unpredictability, use ALLOW FILTERING";

fn check_filtering(
    select: &Select,
    restrictions: &Restrictions,
    keyspace: &Keyspace,
    table: &Table,
) -> Result<(), PlanError> {
    let span = select.from.span();
    let whole = restrictions.names_partitions();
    if select.allow_filtering.is_some() || access::is_served(restrictions, table) {
        return Ok(());
    }
    let unbounded_rows = !whole && !restrictions.clustering.is_empty();
    let partial_key = !whole && restrictions.touches_partition();
    let filter = restrictions.costly_filters().next();
    if filter.is_some() || unbounded_rows || partial_key {
        let place = filter.map_or(span, |filter| filter.span);
        let error = PlanError::invalid(NEEDS_FILTERING).at(place);
        let missing: Vec<&str> = restrictions
            .partition
            .iter()
            .zip(table.partition_key())
            .filter(|(choice, _)| choice.is_none())
            .map(|(_, column)| &*column.name)
            .collect();
        let takes_indexes = keyspace.kind == KeyspaceKind::User
            && select.function.is_none()
            && table.view.is_none()
            && !table.is_cdc_log()
            && !table.is_counter();
        return Err(if filter.is_none() && takes_indexes {
            error.help(format!(
                "or restrict {} too, or create an index or a materialized view",
                missing.join(", ")
            ))
        } else if filter.is_none() {
            error.help(format!("or restrict {} too", missing.join(", ")))
        } else if select
            .order_by
            .iter()
            .any(|part| matches!(part.by, OrderBy::Nearest(_)))
        {
            error.help(access::search_advice(restrictions, table))
        } else if takes_indexes && let Some(advice) = advice::for_filters(restrictions, table) {
            error.help(advice)
        } else if let Some(key) = restrictions.suggested_key(table) {
            error.help(format!("or store the rows in a table with {key}"))
        } else {
            error
        });
    }
    Ok(())
}

/// ORDER BY: the clustering order or its exact reverse.
fn order(
    order_by: &[OrderByColumn],
    restrictions: &Restrictions,
    table: &Table,
) -> Result<Order, PlanError> {
    let Some(first) = order_by.first() else {
        return Ok(Order::Forward);
    };
    let span = first.column.span;
    if !restrictions.names_partitions() {
        return Err(PlanError::invalid(
            "ORDER BY is only supported when the partition key is restricted by an EQ or an IN.",
        )
        .at(span)
        .help("restrict it and order by clustering columns; for another order, create a materialized view"));
    }
    let mut expected = 0;
    let mut reversed = None;
    for part in last_of_each(order_by) {
        let column = column(table, &part.column)?;
        let wanted = match &part.by {
            OrderBy::Ascending => ComponentOrder::Asc,
            OrderBy::Descending => ComponentOrder::Desc,
            OrderBy::Nearest(_) | OrderBy::NearestDescending(_) => {
                unreachable!("ANN OF stands alone, and is planned apart")
            }
        };
        let position = usize::from(column.position);
        // Columns with one value do not matter for the order.
        while expected < position
            && table
                .clustering()
                .get(expected)
                .is_some_and(|column| restrictions.is_fixed(column))
        {
            expected += 1;
        }
        if column.kind != ColumnKind::Clustering || position != expected {
            return Err(PlanError::invalid(
                "Order by is currently only supported on the clustered columns of the PRIMARY KEY, in the order of their declaration",
            )
            .at(part.column.span)
            .help("for another order, create a materialized view with those clustering columns"));
        }
        expected += 1;
        let this = wanted != column.order;
        if reversed.is_some_and(|reversed| reversed != this) {
            return Err(PlanError::invalid(
                "Unsupported order by relation: it must be the clustering order or its exact reverse",
            )
            .at(part.column.span));
        }
        reversed = Some(this);
    }
    Ok(match reversed {
        Some(true) => Order::Reverse,
        Some(false) | None => Order::Forward,
    })
}

/// How many clustering columns, from the first on, ORDER BY covers.
fn ordered_columns(order_by: &[OrderByColumn], table: &Table) -> Option<usize> {
    let columns = order_by
        .iter()
        .filter_map(|part| table.column(part.column.as_str()));
    columns.map(|column| usize::from(column.position) + 1).max()
}

/// ORDER BY without the columns that come again: their last direction counts.
fn last_of_each(parts: &[OrderByColumn]) -> Vec<&OrderByColumn> {
    let mut each: Vec<&OrderByColumn> = Vec::with_capacity(parts.len());
    for part in parts {
        let same = |earlier: &&mut &OrderByColumn| earlier.column.text == part.column.text;
        match each.iter_mut().find(same) {
            Some(earlier) => *earlier = part,
            None => each.push(part),
        }
    }
    each
}
