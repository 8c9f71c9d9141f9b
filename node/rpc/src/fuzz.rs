//! What a peer's bytes meet first, for the targets in `tests/fuzz`.

use std::time::Duration;

use bytes::BytesMut;

use crate::answering::{Answering, Arrived};
use crate::asking::Asking;
use crate::broken::Broken;
use crate::hello::{Hello, Opening};
use crate::verb::ECHO;

const TAKES: usize = 4 << 10;

/// Feeds both ends of a connection, in pieces, while time passes.
pub fn frames(bytes: &[u8]) {
    drop((requests(bytes), answers(bytes)));
}

fn pieces(bytes: &[u8]) -> impl Iterator<Item = (Duration, &[u8])> {
    (1..)
        .map(|step| Duration::from_millis(400 * step))
        .zip(bytes.chunks(37))
}

fn requests(bytes: &[u8]) -> Result<(), Broken> {
    let (mut answering, mut input) = (
        Answering::new(TAKES, TAKES, Duration::ZERO),
        BytesMut::new(),
    );
    for (now, piece) in pieces(bytes) {
        input.extend_from_slice(piece);
        while let Some(arrived) = answering.take_request(&mut input, now)? {
            if let Arrived::GivenUp(ticket) = arrived {
                answering.answer(ticket, Ok(piece));
            }
        }
        answering.pass_time(now)?;
    }
    Ok(())
}

fn answers(bytes: &[u8]) -> Result<(), Broken> {
    let (mut asking, mut input) = (Asking::new(TAKES, TAKES, Duration::ZERO), BytesMut::new());
    for (now, piece) in pieces(bytes) {
        drop(asking.ask(&ECHO, piece, now, Duration::from_secs(1), ()));
        input.extend_from_slice(piece);
        while asking.take_answer(&mut input, now)?.is_some() {}
        asking.pass_time(now)?;
    }
    Ok(())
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
