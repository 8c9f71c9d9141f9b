//! Where a row is in its partition: encoded clustering keys, and ranges of them.
//!
//! A position is a byte string in memcmp order: an encoded key (`cql_types::encode_clustering`) or a
//! bound between keys (`cql_types::bound_bytes`). This module only compares them.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use cql_types::{BoundKind, bound_bytes};
use smallvec::SmallVec;

use crate::codec::{DecodeError, OrTruncated as _, Reader, put_bytes, put_varint};

/// Before every row of a partition.
pub const PARTITION_START: &[u8] = &[];

/// After every row of a partition: no encoded key begins with this byte.
pub const PARTITION_END: &[u8] = &[0xff];

/// Keys up to this length need no allocation.
const INLINE_BYTES: usize = 22;

/// An encoded clustering key, or a position between keys; empty for a table without clustering columns. Compares as its
/// bytes do.
///
/// Keys of up to 22 bytes live in the value itself.
#[derive(Clone)]
pub struct ClusteringKey(Repr);

#[derive(Clone)]
enum Repr {
    Inline { len: u8, bytes: [u8; INLINE_BYTES] },
    Heap(Box<[u8]>),
}

impl ClusteringKey {
    /// Copies an encoded key.
    #[must_use]
    #[inline]
    pub fn new(encoded: &[u8]) -> Self {
        let mut bytes = [0; INLINE_BYTES];
        match (bytes.get_mut(..encoded.len()), u8::try_from(encoded.len())) {
            (Some(slot), Ok(len)) => {
                slot.copy_from_slice(encoded);
                Self(Repr::Inline { len, bytes })
            }
            _ => Self(Repr::Heap(Box::from(encoded))),
        }
    }

    /// The position that [`bound_bytes`] gives. A short one takes no allocation.
    #[must_use]
    pub fn bound(prefix: &[u8], kind: BoundKind) -> Self {
        if prefix.len() < INLINE_BYTES
            && let Repr::Inline { len, mut bytes } = Self::new(prefix).0
            && let Some(end) = bytes.get_mut(prefix.len())
        {
            *end = kind.byte();
            return Self(Repr::Inline {
                len: len + 1,
                bytes,
            });
        }
        bound_bytes(prefix, kind).into()
    }

    /// The encoded key.
    #[must_use]
    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        match &self.0 {
            Repr::Inline { len, bytes } => bytes.get(..usize::from(*len)).unwrap_or_default(),
            Repr::Heap(bytes) => bytes,
        }
    }

    /// The position right behind this key. Keys are prefix-free, so nothing lies between a key and the key with a zero byte
    /// behind it.
    #[inline]
    fn successor(&self) -> Self {
        match &self.0 {
            // The room that a key leaves is zero.
            Repr::Inline { len, bytes } if usize::from(*len) < INLINE_BYTES => Self(Repr::Inline {
                len: len + 1,
                bytes: *bytes,
            }),
            Repr::Inline { .. } | Repr::Heap(_) => [self.as_bytes(), &[0]].concat().into(),
        }
    }

    /// Bytes this key takes on the heap.
    #[must_use]
    pub fn heap_bytes(&self) -> usize {
        match &self.0 {
            Repr::Inline { .. } => 0,
            Repr::Heap(bytes) => bytes.len(),
        }
    }
}

impl Default for ClusteringKey {
    fn default() -> Self {
        Self::new(&[])
    }
}

impl From<Vec<u8>> for ClusteringKey {
    fn from(encoded: Vec<u8>) -> Self {
        match encoded.len() {
            0..=INLINE_BYTES => Self::new(&encoded),
            _ => Self(Repr::Heap(encoded.into_boxed_slice())),
        }
    }
}

impl From<&[u8]> for ClusteringKey {
    fn from(encoded: &[u8]) -> Self {
        Self::new(encoded)
    }
}

impl Deref for ClusteringKey {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        self.as_bytes()
    }
}

/// Lets a sorted map be searched by plain bytes.
impl Borrow<[u8]> for ClusteringKey {
    fn borrow(&self) -> &[u8] {
        self.as_bytes()
    }
}

impl PartialEq for ClusteringKey {
    fn eq(&self, other: &Self) -> bool {
        self.as_bytes() == other.as_bytes()
    }
}

impl Eq for ClusteringKey {}

impl PartialOrd for ClusteringKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for ClusteringKey {
    fn cmp(&self, other: &Self) -> Ordering {
        self.as_bytes().cmp(other.as_bytes())
    }
}

impl std::hash::Hash for ClusteringKey {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.as_bytes().hash(state);
    }
}

impl fmt::Debug for ClusteringKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", crate::owned::Hex(self.as_bytes()))
    }
}

/// Positions from `start` up to but not including `end`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Slice {
    /// The first position.
    pub start: ClusteringKey,
    /// The first position after the slice.
    pub end: ClusteringKey,
}

impl Slice {
    /// The whole partition.
    #[must_use]
    pub fn all() -> Self {
        Self {
            start: PARTITION_START.into(),
            end: PARTITION_END.into(),
        }
    }

    /// Only the row with this encoded key.
    #[must_use]
    #[inline]
    pub fn row(key: &[u8]) -> Self {
        let start = ClusteringKey::new(key);
        Self {
            end: start.successor(),
            start,
        }
    }

    /// Whether the slice has `position`.
    #[must_use]
    pub fn contains(&self, position: &[u8]) -> bool {
        self.start.as_bytes() <= position && position < self.end.as_bytes()
    }

    /// The key, if this is [`Slice::row`].
    #[must_use]
    #[inline]
    pub fn single_row(&self) -> Option<&[u8]> {
        match self.end.split_last() {
            // Every read of a table without clustering columns asks, and needs no call of `memcmp`.
            Some((0, [])) => self.start.is_empty().then_some(&[][..]),
            Some((0, key)) if key == self.start.as_bytes() => Some(key),
            _ => None,
        }
    }
}

/// Disjoint slices, not empty, ascending: the rows a read wants.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Slices(SliceList);

/// Most reads have one slice, which takes no allocation. IN may give thousands, which clones share.
#[derive(Debug, Clone, PartialEq, Eq)]
enum SliceList {
    Few(Option<Slice>),
    Many(Arc<[Slice]>),
}

impl From<SmallVec<Slice, 1>> for SliceList {
    fn from(mut slices: SmallVec<Slice, 1>) -> Self {
        match slices.len() {
            0 | 1 => Self::Few(slices.pop()),
            _ => Self::Many(slices.into_vec().into()),
        }
    }
}

impl Slices {
    /// The whole partition.
    #[must_use]
    pub fn all() -> Self {
        Self(SliceList::Few(Some(Slice::all())))
    }

    /// No row: only static columns are wanted.
    #[must_use]
    pub fn none() -> Self {
        Self::new([])
    }

    /// Only the row with this encoded key.
    #[must_use]
    #[inline]
    pub fn row(key: &[u8]) -> Self {
        Self(SliceList::Few(Some(Slice::row(key))))
    }

    /// Sorts, drops empty slices and joins those that touch or overlap.
    #[must_use]
    pub fn new(slices: impl IntoIterator<Item = Slice>) -> Self {
        let slices = slices.into_iter();
        let mut slices: SmallVec<Slice, 1> =
            slices.filter(|slice| slice.start < slice.end).collect();
        slices.sort_by(|a, b| a.start.cmp(&b.start));
        slices.dedup_by(|next, last| {
            let joins = next.start <= last.end;
            if joins && last.end < next.end {
                std::mem::swap(&mut last.end, &mut next.end);
            }
            joins
        });
        Self(slices.into())
    }

    /// Whether one of them has `position`.
    #[must_use]
    pub fn contains(&self, position: &[u8]) -> bool {
        let slices = self.as_slice();
        let at = slices.partition_point(|slice| slice.end.as_bytes() <= position);
        slices.get(at).is_some_and(|slice| slice.contains(position))
    }

    /// The slices, ascending.
    #[must_use]
    #[inline]
    pub fn as_slice(&self) -> &[Slice] {
        match &self.0 {
            SliceList::Few(slice) => slice.as_slice(),
            SliceList::Many(slices) => slices,
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_varint(out, self.as_slice().len() as u64);
        for slice in self.as_slice() {
            put_bytes(out, &slice.start);
            put_bytes(out, &slice.end);
        }
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let count = reader.count(2).or_truncated("the number of slices")?;
        let mut slices: SmallVec<Slice, 1> = SmallVec::with_capacity(count);
        for _ in 0..count {
            let start = ClusteringKey::new(reader.bytes().or_truncated("the start of a slice")?);
            let end = ClusteringKey::new(reader.bytes().or_truncated("the end of a slice")?);
            if start >= end || slices.last().is_some_and(|last| last.end >= start) {
                return Err(DecodeError::NotAscending { what: "slices" });
            }
            slices.push(Slice { start, end });
        }
        Ok(Self(slices.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slice(start: &[u8], end: &[u8]) -> Slice {
        Slice {
            start: start.into(),
            end: end.into(),
        }
    }

    #[test]
    fn keys_compare_as_bytes_whatever_their_home() {
        let short = ClusteringKey::new(b"abc");
        let long = ClusteringKey::new(&[b'a'; 40]);
        assert!(long < short);
        assert_eq!(long.as_bytes(), &[b'a'; 40]);
        assert_eq!(ClusteringKey::from(b"abc".to_vec()), short);
        assert_eq!((short.heap_bytes(), long.heap_bytes()), (0, 40));
        assert_eq!(size_of::<ClusteringKey>(), 24);
    }

    #[test]
    fn a_bound_is_the_same_whatever_its_home() {
        for len in [0, 1, 21, 22, 23] {
            for kind in [BoundKind::StartInclusive, BoundKind::EndInclusive] {
                let prefix = vec![7; len];
                let expected = bound_bytes(&prefix, kind);
                assert_eq!(ClusteringKey::bound(&prefix, kind).as_bytes(), expected);
            }
        }
    }

    #[test]
    fn slices_are_sorted_and_joined() {
        let slices = Slices::new(vec![
            slice(b"d", b"f"),
            slice(b"a", b"b"),
            slice(b"b", b"c"),
            slice(b"x", b"x"),
        ]);
        assert_eq!(slices.as_slice(), [slice(b"a", b"c"), slice(b"d", b"f")]);
        assert_eq!(
            Slices::new(vec![Slice::all(), slice(b"a", b"b")]).as_slice(),
            [Slice::all()]
        );
        let mut out = Vec::new();
        slices.encode(&mut out);
        assert_eq!(Slices::decode(&mut Reader::new(&out)), Ok(slices));
    }

    #[test]
    fn the_slice_of_a_row_has_only_that_row() {
        let row = Slice::row(b"ab");
        assert!(row.contains(b"ab") && !row.contains(b"ab\x00") && !row.contains(b"aa"));
        assert_eq!(row.single_row(), Some(b"ab".as_slice()));
        for len in [0, 1, 21, 22, 23, 40] {
            let key = vec![7; len];
            assert_eq!(Slice::row(&key).single_row(), Some(&key[..]), "{len}");
        }
        assert_eq!(Slice::all().single_row(), None);
    }
}
