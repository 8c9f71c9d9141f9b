//! A connection's negotiated settings: version, compression, keyspace, events.

use std::sync::Arc;

use cql_protocol::{Encoder, EventTypes, Frame, Opcode, Version};

use crate::responder::Responder;
use crate::statement_cache::Recent;

/// The message for a request that asks for a trace.
const NO_TRACING: &str =
    "tracing is not supported yet: the request was carried out, and there is no trace of it";

/// The state of one client's connection.
#[derive(Debug)]
pub(crate) struct Session {
    /// How answers are written.
    pub(crate) encoder: Encoder,
    /// Whether STARTUP was answered.
    pub(crate) stage: Stage,
    /// Whether the driver routes by tablets.
    pub(crate) knows_tablets: bool,
    /// The keyspace set by USE.
    pub(crate) keyspace: Option<Arc<str>>,
    /// Events that the client registered for.
    pub(crate) events: EventTypes,
    /// The statement that this turn has executed last.
    pub(crate) recent: Recent,
}

/// How far the handshake has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Only STARTUP and OPTIONS are answered.
    Connected,
    /// Everything is answered.
    Ready,
}

impl Session {
    /// Answers the request in a frame.
    pub(crate) fn responder(&mut self, frame: &Frame) -> Responder {
        self.encoder.version = frame.version;
        Responder {
            encoder: Encoder {
                notice: frame.wants_tracing().then_some(NO_TRACING),
                ..self.encoder
            },
            stream: frame.stream,
            // Drivers know the table and the token of prepared statements only.
            wants_routing: self.knows_tablets && frame.opcode == Opcode::Execute,
        }
    }
}

impl Default for Session {
    fn default() -> Self {
        Self {
            encoder: Encoder::new(Version::GREATEST),
            stage: Stage::Connected,
            knows_tablets: false,
            keyspace: None,
            events: EventTypes::default(),
            recent: Recent::default(),
        }
    }
}
