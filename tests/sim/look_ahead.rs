//! Pipelined requests get the right rows while their connection prefetches for the later ones.

use bytes::BytesMut;
use cql_protocol::{
    FrameDecoder, Limits, OutgoingParameters, OutgoingValues, Peer, RequestEncoder, Response,
    ResultBody, Version,
};
use cql_types::Bound;
use messina_tests::client::one;
use node_storage::LogOptions;
use rstest::rstest;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::machine::{Machine, Node, run};

/// These rows exceed both thresholds of prefetching: the partitions of a memtable, also on one of
/// two shards, and the bytes of the row cache.
const ROWS: i16 = 10_000;
const VALUE_BYTES: usize = 500;

const PIPELINED: usize = 200;

struct Statements {
    insert: Vec<u8>,
    select: Vec<u8>,
}

fn value(row: i16, round: i16) -> Vec<u8> {
    let mut value = format!("{row} {round}").into_bytes();
    value.resize(VALUE_BYTES, b' ');
    value
}

/// Pipelines a request for each row, with the row's number as its stream. It overwrites the rows
/// for which `is_written` holds, and compares the others with `model`.
async fn pipeline(
    node: &Node,
    statements: &Statements,
    model: &mut [Vec<u8>],
    round: i16,
    is_written: fn(i16) -> bool,
) {
    let encoder = RequestEncoder {
        version: Version::V4,
        compression: None,
    };
    let mut connection = node.pipe(0, 1 << 20);
    let mut decoder = FrameDecoder::new(Peer::Server, Limits::default());
    let (mut requests, mut responses) = (BytesMut::new(), BytesMut::new());
    encoder.startup(&mut requests, ROWS, &[("CQL_VERSION", "3.0.0")]);
    let rows: Vec<i16> = (0..ROWS).collect();
    for rows in rows.chunks(PIPELINED) {
        for &row in rows {
            // Some keys are too long for the look-ahead.
            let text = vec![b'b'; usize::try_from(row % 140).unwrap()];
            let (number, new) = (row.to_be_bytes(), value(row, round));
            let values: [Bound<&[u8]>; 3] = [
                Bound::Value(&new[..]),
                Bound::Value(&text[..]),
                Bound::Value(&number[..]),
            ];
            let (id, values) = if is_written(row) {
                model[usize::try_from(row).unwrap()].clone_from(&new);
                (&statements.insert, &values[..])
            } else {
                (&statements.select, &values[1..])
            };
            let parameters = OutgoingParameters {
                values: OutgoingValues::Positional(values),
                ..one()
            };
            encoder.execute(&mut requests, row, id, &parameters);
        }
        connection.write_all(&requests).await.unwrap();
        requests.clear();
        let mut left = rows.len();
        while left > 0 {
            let Some(frame) = decoder.decode(&mut responses).unwrap() else {
                assert!(connection.read_buf(&mut responses).await.unwrap() > 0);
                continue;
            };
            let row = frame.stream;
            match Response::decode(&frame).unwrap().1 {
                Response::Ready => continue,
                Response::Result(ResultBody::Void) => assert!(is_written(row)),
                Response::Result(ResultBody::Rows(found)) => {
                    let expected = model[usize::try_from(row).unwrap()].as_slice();
                    assert!(found.cells().eq([Some(expected)]), "row {row}");
                }
                other => panic!("row {row}: {other:?}"),
            }
            left -= 1;
        }
    }
}

#[rstest]
fn pipelined_requests_are_right_above_the_thresholds_of_prefetching(#[values(1, 2)] shards: u32) {
    run(1, async {
        let mut machine = Machine::new(1);
        machine.options.storage.memtable_bytes = 128 << 20;
        machine.options.storage.log = LogOptions::with_segments(8 << 20);
        let node = machine.boot(shards).await.unwrap();
        let mut client = node.connect(0).await.unwrap();
        for statement in [
            "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
            "CREATE TABLE k.t (a smallint, b text, v blob, PRIMARY KEY ((a, b)))",
        ] {
            client.query(statement).await.unwrap();
        }
        // The markers are in another order than the columns of the key.
        let insert = "INSERT INTO k.t (v, b, a) VALUES (?, ?, ?)";
        let select = "SELECT v FROM k.t WHERE b = ? AND a = ?";
        let statements = Statements {
            insert: client.prepare(insert).await.unwrap().id,
            select: client.prepare(select).await.unwrap().id,
        };
        let store = node.shards[0].replica.store();
        let mut model = vec![Vec::new(); usize::try_from(ROWS).unwrap()];
        assert!(store.prefetcher().is_none());

        pipeline(&node, &statements, &mut model, 0, |_| true).await;
        assert!(store.prefetcher().is_some(), "the memtable is too small");
        pipeline(&node, &statements, &mut model, 1, |row| row % 3 == 0).await;

        for shard in &node.shards {
            shard.replica.store().flush().await.unwrap();
        }
        pipeline(&node, &statements, &mut model, 2, |_| false).await;
        assert!(store.prefetcher().is_some(), "the row cache is too small");
        let hits = store.counters().row_cache_hits.get();
        pipeline(&node, &statements, &mut model, 3, |row| row % 7 == 0).await;
        assert!(store.counters().row_cache_hits.get() > hits + 1_000);
        pipeline(&node, &statements, &mut model, 4, |_| false).await;
        drop(client);
        node.stop().await;
    });
}
