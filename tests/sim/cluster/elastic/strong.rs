//! Strongly consistent tables, in scenarios that aim at one thing each.

use std::collections::BTreeSet;

use cql_protocol::{ErrorCode, OutgoingParameters};
use cql_types::Consistency::{Any, One, Quorum, Serial};
use futures_util::future::join_all;
use messina_sim::tablets;
use node_env::InjectedBugs;
use node_env::injection::{Action, Parameters, Times};
use tokio::time::sleep;

use super::super::Member;
use super::injected_bugs::assert_needed;
use super::{Cluster, KEYS, SECOND, TABLE, all_keys, move_tablet, replication, until};
use crate::machine::run;

const SELECT: &str = "SELECT v FROM k.t WHERE p = 0";
const SCAN: &str = "SELECT p FROM k.t";

pub(super) async fn strong_with(
    bugs: InjectedBugs,
    nodes: u8,
    factor: usize,
    tablets: usize,
) -> Cluster {
    found_strong(Cluster::empty(bugs), nodes, factor, tablets).await
}

/// Gives a cluster so many more nodes, and a strongly consistent table.
pub(super) async fn found_strong(
    cluster: Cluster,
    nodes: u8,
    factor: usize,
    tablets: usize,
) -> Cluster {
    let cluster = Cluster::found(cluster, nodes, factor, "DROP KEYSPACE k").await;
    let keyspace = format!(
        "CREATE KEYSPACE k WITH {} AND tablets = {{'initial': {tablets}}} AND consistency = 'global'",
        replication(factor)
    );
    for definition in [&keyspace, TABLE] {
        cluster.node(1).run(One, definition).await;
    }
    sleep(SECOND).await;
    cluster
}

async fn strong(nodes: u8, factor: usize) -> Cluster {
    strong_with(InjectedBugs::NONE, nodes, factor, 2).await
}

/// The node that leads partition 0, and the others.
pub(super) fn leader_and_followers(cluster: &Cluster) -> (&Member, Vec<&Member>) {
    let state = cluster.members[0].state();
    let table = state.schema.table("k", "t").unwrap().id;
    let leader = state
        .tablets
        .get(table)
        .unwrap()
        .preferred_leader(table, tablets::token(&state, 0))
        .unwrap();
    let (leaders, others): (Vec<_>, _) = cluster
        .members
        .iter()
        .partition(|member| member.host() == leader.host);
    (leaders[0], others)
}

/// The rows of a response, or the code of its error.
pub(super) async fn answer(
    member: &Member,
    statement: &str,
) -> Result<Vec<Vec<Option<Vec<u8>>>>, Option<ErrorCode>> {
    let mut client = member.node.connect(statement.len()).await.unwrap();
    // As drivers do.
    let now = member.node.shared.env.clock.write_time().0;
    let parameters = OutgoingParameters {
        timestamp: Some(now),
        ..OutgoingParameters::new(Quorum)
    };
    let response = client.query_with(statement, &parameters).await;
    response
        .map(|response| response.cells())
        .map_err(|error| error.code())
}

/// Deletes more unused partitions than a transaction may have, so that its batch needs the batchlog.
pub(super) fn too_many_deletes() -> String {
    let keys = Vec::from_iter((1_000..=1_256).map(|key| key.to_string()));
    format!("DELETE FROM k.t WHERE p IN ({});", keys.join(", "))
}

#[test]
fn statements_get_the_answers_of_an_eventually_consistent_table() {
    const SCRIPT: &str = "
        CREATE TABLE $.r (p int, c int, s int STATIC, v int, l list<int>, m map<int, int>, PRIMARY KEY (p, c))
        CREATE TABLE $.n (p int PRIMARY KEY, n counter)
        INSERT INTO $.r (p, c, v, l, m) VALUES (1, 1, 10, [1, 2, 3], {1: 1})
        INSERT INTO $.r (p, c, v) VALUES (1, 1, 11) IF NOT EXISTS
        UPDATE $.r SET v = 12, l = [0] + l WHERE p = 1 AND c = 1 IF v = 10
        UPDATE $.r SET l = l + [4], m = m + {2: 2} WHERE p = 1 AND c = 1
        UPDATE $.r SET l = [-1] + l WHERE p = 1 AND c = 1
        UPDATE $.r SET l[1] = 7 WHERE p = 1 AND c = 1
        UPDATE $.r SET l[9] = 7 WHERE p = 1 AND c = 1
        UPDATE $.r SET l = l - [2] WHERE p IN (1, 2) AND c IN (1, 2)
        DELETE l[0] FROM $.r WHERE p = 1 AND c = 1
        BEGIN BATCH UPDATE $.r SET l[0] = 8 WHERE p = 1 AND c = 1; UPDATE $.r SET s = 5 WHERE p = 1 APPLY BATCH
        BEGIN BATCH INSERT INTO $.r (p, c, v, l) VALUES (2, 1, 20, [1]); UPDATE $.r SET v = 30, l = l + [5] WHERE p = 3 AND c = 1 APPLY BATCH
        BEGIN UNLOGGED BATCH INSERT INTO $.r (p, c, v) VALUES (4, 1, 40); INSERT INTO $.r (p, c, v) VALUES (5, 1, 20) APPLY BATCH
        BEGIN BATCH DELETE FROM $.r WHERE p = 4; INSERT INTO $.r (p, c, v) VALUES (4, 2, 41) APPLY BATCH
        INSERT INTO $.r (p, c, v) VALUES (6, 1, 60) USING TTL 2
        SELECT * FROM $.r
        CREATE INDEX ON $.r (v)
        wait
        SELECT * FROM $.r
        SELECT p FROM $.r WHERE v = 20
        SELECT p, v FROM $.r WHERE p IN (1, 2, 3, 9)
        SELECT count(*) FROM $.r
        ALTER TABLE $.r ADD w int
        UPDATE $.r SET w = 1 WHERE p = 2 AND c = 1
        ALTER TABLE $.r DROP w
        ALTER TABLE $.r ADD w int
        UPDATE $.r SET w = 2 WHERE p = 3 AND c = 1
        DELETE FROM $.r WHERE p = 1 AND c >= 1
        SELECT * FROM $.r
        UPDATE $.n SET n = n + 5 WHERE p = 1
        BEGIN COUNTER BATCH UPDATE $.n SET n = n - 2 WHERE p = 1; UPDATE $.n SET n = n + 1 WHERE p = 1; UPDATE $.n SET n = n + 1 WHERE p = 2 APPLY BATCH
        SELECT * FROM $.n
        TRUNCATE $.r
        INSERT INTO $.r (p, c, v) VALUES (1, 1, 1) IF NOT EXISTS
        SELECT * FROM $.r";
    run(1, async {
        let cluster = strong(3, 3).await;
        cluster
            .node(1)
            .run(One, &format!("CREATE KEYSPACE e WITH {}", replication(3)))
            .await;
        let mut failures = 0;
        for (line, number) in SCRIPT.trim().lines().map(str::trim).zip((1..=3).cycle()) {
            // Timestamps order the writes of the other table.
            sleep(if line == "wait" {
                5 * SECOND
            } else {
                SECOND / 50
            })
            .await;
            if line != "wait" {
                let expected = answer(cluster.node(number), &line.replace('$', "e")).await;
                assert_eq!(
                    answer(cluster.node(number), &line.replace('$', "k")).await,
                    expected,
                    "{line}"
                );
                failures += usize::from(expected.is_err());
            }
        }
        assert_eq!(failures, 1, "only the list index is out of bounds");
    });
}

#[test]
fn a_lone_write_takes_one_sync_on_each_replica() {
    const WRITES: u64 = 50;
    run(1, async {
        let cluster = strong(3, 3).await;
        let (leader, _) = leader_and_followers(&cluster);
        let syncs = |member: &Member| -> u64 {
            let shards = member.node.shards.iter();
            shards
                .map(|shard| shard.replica.store().log_counters().syncs.get())
                .sum()
        };
        let write = "INSERT INTO k.t (p, v) VALUES (0, 1)";
        leader.run(Quorum, write).await;
        let before = Vec::from_iter(cluster.members.iter().map(syncs));
        let start = tokio::time::Instant::now();
        for _ in 0..WRITES {
            leader.run(Quorum, write).await;
            sleep(SECOND / 100).await;
        }
        // Each tick stores the commit index.
        let ticks = u64::try_from(start.elapsed().as_millis() / 50).unwrap();
        for (member, before) in cluster.members.iter().zip(before) {
            let count = syncs(member) - before;
            assert!(count <= WRITES + ticks + 5, "{count} in {ticks} ticks");
        }
    });
}

#[test]
fn an_only_replica_syncs_applied_rows_at_once() {
    run(1, async {
        let cluster = strong(1, 1).await;
        let member = &cluster.members[0];
        for _ in 0..20 {
            member
                .run(Quorum, "INSERT INTO k.t (p, v) VALUES (0, 1)")
                .await;
            let stores = member.node.shards.iter().map(|shard| shard.replica.store());
            let accepted = Vec::from_iter(stores.map(|store| (store, store.status().accepted)));
            sleep(SECOND / 50).await;
            assert!(accepted.iter().all(|(store, at)| store.is_durable(*at)));
        }
    });
}

#[test]
fn conditions_see_the_uncommitted_writes_before_them() {
    const TABLES: [&str; 2] = [
        "CREATE TABLE $.r (p int, c int, s int STATIC, v int, w int, l list<int>, PRIMARY KEY (p, c))",
        "CREATE TABLE $.n (p int PRIMARY KEY, n counter)",
    ];
    const STORED: &str = "
        INSERT INTO $.r (p, c, s, v, l) VALUES (0, 1, 1, 1, [1, 2])
        UPDATE $.r SET w = 2 WHERE p = 0 AND c = 2
        INSERT INTO $.r (p, c, v) VALUES (0, 5, 5)
        UPDATE $.n SET n = n + 1 WHERE p = 0";
    const QUEUED: &str = "
        UPDATE $.r SET v = 2 WHERE p = 0 AND c = 1 IF v = 1
        UPDATE $.r SET v = 3 WHERE p = 0 AND c = 1 IF v = 1
        UPDATE $.r SET v = 3, s = 2 WHERE p = 0 AND c = 1 IF v = 2 AND s = 1
        UPDATE $.r SET v = 4 WHERE p = 0 AND c = 1 IF v = 3 AND s = 1
        UPDATE $.r SET l = l + [3] WHERE p = 0 AND c = 1
        UPDATE $.r SET l[2] = 4 WHERE p = 0 AND c = 1 IF v = 3
        UPDATE $.r SET l[3] = 5 WHERE p = 0 AND c = 1 IF v = 3
        UPDATE $.r SET v = 9 WHERE p = 0 AND c = 2 IF v = 0
        DELETE w FROM $.r WHERE p = 0 AND c = 2
        UPDATE $.r SET v = 9 WHERE p = 0 AND c = 2 IF EXISTS
        INSERT INTO $.r (p, c, v) VALUES (0, 1, 0) IF NOT EXISTS
        DELETE FROM $.r WHERE p = 0 AND c > 3
        INSERT INTO $.r (p, c, w) VALUES (0, 5, 6) IF NOT EXISTS
        INSERT INTO $.r (p, c, w) VALUES (0, 5, 7) IF NOT EXISTS
        DELETE FROM $.r WHERE p = 0
        UPDATE $.r SET v = 1 WHERE p = 0 AND c = 1 IF s = null AND v = null
        UPDATE $.r SET s = 3 WHERE p = 0 IF s = 2
        UPDATE $.n SET n = n + 2 WHERE p = 0
        UPDATE $.n SET n = n + 4 WHERE p = 0
        UPDATE $.n SET n = n + 8 WHERE p = 0";
    const READS: &str = "SELECT * FROM $.r\nSELECT * FROM $.n";
    fn lines(script: &str, keyspace: &str) -> Vec<String> {
        let lines = script.trim().lines();
        Vec::from_iter(lines.map(|line| line.replace('$', keyspace)))
    }
    run(1, async {
        let cluster = strong(3, 3).await;
        let node = cluster.node(1);
        node.run(One, &format!("CREATE KEYSPACE e WITH {}", replication(3)))
            .await;
        let in_turn = async |script: &str, keyspace| {
            let mut answers = Vec::new();
            for line in lines(script, keyspace) {
                sleep(SECOND / 2).await;
                answers.push(answer(node, &line).await);
            }
            answers
        };
        for keyspace in ["e", "k"] {
            in_turn(&TABLES.join("\n"), keyspace).await;
            in_turn(STORED, keyspace).await;
        }
        let expected = in_turn(QUEUED, "e").await;

        let entries = || node.node.shared.strong.counters().entries_applied.get();
        let (before, queued) = (entries(), lines(QUEUED, "k"));
        // Nothing commits until all have arrived.
        for member in &cluster.members {
            member.machine.stall.hold(SECOND / 2);
        }
        let answers = (0..).zip(&queued).map(async |(number, line)| {
            sleep(number * SECOND / 50).await;
            answer(node, line).await
        });
        assert_eq!(join_all(answers).await, expected);
        assert_eq!(in_turn(READS, "k").await, in_turn(READS, "e").await);
        let entries = entries() - before;
        assert!(
            2 * entries < queued.len() as u64,
            "{entries} entries: they have waited for each other"
        );
    });
}

/// As in Cassandra, whichever tablet has the last row.
#[test]
fn the_full_last_page_of_a_scan_has_a_paging_state() {
    run(1, async {
        let cluster = strong(1, 1).await;
        cluster.fill(One).await;
        let mut client = cluster.node(1).node.connect(0).await.unwrap();
        let limited = format!("{SCAN} LIMIT {KEYS}");
        let rows = all_keys().len();
        for (select, size, expected) in [
            (SCAN, KEYS, &[rows, 0][..]),
            (SCAN, KEYS + 1, &[rows]),
            (&limited, KEYS, &[rows]),
        ] {
            let (mut pages, mut state) = (Vec::new(), None::<Vec<u8>>);
            while pages.is_empty() || state.is_some() {
                let mut parameters = OutgoingParameters::new(Quorum);
                (parameters.page_size, parameters.paging_state) = (Some(size), state.as_deref());
                let page = client.query_with(select, &parameters).await.unwrap();
                pages.push(page.cells().len());
                state = page
                    .rows()
                    .unwrap()
                    .metadata
                    .paging_state
                    .as_deref()
                    .map(<[u8]>::to_vec);
            }
            assert_eq!(pages, expected, "{select}");
        }

        let insert = |c| format!("INSERT INTO k.wide (p, c) VALUES (0, {c})");
        let node = cluster.node(1);
        node.run(
            One,
            "CREATE TABLE k.wide (p int, c int, PRIMARY KEY (p, c))",
        )
        .await;
        node.run(One, &insert(1)).await;
        let (select, mut parameters) = ("SELECT c FROM k.wide", OutgoingParameters::new(Quorum));
        parameters.page_size = Some(1);
        let first = client.query_with(select, &parameters).await.unwrap();
        node.run(One, &insert(2)).await;
        parameters.paging_state = first.rows().unwrap().metadata.paging_state.as_deref();
        let next = client.query_with(select, &parameters).await.unwrap();
        assert_eq!(next.cells(), [[Some(2_i32.to_be_bytes().to_vec())]]);
    });
}

#[test]
fn what_is_unsupported_is_refused_with_its_reason() {
    run(1, async {
        let cluster = strong(1, 1).await;
        let (node, replication) = (cluster.node(1), replication(1));
        for definition in [
            &format!("CREATE KEYSPACE e WITH {replication} AND consistency = 'eventual'"),
            "CREATE TABLE e.t (p int PRIMARY KEY, v int)",
            "ALTER TABLE k.t ADD l list<int>",
            "ALTER KEYSPACE k WITH consistency = 'global'",
        ] {
            node.run(One, definition).await;
        }
        let create = |options| format!("CREATE KEYSPACE x WITH {replication} AND {options}");
        for (statement, reason) in [
            (
                "UPDATE k.t USING TIMESTAMP 1 SET v = 1 WHERE p = 0",
                "remove USING TIMESTAMP",
            ),
            (
                "BEGIN BATCH USING TIMESTAMP 1 DELETE FROM k.t WHERE p = 0 APPLY BATCH",
                "remove USING TIMESTAMP",
            ),
            (
                "BEGIN BATCH DELETE FROM k.t WHERE p = 0; DELETE FROM e.t WHERE p = 0 APPLY BATCH",
                "use two batches",
            ),
            (
                &format!(
                    "BEGIN BATCH DELETE l[0] FROM k.t WHERE p = 0; {} APPLY BATCH",
                    too_many_deletes()
                ),
                "limited to 256 partitions",
            ),
            (
                "ALTER TABLE k.t WITH tombstone_gc = {'mode': 'immediate'}",
                "only after a repair",
            ),
            (
                "ALTER KEYSPACE k WITH consistency = 'eventual'",
                "Cannot alter the consistency",
            ),
            (
                "ALTER KEYSPACE e WITH consistency = 'global'",
                "Cannot alter the consistency",
            ),
            (&create("consistency = 'local'"), "not supported"),
            (
                &create("consistency = 'strong'"),
                "write 'eventual' or 'global'",
            ),
            (
                &create("consistency = 'global' AND tablets = {'enabled': false}"),
                "without tablets",
            ),
            (
                &create("tablets = {'enabled': false} AND leader_data_center = 'datacenter1'"),
                "has no leaders",
            ),
            (
                "ALTER KEYSPACE k WITH leader_data_center = 'west'",
                "no replicas in data center 'west'",
            ),
            (
                "CREATE KEYSPACE x WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1} \
                 AND consistency = 'global' AND leader_data_center = 'datacenter1'",
                "use NetworkTopologyStrategy",
            ),
        ] {
            let error = node.request(One, statement).await.unwrap_err().to_string();
            assert!(error.contains(reason), "{statement}: {error}");
        }
        for (statement, part) in [
            ("DESCRIBE KEYSPACE k", "AND consistency = 'global'"),
            (
                "EXPLAIN UPDATE k.t SET v = 1 WHERE p = 0 IF v = 0",
                "one Raft round",
            ),
            ("EXPLAIN SELECT v FROM k.t WHERE p = 0", "Raft read barrier"),
        ] {
            let cells = answer(node, statement)
                .await
                .unwrap()
                .into_iter()
                .flatten()
                .flatten();
            let text = String::from_utf8(cells.flatten().collect()).unwrap();
            assert!(text.contains(part), "{text}");
        }
    });
}

#[test]
fn followers_apply_the_end_of_a_burst_without_a_heartbeat() {
    run(1, async {
        let cluster = strong(3, 3).await;
        let (leader, followers) = leader_and_followers(&cluster);
        for round in 0..10 {
            // One sync covers both entries, so they commit together.
            cluster
                .members
                .iter()
                .for_each(|member| member.machine.stall.hold(SECOND / 10));
            for value in [2 * round, 2 * round + 1] {
                let update = format!("UPDATE k.t SET v = {value} WHERE p = 0");
                let _is_done =
                    tokio::time::timeout(SECOND / 50, leader.request(One, &update)).await;
            }
            while leader.run(One, SELECT).await != [2 * round + 1] {
                sleep(SECOND / 1_000).await;
            }
            sleep(SECOND / 50).await;
            for follower in &followers {
                assert_eq!(follower.run(One, SELECT).await, [2 * round + 1]);
            }
        }
    });
}

#[test]
fn leaders_are_spread_and_idle_groups_fall_silent() {
    run(1, async {
        let cluster = strong_with(InjectedBugs::NONE, 3, 3, 16).await;
        cluster.fill(Any).await;
        sleep(8 * SECOND).await;
        let groups = tablets::tablets(&cluster.node(1).state()).len() as u64;
        for member in &cluster.members {
            let strong = &member.node.shared.strong;
            assert!(
                strong.led_groups().abs_diff(groups / 3) <= 1,
                "{} of {groups}",
                strong.led_groups()
            );
            member.inject("rpc_send_tablet_raft", Action::Custom);
        }
        sleep(5 * SECOND).await;
        for member in &cluster.members {
            assert_eq!(
                member
                    .node
                    .shared
                    .env
                    .injections
                    .state("rpc_send_tablet_raft")
                    .unwrap()
                    .hits,
                0
            );
        }
        assert_eq!(cluster.node(2).run(Serial, SCAN).await, all_keys());
    });
}

#[test]
fn every_shard_of_another_node_reaches_the_groups_of_all_shards() {
    run(1, async {
        let cluster = strong_with(InjectedBugs::NONE, 3, 1, 16).await;
        let state = cluster.node(1).state();
        let tablets = tablets::tablets(&state);
        let replicas = BTreeSet::from_iter(tablets.iter().map(|tablet| tablet.replicas[0]));
        assert_eq!(replicas.len(), 2 + 1 + 2, "each shard has a group");
        for (member, shard) in cluster.members.iter().flat_map(|one| [(one, 0), (one, 1)]) {
            let mut client = member.node.connect(shard).await.unwrap();
            cluster.node(1).run(One, "TRUNCATE k.t").await;
            for key in all_keys() {
                let insert = format!("INSERT INTO k.t (p) VALUES ({key})");
                client.query(&insert).await.unwrap();
            }
            assert_eq!(member.run(Quorum, SCAN).await, all_keys());
        }
    });
}

#[test]
fn only_the_raft_tables_have_their_shard_in_their_tokens() {
    run(1, async {
        let cluster = strong(1, 1).await;
        let node = cluster.node(1);
        let select = "SELECT shard, token(shard, group_id) FROM system.raft_groups_snapshots";
        let mut shards = BTreeSet::new();
        for row in answer(node, select).await.unwrap() {
            let (shard, token) = (row[0].clone().unwrap(), row[1].clone().unwrap());
            assert_eq!(shard, token[..2]);
            shards.insert(shard);
        }
        assert_eq!(shards.len(), 2);
        // Murmur3, as Cassandra gives it.
        let token = (-3_485_513_579_396_041_028_i64).to_be_bytes().to_vec();
        node.insert(One, "k.t", 0).await.unwrap();
        let tokens = answer(node, "SELECT token(p) FROM k.t").await;
        assert_eq!(tokens.unwrap(), [[Some(token)]]);
    });
}

#[test]
fn raft_state_follows_its_tablets_through_any_number_of_shards() {
    for nodes in [1, 3] {
        run(1, async {
            let mut cluster = strong(nodes, nodes.into()).await;
            cluster.fill(One).await;
            let groups = tablets::tablets(&cluster.node(1).state()).len();
            for (shards, value) in [1, 4, 1, 2].into_iter().zip(0..) {
                let mut machine = cluster.kill(1).await;
                let node = machine.boot(shards).await.unwrap();
                cluster.members.push(Member {
                    number: 1,
                    machine,
                    node,
                });
                sleep(3 * SECOND).await;
                // The vote and the log of the first node are needed.
                let absent = match nodes {
                    1 => None,
                    _ => Some(cluster.kill(2).await),
                };
                sleep(3 * SECOND).await;
                let first = cluster.node(1);
                assert_eq!(first.run(Quorum, SCAN).await, all_keys());
                for key in all_keys() {
                    let update = format!("UPDATE k.t SET v = {value} WHERE p = {key}");
                    first.run(One, &update).await;
                }
                let values = first.run(Quorum, "SELECT v FROM k.t").await;
                assert_eq!(values, vec![value; all_keys().len()]);
                assert_eq!(first.own_rows("raft_groups_snapshots").await, groups);
                let strong = &first.node.shared.strong;
                assert_eq!(strong.failed_groups() + strong.suspended_groups(), 0);
                if let Some(machine) = absent {
                    cluster.start(2, machine).await;
                }
            }
        });
    }
}

#[test]
fn a_shard_that_cannot_read_its_raft_state_holds_up_only_those_that_need_it() {
    // With another number of shards, some state may be on the one that fails.
    for (shards, goes_ahead) in [(2, true), (3, false)] {
        run(1, async {
            let mut cluster = strong(1, 1).await;
            cluster.fill(One).await;
            let mut machine = cluster.kill(1).await;
            let (point, times) = ("tablet_before_reading_state", Times::Once { skip: 0 });
            (machine.injections).enable_early(point, Action::Fail, times, Parameters::new());
            let node = machine.boot(shards).await.unwrap();
            cluster.members.push(Member {
                number: 1,
                machine,
                node,
            });
            sleep(3 * SECOND).await;
            let node = cluster.node(1);
            let led = node.node.shared.strong.led_groups();
            assert!(led < tablets::tablets(&node.state()).len() as u64);
            assert!(led > 0 || !goes_ahead);
            sleep(10 * SECOND).await;
            assert_eq!(node.run(Quorum, SCAN).await, all_keys());
        });
    }
}

#[test]
fn a_logged_batch_for_one_partition_times_out_as_a_simple_write() {
    run(1, async {
        let cluster = strong(3, 3).await;
        let (leader, followers) = leader_and_followers(&cluster);
        leader.run(One, "ALTER TABLE k.t ADD l list<int>").await;
        followers
            .iter()
            .for_each(|follower| follower.inject("rpc_send_tablet_raft", Action::Fail));
        for change in ["v = 1", "l = l - [1]"] {
            let batch = format!(
                "BEGIN BATCH UPDATE k.t SET {change} WHERE p = 0; UPDATE k.t SET v = 2 WHERE p = 0 APPLY BATCH"
            );
            let error = format!("{:?}", leader.request(One, &batch).await.unwrap_err());
            assert!(error.contains("write_type: Simple"), "{error}");
        }
    });
}

#[test]
fn an_error_says_whether_the_write_may_have_been_applied() {
    run(1, async {
        let mut cluster = strong(3, 3).await;
        let (leader, followers) = leader_and_followers(&cluster);
        followers
            .iter()
            .for_each(|follower| follower.inject("rpc_send_tablet_raft", Action::Fail));
        let fail = async |statement| {
            leader
                .request(One, statement)
                .await
                .unwrap_err()
                .to_string()
        };
        let unknown = fail("UPDATE k.t SET v = 1 WHERE p = 0").await;
        assert!(unknown.contains("may have been applied"), "{unknown}");
        let refused = fail("UPDATE k.t SET v = 2 WHERE p = 0").await;
        assert!(
            refused.contains("no reachable leader") && !refused.contains("may have been"),
            "{refused}"
        );
        let batch =
            "BEGIN BATCH DELETE FROM k.t WHERE p = 0; DELETE FROM k.t WHERE p = 1 APPLY BATCH";
        let large = format!("BEGIN BATCH {} APPLY BATCH", too_many_deletes());
        for (statement, words) in [
            (batch, "write_type: BatchLog"),
            (&large, "write_type: UnloggedBatch"),
            (
                "BEGIN TRANSACTION DELETE FROM k.t WHERE p = 0; COMMIT TRANSACTION",
                "write_type: Cas",
            ),
            (
                "BEGIN TRANSACTION SELECT v FROM k.t WHERE p = 0; COMMIT TRANSACTION",
                "ReadTimeout",
            ),
        ] {
            let error = format!("{:?}", leader.request(One, statement).await.unwrap_err());
            assert!(error.contains(words), "{error}");
        }
        followers
            .iter()
            .for_each(|follower| follower.end_injections());
        sleep(3 * SECOND).await;
        assert_eq!(leader.run(Quorum, SELECT).await, [1]);

        cluster.lose(2).await;
        cluster.lose(3).await;
        let shared = &cluster.node(1).node.shared;
        let error = messina::recover_tablets(shared.clone(), true)
            .await
            .unwrap_err();
        assert!(error.to_string().contains("nodetool recover`"), "{error}");
        let error = cluster.node(1).insert(Any, "k.t", 0).await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::Unavailable));
        assert_eq!(
            cluster
                .node(1)
                .request(Quorum, SELECT)
                .await
                .unwrap_err()
                .code(),
            Some(ErrorCode::Unavailable)
        );
        assert_eq!(cluster.node(1).run(One, SELECT).await, [1]);
    });
}

#[test]
fn groups_follow_moves_splits_and_the_factor() {
    run(1, async {
        let cluster = strong(4, 1).await;
        cluster.stop_balancer().await;
        cluster.fill(One).await;
        let (old, others) = cluster.replicas(0);
        move_tablet(0, old[0], others[0]).await;

        let first = cluster.node(1);
        first
            .operate(node_group0::NodeOperation::SetBalancing(true))
            .await
            .unwrap();
        first
            .run(
                One,
                "ALTER TABLE k.t WITH tablets = {'min_tablet_count': 16}",
            )
            .await;
        until("the tablets are split", || {
            tablets::tablets(&first.state()).len() >= 16
        })
        .await;
        for factor in [3, 2] {
            first
                .run(
                    One,
                    &format!("ALTER KEYSPACE k WITH {}", replication(factor)),
                )
                .await;
            cluster.settle(factor).await;
            assert_eq!(first.run(Quorum, SCAN).await, all_keys());
            cluster.assert_all_have(&all_keys()).await;
        }
        // Until the tablets that the ring no longer divides are merged.
        sleep(10 * SECOND).await;
        // Each replica has the Raft state of its group, and no other node has any.
        let (state, mut stored) = (first.state(), 0);
        for member in &cluster.members {
            stored += member.own_rows("raft_groups_snapshots").await;
        }
        let ids = BTreeSet::from_iter(
            tablets::tablets(&state)
                .iter()
                .map(|tablet| tablet.raft_group.as_ref().unwrap().id),
        );
        assert_eq!(
            (ids.len(), stored),
            (tablets::tablets(&state).len(), 2 * ids.len())
        );
    });
}

/// Adding a learner passes through a joint configuration, which must not look like lost voters.
#[test]
fn moving_the_only_replica_starts_no_recovery() {
    run(1, async {
        let cluster = strong(4, 1).await;
        cluster.stop_balancer().await;
        cluster.fill(One).await;
        let (old, others) = cluster.replicas(0);
        move_tablet(0, old[0], others[0]).await;
        for member in &cluster.members {
            let recoveries = member.node.shared.strong.counters().recoveries.get();
            assert_eq!(recoveries, 0, "node {}", member.number);
        }
    });
}

#[test]
fn a_tablet_that_has_lost_its_majority_is_recovered_on_request() {
    run(1, async {
        let mut cluster = strong(5, 3).await;
        cluster.fill(One).await;
        sleep(SECOND).await;
        let lost = Vec::from_iter(
            cluster
                .replicas(0)
                .0
                .iter()
                .skip(1)
                .map(|member| member.number),
        );
        let hosts = [cluster.lose(lost[0]).await.0, cluster.lose(lost[1]).await.0];
        let node = &cluster.members[0];
        let recover = async |force| {
            messina::recover_tablets(node.node.shared.clone(), force)
                .await
                .unwrap()
        };
        sleep(5 * SECOND).await;
        assert_eq!(recover(true).await, [], "nodes that are down may come back");

        for host in hosts {
            let (down, ignore) = (
                BTreeSet::from(hosts),
                BTreeSet::from_iter(hosts.into_iter().filter(|other| *other != host)),
            );
            node.operate(node_group0::NodeOperation::Remove {
                host,
                ignore,
                force: true.into(),
                down,
            })
            .await
            .unwrap();
        }
        sleep(5 * SECOND).await;
        let listed = recover(false).await;
        let token = tablets::token(&node.state(), 0).0;
        assert!(
            listed
                .iter()
                .any(|one| (one.first_token..=one.last_token).contains(&token)),
            "{listed:?}"
        );
        node.insert(One, "k.t", 0).await.unwrap_err();

        assert_eq!(recover(true).await, listed);
        cluster.settle(3).await;
        assert_eq!(node.run(Quorum, SCAN).await, all_keys());
        cluster.fill(One).await;
        assert_eq!(recover(false).await, []);
    });
}

#[test]
fn a_trace_has_the_steps_of_a_replica_on_another_node() {
    run(1, async {
        let cluster = strong(4, 3).await;
        let (_, others) = cluster.replicas(0);
        let mut client = others[0].node.connect(0).await.unwrap();
        for (statement, step) in [
            ("UPDATE k.t SET v = 1 WHERE p = 0", "Message received from"),
            (SELECT, "Passed the Raft read barrier"),
        ] {
            client.is_traced = true;
            let parameters = OutgoingParameters::new(Quorum);
            client.query_with(statement, &parameters).await.unwrap();
            client.is_traced = false;
            let id = client.trace.unwrap();
            sleep(SECOND).await;
            let select =
                format!("SELECT activity FROM system_traces.events WHERE session_id = {id}");
            let cells = client.query(&select).await.unwrap().cells();
            let mut events = cells.into_iter().flatten().flatten();
            assert!(
                events.any(|event| event.starts_with(step.as_bytes())),
                "{step}"
            );
        }
    });
}

#[test]
fn a_former_leader_does_not_report_a_failed_condition() {
    assert_needed(node_strong::bugs::TrustFormerLeader, async |bugs| {
        let cluster = strong_with(bugs, 3, 3, 2).await;
        let (leader, followers) = leader_and_followers(&cluster);
        leader.run(One, "UPDATE k.t SET v = 1 WHERE p = 0").await;
        // It is idle, and does not notice that it is cut off.
        sleep(3 * SECOND).await;
        leader.inject("rpc_receive_tablet_raft", Action::Fail);
        followers[0].inject("rpc_send_tablet_operation", Action::Fail);
        followers[1].inject("rpc_send_tablet_operation", Action::Fail);
        loop {
            let writes = followers
                .iter()
                .map(|one| one.request(One, "UPDATE k.t SET v = 2 WHERE p = 0"));
            if join_all(writes).await.iter().any(Result::is_ok) {
                break;
            }
        }
        let response = answer(leader, "UPDATE k.t SET v = 3 WHERE p = 0 IF v = 2").await;
        !response.is_ok_and(|rows| rows[0][0] == Some(vec![0]))
    });
}

#[test]
fn a_failed_condition_shows_no_write_that_is_then_lost() {
    assert_needed(node_strong::bugs::ReportUncommittedRows, async |bugs| {
        let mut cluster = strong_with(bugs, 3, 3, 2).await;
        let (leader, _) = leader_and_followers(&cluster);
        leader.run(One, "UPDATE k.t SET v = 0 WHERE p = 0").await;
        // Only the leader's log gets the entry; a heartbeat is answered sooner than it is sent again.
        leader.inject("rpc_send_tablet_raft", Action::Fail);
        let write = leader.request(One, "UPDATE k.t SET v = 1 WHERE p = 0");
        tokio::time::timeout(SECOND / 10, write).await.unwrap_err();
        leader.end_injections();
        let shown = answer(leader, "UPDATE k.t SET v = 3 WHERE p = 0 IF v = 2").await;
        assert_eq!(shown.unwrap()[0][1], Some(1_i32.to_be_bytes().to_vec()));
        leader.inject("rpc_send_tablet_raft", Action::Fail);
        cluster.kill(leader.number).await;
        sleep(5 * SECOND).await;
        cluster.members[0].run(Quorum, SELECT).await == [1]
    });
}

#[test]
fn a_new_leader_evaluates_no_condition_before_it_has_applied_its_log() {
    assert_needed(node_strong::bugs::LeadBeforeApplying, async |bugs| {
        let mut cluster = strong_with(bugs, 3, 3, 2).await;
        let (leader, _) = leader_and_followers(&cluster);
        // All logs get the entry, and only the next leader commits it.
        leader.inject("rpc_receive_tablet_raft", Action::Fail);
        let write = leader.request(One, "UPDATE k.t SET v = 1 WHERE p = 0");
        tokio::time::timeout(SECOND / 10, write).await.unwrap_err();
        cluster.kill(leader.number).await;
        let members = &cluster.members;
        for member in members {
            member.inject("rpc_receive_tablet_raft", Action::Delay(SECOND / 200));
        }
        // So many that one comes between the election and the first commit, however long the election takes.
        let is_applied = async |number: u32| {
            sleep(number * SECOND / 130).await;
            let update = "UPDATE k.t SET v = 2 WHERE p = 0 IF v = null";
            let rows = answer(&members[number as usize % 2], update).await;
            rows.map(|rows| rows[0][0] == Some(vec![1]))
        };
        let all = join_all((0..400).map(is_applied)).await;
        assert!(all.contains(&Ok(false)), "no leader has answered: {all:?}");
        !all.contains(&Ok(true))
    });
}
