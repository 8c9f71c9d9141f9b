//! Long reads: what a page gives, who waits for it, and what memory it takes.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use bytes::BytesMut;
use cql_protocol::{
    Consistency, ErrorCode, FrameDecoder, Limits, OutgoingParameters, Peer, RequestEncoder,
    Response, ResultBody, Version,
};
use messina_tests::client::QueryResponse;
use node_env::Deadline;
use node_query::QueryLimits;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::sleep;

use crate::machine::{Client, Machine, Node, run};

async fn boot(machine: &mut Machine) -> (Node, Client) {
    let node = machine.boot(1).await.unwrap();
    let mut client = node.connect(0).await.unwrap();
    for statement in [
        "CREATE KEYSPACE ks WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        "CREATE TABLE ks.t (pk int, ck int, v int, PRIMARY KEY (pk, ck))",
    ] {
        client.query(statement).await.unwrap();
    }
    (node, client)
}

/// Runs statements, many at a time.
async fn write(client: &mut Client, statements: impl Iterator<Item = String>) {
    let mut statements = statements.peekable();
    while statements.peek().is_some() {
        let some: Vec<String> = statements.by_ref().take(100).collect();
        let batch = format!("BEGIN UNLOGGED BATCH {}; APPLY BATCH", some.join("; "));
        client.query(&batch).await.unwrap();
    }
}

fn insert(ck: i32) -> String {
    format!("INSERT INTO ks.t (pk, ck, v) VALUES (1, {ck}, 7)")
}

fn paged(rows: i32) -> OutgoingParameters<'static> {
    OutgoingParameters {
        page_size: Some(rows),
        ..OutgoingParameters::new(Consistency::One)
    }
}

fn count(response: &QueryResponse) -> i64 {
    let cell = response.cells()[0][0].clone().unwrap();
    i64::from_be_bytes(cell.try_into().unwrap())
}

/// Cassandra counts dead cells, and not the deletion that is written before every whole collection.
#[test]
fn collections_that_were_only_written_are_no_tombstones() {
    run(1, async {
        let mut machine = Machine::new(1);
        machine.options.query.limits = QueryLimits {
            tombstone_warn: 100,
            tombstone_fail: 200,
            ..QueryLimits::default()
        };
        let (node, mut client) = boot(&mut machine).await;
        let table = "CREATE TABLE ks.c (id int PRIMARY KEY, n int, s set<int>, m map<int, int>)";
        client.query(table).await.unwrap();
        let insert = |id| format!("INSERT INTO ks.c (id, s, m) VALUES ({id}, {{1}}, {{1: 2}})");
        write(&mut client, (0..300).map(insert)).await;
        for statement in [
            "SELECT id FROM ks.c",
            "SELECT count(*) FROM ks.c",
            "SELECT id FROM ks.c WHERE n = 5 ALLOW FILTERING",
        ] {
            let response = client.query(statement).await.unwrap();
            let text = response.warnings.join("");
            assert!(!text.contains("tombstone"), "{text}");
        }
        // Neither are the elements that an overwritten collection leaves in memory, however large its row is.
        for step in 0..8 {
            let elements: Vec<String> =
                (0..1_000).map(|n| (step * 1_000 + n).to_string()).collect();
            let grow = format!(
                "UPDATE ks.c SET s = s + {{{}}} WHERE id = 1",
                elements.join(", ")
            );
            client.query(&grow).await.unwrap();
        }
        let overwrite = "UPDATE ks.c SET s = {7} WHERE id = 1";
        client.query(overwrite).await.unwrap();
        let read = "SELECT s, m FROM ks.c WHERE id = 1";
        let response = client.query(read).await.unwrap();
        assert_eq!((response.cells().len(), response.warnings.len()), (1, 0));
        // A null for each of 300 rows: too many for one page, and an aggregate has the pages that its client asks for.
        let null = |id| format!("INSERT INTO ks.c (id, n) VALUES ({id}, null)");
        write(&mut client, (0..300).map(null)).await;
        let total = "SELECT count(*) FROM ks.c";
        let refused = client.query(total).await.unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::ReadFailure), "{refused}");
        let response = client.query_with(total, &paged(150)).await.unwrap();
        assert_eq!(count(&response), 300);
        drop(client);
        node.stop().await;
    });
}

#[test]
fn rows_behind_tombstones_come_with_the_first_page() {
    run(1, async {
        let mut machine = Machine::new(1);
        machine.options.query.limits = QueryLimits {
            tombstone_warn: 100,
            tombstone_fail: 1_000,
            ..QueryLimits::default()
        };
        let (node, mut client) = boot(&mut machine).await;
        let delete = |ck| format!("DELETE FROM ks.t WHERE pk = 1 AND ck = {ck}");
        write(&mut client, (0..900).map(delete)).await;
        write(&mut client, [insert(5_000)].into_iter()).await;
        let partition = "SELECT ck FROM ks.t WHERE pk = 1";
        let total = "SELECT count(*) FROM ks.t WHERE pk = 1";

        let first = format!("{partition} LIMIT 1");
        let response = client.query_with(&first, &paged(10)).await.unwrap();
        assert_eq!(response.cells().len(), 1);
        assert_eq!(response.warnings.len(), 1, "{:?}", response.warnings);
        let response = client.query_with(total, &paged(10)).await.unwrap();
        assert_eq!((count(&response), response.warnings.len()), (1, 1));

        // Too many are an error, with pages or without.
        write(&mut client, (900..1_100).map(delete)).await;
        for statement in [partition, total, "SELECT ck FROM ks.t"] {
            for parameters in [paged(10), OutgoingParameters::new(Consistency::One)] {
                let refused = client.query_with(statement, &parameters).await.unwrap_err();
                assert_eq!(refused.code(), Some(ErrorCode::ReadFailure), "{refused}");
            }
        }
        let row = format!("{partition} AND ck = 5000");
        let response = client.query_with(&row, &paged(10)).await.unwrap();
        assert_eq!((response.cells().len(), response.warnings.len()), (1, 0));

        // What a deletion of the partition shadows is no tombstone.
        client.query("DELETE FROM ks.t WHERE pk = 1").await.unwrap();
        write(&mut client, [insert(7)].into_iter()).await;
        let response = client.query(partition).await.unwrap();
        assert_eq!((response.cells().len(), response.warnings.len()), (1, 0));
        drop(client);
        node.stop().await;
    });
}

#[test]
fn nobody_waits_for_a_long_read() {
    const ROWS: i32 = 1_000;
    run(2, async {
        let mut machine = Machine::new(2);
        let (node, mut client) = boot(&mut machine).await;
        let range = |n: i32| {
            let (from, to) = (n * 2, n * 2 + 1);
            format!("DELETE FROM ks.t WHERE pk = 1 AND ck >= {from} AND ck < {to}")
        };
        write(&mut client, (0..ROWS).map(range)).await;
        write(&mut client, (0..ROWS).map(|n| insert(n * 2 + 1))).await;
        for flushed in [false, true] {
            if flushed {
                node.shards[0].replica.store().flush().await.unwrap();
            }
            for statement in [
                "SELECT count(*) FROM ks.t WHERE pk = 1",
                "SELECT sum(v) FROM ks.t",
                "SELECT ck FROM ks.t WHERE pk = 1 ORDER BY ck DESC",
                "SELECT ck FROM ks.t WHERE v = 8 ALLOW FILTERING",
            ] {
                let mut other = node.connect(0).await.unwrap();
                let done = RefCell::new(Vec::new());
                let long = async {
                    client.query(statement).await.unwrap();
                    done.borrow_mut().push("long");
                };
                let short = async {
                    other.options().await.unwrap();
                    done.borrow_mut().push("short");
                };
                tokio::join!(long, short);
                assert_eq!(done.into_inner(), ["short", "long"], "{statement}");
            }
        }
        drop(client);
        node.stop().await;
    });
}

/// Most of these reads begin with a small permit, because they arrive together.
#[test]
fn pages_do_not_depend_on_the_first_permit() {
    run(5, async {
        let mut machine = Machine::new(5);
        let (node, mut client) = boot(&mut machine).await;
        write(&mut client, (0..3_000).map(insert)).await;
        let mut readers = Vec::new();
        for _ in 0..20 {
            readers.push(node.connect(0).await.unwrap());
        }
        for select in ["SELECT * FROM ks.t", "SELECT * FROM ks.t WHERE pk = 1"] {
            let alone = client.query(select).await.unwrap();
            let reads = readers.iter_mut().map(|reader| reader.query(select));
            for response in futures_util::future::join_all(reads).await {
                assert_eq!(response.unwrap().cells(), alone.cells());
            }
        }
        drop((client, readers));
        node.stop().await;
    });
}

#[test]
fn a_scan_of_single_rows_that_outgrows_its_permit_reads_each_once() {
    run(5, async {
        let mut machine = Machine::new(5);
        let (node, mut client) = boot(&mut machine).await;
        let table = "CREATE TABLE ks.v (pk int PRIMARY KEY, v int)";
        client.query(table).await.unwrap();
        let insert = |pk| format!("INSERT INTO ks.v (pk, v) VALUES ({pk}, 7)");
        write(&mut client, (0..1_000).map(insert)).await;
        let alone = client.query("SELECT * FROM ks.v").await.unwrap();

        // Beside these, a read begins with a small permit.
        let memory = node.shards[0].service.executor.coordinator().read_memory();
        let mut pages = Vec::new();
        for _ in 0..3 {
            let deadline = Deadline::after(Duration::from_secs(1));
            pages.push(memory.acquire(u64::MAX, deadline).await.unwrap());
        }
        let visited = || node.shards[0].replica.store().counters().rows_visited.get();
        let before = visited();
        let response = client.query("SELECT * FROM ks.v").await.unwrap();
        assert_eq!(response.cells(), alone.cells());
        assert!((1_000..1_100).contains(&(visited() - before)));
        drop((client, pages));
        node.stop().await;
    });
}

#[test]
fn a_thousand_scans_share_the_memory_of_reads() {
    const SCANS: i16 = 1_000;
    const ROWS: i32 = 200;
    run(3, async {
        let mut machine = Machine::new(3);
        let (node, mut client) = boot(&mut machine).await;
        write(&mut client, (0..ROWS).map(insert)).await;
        let encoder = RequestEncoder {
            version: Version::V4,
            compression: None,
        };
        let mut requests = BytesMut::new();
        encoder.startup(&mut requests, 0, &[("CQL_VERSION", "3.0.0")]);
        for stream in 0..SCANS {
            encoder.query(&mut requests, stream, "SELECT * FROM ks.t", &paged(5_000));
        }
        let mut connection = node.pipe(0, 1 << 20);
        connection.write_all(&requests).await.unwrap();
        let mut decoder = FrameDecoder::new(Peer::Server, Limits::default());
        let mut responses = BytesMut::with_capacity(1 << 20);
        let mut whole = 0;
        while whole < SCANS {
            let Some(frame) = decoder.decode(&mut responses).unwrap() else {
                connection.read_buf(&mut responses).await.unwrap();
                continue;
            };
            match Response::decode(&frame).unwrap().1 {
                Response::Result(ResultBody::Rows(rows)) => {
                    assert_eq!(rows.count, ROWS as usize);
                    whole += 1;
                }
                Response::Ready => {}
                other => panic!("{other:?}"),
            }
        }
        let memory = node.shards[0].service.executor.coordinator().read_memory();
        // They are of one connection, so most of them had to wait.
        assert!((1..=memory.limit_bytes() / 4).contains(&memory.peak_bytes()));
        drop((client, connection));
        node.stop().await;
    });
}

#[test]
fn a_response_that_its_client_does_not_take_holds_no_read_memory() {
    const ROWS: i32 = 1_000;
    run(4, async {
        let mut machine = Machine::new(4);
        let (node, mut client) = boot(&mut machine).await;
        write(&mut client, (0..ROWS).map(insert)).await;
        let memory = node.shards[0].service.executor.coordinator().read_memory();
        let encoder = RequestEncoder {
            version: Version::V4,
            compression: None,
        };
        let mut requests = BytesMut::new();
        encoder.startup(&mut requests, 0, &[("CQL_VERSION", "3.0.0")]);
        encoder.query(&mut requests, 1, "SELECT * FROM ks.t", &paged(5_000));
        let mut connection = node.pipe(0, 1 << 10);
        connection.write_all(&requests).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        assert_eq!(memory.used_bytes(), 0);
        // The connection answers for it instead.
        let connected = &node.shared.clients.connected[0];
        let held = || -> u64 { connected.iter().map(|it| it.memory()).sum() };
        assert!((10_000..100_000).contains(&held()), "{} bytes", held());
        // A client that reads nothing is disconnected.
        sleep(Duration::from_secs(30)).await;
        assert_eq!(held(), 0);
        drop(client);
        node.stop().await;
    });
}

#[test]
fn generated_ids_ascend_in_a_batch_and_differ_in_all_parts_of_a_page() {
    run(1, async {
        let mut machine = Machine::new(1);
        let node = machine.boot(2).await.unwrap();
        let mut client = node.connect(0).await.unwrap();
        let keyspace = "CREATE KEYSPACE ks WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}";
        client.query(keyspace).await.unwrap();
        let table = "CREATE TABLE ks.t (pk int, id timeuuid, v int, PRIMARY KEY (pk, id))";
        client.query(table).await.unwrap();
        let event = |pk, v| format!("INSERT INTO ks.t (pk, id, v) VALUES ({pk}, now(), {v})");
        write(&mut client, (0..100).map(|v| event(0, v))).await;
        let events = client
            .query("SELECT v FROM ks.t WHERE pk = 0")
            .await
            .unwrap()
            .cells();
        assert!(events.len() == 100 && events.is_sorted());

        // Each shard gives a part.
        write(&mut client, (1..=20).map(|pk| event(pk, 0))).await;
        let ids = client
            .query("SELECT uuid() FROM ks.t")
            .await
            .unwrap()
            .cells();
        assert_eq!(BTreeSet::from_iter(ids).len(), 120);
    });
}

#[test]
fn the_first_groups_cost_about_their_rows() {
    run(1, async {
        let mut machine = Machine::new(1);
        let (node, mut client) = boot(&mut machine).await;
        let table = "CREATE TABLE ks.g (pk int, a int, b int, PRIMARY KEY (pk, a, b))";
        client.query(table).await.unwrap();
        // Ten groups have 10 rows each, and the next ones 1,000.
        let group = |b: i32| {
            if b < 100 {
                b / 10
            } else {
                10 + (b - 100) / 1_000
            }
        };
        let insert = |b| format!("INSERT INTO ks.g (pk, a, b) VALUES (1, {}, {b})", group(b));
        write(&mut client, (0..6_100).map(insert)).await;
        let visited = &node.shards[0].replica.store().counters().rows_visited;
        for (limit, rows_max) in [(4, 1_000), (11, 20_000), (16, 20_000)] {
            let before = visited.get();
            let select = format!("SELECT count(*) FROM ks.g WHERE pk = 1 GROUP BY a LIMIT {limit}");
            let response = client.query_with(&select, &paged(5_000)).await.unwrap();
            let rows = |group| if group < 10 { 10_i64 } else { 1_000 };
            let counts = (0..limit).map(|group| vec![Some(rows(group).to_be_bytes().to_vec())]);
            assert_eq!(response.cells(), Vec::from_iter(counts));
            let cost = visited.get() - before;
            assert!(cost < rows_max, "{cost} rows for {limit} groups");
        }
    });
}
