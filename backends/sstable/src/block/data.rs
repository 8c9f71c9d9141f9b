//! Data blocks in the plain encoding, which is also how the cache holds them: prefix-compressed entries and restart points.

use std::cmp::Ordering;
use std::ops::{ControlFlow, Range};

use backend::{Bytes, MAX_KEY_BYTES, Visitor};
use bytes::BytesMut;

use crate::block::input::{Malformed, common_prefix, narrow, put_length, take, take_length};

/// Every so many entries, one has its whole key.
const RESTART_INTERVAL: usize = 16;

/// So has every fourth that is this far behind the last restart point, since each step over a long
/// entry misses the processor's cache. Both rules are part of the format: decoding a split block
/// repeats them.
const RESTART_BYTES: usize = 768;

/// What an entry is: a number below [`Kind::COUNT`]. An SSTable stores a value with any kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Kind(pub(crate) u8);

impl Kind {
    pub(crate) const PUT: Self = Self(0);
    pub(crate) const DELETE: Self = Self(1);
    pub(crate) const OPERAND: Self = Self(2);
    /// The format has room for this many kinds.
    pub(crate) const COUNT: usize = 8;
}

/// Builds one block after another.
#[derive(Default)]
pub(crate) struct DataBuilder {
    bytes: Vec<u8>,
    restarts: Vec<u32>,
    entries: usize,
}

impl DataBuilder {
    pub(crate) fn with_capacity(bytes: usize) -> Self {
        Self {
            bytes: Vec::with_capacity(bytes),
            restarts: Vec::with_capacity(16),
            entries: 0,
        }
    }

    /// Makes room for an entry of so many bytes and for the end of the block.
    pub(crate) fn reserve(&mut self, entry_bytes: usize) {
        // The lengths of the entry, its restart point and the count of those take less than this.
        self.bytes.reserve_exact(entry_bytes + 64);
    }

    /// Adds an entry whose key has exactly `common` leading bytes in common with the one before.
    #[inline]
    pub(crate) fn add(&mut self, key: &[u8], common: usize, kind: Kind, value: &[u8]) {
        let shared = self.begin_entry(key.len(), common, kind, value.len());
        self.bytes.extend_from_slice(key.split_at(shared).1);
        self.bytes.extend_from_slice(value);
    }

    /// As [`Self::add`] for the first of `rows`, each of which is a key and then its value. It adds
    /// one for each of `commons`.
    ///
    /// An uncached read of a split block spends most of its time here. So a short row is copied with
    /// the bytes behind it, which needs no call of `memcpy`.
    #[inline]
    pub(crate) fn add_rows(
        &mut self,
        mut rows: &[u8],
        (key_bytes, value_bytes): (usize, usize),
        kind: Kind,
        commons: &[u32],
    ) {
        const COPY_BYTES: usize = 64;
        let width = key_bytes + value_bytes;
        for common in commons {
            let shared = self.begin_entry(key_bytes, *common as usize, kind, value_bytes);
            let (rest, length) = (rows.split_at(shared).1, width - shared);
            let (end, room) = (
                self.bytes.len() + length,
                self.bytes.spare_capacity_mut().len(),
            );
            match rest.first_chunk::<COPY_BYTES>() {
                Some(copy) if length <= COPY_BYTES && room >= COPY_BYTES => {
                    self.bytes.extend_from_slice(copy);
                    self.bytes.truncate(end);
                }
                Some(_) | None => self.bytes.extend_from_slice(rest.split_at(length).0),
            }
            rows = rest.split_at(length).1;
        }
    }

    /// Writes the lengths of an entry, and returns how many bytes of its key are left out.
    #[inline(always)]
    #[expect(
        clippy::inline_always,
        reason = "decoding a split block calls it for each row"
    )]
    fn begin_entry(
        &mut self,
        key_bytes: usize,
        common: usize,
        kind: Kind,
        value_bytes: usize,
    ) -> usize {
        let mut shared = common;
        let is_far = |last: &u32| self.bytes.len() - *last as usize >= RESTART_BYTES;
        if self.entries.is_multiple_of(4)
            && (self.entries.is_multiple_of(RESTART_INTERVAL)
                || self.restarts.last().is_some_and(is_far))
        {
            self.restarts.push(narrow(self.bytes.len()));
            shared = 0;
        }
        let suffix_and_kind = (key_bytes - shared) * Kind::COUNT + usize::from(kind.0);
        let lengths = [shared, suffix_and_kind, value_bytes];
        if shared | suffix_and_kind | value_bytes < 0x80 {
            self.bytes
                .extend_from_slice(&lengths.map(|it| it.to_le_bytes()[0]));
        } else {
            for length in lengths {
                put_length(&mut self.bytes, length);
            }
        }
        self.entries += 1;
        shared
    }

    pub(crate) fn entries(&self) -> usize {
        self.entries
    }

    /// The length of the block if it ended now.
    pub(crate) fn len(&self) -> usize {
        self.bytes.len() + 4 * self.restarts.len() + 4
    }

    /// Ends the block. The builder is then empty, and builds the next one in `spare`.
    pub(crate) fn finish(&mut self, mut spare: Vec<u8>) -> Vec<u8> {
        let count = narrow(self.restarts.len());
        for number in self.restarts.drain(..).chain([count]) {
            self.bytes.extend_from_slice(&number.to_le_bytes());
        }
        self.entries = 0;
        spare.clear();
        std::mem::replace(&mut self.bytes, spare)
    }
}

/// An entry as it is stored.
pub(crate) struct StoredEntry<'a> {
    shared: usize,
    suffix: &'a [u8],
    pub(crate) kind: Kind,
    /// Where the value is in the block. The next entry follows it.
    pub(crate) value: Range<usize>,
}

impl StoredEntry<'_> {
    /// Turns the key before it into its own.
    #[inline]
    pub(crate) fn complete(&self, key: &mut Vec<u8>) -> Result<(), Malformed> {
        if self.shared > key.len() || self.shared + self.suffix.len() > MAX_KEY_BYTES {
            return Err(Malformed);
        }
        key.truncate(self.shared);
        key.extend_from_slice(self.suffix);
        Ok(())
    }
}

/// A block with at least one entry.
#[derive(Clone, Copy)]
pub(crate) struct DataBlock<'a> {
    entries: &'a [u8],
    restarts: &'a [[u8; 4]],
}

impl<'a> DataBlock<'a> {
    #[inline]
    pub(crate) fn parse(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let (rest, count) = bytes.split_last_chunk().ok_or(Malformed)?;
        let end = rest
            .len()
            .checked_sub(4 * u32::from_le_bytes(*count) as usize);
        let (entries, restarts) = rest.split_at(end.ok_or(Malformed)?);
        let restarts = restarts.as_chunks().0;
        if entries.is_empty() || restarts.first() != Some(&[0; 4]) {
            return Err(Malformed);
        }
        Ok(Self { entries, restarts })
    }

    #[inline(always)]
    #[expect(clippy::inline_always, reason = "a scan calls it for each row")]
    #[expect(clippy::cast_possible_truncation, reason = "a kind is below 8")]
    fn entry_at(entries: &'a [u8], offset: usize) -> Result<StoredEntry<'a>, Malformed> {
        let input = &mut entries.get(offset..).ok_or(Malformed)?;
        let shared = take_length(input)?;
        let suffix_and_kind = take_length(input)?;
        let value_bytes = take_length(input)?;
        let suffix = take(input, suffix_and_kind / Kind::COUNT)?;
        let start = entries.len() - input.len();
        take(input, value_bytes)?;
        Ok(StoredEntry {
            shared,
            suffix,
            kind: Kind((suffix_and_kind % Kind::COUNT) as u8),
            value: start..start + value_bytes,
        })
    }

    /// The offset of the last restart point that is `is_before`, or else of the first.
    #[inline]
    fn restart(&self, is_before: impl Fn(usize) -> bool) -> usize {
        let offset = |restart: &[u8; 4]| u32::from_le_bytes(*restart) as usize;
        let later = self.restarts.get(1..).unwrap_or_default();
        let before = later.partition_point(|restart| is_before(offset(restart)));
        self.restarts.get(before).map_or(0, offset)
    }

    #[inline]
    fn restart_for(&self, key: &[u8]) -> usize {
        self.restart(|at| Self::entry_at(self.entries, at).is_ok_and(|entry| entry.suffix <= key))
    }

    /// Finds a key without putting any key together.
    #[inline]
    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<StoredEntry<'a>>, Malformed> {
        let mut offset = self.restart_for(key);
        // The entry before is below `key`, and has this many leading bytes in common with it.
        let mut matched = 0;
        while offset < self.entries.len() {
            let entry = Self::entry_at(self.entries, offset)?;
            offset = entry.value.end;
            // An entry that shares more repeats the byte that made the one before too low.
            if entry.shared <= matched {
                let rest = key.get(entry.shared..).ok_or(Malformed)?;
                let common = common_prefix(entry.suffix, rest);
                match entry.suffix.get(common).cmp(&rest.get(common)) {
                    Ordering::Less => matched = entry.shared + common,
                    Ordering::Equal => return Ok(Some(entry)),
                    Ordering::Greater => break,
                }
            }
        }
        Ok(None)
    }

    /// Visits the entries in their stored order.
    #[inline]
    pub(crate) fn for_each(
        &self,
        key: &mut Vec<u8>,
        mut visit: impl FnMut(&[u8], Kind, &'a [u8]),
    ) -> Result<(), Malformed> {
        key.clear();
        let mut offset = 0;
        while offset < self.entries.len() {
            let entry = Self::entry_at(self.entries, offset)?;
            entry.complete(key)?;
            offset = entry.value.end;
            visit(
                key,
                entry.kind,
                self.entries.get(entry.value).ok_or(Malformed)?,
            );
        }
        Ok(())
    }

    /// Checks all that reads rely on, and returns the first and the last key.
    pub(crate) fn check(&self) -> Result<(Vec<u8>, Vec<u8>), Malformed> {
        let offsets = self
            .restarts
            .iter()
            .map(|at| u32::from_le_bytes(*at) as usize);
        let mut restarts = offsets.peekable();
        let (mut offset, mut key) = (0, Vec::<u8>::with_capacity(64));
        while offset < self.entries.len() {
            let entry = Self::entry_at(self.entries, offset)?;
            let ascends = if restarts.next_if_eq(&offset).is_some() {
                entry.shared == 0 && entry.suffix > key.as_slice()
            } else {
                // A lookup relies on each other entry sharing all that it can, so one byte decides.
                entry.suffix.first() > key.get(entry.shared)
            };
            if !ascends {
                return Err(Malformed);
            }
            entry.complete(&mut key)?;
            offset = entry.value.end;
        }
        if restarts.next().is_some() {
            return Err(Malformed);
        }
        Ok((Self::entry_at(self.entries, 0)?.suffix.to_vec(), key))
    }
}

/// Makes all keys of a block begin with `space`. They share their first four bytes, so only the
/// restart points store those. A block that nobody else holds is not copied.
pub(crate) fn replace_space(block: Bytes, space: [u8; 4]) -> Result<Bytes, Malformed> {
    let mut block = BytesMut::from(block);
    replace_space_in_place(&mut block, space)?;
    Ok(block.freeze())
}

/// As [`replace_space`].
pub(crate) fn replace_space_in_place(block: &mut [u8], space: [u8; 4]) -> Result<(), Malformed> {
    let entries_end = DataBlock::parse(block)?.entries.len();
    let (entries, restarts) = block.split_at_mut(entries_end);
    let (_count, restarts) = restarts.as_chunks::<4>().0.split_last().ok_or(Malformed)?;
    for restart in restarts {
        let entry = DataBlock::entry_at(entries, u32::from_le_bytes(*restart) as usize)?;
        if entry.shared > 0 {
            return Err(Malformed);
        }
        let key = entry.value.start - entry.suffix.len()..entry.value.start;
        let front = entries.get_mut(key).and_then(|key| key.first_chunk_mut());
        *front.ok_or(Malformed)? = space;
    }
    Ok(())
}

/// A position in a block that it holds. Each move returns whether it found an entry, and else stays on one.
#[derive(Default)]
pub(crate) struct DataCursor {
    block: Bytes,
    entries_end: usize,
    /// Where the current entry begins.
    offset: usize,
    key: Vec<u8>,
    kind: Kind,
    value: Range<usize>,
    /// The entries that a step backward has passed on its way from a restart point, and their keys.
    /// The next steps backward take them, so that a reverse scan decodes each entry once.
    passed: Vec<PassedEntry>,
    passed_keys: Vec<u8>,
}

/// An entry that was decoded. Its key reaches from `key_start` to that of the next one.
struct PassedEntry {
    offset: usize,
    key_start: usize,
    kind: Kind,
    value: Range<usize>,
}

impl DataCursor {
    /// Goes to the first entry of another block.
    pub(crate) fn load(&mut self, block: Bytes) -> Result<(), Malformed> {
        self.entries_end = DataBlock::parse(&block)?.entries.len();
        self.block = block;
        self.forget_passed();
        self.restart_at(0)
    }

    fn restart_at(&mut self, offset: usize) -> Result<(), Malformed> {
        self.key.clear();
        self.read_at(offset)
    }

    #[inline]
    fn read_at(&mut self, offset: usize) -> Result<(), Malformed> {
        let entries = self.block.get(..self.entries_end).ok_or(Malformed)?;
        let entry = DataBlock::entry_at(entries, offset)?;
        entry.complete(&mut self.key)?;
        (self.offset, self.kind, self.value) = (offset, entry.kind, entry.value);
        Ok(())
    }

    #[inline]
    pub(crate) fn next(&mut self) -> Result<bool, Malformed> {
        if self.value.end >= self.entries_end {
            return Ok(false);
        }
        self.read_at(self.value.end)?;
        Ok(true)
    }

    /// Visits the following entries of the block while they have values and are below `limit`, as the
    /// current key must be. It stays on the last one that it has visited.
    ///
    /// It compares few keys: one that repeats the first byte in which its predecessor is below the
    /// limit is below it too.
    #[inline]
    pub(crate) fn visit_below(
        &mut self,
        limit: Option<&[u8]>,
        visitor: &mut Visitor<'_>,
    ) -> Result<ControlFlow<()>, Malformed> {
        let entries = self.block.get(..self.entries_end).ok_or(Malformed)?;
        let mut decisive = limit.map_or(0, |limit| common_prefix(&self.key, limit) + 1);
        while self.value.end < entries.len() {
            let entry = DataBlock::entry_at(entries, self.value.end)?;
            if !matches!(entry.kind, Kind::PUT | Kind::OPERAND) {
                break;
            }
            if entry.shared < decisive {
                let rest = limit.and_then(|limit| limit.get(entry.shared..));
                let rest = rest.unwrap_or_default();
                let common = common_prefix(entry.suffix, rest);
                if entry.suffix.get(common) >= rest.get(common) {
                    break;
                }
                decisive = entry.shared + common + 1;
            }
            entry.complete(&mut self.key)?;
            let value = entries.get(entry.value.clone()).ok_or(Malformed)?;
            (self.offset, self.kind, self.value) = (self.value.end, entry.kind, entry.value);
            if visitor(&self.key, value).is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    pub(crate) fn prev(&mut self) -> Result<bool, Malformed> {
        let offset = self.offset;
        if offset == 0 {
            return Ok(false);
        }
        let Some(before) = self.passed.pop_if(|entry| entry.value.end == offset) else {
            return self.seek_to_entry_before(offset).map(|()| true);
        };
        self.key.clear();
        self.key
            .extend_from_slice(self.passed_keys.split_at(before.key_start).1);
        self.passed_keys.truncate(before.key_start);
        (self.offset, self.kind, self.value) = (before.offset, before.kind, before.value);
        Ok(true)
    }

    pub(crate) fn seek_to_last(&mut self) -> Result<(), Malformed> {
        self.seek_to_entry_before(self.entries_end)
    }

    fn seek_to_entry_before(&mut self, end: usize) -> Result<(), Malformed> {
        self.forget_passed();
        self.restart_at(DataBlock::parse(&self.block)?.restart(|offset| offset < end))?;
        while self.value.end < end {
            // Only a malformed block has more entries between two restart points.
            if self.passed.len() == RESTART_INTERVAL {
                self.forget_passed();
            }
            self.passed.push(PassedEntry {
                offset: self.offset,
                key_start: self.passed_keys.len(),
                kind: self.kind,
                value: self.value.clone(),
            });
            self.passed_keys.extend_from_slice(&self.key);
            self.read_at(self.value.end)?;
        }
        if self.value.end == end {
            Ok(())
        } else {
            Err(Malformed)
        }
    }

    fn forget_passed(&mut self) {
        self.passed.clear();
        self.passed_keys.clear();
    }

    /// Goes to the first key at or above `key`, or else to the last.
    pub(crate) fn seek(&mut self, key: &[u8]) -> Result<bool, Malformed> {
        self.restart_at(DataBlock::parse(&self.block)?.restart_for(key))?;
        while self.key.as_slice() < key {
            if !self.next()? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Lets go of its block.
    pub(crate) fn release(&mut self) {
        self.block = Bytes::new();
    }

    /// Whether it is on a put that has its block to itself. It can leave such an entry without the block.
    pub(crate) fn is_on_only_put(&self) -> bool {
        self.offset == 0 && self.value.end == self.entries_end && self.kind == Kind::PUT
    }

    #[inline]
    pub(crate) fn block(&self) -> &Bytes {
        &self.block
    }

    #[inline]
    pub(crate) fn key(&self) -> &[u8] {
        &self.key
    }

    #[inline]
    pub(crate) fn kind(&self) -> Kind {
        self.kind
    }

    #[inline]
    pub(crate) fn value(&self) -> &[u8] {
        self.block.get(self.value.clone()).unwrap_or_default()
    }

    pub(crate) fn value_bytes(&self) -> Bytes {
        self.block.slice(self.value.clone())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// A cursor on the first entry of a block in which each key is its own value.
    fn cursor_on(keys: &BTreeSet<Vec<u8>>) -> DataCursor {
        let (mut builder, mut last) = (DataBuilder::default(), &[][..]);
        for key in keys {
            builder.add(key, common_prefix(last, key), Kind::PUT, key);
            last = key.as_slice();
        }
        let mut cursor = DataCursor::default();
        cursor.load(builder.finish(Vec::new()).into()).unwrap();
        cursor
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 1000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_check_passes_only_keys_that_ascend_and_share_all_that_they_can(
            sorted in prop::collection::btree_set(prop::collection::vec(0..3_u8, 1..5), 1..24),
            (from, to) in (0..24_usize, 0..24_usize),
            shares_less in 0..24_usize,
        ) {
            let mut keys: Vec<Vec<u8>> = sorted.into_iter().collect();
            if from.max(to) < keys.len() {
                keys[to] = keys[from].clone();
            }
            let (mut builder, mut last, mut is_valid) = (DataBuilder::default(), Vec::<u8>::new(), true);
            for (at, key) in keys.iter().enumerate() {
                let common = common_prefix(&last, key);
                let shared = common.saturating_sub(usize::from(at == shares_less));
                is_valid &= last < *key && (shared == common || at.is_multiple_of(RESTART_INTERVAL));
                builder.add(key, shared, Kind::PUT, b"v");
                last.clone_from(key);
            }
            let block = builder.finish(Vec::new());
            let expected = is_valid.then(|| (keys[0].clone(), last));
            prop_assert_eq!(DataBlock::parse(&block).unwrap().check().ok(), expected);
        }

        #[test]
        fn a_visit_reaches_exactly_the_keys_below_its_limit(
            sorted in prop::collection::btree_set(prop::collection::vec(0..3_u8, 1..6), 1..60),
            limit in prop::option::of(prop::collection::vec(0..3_u8, 1..6)),
        ) {
            let is_below = |key: &&Vec<u8>| limit.as_ref().is_none_or(|limit| *key < limit);
            let expected = Vec::from_iter(sorted.iter().filter(is_below).cloned());
            let mut cursor = cursor_on(&sorted);
            if !expected.is_empty() {
                let mut visited = vec![cursor.key().to_vec()];
                let flow = cursor.visit_below(limit.as_deref(), &mut |key, _| {
                    visited.push(key.to_vec());
                    ControlFlow::Continue(())
                });
                prop_assert_eq!(flow, Ok(ControlFlow::Continue(())));
                prop_assert_eq!(cursor.key(), expected.last().unwrap().as_slice());
                prop_assert_eq!(visited, expected);
            }
        }

        #[test]
        fn steps_in_both_directions_find_the_neighbouring_entries(
            sorted in prop::collection::btree_set(prop::collection::vec(0..3_u8, 1..6), 1..60),
            steps in prop::collection::vec(0..4_u8, 0..200),
        ) {
            let (keys, mut cursor) = (Vec::from_iter(&sorted), cursor_on(&sorted));
            cursor.seek_to_last().unwrap();
            let mut at = keys.len() - 1;
            for step in steps {
                if step == 0 {
                    prop_assert_eq!(cursor.next(), Ok(at + 1 < keys.len()));
                    at = (at + 1).min(keys.len() - 1);
                } else {
                    prop_assert_eq!(cursor.prev(), Ok(at > 0));
                    at = at.saturating_sub(1);
                }
                let key = keys[at].as_slice();
                prop_assert_eq!((cursor.key(), cursor.value()), (key, key));
            }
        }
    }
}
