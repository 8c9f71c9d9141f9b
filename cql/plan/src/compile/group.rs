//! GROUP BY: a group is made of neighbours, so it names the primary key from its beginning.

use cql_schema::Table;
use cql_syntax::{Select, Span};

use super::token::names_of;
use crate::error::PlanError;
use crate::expr::{Term, is_monotonic};
use crate::plan::{Grouping, Restrictions, Source};

/// Checks the compiled entries of the clause; `None` if there are none.
pub(super) fn grouping(
    by: Vec<(Term<Source>, Span)>,
    select: &Select,
    restrictions: &Restrictions,
    table: &Table,
) -> Result<Option<Grouping>, PlanError> {
    let Some(&(_, last)) = by.last() else {
        return Ok(None);
    };
    let partition = table.partition_key().len();
    let (key, _) = table
        .columns()
        .split_at(partition + table.clustering().len());
    let refuse = |why: &str, span| {
        Err(PlanError::invalid(why)
            .at(span)
            .help(format!("the key is {}", names_of(key))))
    };
    let (mut named, mut function) = (0, None);
    for (term, span) in by {
        let mut column = &term;
        while let Term::Call(call) = column {
            if span != last {
                return refuse(
                    "Functions are only supported on the last element of the GROUP BY clause",
                    span,
                );
            }
            column = match call.arguments.split_first() {
                Some((first, rest))
                    if is_monotonic(call.function)
                        && !rest.iter().any(|term| term.reads(&|_| true)) =>
                {
                    first
                }
                _ => {
                    return refuse(
                        "Only monotonic functions of one column, such as floor, are supported in the GROUP BY clause",
                        span,
                    );
                }
            };
        }
        let place = match column {
            Term::Column(Source::Partition(place)) => *place,
            Term::Column(Source::Clustering(place)) => partition + place,
            Term::Column(Source::Call(_)) => {
                return refuse(
                    "User-defined functions are not monotonic, so the GROUP BY clause cannot have them",
                    span,
                );
            }
            _ => {
                return Err(PlanError::invalid(
                    "Group by is currently only supported on the columns of the PRIMARY KEY",
                )
                .at(span)
                .help(format!(
                    "create a materialized view whose key begins with that column; the key is {}",
                    names_of(key)
                )));
            }
        };
        // A column that has one value may be left out.
        if !key
            .get(named..place)
            .is_some_and(|left_out| left_out.iter().all(|column| restrictions.is_fixed(column)))
        {
            return refuse(
                "Group by currently only support groups of columns following their declared order in the PRIMARY KEY",
                span,
            );
        }
        let is_call = matches!(term, Term::Call(_));
        if is_call && place < partition {
            return refuse(
                "Functions are not supported on the partition key columns in the GROUP BY clause",
                span,
            );
        }
        named = place + 1;
        function = is_call.then_some(term);
    }
    match named.checked_sub(partition) {
        None => refuse(
            "Group by is not supported on only a part of the partition key",
            last,
        ),
        Some(1..) if select.distinct => refuse(
            "Grouping on clustering columns is not allowed for SELECT DISTINCT queries",
            last,
        ),
        Some(columns) => Ok(Some(Grouping {
            columns: columns - usize::from(function.is_some()),
            function,
        })),
    }
}
