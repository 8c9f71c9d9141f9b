//! The entries of a data block, read in place. The format is that of `lsm-tree` 3; lengths are varints.
//!
//! ```text
//! block     entries, FF, offsets of the restart points, hash index (not used here), trailer
//! entry     type, sequence number, [bytes shared with the restart point's key], length, rest of the key, [length, value]
//! trailer   restart interval (u8), bytes of an offset (u8), number of offsets (u32), where they begin (u32), 21 more bytes
//! ```

use std::cmp::Ordering;
use std::hint::black_box;
use std::ops::Range;

const TRAILER_BYTES: usize = 31;
const END_MARKER: u8 = 0xFF;
const VALUE: u8 = 0;
const TOMBSTONE: u8 = 1;
const WEAK_TOMBSTONE: u8 = 2;

const CACHE_LINE_BYTES: usize = 64;

/// A longer restart interval has long values, which a search jumps over.
const PREFETCH_BYTES_MAX: usize = 4096;

/// A block that passed its checksum, and is no data block.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Malformed;

impl From<Malformed> for lsm_tree::Error {
    fn from(_: Malformed) -> Self {
        Self::InvalidHeader("data block entry")
    }
}

/// Where an entry's parts are in its block.
#[derive(Clone, Debug, Default)]
pub(super) struct BlockEntry {
    /// Keys ascend, so it shares at least as many bytes with the key before it.
    pub(super) shared: usize,
    pub(super) rest: Range<usize>,
    /// `None` for a tombstone.
    pub(super) value: Option<Range<usize>>,
}

/// The place of the next entry.
#[derive(Clone, Copy, Debug)]
pub(super) struct BlockPosition {
    offset: usize,
    restart_interval: u8,
    until_restart: u8,
}

struct Trailer<'a> {
    restart_interval: u8,
    offset_bytes: usize,
    offsets: &'a [u8],
    entries_end: usize,
}

impl<'a> Trailer<'a> {
    fn parse(block: &'a [u8]) -> Option<Self> {
        let [
            restart_interval @ 1..=u8::MAX,
            width @ (2 | 4),
            a,
            b,
            c,
            d,
            e,
            f,
            g,
            h,
            ..,
        ] = *block.last_chunk::<TRAILER_BYTES>()?
        else {
            return None;
        };
        let count = u32::from_le_bytes([a, b, c, d]) as usize;
        let start = u32::from_le_bytes([e, f, g, h]) as usize;
        Some(Self {
            restart_interval,
            offset_bytes: width.into(),
            offsets: block
                .get(start..)?
                .get(..count.checked_mul(width.into())?)?,
            entries_end: start,
        })
    }

    fn restart(&self, number: usize) -> Option<BlockPosition> {
        let offset = match *self
            .offsets
            .get(number * self.offset_bytes..)?
            .get(..self.offset_bytes)?
        {
            [a, b] => u16::from_le_bytes([a, b]).into(),
            [a, b, c, d] => u32::from_le_bytes([a, b, c, d]) as usize,
            _ => return None,
        };
        Some(BlockPosition {
            offset,
            restart_interval: self.restart_interval,
            until_restart: 0,
        })
    }
}

#[inline(always)]
fn varint(block: &[u8], at: &mut usize) -> Result<u64, Malformed> {
    match block.get(*at) {
        Some(&byte) if byte < 0x80 => {
            *at += 1;
            Ok(byte.into())
        }
        _ => {
            let (value, end) = long_varint(block, *at)?;
            *at = end;
            Ok(value)
        }
    }
}

fn long_varint(block: &[u8], mut at: usize) -> Result<(u64, usize), Malformed> {
    let (mut value, mut shift) = (0, 0);
    loop {
        let byte = *block.get(at).ok_or(Malformed)?;
        at += 1;
        value |= u64::from(byte & 0x7F).checked_shl(shift).ok_or(Malformed)?;
        if byte < 0x80 {
            return Ok((value, at));
        }
        shift += 7;
    }
}

#[inline(always)]
fn length(block: &[u8], at: &mut usize) -> Result<usize, Malformed> {
    let length = u32::try_from(varint(block, at)?).map_err(|_| Malformed)?;
    Ok(length as usize)
}

/// A length, and so many bytes.
#[inline(always)]
fn span(block: &[u8], at: &mut usize) -> Result<Range<usize>, Malformed> {
    let length = length(block, at)?;
    let start = *at;
    *at = start
        .checked_add(length)
        .filter(|end| *end <= block.len())
        .ok_or(Malformed)?;
    Ok(start..*at)
}

impl BlockPosition {
    pub(super) fn first(block: &[u8]) -> Result<Self, Malformed> {
        Trailer::parse(block)
            .and_then(|trailer| trailer.restart(0))
            .ok_or(Malformed)
    }

    /// Reads an entry, whose ranges lie within the block, and moves behind it.
    #[inline(always)]
    pub(super) fn next(&mut self, block: &[u8]) -> Result<Option<BlockEntry>, Malformed> {
        let has_value = match block.get(self.offset) {
            Some(&VALUE) => true,
            Some(&(TOMBSTONE | WEAK_TOMBSTONE)) => false,
            Some(&END_MARKER) => return Ok(None),
            Some(_) | None => return Err(Malformed),
        };
        let at = &mut { self.offset + 1 };
        let _sequence_number = varint(block, at)?;
        let (shared, until_restart) = match self.until_restart {
            0 => (0, self.restart_interval),
            left => (length(block, at)?, left),
        };
        let rest = span(block, at)?;
        let value = has_value.then(|| span(block, at)).transpose()?;
        (self.offset, self.until_restart) = (*at, until_restart - 1);
        Ok(Some(BlockEntry {
            shared,
            rest,
            value,
        }))
    }
}

/// The first entry at or behind a key.
pub(super) struct Found {
    /// Its shared bytes are those of the key that was sought.
    pub(super) entry: BlockEntry,
    pub(super) is_equal: bool,
    pub(super) next: BlockPosition,
}

/// The last restart point before `key`, or the first one; and the bytes up to the next.
#[inline]
fn interval<'a>(block: &'a [u8], key: &[u8]) -> Result<(BlockPosition, &'a [u8]), Malformed> {
    let trailer = Trailer::parse(block).ok_or(Malformed)?;
    let (mut low, mut high) = (0, trailer.offsets.len() / trailer.offset_bytes);
    while high - low > 1 {
        let middle = low.midpoint(high);
        let entry = trailer.restart(middle).ok_or(Malformed)?.next(block)?;
        if block.get(entry.ok_or(Malformed)?.rest).ok_or(Malformed)? < key {
            low = middle;
        } else {
            high = middle;
        }
    }
    let start = trailer.restart(low).ok_or(Malformed)?;
    let end = trailer
        .restart(high)
        .map_or(trailer.entries_end, |end| end.offset);
    Ok((start, block.get(start.offset..end).unwrap_or_default()))
}

/// Loads into the processor's cache what the first steps of a search read, for many blocks at once, so that the loads overlap.
pub(crate) fn prefetch_restart_points<'a>(blocks: impl Iterator<Item = &'a [u8]> + Clone) {
    black_box(
        blocks
            .clone()
            .fold(0, |all, block| all | block.last().copied().unwrap_or(0)),
    );
    let middle = |block: &[u8]| {
        let trailer = Trailer::parse(block)?;
        block
            .get(
                trailer
                    .restart(trailer.offsets.len() / trailer.offset_bytes / 2)?
                    .offset,
            )
            .copied()
    };
    black_box(blocks.filter_map(middle).fold(0, |all, byte| all | byte));
}

/// Finds the first entry at or behind `key`, which is the newest version of its key.
pub(super) fn seek(block: &[u8], key: &[u8]) -> Result<Option<Found>, Malformed> {
    let bytes = |range: &Range<usize>| block.get(range.clone()).ok_or(Malformed);
    let (mut next, entries) = interval(block, key)?;
    prefetch(entries);
    // The bytes that `key` shares with the restart point, which lies before it.
    let mut common = 0;
    loop {
        let is_restart = next.until_restart == 0;
        let Some(entry) = next.next(block)? else {
            return Ok(None);
        };
        if entry.shared > common {
            continue;
        }
        let rest = bytes(&entry.rest)?;
        match rest.cmp(key.get(entry.shared..).ok_or(Malformed)?) {
            Ordering::Less if is_restart => {
                common = rest.iter().zip(key).take_while(|(a, b)| a == b).count();
            }
            Ordering::Less => {}
            order => {
                let is_equal = order.is_eq();
                return Ok(Some(Found {
                    entry,
                    is_equal,
                    next,
                }));
            }
        }
    }
}

/// Each entry says where the next one is, so a search would wait for one cache line after the other. These loads overlap.
#[inline]
fn prefetch(bytes: &[u8]) {
    if bytes.len() <= PREFETCH_BYTES_MAX {
        black_box(
            bytes
                .iter()
                .step_by(CACHE_LINE_BYTES)
                .fold(0, |all, byte| all | byte),
        );
    }
}

#[cfg(test)]
pub(super) mod tests {
    use lsm_tree::table::block::{BlockType, Header};
    use lsm_tree::table::{Block, DataBlock};
    use lsm_tree::{Checksum, InternalValue, ValueType};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    type Entry = (Vec<u8>, Option<Vec<u8>>);

    pub(in crate::table) fn block(block_type: BlockType, data: Vec<u8>) -> Block {
        let header = Header {
            block_type,
            checksum: Checksum::from_raw(0),
            data_length: 0,
            uncompressed_length: 0,
        };
        Block {
            header,
            data: data.into(),
        }
    }

    /// Few letters, so that keys repeat and begin each other.
    pub(in crate::table) fn key() -> impl Strategy<Value = Vec<u8>> {
        proptest::collection::vec(
            prop_oneof![4 => Just(0), 1 => Just(1), 1 => Just(0xFF)],
            1..12,
        )
    }

    /// Entries, and their block as the tree writes it. Above 64 KiB it has wider offsets.
    fn encoded() -> impl Strategy<Value = (Vec<Entry>, Vec<u8>)> {
        let length = prop_oneof![50 => 0..200_usize, 1 => Just(70_000)];
        let value = proptest::option::of(
            (any::<u8>(), length).prop_map(|(byte, length)| vec![byte; length]),
        );
        let entries = proptest::collection::vec((key(), value), 1..60);
        (
            entries,
            1..=17_u8,
            prop_oneof![Just(0.0), Just(1.5)],
            any::<u64>(),
        )
            .prop_map(|(mut entries, interval, hash_ratio, seqno)| {
                entries.sort_by(|a, b| a.0.cmp(&b.0));
                let item = |(key, value): &Entry| match value {
                    Some(value) => InternalValue::from_components(
                        &key[..],
                        &value[..],
                        seqno,
                        ValueType::Value,
                    ),
                    None => InternalValue::new_tombstone(&key[..], seqno),
                };
                let items = Vec::from_iter(entries.iter().map(item));
                (
                    entries,
                    DataBlock::encode_into_vec(&items, interval, hash_ratio).unwrap(),
                )
            })
    }

    /// The entries from `first` on; `key` has the bytes that it shares.
    fn rest(
        block: &[u8],
        mut key: Vec<u8>,
        first: Option<BlockEntry>,
        mut next: BlockPosition,
    ) -> Result<Vec<Entry>, Malformed> {
        let (mut entries, mut current) = (Vec::new(), first);
        while let Some(entry) = current {
            key.truncate(entry.shared);
            key.extend(block.get(entry.rest).unwrap());
            entries.push((
                key.clone(),
                entry.value.map(|value| block.get(value).unwrap().to_vec()),
            ));
            current = next.next(block)?;
        }
        Ok(entries)
    }

    fn from(block: &[u8], key: &[u8]) -> Result<(bool, Vec<Entry>), Malformed> {
        match seek(block, key)? {
            Some(found) => Ok((
                found.is_equal,
                rest(block, key.to_vec(), Some(found.entry), found.next)?,
            )),
            None => Ok((false, Vec::new())),
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn reads_what_the_tree_writes((entries, block) in encoded(), others in proptest::collection::vec(key(), 10)) {
            let mut position = BlockPosition::first(&block).unwrap();
            let first = position.next(&block).unwrap();
            prop_assert_eq!(&rest(&block, Vec::new(), first, position).unwrap(), &entries);
            for key in others.iter().chain(entries.iter().map(|(key, _)| key)) {
                let expected = Vec::from_iter(entries.iter().filter(|(found, _)| found >= key).cloned());
                let is_equal = expected.first().is_some_and(|(found, _)| found == key);
                prop_assert_eq!(from(&block, key), Ok((is_equal, expected)));
            }
        }

        #[test]
        fn changed_bytes_give_an_error_or_entries_of_the_block(
            (_, mut block) in encoded(),
            changes in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..8),
            key in key(),
        ) {
            for (at, byte) in changes {
                *at.get_mut(&mut block) = byte;
            }
            let entries = from(&block, &key).map(|(_, entries)| entries).unwrap_or_default();
            prop_assert!(entries.len() < block.len());
        }
    }
}
