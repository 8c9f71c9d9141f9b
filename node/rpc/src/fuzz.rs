//! What a peer's bytes meet first, for the targets in `tests/fuzz`.

use std::time::Duration;

use bytes::BytesMut;

use crate::answering::{Answering, Arrived};
use crate::asking::Asking;
use crate::hello::{Hello, Opening};
use crate::verb::ECHO;

const TAKES: usize = 4 << 10;

/// Feeds both ends of a connection, in pieces, while time passes.
pub fn frames(bytes: &[u8]) {
    let mut now = Duration::ZERO;
    let (mut answering, mut asking) = (
        Answering::new(TAKES, TAKES, now),
        Asking::new(TAKES, TAKES, now),
    );
    for wait in 0..3 {
        drop(asking.ask(&ECHO, b"", now, Duration::from_secs(wait), ()));
    }
    let (mut requests, mut answers) = (BytesMut::new(), BytesMut::new());
    for piece in bytes.chunks(37) {
        now += Duration::from_millis(400);
        requests.extend_from_slice(piece);
        answers.extend_from_slice(piece);
        while let Ok(Some(arrived)) = answering.take_request(&mut requests, now) {
            if let Arrived::GivenUp(ticket) = arrived {
                answering.answer(ticket, Ok(piece));
            }
        }
        while let Ok(Some(_)) = asking.take_answer(&mut answers, now) {}
        drop((answering.pass_time(now), asking.pass_time(now)));
    }
}

/// Reads the beginning of a connection.
///
/// # Panics
/// What is read is not written the same.
pub fn hello(bytes: &[u8]) {
    if let Some(first) = bytes.first_chunk()
        && let Ok(opening) = Opening::from_bytes(*first)
    {
        assert_eq!(opening.to_bytes(), *first);
    }
    if let Ok(hello) = Hello::from_bytes(bytes) {
        assert_eq!(Hello::from_bytes(&hello.to_bytes()), Ok(hello));
    }
}
