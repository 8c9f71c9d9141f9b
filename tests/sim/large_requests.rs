//! Large requests that arrive slowly, or never whole: what memory they take, and who waits for them.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use bytes::{BufMut as _, BytesMut};
use cql_protocol::{
    ErrorCode, FrameDecoder, Limits, Opcode, OutgoingParameters, OutgoingValues, Peer,
    RequestEncoder, Response, Version,
};
use cql_types::Bound;
use messina_tests::client::one;
use node_env::{Deadline, TaskGroup};
use node_storage::LogOptions;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::time::{Instant, sleep};

use crate::machine::{Machine, Node, run};

/// So many of them fit into the memory for unfinished requests.
const RESERVATIONS: usize = 2;
const CLIENTS: usize = 12;

/// What became of some large requests.
#[derive(Default)]
struct Sent {
    /// How many are there but for their last byte.
    almost_there: usize,
    /// The codes of their answers, as far as they are errors.
    responses: Vec<Option<ErrorCode>>,
}

/// Clients that pause before the last byte of their requests.
struct Clients {
    tasks: TaskGroup,
    sent: Rc<RefCell<Sent>>,
}

impl Clients {
    fn new(node: &Node, count: usize, pause: Duration) -> Self {
        let tasks = TaskGroup::new("clients");
        let sent = Rc::default();
        for _ in 0..count {
            let request = send_large(node.pipe(0, 1 << 10), pause, Rc::clone(&sent));
            tasks.spawn("client", request).unwrap();
        }
        Self { tasks, sent }
    }

    fn almost_there(&self) -> usize {
        self.sent.borrow().almost_there
    }

    async fn responses(self) -> Vec<Option<ErrorCode>> {
        let wait_max = Deadline::after(Duration::from_secs(100));
        assert_eq!(self.tasks.close(wait_max).await, [""; 0]);
        self.sent.take().responses
    }
}

async fn send_large(mut pipe: DuplexStream, pause: Duration, sent: Rc<RefCell<Sent>>) {
    let encoder = RequestEncoder {
        version: Version::V4,
        compression: None,
    };
    let mut requests = BytesMut::new();
    encoder.startup(&mut requests, 0, &[("CQL_VERSION", "3.0.0")]);
    encoder.frame(&mut requests, 7, Opcode::Options, |out| {
        out.put_bytes(0, 1_000_000);
    });
    let last = requests.split_off(requests.len() - 1);
    pipe.write_all(&requests).await.unwrap();
    sent.borrow_mut().almost_there += 1;
    sleep(pause).await;
    pipe.write_all(&last).await.unwrap();
    let mut decoder = FrameDecoder::new(Peer::Server, Limits::default());
    let mut responses = BytesMut::new();
    let response = loop {
        match decoder.decode(&mut responses).unwrap() {
            Some(frame) if frame.stream == 7 => break Response::decode(&frame).unwrap().1,
            Some(_) => {}
            None => assert_ne!(pipe.read_buf(&mut responses).await.unwrap(), 0),
        }
    };
    let code = match response {
        Response::Error(error) => Some(error.kind.code()),
        _ => None,
    };
    sent.borrow_mut().responses.push(code);
}

#[test]
fn large_requests_share_their_memory() {
    run(1, async {
        let mut machine = Machine::new(1);
        let node = machine.boot(1).await.unwrap();
        let mut modest = node.connect(0).await.unwrap();
        let service = &node.shards[0].service;

        // Those that find no room wait until others are answered. A pause below a second is no stall.
        let begun = Instant::now();
        let pause = Duration::from_millis(500);
        let clients = Clients::new(&node, CLIENTS, pause);
        sleep(pause / 2).await;
        // A few more are read ahead, without a reservation.
        let almost_there = clients.almost_there();
        assert!(
            (RESERVATIONS..CLIENTS).contains(&almost_there),
            "{almost_there}"
        );
        modest.options().await.unwrap();
        assert_eq!(begun.elapsed(), pause / 2, "small ones do not wait");
        assert_eq!(clients.responses().await, [None; CLIENTS]);
        assert_eq!(service.taken_bytes(), 0);
        assert_eq!(service.counters.dropped.get(), 0);

        // A stalled request loses its room after a second if another waits, and otherwise after 30 s.
        let pause = Duration::from_secs(60);
        let clients = Clients::new(&node, CLIENTS, pause);
        sleep(pause / 10).await;
        assert_eq!(clients.almost_there(), CLIENTS);
        assert!((1..CLIENTS as u64).contains(&service.counters.dropped.get()));
        sleep(pause / 2).await;
        assert_eq!(service.taken_bytes(), 0);
        let another = Clients::new(&node, 1, Duration::ZERO);
        assert_eq!(another.responses().await, [None]);
        let refused = [Some(ErrorCode::Overloaded); CLIENTS];
        assert_eq!(clients.responses().await, refused);
        assert_eq!(service.counters.dropped.get(), CLIENTS as u64);
        drop(modest);
        node.stop().await;
    });
}

/// What is parsed beside the shard gets the same answers.
#[test]
fn large_requests_do_what_small_ones_do() {
    run(1, async {
        let mut machine = Machine::new(1);
        machine.options.storage.log = LogOptions::with_segments(1 << 20);
        let node = machine.boot(2).await.unwrap();
        let mut client = node.connect(0).await.unwrap();
        let padding = " ".repeat(300_000);
        for statement in [
            "CREATE KEYSPACE ks WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
            "CREATE TABLE ks.t (pk int PRIMARY KEY, v text, l list<int>)",
            "INSERT INTO ks.t (pk, v, l) VALUES (1, 'one', [1, 2])",
            "UPDATE ks.t SET l[0] = 7 WHERE pk = 1",
            "BEGIN BATCH INSERT INTO ks.t (pk, v) VALUES (2, 'two'); UPDATE ks.t SET v = 'new' WHERE pk = 2 APPLY BATCH",
            "SELECT * FROM ks.t WHERE pk IN (1, 2)",
            "SELECT * FROM ks.missing",
            "SELECT FROM",
            "INSERT INTO ks.t (pk, v) VALUES ('one', 'one')",
        ] {
            let large = client.query(&format!("{statement}{padding}")).await;
            let small = client.query(statement).await;
            // What exists already was made by the large one.
            if !statement.starts_with("CREATE") {
                assert_eq!(format!("{large:?}"), format!("{small:?}"));
            }
        }

        let text = vec![b'a'; 300_000];
        let insert = "INSERT INTO ks.t (pk, v) VALUES (3, :v)";
        let id = client
            .prepare(&format!("{insert}{padding}"))
            .await
            .unwrap()
            .id;
        for values in [
            OutgoingValues::Positional(&[Bound::Value(&text)]),
            OutgoingValues::Named(&[("v", Bound::Value(&text))]),
        ] {
            let parameters = OutgoingParameters { values, ..one() };
            client.execute(&id, &parameters).await.unwrap();
            let select = "SELECT v FROM ks.t WHERE pk = 3";
            assert!(client.query(select).await.unwrap().cells()[0][0].as_ref() == Some(&text));
            client.query("DELETE FROM ks.t WHERE pk = 3").await.unwrap();
        }
        let two: [Bound<&[u8]>; 2] = [Bound::Value(&text), Bound::Null];
        let parameters = OutgoingParameters {
            values: OutgoingValues::Positional(&two),
            ..one()
        };
        let refused = client.execute(&id, &parameters).await.unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::Invalid), "{refused}");
        let refused = client.execute(&[7; 16], &parameters).await.unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::Unprepared), "{refused}");
        let refused = client.query(&format!("USE ks{padding}")).await.unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::Invalid), "{refused}");
        drop(client);
        node.stop().await;
    });
}

/// However many there are, they do not fill the queue in which the node's own work waits, too.
#[test]
fn many_large_requests_are_all_answered() {
    const REQUESTS: i16 = 1_100;
    run(1, async {
        let mut machine = Machine::new(1);
        machine.options.query.request_bytes = 256 << 20;
        let node = machine.boot(1).await.unwrap();
        let encoder = RequestEncoder {
            version: Version::V4,
            compression: None,
        };
        let statement = format!("USE system{}", " ".repeat(70_000));
        let mut requests = BytesMut::new();
        encoder.startup(&mut requests, 0, &[("CQL_VERSION", "3.0.0")]);
        for stream in 0..REQUESTS {
            encoder.query(&mut requests, stream, &statement, &one());
        }
        let mut connection = node.pipe(0, requests.len());
        connection.write_all(&requests).await.unwrap();
        let mut decoder = FrameDecoder::new(Peer::Server, Limits::default());
        let mut responses = BytesMut::new();
        let mut refused = 0;
        while refused < REQUESTS {
            let Some(frame) = decoder.decode(&mut responses).unwrap() else {
                connection.read_buf(&mut responses).await.unwrap();
                continue;
            };
            if let Response::Error(error) = Response::decode(&frame).unwrap().1 {
                assert_eq!(error.kind.code(), ErrorCode::Invalid, "{error}");
                refused += 1;
            }
        }
        drop(connection);
        node.stop().await;
    });
}
