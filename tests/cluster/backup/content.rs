//! What comes back: every kind of row, schema object and role, on another engine and under other names.

use std::os::unix::fs::MetadataExt as _;

use messina_tests::client::cheap_hash;
use messina_tests::client::{Connection, SUPERUSER};
use messina_tests::node::Node;

use super::{KEYSPACE, count, cql, files, location, messina, refused, single, with_rows};

const SCHEMA: &str = "
    CREATE TYPE k.place (city text)
    CREATE TYPE k.home (at frozen<place>)
    CREATE TABLE k.t (p int, c int, gone int, z text, again int, s text STATIC, tags set<int>, h home, PRIMARY KEY (p, c)) WITH CLUSTERING ORDER BY (c DESC) AND comment = 'it''s k.t'
    CREATE TABLE k.\"Places\" (p int, at frozen<place>, z int, a text, PRIMARY KEY (p, at))
    CREATE TABLE k.hits (p int PRIMARY KEY, n counter) WITH tombstone_gc = {'mode': 'repair', 'propagation_delay_in_seconds': 600}
    CREATE INDEX by_tag ON k.t (tags) USING 'sai'
    CREATE INDEX by_z ON k.\"Places\" (z)
    CREATE MATERIALIZED VIEW k.v AS SELECT p, c, again FROM k.t WHERE again IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (again, p, c)
    INSERT INTO k.t (p, c, gone, z, again, s, tags, h) VALUES (1, 1, 7, 'one', 8, 'static', {1, 2}, {at: {city: 'Rome'}}) USING TIMESTAMP 1234
    INSERT INTO k.\"Places\" (p, at, z, a) VALUES (0, {city: 'Rome'}, 1, 'a')
    ALTER TYPE k.place ADD zip int
    ALTER TABLE k.t DROP gone
    ALTER TABLE k.\"Places\" DROP a
    ALTER TABLE k.\"Places\" ADD a text
    INSERT INTO k.\"Places\" (p, at, z, a) VALUES (0, {city: 'Bari', zip: 7}, 2, 'b') IF NOT EXISTS
    INSERT INTO k.t (p, c, z, again) VALUES (1, 2, 'expires', 9) USING TTL 100000
    DELETE FROM k.t WHERE p = 1 AND c > 5
    DELETE FROM k.t WHERE p = 2
    UPDATE k.hits SET n = n + 5 WHERE p = 1
    CREATE SERVICE LEVEL slow WITH shares = 200 AND timeout = 9s AND workload_type = 'batch'
    CREATE ROLE staff WITH OPTIONS = {'floor': '3'}
    CREATE ROLE 'O''Neil' WITH LOGIN = true AND HASHED PASSWORD = 'HASH_HERE'
    CREATE ROLE boss
    GRANT staff TO 'O''Neil'
    GRANT boss TO 'O''Neil'
    GRANT staff TO boss
    ATTACH SERVICE LEVEL slow TO staff
    ADD IDENTITY 'spiffe://a' TO ROLE boss
    GRANT SELECT ON TABLE k.t TO staff
    GRANT UNMASK ON TABLE k.v TO staff
    GRANT MODIFY ON ALL TABLES IN KEYSPACE k TO boss
    GRANT CREATE ON ALL KEYSPACES TO boss";

const QUERIES: [&str; 7] = [
    "SELECT p, c, z, again, s, tags, h, writetime(z) FROM k.t",
    "SELECT p, c FROM k.t WHERE tags CONTAINS 2",
    "SELECT * FROM k.v",
    "SELECT * FROM k.\"Places\"",
    "SELECT z FROM k.\"Places\" WHERE p = 0 AND at = {city: 'Rome'}",
    "SELECT a FROM k.\"Places\" WHERE z = 2",
    "SELECT * FROM k.hits",
];

async fn cells(node: &Node, query: &str) -> Vec<Vec<Option<Vec<u8>>>> {
    let cells = node
        .connect()
        .await
        .query(query)
        .await
        .expect(query)
        .cells();
    assert!(!cells.is_empty(), "{query}");
    cells
}

async fn assert_same(old: (&Node, &str), new: (&Node, &str)) {
    let both = [cells(old.0, old.1).await, cells(new.0, new.1).await];
    let show = |rows: &[Vec<Option<Vec<u8>>>]| {
        Vec::from_iter(
            rows.iter()
                .flatten()
                .flatten()
                .map(|cell| format!("{:.80}", String::from_utf8_lossy(cell))),
        )
    };
    assert!(
        both[0] == both[1],
        "{}:\n{:?}\n{:?}",
        new.1,
        show(&both[0]),
        show(&both[1])
    );
}

async fn as_admin(node: &Node, line: &str) {
    messina(node, &format!("{line} -u {SUPERUSER} -pw {SUPERUSER}"))
        .await
        .unwrap();
}

#[tokio::test]
async fn everything_comes_back_on_another_engine_and_under_other_names() {
    let superuser = format!("--auth-superuser-salted-password={}", cheap_hash(SUPERUSER));
    let options = |backend| {
        [
            backend,
            "--authenticator=PasswordAuthenticator",
            "--authorizer=CassandraAuthorizer",
            "--log-level=debug",
            &superuser,
        ]
    };
    let (old, new) = (
        single(&options("--backend=sstable")).await,
        single(&options("--backend=fjall")).await,
    );
    let (hash, directory) = (cheap_hash("secret"), location(&old));
    cql(
        &old,
        &format!("{KEYSPACE}{}", SCHEMA.replace("HASH_HERE", &hash)),
    )
    .await;
    // Large rows, and a partition of more than one chunk.
    for c in 0..4 {
        cql(
            &old,
            &format!(
                "INSERT INTO k.t (p, c, z) VALUES (3, {c}, '{}')",
                "x".repeat(800_000)
            ),
        )
        .await;
    }
    refused(&old, &format!("backup {directory}"), "--token-file").await;
    as_admin(&old, &format!("backup {directory}")).await;
    as_admin(&new, &format!("restore {directory}")).await;
    // Tombstones cover late writes.
    cql(&new, "INSERT INTO k.t (p, c) VALUES (1, 6) USING TIMESTAMP 1\nINSERT INTO k.t (p, c) VALUES (2, 1) USING TIMESTAMP 1").await;
    for query in QUERIES.into_iter().chain([
        "DESCRIBE KEYSPACE k",
        "SELECT * FROM system.roles",
        "SELECT * FROM system.role_attributes",
        "LIST ALL PERMISSIONS",
        "LIST ALL SERVICE LEVELS",
    ]) {
        assert_same((&old, query), (&new, query)).await;
    }
    let ttl = "SELECT ttl(z) FROM k.t WHERE p = 1 AND c = 2";
    let left = [
        cells(&old, ttl).await,
        cells(&new, ttl).await,
        cells(&old, ttl).await,
    ];
    assert!(left.iter().rev().is_sorted(), "{left:?}");
    let client = Connection::open(new.address()).await.unwrap();
    client
        .log_in("O'Neil", "secret")
        .await
        .unwrap()
        .query("SELECT p FROM k.t")
        .await
        .unwrap();
    let history =
        crate::cluster::texts(&new, "SELECT description FROM system.group0_history").await;
    assert!(!(new.log() + &history.concat().concat()).contains(&hash));

    let open = single(&[]).await;
    messina(&open, &format!("restore {directory} --only k.hits --roles"))
        .await
        .unwrap();
    assert_eq!(count(&open, "system.roles").await, 0);

    // Back again, from an engine without checkpoints.
    as_admin(&new, &format!("backup {directory} --only k")).await;
    as_admin(&old, &format!("restore {directory} --as copy")).await;
    for query in QUERIES {
        assert_same((&old, query), (&old, &query.replace(" k.", " copy."))).await;
    }
    as_admin(&old, &format!("restore {directory} --only k.t --as k.u")).await;
    assert_eq!(count(&old, "k.u_v").await, 2);
    assert_eq!(count(&old, "k.u WHERE tags CONTAINS 2").await, 1);

    // A counter goes on, and takes no second restore.
    cql(&new, "UPDATE k.hits SET n = n + 1 WHERE p = 1").await;
    let merge = format!("restore {directory} --only k.hits --merge -u {SUPERUSER} -pw {SUPERUSER}");
    refused(&new, &merge, "counters cannot be merged").await;
    assert_eq!(count(&new, "k.hits WHERE n = 6 ALLOW FILTERING").await, 1);
}

#[tokio::test]
async fn a_later_backup_stores_only_the_changed_tablet() {
    let node = with_rows(&[]).await;
    let directory = location(&node);
    let backup = async || {
        messina(&node, &format!("backup {directory}"))
            .await
            .unwrap();
        files(format!("{directory}/chunks")).len()
    };
    let first = backup().await;
    assert!(first > 1);
    for entry in std::fs::read_dir(&directory).unwrap() {
        assert_eq!(entry.unwrap().metadata().unwrap().mode() & 0o777, 0o700);
    }
    messina(&node, "nodetool compact").await.unwrap();
    assert_eq!(backup().await, first);
    cql(&node, "INSERT INTO k.t (p) VALUES (100)").await;
    assert_eq!(backup().await, first + 1);
    assert_eq!(count(&node, "system.snapshots").await, 0);

    let list = messina(&node, &format!("backup list {directory}"))
        .await
        .unwrap();
    let (oldest, _) = list.split_once(' ').unwrap();
    messina(
        &node,
        &format!("restore {directory} --id {oldest} --as before"),
    )
    .await
    .unwrap();
    assert_eq!(count(&node, "before.t").await, 40);
    messina(&node, &format!("backup prune {directory} --keep 1"))
        .await
        .unwrap();
    assert_eq!(files(&directory).len(), first + 1);
    messina(&node, &format!("restore {directory} --as later"))
        .await
        .unwrap();
    assert_eq!(count(&node, "later.t").await, 41);
}

#[tokio::test]
async fn a_comment_that_looks_like_a_restore_marker_comes_back_as_text() {
    let node = with_rows(&[]).await;
    let (directory, text) = (location(&node), "[restoring c0ffee, 0 ranges done]");
    cql(&node, &format!("ALTER TABLE k.t WITH comment = '{text}'")).await;
    for line in [
        format!("backup {directory}"),
        format!("restore {directory} --as copy"),
    ] {
        messina(&node, &line).await.expect(&line);
    }
    assert_eq!(count(&node, "copy.t").await, 40);
    let commented = format!("system_schema.tables WHERE comment = '{text}' ALLOW FILTERING");
    assert_eq!(count(&node, &commented).await, 2);
    let health = node.api("GET", "/health").await.unwrap().1;
    assert!(!health.contains("restore"), "{health}");
}
