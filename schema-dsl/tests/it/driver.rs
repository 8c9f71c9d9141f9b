//! Code for the `scylla` driver. `examples/generated_rust.rs` compiles it, and `tests/tools` runs that against a node.

use std::io::Write as _;
use std::path::Path;

use goldenfile::Mint;
use schema_dsl::diagnostic::render;
use schema_dsl::{Sources, codegen, compile};

#[test]
fn the_code_of_the_example_is_current() {
    let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/driver");
    let (sources, _) = Sources::load(std::slice::from_ref(&data));
    let (model, found) = compile(&sources);
    let (code, unsupported) = codegen::scylla::generate(&model);
    assert_eq!(render(&sources, &[found, unsupported].concat()), "");
    let mut folder = Mint::new(data);
    let mut file = folder.new_goldenfile("shop.rs.txt").unwrap();
    file.write_all(code.as_bytes()).unwrap();
}

#[test]
fn a_tuple_that_rust_cannot_print_is_reported() {
    for (fields, reports) in [(12, 0), (13, 1)] {
        let mut sources = Sources::new();
        let ty = vec!["int"; fields].join(", ");
        sources.add(
            "a.tables",
            format!("type a.b {{ c frozen<list<tuple<{ty}>>> }}"),
        );
        assert_eq!(
            codegen::scylla::generate(&compile(&sources).0).1.len(),
            reports
        );
    }
}

#[test]
fn a_write_that_could_never_succeed_is_deprecated() {
    let deprecated = |options: &str| {
        let mut sources = Sources::new();
        sources.add(
            "a.tables",
            format!(
                "keyspace k {{ replication = 1 }}\ntable k.t {{\n{options}\npartition id int\n\
                 column team int? @check(\"NOT NULL\")\ncolumn age int?\n}}"
            ),
        );
        let code = codegen::scylla::generate(&compile(&sources).0).0;
        let lines = Vec::from_iter(code.lines().map(str::trim));
        let constants = lines
            .windows(2)
            .filter(|pair| pair[0].starts_with("#[deprecated"));
        let names = constants.filter_map(|pair| pair[1].strip_suffix(": &str = \"\";"));
        Vec::from_iter(names.map(|name| name.replace("pub const ", "")))
    };
    assert_eq!(deprecated(""), ["CLEAR_TEAM", "SET_AGE"]);
    assert_eq!(
        deprecated("options { transactional_mode = full }"),
        ["CLEAR_TEAM"]
    );
}
