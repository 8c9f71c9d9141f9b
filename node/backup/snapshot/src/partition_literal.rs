//! Reads the value of `--partition`: a CQL literal for each column of the partition key. The parser and the planner of CQL do the work.

use cql_mutation::Partitions;
use cql_plan::{BindContext, KeyLimits, Paging, PreparedKind, prepare};
use cql_schema::{Schema, Table};
use cql_syntax::{Expr, ExprKind, InsertSource, StatementKind, parse_statement};
use cql_types::{Bound, PartitionKey, Seconds, WriteTime, escape_controls, quoted};

const CONTEXT: BindContext = BindContext {
    timestamp: WriteTime(0),
    node_time: 0,
    now: Seconds(0),
    unique: 0,
    statement: 0,
    key_limits: KeyLimits::DEFAULT,
};

const PAGING: Paging<'static> = Paging {
    rows: None,
    state: None,
    bytes: u64::MAX,
    tombstones: u64::MAX,
};

/// The values are separated by commas, and those of a composite key may be in parentheses.
pub(crate) fn partition_key(
    schema: &Schema,
    table: &Table,
    text: &str,
) -> Result<PartitionKey, String> {
    key_of(schema, table, text).map_err(|why| {
        let columns = table.partition_key().iter();
        let columns = columns.map(|column| format!("{} {}", quoted(&column.name), column.ty));
        format!(
            "--partition `{}`: {why}\nThe partition key of {}.{} is ({}). Give a CQL literal for each of its columns, \
             with commas between them and text in single quotes, as in --partition \"'ann', 7\".",
            escape_controls(text),
            table.keyspace,
            table.name,
            Vec::from_iter(columns).join(", ")
        )
    })
}

/// The text of each value.
fn literals(text: &str, count: usize) -> Result<Vec<String>, String> {
    let invalid = || "it is no list of CQL literals".to_owned();
    let statement = format!("INSERT INTO t (c) VALUES ({text}\n)");
    let parsed = parse_statement(&statement).map_err(|_| invalid())?;
    let StatementKind::Insert(insert) = &parsed.kind else {
        return Err(invalid());
    };
    let values = match &insert.source {
        InsertSource::Values {
            values,
            more_rows,
            values_span,
            ..
        } if more_rows.is_empty() && values_span.end as usize == statement.len() => values,
        InsertSource::Values { .. } | InsertSource::Json { .. } => return Err(invalid()),
    };
    let values = if let [only] = values.as_slice()
        && let ExprKind::Tuple(parts) = &only.kind
        && count > 1
    {
        parts
    } else {
        values
    };
    if values.len() != count {
        return Err(format!("it needs {count} values, and has {}", values.len()));
    }
    // The key is bound without a clock, so `currentDate()` would name a partition of 1970.
    if values.iter().any(Expr::has_function_call) {
        return Err("it calls a function".to_owned());
    }
    let text_of = |value: &Expr| value.span.text(&statement).to_owned();
    Ok(values.iter().map(text_of).collect())
}

fn key_of(schema: &Schema, table: &Table, text: &str) -> Result<PartitionKey, String> {
    let columns = table.partition_key();
    let both = columns.iter().zip(literals(text, columns.len())?);
    let relations = both.map(|(column, value)| format!("{} = {value}", quoted(&column.name)));
    let select = format!(
        "SELECT * FROM {}.{} WHERE {}",
        quoted(&table.keyspace),
        quoted(&table.name),
        Vec::from_iter(relations).join(" AND ")
    );
    let invalid = || "it is no list of CQL literals".to_owned();
    let statement = parse_statement(&select).map_err(|_| invalid())?;
    let prepared = prepare(&statement, schema, None).map_err(|error| error.message)?;
    let PreparedKind::Read(plan) = &prepared.kind else {
        return Err(invalid());
    };
    if !prepared.variables.is_empty() || prepared.functions.is_some() {
        return Err(invalid());
    }
    let values: &[Bound<&[u8]>] = &[];
    let command = plan.bind(values, &CONTEXT, &PAGING);
    match command.map_err(|error| error.message)?.partitions {
        Partitions::Keys(mut keys) if keys.len() == 1 => keys.pop().ok_or_else(invalid),
        Partitions::Keys(_) | Partitions::Range { .. } => Err(invalid()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_split_as_cql_splits_them() {
        for text in ["'a,b', -1", "('a,b', -1)"] {
            assert_eq!(literals(text, 2).unwrap(), ["'a,b'", "-1"]);
        }
        assert_eq!(literals("(1, 2)", 1).unwrap(), ["(1, 2)"]);
        for text in ["", "1, 2", "1), (2", "1) USING TTL 5 --", "'open"] {
            assert!(literals(text, 1).is_err(), "{text}");
        }
    }

    #[test]
    fn a_function_is_no_literal() {
        for text in ["currentDate()", "currentDate() - 1d", "(1, now())"] {
            assert_eq!(literals(text, 1).unwrap_err(), "it calls a function");
        }
    }
}
