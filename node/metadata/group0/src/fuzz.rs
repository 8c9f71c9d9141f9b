//! The bodies of `group0`, `discover`, `tablet_load` and the verbs of recovery, for the targets in `tests/fuzz`.

use bytes::Bytes;
use cql_types::HostId;
use node_raft::Members;
use node_topology::{LoadLimits, LoadReport};

use crate::command::Command;
use crate::discovery::Discovery;
use crate::message::Message;
use crate::recovery::{MemberReport, RecoveryStep, Regrouping};

/// Reads the bytes as each of them, and as what they carry.
pub fn bodies(bytes: &Bytes) {
    let address = ([127, 0, 0, 1], 7000).into();
    drop(Discovery::new(address, HostId::default(), []).handle_request(address, bytes, false));
    drop((
        Message::decode(bytes),
        Command::decode(bytes),
        MemberReport::from_bytes(bytes),
        RecoveryStep::from_bytes(bytes),
        node_rpc::body::from_bytes::<LoadLimits>(bytes),
        node_rpc::body::from_bytes::<LoadReport>(bytes),
        String::from_utf8_lossy(bytes).parse::<Regrouping>(),
        Members::decode(bytes.clone()),
    ));
}
