//! Strongly consistent tables, in scenarios that aim at one thing each.

use std::collections::BTreeSet;

use cql_protocol::{ErrorCode, OutgoingParameters};
use cql_types::Consistency::{Any, One, Quorum, Serial};
use messina_tests::tablets::{self, migration};
use node_env::injection::Action;
use node_env::{InjectedBug, InjectedBugs};
use tokio::time::sleep;

use super::super::Member;
use super::injected_bugs::assert_needed;
use super::{Cluster, KEYS, SECOND, TABLE, all_keys, move_tablet, replication, until};
use crate::machine::run;

const SELECT: &str = "SELECT v FROM k.t WHERE p = 0";
const SCAN: &str = "SELECT p FROM k.t";

async fn strong_with(bugs: InjectedBugs, nodes: u8, factor: usize, tablets: usize) -> Cluster {
    let cluster = Cluster::with_bugs(bugs, nodes, factor, "DROP KEYSPACE k").await;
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
fn leader_and_followers(cluster: &Cluster) -> (&Member, Vec<&Member>) {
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
async fn answer(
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
                "BEGIN BATCH DELETE l[0] FROM k.t WHERE p = 0; DELETE FROM k.t WHERE p = 1 APPLY BATCH",
                "use an unlogged batch",
            ),
            (
                "CREATE MATERIALIZED VIEW k.v AS SELECT * FROM k.t WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)",
                "create an index",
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
fn a_node_starts_with_more_shards_and_not_with_fewer() {
    run(1, async {
        let mut cluster = strong(1, 1).await;
        cluster.fill(One).await;
        let shards = "SELECT blobAsInt(0x00000001) FROM system.raft_groups_snapshots WHERE shard = 1 LIMIT 1 ALLOW FILTERING";
        assert_eq!(cluster.node(1).run(One, shards).await, [1]);
        let mut machine = cluster.kill(1).await;
        let error = machine.boot(1).await.err().unwrap().to_string();
        assert!(
            error.contains("k.t keeps Raft state on shard 1") && error.contains("--smp 2"),
            "{error}"
        );
        machine
            .crash(None, node_env::files::Crash::Process, 0)
            .await;
        let node = machine.boot(4).await.unwrap();
        let member = Member {
            number: 1,
            machine,
            node,
        };
        assert_eq!(member.run(Quorum, SCAN).await, all_keys());
        member.insert(One, "k.t", KEYS).await.unwrap();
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
        let unlogged = format!("{:?}", leader.request(One, batch).await.unwrap_err());
        assert!(unlogged.contains("UnloggedBatch"), "{unlogged}");
        followers
            .iter()
            .for_each(|follower| follower.end_injections());
        sleep(3 * SECOND).await;
        assert_eq!(leader.run(Quorum, SELECT).await, [1]);

        cluster.lose(2).await;
        cluster.lose(3).await;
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
        let within = migration(&others[0].state(), 0, others[0].host(), others[0].host());
        let error = others[0]
            .node
            .shared
            .group0
            .move_tablet(within, "move")
            .await
            .unwrap_err();
        assert!(
            error.to_string().contains("does not move within a node"),
            "{error}"
        );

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
                force: true,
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
fn a_former_leader_does_not_report_a_failed_condition() {
    assert_needed(InjectedBug::TrustFormerLeader, async |bugs| {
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
            if futures_util::future::join_all(writes)
                .await
                .iter()
                .any(Result::is_ok)
            {
                break;
            }
        }
        let response = answer(leader, "UPDATE k.t SET v = 3 WHERE p = 0 IF v = 2").await;
        !response.is_ok_and(|rows| rows[0][0] == Some(vec![0]))
    });
}

#[test]
fn a_new_leader_evaluates_no_condition_before_it_has_applied_its_log() {
    assert_needed(InjectedBug::LeadBeforeApplying, async |bugs| {
        let mut cluster = strong_with(bugs, 3, 3, 2).await;
        let (leader, _) = leader_and_followers(&cluster);
        // All logs get the entry, and only the next leader commits it.
        leader.inject("rpc_receive_tablet_raft", Action::Fail);
        let write = leader.request(One, "UPDATE k.t SET v = 1 WHERE p = 0");
        tokio::time::timeout(SECOND / 10, write).await.unwrap_err();
        cluster.kill(leader.number).await;
        let members = &cluster.members;
        // So many that one comes between the election and the first commit.
        let is_refused = async |number: u32| {
            sleep(number * SECOND / 2_000).await;
            let update = "UPDATE k.t SET v = 2 WHERE p = 0 IF v = null";
            let rows = answer(&members[number as usize % 2], update).await;
            !rows.is_ok_and(|rows| rows[0][0] == Some(vec![1]))
        };
        let all = futures_util::future::join_all((0..100).map(is_refused)).await;
        !all.contains(&false)
    });
}
