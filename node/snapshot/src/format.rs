//! What all files have in common: a version, a checksum, and lengths before their parts.

use std::fmt;
use std::num::ParseIntError;

use bytes::{Buf as _, Bytes};
use cql_types::{Uuid, length_u32};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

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

/// A UUID or a checksum; 32 hexadecimal digits as text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Id(pub u128);

impl Id {
    /// The XXH3-128 of some bytes.
    #[must_use]
    pub fn checksum(bytes: &[u8]) -> Self {
        Self(xxh3_128(bytes))
    }

    pub(crate) const fn uuid(self) -> Uuid {
        Uuid::from_u128(self.0)
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl From<Uuid> for Id {
    fn from(id: Uuid) -> Self {
        Self(id.as_u128())
    }
}

impl From<Id> for String {
    fn from(id: Id) -> Self {
        id.to_string()
    }
}

impl TryFrom<String> for Id {
    type Error = ParseIntError;

    fn try_from(text: String) -> Result<Self, ParseIntError> {
        u128::from_str_radix(&text, 16).map(Self)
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
