//! Clients that stop reading or sending harm nobody else, and are closed only when they must be.

use std::time::Duration;

use bytes::{BufMut as _, BytesMut};
use cql_protocol::{
    Compression, Opcode, OutgoingParameters, OutgoingValues, RequestEncoder, Response, ResultBody,
    Version,
};
use cql_types::Bound;
use futures_util::future::join_all;
use messina_tests::client::{SUPERUSER, cells_of, one};
use node_env::InjectedBugs;
use rstest::rstest;
use tokio::io::AsyncWriteExt as _;
use tokio::time::{Instant, sleep};

use crate::machine::{Client, Machine, Node, run};
use crate::pipeline::{Answer, Pipeline, boot, insert, roomy_machine};

const SECOND: Duration = Duration::from_secs(1);

/// Its result is a page of 1 MB.
const PAGE: &str = "SELECT v FROM k.t WHERE p = 0";
const ROWS: u8 = 100;
const VALUE_BYTES: usize = 10_000;

const SOCKET_BYTES: usize = 64 << 10;

async fn write_value(client: &mut Client, row: u8, bytes: usize) {
    let value = vec![row; bytes];
    let values: [Bound<&[u8]>; 1] = [Bound::Value(&value)];
    let parameters = OutgoingParameters {
        values: OutgoingValues::Positional(&values),
        ..one()
    };
    let statement = format!("INSERT INTO k.t (p, c, v) VALUES (0, {row}, ?)");
    client.query_with(&statement, &parameters).await.unwrap();
}

async fn boot_with_page(machine: &mut Machine) -> (Node, Client) {
    let (node, mut client) = boot(machine).await;
    for row in 0..ROWS {
        write_value(&mut client, row, VALUE_BYTES).await;
    }
    (node, client)
}

/// A client that has asked for so many pages, and has read none.
async fn ask_for_pages(node: &Node, pages: usize) -> Pipeline {
    let mut pipeline = Pipeline::narrow(node, SOCKET_BYTES).await;
    for _ in 0..pages {
        pipeline.query(PAGE).await;
    }
    pipeline
}

fn assert_pages(answers: &[Answer], count: usize) {
    assert_eq!(answers.len(), count);
    let page = Vec::from_iter((0..ROWS).map(|row| vec![Some(vec![row; VALUE_BYTES])]));
    for answer in answers {
        let Response::Result(ResultBody::Rows(rows)) = &answer.response else {
            panic!("{answer:?}");
        };
        assert!(cells_of(rows) == page, "{} rows", rows.count);
    }
}

/// A small read and a whole page come without a wait.
async fn assert_served(client: &mut Client) {
    for select in ["SELECT c FROM k.t WHERE p IN (0, 1)", PAGE] {
        let began = Instant::now();
        let rows = client.query(select).await.unwrap().cells();
        assert_eq!(rows.len(), usize::from(ROWS));
        assert!(began.elapsed() < SECOND / 10, "{:?}", began.elapsed());
    }
}

/// The memory that the node holds for all of its clients.
fn held_bytes(node: &Node) -> u64 {
    let clients = node.shared.clients.connected[0].iter();
    clients.map(|client| client.memory()).sum()
}

#[test]
fn a_paused_client_with_64_pages_delays_no_other() {
    run(1, async {
        let mut machine = roomy_machine();
        let (node, mut other) = boot_with_page(&mut machine).await;
        let mut paused = ask_for_pages(&node, 64).await;
        // That is longer than the timeout of its reads.
        for _ in 0..8 {
            sleep(SECOND).await;
            assert_served(&mut other).await;
            assert!(held_bytes(&node) < 16 << 20, "{}", held_bytes(&node));
        }
        assert_pages(&paused.drain().await, 64);
    });
}

#[test]
fn the_time_in_which_a_client_takes_no_responses_is_no_wait() {
    const WRITES: usize = 100;
    run(1, async {
        let mut machine = roomy_machine();
        let (node, mut other) = boot_with_page(&mut machine).await;
        let mut paused = ask_for_pages(&node, 8).await;
        sleep(SECOND).await;
        for key in 1..=WRITES {
            paused.query(&insert(key)).await;
        }
        sleep(10 * SECOND).await;
        let written = other.query("SELECT c FROM k.t WHERE p = 1").await.unwrap();
        assert!(written.cells().is_empty(), "the writes have not waited");
        let answers = paused.drain().await;
        let (pages, writes) = answers.split_at(8);
        assert_pages(pages, 8);
        assert_eq!(
            Vec::from_iter(writes.iter().map(Answer::error)),
            [None; WRITES]
        );
    });
}

#[test]
fn many_stalled_clients_are_closed_and_their_memory_is_bounded() {
    run(1, async {
        let mut machine = roomy_machine();
        let bound = machine.options.coordinator.read_bytes + (16 << 20);
        let (node, mut other) = boot_with_page(&mut machine).await;
        let mut stalled = Vec::new();
        for _ in 0..64 {
            stalled.push(ask_for_pages(&node, 2).await);
        }
        for _ in 0..100 {
            sleep(SECOND / 10).await;
            assert!(held_bytes(&node) <= bound, "{}", held_bytes(&node));
        }
        // The reads of some may have timed out instead.
        let closed = node.shards[0].service.counters.evicted.get();
        assert!(closed >= 16, "{closed} closed");
        assert!(held_bytes(&node) <= 4 << 20, "{}", held_bytes(&node));
        assert_served(&mut other).await;
        drop(stalled);
    });
}

const OVERSIZED: &str = "SELECT v FROM k.t WHERE p = 0 AND c = 0";
const OVERSIZED_BYTES: usize = 3 << 20;

/// A node with one oversized row, and so many clients that have each asked for it four times and read nothing.
async fn stall_in_oversized_rows(
    machine: &mut Machine,
    clients: usize,
) -> (Node, Client, Vec<Pipeline>) {
    machine.options.storage.log.segment_bytes = 16 << 20;
    machine.options.query.frame_bytes = 4 << 20;
    machine.options.query.request_bytes = 32 << 20;
    let (node, mut other) = boot(machine).await;
    write_value(&mut other, 0, OVERSIZED_BYTES).await;
    let mut stalled = Vec::new();
    for _ in 0..clients {
        let mut pipeline = Pipeline::narrow(&node, SOCKET_BYTES).await;
        for _ in 0..4 {
            pipeline.query(OVERSIZED).await;
        }
        stalled.push(pipeline);
    }
    sleep(SECOND / 2).await;
    (node, other, stalled)
}

async fn time_oversized_read(client: &mut Client) -> Duration {
    let began = Instant::now();
    let rows = client.query(OVERSIZED).await.unwrap().cells();
    assert!(rows == [[Some(vec![0; OVERSIZED_BYTES])]]);
    began.elapsed()
}

#[test]
fn a_client_that_pauses_in_an_oversized_row_delays_no_other() {
    run(1, async {
        let mut machine = roomy_machine();
        let (node, mut other, mut paused) = stall_in_oversized_rows(&mut machine, 1).await;
        for _ in 0..3 {
            assert!(time_oversized_read(&mut other).await < SECOND / 10);
            sleep(SECOND).await;
        }
        assert_eq!(node.shards[0].service.counters.evicted.get(), 0);
        let answers = paused[0].drain().await;
        assert_eq!(Vec::from_iter(answers.iter().map(Answer::error)), [None; 4]);
    });
}

#[test]
fn the_oversized_reads_of_a_client_that_pauses_keep_their_time() {
    run(1, async {
        let mut machine = roomy_machine();
        let (_node, _other, mut paused) = stall_in_oversized_rows(&mut machine, 1).await;
        sleep(20 * SECOND).await;
        let answers = paused[0].drain().await;
        assert_eq!(Vec::from_iter(answers.iter().map(Answer::error)), [None; 4]);
    });
}

#[test]
fn many_clients_that_pause_in_oversized_rows_fail_no_other() {
    run(1, async {
        let mut machine = roomy_machine();
        let (_node, mut other, _paused) = stall_in_oversized_rows(&mut machine, 20).await;
        for _ in 0..3 {
            assert!(time_oversized_read(&mut other).await < 4 * SECOND);
        }
    });
}

#[test]
fn a_client_that_trickles_loses_the_slot_of_its_oversized_row() {
    run(1, async {
        let mut machine = roomy_machine();
        let (_node, mut other, mut slow) = stall_in_oversized_rows(&mut machine, 2).await;
        let trickle = async {
            for _ in 0..25 {
                sleep(SECOND / 5).await;
                for pipeline in &mut slow {
                    pipeline.read().await;
                }
            }
        };
        let (waited, ()) = tokio::join!(time_oversized_read(&mut other), trickle);
        assert!(waited < 4 * SECOND, "{waited:?}");
    });
}

#[rstest]
#[case::kept(29, 4)]
#[case::closed(31, 0)]
fn a_single_paused_client_is_kept_for_30_seconds(#[case] seconds: u32, #[case] pages: usize) {
    run(1, async {
        let mut machine = roomy_machine();
        let (node, _client) = boot_with_page(&mut machine).await;
        let mut paused = ask_for_pages(&node, 4).await;
        sleep(seconds * SECOND).await;
        assert_pages(&paused.drain().await, pages);
        assert_eq!(node.shards[0].service.counters.evicted.get(), 0);
    });
}

#[test]
fn a_client_that_takes_a_little_every_27_seconds_is_kept() {
    run(1, async {
        let mut machine = roomy_machine();
        let (node, _client) = boot_with_page(&mut machine).await;
        let mut slow = ask_for_pages(&node, 8).await;
        for _ in 0..4 {
            sleep(27 * SECOND).await;
            assert!(slow.read().await);
        }
        assert_pages(&slow.drain().await, 8);
    });
}

#[rstest]
fn a_slow_reader_gets_whole_segments(
    #[values(None, Some(Compression::Lz4))] compression: Option<Compression>,
) {
    const PAGES: usize = 4;
    run(1, async {
        let mut machine = roomy_machine();
        let (node, _client) = boot_with_page(&mut machine).await;
        // The socket blocks inside of segments, while later responses gather behind them.
        let pipe = node.pipe(0, 3_001);
        let mut slow = Pipeline::start(pipe, SUPERUSER, Version::V5, compression).await;
        let (mut pages, mut heartbeats) = (Vec::new(), 0);
        while pages.len() < PAGES || heartbeats < PAGES {
            if slow.next_number() < 2 * PAGES {
                slow.query(PAGE).await;
                slow.heartbeat().await;
            }
            sleep(Duration::from_millis(1)).await;
            assert!(slow.read().await);
            while let Some(answer) = slow.take() {
                if matches!(answer.response, Response::Supported(_)) {
                    heartbeats += 1;
                } else {
                    pages.push(answer);
                }
            }
        }
        assert_pages(&pages, PAGES);
    });
}

/// They fill both what is read ahead and the memory for large requests.
#[test]
fn senders_that_stop_in_large_frames_do_not_block_a_large_write() {
    run(1, async {
        let mut machine = roomy_machine();
        let (node, mut other) = boot(&mut machine).await;
        let encoder = RequestEncoder {
            version: Version::V4,
            compression: None,
        };
        let mut requests = BytesMut::new();
        encoder.startup(&mut requests, 0, &[("CQL_VERSION", "3.0.0")]);
        encoder.frame(&mut requests, 1, Opcode::Options, |out| {
            out.put_bytes(0, 1_000_000);
        });
        requests.truncate(requests.len() - 1);
        let mut pipes = Vec::from_iter((0..7).map(|_| node.pipe(0, SOCKET_BYTES)));
        let senders = join_all(pipes.iter_mut().map(|pipe| pipe.write_all(&requests)));
        let write = async {
            sleep(SECOND / 10).await;
            assert!(node.shards[0].service.taken_bytes() > 1 << 20);
            let began = Instant::now();
            write_value(&mut other, 0, 500_000).await;
            began.elapsed()
        };
        let (_, took) = tokio::join!(senders, write);
        assert!(took < 2 * SECOND, "{took:?}");
    });
}

/// Whether writes of several steps take effect while their client takes no responses.
async fn writes_end_behind_a_blocked_socket(bugs: InjectedBugs) -> bool {
    let mut machine = roomy_machine();
    machine.bugs = bugs;
    let (node, mut other) = boot(&mut machine).await;
    let mut paused = Pipeline::narrow(&node, 1 << 10).await;
    for _ in 0..50 {
        paused.heartbeat().await;
    }
    sleep(SECOND).await;
    // The first holds the lock of its partition, and the second the memory for large requests.
    paused.query(&format!("{} IF NOT EXISTS", insert(1))).await;
    paused.query(&(insert(2) + &" ".repeat(70_000))).await;
    sleep(SECOND).await;
    let written = other.query("SELECT p FROM k.t").await.unwrap().cells();
    written.len() == 2 && node.shards[0].service.taken_bytes() == 0
}

#[test]
fn a_request_that_has_begun_runs_to_its_end_whatever_its_client_does() {
    let bug = InjectedBugs::only(node_query::bugs::BlockedSocketStopsRequests);
    assert!(run(
        1,
        writes_end_behind_a_blocked_socket(InjectedBugs::NONE)
    ));
    assert!(!run(1, writes_end_behind_a_blocked_socket(bug)));
}
