//! Where the response to a request goes, and in which form.

use bytes::BytesMut;
use cql_plan::DiagnosticCode;
use cql_protocol::{Encoder, ErrorBody, ErrorCode, Head};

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
    /// A response without content.
    pub(crate) fn void(&self, warnings: &[String], out: &mut BytesMut) {
        self.encoder.void(out, self.head(warnings));
    }

    /// An error. It is not compressed, so that its code can be read from the frame.
    pub(crate) fn error(&self, error: &ErrorBody, out: &mut BytesMut) {
        let encoder = Encoder {
            compression: None,
            ..self.encoder
        };
        encoder.error(out, self.stream, &with_code(error));
    }

    /// The head that comes before the response.
    pub(crate) fn head<'w>(&self, warnings: &'w [String]) -> Head<'w> {
        Head {
            warnings,
            ..Head::new(self.stream)
        }
    }
}

/// The message of an error, and behind it the name of its section in `docs/reference/errors.md`.
pub(crate) fn with_code(error: &ErrorBody) -> ErrorBody {
    let code = error.diagnostic_code.unwrap_or(match error.kind.code() {
        ErrorCode::SyntaxError => "syntax",
        ErrorCode::Invalid => "invalid",
        ErrorCode::FunctionFailure => DiagnosticCode::Function.as_str(),
        ErrorCode::ConfigError | ErrorCode::AlreadyExists => DiagnosticCode::Ddl.as_str(),
        ErrorCode::Unauthorized | ErrorCode::BadCredentials => "unauthorized",
        ErrorCode::Unprepared => "unprepared",
        ErrorCode::ProtocolError => "protocol",
        ErrorCode::Unavailable | ErrorCode::IsBootstrapping => "unavailable",
        ErrorCode::Overloaded => "overloaded",
        ErrorCode::RateLimitError => "rate-limit",
        ErrorCode::ReadTimeout => "read-timeout",
        ErrorCode::ReadFailure => "read-failure",
        ErrorCode::WriteTimeout | ErrorCode::CasWriteUnknown => "write-timeout",
        ErrorCode::WriteFailure | ErrorCode::CdcWriteFailure => "write-failure",
        ErrorCode::TruncateError => "truncate",
        ErrorCode::ServerError => "server",
    });
    // A symbolic link to that page, which `cargo package` replaces with a copy.
    debug_assert!(
        include_str!("../errors.md").contains(&format!("\n## {code}\n")),
        "error code {code} has no section in errors.md"
    );
    ErrorBody::new(
        error.kind.clone(),
        format!("{} [errors#{code}]", error.message),
    )
}
