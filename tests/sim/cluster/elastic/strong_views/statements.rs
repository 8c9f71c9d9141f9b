//! What statements do and refuse.

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{Partitions, ReadCommand};
use cql_types::Consistency::Quorum;
use node_storage::LogOptions;
use tokio::time::sleep;

use super::super::strong::answer;
use super::{DUPLICATE, UNIQUE, VIEW, cluster_with, set};
use crate::machine::run;

/// Runs lines on one node. `=> rows` gives the sorted numbers of a result, `~> text` a part of it, and `!> text` of an error.
/// The line `restart` reloads the schema from its rows.
fn check(definitions: &[&str], script: &str) {
    run(1, async {
        let (mut cluster, mut wrong) = (cluster_with(1, 1, definitions).await, Vec::new());
        // The records of a transaction must fit a frame of the commit log.
        let mut machine = cluster.kill(1).await;
        machine.options.storage.log = LogOptions::with_segments(8 << 20);
        machine.options.storage.memtable_bytes = 32 << 20;
        cluster.start(1, machine).await;
        for line in script.trim().lines().map(str::trim) {
            if line == "restart" {
                let machine = cluster.kill(1).await;
                cluster.start(1, machine).await;
                continue;
            }
            let node = cluster.node(1);
            let (found, wanted) = if let Some((statement, text)) = line.split_once(" ~> ") {
                let cells = answer(node, statement)
                    .await
                    .unwrap()
                    .into_iter()
                    .flatten()
                    .flatten();
                (
                    String::from_utf8_lossy(&Vec::from_iter(cells.flatten())).into_owned(),
                    text.to_owned(),
                )
            } else if let Some((statement, text)) = line.split_once(" !> ") {
                let error = node.request(Quorum, statement).await.err();
                (
                    error.map(|error| error.to_string()).unwrap_or_default(),
                    text.replace("DUPLICATE", DUPLICATE),
                )
            } else {
                let (statement, rows) = line.split_once(" => ").unwrap_or((line, "[]"));
                (
                    format!("{:?}", node.request(Quorum, statement).await),
                    format!("Ok({rows})"),
                )
            };
            wrong.extend(
                (!found.contains(&wanted)).then(|| format!("{line:.200}\n    {found:.400}")),
            );
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    });
}

#[test]
fn a_value_belongs_to_one_row() {
    let script = "
        INSERT INTO k.t (p, v) VALUES (1, 10)
        INSERT INTO k.t (p, v) VALUES (1, 10) USING TTL 0
        INSERT INTO k.t (p, v) VALUES (2, 10) !> DUPLICATE one_v
        INSERT INTO k.t (p, v) VALUES (2, 10) IF NOT EXISTS !> DUPLICATE
        BEGIN BATCH UPDATE k.t SET v = 20 WHERE p = 2; UPDATE k.t SET v = 20 WHERE p = 3 APPLY BATCH !> DUPLICATE
        BEGIN TRANSACTION UPDATE k.t SET v = 20 WHERE p = 2; UPDATE k.t SET v = 10 WHERE p = 3; COMMIT TRANSACTION !> DUPLICATE
        INSERT INTO k.t (p, v) VALUES (2, 20) USING TTL 60 !> cannot expire
        SELECT p FROM k.t => [1]
        INSERT INTO k.t (p, v) VALUES (2, null)
        INSERT INTO k.t (p, v) VALUES (3, null) USING TTL 60
        UPDATE k.t SET v = 20 WHERE p = 2
        BEGIN BATCH UPDATE k.t SET v = 20 WHERE p = 1; UPDATE k.t SET v = 10 WHERE p = 2 APPLY BATCH
        SELECT p FROM k.t WHERE v = 10 => [2]
        SELECT p FROM k.by_v WHERE v = 20 => [1]
        SELECT p FROM k.t WHERE v IN (10, 20, 30) => [1, 2]
        EXPLAIN SELECT p FROM k.t WHERE v = 10 ~> a read by the unique index one_v
        EXPLAIN SELECT p FROM k.t WHERE v = 10 ~> one_v (unique)
        EXPLAIN DELETE FROM k.t WHERE p = 1 ~> unique index one_v or a materialized view
        DELETE FROM k.t WHERE p = 2
        UPDATE k.t SET v = 10 WHERE p = 3
        DELETE v FROM k.t WHERE p = 3
        UPDATE k.t SET v = 10 WHERE p = 4
        ALTER TABLE k.t ADD w int
        UPDATE k.t USING TTL 60 SET w = 7 WHERE p = 4
        SELECT p, w FROM k.by_v WHERE v = 10 => [4, 7]
        TRUNCATE k.t
        UPDATE k.t SET v = 10 WHERE p = 5
        DROP INDEX k.one_v
        UPDATE k.t SET v = 10 WHERE p = 6
        SELECT p FROM k.by_v => [5, 6]";
    check(&[UNIQUE, VIEW], script);
}

#[test]
fn values_are_compared_by_their_meaning_and_whole_length() {
    let script = "
        CREATE TABLE k.r (p int PRIMARY KEY, d decimal, n varint, x text, s frozen<set<int>>)
        CREATE UNIQUE INDEX ON k.r (d)
        CREATE UNIQUE INDEX ON k.r (n)
        CREATE UNIQUE INDEX ON k.r (x)
        CREATE UNIQUE INDEX ON k.r (full(s))
        INSERT INTO k.r (p, d, n, x, s) VALUES (1, 9.5, 1, '', {1, 2})
        INSERT INTO k.r (p, d) VALUES (2, 9.50) !> DUPLICATE r_d_idx
        INSERT INTO k.r (p, n) VALUES (2, blobAsVarint(0x0001)) !> DUPLICATE r_n_idx
        INSERT INTO k.r (p, x) VALUES (2, '') !> DUPLICATE r_x_idx
        INSERT INTO k.r (p, s) VALUES (2, {2, 1}) !> DUPLICATE r_s_idx
        INSERT INTO k.r (p, d) VALUES (1, 9.500)
        SELECT p FROM k.r WHERE d = 9.5 => [1]
        INSERT INTO k.r (p, x) VALUES (2, 'LONGa')
        INSERT INTO k.r (p, x) VALUES (3, 'LONGb')
        INSERT INTO k.r (p, x) VALUES (4, 'LONGb') !> DUPLICATE
        SELECT p FROM k.r WHERE x = 'LONGb' => [3]
        CREATE MATERIALIZED VIEW k.by_x AS SELECT p FROM k.r WHERE x IS NOT NULL AND p IS NOT NULL PRIMARY KEY (x, p)
        INSERT INTO k.r (p, x) VALUES (4, 'LONGc') !> whose key is made of
        UPDATE k.r SET x = 'short' WHERE p = 2
        SELECT p FROM k.by_x => [1, 2]
        DELETE FROM k.r WHERE p IN (1, 3)
        SELECT p FROM k.by_x => [2]";
    check(&[], &script.replace("LONG", &"x".repeat(66_000)));
}

#[test]
fn several_columns_and_key_columns_can_be_unique() {
    let script = r#"
        CREATE TABLE k.r (p int, c int, a int, "a, b" int, b int, w int, PRIMARY KEY (p, c))
        CREATE UNIQUE INDEX pair ON k.r (("a, b"), b)
        CREATE UNIQUE INDEX ON k.r (p, a)
        CREATE UNIQUE INDEX ON k.r (c)
        restart
        DESCRIBE INDEX k.pair ~> CREATE UNIQUE INDEX pair ON k.r ("a, b", b);
        INSERT INTO k.r (p, c, a, "a, b", b) VALUES (1, 1, 1, 1, 1)
        INSERT INTO k.r (p, c, a, "a, b") VALUES (2, 2, 1, 1)
        INSERT INTO k.r (p, c, a) VALUES (2, 3, 1) !> DUPLICATE r_p_a_idx
        UPDATE k.r SET b = 1 WHERE p = 2 AND c = 2 !> DUPLICATE pair
        UPDATE k.r SET b = 2 WHERE p = 2 AND c = 2
        SELECT c FROM k.r WHERE b = 2 AND "a, b" = 1 => [2]
        SELECT c FROM k.r WHERE p = 1 AND a = 1 => [1]
        EXPLAIN SELECT c FROM k.r WHERE p = 1 AND a = 1 ~> r_p_a_idx (unique)
        SELECT c FROM k.r WHERE "a, b" = 1 !> ALLOW FILTERING
        SELECT c FROM k.r WHERE "a, b" = 1 ALLOW FILTERING => [1, 2]
        UPDATE k.r SET w = 1 WHERE p = 3 AND c = 1 !> DUPLICATE r_c_idx
        UPDATE k.r USING TTL 9 SET w = 1 WHERE p = 3 AND c = 3 !> cannot expire
        UPDATE k.r SET w = 1 WHERE p = 3 AND c = 3
        DELETE w FROM k.r WHERE p = 3 AND c = 3
        INSERT INTO k.r (p, c) VALUES (4, 3)
        SELECT p FROM k.r WHERE c = 3 => [4]
        ALTER TABLE k.r DROP b !> dependent secondary indexes
        ALTER TABLE k.r DROP w !> dependent secondary indexes (r_c_idx)"#;
    check(&[], script);
}

#[test]
fn definitions_that_could_not_stay_exact_are_refused() {
    let script = "
        CREATE KEYSPACE e WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 1}
        CREATE TABLE e.t (p int PRIMARY KEY, v int)
        CREATE UNIQUE INDEX ON e.t (v) !> needs a strongly consistent table
        CREATE TABLE e.r (p decimal, c int, s int STATIC, v int, l list<int>, PRIMARY KEY (p, c)) WITH transactional_mode = 'full' AND default_time_to_live = 9
        CREATE UNIQUE INDEX ON e.r (v) !> default_time_to_live
        ALTER TABLE e.r WITH default_time_to_live = 0
        CREATE UNIQUE INDEX ON e.r (s) !> is static
        CREATE UNIQUE INDEX ON e.r (l) !> is not frozen
        CREATE UNIQUE INDEX ON e.r (v, v) !> named twice
        CREATE UNIQUE INDEX ON e.r () !> at least one column
        CREATE UNIQUE INDEX ON e.r (v) USING 'sai' !> no class
        CREATE INDEX ON e.r (v)
        CREATE UNIQUE INDEX IF NOT EXISTS ON e.r (v)
        CREATE UNIQUE INDEX ON e.r (v) !> duplicate of existing index
        ALTER TABLE e.r WITH default_time_to_live = 9 !> cannot expire
        CREATE MATERIALIZED VIEW e.m AS SELECT v FROM e.r WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p) !> decimal column p
        ALTER MATERIALIZED VIEW k.by_v WITH synchronous_updates = false !> transaction of each write
        ALTER MATERIALIZED VIEW k.by_v WITH tombstone_gc = {'mode': 'immediate'} !> only after a repair
        BEGIN TRANSACTION SELECT p FROM k.by_v WHERE v = 1; COMMIT TRANSACTION !> view";
    check(&[VIEW], script);
}

#[test]
fn a_build_over_violations_names_one_and_leaves_no_index() {
    let script = "
        UPDATE k.t SET v = 5 WHERE p IN (1, 2)
        CREATE UNIQUE INDEX one_v ON k.t (v) !> (p = 2)
        SELECT build_failure FROM system.messina_indexes ~> have the same value
        DESCRIBE INDEX k.one_v !> one_v
        UPDATE k.t SET v = 5 WHERE p = 3
        DELETE FROM k.t WHERE p IN (2, 3)
        UPDATE k.t USING TTL 600 SET v = 6 WHERE p = 2
        ALTER TABLE k.t ALTER p MASKED WITH DEFAULT
        CREATE UNIQUE INDEX one_v ON k.t (v) !> (p = <masked>) has a TTL
        UPDATE k.t SET v = 6 WHERE p = 2
        CREATE UNIQUE INDEX one_v ON k.t (v)
        SELECT build_failure FROM system.messina_indexes
        UPDATE k.t SET v = 5 WHERE p = 3 !> DUPLICATE";
    check(&[], script);
}

#[test]
fn a_write_beyond_the_limits_of_a_transaction_changes_nothing() {
    let list =
        |from: i32, to: i32| Vec::from_iter((from..to).map(|key| key.to_string())).join(", ");
    let (low, high) = (list(0, 100), list(100, 130));
    let inserts =
        String::from_iter((1..300).map(|p| format!("INSERT INTO k.r (p, c) VALUES ({p}, -{p});")));
    let script = format!("
        CREATE TABLE k.r (p int, c int, v int, PRIMARY KEY (p, c))
        UPDATE k.r SET v = 1 WHERE p = 0 AND c IN ({low})
        UPDATE k.r SET v = 1 WHERE p = 0 AND c IN ({high})
        CREATE UNIQUE INDEX ON k.r (c)
        CREATE MATERIALIZED VIEW k.by_c AS SELECT v FROM k.r WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p)
        DELETE FROM k.r WHERE p = 0 !> 256 partitions; write or delete fewer rows
        BEGIN BATCH {inserts} APPLY BATCH !> 256 partitions; write or delete fewer rows
        DELETE FROM k.r WHERE p = 0 AND c > 2
        SELECT c FROM k.by_c => [0, 1, 2]");
    check(&[], &script);
}

#[test]
fn a_claim_replaces_the_old_tombstones_of_former_owners() {
    run(1, async {
        let cluster = cluster_with(1, 1, &[UNIQUE]).await;
        let node = cluster.node(1);
        node.run(Quorum, &set(1, 5)).await;
        node.run(Quorum, "DELETE FROM k.t WHERE p = 1").await;
        // Reads no longer count a tombstone after the propagation delay.
        sleep(Duration::from_secs(3700)).await;
        node.run(Quorum, &set(2, 5)).await;
        for shard in &node.node.shards {
            shard.replica.store().flush().await.unwrap();
        }
        node.node.shared.storage.compact().await.unwrap();
        let state = node.node.shared.published.load();
        let index = state.schema.views().next().unwrap();
        let (start, end) = (Bound::Unbounded, Bound::Unbounded);
        let now = node.node.shared.env.clock.expiry_seconds();
        let command = ReadCommand::all_of(index, Partitions::Range { start, end }, now);
        let coordinator = node.node.shards[0].service.executor.coordinator();
        let reading = coordinator.read_async(
            coordinator.state(),
            Arc::clone(index),
            command,
            Quorum.into(),
        );
        let found = reading.await.unwrap();
        assert_eq!((found.row_count(), found.stats.rows_scanned), (1, 1));
    });
}

#[rstest::rstest]
#[case::view(VIEW)]
#[case::unique_index(UNIQUE)]
fn explain_names_the_partitions_of_views(#[case] definition: &'static str) {
    const VIEWS: &str = "and those that it changes in views and unique indexes";
    run(1, async move {
        let cluster = cluster_with(1, 1, &[definition]).await;
        let (first, second) = (set(1, 1), set(2, 2));
        for (statement, path) in [
            (
                format!("BEGIN TRANSACTION {first}; COMMIT TRANSACTION"),
                format!("locks 1 partition {VIEWS}, committed in two phases unless"),
            ),
            (
                format!("BEGIN TRANSACTION {first}; {second}; COMMIT TRANSACTION"),
                format!("locks 2 partitions {VIEWS}, committed in two phases"),
            ),
            (
                format!("BEGIN BATCH {first} IF v = 0; {second}; APPLY BATCH"),
                format!("locks 2 partitions {VIEWS}, committed in two phases"),
            ),
            (
                "BEGIN TRANSACTION SELECT v FROM k.t WHERE p = 1; COMMIT TRANSACTION".to_owned(),
                "locks 1 partition, confirmed by a Raft read barrier".to_owned(),
            ),
        ] {
            let explain = format!("EXPLAIN {statement}");
            let rows = answer(cluster.node(1), &explain).await.unwrap();
            let bytes = rows.into_iter().flatten().flatten().flatten();
            let plan = String::from_utf8(bytes.collect()).unwrap();
            assert!(plan.contains(&path), "{plan}");
        }
    });
}
