//! Answers, and until when they are held back.

use bytes::BytesMut;
use cql_protocol::{Consistency, ErrorBody, ErrorCode, Opcode, WriteType};
use node_coordinator::{LogPosition, ReadRoom};

use crate::responder::Responder;

/// An answer that came later.
#[derive(Debug)]
pub(crate) struct Answer {
    /// The encoded frame.
    pub(crate) bytes: BytesMut,
    /// Until when it is held back.
    pub(crate) hold: Hold,
    /// The memory that it takes, if it was read over several turns.
    pub(crate) room: Option<Box<ReadRoom>>,
}

impl Answer {
    /// A small answer.
    pub(crate) fn new(bytes: BytesMut, hold: Hold) -> Self {
        let room = None;
        Self { bytes, hold, room }
    }

    /// An error.
    pub(crate) fn error(responder: &Responder, error: &ErrorBody, hold: Hold) -> Self {
        let mut bytes = BytesMut::new();
        responder.error(error, &mut bytes);
        Self::new(bytes, hold)
    }
}

/// Until when an answer is held back.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Hold {
    /// It may leave when this position of the shard's log is durable.
    pub(crate) until: LogPosition,
    /// What is answered, for the case that the position never becomes durable.
    pub(crate) work: Work,
}

/// The kind of request, read or write, as errors report it.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Work {
    /// Nothing was written for it.
    Read(Consistency),
    /// It may have been applied.
    Write(Consistency, WriteType),
}

impl Hold {
    /// The answer may leave at once.
    pub(crate) const NONE: Self = Self::read(LogPosition::NONE, Consistency::One);

    /// For what was read.
    pub(crate) const fn read(until: LogPosition, level: Consistency) -> Self {
        let work = Work::Read(level);
        Self { until, work }
    }
}

/// Whether an encoded frame is an error; its opcode is its fifth byte.
pub(crate) fn is_error(frame: &[u8]) -> bool {
    frame.get(4) == Some(&Opcode::Error.code())
}

/// Whether an encoded frame may be a syntax error. The code follows the nine bytes of the header, unless a flag in the second one
/// says that the body is compressed.
pub(crate) fn may_be_syntax_error(frame: &[u8]) -> bool {
    let code = ErrorCode::SyntaxError.code().to_be_bytes();
    is_error(frame) && (frame.get(1) != Some(&0) || frame.get(9..13) == Some(&code))
}
