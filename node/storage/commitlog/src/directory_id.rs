//! Whose data and logs are.

use std::fmt;

use node_env::Rng;

/// A random number that data and logs of one node share, and no others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DirectoryId(u128);

impl DirectoryId {
    /// Draws the id of a new directory.
    pub fn random(rng: &mut impl Rng) -> Self {
        Self((u128::from(rng.next_u64()) << 64) | u128::from(rng.next_u64()))
    }

    /// The inverse of [`to_bytes`](Self::to_bytes).
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(u128::from_le_bytes(bytes))
    }

    /// Encodes it as in the header of a segment.
    pub const fn to_bytes(self) -> [u8; 16] {
        self.0.to_le_bytes()
    }

    /// The inverse of its text; takes capitals and missing zeros too.
    pub fn parse(text: &str) -> Option<Self> {
        u128::from_str_radix(text, 16).ok().map(Self)
    }
}

/// 32 hexadecimal digits.
impl fmt::Display for DirectoryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}
