//! Aggregates over token ranges run on all shards, and give what a serial scan gives.

use std::time::Duration;

use bytes::BytesMut;
use cql_protocol::{
    ErrorCode, FrameDecoder, Limits, OutgoingParameters, Peer, RequestEncoder, Response,
    ResultBody, Version,
};
use cql_types::Consistency::{self, All, LocalQuorum, One, Quorum};
use futures_util::future::join_all;
use messina_tests::client::{ClientError, QueryResponse};
use node_env::injection::Action;
use node_env::{Rng as _, SeededRng};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{sleep, timeout};

use super::{HEAL_TIMEOUT, Member, cluster, cluster_of, cluster_with, isolate};
use crate::machine::run;

const SINGLE: &str = "CREATE KEYSPACE s WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1} AND tablets = {'initial': 16}";
const TRIPLE: &str = "CREATE KEYSPACE r WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3} AND tablets = {'initial': 16}";
const STRONG: &str = "CREATE KEYSPACE s WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3} AND tablets = {'initial': 4} AND consistency = 'global'";

const PARTITIONS: u64 = 200;
const ROWS: u64 = 4;

/// The serial scan is that of the same statement with a sum of floats beside it.
const SERIAL: &str = "sum(f)";

fn table(name: &str) -> String {
    format!(
        "CREATE TABLE {name} (p int, c int, s int STATIC, v int, d decimal, n varint, f float, PRIMARY KEY (p, c))"
    )
}

/// Sums of `v` overflow, equal decimals differ in their scale, and some partitions have only a static row.
async fn load(member: &Member, table: &str, seed: u64) {
    let (mut client, mut rng) = (member.node.connect(0).await.unwrap(), SeededRng::new(seed));
    for p in 0..PARTITIONS {
        let mut writes = vec![format!("INSERT INTO {table} (p, s) VALUES ({p}, {p})")];
        for c in (0..ROWS).filter(|_| !p.is_multiple_of(10)) {
            let (v, n, d) = (rng.below(1 << 31), rng.next_u64(), rng.below(3));
            let zeros = "0".repeat(1 + usize::try_from(rng.below(20)).unwrap());
            writes.push(format!(
                "INSERT INTO {table} (p, c, v, d, n) VALUES ({p}, {c}, {v}, {d}.{zeros}, {n})"
            ));
        }
        let batch = format!("BEGIN UNLOGGED BATCH {}; APPLY BATCH", writes.join("; "));
        let parameters = OutgoingParameters::new(Quorum);
        client.query_with(&batch, &parameters).await.unwrap();
    }
    sleep(Duration::from_secs(1)).await;
}

async fn select(
    member: &Member,
    level: Consistency,
    statement: &str,
) -> Result<QueryResponse, ClientError> {
    let parameters = OutgoingParameters {
        page_size: Some(100),
        ..OutgoingParameters::new(level)
    };
    let mut client = member.node.connect(0).await?;
    client.query_with(statement, &parameters).await
}

pub(super) async fn count(
    member: &Member,
    level: Consistency,
    table: &str,
) -> Result<u64, ClientError> {
    let response = select(member, level, &format!("SELECT count(*) FROM {table}")).await?;
    let cell = response.cells()[0][0].clone().unwrap();
    Ok(u64::from_be_bytes(cell.try_into().unwrap()))
}

/// A partition with only a static row counts as one row.
const fn loaded_rows() -> u64 {
    PARTITIONS / 10 * (9 * ROWS + 1)
}

pub(super) fn served(members: &[Member]) -> Vec<u64> {
    let served = |member: &Member| member.counters().ranges_aggregated.get();
    members.iter().map(served).collect()
}

pub(super) fn delay_requests(members: &[Member], delay: Duration) {
    for member in members {
        member.inject("rpc_receive_aggregate", Action::Delay(delay));
    }
}

pub(super) fn delayed_requests(members: &[Member]) -> u64 {
    let delayed = |member: &Member| {
        let injections = &member.node.shared.env.injections;
        injections.state("rpc_receive_aggregate").unwrap().hits
    };
    members.iter().map(delayed).sum()
}

async fn compare_with_serial_scan(members: &[Member], level: Consistency, table: &str) {
    for (selection, rest) in [
        ("count(*), count(v), count(s), sum(v), avg(v)", ""),
        ("min(d), max(d), sum(n), avg(n), sum(s)", "LIMIT 1"),
        ("p, c, v, max(writetime(v)), min(c), max(p)", ""),
        (
            "sum(CAST(v AS bigint)), avg(CAST(v AS smallint)), sum(CAST(p AS varint)), max(CAST(c AS double))",
            "",
        ),
        ("CAST(sum(CAST(s AS bigint)) AS double) / count(s)", ""),
        (
            "count(*), min(d), sum(v) + 1",
            "WHERE c > 1 ALLOW FILTERING",
        ),
        ("count(*), max(v)", "WHERE v > 500000000 ALLOW FILTERING"),
        (
            "count(*), max(d)",
            "WHERE token(p) > -7000000000000000000 AND token(p) < 5000000000000000000",
        ),
    ] {
        let before = served(members);
        let statement = format!("SELECT {selection}, {SERIAL} FROM {table} {rest}");
        let mut expected = select(&members[0], level, &statement)
            .await
            .unwrap()
            .cells();
        expected[0].pop();
        assert_eq!(served(members), before, "{statement}");
        let statement = format!("SELECT {selection} FROM {table} {rest}");
        let found = select(&members[0], level, &statement).await.unwrap();
        assert_eq!(found.cells(), expected, "{statement}");
        assert_ne!(served(members), before, "{statement}");
    }
}

#[test]
fn all_nodes_take_part_and_the_results_are_those_of_a_serial_scan() {
    for seed in 0..3 {
        run(seed, async move {
            let (single, triple) = (table("s.t"), table("r.t"));
            let definitions = [SINGLE, TRIPLE, single.as_str(), triple.as_str()];
            let (_network, members) = cluster(seed, &definitions).await;
            for (table, level) in [("s.t", One), ("r.t", LocalQuorum)] {
                load(&members[0], table, seed).await;
                compare_with_serial_scan(&members, level, table).await;
                let before = served(&members);
                assert_eq!(
                    count(&members[1], level, table).await.unwrap(),
                    loaded_rows()
                );
                let after = served(&members);
                assert!(after.iter().zip(&before).all(|(new, old)| new > old));
            }
        });
    }
}

#[test]
fn a_single_node_uses_its_shards_but_not_for_one_page() {
    run(1, async {
        let (_network, members) = cluster_of(1, 1, &[SINGLE, &table("s.t")]).await;
        assert_eq!(count(&members[0], One, "s.t").await.unwrap(), 0);
        assert_eq!(served(&members), [0]);
        load(&members[0], "s.t", 1).await;
        compare_with_serial_scan(&members, One, "s.t").await;
    });
}

#[test]
fn a_strongly_consistent_table_is_aggregated_in_parallel() {
    run(1, async {
        let (_network, members) = cluster(1, &[STRONG, &table("s.t")]).await;
        load(&members[0], "s.t", 1).await;
        compare_with_serial_scan(&members, Quorum, "s.t").await;
    });
}

/// One partition is longer than the pages of one request.
#[test]
fn a_range_is_resumed_within_a_partition() {
    run(1, async {
        let (_network, members) = cluster(1, &[SINGLE, &table("s.t")]).await;
        for hundred in 0..40 {
            let insert = |c| format!("INSERT INTO s.t (p, c) VALUES (1, {})", hundred * 100 + c);
            let writes = Vec::from_iter((0..100).map(insert)).join("; ");
            let batch = format!("BEGIN UNLOGGED BATCH {writes}; APPLY BATCH");
            members[0].request(One, &batch).await.unwrap();
        }
        for member in &members {
            assert_eq!(count(member, One, "s.t").await.unwrap(), 4_000);
        }
        assert!(served(&members).iter().sum::<u64>() >= 9);
    });
}

#[test]
fn the_coordinator_reads_the_ranges_that_replicas_refuse() {
    run(1, async {
        let (_network, members) = cluster(1, &[SINGLE, &table("s.t")]).await;
        load(&members[0], "s.t", 1).await;
        for member in &members[1..] {
            member.inject("rpc_receive_aggregate", Action::Fail);
        }
        compare_with_serial_scan(&members, One, "s.t").await;
        assert_eq!(served(&members[1..]), [0, 0]);
    });
}

#[test]
fn a_tablet_moves_and_the_table_changes_while_requests_wait() {
    run(1, async {
        let (_network, members) = cluster(1, &[&table("k.t")]).await;
        load(&members[0], "k.t", 1).await;
        let delay = Duration::from_secs(2);
        members[2].inject("rpc_receive_aggregate", Action::Delay(delay));
        let changes = async {
            sleep(delay / 4).await;
            let (token, shard) = {
                let state = members[2].node.shared.published.load();
                let id = state.schema.table("k", "t").unwrap().id;
                let tablet = state.tablets.get(id).unwrap().tablets().last().unwrap();
                let shard = tablet.shard_on(state.local.host_id, 2).unwrap();
                (tablet.last_token, shard.0)
            };
            let moved = members[2].node.move_tablet(token, shard, 1 - shard).await;
            moved.unwrap();
            let alter = "ALTER TABLE k.t DROP d";
            members[1].request(One, alter).await.unwrap();
        };
        let (found, ()) = tokio::join!(count(&members[0], Quorum, "k.t"), changes);
        assert_eq!(found.unwrap(), loaded_rows());
        assert_ne!(served(&members), [0, 0, 0]);
    });
}

#[test]
fn a_lost_node_fails_only_the_levels_that_need_it() {
    run(1, async {
        let (network, members) = cluster(1, &[&table("k.t")]).await;
        load(&members[0], "k.t", 1).await;
        isolate(&network, 3);
        // The first count begins before the node is marked down.
        for _ in 0..2 {
            let found = count(&members[0], Quorum, "k.t").await;
            assert_eq!(found.unwrap(), loaded_rows());
            sleep(HEAL_TIMEOUT).await;
        }
        let refused = count(&members[0], All, "k.t").await.unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::Unavailable), "{refused}");
    });
}

/// The tombstones lie behind the first page, and no tablet has enough of them for a warning.
#[test]
fn tombstones_draw_the_warning_of_a_serial_scan() {
    run(1, async {
        let definitions = [SINGLE, "CREATE TABLE s.t (p int PRIMARY KEY, f float)"];
        let (_network, members) = cluster_with(3, 1, &definitions, |_, machine| {
            machine.options.query.limits.tombstone_warn = 150;
        })
        .await;
        let member = &members[0];
        for p in 0..500 {
            member.insert(One, "s.t", p).await.unwrap();
        }
        let mut client = member.node.connect(0).await.unwrap();
        let keys = client.query("SELECT p FROM s.t").await.unwrap().cells();
        for row in &keys[200..] {
            let p = i32::from_be_bytes(row[0].clone().unwrap().try_into().unwrap());
            let delete = format!("DELETE FROM s.t WHERE p = {p}");
            client.query(&delete).await.unwrap();
        }
        let serial = format!("SELECT count(*), {SERIAL} FROM s.t");
        let expected = select(member, One, &serial).await.unwrap();
        let found = select(member, One, "SELECT count(*) FROM s.t")
            .await
            .unwrap();
        assert_eq!(expected.warnings.len(), 1);
        assert_eq!(found.warnings, expected.warnings);
        assert_eq!(found.cells()[0][0], expected.cells()[0][0]);
        assert_ne!(served(&members), [0, 0, 0]);
    });
}

#[test]
fn explain_analyze_shows_the_ranges() {
    run(1, async {
        let (_network, members) = cluster(1, &[SINGLE, &table("s.t")]).await;
        load(&members[0], "s.t", 1).await;
        let explain = "EXPLAIN ANALYZE SELECT count(*) FROM s.t";
        let response = select(&members[0], One, explain).await.unwrap();
        let cells = response.cells().into_iter().flatten().flatten();
        let text = String::from_utf8_lossy(&Vec::from_iter(cells.flatten())).into_owned();
        assert!(text.contains("token ranges in parallel"), "{text}");
    });
}

#[test]
fn requests_are_cancelled_when_their_client_leaves() {
    run(1, async {
        let (_network, members) = cluster(1, &[SINGLE, &table("s.t")]).await;
        load(&members[0], "s.t", 1).await;
        let delay = Duration::from_secs(2);
        delay_requests(&members[1..], delay);
        let counting = timeout(delay / 2, count(&members[0], One, "s.t"));
        assert!(counting.await.is_err());
        sleep(5 * delay).await;
        assert!(delayed_requests(&members[1..]) > 0);
        assert_eq!(served(&members[1..]), [0, 0]);
    });
}

/// The cluster has five shards, of which three are on other nodes.
#[test]
fn the_statements_of_a_shard_share_its_requests() {
    run(1, async {
        let (_network, members) = cluster(1, &[SINGLE, &table("s.t")]).await;
        load(&members[0], "s.t", 1).await;
        let delay = Duration::from_secs(2);
        delay_requests(&members[1..], delay);
        let counts = join_all((0..30).map(|_| count(&members[0], One, "s.t")));
        let (counts, in_flight) = tokio::join!(counts, async {
            sleep(delay / 2).await;
            delayed_requests(&members[1..])
        });
        assert!((7..=40).contains(&in_flight), "{in_flight}");
        for found in counts {
            assert_eq!(found.unwrap(), loaded_rows());
        }
    });
}

fn delay_reads(member: &Member, delay: Duration) {
    for point in ["rpc_receive_read", "rpc_receive_digest"] {
        member.inject(point, Action::Delay(delay));
    }
}

/// The requests for the only shard of the second node begin together, and then wait for another replica.
#[test]
fn the_aggregates_of_a_connection_share_its_read_memory_on_a_replica() {
    const COUNTS: i16 = 20;
    run(1, async {
        let (_network, members) = cluster(1, &[TRIPLE, &table("r.t")]).await;
        load(&members[0], "r.t", 1).await;
        let encoder = RequestEncoder {
            version: Version::V4,
            compression: None,
        };
        let parameters = OutgoingParameters {
            page_size: Some(100),
            ..OutgoingParameters::new(Quorum)
        };
        let mut requests = BytesMut::new();
        encoder.startup(&mut requests, 0, &[("CQL_VERSION", "3.0.0")]);
        for stream in 1..=COUNTS {
            encoder.query(
                &mut requests,
                stream,
                "SELECT count(*) FROM r.t",
                &parameters,
            );
        }
        let delay = Duration::from_secs(2);
        delay_requests(&members[1..2], delay);
        let mut connection = members[0].node.pipe(0, 1 << 20);
        connection.write_all(&requests).await.unwrap();
        sleep(delay * 3 / 4).await;
        delay_reads(&members[0], delay);
        delay_reads(&members[2], delay);
        sleep(delay * 3 / 4).await;
        let executor = &members[1].node.shards[0].service.executor;
        let memory = executor.coordinator().read_memory();
        let used = memory.used_bytes();
        assert!((1..=memory.limit_bytes() / 4).contains(&used), "{used}");

        members.iter().for_each(Member::end_injections);
        let mut decoder = FrameDecoder::new(Peer::Server, Limits::default());
        let (mut responses, mut answered) = (BytesMut::with_capacity(1 << 20), 0);
        while answered < COUNTS {
            let Some(frame) = decoder.decode(&mut responses).unwrap() else {
                assert_ne!(connection.read_buf(&mut responses).await.unwrap(), 0);
                continue;
            };
            match Response::decode(&frame).unwrap().1 {
                Response::Result(ResultBody::Rows(_)) => answered += 1,
                Response::Ready => {}
                other => panic!("{other:?}"),
            }
        }
    });
}

#[test]
fn the_coordinator_does_not_wait_out_the_timeout_of_a_node_that_hangs() {
    run(1, async {
        let (_network, members) = cluster(1, &[SINGLE, &table("s.t")]).await;
        load(&members[0], "s.t", 1).await;
        delay_requests(&members[1..2], Duration::from_secs(60));
        let counting = timeout(Duration::from_secs(5), count(&members[0], One, "s.t"));
        assert_eq!(counting.await.unwrap().unwrap(), loaded_rows());
        // Its only shard has got two ranges, and no further one.
        assert!((1..=2).contains(&delayed_requests(&members[1..2])));
    });
}

/// The reads hang only from the end of the first page until shortly before the coordinator's own page times out.
#[test]
fn a_serial_scan_takes_over_if_a_page_times_out() {
    run(1, async {
        let (_network, members) = cluster(1, &[SINGLE, &table("s.t")]).await;
        load(&members[0], "s.t", 1).await;
        let forever = Duration::from_secs(60);
        delay_requests(&members[1..2], forever);
        let hanging = async {
            sleep(Duration::from_secs(1)).await;
            delay_reads(&members[1], forever);
            sleep(Duration::from_secs(11)).await;
            members[1].end_injections();
        };
        let (found, ()) = tokio::join!(count(&members[0], One, "s.t"), hanging);
        assert_eq!(found.unwrap(), loaded_rows());
    });
}

#[test]
fn an_aggregate_finishes_beside_a_node_that_is_a_second_late() {
    run(1, async {
        let (_network, members) = cluster(1, &[TRIPLE, &table("r.t")]).await;
        load(&members[0], "r.t", 1).await;
        let delay = Duration::from_secs(1);
        delay_requests(&members[2..], delay);
        delay_reads(&members[2], delay);
        for level in [One, Quorum, All] {
            let found = count(&members[0], level, "r.t").await;
            assert_eq!(found.unwrap(), loaded_rows());
        }
    });
}

#[test]
fn explain_says_what_runs_in_parallel() {
    run(1, async {
        let (_network, members) = cluster(1, &[SINGLE, &table("s.t")]).await;
        let keys = Vec::from_iter((0..20).map(|p: i32| p.to_string())).join(", ");
        let by_keys = format!("count(*) FROM s.t WHERE p IN ({keys})");
        for (rest, expected) in [
            ("count(*) FROM s.t", Some("after the first page")),
            ("sum(f) FROM s.t", Some("several token ranges")),
            (
                "sum(CAST(v AS bigint)) FROM s.t",
                Some("after the first page"),
            ),
            (
                "avg(CAST(v AS double)) FROM s.t",
                Some("several token ranges"),
            ),
            (
                "sum(CAST(n AS bigint)) FROM s.t",
                Some("several token ranges"),
            ),
            ("p FROM s.t", Some("several token ranges")),
            (by_keys.as_str(), Some("several partitions")),
            ("count(*) FROM s.t WHERE p = 1", None),
            ("p FROM s.t WHERE token(p) > 1 AND token(p) < 9", None),
        ] {
            let explain = format!("EXPLAIN SELECT {rest}");
            let response = select(&members[0], One, &explain).await.unwrap();
            let cells = response.cells().into_iter().flatten().flatten();
            let text = String::from_utf8(Vec::from_iter(cells.flatten())).unwrap();
            let row = format!("parallel: {}", expected.unwrap_or(""));
            assert_eq!(text.contains(&row), expected.is_some(), "{text}");
        }
    });
}

#[test]
fn a_late_node_still_counts_if_it_refuses_the_coordinators_reads() {
    run(1, async {
        let (_network, members) = cluster(1, &[SINGLE, &table("s.t")]).await;
        load(&members[0], "s.t", 1).await;
        delay_requests(&members[1..2], Duration::from_secs(5));
        let refusing = async {
            sleep(Duration::from_secs(1)).await;
            members[1].inject("rpc_receive_read", Action::Fail);
        };
        let (found, ()) = tokio::join!(count(&members[0], One, "s.t"), refusing);
        assert_eq!(found.unwrap(), loaded_rows());
    });
}

/// The requests for the second shard wait for memory until they are late.
#[test]
fn a_busy_node_does_not_read_its_own_ranges_twice() {
    run(1, async {
        let (_network, members) = cluster_of(1, 1, &[SINGLE, &table("s.t")]).await;
        load(&members[0], "s.t", 1).await;
        let executor = &members[0].node.shards[1].service.executor;
        let memory = executor.coordinator().read_memory();
        let all = memory.try_acquire(memory.limit_bytes() - memory.used_bytes());
        assert!(all.is_some());
        let releasing = async move {
            sleep(Duration::from_secs(4)).await;
            drop(all);
        };
        let explain = "EXPLAIN ANALYZE SELECT count(*) FROM s.t";
        let (response, ()) = tokio::join!(select(&members[0], One, explain), releasing);
        let cells = response.unwrap().cells().into_iter().flatten().flatten();
        let text = String::from_utf8(Vec::from_iter(cells.flatten())).unwrap();
        assert!(text.contains("token ranges in parallel"), "{text}");
        assert!(!text.contains("Reading a token range from this"), "{text}");
    });
}
