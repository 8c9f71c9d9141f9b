//! Schema statements that follow each other, as a tool tries them.

#![expect(clippy::unwrap_used, reason = "tests")]

use cql_plan::{apply_ddl, prepare};
use cql_schema::{BATCH_STATEMENTS_MAX, DryRun, Schema, check_batch_step};
use cql_syntax::{parse_statement, parse_statements};
use rstest::rstest;

use crate::support::Session;

/// The schema after these statements as one batch, or the first error.
fn batch(initial: &Schema, script: &str) -> Result<Schema, String> {
    let (mut schema, mut ids) = (initial.clone(), DryRun::new(initial, Vec::new()));
    for (statement, number) in parse_statements(script).unwrap().iter().zip(1..) {
        let delta = apply_ddl(statement, &schema, Some("ks"), &mut ids)
            .map_err(|error| error.to_string())?;
        check_batch_step(initial, number, &delta).map_err(|error| error.to_string())?;
        schema = delta.schema;
    }
    Ok(schema)
}

fn with_table() -> Schema {
    let script =
        "CREATE TABLE t (p int PRIMARY KEY, d date) WITH id = 5c9e0000-0000-1000-8000-000000000001";
    batch(&Session::new().schema, script).unwrap()
}

#[test]
fn each_statement_sees_the_earlier_ones() {
    let script = "DROP TABLE t; CREATE TYPE u (a int); CREATE TABLE t (p int PRIMARY KEY, v frozen<u>);
        CREATE MATERIALIZED VIEW v AS SELECT * FROM t WHERE p IS NOT NULL AND v IS NOT NULL PRIMARY KEY (v, p)";
    let schema = batch(&with_table(), script).unwrap();
    let [table, view] = ["t", "v"].map(|name| schema.table("ks", name).unwrap());
    assert_eq!(view.view.as_ref().unwrap().base, table.id);
    // Another dry run must not give those IDs out again.
    let later = batch(&schema, "CREATE TABLE w (p int PRIMARY KEY)").unwrap();
    assert_eq!(later.tables().len(), schema.tables().len() + 1);
}

#[rstest]
#[case(
    "CREATE MATERIALIZED VIEW v AS SELECT * FROM t WHERE d IS NOT NULL AND p = 'two' PRIMARY KEY (d, p)",
    "two"
)]
#[case(
    "CREATE FUNCTION f(a int) CALLED ON NULL INPUT RETURNS int LANGUAGE java AS 'return b;'",
    "compilation failed"
)]
#[case(
    "CREATE TABLE \"messina-staging-00000000000000000000000000000000\" (p int PRIMARY KEY)",
    "staging table"
)]
#[case("CREATE ROLE r", "no change of the schema")]
#[case(
    "ALTER TABLE t WITH allow_auto_snapshot = false; DROP KEYSPACE ks",
    "allow_auto_snapshot"
)]
#[case(
    "DROP TABLE t; CREATE TABLE n (p text PRIMARY KEY) WITH id = 5c9e0000-0000-1000-8000-000000000001",
    "give its ID"
)]
fn what_a_node_refuses_is_refused(#[case] script: &str, #[case] words: &str) {
    let error = batch(&with_table(), script).unwrap_err();
    assert!(error.contains(words), "{error}");
}

#[test]
fn a_batch_has_a_length_limit_and_no_markers() {
    let schema = with_table();
    let plan = |statements: &str| {
        let batch = parse_statement(&format!("BEGIN SCHEMA BATCH {statements} APPLY BATCH"));
        let prepared = prepare(&batch.unwrap(), &schema, None);
        prepared.map(drop).map_err(|error| error.message)
    };
    let drops = |count| "DROP TABLE IF EXISTS x;".repeat(count);
    assert_eq!(plan(&drops(BATCH_STATEMENTS_MAX)), Ok(()));
    let long = drops(BATCH_STATEMENTS_MAX + 1);
    for error in [plan(&long).unwrap_err(), batch(&schema, &long).unwrap_err()] {
        assert!(error.contains("at most 1000 statements"), "{error}");
    }
    let marked = plan("ALTER TABLE t ADD a int CHECK a > ?");
    assert!(marked.unwrap_err().contains("Bind variables"));
}
