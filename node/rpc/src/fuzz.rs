//! What a peer's bytes meet first, for the targets in `tests/fuzz`.

use std::time::Duration;

use bytes::BytesMut;

use crate::client::ClientState;
use crate::connection_error::ConnectionError;
use crate::handshake::{Hello, Preamble};
use crate::server::{ServerEvent, ServerState};
use crate::verb::ECHO;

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
