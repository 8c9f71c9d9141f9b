//! Errors in protocol messages.

use std::borrow::Cow;
use std::fmt;

/// Bytes that are no message, or a message against the rules.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProtocolError {
    /// The body ends before an item does.
    #[error(
        "Malformed message: {what} at byte {at} needs {needed} bytes, but only {left} are left"
    )]
    Truncated {
        /// The item that was being read, for the message.
        what: &'static str,
        /// Where it begins, in bytes from the start of the body.
        at: usize,
        /// Bytes it should have.
        needed: usize,
        /// Bytes that are left.
        left: usize,
    },
    /// A length or count that cannot be.
    #[error("Malformed message: {what} at byte {at} has the invalid length {length}")]
    Length {
        /// The item that was being read, for the message.
        what: &'static str,
        /// Where it begins.
        at: usize,
        /// The length.
        length: i64,
    },
    /// Text that is not UTF-8.
    #[error("Malformed message: {what} at byte {at} is not UTF-8")]
    Utf8 {
        /// The item that was being read, for the message.
        what: &'static str,
        /// Where it begins.
        at: usize,
    },
    /// A code or word that is not one of those known.
    #[error("Unknown {what} {found} at byte {at}")]
    Unknown {
        /// The kind of code, for the message.
        what: &'static str,
        /// Where it is.
        at: usize,
        /// The code or word.
        found: String,
    },
    /// A message against the rules of the protocol.
    #[error("{0}")]
    Rule(Cow<'static, str>),
    /// A message that is well formed and asks for something that makes no sense; answered with `INVALID`.
    #[error("{0}")]
    Invalid(Cow<'static, str>),
    /// A message for which there was no memory or no time; answered with `OVERLOADED`.
    #[error("{0}")]
    Overloaded(Cow<'static, str>),
}

impl ProtocolError {
    #[cold]
    pub(crate) fn unknown(what: &'static str, at: usize, found: impl fmt::Display) -> Self {
        Self::Unknown {
            what,
            at,
            found: found.to_string(),
        }
    }

    /// For a body of more bytes than are accepted.
    pub(crate) fn too_big(length: usize, max: usize) -> Self {
        let why =
            format!("Request is too big: length {length} exceeds maximum allowed length {max}");
        Self::Invalid(why.into())
    }
}
