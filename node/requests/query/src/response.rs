//! Encoded responses, and the commit log position that each waits for.

use bytes::BytesMut;
use cql_protocol::{Consistency, ErrorBody, ErrorCode, Opcode, WriteType};
use node_coordinator::{LogPosition, ReadPermit};

use crate::responder::Responder;

/// A response that was not produced inline.
#[derive(Debug)]
pub(crate) struct Response {
    /// The encoded frame.
    pub(crate) bytes: BytesMut,
    /// Until when it is held back.
    pub(crate) sync: SyncWait,
    /// The memory that it takes, if it was read over several time slices.
    pub(crate) permit: Option<Box<ReadPermit>>,
}

impl Response {
    /// A small answer.
    pub(crate) fn new(bytes: BytesMut, sync: SyncWait) -> Self {
        let permit = None;
        Self {
            bytes,
            sync,
            permit,
        }
    }

    /// An error.
    pub(crate) fn error(responder: &Responder, error: &ErrorBody, sync: SyncWait) -> Self {
        let mut bytes = BytesMut::new();
        responder.error(error, &mut bytes);
        Self::new(bytes, sync)
    }
}

/// The commit log sync that a response waits for.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SyncWait {
    /// It may leave when this position of the shard's log is durable.
    pub(crate) until: LogPosition,
    /// What is answered, for the case that the position never becomes durable.
    pub(crate) request_kind: RequestKind,
}

/// The kind of request, read or write, as errors report it.
#[derive(Debug, Clone, Copy)]
pub(crate) enum RequestKind {
    /// Nothing was written for it.
    Read(Consistency),
    /// It may have been applied.
    Write(Consistency, WriteType),
}

impl SyncWait {
    /// The response may leave immediately.
    pub(crate) const NONE: Self = Self::read(LogPosition::NONE, Consistency::One);

    /// For what was read.
    pub(crate) const fn read(until: LogPosition, level: Consistency) -> Self {
        let request_kind = RequestKind::Read(level);
        Self {
            until,
            request_kind,
        }
    }
}

/// Whether an encoded frame is an error; its opcode is its fifth byte.
pub(crate) fn is_error(frame: &[u8]) -> bool {
    frame.get(4) == Some(&Opcode::Error.code())
}

/// The body of an error that a [`Responder`] has encoded. It follows the nine bytes of the header, and the id of a trace.
fn error_body(frame: &[u8]) -> &[u8] {
    const TRACING: u8 = 2;
    let start = if frame.get(1) == Some(&TRACING) {
        9 + 16
    } else {
        9
    };
    frame.get(start..).unwrap_or_default()
}

/// The code of such an error.
#[inline]
pub(crate) fn error_code(frame: &[u8]) -> Option<ErrorCode> {
    is_error(frame).then(|| {
        let code = error_body(frame).first_chunk();
        code.and_then(|code| ErrorCode::from_code(u32::from_be_bytes(*code)))
            .unwrap_or(ErrorCode::ServerError)
    })
}

/// The message of such an error.
pub(crate) fn error_message(frame: &[u8]) -> &[u8] {
    match error_body(frame) {
        [_, _, _, _, high, low, rest @ ..] => {
            let length = u16::from_be_bytes([*high, *low]);
            rest.get(..length.into()).unwrap_or_default()
        }
        _ => &[],
    }
}
