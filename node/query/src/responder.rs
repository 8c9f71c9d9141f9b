//! Where the answer to a request goes, and in which form.

use bytes::BytesMut;
use cql_protocol::{Encoder, ErrorBody, Head};

/// Answers one request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Responder {
    /// Writes answers as the client can read them.
    pub(crate) encoder: Encoder,
    /// The stream of the request.
    pub(crate) stream: i16,
    /// Whether the client wants to hear where a tablet is when it has asked the wrong shard.
    pub(crate) wants_routing: bool,
}

impl Responder {
    /// An answer without content.
    pub(crate) fn void(&self, warnings: &[String], out: &mut BytesMut) {
        self.encoder.void(out, self.head(warnings));
    }

    /// An error.
    pub(crate) fn error(&self, error: &ErrorBody, out: &mut BytesMut) {
        self.encoder.error(out, self.stream, error);
    }

    /// The head that comes before the answer.
    pub(crate) fn head<'w>(&self, warnings: &'w [String]) -> Head<'w> {
        Head {
            warnings,
            ..Head::new(self.stream)
        }
    }
}
