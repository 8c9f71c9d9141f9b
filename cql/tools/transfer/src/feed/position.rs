//! The position of a feed's reader.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::source::bigint;

/// The first byte and the length of the positions whose fields are known; see `docs/internals/cdc.md`.
const FORMAT: (Option<&u8>, usize) = (Some(&1), 55);

/// A time, and the order within it. A transaction has the same place in the feeds of all its tables.
pub(crate) type Place = (i64, u64);

/// Its text is a CQL blob. The default precedes the oldest change that is kept.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Position(pub(crate) Arc<[u8]>);

impl Position {
    /// The reader has all changes that were made before this time, by the clocks of the nodes.
    pub(crate) fn micros(&self) -> i64 {
        self.0.get(1..9).and_then(bigint).unwrap_or(0)
    }

    pub(crate) fn place(&self) -> Place {
        let order = self.0.get(9..17).and_then(bigint).unwrap_or(0);
        (self.micros(), order.cast_unsigned())
    }

    /// The ID of its table; the default has none.
    pub(crate) fn table_id(&self) -> Option<&[u8]> {
        self.0.get(17..33)
    }

    /// The time since which the log of its table has captured all writes.
    pub(crate) fn generation(&self) -> Option<i64> {
        self.0.get(33..41).and_then(bigint)
    }

    /// The position in the same log which the changes and truncations follow that were made at a time or later.
    pub(crate) fn before(&self, micros: i64) -> Option<Self> {
        if (self.0.first(), self.0.len()) != FORMAT {
            return None;
        }
        let last = micros.checked_sub(1)?;
        let truncation = bigint(self.0.get(41..49)?)?.min(last);
        let mut bytes = [
            self.0.get(..1)?,
            &last.to_be_bytes(),
            &u64::MAX.to_be_bytes(),
            self.0.get(17..41)?,
            &truncation.to_be_bytes(),
            self.0.get(49..51)?,
        ]
        .concat();
        let mut crc = flate2::Crc::new();
        crc.update(&bytes);
        bytes.extend(crc.sum().to_be_bytes());
        Some(Self(bytes.into()))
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
