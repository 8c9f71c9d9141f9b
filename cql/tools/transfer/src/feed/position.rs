//! The position of a feed's reader.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::source::bigint;

/// Its text is a CQL blob. The default precedes the oldest change that is kept.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Position(pub(crate) Arc<[u8]>);

impl Position {
    /// The reader has all changes that were made before this time, by the clocks of the nodes.
    pub(crate) fn micros(&self) -> i64 {
        self.0.get(1..9).and_then(bigint).unwrap_or(0)
    }

    /// The ID of its table; the default has none.
    pub(crate) fn table_id(&self) -> Option<&[u8]> {
        self.0.get(17..33)
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "0x{}", hex::encode(&self.0))
    }
}

impl From<Position> for String {
    fn from(position: Position) -> Self {
        position.to_string()
    }
}

impl TryFrom<String> for Position {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let bytes = text
            .strip_prefix("0x")
            .and_then(|digits| hex::decode(digits).ok());
        Ok(Self(
            bytes
                .ok_or("a position is 0x and pairs of hexadecimal digits")?
                .into(),
        ))
    }
}
