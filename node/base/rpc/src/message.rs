//! The bodies of frames that several requests or responses share.
//!
//! ```text
//!  requests    for each:  length u16, body
//!  responses   for each:  call u32, index u16, length u16, body
//! ```
//!
//! Numbers are little-endian. The requests of a frame have its verb, call ID and timeout, and a
//! response names its request by the index in that frame. The responses of a frame may belong to
//! different calls.

use bytes::{Buf as _, Bytes};

use crate::frame::BadFrame;

/// The most requests in one message.
pub(crate) const REQUESTS_MAX: usize = 64;

/// The longest body that shares a message. A longer one gains nothing from it.
pub(crate) const BODY_MAX: usize = 4 << 10;

/// The longest message that this node builds.
pub(crate) const BYTES_MAX: usize = 16 << 10;

/// The bytes before the body of a request.
pub(crate) const REQUEST_PREFIX: usize = 2;

/// The bytes before the body of a response.
pub(crate) const RESPONSE_PREFIX: usize = 8;

/// One response of a message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Response {
    pub(crate) call: u32,
    pub(crate) index: u16,
    pub(crate) body: Bytes,
}

fn length_of(body: &[u8]) -> [u8; 2] {
    match u16::try_from(body.len()) {
        Ok(length) => length.to_le_bytes(),
        Err(_) => unreachable!("a body of {} bytes shares a message", body.len()),
    }
}

/// Appends a request of at most [`BODY_MAX`] bytes.
#[inline]
pub(crate) fn put_request(message: &mut Vec<u8>, body: &[u8]) {
    message.extend_from_slice(&length_of(body));
    message.extend_from_slice(body);
}

/// Appends a response of at most [`BODY_MAX`] bytes.
#[inline]
pub(crate) fn put_response(message: &mut Vec<u8>, call: u32, index: u16, body: &[u8]) {
    let ([a, b, c, d], [e, f], [g, h]) = (call.to_le_bytes(), index.to_le_bytes(), length_of(body));
    message.extend_from_slice(&[a, b, c, d, e, f, g, h]);
    message.extend_from_slice(body);
}

/// Checks a whole message of requests, and passes the length of each to `visit`.
pub(crate) fn check_requests(
    mut message: &[u8],
    mut visit: impl FnMut(usize),
) -> Result<(), BadFrame> {
    for _ in 0..REQUESTS_MAX {
        let (length, rest) = message.split_first_chunk().ok_or(BadFrame::Message)?;
        let length = usize::from(u16::from_le_bytes(*length));
        message = rest.get(length..).ok_or(BadFrame::Message)?;
        visit(length);
        if message.is_empty() {
            return Ok(());
        }
    }
    Err(BadFrame::Message)
}

/// Takes the first request from a message.
#[inline]
pub(crate) fn take_request(message: &mut Bytes) -> Result<Bytes, BadFrame> {
    let length = *message.first_chunk().ok_or(BadFrame::Message)?;
    take_body(message, REQUEST_PREFIX, length)
}

/// Takes the first response from a message.
#[inline]
pub(crate) fn take_response(message: &mut Bytes) -> Result<Response, BadFrame> {
    let prefix: [u8; RESPONSE_PREFIX] = *message.first_chunk().ok_or(BadFrame::Message)?;
    let [a, b, c, d, e, f, g, h] = prefix;
    Ok(Response {
        call: u32::from_le_bytes([a, b, c, d]),
        index: u16::from_le_bytes([e, f]),
        body: take_body(message, RESPONSE_PREFIX, [g, h])?,
    })
}

#[inline]
fn take_body(message: &mut Bytes, prefix: usize, length: [u8; 2]) -> Result<Bytes, BadFrame> {
    let length = usize::from(u16::from_le_bytes(length));
    if message.len() < prefix + length {
        return Err(BadFrame::Message);
    }
    message.advance(prefix);
    Ok(message.split_to(length))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn messages_have_these_bytes() {
        let (mut requests, mut responses) = (Vec::new(), Vec::new());
        put_request(&mut requests, b"xy");
        put_request(&mut requests, b"");
        assert_eq!(requests, b"\x02\0xy\0\0");
        put_response(&mut responses, 0x0102_0304, 5, b"z");
        assert_eq!(responses, b"\x04\x03\x02\x01\x05\0\x01\0z");
    }

    #[test]
    fn a_message_has_at_least_one_request_and_at_most_the_limit() {
        let check = |count: usize| check_requests(&vec![0; count * REQUEST_PREFIX], drop);
        assert_eq!(check(0), Err(BadFrame::Message));
        assert_eq!(check(REQUESTS_MAX), Ok(()));
        assert_eq!(check(REQUESTS_MAX + 1), Err(BadFrame::Message));
    }

    proptest! {
        #[test]
        fn bodies_come_back_and_a_truncated_one_is_rejected(
            bodies in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..300), 1..20),
        ) {
            let (mut requests, mut responses) = (Vec::new(), Vec::new());
            for (index, body) in (0..).zip(&bodies) {
                put_request(&mut requests, body);
                put_response(&mut responses, 7, index, body);
            }
            let mut lengths = Vec::new();
            check_requests(&requests, |length| lengths.push(length)).unwrap();
            assert!(lengths.into_iter().eq(bodies.iter().map(Vec::len)));
            check_requests(&requests[..requests.len() - 1], drop).unwrap_err();
            let (mut requests, mut responses) = (Bytes::from(requests), Bytes::from(responses));
            for (index, body) in (0..).zip(bodies) {
                let body = Bytes::from(body);
                let end = RESPONSE_PREFIX + body.len();
                take_response(&mut responses.slice(..end - 1)).unwrap_err();
                assert_eq!(take_request(&mut requests).unwrap(), body);
                assert_eq!(take_response(&mut responses), Ok(Response { call: 7, index, body }));
            }
            assert!(requests.is_empty() && responses.is_empty());
        }
    }
}
