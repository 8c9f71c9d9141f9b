//! Versions of the protocol.

use std::fmt;

/// A version that this crate speaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Version {
    /// Version 3.
    V3,
    /// Version 4.
    V4,
    /// Version 5.
    V5,
}

impl Version {
    /// All of them, ascending.
    pub const ALL: &'static [Self] = &[Self::V3, Self::V4, Self::V5];
    /// The oldest supported version.
    pub const LOWEST: Self = Self::V3;
    /// The greatest; what frames are written in while a connection has none.
    pub const GREATEST: Self = Self::V5;

    /// The number.
    #[must_use]
    pub const fn number(self) -> u8 {
        match self {
            Self::V3 => 3,
            Self::V4 => 4,
            Self::V5 => 5,
        }
    }

    /// The version with that number.
    #[must_use]
    pub fn from_number(number: u8) -> Option<Self> {
        match number {
            3 => Some(Self::V3),
            4 => Some(Self::V4),
            5 => Some(Self::V5),
            _ => None,
        }
    }

    /// Whether frames travel in segments, and requests have wide flags.
    #[must_use]
    pub fn has_v5(self) -> bool {
        self >= Self::V5
    }

    /// Whether values may be unset, and responses carry warnings and payloads.
    pub(crate) fn has_v4(self) -> bool {
        self >= Self::V4
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{0}/v{0}", self.number())
    }
}
