//! Conditional statements and batches. A plain write has the time of another clock, so it occurs only in a conditional batch.

use cql_types::CqlType;

use crate::oracle::table::{Column, Table, bindable, names, values};
use crate::oracle::values::{Generator, commas};
use crate::oracle::writes::{assignment, part, term};

pub(crate) fn write(table: &Table, generator: &mut Generator) -> String {
    let partition = Vec::from_iter(table.partition.iter().map(|column| column.usual(generator)));
    if !generator.one_in(4) {
        return single(table, &partition, true, generator);
    }
    let certain = generator.below(2);
    let statements = Vec::from_iter((0..2 + generator.below(2)).map(|index| {
        let is_conditional = index == certain || generator.one_in(3);
        single(table, &partition, is_conditional, generator)
    }));
    format!(
        "BEGIN {}BATCH {} APPLY BATCH",
        generator.word("|UNLOGGED "),
        statements.join("; ")
    )
}

fn single(
    table: &Table,
    partition: &[String],
    is_conditional: bool,
    generator: &mut Generator,
) -> String {
    let is_static = !table.statics.is_empty() && generator.one_in(4);
    let (all, clustering) = if is_static {
        (Vec::from_iter(&table.statics), &[][..])
    } else {
        (table.cells(), &table.clustering[..])
    };
    let (kind, certain, mut cells) = (generator.below(16), *generator.pick(&all), all.clone());
    cells.retain(|column| column.name == certain.name || generator.one_in(4) == (kind >= 5));
    let key = Vec::from_iter(table.partition.iter().chain(clustering));
    let mut key_values = partition.to_vec();
    key_values.extend(clustering.iter().map(|column| values([column], generator)));
    let mut row = Vec::from_iter(
        key.iter()
            .zip(&key_values)
            .map(|(column, value)| format!("{} = {value}", column.name)),
    );
    let mut names_row = is_conditional;
    let condition = match (is_conditional, kind) {
        (false, _) => String::new(),
        (true, ..5) => " IF NOT EXISTS".to_owned(),
        (true, _) if generator.one_in(4) => " IF EXISTS".to_owned(),
        (true, _) => {
            let tests = Vec::from_iter(
                (0..=generator.below(4) / 3)
                    .map(|_| test(generator.pick::<&Column>(&all), generator)),
            );
            names_row = is_static || tests.iter().any(|test| test.starts_with('v'));
            format!(" IF {}", tests.join(" AND "))
        }
    };
    if !names_row && kind >= 5 {
        // Cassandra reads a list only in a row that a condition names.
        cells.retain(|column| !matches!(column.ty, CqlType::List { frozen: false, .. }));
    }
    match kind {
        ..5 => format!(
            "INSERT INTO t ({}, {}) VALUES ({}, {}){condition}",
            names(key),
            names(cells.clone()),
            commas(key_values),
            commas(cells.iter().map(|column| term(column, generator)))
        ),
        5..13 if !cells.is_empty() => format!(
            "UPDATE t SET {} WHERE {}{condition}",
            commas(cells.iter().map(|column| assignment(column, generator))),
            row.join(" AND ")
        ),
        13 | 14 if !cells.is_empty() => format!(
            "DELETE {} FROM t WHERE {}{condition}",
            commas(cells.iter().map(|column| part(column, generator).0)),
            row.join(" AND ")
        ),
        _ => {
            if let Some(last) = clustering.last().filter(|_| !is_conditional) {
                row.pop();
                row.push(format!(
                    "{} {} {}",
                    last.name,
                    generator.word("=|<|>="),
                    last.usual(generator)
                ));
            }
            format!("DELETE FROM t WHERE {}{condition}", row.join(" AND "))
        }
    }
}

/// A condition on a column or on a part of it.
fn test(column: &Column, generator: &mut Generator) -> String {
    let name = &column.name;
    let (left, ty) = match (&column.ty, generator.below(6)) {
        (CqlType::Map { key, .. }, 0) => {
            return format!("{name} CONTAINS KEY {}", bindable(&generator.constant(key)));
        }
        (
            CqlType::Map { value: part, .. }
            | CqlType::List { element: part, .. }
            | CqlType::Set { element: part, .. },
            1,
        ) => {
            return format!("{name} CONTAINS {}", bindable(&generator.constant(part)));
        }
        (CqlType::Map { key, value, .. }, 2 | 3) => {
            (format!("{name}[‹{}›]", generator.constant(key)), &**value)
        }
        (CqlType::List { element, .. }, 2 | 3) => {
            (format!("{name}[‹{}›]", generator.below(3)), &**element)
        }
        (CqlType::Udt { def, .. }, ..3) => {
            let (field, ty) = generator.pick(&def.fields);
            (format!("{name}.{field}"), ty)
        }
        (ty, _) => (name.clone(), ty),
    };
    let operator = generator.word("=|=|!=|!=|!=|<|<=|>|>=|IN");
    // Cassandra orders the values of a map by the type of its keys.
    let is_map_value = matches!(column.ty, CqlType::Map { .. }) && left != *name;
    let operator = if is_map_value && operator.starts_with(['<', '>']) {
        "!="
    } else {
        operator
    };
    let takes_null = !operator.starts_with(['<', '>']);
    let operand = |generator: &mut Generator| match generator.below(4) {
        0 if takes_null => bindable("null"),
        1 | 2 if left == *name => column.usual(generator),
        _ => bindable(&generator.constant(ty)),
    };
    match operator {
        "IN" => format!("{left} IN ({})", generator.list(0, 3, operand)),
        _ => match operand(generator) {
            // Cassandra refuses to order by an empty collection only if the conditions before it hold.
            empty if !takes_null && ["‹[]›", "‹{}›"].contains(&&*empty) => {
                format!("{left} != {empty}")
            }
            operand => format!("{left} {operator} {operand}"),
        },
    }
}
