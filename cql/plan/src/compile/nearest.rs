//! Planning `ORDER BY ... ANN OF`.

use cql_schema::Table;
use cql_syntax::{OrderBy, Select};
use cql_types::CqlType;

use crate::compile::resolve::column;
use crate::error::PlanError;
use crate::expr::{Receiver, Term, Variables};
use crate::plan::{NearestTerm, Projection};

/// `None` if the statement does not order by a vector.
pub(super) fn nearest(
    select: &Select,
    projection: &Projection,
    table: &Table,
    variables: &mut Variables,
) -> Result<Option<NearestTerm>, PlanError> {
    let found = select.order_by.iter().find_map(|part| match &part.by {
        OrderBy::Nearest(vector) => Some((&part.column, vector, false)),
        OrderBy::NearestDescending(vector) => Some((&part.column, vector, true)),
        OrderBy::Ascending | OrderBy::Descending => None,
    });
    let Some((name, vector, is_descending)) = found else {
        return Ok(None);
    };
    let refuse = |why: &str| PlanError::invalid(why).at(name.span);
    let column = column(table, name)?;
    if select.order_by.len() > 1 {
        return Err(refuse("ANN ordering does not support any other ordering"));
    }
    if is_descending {
        return Err(refuse("Descending ANN ordering is not supported").help("leave out DESC"));
    }
    if !matches!(&column.ty, CqlType::Vector { element, .. } if **element == CqlType::Float) {
        return Err(refuse(
            "ANN ordering is only supported on float vector indexes",
        ));
    }
    let Some((number, index)) = table.vector_index(column.id()) else {
        let (table, column) = (
            cql_types::quoted(&table.name),
            cql_types::quoted(&column.name),
        );
        return Err(
            refuse("ANN ordering by vector requires the column to be indexed")
                .help(format!("CREATE INDEX ON {table} ({column}) USING 'sai'")),
        );
    };
    if select.limit.is_none() {
        return Err(NearestTerm::bad_limit().at(name.span));
    }
    if projection.is_aggregate() || select.distinct || select.per_partition_limit.is_some() {
        return Err(refuse(
            "ANN ordering does not support aggregates, GROUP BY, DISTINCT or PER PARTITION LIMIT",
        ));
    }
    let receiver = Receiver {
        name: &column.name,
        ty: &column.ty,
    };
    Ok(Some(NearestTerm {
        vector: Term::compile(vector, receiver, variables)?,
        column: column.clone(),
        number,
        index,
    }))
}
