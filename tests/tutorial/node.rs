//! The tutorial of `docs/internals/backends.md`, as written: the page shows or links these files, and the node persists its rows.

#[path = "tests/conformance.rs"]
mod conformance;
#[path = "renamed/tests.rs"]
mod renamed;

use messina_tests::node::Node;

const PAGE: &str = include_str!("../../docs/internals/backends.md");

#[test]
fn the_page_shows_these_files() {
    for (name, text) in [
        ("src/main.rs", include_str!("src/main.rs")),
        ("tests/conformance.rs", include_str!("tests/conformance.rs")),
    ] {
        let shown = format!("`{name}`:\n\n```rust\n{text}```\n");
        assert!(
            PAGE.contains(&shown),
            "docs/internals/backends.md shows another {name}; copy tests/tutorial/{name} into it"
        );
    }
    // The engine is too long to show: the page links it, and has the reader copy it.
    assert!(PAGE.contains("](../../tests/tutorial/src/engine.rs)"));
    assert!(PAGE.contains("cp $MESSINA/tests/tutorial/src/engine.rs src/\n"));
}

#[tokio::test]
async fn a_node_on_the_new_engine_keeps_its_rows() {
    let program = env!("CARGO_BIN_EXE_tutorial-node");
    let mut node = Node::start(program, 1, &["--backend", "notebook"]).await;
    let mut client = node.connect().await;
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (p int PRIMARY KEY)",
        "INSERT INTO k.t (p) VALUES (7)",
    ] {
        client.query(statement).await.unwrap();
    }
    // Unlike the program of the black-box tests, this one is built together with the simulator.
    assert!(node.log().contains("`simulation`"), "{}", node.log());
    let log = node.log();
    let lacks = log.lines().find(|line| line.contains("lacks optional"));
    let lacks = lacks.expect(&log);
    for gain in ["incremental repair", "write backpressure by tablet"] {
        assert!(lacks.contains(gain), "{lacks}");
    }
    assert!(!lacks.contains("survives a restart"), "{lacks}");
    // This engine has the default of every method, and the log names none of them.
    assert!(!lacks.contains('_'), "{lacks}");
    // Twice, so that the second start finds the row in the engine and not in a log.
    for _ in 0..2 {
        let ended = node.terminate().await;
        assert!(ended.success(), "{ended}");
        node.start_again(2).await;
        let rows = node.connect().await.query("SELECT p FROM k.t").await;
        assert_eq!(rows.unwrap().cells().len(), 1);
    }
}
