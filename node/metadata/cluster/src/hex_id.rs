//! The IDs of backups and restores. They are here because a restore marker holds one.

use std::fmt;
use std::num::ParseIntError;

use cql_types::Uuid;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

/// A UUID or a checksum; 32 hexadecimal digits as text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct HexId(pub u128);

impl HexId {
    /// The XXH3-128 of some bytes.
    #[must_use]
    pub fn checksum(bytes: &[u8]) -> Self {
        Self(xxh3_128(bytes))
    }

    /// The same bits as a UUID.
    #[must_use]
    pub const fn uuid(self) -> Uuid {
        Uuid::from_u128(self.0)
    }
}

impl fmt::Display for HexId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl From<Uuid> for HexId {
    fn from(id: Uuid) -> Self {
        Self(id.as_u128())
    }
}

impl From<HexId> for String {
    fn from(id: HexId) -> Self {
        id.to_string()
    }
}

impl TryFrom<String> for HexId {
    type Error = ParseIntError;

    fn try_from(text: String) -> Result<Self, ParseIntError> {
        u128::from_str_radix(&text, 16).map(Self)
    }
}
