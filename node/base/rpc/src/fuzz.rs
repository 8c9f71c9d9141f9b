//! What a peer's bytes meet first, for the targets in `tests/fuzz`.

use std::time::Duration;

use bytes::BytesMut;
use node_env::Deadline;

use crate::client::ClientState;
use crate::connection_error::ConnectionError;
use crate::frame::{self, FrameKind, Header, LZ4};
use crate::handshake::{Hello, Preamble};
use crate::message::REQUEST_PREFIX;
use crate::server::{ServerEvent, ServerState};
use crate::verb::{ECHO, SHARD_ECHO};

const WINDOW: usize = 4 << 10;

/// Feeds both ends of a connection, in pieces, while time passes.
pub fn frames(bytes: &[u8]) {
    drop((requests(bytes), responses(bytes)));
}

fn pieces(bytes: &[u8]) -> impl Iterator<Item = (Duration, &[u8])> {
    (1..)
        .map(|step| Duration::from_millis(400 * step))
        .zip(bytes.chunks(37))
}

fn requests(bytes: &[u8]) -> Result<(), ConnectionError> {
    let (mut server, mut input) = (
        ServerState::new(WINDOW, WINDOW, Duration::ZERO),
        BytesMut::new(),
    );
    for (now, piece) in pieces(bytes) {
        input.extend_from_slice(piece);
        while let Some(event) = server.take_request(&mut input, now)? {
            if let ServerEvent::Cancelled(request_id) = event {
                server.respond(request_id, Ok(piece));
            }
        }
        server.expire(now)?;
        server.close_responses();
    }
    Ok(())
}

fn responses(bytes: &[u8]) -> Result<(), ConnectionError> {
    let (mut client, mut input) = (
        ClientState::new(WINDOW, WINDOW, Duration::ZERO),
        BytesMut::new(),
    );
    for (now, piece) in pieces(bytes) {
        drop(client.send_request(&ECHO, piece, now, Duration::from_secs(1), ()));
        input.extend_from_slice(piece);
        while client.take_response(&mut input, now)?.is_some() {}
        client.expire(now)?;
    }
    Ok(())
}

/// Reads any bytes as a message of requests, and as one of responses to two messages of three.
///
/// # Panics
/// A request is taken from a malformed message, or gets two responses.
pub fn messages(bytes: &[u8]) {
    let now = Duration::ZERO;
    let wire = |kind| {
        let (mut wire, mut header) = (BytesMut::new(), Header::bare(kind));
        header.detail = ECHO.number;
        frame::write(&mut wire, header, bytes);
        wire
    };
    let mut server = ServerState::new(16 * WINDOW, WINDOW, now);
    let (mut input, mut taken) = (wire(FrameKind::Requests), 0);
    while let Ok(Some(ServerEvent::Request {
        body,
        request_id: Some(request_id),
        ..
    })) = server.take_request(&mut input, now)
    {
        taken += REQUEST_PREFIX + body.len();
        server.respond(request_id, Ok(&body));
    }
    assert!(taken == 0 || taken == bytes.len());

    let mut client = ClientState::new(WINDOW, WINDOW, now);
    client.shares_messages = true;
    let deadline = Deadline::never().instant();
    for (waiter, verb) in [&ECHO, &SHARD_ECHO].repeat(3).into_iter().enumerate() {
        let sent = client.send_shared(verb, &[], deadline, || (now, now), waiter);
        assert!(sent.is_ok());
    }
    let (mut input, mut waiters) = (wire(FrameKind::Responses), Vec::new());
    while let Ok(Some((waiter, _))) = client.take_response(&mut input, now) {
        waiters.push(waiter);
    }
    waiters.extend(client.end());
    waiters.sort_unstable();
    assert_eq!(waiters, [0, 1, 2, 3, 4, 5]);
}

/// Reads any bytes as the body of a compressed frame, and compresses a body that repeats them.
///
/// # Panics
/// A body outgrows its limit, or does not survive its compression.
pub fn lz4(bytes: &[u8]) {
    let (header, mut wire) = (Header::bare(FrameKind::Request), BytesMut::new());
    frame::write_flagged(&mut wire, header, LZ4, bytes);
    if let Ok(Some(taken)) = frame::take(&mut wire, WINDOW) {
        assert!(taken.body.len() <= WINDOW);
    }
    let (body, mut wire) = (bytes.repeat(3), BytesMut::new());
    frame::pack(&mut wire, header, &body, true);
    assert!(wire.len() <= frame::HEADER + body.len());
    let taken = frame::take(&mut wire, body.len()).ok().flatten();
    assert_eq!(taken.map(|one| one.body.to_vec()), Some(body));
}

/// Reads the beginning of a connection.
///
/// # Panics
/// What is read is not written the same.
pub fn hello(bytes: &[u8]) {
    if let Some(first) = bytes.first_chunk()
        && let Ok(preamble) = Preamble::from_bytes(*first)
    {
        assert_eq!(preamble.to_bytes(), *first);
    }
    if let Ok(hello) = Hello::from_bytes(bytes) {
        assert_eq!(Hello::from_bytes(&hello.to_bytes()), Ok(hello));
    }
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;

    #[test]
    fn a_damaged_compressed_body_is_refused_or_keeps_its_limit() {
        let mut rng = SeededRng::new(1);
        for _ in 0..2_000 {
            let mut word = vec![0; 1 + rng.index(200)];
            rng.fill(&mut word);
            let mut packed =
                lz4_flex::block::compress_prepend_size(&word.repeat(1 + rng.index(40)));
            let at = rng.index(packed.len());
            packed[at] ^= 1 << rng.below(8);
            packed.truncate(packed.len() - rng.index(2) * rng.index(packed.len()));
            lz4(&packed);
        }
    }

    #[test]
    fn a_damaged_message_is_rejected_or_completes_each_request_once() {
        let mut rng = SeededRng::new(1);
        for _ in 0..5_000 {
            // Small numbers make lengths, call IDs and indexes that are often valid.
            let byte = |rng: &mut SeededRng| [0, 0, 0, 0, 0, 0, 1, 2][rng.index(8)];
            let bytes: Vec<u8> = (0..rng.index(60)).map(|_| byte(&mut rng)).collect();
            messages(&bytes);
        }
    }
}
