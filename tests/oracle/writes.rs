//! INSERT, UPDATE, DELETE and BATCH. `$T` stands for the first digits of the program's write times.

use cql_types::CqlType;

use crate::oracle::table::{Column, Table, bindable, names, values};
use crate::oracle::values::{Generator, commas};

pub(crate) fn write(table: &Table, generator: &mut Generator) -> String {
    if !generator.one_in(10) {
        return single(table, generator);
    }
    let statements = Vec::from_iter((0..3).map(|_| single(table, generator)));
    format!(
        "BEGIN {}BATCH {} APPLY BATCH",
        generator.word("|UNLOGGED "),
        statements.join("; ")
    )
}

fn single(table: &Table, generator: &mut Generator) -> String {
    let is_static = !table.statics.is_empty() && generator.one_in(8);
    let (mut cells, clustering) = if is_static {
        (Vec::from_iter(&table.statics), 0)
    } else {
        (table.cells(), table.clustering.len())
    };
    let (kind, certain) = (generator.below(16), *generator.pick(&cells));
    cells.retain(|column| column.name == certain.name || generator.one_in(5) == (kind >= 8));
    let key = Vec::from_iter(table.key().take(table.partition.len() + clustering));
    let row = table.named(clustering, generator).join(" AND ");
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
    let time = if generator.one_in(5) {
        format!(" USING TIMESTAMP $T{:03}", 1 + generator.below(20))
    } else {
        String::new()
    };
    // Which of two cells with a TTL wins a tie depends on the second in which each server has got them.
    let using = if time.is_empty() && generator.one_in(6) {
        " USING TTL ‹150000›"
    } else {
        &time
    };
    match kind {
        ..6 => format!(
            "INSERT INTO t ({}, {}) VALUES ({}, {}){using}",
            names(key.clone()),
            names(cells.clone()),
            values(key, generator),
            commas(cells.iter().map(|column| term(column, generator)))
        ),
        6 | 7 => {
            let mut fields = Vec::from_iter(
                key.iter()
                    .map(|column| format!("{:?}: {}", column.name, column.usual_json(generator))),
            );
            fields.extend(
                cells
                    .iter()
                    .map(|column| format!("{:?}: {}", column.name, generator.json(&column.ty))),
            );
            format!(
                "INSERT INTO t JSON ‹'{{{}}}'›{}{using}",
                commas(fields),
                generator.word("| DEFAULT NULL| DEFAULT UNSET")
            )
        }
        8..13 => format!(
            "UPDATE t{using} SET {} WHERE {row}",
            commas(cells.iter().map(|column| assignment(column, generator)))
        ),
        13 | 14 => format!(
            "DELETE {} FROM t{time} WHERE {row}",
            commas(cells.iter().map(|column| part(column, generator).0))
        ),
        _ => format!(
            "DELETE FROM t{time} WHERE {}",
            table.rows(generator).join(" AND ")
        ),
    }
}

pub(crate) fn term(column: &Column, generator: &mut Generator) -> String {
    match generator.below(16) {
        0 => bindable("null"),
        1 => bindable("unset"),
        2 => format!("from_json(‹'{}'›)", generator.json(&column.ty)),
        3..8 => column.usual(generator),
        _ => bindable(&generator.constant(&column.ty)),
    }
}

/// An element or field if the column has such, with its type.
pub(crate) fn part<'c>(
    Column { name, ty, .. }: &'c Column,
    generator: &mut Generator,
) -> (String, &'c CqlType) {
    match ty {
        CqlType::List {
            element,
            frozen: false,
        } => (format!("{name}[‹{}›]", generator.below(2)), element),
        CqlType::Map {
            key,
            value,
            frozen: false,
        } => (format!("{name}[‹{}›]", generator.constant(key)), value),
        CqlType::Udt { def, frozen: false } => {
            let (field, ty) = generator.pick(&def.fields);
            (format!("{name}.{field}"), ty)
        }
        _ => (name.clone(), ty),
    }
}

pub(crate) fn assignment(column: &Column, generator: &mut Generator) -> String {
    let (name, value) = (&column.name, term(column, generator));
    match (&column.ty, generator.below(6)) {
        (CqlType::List { frozen: false, .. }, 0) => format!("{name} = {value} + {name}"),
        (
            CqlType::Map {
                key, frozen: false, ..
            },
            1,
        ) => format!("{name} -= ‹{{{}}}›", generator.constant(key)),
        (ty, sign @ ..3) if ty.is_multi_cell() && ty.is_collection() => format!(
            "{name} = {name} {} {value}",
            if sign == 1 { '-' } else { '+' }
        ),
        (_, ..4) => {
            let (part, ty) = part(column, generator);
            format!("{part} = {}", bindable(&generator.constant(ty)))
        }
        _ => format!("{name} = {value}"),
    }
}
