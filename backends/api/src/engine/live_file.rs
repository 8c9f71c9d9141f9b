//! The files into which an engine divides its verification (C25).

use std::ops::Range;

use bytes::Bytes;

/// What one call of [`Engine::verify_file`](crate::Engine::verify_file) checks.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LiveFile {
    /// It stays the same across a reopen, and a newer file has a higher one.
    pub number: u64,
    /// About how many bytes its verification reads.
    pub bytes: u64,
    /// A scan of these keys reads all its entries. `None` if no scan does.
    pub keys: Option<Range<Bytes>>,
}

impl LiveFile {
    /// The number that stands for all that is in no other file, such as the manifest.
    pub const REST: u64 = 0;

    /// A file with the entries of `keys`.
    #[must_use]
    pub const fn new(number: u64, bytes: u64, keys: Range<Bytes>) -> Self {
        Self {
            number,
            bytes,
            keys: Some(keys),
        }
    }

    /// The one with the number [`Self::REST`].
    #[must_use]
    pub const fn rest(bytes: u64) -> Self {
        Self {
            number: Self::REST,
            bytes,
            keys: None,
        }
    }
}
