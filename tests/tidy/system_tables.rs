//! A node touches its system tables only through the code that is generated from their declarations.

use crate::tree::{File, Tree};

const ACCESSORS: &str = "use the accessors of `system-tables`";
const CELLS: &str = "use the table's generated module `cell`";

/// What the code of a node must not contain, and what to do instead. Line breaks between tokens do not hide it.
const BYPASSES: &[(&str, &str)] = &[
    ("FROM system", ACCESSORS),
    ("INTO system", ACCESSORS),
    ("UPDATE system", ACCESSORS),
    ("\"system_schema\"", ACCESSORS),
    ("\"system.\"", ACCESSORS),
    (
        "Table::builder(\"system",
        "declare the table in `system-tables/tables`",
    ),
    ("catalog::find_by_name(\"", ACCESSORS),
    (": ColumnNumber = ColumnNumber(", CELLS),
    ("schema().column(", CELLS),
    ("schema().column_by_number(", CELLS),
    (".column(\"", CELLS),
    ("column.name == \"", CELLS),
    ("column.name != \"", CELLS),
    ("match &*column.name", CELLS),
    ("match table.column_by_number(", CELLS),
];

/// Statements, schemas and column names of system tables that are spelled outside of their declarations.
pub(crate) fn bypassed_accessors(tree: &Tree) -> Vec<String> {
    tree.rust().flat_map(bypasses_in).collect()
}

fn bypasses_in(file: &File) -> Vec<String> {
    if !file.path.starts_with("node/") || file.is_test() {
        return Vec::new();
    }
    let (mut code, mut line_starts) = (String::new(), Vec::new());
    for (_, line) in file.source_lines() {
        line_starts.push(code.len());
        code.push_str(line.split("//").next().unwrap_or_default().trim());
    }
    let mut findings = Vec::new();
    for (spelled, remedy) in BYPASSES {
        for (at, _) in code.match_indices(spelled) {
            let line = line_starts.partition_point(|start| *start <= at);
            findings.push(format!("{}:{line}: `{spelled}`: {remedy}", file.path));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bypass_is_found_only_in_the_code_of_a_node() {
        let places = |path: &str, text: &str| {
            let (path, text) = (path.to_owned(), text.to_owned());
            let findings = bypasses_in(&File { path, text });
            Vec::from_iter(findings.iter().map(|finding| {
                let line = finding.split(':').nth(1).unwrap();
                line.parse::<usize>().unwrap()
            }))
        };
        for bypass in [
            "run(\"SELECT * FROM system.local\");",
            "Table::builder(\"system\", \"paxos\")",
            "Table::builder(\n    \"system_auth\",\n    \"roles\",\n)",
            "catalog::find_by_name(\"system\", \"local\")",
            "const PROMISED: ColumnNumber = ColumnNumber(0);",
            "TABLE.schema().column(name)",
            "TABLE.schema()\n    .column(name)",
            "table.column(\"data\")",
            "columns.find(|column| &*column.name == \"data\")",
            "match table.column_by_number(number).map(|column| &*column.name) {",
        ] {
            let text = format!("//! A file.\n\n{bypass}\n");
            assert_eq!(places("node/a/src/b.rs", &text), [3], "{bypass}");
            assert_eq!(places("node/a/src/tests.rs", &text), [], "{bypass}");
            assert_eq!(places("cql/tools/a/src/b.rs", &text), [], "{bypass}");
            let in_test = format!("#[cfg(test)]\nmod tests {{\n{bypass}\n}}\n");
            assert_eq!(places("node/a/src/b.rs", &in_test), [], "{bypass}");
        }
        for allowed in [
            "// TABLE.schema().column(name)",
            "Table::builder(keyspace, name)",
            "table.column(&one.name)",
            "const PROMISED: ColumnNumber = paxos::cell::PROMISED.number();",
            "batchlog_v2::cell::DATA.get(row)",
        ] {
            assert_eq!(places("node/a/src/b.rs", allowed), [], "{allowed}");
        }
    }
}
