//! Bodies of verbs that are no data: CBOR with the names of fields, so that another version skips what it does not know.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Bytes from a peer that are no such value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed message: {why}")]
pub struct BadBody {
    /// What is wrong with them.
    pub why: String,
}

/// The bytes of a value.
#[must_use]
pub fn to_bytes(value: &impl Serialize) -> Vec<u8> {
    let mut out = Vec::new();
    match ciborium::into_writer(value, &mut out) {
        Ok(()) => out,
        Err(error) => unreachable!("failed to encode a message: {error}"),
    }
}

/// The value that the bytes are. Fields that it does not have are skipped.
/// Each crate that calls this compiles the decoder again, so a type that several crates read has its own `from_bytes`.
///
/// # Errors
/// [`BadBody`]: not CBOR, nested too deeply, or a field is missing.
pub fn from_bytes<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, BadBody> {
    ciborium::from_reader(bytes).map_err(|error| BadBody {
        why: error.to_string(),
    })
}
