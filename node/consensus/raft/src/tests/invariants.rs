//! The assertions fire on what they forbid, and on nothing that a peer can send.

use std::time::Duration;

use bytes::Bytes;
use node_env::{Rng as _, SeededRng};
use raft::eraftpb::{Entry, Message, MessageType};
use rstest::rstest;

use super::faults::cover;
use super::*;
use crate::invariants::Watermarks;
use crate::log::Log;

fn entry(index: u64, term: u64) -> Entry {
    let payload = Payload::Empty;
    LogEntry {
        index,
        term,
        payload,
    }
    .to_proto()
}

fn snapshot(index: u64, term: u64) -> Snapshot {
    Snapshot {
        index,
        term,
        members: voters([1, 2, 3]),
        data: Bytes::new(),
    }
}

#[rstest]
#[should_panic(expected = "truncates entries committed")]
#[case(|log: &mut Log| log.append(&[entry(3, 2)]))]
#[should_panic(expected = "leaves a gap")]
#[case(|log: &mut Log| log.append(&[entry(6, 1)]))]
#[should_panic(expected = "not contiguous")]
#[case(|log: &mut Log| log.append(&[entry(5, 1), entry(7, 1)]))]
#[should_panic(expected = "commit index 2 is outside")]
#[case(|log: &mut Log| log.commit_to(2))]
#[should_panic(expected = "commit index 5 is outside")]
#[case(|log: &mut Log| log.commit_to(5))]
#[should_panic(expected = "moves the log back")]
#[case(|log: &mut Log| log.restore(&snapshot(2, 1)))]
#[should_panic(expected = "ahead of commit index")]
#[case(|log: &mut Log| log.set_snapshot(snapshot(4, 1)))]
fn the_log_asserts_its_invariants(#[case] violate: fn(&mut Log)) {
    let mut log = Log::new(&GroupState::initial(voters([1, 2, 3])));
    log.append(&[entry(2, 1), entry(3, 1), entry(4, 1)]);
    log.commit_to(3);
    violate(&mut log);
}

const BEFORE: Watermarks = Watermarks {
    term: 5,
    vote: 2,
    applied: 10,
    committed: 20,
    persisted: 25,
    last: 30,
};

#[rstest]
#[should_panic(expected = "term is monotonic")]
#[case(Watermarks { term: 4, ..BEFORE })]
#[should_panic(expected = "votes once")]
#[case(Watermarks { vote: 3, ..BEFORE })]
#[should_panic(expected = "commit index is monotonic")]
#[case(Watermarks { committed: 19, ..BEFORE })]
#[should_panic(expected = "applied index is monotonic")]
#[case(Watermarks { applied: 9, ..BEFORE })]
#[should_panic(expected = "persisted index is monotonic")]
#[case(Watermarks { persisted: 19, ..BEFORE })]
#[should_panic(expected = "applied <= committed")]
#[case(Watermarks { applied: 21, ..BEFORE })]
#[should_panic(expected = "committed <= last")]
#[case(Watermarks { committed: 31, ..BEFORE })]
#[should_panic(expected = "persisted <= last")]
#[case(Watermarks { persisted: 31, ..BEFORE })]
fn watermarks_assert_their_invariants(#[case] after: Watermarks) {
    after.assert_follows(&BEFORE);
}

/// A message that ignores the protocol, with numbers near those of its receiver.
fn arbitrary_message(rng: &mut SeededRng, status: &GroupStatus, last_term: u64) -> Message {
    use MessageType::*;
    let kinds = [
        MsgAppend,
        MsgAppend,
        MsgAppend,
        MsgAppendResponse,
        MsgRequestVote,
        MsgRequestVoteResponse,
        MsgSnapshot,
        MsgHeartbeat,
        MsgHeartbeatResponse,
        MsgTimeoutNow,
        MsgReadIndex,
        MsgReadIndexResp,
        MsgRequestPreVote,
        MsgRequestPreVoteResponse,
    ];
    let mut message = Message::default();
    message.set_msg_type(kinds[rng.index(kinds.len())]);
    (message.to, message.from) = (1, 2 + rng.below(3));
    let mut near = |number: u64| {
        if rng.one_in(2) {
            number
        } else {
            (number + rng.below(5)).saturating_sub(2)
        }
    };
    (message.term, message.log_term, message.commit_term) =
        (near(status.term), near(last_term).max(1), near(last_term));
    (message.index, message.reject_hint) = (near(status.last_index), near(status.last_index));
    message.commit = near(status.commit + 1).min(status.last_index);
    message.set_snapshot(snapshot(near(status.last_index), near(status.term)).to_proto());
    message.reject = rng.one_in(4);
    if rng.one_in(8) {
        message.request_snapshot = message.index;
    }
    if rng.one_in(64) {
        // The library takes 0 for the term of every entry that it does not have.
        message.log_term = 0;
    }
    if message.get_msg_type() == MsgReadIndex {
        // With a term it would end most runs early, at an assertion of the library.
        message.term = 0;
    }
    if message.get_msg_type() == MsgAppend {
        let term = if rng.one_in(4) {
            message.log_term
        } else {
            message.term
        };
        let entries = (1..=rng.below(4)).map(|offset| entry(message.index + offset, term));
        message.set_entries(entries.collect());
    }
    message
}

#[test]
fn no_message_reaches_an_assertion() {
    let (mut committed, mut installed) = (0, 0);
    let is_covered = cover(200, |seed| {
        let rng = &mut SeededRng::new(seed);
        let mut driver = Driver::new(Settings::default(), SeededRng::new(seed));
        driver
            .start(GROUP, member(1), GroupState::initial(voters([1, 2, 3])))
            .unwrap();
        let mut last_term = 1;
        for step in 0..100 {
            let status = driver.status(GROUP).unwrap();
            // The library has assertions of its own, which fence the group off.
            if let Some(why) = &status.failed {
                assert!(!why.contains("invariant violated"), "seed {seed}: {why}");
                break;
            }
            let bytes = PeerMessage(arbitrary_message(rng, &status, last_term)).encode();
            if let Ok(message) = PeerMessage::decode(bytes.into()) {
                driver.receive(GROUP, message);
            }
            driver.tick(Duration::from_millis(100 * step));
            if rng.one_in(3) {
                continue;
            }
            let out = driver.poll();
            for write in &out.writes {
                last_term = write
                    .snapshot
                    .as_ref()
                    .map_or(last_term, |snapshot| snapshot.term);
                last_term = write.entries.last().map_or(last_term, |entry| entry.term);
            }
            if let Some(write) = out.writes.last().filter(|_| !rng.one_in(3)) {
                driver.persisted(GROUP, write.number);
            }
            for entry in out.committed.iter().flat_map(|batch| &batch.entries) {
                driver.applied(GROUP, entry.index);
                committed += 1;
            }
            for incoming in &out.incoming_snapshots {
                driver.snapshot_applied(GROUP, &incoming.snapshot);
                installed += 1;
            }
            if rng.one_in(8) {
                driver.snapshot_taken(GROUP, status.applied, Bytes::new());
                driver.compact(GROUP, status.applied);
            }
        }
        committed > 100 && installed > 100
    });
    assert!(is_covered, "{committed} entries, {installed} snapshots");
}

#[rstest]
#[case(MessageType::MsgReadIndex, 0, true)]
#[case(MessageType::MsgReadIndex, 1, false)]
#[case(MessageType::MsgHeartbeat, 0, false)]
#[case(MessageType::MsgHeartbeat, 1, true)]
fn only_reads_travel_without_a_term(
    #[case] kind: MessageType,
    #[case] term: u64,
    #[case] is_valid: bool,
) {
    let mut message = Message::default();
    message.set_msg_type(kind);
    (message.to, message.from, message.term) = (1, 2, term);
    let bytes = PeerMessage::new(message).unwrap().encode();
    assert_eq!(PeerMessage::decode(bytes.into()).is_ok(), is_valid);
}
