//! `BEGIN TRANSACTION`, in the forms that Cassandra 6 has.

use cql_types::CqlType;

use crate::oracle::table::{Column, Table, bindable, names, values};
use crate::oracle::values::{Generator, commas, is_number};
use crate::oracle::writes::{assignment, part, term};

pub(crate) fn transaction(table: &Table, generator: &mut Generator) -> String {
    let mut parts = Vec::from_iter(["x", "y"].map(|name| {
        let clustering = generator.below(8).min(table.clustering.len());
        let limit = if clustering < table.clustering.len() {
            " LIMIT 1"
        } else {
            ""
        };
        format!(
            "LET {name} = (SELECT * FROM t WHERE {}{limit});",
            key(table, clustering, generator)
        )
    }));
    match generator.below(4) {
        0 => {}
        1 => parts.push(format!(
            "SELECT * FROM t WHERE {};",
            key(table, 0, generator)
        )),
        _ => {
            let references = generator.list(1, 5, |generator| {
                reference(generator.pick::<&Column>(&table.columns()), generator)
            });
            parts.push(format!("SELECT {references};"));
        }
    }
    // Each column goes to one write, because Cassandra loses one of two changes.
    let (first, second): (Vec<_>, Vec<_>) =
        table.cells().into_iter().partition(|_| generator.one_in(2));
    let writes = [first, second]
        .map(|cells| write(table, cells, generator) + ";")
        .join(" ");
    parts.push(match generator.below(4) {
        0 | 1 => writes,
        count => {
            let conditions = Vec::from_iter((1..count).map(|_| condition(table, generator)));
            format!("IF {} THEN {writes} END IF", conditions.join(" AND "))
        }
    });
    format!("BEGIN TRANSACTION {} COMMIT TRANSACTION", parts.join(" "))
}

/// Names one partition, and so many of the clustering columns.
fn key(table: &Table, clustering: usize, generator: &mut Generator) -> String {
    let columns = table.key().take(table.partition.len() + clustering);
    Vec::from_iter(columns.map(|column| format!("{} = {}", column.name, column.usual(generator))))
        .join(" AND ")
}

fn reference(column: &Column, generator: &mut Generator) -> String {
    format!("{}.{}", generator.word("x|y"), column.name)
}

fn condition(table: &Table, generator: &mut Generator) -> String {
    let (row, column) = (generator.word("x|y"), *generator.pick(&table.columns()));
    let (name, value) = match part(column, generator) {
        // Cassandra blocks the partitions for good if a condition names an element of a null list.
        (name, ty) if generator.one_in(3) && !matches!(column.ty, CqlType::List { .. }) => {
            (name, bindable(&generator.constant(ty)))
        }
        _ => (column.name.clone(), column.usual(generator)),
    };
    let (operator, not) = (generator.word("=|!=|<|<=|>|>="), generator.word("|NOT "));
    match generator.below(6) {
        0 => format!("{row} IS {not}NULL"),
        1 => format!("{row}.{name} IS {not}NULL"),
        2 => format!("{value} {operator} {row}.{name}"),
        _ => format!("{row}.{name} {operator} {value}"),
    }
}

fn write(table: &Table, cells: Vec<&Column>, generator: &mut Generator) -> String {
    if cells.iter().all(|column| column.name.starts_with('s')) {
        let clustering = generator.below(6).min(table.clustering.len());
        return format!("DELETE FROM t WHERE {}", key(table, clustering, generator));
    }
    let row = key(table, table.clustering.len(), generator);
    match generator.below(10) {
        0 if !cells.iter().any(|column| is_static_list(column)) => format!(
            "DELETE {} FROM t WHERE {row}",
            commas(cells.iter().map(|column| part(column, generator).0))
        ),
        1..5 => format!(
            "INSERT INTO t ({}, {}) VALUES ({}, {})",
            names(table.key()),
            names(cells.clone()),
            values(table.key(), generator),
            commas(cells.iter().map(|column| if generator.one_in(6) {
                reference(column, generator)
            } else {
                term(column, generator)
            }))
        ),
        _ => format!(
            "UPDATE t SET {} WHERE {row}",
            commas(cells.iter().map(|column| change(column, generator)))
        ),
    }
}

/// Cassandra reads the static cells that it changes only beside an existing row.
fn is_static_list(column: &Column) -> bool {
    column.name.starts_with('s') && matches!(column.ty, CqlType::List { .. })
}

fn change(column: &Column, generator: &mut Generator) -> String {
    if is_static_list(column) {
        return format!("{} = {}", column.name, term(column, generator));
    }
    let operator = generator.word(match &column.ty {
        ty if column.name.starts_with('s') && !ty.is_multi_cell() => "=",
        ty if is_number(ty) => "=|+=|-=",
        CqlType::List { frozen: false, .. } | CqlType::Set { frozen: false, .. } => "=|+=|-=",
        CqlType::Text | CqlType::Ascii | CqlType::Map { frozen: false, .. } => "=|+=",
        _ => "=",
    });
    match generator.below(3) {
        0 => format!(
            "{} {operator} {}",
            column.name,
            reference(column, generator)
        ),
        1 => format!("{} {operator} {}", column.name, column.usual(generator)),
        _ => assignment(column, generator),
    }
}
