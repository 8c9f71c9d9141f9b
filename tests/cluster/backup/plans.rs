//! Backups and restores try their statements first, and compare the keyspaces.

use std::process::Command;

use messina_tests::program;
use rstest::rstest;

use super::{KEYSPACE, count, cql, location, messina, refused, single, with_rows};
use crate::cluster::texts;

#[tokio::test]
async fn views_return_after_their_base_and_its_types_were_altered() {
    let node = single(&[]).await;
    let directory = location(&node);
    let script = "
        CREATE TYPE k.place (city text, zip int)
        CREATE TABLE k.t (p int, c frozen<place>, v int, PRIMARY KEY (p, c))
        CREATE MATERIALIZED VIEW k.everything AS SELECT * FROM k.t WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p)
        CREATE MATERIALIZED VIEW k.roman AS SELECT v FROM k.t WHERE p IS NOT NULL AND c = {city: 'Rome', zip: 1} PRIMARY KEY (c, p)
        ALTER TABLE k.t ADD s int STATIC
        ALTER TYPE k.place RENAME city TO town
        INSERT INTO k.t (p, c, s) VALUES (1, {town: 'Rome', zip: 1}, 4)
        INSERT INTO k.t (p, c) VALUES (1, {town: 'Bari', zip: 2})";
    cql(&node, &format!("{KEYSPACE}{script}")).await;
    let summary = messina(&node, &format!("backup {directory}"))
        .await
        .unwrap();
    assert!(!summary.contains("cannot"), "{summary}");
    let described = texts(&node, "DESCRIBE KEYSPACE k").await;

    cql(&node, "DROP KEYSPACE k").await;
    messina(&node, &format!("restore {directory}"))
        .await
        .unwrap();
    assert_eq!(
        (
            count(&node, "k.everything").await,
            count(&node, "k.roman").await
        ),
        (2, 1)
    );
    cql(
        &node,
        "ALTER TABLE k.t ADD later int\nSELECT later FROM k.everything",
    )
    .await;

    cql(&node, "DROP KEYSPACE k").await;
    for row in described {
        cql(&node, &row[3].replace('\n', " ")).await;
    }
}

#[tokio::test]
async fn an_index_that_cannot_be_created_again_is_named_and_stops_nothing_else() {
    let node = with_rows(&[]).await;
    let directory = location(&node);
    let script = "
        CREATE TYPE k.trip (km int)
        CREATE TABLE k.a (p int PRIMARY KEY, trip frozen<trip>)
        CREATE INDEX by_trip ON k.a (trip)
        CREATE INDEX by_v ON k.t (v) USING 'sai'
        ALTER TYPE k.trip ADD took duration";
    cql(&node, script).await;
    let summary = messina(&node, &format!("backup {directory}"))
        .await
        .unwrap();
    assert!(
        summary.contains("a restore cannot create k.by_trip"),
        "{summary}"
    );
    refused(
        &node,
        &format!("restore {directory} --as copy"),
        "all else is restored:\ncopy.by_trip: ",
    )
    .await;
    assert_eq!(count(&node, "copy.t WHERE v = 'old'").await, 40);
    let unmarked =
        "system_schema.tables WHERE keyspace_name = 'copy' AND comment = '' ALLOW FILTERING";
    assert_eq!(count(&node, unmarked).await, 2);
    messina(
        &node,
        &format!("restore {directory} --as other --except k.by_trip"),
    )
    .await
    .unwrap();
    refused(
        &node,
        &format!("backup {directory} --except k.typo"),
        "`k.typo` is none",
    )
    .await;
    let summary = messina(
        &node,
        &format!("backup {directory} --except k.a,copy,other"),
    )
    .await;
    assert!(
        summary
            .as_ref()
            .is_ok_and(|text| text.contains(": 1 table,")),
        "{summary:?}"
    );
}

#[tokio::test]
async fn another_consistency_or_replication_is_named_before_anything_changes() {
    let node = with_rows(&[]).await;
    let directory = location(&node);
    let script = "
        CREATE MATERIALIZED VIEW k.v AS SELECT p FROM k.t WHERE p IS NOT NULL PRIMARY KEY (p) WITH synchronous_updates = false
        CREATE KEYSPACE bank WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1} AND tablets = {'initial': 1} AND consistency = 'global'
        CREATE TABLE bank.accounts (p int PRIMARY KEY)";
    cql(&node, script).await;
    messina(&node, &format!("backup {directory}"))
        .await
        .unwrap();

    let line = format!("restore {directory} --only bank --as k");
    let plan = messina(&node, &format!("{line} --dry-run")).await.unwrap();
    assert!(
        plan.contains("only eventually consistent") && plan.contains("keeps the replication"),
        "{plan}"
    );
    assert_eq!(
        count(&node, "system_schema.tables WHERE keyspace_name = 'k'").await,
        1
    );
    messina(&node, &line).await.unwrap();

    let line = format!("restore {directory} --only k --as bank");
    refused(&node, &line, "Nothing was changed").await;
    assert_eq!(
        count(&node, "system_schema.tables WHERE keyspace_name = 'bank'").await,
        1
    );
    messina(&node, &format!("{line} --except k.v"))
        .await
        .unwrap();
    assert_eq!(count(&node, "bank.t").await, 40);
}

#[rstest]
#[case("--backend=sstable", "sub-option 'tombstone_threshold'", false)]
#[case("--backend=lsm", "property 'compaction'", true)]
#[tokio::test]
async fn a_restore_warns_of_the_table_options_that_the_engine_ignores(
    #[case] backend: &str,
    #[case] ignored: &str,
    #[case] warns_of_filter: bool,
) {
    let node = with_rows(&[backend]).await;
    let directory = location(&node);
    let compaction = "{'class': 'SizeTieredCompactionStrategy', 'tombstone_threshold': '0.1'}";
    let alter =
        format!("ALTER TABLE k.t WITH bloom_filter_fp_chance = 0.05 AND compaction = {compaction}");
    cql(&node, &alter).await;
    messina(&node, &format!("backup {directory}"))
        .await
        .unwrap();
    cql(&node, "DROP KEYSPACE k").await;

    // The helper `messina` drops the warnings of a command that succeeds.
    let host = node.address().ip().to_string();
    let port = node.api("GET", "/v2/config/api_port").await.unwrap().1;
    let output = Command::new(program())
        .env_clear()
        .args(["restore", &directory, "--host", &host, "--port", &port])
        .output()
        .unwrap();
    let is_success = output.status.success();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(is_success, "{said}");
    let warning = format!("warning: the {ignored} is accepted but has no effect");
    assert!(said.contains(&warning), "{said}");
    assert_eq!(
        said.contains("'bloom_filter_fp_chance'"),
        warns_of_filter,
        "{said}"
    );
    assert_eq!(count(&node, "k.t").await, 40);
}

#[tokio::test]
async fn a_restore_keeps_unique_indexes_and_strongly_consistent_views_exact() {
    let node = with_rows(&[]).await;
    let directory = location(&node);
    let script = "
        CREATE TABLE k.users (p int PRIMARY KEY, v int) WITH transactional_mode = 'full'
        CREATE UNIQUE INDEX one_v ON k.users (v)
        CREATE MATERIALIZED VIEW k.by_v AS SELECT p FROM k.users WHERE p IS NOT NULL AND v IS NOT NULL PRIMARY KEY (v, p)
        INSERT INTO k.users (p, v) VALUES (1, 1)";
    cql(&node, script).await;
    messina(&node, &format!("backup {directory}"))
        .await
        .unwrap();
    let restore = format!("restore {directory} --only k.users");
    messina(&node, &format!("{restore} --merge")).await.unwrap();
    messina(&node, &format!("{restore} --as k.copy"))
        .await
        .unwrap();
    cql(&node, "TRUNCATE k.users").await;
    messina(&node, "restore --undo k.users").await.unwrap();
    for found in [
        "k.copy WHERE v = 1",
        "k.copy_by_v",
        "k.users WHERE v = 1",
        "k.by_v",
    ] {
        assert_eq!(count(&node, found).await, 1, "{found}");
    }

    cql(
        &node,
        "TRUNCATE k.users\nINSERT INTO k.users (p, v) VALUES (2, 2)",
    )
    .await;
    messina(&node, "restore --undo k.users").await.unwrap();
    assert_eq!(count(&node, "k.by_v").await, 2);
}
