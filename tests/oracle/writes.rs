//! INSERT, UPDATE, DELETE and BATCH. `$T` stands for the first digits of the program's write times.

use cql_types::CqlType;

use crate::table::{Column, Table, bindable, names, values};
use crate::values::{Draw, commas};

pub(crate) fn write(table: &Table, draw: &mut Draw) -> String {
    if !draw.one_in(10) {
        return single(table, draw);
    }
    let statements = Vec::from_iter((0..3).map(|_| single(table, draw)));
    format!(
        "BEGIN {}BATCH {} APPLY BATCH",
        draw.word("|UNLOGGED "),
        statements.join("; ")
    )
}

fn single(table: &Table, draw: &mut Draw) -> String {
    let is_static = !table.statics.is_empty() && draw.one_in(8);
    let (mut cells, clustering) = if is_static {
        (Vec::from_iter(&table.statics), 0)
    } else {
        (table.cells(), table.clustering.len())
    };
    let (kind, certain) = (draw.below(16), *draw.pick(&cells));
    cells.retain(|column| column.name == certain.name || draw.one_in(5) == (kind >= 8));
    let key = Vec::from_iter(table.key().take(table.partition.len() + clustering));
    let row = table.named(clustering, draw).join(" AND ");
    if row
        .split(" AND ")
        .any(|relation| relation.starts_with('c') && relation.contains(" IN ("))
    {
        // Cassandra writes a static list once for each row that is named.
        cells.retain(|column| {
            !(column.name.starts_with('s') && matches!(column.ty, CqlType::List { .. }))
        });
        if cells.is_empty() {
            cells.push(&table.regulars[0]);
        }
    }
    let time = if draw.one_in(5) {
        format!(" USING TIMESTAMP $T{:03}", 1 + draw.below(20))
    } else {
        String::new()
    };
    // Which of two cells with a TTL wins a tie depends on the second in which each server has got them.
    let using = if time.is_empty() && draw.one_in(6) {
        " USING TTL ‹150000›"
    } else {
        &time
    };
    match kind {
        ..6 => format!(
            "INSERT INTO t ({}, {}) VALUES ({}, {}){using}",
            names(key.clone()),
            names(cells.clone()),
            values(key, draw),
            commas(cells.iter().map(|column| term(column, draw)))
        ),
        6 | 7 => {
            let mut fields = Vec::from_iter(
                key.iter()
                    .map(|column| format!("{:?}: {}", column.name, column.usual_json(draw))),
            );
            fields.extend(
                cells
                    .iter()
                    .map(|column| format!("{:?}: {}", column.name, draw.json(&column.ty))),
            );
            format!(
                "INSERT INTO t JSON ‹'{{{}}}'›{}{using}",
                commas(fields),
                draw.word("| DEFAULT NULL| DEFAULT UNSET")
            )
        }
        8..13 => format!(
            "UPDATE t{using} SET {} WHERE {row}",
            commas(cells.iter().map(|column| assignment(column, draw)))
        ),
        13 | 14 => format!(
            "DELETE {} FROM t{time} WHERE {row}",
            commas(cells.iter().map(|column| part(column, draw).0))
        ),
        _ => format!(
            "DELETE FROM t{time} WHERE {}",
            table.rows(draw).join(" AND ")
        ),
    }
}

fn term(column: &Column, draw: &mut Draw) -> String {
    match draw.below(16) {
        0 => bindable("null"),
        1 => bindable("unset"),
        2 => format!("from_json(‹'{}'›)", draw.json(&column.ty)),
        3..8 => column.usual(draw),
        _ => bindable(&draw.constant(&column.ty)),
    }
}

/// An element or field if the column has such, with its type.
fn part<'c>(Column { name, ty, .. }: &'c Column, draw: &mut Draw) -> (String, &'c CqlType) {
    match ty {
        CqlType::List {
            element,
            frozen: false,
        } => (format!("{name}[‹{}›]", draw.below(2)), element),
        CqlType::Map {
            key,
            value,
            frozen: false,
        } => (format!("{name}[‹{}›]", draw.constant(key)), value),
        CqlType::Udt { def, frozen: false } => {
            let (field, ty) = draw.pick(&def.fields);
            (format!("{name}.{field}"), ty)
        }
        _ => (name.clone(), ty),
    }
}

fn assignment(column: &Column, draw: &mut Draw) -> String {
    let (name, value) = (&column.name, term(column, draw));
    match (&column.ty, draw.below(6)) {
        (CqlType::List { frozen: false, .. }, 0) => format!("{name} = {value} + {name}"),
        (
            CqlType::Map {
                key, frozen: false, ..
            },
            1,
        ) => format!("{name} -= ‹{{{}}}›", draw.constant(key)),
        (ty, sign @ ..3) if ty.is_multi_cell() && ty.is_collection() => format!(
            "{name} = {name} {} {value}",
            if sign == 1 { '-' } else { '+' }
        ),
        (_, ..4) => {
            let (part, ty) = part(column, draw);
            format!("{part} = {}", bindable(&draw.constant(ty)))
        }
        _ => format!("{name} = {value}"),
    }
}
