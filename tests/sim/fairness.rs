//! Fairness: a busy connection does not starve the others on its shard.

use std::cell::Cell;
use std::time::Duration;

use bytes::BytesMut;
use cql_protocol::{
    BatchKind, Consistency, FrameDecoder, Limits, OutgoingBatch, OutgoingBatchStatement,
    OutgoingParameters, OutgoingValues, Peer, RequestEncoder, StatementSource, Version,
};
use cql_types::Bound;
use messina_tests::client::{Connection, one};
use node_storage::{LogOptions, SyncMode};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::machine::{Client, Machine, Node, run};

/// Requests that arrive at once.
const FLOOD: usize = 1_000;

/// Requests that a connection executes before it gives way.
const TURN: usize = 64;

/// How many of a flood of requests are answered before a request of another connection is.
async fn answered_meanwhile(flood: &[u8]) -> usize {
    let mut machine = Machine::new(1);
    let node = machine.boot(1).await.unwrap();
    let mut modest = node.connect(0).await.unwrap();
    let mut flooding = node.pipe(0, flood.len().max(1 << 20));
    flooding.write_all(flood).await.unwrap();
    modest.options().await.unwrap();

    let mut responses = BytesMut::with_capacity(1 << 20);
    flooding.read_buf(&mut responses).await.unwrap();
    let answered = frames(&mut responses);
    drop(flooding);
    node.stop().await;
    answered
}

/// How many whole frames there are.
fn frames(responses: &mut BytesMut) -> usize {
    let mut decoder = FrameDecoder::new(Peer::Server, Limits::default());
    std::iter::from_fn(|| decoder.decode(responses).unwrap()).count()
}

fn flood(of: impl Fn(&RequestEncoder, &mut BytesMut)) -> BytesMut {
    let encoder = RequestEncoder {
        version: Version::V4,
        compression: None,
    };
    let mut flood = BytesMut::new();
    for _ in 0..FLOOD {
        of(&encoder, &mut flood);
    }
    flood
}

#[test]
fn a_flood_of_requests_does_not_keep_others_waiting() {
    run(1, async {
        let flood = flood(|encoder, out| encoder.options(out, 0));
        let answered = answered_meanwhile(&flood).await;
        assert!((1..=TURN).contains(&answered), "{answered} of {FLOOD}");
    });
}

#[test]
fn a_flood_of_large_requests_does_not_either() {
    run(1, async {
        // A few of them fill what is read at once, so that one could go on reading and answering without an end.
        let long = "x".repeat(8 << 10);
        let flood = flood(|encoder, out| encoder.startup(out, 0, &[("CQL_VERSION", &long)]));
        let answered = answered_meanwhile(&flood).await;
        assert!((1..=TURN).contains(&answered), "{answered} of {FLOOD}");
    });
}

#[test]
fn a_flood_of_requests_does_not_keep_the_reads_of_its_connection_waiting() {
    run(1, async {
        let mut machine = Machine::new(1);
        let (node, _) = boot_with_table(&mut machine, "pk int, ck int, PRIMARY KEY (pk, ck)").await;
        let encoder = RequestEncoder {
            version: Version::V4,
            compression: None,
        };
        let mut requests = BytesMut::new();
        encoder.startup(&mut requests, 0, &[("CQL_VERSION", "3.0.0")]);
        encoder.query(&mut requests, 7, "SELECT * FROM ks.t", &one());
        requests.extend_from_slice(&flood(|encoder, out| encoder.options(out, 0)));
        let mut connection = node.pipe(0, 1 << 20);
        connection.write_all(&requests).await.unwrap();

        let mut decoder = FrameDecoder::new(Peer::Server, Limits::default());
        let mut responses = BytesMut::with_capacity(1 << 20);
        let mut before = 0;
        loop {
            match decoder.decode(&mut responses).unwrap() {
                Some(frame) if frame.stream == 7 => break,
                Some(_) => before += 1,
                None => drop(connection.read_buf(&mut responses).await.unwrap()),
            }
        }
        assert!(
            (1..=2 * TURN).contains(&before),
            "{before} answers came first"
        );
        drop(connection);
        node.stop().await;
    });
}

/// With more answers than this, `request` waits for something else than its shard.
const QUESTIONS_MAX: usize = 100;

/// How many questions are answered until `request` is.
async fn answered_until(modest: &mut Client, request: impl Future<Output = ()>) -> usize {
    let is_done = Cell::new(false);
    let request = async {
        request.await;
        is_done.set(true);
    };
    let questions = async {
        let mut answered = 0;
        // Time stands still while somebody asks, and the log may wait for its next segment.
        while !is_done.get() && answered < QUESTIONS_MAX {
            modest.options().await.unwrap();
            answered += 1;
        }
        answered
    };
    tokio::join!(request, questions).1
}

/// A node with one shard and the table `ks.t`, and a client.
async fn boot_with_table(machine: &mut Machine, columns: &str) -> (Node, Client) {
    let node = machine.boot(1).await.unwrap();
    let mut client = node.connect(0).await.unwrap();
    let keyspace = "CREATE KEYSPACE ks WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}";
    client.query(keyspace).await.unwrap();
    let table = format!("CREATE TABLE ks.t ({columns})");
    client.query(&table).await.unwrap();
    (node, client)
}

/// Others have a turn after some of the statements, wherever the rows go.
#[test]
fn a_large_batch_does_not_keep_others_waiting() {
    const STATEMENTS: i32 = 1_000;
    run(1, async {
        let mut machine = Machine::new(1);
        // All rows of a partition are one frame.
        machine.options.storage.log = LogOptions::with_segments(1 << 20);
        let (node, mut modest) =
            boot_with_table(&mut machine, "pk int, ck int, PRIMARY KEY (pk, ck)").await;
        let insert = "INSERT INTO ks.t (pk, ck) VALUES (?, ?)";
        let id = modest.prepare(insert).await.unwrap().id;
        for partitions in [1, STATEMENTS] {
            let keys: Vec<[[u8; 4]; 2]> = (0..STATEMENTS)
                .map(|row| [row % partitions, row].map(i32::to_be_bytes))
                .collect();
            let values: Vec<[Bound<&[u8]>; 2]> = keys
                .iter()
                .map(|keys| [Bound::Value(&keys[0][..]), Bound::Value(&keys[1][..])])
                .collect();
            let statements: Vec<OutgoingBatchStatement<'_>> = values
                .iter()
                .map(|values| OutgoingBatchStatement {
                    source: StatementSource::Prepared(&id),
                    values,
                })
                .collect();
            let batch = OutgoingBatch {
                keyspace: None,
                kind: BatchKind::Unlogged,
                statements: &statements,
                consistency: Consistency::One,
                serial_consistency: None,
                timestamp: None,
            };
            let mut connection = node.connect(0).await.unwrap();
            let request = async { drop(connection.batch(&batch).await.unwrap()) };
            let answered = answered_until(&mut modest, request).await;
            assert!(answered >= 5, "{answered} with {partitions} partitions");
        }
        let count = "SELECT count(*) FROM ks.t";
        let rows = modest.query(count).await.unwrap().cells();
        let rows = i64::from_be_bytes(rows[0][0].as_deref().unwrap().try_into().unwrap());
        // Row 0 of partition 0 is in both.
        assert_eq!(rows, i64::from(2 * STATEMENTS - 1));
        drop(modest);
        node.stop().await;
    });
}

/// Much of anything is received, written, read and sent in pieces, and others have a turn between them.
#[test]
fn large_values_do_not_keep_others_waiting() {
    const MEGABYTES: usize = 8;
    run(1, async {
        let mut machine = Machine::new(1);
        machine.options.query.frame_bytes = 16 << 20;
        machine.options.query.request_bytes = 32 << 20;
        machine.options.storage.memtable_bytes = 64 << 20;
        machine.options.storage.log = LogOptions::with_segments(32 << 20);
        // Nobody waits for a sync.
        machine.options.storage.log.sync = SyncMode::Periodic(Duration::from_secs(60));
        let (node, mut modest) = boot_with_table(&mut machine, "pk int PRIMARY KEY, v blob").await;
        let insert = "INSERT INTO ks.t (pk, v) VALUES (1, ?)";
        let id = modest.prepare(insert).await.unwrap().id;
        let value = vec![7; MEGABYTES << 20];
        // Whatever is sent fits into the pipe at once.
        let pipe = node.pipe(0, 2 * value.len());
        let mut connection = Connection::start(pipe, Version::V4, None).await.unwrap();
        let values: [Bound<&[u8]>; 1] = [Bound::Value(&value)];
        let parameters = OutgoingParameters {
            values: OutgoingValues::Positional(&values),
            ..one()
        };
        // The log gets a segment.
        connection.execute(&id, &parameters).await.unwrap();
        let write = async { drop(connection.execute(&id, &parameters).await.unwrap()) };
        let answered = answered_until(&mut modest, write).await;
        // It is bound on another thread, which takes time.
        assert_eq!(answered, QUESTIONS_MAX);
        let read = async {
            let response = connection.query("SELECT v FROM ks.t").await.unwrap();
            assert!(response.cells()[0][0].as_ref() == Some(&value));
        };
        let answered = answered_until(&mut modest, read).await;
        // It is encoded there.
        assert_eq!(answered, QUESTIONS_MAX);
        drop((modest, connection));
        node.stop().await;
    });
}

/// Rows that are small one by one are read in turns if they are large together.
#[test]
fn several_rows_do_not_keep_others_waiting() {
    const ROWS: usize = 16;
    run(1, async {
        let mut machine = Machine::new(1);
        machine.options.storage.log = LogOptions::with_segments(1 << 20);
        machine.options.storage.memtable_bytes = 64 << 20;
        let (node, mut modest) = boot_with_table(&mut machine, "pk int PRIMARY KEY, v blob").await;
        let pipe = node.pipe(0, 8 << 20);
        let mut connection = Connection::start(pipe, Version::V4, None).await.unwrap();
        let value = vec![7; 200_000];
        let values: [Bound<&[u8]>; 1] = [Bound::Value(&value)];
        let parameters = OutgoingParameters {
            values: OutgoingValues::Positional(&values),
            ..one()
        };
        for pk in 0..ROWS {
            let insert = format!("INSERT INTO ks.t (pk, v) VALUES ({pk}, ?)");
            connection.query_with(&insert, &parameters).await.unwrap();
        }
        let keys: Vec<String> = (0..ROWS).map(|pk| pk.to_string()).collect();
        let select = format!("SELECT v FROM ks.t WHERE pk IN ({})", keys.join(", "));
        let read = async {
            assert_eq!(connection.query(&select).await.unwrap().cells().len(), ROWS);
        };
        let answered = answered_until(&mut modest, read).await;
        assert!(answered >= ROWS / 2, "{answered}");
        drop((modest, connection));
        node.stop().await;
    });
}

/// A result may look at every row a thousand times.
#[test]
fn long_selections_do_not_keep_others_waiting() {
    run(1, async {
        let mut machine = Machine::new(1);
        let columns = "pk int, ck int, s set<int>, PRIMARY KEY (pk, ck)";
        let (node, mut modest) = boot_with_table(&mut machine, columns).await;
        let pipe = node.pipe(0, 8 << 20);
        let mut connection = Connection::start(pipe, Version::V4, None).await.unwrap();
        for ck in 0..300 {
            let insert =
                format!("INSERT INTO ks.t (pk, ck, s) VALUES (1, {ck}, {{1, 2, 3, {ck}}})");
            connection.query(&insert).await.unwrap();
        }
        for (column, rows) in [("s", 300), ("max(s)", 1)] {
            let columns = vec![column; 1_000].join(", ");
            let select = format!("SELECT {columns} FROM ks.t WHERE pk = 1");
            let read = async {
                assert_eq!(connection.query(&select).await.unwrap().cells().len(), rows);
            };
            let answered = answered_until(&mut modest, read).await;
            // The rows are computed on another thread.
            assert_eq!(answered, QUESTIONS_MAX, "{column}");
        }
        drop((modest, connection));
        node.stop().await;
    });
}

/// What one turn leaves is executed in the next, although that one begins in the middle of a write.
#[test]
fn a_client_that_reads_slowly_gets_all_of_its_responses() {
    const REQUESTS: usize = TURN + 1;
    run(1, async {
        let mut machine = Machine::new(1);
        let node = machine.boot(1).await.unwrap();
        let mut flood = flood(|encoder, out| encoder.options(out, 0));
        flood.truncate(flood.len() / FLOOD * REQUESTS);
        // The answers of a turn do not fit into the pipe.
        let mut connection = node.pipe(0, flood.len());
        connection.write_all(&flood).await.unwrap();
        let mut responses = BytesMut::new();
        let mut answered = 0;
        while answered < REQUESTS {
            let read = connection.read_buf(&mut responses);
            let read = tokio::time::timeout(Duration::from_secs(1), read).await;
            assert!(read.is_ok(), "{answered} of {REQUESTS}, and then silence");
            answered += frames(&mut responses);
        }
        drop(connection);
        node.stop().await;
    });
}

#[test]
fn a_flood_of_requests_does_not_keep_the_node_from_stopping() {
    run(1, async {
        let mut machine = Machine::new(1);
        let node = machine.boot(1).await.unwrap();
        let mut modest = node.connect(0).await.unwrap();
        let mut connection = node.pipe(0, 1 << 20);
        let flood = flood(|encoder, out| encoder.options(out, 0));
        connection.write_all(&flood).await.unwrap();
        modest.options().await.unwrap();
        node.stop().await;
        let mut responses = Vec::new();
        connection.read_to_end(&mut responses).await.unwrap();
        let answered = frames(&mut BytesMut::from(&responses[..]));
        assert!((1..FLOOD / 2).contains(&answered), "{answered} of {FLOOD}");
    });
}
