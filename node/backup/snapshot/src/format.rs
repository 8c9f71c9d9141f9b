//! What all files have in common: a version, a checksum, and lengths before their parts.

use std::fmt;

use bytes::{Buf as _, Bytes};
use cql_types::length_u32;
pub use node_cluster::HexId as Id;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Of documents, chunks and steps. It must change with the format of rows.
pub(crate) const VERSION: u8 = 1;
const _: () = assert!(node_storage::StoredRows::FORMAT == 1 && cql_mutation::MUTATION_FORMAT == 1);

/// Why bytes are refused.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    /// A later release has written them.
    #[error("it has format {0}, which is newer than this release reads; use a newer Messina")]
    Newer(u8),
    /// They are not what was written.
    #[error("it is damaged: {0}")]
    Damaged(String),
}

pub(crate) fn damaged(why: impl fmt::Display) -> FormatError {
    FormatError::Damaged(why.to_string())
}

pub(crate) fn check_version(version: u8) -> Result<(), FormatError> {
    match version {
        0 => Err(damaged("it has format 0")),
        VERSION => Ok(()),
        newer => Err(FormatError::Newer(newer)),
    }
}

/// A line with version and checksum, and then JSON.
pub fn encode_document(value: &impl Serialize) -> Vec<u8> {
    let Ok(json) = serde_json::to_vec(value) else {
        unreachable!("the maps of documents have text keys")
    };
    [
        format!("messina backup {VERSION} {}\n", Id::checksum(&json)).as_bytes(),
        &json,
    ]
    .concat()
}

/// Reads what [`encode_document`] wrote.
///
/// # Errors
/// It is newer or damaged.
pub fn decode_document<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, FormatError> {
    let split = || {
        let (line, json) = str::from_utf8(bytes).ok()?.split_once('\n')?;
        let (version, checksum) = line.strip_prefix("messina backup ")?.split_once(' ')?;
        Some((version.parse().ok()?, checksum, json))
    };
    let (version, checksum, json) =
        split().ok_or_else(|| damaged("it is no Messina backup document"))?;
    check_version(version)?;
    if checksum != Id::checksum(json.as_bytes()).to_string() {
        return Err(damaged("checksum mismatch"));
    }
    serde_json::from_str(json).map_err(damaged)
}

pub(crate) fn put_part(part: &[u8], out: &mut Vec<u8>) {
    out.extend(length_u32(part.len()).to_le_bytes());
    out.extend_from_slice(part);
}

pub(crate) fn take_part(bytes: &mut Bytes) -> Result<Bytes, FormatError> {
    match bytes.try_get_u32_le() {
        Ok(length) if length as usize <= bytes.len() => Ok(bytes.split_to(length as usize)),
        Ok(_) | Err(_) => Err(damaged("it is truncated")),
    }
}
