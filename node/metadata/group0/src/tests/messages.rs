//! The bytes of messages: fixed, and checked.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use bytes::Bytes;
use goldenscript::{Context, Runner};
use node_env::{Rng, SeededRng};
use node_raft::GroupId;
use node_topology::JoinRequest;
use serde_bytes::ByteBuf;

use crate::message::{Body, Message, Rejected, SnapshotChunk, SnapshotRequest, Status};

fn samples() -> Vec<Message> {
    let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
    let bodies = [
        Body::Propose(Bytes::from_static(b"command")),
        Body::Status(Status {
            progress: None,
            lacks_load: false,
            oldest_version: 3,
            state: 1 << 100,
            digest: 2,
            ..Status::default()
        }),
        Body::SnapshotRequest(SnapshotRequest {
            transfer: 5,
            sequence: 6,
            min_index: 7,
            read: ByteBuf::from(*b"read"),
        }),
        Body::SnapshotChunk(SnapshotChunk {
            is_before_upgrade: false,
            transfer: 5,
            sequence: 6,
            index: 8,
            term: 9,
            members: ByteBuf::from(*b"members"),
            schema_version: 10,
            digest: 11,
            rows: ByteBuf::from(*b"rows"),
        }),
        Body::Join(JoinRequest {
            num_tokens: None,
            initial_token: None,
            replace: None,
            ignore_nodes: Vec::new(),
            asks_why: false,
            name: None,
            cluster_name: "c".to_owned(),
            data_center: "d".to_owned(),
            rack: "r".to_owned(),
            release: "5".to_owned(),
            features: BTreeSet::from(["f".to_owned()]),
            shards: 2,
            ignore_msb: 12,
            internal: address,
            clients: address,
            native_port: 9042,
            clock: 13,
        }),
        Body::Waiting("why".to_owned()),
        Body::Admitted,
        Body::Rejected(Rejected {
            is_temporary: false,
            earliest_clock: None,
            has_left: false,
            reason: "no".to_owned(),
        }),
    ];
    let messages = bodies.map(|body| Message {
        group: GroupId(1),
        start: 2,
        applied: 3,
        known: 4,
        body,
    });
    messages.into()
}

#[derive(goldenscript::Command)]
enum Command {
    /// The bytes of every kind of message, but for those of Raft, which have a test of their own.
    Messages,
}

struct Bytewise;

impl Runner for Bytewise {
    type Command = Command;

    fn run(
        &mut self,
        Command::Messages: &Command,
        _: &Context,
    ) -> Result<String, Box<dyn std::error::Error>> {
        let lines = samples().into_iter().map(|message| {
            let bytes = message.encode();
            assert_eq!(Message::decode(&bytes).unwrap(), message);
            let name = format!("{:?}", message.body);
            let name = name.split(['(', ' ']).next().unwrap().to_owned();
            let bytes = bytes.iter().map(|byte| match byte {
                b' '..=b'~' => char::from(*byte).to_string(),
                byte => format!("<{byte:02x}>"),
            });
            format!("{name}: {}", bytes.collect::<String>())
        });
        Ok(lines.collect::<Vec<_>>().join("\n"))
    }
}

#[test]
fn messages_have_these_bytes() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/testscripts");
    goldenscript::run(&mut Bytewise, format!("{folder}/messages")).unwrap();
}

/// A peer may send anything.
#[test]
fn corrupt_messages_are_rejected_or_read() {
    let mut rng = SeededRng::new(1);
    for message in samples() {
        let whole = message.encode();
        for cut in 0..whole.len() {
            drop(Message::decode(&whole.slice(..cut)));
        }
        for _ in 0..2_000 {
            let mut bytes = whole.to_vec();
            for _ in 0..=rng.below(3) {
                let place = rng.index(bytes.len());
                bytes[place] = rng.next_u64().to_be_bytes()[0];
            }
            drop(Message::decode(&bytes.into()));
        }
    }
}
