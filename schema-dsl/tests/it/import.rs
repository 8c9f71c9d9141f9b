//! What `import` accepts beyond the server's grammar, and how it reports the rest.

use rstest::rstest;
use schema_dsl::{Severity, Sources, import};

const START: &str = "USE ks; CREATE TABLE t (p int PRIMARY KEY, a int, b int);";

/// The output, and the severity, message and text of each diagnostic.
fn imported(script: &str) -> (String, Vec<(Severity, String, &str)>) {
    let (text, found) = import::import(Sources::new().add("a.cql", script), script);
    let found = found.into_iter().map(|one| {
        let place = &script[one.primary.span.start as usize..one.primary.span.end as usize];
        (one.severity, one.message, place)
    });
    (text, found.collect())
}

#[test]
fn what_the_server_refuses_still_imports() {
    let (text, found) = imported(include_str!("../../testdata/import/lenient.cql"));
    assert_eq!(text, include_str!("../../testdata/import/lenient.tables"));
    let skipped = Vec::from_iter(found.iter().map(|(severity, _, place)| (*severity, *place)));
    let expected = ["graph_engine", "nodesync", "2020", "CREATE"];
    assert_eq!(skipped, expected.map(|place| (Severity::Warning, place)));
}

#[rstest]
#[case("CREATE TABLE u (p int PRIMARY KEY, a)", "expected a type", ")")]
#[case("CREATE TABLE u (p int, PRIMARY KEY (q))", "is no column", "q")]
#[case("CREATE TABLE u LIKE t", "LIKE is not imported", "t")]
#[case(
    "CREATE TABLE u (p int PRIMARY KEY) WITH COMPACT STORAGE",
    "no equivalent",
    "COMPACT STORAGE"
)]
#[case("CREATE INDEX i ON t (a, b)", "exactly one column", "i")]
#[case("CREATE INDEX i ON t (a) WITH comment = ''", "only OPTIONS", "comment")]
#[case(
    "CREATE MATERIALIZED VIEW v AS SELECT * FROM t WHERE PRIMARY KEY (a)",
    "expected conditions",
    "PRIMARY KEY (a)"
)]
#[case(
    "ALTER TABLE t ADD c int PRIMARY KEY",
    "cannot be the primary key",
    "PRIMARY KEY"
)]
#[case("ALTER TABLE t DROP c", "has no column", "c")]
#[case("ALTER TABLE ks t DROP a", "is not created before", "ks")]
fn a_bad_statement_is_reported_and_the_next_is_read(
    #[case] bad: &str,
    #[case] message: &str,
    #[case] place: &str,
) {
    let next = "CREATE TABLE z (p int PRIMARY KEY)";
    let script = format!("{START} {bad}; {next}");
    let (text, found) = imported(&script);
    assert_eq!(text, imported(&format!("{START} {next}")).0);
    assert!(
        matches!(&found[..], [(Severity::Error, said, at)] if said.contains(message) && *at == place),
        "{found:?}"
    );
}

#[test]
fn added_columns_need_no_parentheses() {
    let bare = format!("{START} ALTER TABLE t ADD c int, d text");
    let enclosed = format!("{START} ALTER TABLE t ADD (c int, d text)");
    assert_eq!(imported(&bare), (imported(&enclosed).0, Vec::new()));
}

#[test]
fn the_further_columns_of_a_drop_are_reported() {
    let script = format!("{START} ALTER TABLE t DROP a, b");
    let (text, found) = imported(&script);
    assert_eq!(text, imported(&format!("{START} ALTER TABLE t DROP a")).0);
    assert!(
        matches!(found[..], [(Severity::Warning, _, ", b")]),
        "{found:?}"
    );
}

#[rstest]
#[case("transactions = {'enabled': true}")]
#[case(
    "fast_path = 'keyspace' AND transactional_mode = 'full' AND transactional_migration_from = 'none'"
)]
fn a_transactional_table_is_imported_and_a_transaction_is_skipped_whole(#[case] options: &str) {
    let script = format!(
        "CREATE TABLE ks.t (p int PRIMARY KEY, a int) WITH {options};
         BEGIN TRANSACTION DELETE FROM ks.t WHERE p = 1; DELETE FROM ks.t WHERE p = 2; END TRANSACTION;
         TRUNCATE ks.t; CREATE UNIQUE INDEX i ON ks.t (a);"
    );
    let (text, found) = imported(&script);
    for part in ["transactional_mode = \"full\"", "index i on a unique"] {
        assert!(text.contains(part), "{text}");
    }
    let skipped = Vec::from_iter(found.iter().map(|(.., place)| *place));
    assert_eq!(skipped, ["BEGIN", "TRUNCATE"]);
}

#[test]
fn the_spellings_of_sql_import_as_those_of_cql() {
    let table = |columns: &str| {
        let script = format!("USE ks; CREATE TABLE t ({columns})");
        let (text, found) = imported(&script);
        assert!(found.is_empty(), "{found:?}");
        text
    };
    assert_eq!(
        table("p integer NOT NULL PRIMARY KEY, a list<bool>, b double precision CHECK (b <> 0)"),
        table("p int PRIMARY KEY, a list<boolean>, b double CHECK b != 0")
    );
    let with_type =
        "USE ks; CREATE TABLE t (p int PRIMARY KEY, a numeric); CREATE TYPE numeric (n int)";
    assert!(!imported(with_type).0.contains("decimal"));
}

#[test]
fn a_keyspace_without_replication_is_not_local() {
    let (text, found) = imported("CREATE KEYSPACE app");
    assert!(text.contains("NetworkTopologyStrategy"), "{text}");
    assert!(
        matches!(&found[..], [(Severity::Warning, _, "app")]),
        "{found:?}"
    );
}

#[test]
fn a_query_is_skipped_with_the_advice_to_declare_it() {
    let script = format!("{START} SELECT * FROM t WHERE p = ?;");
    let (_, found) = import::import(Sources::new().add("a.cql", &script), &script);
    let help = Vec::from_iter(found.iter().flat_map(|one| &one.help));
    assert!(
        matches!(help.as_slice(), [only] if only.contains("`statement keyspace.name(")),
        "{found:?}"
    );
}
