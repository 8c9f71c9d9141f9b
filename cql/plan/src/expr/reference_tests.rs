//! The tables of functions, types and table options in the manual's reference, compared with those of the code.
//!
//! A row begins with cells that the code knows, which `UPDATE_GOLDENFILES=1` rewrites. Its other cells are written in the page.

use std::collections::BTreeMap;
use std::io::Write as _;

use cql_spec::options::{CQL_ONLY, DefaultValue, OPTIONS};
use cql_types::CqlType;

use crate::expr::aggregate::Aggregate;
use crate::expr::functions::{self, ReturnType, can_cast};
use crate::expr::signature::{aggregate_signature, signatures};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference");

/// The generated cells of each row, by the cell before them, which names the row.
type Rows = BTreeMap<String, Vec<String>>;

/// Requires that the tables with this header together have exactly these rows, and no empty cell.
fn with_rows(page: &str, header: &str, mut rows: Rows) -> String {
    let (mut text, mut is_inside) = (String::new(), false);
    for line in page.lines() {
        is_inside = line == header || (is_inside && line.starts_with('|'));
        if is_inside && line.starts_with("| `") {
            let mut cells = Vec::from_iter(line.trim_matches('|').split('|').map(str::trim));
            let Some(generated) = rows.remove(cells[0]) else {
                panic!("this row is repeated, or the code lacks it: {line}");
            };
            assert_eq!(cells.len() + 1, header.matches('|').count(), "{line}");
            for (index, cell) in generated.iter().enumerate() {
                cells[index + 1] = cell.as_str();
            }
            assert!(!cells.contains(&""), "fill the empty cell of {line}");
            text.push_str(&format!("| {} |", cells.join(" | ")));
        } else {
            text.push_str(line);
        }
        text.push('\n');
    }
    assert!(rows.is_empty(), "describe these under {header}: {rows:?}");
    text
}

fn check_page(name: &str, tables: Vec<(&str, Rows)>) {
    let mut page = std::fs::read_to_string(format!("{FOLDER}/{name}")).unwrap();
    for (header, rows) in tables {
        page = with_rows(&page, header, rows);
    }
    let mut mint = goldenfile::Mint::new(FOLDER);
    let mut file = mint.new_goldenfile(name).unwrap();
    file.write_all(page.as_bytes()).unwrap();
}

fn code(text: &str) -> String {
    format!("`{text}`")
}

#[test]
fn every_function_is_described() {
    let mut overloads = BTreeMap::<String, Vec<String>>::new();
    let mut add = |names: &[&str], help: String| {
        let names = Vec::from_iter(names.iter().copied().map(code));
        let (_, signature) = help.split_once(" : ").unwrap();
        let known = overloads.entry(names.join(", ")).or_default();
        known.push(code(signature));
    };
    for (name, aggregate) in Aggregate::NAMED {
        add(&[name], aggregate_signature(name, aggregate));
    }
    for function in functions::all() {
        let name = function.names[0];
        // One paragraph describes the conversions of all types.
        if !name.starts_with("blob_as_") && !name.ends_with("_as_blob") {
            add(function.names, signatures(name, &[function]));
        }
    }
    let rows = overloads
        .into_iter()
        .map(|(names, all)| (names, vec![all.join("<br>")]));
    let header = "| Function | Signatures | Result |";
    check_page("functions.md", vec![(header, rows.collect())]);
}

#[test]
fn every_type_is_described() {
    // Every scalar type is the result of a conversion from or to a blob.
    let mut scalars = BTreeMap::<String, &CqlType>::new();
    for function in functions::all() {
        if let ReturnType::Is(ty) = &function.returns {
            scalars.insert(code(ty.kind_name()), ty);
        }
    }
    let (mut types, mut casts) = (Rows::new(), Rows::new());
    for (name, from) in &scalars {
        let mut targets = Vec::new();
        for (target, to) in &scalars {
            if target != name && can_cast(from, to) {
                targets.push(target.as_str());
            }
        }
        if targets.is_empty() {
            targets.push("No other type");
        }
        types.insert(name.clone(), Vec::new());
        casts.insert(name.clone(), vec![targets.join(", ")]);
    }
    let tables = vec![
        ("| Type | Literal | Values |", types),
        ("| From | `CAST` converts it to |", casts),
    ];
    check_page("types.md", tables);
}

fn literal(value: DefaultValue) -> String {
    match value {
        DefaultValue::Whole(number) => number.to_string(),
        DefaultValue::Chance(chance) => format!("{chance:?}"),
        DefaultValue::Boolean(is_set) => is_set.to_string(),
        DefaultValue::Text(text) => format!("'{text}'"),
        DefaultValue::Class(class) => format!("{{'class': '{class}'}}"),
        DefaultValue::Map(entries) => {
            let entries = entries
                .iter()
                .map(|(key, value)| format!("'{key}': '{value}'"));
            format!("{{{}}}", Vec::from_iter(entries).join(", "))
        }
    }
}

#[test]
fn every_table_option_is_described() {
    let options = OPTIONS
        .iter()
        .map(|spec| (code(spec.cql), vec![code(&literal(spec.default))]));
    let further = Rows::from(CQL_ONLY.map(|name| (code(name), Vec::new())));
    let tables = vec![
        ("| Option | Default | Description |", options.collect()),
        ("| Further option | What Messina does |", further),
    ];
    check_page("table-options.md", tables);
}
