//! The descriptions themselves: in layout, without complaints, and documented by the page in `docs/`.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use goldenfile::Mint;
use schema_dsl::diagnostic::render;
use schema_dsl::{Sources, codegen, compile, doc, fmt, parse};

const INTRODUCTION: &str = "\
# System tables

Generated from `system-tables/tables/*.tables`; do not edit.

A table's *home* says where it is stored: `group0` on every node, replicated by Raft; `local` on one node; `shard_local` on the shards of one node; `virtual` nowhere, because its rows are generated on each read.
Tables and columns marked *unused* exist for compatibility with drivers and tools, or are reserved for future features.
";

fn path(below: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(below)
}

#[test]
fn tables_are_in_layout_and_without_complaints() {
    let (sources, mut found) = Sources::load(&[path("tables")]);
    for (id, file) in sources.iter() {
        let (tree, _) = parse::parse(id, &file.text);
        let formatted = fmt::format(&tree);
        assert!(
            formatted == file.text,
            "{}: run `schema-dsl fmt system-tables/tables`",
            file.name
        );
    }
    let (model, complaints) = compile(&sources);
    found.extend(complaints);
    found.extend(codegen::generate(&model).1);
    assert!(found.is_empty(), "{}", render(&sources, &found));
}

/// The language of tables has its own list of CQL's words, because it depends on nothing.
#[test]
fn names_are_quoted_as_everywhere() {
    for name in cql_types::RESERVED_WORDS
        .into_iter()
        .chain(["key", "p1d", "table_id", "Type"])
    {
        assert_eq!(schema_dsl::names::cql(name), cql_types::quoted(name));
    }
}

#[test]
fn the_page_of_tables_is_current() {
    let (sources, _) = Sources::load(&[path("tables")]);
    let page = doc::markdown(&compile(&sources).0).replacen("# Tables\n", INTRODUCTION, 1);
    let mut docs = Mint::new(path("../docs"));
    let mut current = docs.new_goldenfile("reference/system-tables.md").unwrap();
    current.write_all(page.as_bytes()).unwrap();
}
