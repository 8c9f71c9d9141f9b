//! `SELECT ... FROM MUTATION_FRAGMENTS(t)`, as a filtering SELECT on the table of the fragments.

use std::sync::Arc;

use cql_mutation::fragments_table;
use cql_schema::Table;
use cql_syntax::{Expr, ExprKind, Name, Select, Selector, Selectors};

use crate::error::PlanError;

pub(super) fn rewrite(select: &Select, base: &Table) -> Result<(Select, Arc<Table>), PlanError> {
    if base.is_cdc_log() {
        return Err(PlanError::invalid(
            "MUTATION_FRAGMENTS cannot read a CDC log, whose rows are not stored as they are shown",
        )
        .at(select.from.span())
        .help("select from the log itself"));
    }
    let clauses = [
        (select.distinct, "DISTINCT"),
        (!select.group_by.is_empty(), "GROUP BY"),
        (!select.order_by.is_empty(), "ORDER BY"),
        (select.per_partition_limit.is_some(), "PER PARTITION LIMIT"),
    ];
    if let Some((_, clause)) = clauses.into_iter().find(|(is_used, _)| *is_used) {
        return Err(
            PlanError::invalid(format!("{clause} cannot be used with MUTATION_FRAGMENTS"))
                .help("select fragments with WHERE and LIMIT"),
        );
    }
    let table = fragments_table(base).map_err(|error| PlanError::invalid(error.to_string()))?;
    let mut select = select.clone();
    select.allow_filtering = Some(select.from.span());
    if let Selectors::All(span) = select.selectors {
        let mut regulars = Vec::from_iter(table.regulars());
        regulars.sort_by_key(|column| column.number);
        let selectors = table.partition_key().iter().chain(regulars).map(|column| {
            let kind = ExprKind::Column(Name {
                text: Box::from(&*column.name),
                quoted: true,
                span,
            });
            Selector {
                expr: Expr { kind, span },
                alias: None,
            }
        });
        select.selectors = Selectors::List(selectors.collect());
    }
    Ok((select, Arc::new(table)))
}
