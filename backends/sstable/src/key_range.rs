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

    /// Whether two ranges that are not empty share a key.
    pub(crate) fn intersects(&self, other: &Self) -> bool {
        self.overlaps(&other.start, other.end.as_deref())
    }

    pub(crate) fn intersection(&self, other: &Self) -> Self {
        Self {
            start: (&self.start).max(&other.start).clone(),
            end: self.end.iter().chain(&other.end).min().cloned(),
        }
    }

    /// The smallest range that has both.
    pub(crate) fn hull(&self, other: &Self) -> Self {
        let ends = self.end.as_ref().zip(other.end.as_ref());
        Self {
            start: (&self.start).min(&other.start).clone(),
            end: ends.map(|(own, other)| own.max(other).clone()),
        }
    }

    /// Its keys above those of `part`, if it has any.
    pub(crate) fn after(&self, part: &Self) -> Option<Self> {
        let start = part.end.clone().filter(|end| self.ends_after(end))?;
        let end = self.end.clone();
        Some(Self { start, end })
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

/// A key closely below `key`, to ask the hooks about. Most keys have no largest one below them.
pub(crate) fn predecessor(key: &[u8]) -> Bytes {
    match key.split_last() {
        None => Bytes::new(),
        Some((0, front)) => Bytes::copy_from_slice(front),
        Some((last, front)) => [front, &[last - 1], &[0xff; 16]].concat().into(),
    }
}
