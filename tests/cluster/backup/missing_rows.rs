//! `restore --missing-rows` brings deleted rows back, and nothing else.

use messina_tests::client::{Connection, SUPERUSER, cheap_hash};
use messina_tests::node::Node;

use super::point_in_time::{ALLOWED, back_up, folder, now};
use super::tasks::release;
use super::{
    KEYSPACE, count, cql, inject, location, messina, refused, single, until_built, until_hit,
    with_rows,
};
use crate::cluster::{cluster, texts, until_rows};

const POINT: &str = "restore_before_missing_rows";
const SNAPSHOT: &str = "nodetool cluster snapshot -t good";
const RESTORE: &str = "restore k.t --at good --missing-rows --yes";
const TABLES: &str = "system_schema.tables WHERE keyspace_name = 'k'";

async fn says(node: &Node, line: &str, text: &str) {
    let summary = messina(node, line).await.expect(line);
    assert!(summary.contains(text), "{line}: {summary}");
}

async fn json(node: &Node, from: &str) -> Vec<String> {
    let rows = texts(node, &format!("SELECT JSON * FROM {from}")).await;
    rows.concat()
}

#[tokio::test]
async fn deleted_rows_come_back_from_a_time_with_their_views_and_changes() {
    let (_folder, location) = folder();
    let node = with_rows(&[ALLOWED, &location]).await;
    cql(&node, "CREATE MATERIALIZED VIEW k.m AS SELECT * FROM k.t WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)").await;
    until_built(&node, "k.m").await;
    back_up(&node, &location, true).await;
    cql(&node, "INSERT INTO k.t (p, v) VALUES (40, 'old')").await;
    let time = now().await;
    let changes = "
        DELETE FROM k.t WHERE p IN (1, 2, 40)
        DELETE FROM k.t USING TIMESTAMP 9000000000000000 WHERE p = 3
        UPDATE k.t SET v = 'new' WHERE p IN (2, 4)
        DELETE v FROM k.t WHERE p = 5
        ALTER TABLE k.t WITH cdc = {'enabled': true}";
    cql(&node, changes).await;

    let line = format!("restore k.t --at {time} --missing-rows");
    let tables = count(&node, TABLES).await;
    let dry_run = format!("{line} --dry-run");
    says(&node, &dry_run, "3 rows to write back, of 41").await;
    refused(&node, &line, "needs a confirmation").await;
    assert_eq!(count(&node, "k.t").await, 38);
    assert_eq!(count(&node, TABLES).await, tables);

    let line = format!("{line} --yes");
    says(&node, &line, "1 of them have a write time in the future").await;
    assert_eq!(count(&node, "k.t").await, 41);
    until_rows(&node, "SELECT * FROM k.m WHERE v = 'old'", 38).await;
    assert_eq!(count(&node, "k.m WHERE v = 'new'").await, 2);
    assert_eq!(count(&node, "k.t_scylla_cdc_log").await, 3);
    says(&node, &line, "No row of backup").await;
    assert_eq!(count(&node, TABLES).await, tables);
    assert_eq!(count(&node, "system.messina_backup_imports").await, 0);
}

#[tokio::test]
async fn a_partition_stages_only_its_tablet_and_its_rows_are_archived_again() {
    let (_folder, location) = folder();
    let node = single(&[ALLOWED, &location]).await;
    let table =
        "CREATE TABLE k.t (p int PRIMARY KEY, v text) WITH tablets = {'min_tablet_count': 8}";
    let rows = |keys: std::ops::Range<i32>| {
        let rows = keys.map(|p| format!("INSERT INTO k.t (p, v) VALUES ({p}, 'old');"));
        format!(
            "BEGIN UNLOGGED BATCH {} APPLY BATCH",
            String::from_iter(rows)
        )
    };
    cql(&node, &format!("{KEYSPACE}\n{table}\n{}", rows(0..40))).await;
    back_up(&node, &location, true).await;
    cql(&node, &rows(40..80)).await;
    let time = now().await;
    cql(&node, "DELETE FROM k.t WHERE p IN (1, 2, 41, 42)").await;

    inject(&node, &format!("{POINT}?action=await_message")).await;
    let staged = async {
        until_hit(&node, POINT, 1).await;
        let names = texts(&node, &format!("SELECT table_name FROM {TABLES}")).await;
        let staged = count(&node, &format!("k.\"{}\"", names[0][0])).await;
        release(&node, POINT).await;
        staged
    };
    let line = format!("restore k.t --at {time} --missing-rows --partition 1 --partition 41 --yes");
    let ((), staged) = tokio::join!(says(&node, &line, "Wrote back 2 rows"), staged);
    assert!((2..40).contains(&staged), "{staged}");

    let copy = format!("restore k.t --at {} --as k.copy", now().await);
    messina(&node, &copy).await.unwrap();
    assert_eq!(count(&node, "k.copy").await, 78);
}

#[tokio::test]
async fn every_kind_of_row_comes_back_in_every_kind_of_table() {
    for (engine, mode) in [("sstable", "off"), ("lsm", "full"), ("fjall", "off")] {
        let node = single(&["--backend", engine]).await;
        let script = "
            CREATE TYPE k.place (city text, zip int)
            CREATE TABLE k.t (a text, b int, c decimal, s int STATIC, l list<int>, m map<int, text>, u place, v int, PRIMARY KEY ((a, b), c)) WITH CLUSTERING ORDER BY (c DESC) AND transactional_mode = 'MODE'
            INSERT INTO k.t (a, b, c, s, l, m, u) VALUES ('x', 1, 1.50, 7, [3, 1, 3], {1: 'a'}, {city: 'Rome'})
            INSERT INTO k.t (a, b, c) VALUES ('x', 1, 2)
            UPDATE k.t USING TTL 100000 SET v = 1 WHERE a = 'x' AND b = 1 AND c = 3
            INSERT INTO k.t (a, b, s) VALUES ('y', -1, 8)
            INSERT INTO k.t (a, b, c, s) VALUES ('z', 1, 1, 9)";
        cql(
            &node,
            &format!("{KEYSPACE}{}", script.replace("MODE", mode)),
        )
        .await;
        let backup = format!("backup {}", location(&node));
        messina(&node, &backup).await.unwrap();
        cql(&node, "DELETE s FROM k.t WHERE a = 'z' AND b = 1").await;
        let expected = json(&node, "k.t").await;
        let deletions = "
            DELETE FROM k.t WHERE a = 'x' AND b = 1
            DELETE FROM k.t WHERE a = 'y' AND b = -1";
        cql(&node, deletions).await;

        let line = format!("restore k --from {} --missing-rows --yes", location(&node));
        for (key, why) in [("'x'", "needs 2 values"), ("1,1", "is (a text, b int)")] {
            refused(&node, &format!("{line} --partition {key}"), why).await;
        }
        let one = format!("{line} --partition ('y',-1) --partition 'y',-1");
        says(&node, &one, "Wrote back 1 row from").await;
        says(&node, &line, "3 rows and the static columns of 1 partition").await;
        assert_eq!(json(&node, "k.t").await, expected, "{engine}");
        let ttl = "SELECT toJson(ttl(v)) FROM k.t WHERE a = 'x' AND b = 1 AND c = 3";
        let left: u32 = texts(&node, ttl).await[0][0].parse().unwrap();
        assert!((1..=100_000).contains(&left), "{left}");

        says(&node, &line, "static columns of 1 partition are null").await;
        let changes = "
            TRUNCATE k.t
            INSERT INTO k.t (a, b, c) VALUES ('z', 1, 1)";
        cql(&node, changes).await;
        says(
            &node,
            &line,
            "4 rows and the static columns of 2 partitions",
        )
        .await;
    }
}

#[tokio::test]
async fn writes_between_the_read_and_the_write_stay() {
    let nodes = cluster(&[1, 2, 1], &["--num-tokens", "2"]).await;
    let node = &nodes[0];
    cql(
        node,
        "CREATE TABLE k.u (p int, c int, v text, w text, PRIMARY KEY (p, c))",
    )
    .await;
    for c in 1..=4 {
        let row = format!("(p, c, v, w) VALUES (0, {c}, 'old', 'old') USING TIMESTAMP 10");
        cql(node, &format!("INSERT INTO k.u {row}")).await;
    }
    messina(node, SNAPSHOT).await.unwrap();
    cql(node, "DELETE FROM k.u USING TIMESTAMP 20 WHERE p = 0").await;
    for node in &nodes {
        inject(node, &format!("{POINT}?action=await_message")).await;
    }
    let writing = async {
        // Any node may scan the partition.
        tokio::select! {
            () = until_hit(&nodes[0], POINT, 1) => {}
            () = until_hit(&nodes[1], POINT, 1) => {}
            () = until_hit(&nodes[2], POINT, 1) => {}
        }
        let writes = "
            INSERT INTO k.u (p, c, v) VALUES (0, 1, 'new') USING TIMESTAMP 21
            INSERT INTO k.u (p, c, v) VALUES (0, 2, 'new') IF NOT EXISTS
            DELETE FROM k.u WHERE p = 0 AND c = 3";
        cql(node, writes).await;
        for node in &nodes {
            release(node, POINT).await;
        }
    };
    let line = "restore k.u --at good --missing-rows --yes";
    let (result, ()) = tokio::join!(messina(node, line), writing);
    let summary = result.unwrap();
    assert!(summary.contains("Wrote back 1 row from"), "{summary}");
    assert!(summary.contains("Left 3 rows alone"), "{summary}");
    let expected = [
        r#"{"p": 0, "c": 1, "v": "new", "w": null}"#,
        r#"{"p": 0, "c": 2, "v": "new", "w": null}"#,
        r#"{"p": 0, "c": 4, "v": "old", "w": "old"}"#,
    ];
    until_rows(node, "SELECT * FROM k.u", 3).await;
    assert_eq!(json(node, "k.u").await, expected);
}

#[tokio::test]
async fn a_row_without_a_tombstone_waits_for_a_replica_that_is_down() {
    let mut nodes = cluster(&[1, 1, 1], &["--num-tokens", "2"]).await;
    let script = "
        CREATE TABLE k.u (p int PRIMARY KEY) WITH gc_grace_seconds = 0
        CREATE TABLE k.v (p int PRIMARY KEY) WITH tombstone_gc = {'mode': 'timeout'}
        INSERT INTO k.u (p) VALUES (1)
        INSERT INTO k.v (p) VALUES (1)";
    cql(&nodes[0], script).await;
    messina(&nodes[0], SNAPSHOT).await.unwrap();
    cql(&nodes[0], "TRUNCATE k.u\nTRUNCATE k.v").await;
    nodes[2].kill();
    nodes[0]
        .until_api_says("/failure_detector/count/endpoint/down", "1")
        .await;
    let line =
        |table: &str| format!("restore {table} --at good --missing-rows --yes --skip-down-nodes");
    let error = messina(&nodes[0], &line("k.u")).await.unwrap_err();
    assert!(error.contains("p = 1: it has no tombstone"), "{error}");
    // This table cannot have purged one since its truncation.
    says(&nodes[0], &line("k.v"), "Wrote back 1 row from").await;
}

#[tokio::test]
async fn rows_that_a_table_refuses_are_named_and_the_others_come_back() {
    let node = single(&[]).await;
    let script = "
        CREATE TABLE k.t (p int PRIMARY KEY, v int, w int) WITH transactional_mode = 'full'
        CREATE UNIQUE INDEX ON k.t (v)
        CREATE TABLE k.u (p int PRIMARY KEY)
        CREATE TABLE k.n (p int PRIMARY KEY, n counter)
        INSERT INTO k.t (p, v, w) VALUES (1, 1, 1)
        INSERT INTO k.t (p, v, w) VALUES (2, 2, -2)
        INSERT INTO k.t (p, v, w) VALUES (3, 3, 3)
        INSERT INTO k.u (p) VALUES (4)";
    cql(&node, &format!("{KEYSPACE}{script}")).await;
    messina(&node, SNAPSHOT).await.unwrap();
    let changes = "
        DELETE FROM k.t WHERE p IN (1, 2, 3)
        DELETE FROM k.u USING TIMESTAMP 9223372036854775807 WHERE p = 4
        INSERT INTO k.t (p, v) VALUES (9, 1)
        ALTER TABLE k.t ALTER w CHECK w > 0";
    cql(&node, changes).await;
    let line = "restore k --at good --missing-rows --yes";
    refused(&node, line, "k.n is a counter table").await;
    let line = format!("{line} --except k.n");
    let error = messina(&node, &line).await.unwrap_err();
    for text in [
        "k.t WHERE p = 1: Duplicate value",
        "k.t WHERE p = 2: The value for column 'w'",
        "k.u WHERE p = 4: its tombstone",
        "3 rows could not be written back",
        "Wrote back 1 row from",
    ] {
        assert!(error.contains(text), "{text}: {error}");
    }
    assert_eq!(count(&node, "k.t WHERE v = 3").await, 1);
}

#[tokio::test]
async fn rows_fit_the_present_columns_and_expired_ones_stay_away() {
    let node = single(&[]).await;
    let script = "
        CREATE TYPE k.place (city text)
        CREATE TABLE k.t (p int PRIMARY KEY, a int, b int, u frozen<place>, x timestamp)
        INSERT INTO k.t (p, a, b, u) VALUES (1, 1, 1, {city: 'Rome'})
        INSERT INTO k.t (p, x) VALUES (2, currentTimestamp() - 1h)
        INSERT INTO k.t (p) VALUES (3) USING TTL 1";
    cql(&node, &format!("{KEYSPACE}{script}")).await;
    messina(&node, SNAPSHOT).await.unwrap();
    until_rows(&node, "SELECT * FROM k.t", 2).await;
    let changes = "
        TRUNCATE k.t
        ALTER TABLE k.t DROP a
        ALTER TABLE k.t DROP b
        ALTER TABLE k.t ADD b int
        ALTER TABLE k.t ADD c int
        ALTER TABLE k.t RENAME p TO id
        ALTER TYPE k.place RENAME city TO town
        ALTER TABLE k.t TTL x";
    cql(&node, changes).await;
    let dry_run = "restore k.t --at good --missing-rows --dry-run";
    says(&node, dry_run, "1 more would expire at once").await;
    says(&node, RESTORE, "Wrote back 1 row from").await;
    let expected = [r#"{"id": 1, "b": null, "c": null, "u": {"town": "Rome"}, "x": null}"#];
    assert_eq!(json(&node, "k.t").await, expected);
}

#[tokio::test]
async fn no_table_of_a_user_is_taken_for_a_staging_table() {
    let node = with_rows(&[]).await;
    let id = "7f".repeat(16);
    let create = format!("CREATE TABLE k.messina_staging_{id} (p int PRIMARY KEY)");
    cql(&node, &create).await;
    says(&node, &format!("backup {}", location(&node)), "2 tables,").await;
    let create = format!("CREATE TABLE k.\"messina-staging-{id}\" (p int PRIMARY KEY)");
    let mut client = node.connect().await;
    let error = client.query(&create).await.unwrap_err().to_string();
    assert!(error.contains("creates a staging table"), "{error}");
}

#[tokio::test]
async fn the_staging_table_of_a_killed_command_is_private_unsaved_and_removed_by_the_next() {
    let superuser = format!("--auth-superuser-salted-password={}", cheap_hash(SUPERUSER));
    let options = [
        "--authenticator=PasswordAuthenticator",
        "--authorizer=CassandraAuthorizer",
        &superuser,
    ];
    let node = with_rows(&options).await;
    let as_admin = |line: &str| format!("{line} -u {SUPERUSER} -pw {SUPERUSER}");
    let script = format!(
        "CREATE ROLE ann WITH LOGIN = true AND HASHED PASSWORD = '{}'
        GRANT SELECT ON KEYSPACE k TO ann
        ALTER TABLE k.t ALTER v MASKED WITH mask_default()",
        cheap_hash("secret")
    );
    cql(&node, &script).await;
    let directory = location(&node);
    let backup = as_admin(&format!("backup {directory}"));
    says(&node, &backup, "1 table,").await;
    cql(&node, "DELETE FROM k.t WHERE p = 1").await;

    inject(&node, &format!("{POINT}?action=fail")).await;
    let line = as_admin(&format!(
        "restore k.t --from {directory} --missing-rows --yes"
    ));
    let command = node.spawn_tool("restore", &Vec::from_iter(line.split(' ').skip(1)));
    until_hit(&node, POINT, 1).await;
    drop(command);
    let names = texts(&node, &format!("SELECT table_name FROM {TABLES}")).await;
    let staging = format!("k.\"{}\"", names[0][0]);
    assert_eq!(count(&node, &staging).await, 40);
    let ann = Connection::open(node.address()).await.unwrap();
    let mut ann = ann.log_in("ann", "secret").await.unwrap();
    let select = format!("SELECT * FROM {staging}");
    let error = ann.query(&select).await.unwrap_err().to_string();
    assert!(error.contains("no SELECT permission"), "{error}");
    let other = as_admin(&format!("backup {directory}/other --only k"));
    says(&node, &other, "1 table,").await;

    release(&node, POINT).await;
    messina(&node, &line).await.unwrap();
    assert_eq!(
        texts(&node, "SELECT v FROM k.t WHERE p = 1").await,
        [["old"]]
    );
    assert_eq!(count(&node, TABLES).await, 1);
    assert_eq!(count(&node, "system.snapshots").await, 0);
}
