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
