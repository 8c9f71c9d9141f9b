//! Half-open ranges of keys.

use bytes::Bytes;

/// The keys from `start` up to, and without, `end`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyRange {
    pub(crate) start: Bytes,
    /// `None` ends with the key space. So the default is the range of all keys.
    pub(crate) end: Option<Bytes>,
}

impl KeyRange {
    pub(crate) fn new(start: &[u8], end: Option<&[u8]>) -> Self {
        Self {
            start: Bytes::copy_from_slice(start),
            end: end.map(Bytes::copy_from_slice),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        !self.ends_after(&self.start)
    }

    pub(crate) fn ends_after(&self, key: &[u8]) -> bool {
        self.end.as_deref().is_none_or(|end| key < end)
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        *self.start <= *key && self.ends_after(key)
    }

    /// Whether it shares a key with `start..end`, which is not empty.
    pub(crate) fn overlaps(&self, start: &[u8], end: Option<&[u8]>) -> bool {
        self.ends_after(start) && end.is_none_or(|end| *self.start < *end)
    }
}

/// The smallest key that is above `key`.
pub(crate) fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}
