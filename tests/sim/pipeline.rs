//! A client with many requests in flight, which reads only when it is told to.

use std::cell::Cell;
use std::time::Duration;

use bytes::BytesMut;
use cql_protocol::{
    Compression, ErrorCode, FrameDecoder, Limits, OutgoingParameters, Peer, RequestEncoder,
    Response, Segments, Version,
};
use messina_tests::client::{Connection, SUPERUSER, one};
use node_storage::{LogOptions, SyncMode};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::time::Instant;

use crate::machine::{Client, Machine, Node};

/// No test fills a pipe of this size, so neither end waits for the other.
const WIDE_PIPE_BYTES: usize = 16 << 20;

/// A machine whose writes wait for neither the log nor a flush.
pub(crate) fn roomy_machine() -> Machine {
    let mut machine = Machine::new(1);
    machine.options.storage.memtable_bytes = 64 << 20;
    machine.options.storage.log = LogOptions::with_segments(4 << 20);
    machine.options.storage.log.sync = SyncMode::Periodic(Duration::from_secs(60));
    machine.options.coordinator.read_bytes = 32 << 20;
    machine
}

/// Starts a node with one shard and the table `k.t`, and connects a client whose socket never blocks.
pub(crate) async fn boot(machine: &mut Machine) -> (Node, Client) {
    let node = machine.boot(1).await.unwrap();
    let started = Connection::start(node.pipe(0, WIDE_PIPE_BYTES), Version::V4, None).await;
    let mut client = started.unwrap().log_in(SUPERUSER, SUPERUSER).await.unwrap();
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (p int, c int, v blob, PRIMARY KEY (p, c))",
        // The log gets its first segment.
        "DELETE FROM k.t WHERE p = -1",
    ] {
        client.query(statement).await.unwrap();
    }
    (node, client)
}

pub(crate) fn insert(key: usize) -> String {
    format!("INSERT INTO k.t (p, c) VALUES ({key}, 0)")
}

/// A response, and the request that it belongs to.
#[derive(Debug)]
pub(crate) struct Answer {
    /// The requests of a connection are numbered from 0.
    pub(crate) number: usize,
    pub(crate) sent_at: Instant,
    pub(crate) latency: Duration,
    pub(crate) response: Response,
}

impl Answer {
    pub(crate) fn error(&self) -> Option<ErrorCode> {
        match &self.response {
            Response::Error(error) => Some(error.kind.code()),
            _ => None,
        }
    }
}

pub(crate) struct Pipeline {
    pipe: DuplexStream,
    encoder: RequestEncoder,
    decoder: FrameDecoder,
    segments: Option<Segments>,
    /// The bytes as they came, and the frames that were taken out of them.
    received: BytesMut,
    frames: BytesMut,
    sent_at: Vec<Instant>,
    in_flight: usize,
}

impl Pipeline {
    /// A connection of a role whose password is its name. Its socket never blocks.
    pub(crate) async fn of(node: &Node, role: &str) -> Self {
        Self::start(node.pipe(0, WIDE_PIPE_BYTES), role, Version::V4, None).await
    }

    /// A connection whose socket takes so many bytes.
    pub(crate) async fn narrow(node: &Node, bytes: usize) -> Self {
        Self::start(node.pipe(0, bytes), SUPERUSER, Version::V4, None).await
    }

    /// Only version 5 may be compressed.
    pub(crate) async fn start(
        mut pipe: DuplexStream,
        role: &str,
        version: Version,
        compression: Option<Compression>,
    ) -> Self {
        let started = Connection::start(&mut pipe, version, compression).await;
        drop(started.unwrap().log_in(role, role).await.unwrap());
        let mut decoder = FrameDecoder::new(Peer::Server, Limits::default());
        decoder.start();
        Self {
            pipe,
            encoder: RequestEncoder {
                version,
                compression: None,
            },
            decoder,
            segments: Segments::negotiated(version, compression).unwrap(),
            received: BytesMut::new(),
            frames: BytesMut::new(),
            sent_at: Vec::new(),
            in_flight: 0,
        }
    }

    /// The number that the next request gets.
    pub(crate) fn next_number(&self) -> usize {
        self.sent_at.len()
    }

    pub(crate) fn in_flight(&self) -> usize {
        self.in_flight
    }

    /// Sends a statement with paging; returns its number.
    pub(crate) async fn query(&mut self, statement: &str) -> usize {
        let parameters = OutgoingParameters {
            page_size: Some(5_000),
            ..one()
        };
        self.send(|encoder, out, stream| encoder.query(out, stream, statement, &parameters))
            .await
    }

    /// Sends OPTIONS; returns its number.
    pub(crate) async fn heartbeat(&mut self) -> usize {
        self.send(|encoder, out, stream| encoder.options(out, stream))
            .await
    }

    async fn send(&mut self, write: impl FnOnce(&RequestEncoder, &mut BytesMut, i16)) -> usize {
        let (number, mut out) = (self.next_number(), BytesMut::new());
        write(&self.encoder, &mut out, number.try_into().unwrap());
        if let Some(segments) = self.segments {
            let frame = out.split();
            let mut writer = segments.writer(&frame);
            while !writer.is_done() {
                writer.write_next(&mut out);
            }
        }
        self.sent_at.push(Instant::now());
        self.in_flight += 1;
        self.pipe.write_all(&out).await.unwrap();
        number
    }

    /// Reads the socket once; returns whether it is still open. Safe to cancel.
    pub(crate) async fn read(&mut self) -> bool {
        let buffer = match self.segments {
            Some(_) => &mut self.received,
            None => &mut self.frames,
        };
        buffer.reserve(64 << 10);
        self.pipe.read_buf(buffer).await.unwrap() > 0
    }

    /// The next response among the bytes that were read.
    pub(crate) fn take(&mut self) -> Option<Answer> {
        if let Some(segments) = self.segments {
            while segments.read(&mut self.received, &mut self.frames).unwrap() {}
        }
        let frame = self.decoder.decode(&mut self.frames).unwrap()?;
        let number = usize::try_from(frame.stream).unwrap();
        self.in_flight -= 1;
        Some(Answer {
            number,
            sent_at: self.sent_at[number],
            latency: self.sent_at[number].elapsed(),
            response: Response::decode(&frame).unwrap().1,
        })
    }

    /// The next response, or `None` if the node has closed the connection. Safe to cancel.
    pub(crate) async fn receive(&mut self) -> Option<Answer> {
        loop {
            if let Some(answer) = self.take() {
                return Some(answer);
            }
            if !self.read().await {
                return None;
            }
        }
    }

    /// The responses to all requests in flight, by their numbers; fewer if the node closes the connection.
    pub(crate) async fn drain(&mut self) -> Vec<Answer> {
        let mut answers = Vec::new();
        while self.in_flight > 0
            && let Some(answer) = self.receive().await
        {
            answers.push(answer);
        }
        answers.sort_by_key(|answer| answer.number);
        answers
    }

    /// Keeps so many statements in flight for ever, and counts their responses. None of them may fail.
    pub(crate) async fn closed_loop(
        &mut self,
        concurrency: usize,
        statement: impl Fn(usize) -> String,
        answered: &Cell<usize>,
    ) {
        loop {
            while self.in_flight < concurrency {
                let text = statement(self.next_number());
                self.query(&text).await;
            }
            let answer = self.receive().await.unwrap();
            assert_eq!(answer.error(), None, "{answer:?}");
            answered.update(|count| count + 1);
        }
    }
}
