//! Which replicas a request asks, what they send, and what the client is told when too few answer.

use std::time::Duration;

use cql_protocol::{ErrorCode, ErrorKind, WriteType};
use cql_types::Consistency::{All, EachQuorum, One, Quorum};
use futures_util::future::join_all;
use messina_tests::client::ClientError;
use node_env::files::Crash;
use node_env::injection::Action;
use tokio::time::{Instant, sleep};

use super::{HEAL_TIMEOUT, Member, cluster, isolate};
use crate::machine::{Machine, run};

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY)";
const SELECT: &str = "SELECT p FROM k.t WHERE p = 1";

const SINGLE: [&str; 2] = [
    "CREATE KEYSPACE single WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
    "CREATE TABLE single.t (p int PRIMARY KEY)",
];

#[test]
fn replicas_send_digests_and_rows_only_if_they_differ() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        members[0].set_hints(|hints| hints.window = Duration::ZERO);
        members[2].inject("rpc_receive_write", Action::Fail);
        members[0].insert(Quorum, "k.t", 1).await.unwrap();
        sleep(HEAL_TIMEOUT).await;
        assert_eq!(members[2].keys("k.t").await, [0; 0]);
        assert_eq!(members[2].request(Quorum, SELECT).await.unwrap(), [1]);
        members[2].inject("rpc_send_read", Action::Fail);
        members[2].inject("rpc_send_versions", Action::Fail);
        for level in [Quorum, EachQuorum, All] {
            assert_eq!(members[2].request(level, SELECT).await.unwrap(), [1]);
            assert_eq!(
                members[2]
                    .request(level, "SELECT p FROM k.t")
                    .await
                    .unwrap(),
                [1]
            );
        }
        let counters = members[2].counters();
        assert_eq!(
            (
                counters.digest_mismatches.get(),
                counters.read_repairs.get()
            ),
            (1, 1)
        );
    });
}

#[test]
fn a_read_waits_for_a_slow_replica_as_long_as_its_table_says() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        members[0].insert(All, "k.t", 1).await.unwrap();
        members[0].inject("rpc_send_digest", Action::Delay(Duration::from_secs(1)));
        for (policy, millis) in [
            ("ALWAYS", 0..30),
            ("99p", 50..80),
            ("200ms", 200..230),
            ("NEVER", 1_000..1_030),
        ] {
            members[0]
                .request(
                    One,
                    &format!("ALTER TABLE k.t WITH speculative_retry = '{policy}'"),
                )
                .await
                .unwrap();
            let began = Instant::now();
            assert_eq!(members[0].request(Quorum, SELECT).await.unwrap(), [1]);
            assert!(
                millis.contains(&began.elapsed().as_millis()),
                "{policy}: {:?}",
                began.elapsed()
            );
        }
    });
}

#[test]
fn errors_count_the_replicas_that_have_answered() {
    run(1, async {
        let (network, members) = cluster(1, &[TABLE, SINGLE[0], SINGLE[1]]).await;
        members[2].inject("rpc_receive_digest", Action::Delay(HEAL_TIMEOUT));
        let Err(ClientError::Server(rejection)) = members[0].request(All, SELECT).await else {
            panic!("it is not refused");
        };
        assert_eq!(
            rejection.error.kind,
            ErrorKind::ReadTimeout {
                consistency: All,
                received: 2,
                block_for: 3,
                data_present: true
            }
        );

        // The level is lost before this node has written, and it does write.
        members[0].inject("rpc_send_write", Action::Fail);
        let failed = members[0].insert(Quorum, "k.t", 1).await.unwrap_err();
        assert!(
            failed
                .to_string()
                .contains("may have been applied: 1 of the 2"),
            "{failed}"
        );

        isolate(&network, 1);
        sleep(HEAL_TIMEOUT).await;
        let refused = members[0]
            .request(One, "SELECT p FROM single.t")
            .await
            .unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::Unavailable));
    });
}

/// Drivers take WRITE_FAILURE for final.
#[test]
fn a_replica_that_is_not_reached_is_a_timeout() {
    run(1, async {
        let (_network, mut members) = cluster(1, &[TABLE, SINGLE[0], SINGLE[1]]).await;
        let timed_out = async |member: &Member, level, statement: &str| {
            let Err(ClientError::Server(rejection)) = member.request(level, statement).await else {
                return None;
            };
            match rejection.error.kind {
                ErrorKind::WriteTimeout { write_type, .. } => Some(write_type),
                _ => panic!("{statement}: {rejection:?}"),
            }
        };
        let insert = |table, key| format!("INSERT INTO {table} (p) VALUES ({key});");
        let both = insert("k.t", 1) + &insert("k.t", 2);
        let logged = format!("BEGIN BATCH {both} APPLY BATCH");

        members[0].inject("rpc_send_write", Action::Fail);
        assert_eq!(
            timed_out(&members[0], One, &logged).await,
            Some(WriteType::BatchLog)
        );
        members[0].end_injections();

        // One that says no has failed.
        members[1].inject("rpc_receive_write", Action::Fail);
        let failed = members[0].insert(All, "k.t", 1).await.unwrap_err();
        assert_eq!(failed.code(), Some(ErrorCode::WriteFailure));
        members[1].end_injections();

        // It does not count as down yet.
        let mut gone = members.remove(2);
        gone.machine.crash(Some(gone.node), Crash::Process, 1).await;
        sleep(Duration::from_millis(100)).await;
        for (statement, kind) in [
            (insert("k.t", 1), WriteType::Simple),
            (
                format!("BEGIN UNLOGGED BATCH {both} APPLY BATCH"),
                WriteType::UnloggedBatch,
            ),
            (
                format!(
                    "BEGIN UNLOGGED BATCH {} APPLY BATCH",
                    insert("k.t", 1).repeat(2)
                ),
                WriteType::Simple,
            ),
            (logged, WriteType::Batch),
        ] {
            assert_eq!(timed_out(&members[0], All, &statement).await, Some(kind));
        }
        let mut only_there = 0;
        for key in 0..10 {
            only_there += timed_out(&members[0], One, &insert("single.t", key))
                .await
                .iter()
                .count();
        }
        assert!(only_there > 0);
    });
}

#[test]
fn nodes_that_read_from_each_other_do_not_wait_for_each_others_memory() {
    run(1, async {
        let (_network, members) = cluster(1, &SINGLE).await;
        members[0].insert(One, "single.t", 1).await.unwrap();
        let scans = members
            .iter()
            .cycle()
            .take(90)
            .map(|member| member.keys("single.t"));
        assert!(join_all(scans).await.iter().all(|keys| *keys == [1]));
    });
}

#[test]
fn a_node_without_a_replica_truncates_a_table() {
    run(1, async {
        let (network, members) = cluster(1, &[TABLE]).await;
        members[0].insert(All, "k.t", 1).await.unwrap();
        let late = Member::start(4, Machine::in_network(&network, 4, 1)).await;
        sleep(HEAL_TIMEOUT).await;
        assert_eq!(late.keys("k.t").await, [1]);
        late.request(One, "TRUNCATE k.t").await.unwrap();
        assert_eq!(late.request(All, SELECT).await.unwrap(), [0; 0]);
    });
}

#[test]
fn a_statement_says_how_long_it_may_take() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        for point in ["rpc_receive_write", "rpc_receive_digest"] {
            members[2].inject(point, Action::Delay(HEAL_TIMEOUT));
        }
        for (statement, code) in [
            (
                "INSERT INTO k.t (p) VALUES (1) USING TIMEOUT $",
                ErrorCode::WriteTimeout,
            ),
            (
                "BEGIN UNLOGGED BATCH USING TIMEOUT $ INSERT INTO k.t (p) VALUES (1) APPLY BATCH",
                ErrorCode::WriteTimeout,
            ),
            (
                "SELECT p FROM k.t WHERE p = 1 USING TIMEOUT $",
                ErrorCode::ReadTimeout,
            ),
        ] {
            let with = async |timeout| {
                members[0]
                    .request(All, &statement.replace('$', timeout))
                    .await
            };
            let began = Instant::now();
            assert_eq!(with("100ms").await.unwrap_err().code(), Some(code));
            assert!(
                (99..130).contains(&began.elapsed().as_millis()),
                "{statement}: {:?}",
                began.elapsed()
            );
            with("1m").await.unwrap();
            for wrong in ["1d", "2h", "1500us"] {
                assert_eq!(
                    with(wrong).await.unwrap_err().code(),
                    Some(ErrorCode::Invalid)
                );
            }
        }
    });
}

#[test]
fn a_node_that_stops_counts_as_down_at_once() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        members[2]
            .node
            .shared
            .liveness
            .phase
            .publish(messina::boot::Phase::Stopping);
        sleep(Duration::from_millis(20)).await;
        assert_eq!(
            members[0].insert(All, "k.t", 1).await.unwrap_err().code(),
            Some(ErrorCode::Unavailable)
        );
    });
}

#[test]
fn reads_of_short_rows_do_not_wait_for_each_other() {
    run(1, async {
        let (_network, members) =
            cluster(1, &["CREATE TABLE k.t (p int PRIMARY KEY, v text)"]).await;
        members[0].insert(All, "k.t", 1).await.unwrap();
        members[0]
            .request(
                All,
                &format!(
                    "INSERT INTO k.t (p, v) VALUES (2, '{}')",
                    "v".repeat(20_000)
                ),
            )
            .await
            .unwrap();
        for member in &members {
            assert_eq!(
                member
                    .request(All, "SELECT CAST(ttl(v) AS int), p FROM k.t WHERE p = 2")
                    .await
                    .unwrap(),
                [2]
            );
        }
        members[2].inject("rpc_receive_digest", Action::Delay(Duration::from_secs(3)));
        for rows in join_all((0..100).map(|_| members[0].request(All, SELECT))).await {
            assert_eq!(rows.unwrap(), [1]);
        }
    });
}

#[test]
fn a_quorum_read_of_a_local_row_outlasts_a_slow_or_failing_replica() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        // It has one shard, which has the row. The write opens its connections.
        let reader = &members[1];
        reader.insert(All, "k.t", 1).await.unwrap();
        let slow = |millis| Some(Action::Delay(Duration::from_millis(millis)));
        let prepare = async |policy: &str, digest: Option<Action>, rows: Option<Action>| {
            let alter = format!("ALTER TABLE k.t WITH speculative_retry = '{policy}'");
            members.iter().for_each(Member::end_injections);
            reader.request(One, &alter).await.unwrap();
            for other in [&members[0], &members[2]] {
                for (point, action) in [("rpc_receive_digest", digest), ("rpc_receive_read", rows)]
                {
                    if let Some(action) = action {
                        other.inject(point, action);
                    }
                }
            }
        };
        for (policy, digest, rows, millis) in [
            // The delay counts from the first request.
            ("200ms", slow(1_000), None, 200..230),
            ("50ms", slow(1_000), None, 50..80),
            // That request still counts, and is not repeated.
            ("200ms", slow(300), slow(1_000), 300..330),
            // The third replica stands in at once.
            ("NEVER", Some(Action::Fail), None, 0..30),
        ] {
            prepare(policy, digest, rows).await;
            let began = Instant::now();
            assert_eq!(reader.request(Quorum, SELECT).await.unwrap(), [1]);
            let took = began.elapsed();
            assert!(millis.contains(&took.as_millis()), "{millis:?}: {took:?}");
        }
        for policy in ["200ms", "NEVER"] {
            prepare(policy, slow(3_000), slow(3_000)).await;
            let select = format!("{SELECT} USING TIMEOUT 500ms");
            let Err(ClientError::Server(rejection)) = reader.request(Quorum, &select).await else {
                panic!("{policy}: it does not time out");
            };
            assert_eq!(
                rejection.error.kind,
                ErrorKind::ReadTimeout {
                    consistency: Quorum,
                    received: 1,
                    block_for: 2,
                    data_present: true
                },
                "{policy}"
            );
        }
    });
}

#[test]
fn a_quorum_read_does_not_wait_for_the_disk_of_its_coordinator() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        let reader = &members[1];
        reader.insert(All, "k.t", 2).await.unwrap();
        reader.machine.stall.hold(Duration::from_secs(3));
        reader.insert(Quorum, "k.t", 1).await.unwrap();
        let began = Instant::now();
        assert_eq!(reader.request(Quorum, SELECT).await.unwrap(), [1]);
        assert!(began.elapsed().as_millis() < 100, "{:?}", began.elapsed());
    });
}
