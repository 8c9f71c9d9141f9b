//! The bytes of table properties; `docs/internals/storage-format.md` has each of them.
//!
//! Records have fixed lengths, so that a point read finds the one of its space without decoding the others.

use std::ops::RangeInclusive;

use backend::{MAX_PROPERTIES_BYTES, Sstable};
use cql_types::{Seconds, Space, WriteTime};

use crate::layout::key::FRONT;
use crate::statistics::histogram::Bucket;
use crate::statistics::row_summary::RowsSummary;

const VERSION: u8 = 1;

pub(super) const SPACE_RECORDS_MAX: usize = 16;
pub(super) const LARGE_RECORDS_MAX: usize = 24;
pub(super) const BUCKET_RECORDS_MAX: usize = 36;

/// It shares a byte with the flags of the rows.
const HAS_OTHER_ENTRIES: u8 = 0x80;

const HEADER_BYTES: usize = 12;
const SPACE_RECORD_BYTES: usize = 93;
const LARGE_RECORD_BYTES: usize = 2 * FRONT + 4;
const BUCKET_RECORD_BYTES: usize = 48;

const _: () = assert!(
    HEADER_BYTES
        + SPACE_RECORDS_MAX * SPACE_RECORD_BYTES
        + LARGE_RECORDS_MAX * LARGE_RECORD_BYTES
        + BUCKET_RECORDS_MAX * BUCKET_RECORD_BYTES
        <= MAX_PROPERTIES_BYTES
);

/// Space and token of a key as one number that orders as keys do. A shorter key is padded with zeros.
#[inline]
pub(crate) fn position_of(key: &[u8]) -> u128 {
    let padded = || std::array::from_fn(|at| key.get(at).copied().unwrap_or(0));
    let [a, b, c, d, token @ ..]: [u8; FRONT] = key.first_chunk().copied().unwrap_or_else(padded);
    u128::from(u32::from_be_bytes([a, b, c, d])) << 64 | u128::from(u64::from_be_bytes(token))
}

/// The first key of a position.
pub(crate) fn key_at(position: u128) -> [u8; FRONT] {
    let [_, _, _, _, key @ ..] = position.to_be_bytes();
    key
}

#[inline]
pub(crate) fn space_of(key: &[u8]) -> Space {
    let [a, b, c, d, ..] = key_at(position_of(key));
    Space(u32::from_be_bytes([a, b, c, d]))
}

/// The spaces between the bounds of an SSTable. Its properties may describe more.
pub(crate) fn spaces_of(sstable: &Sstable<'_>) -> RangeInclusive<Space> {
    space_of(sstable.first_key)..=space_of(sstable.last_key)
}

fn overlap(a: &RangeInclusive<Space>, b: &RangeInclusive<Space>) -> bool {
    a.start() <= b.end() && b.start() <= a.end()
}

/// The entries of one space, or of several small ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SpaceRecord {
    pub(crate) spaces: RangeInclusive<Space>,
    /// It describes rows and heads.
    pub(crate) rows: RowsSummary,
    /// Whether it has an entry that `rows` does not describe, and which so keeps it from expiring.
    pub(crate) has_other_entries: bool,
    /// The latest write time of a row that was not in the future when the SSTable was written.
    pub(crate) window_timestamp: WriteTime,
    /// The bytes of the largest row that no [`LargeRecord`] covers.
    pub(crate) largest_row: u32,
    pub(crate) entries: u64,
    /// The engine's deletes among the entries, and the rows that have only tombstones.
    pub(crate) deletions: u64,
    /// The bytes of keys and values before compression.
    pub(crate) bytes: u64,
}

/// The [positions](position_of) between which there may be unusually large rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LargeRecord {
    pub(crate) first: u128,
    pub(crate) last: u128,
    /// It is `u32::MAX` if a row there must not get an operand.
    pub(crate) largest_row: u32,
}

/// Tombstones and expiring cells of some spaces that can be purged at about the same time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BucketRecord {
    pub(crate) spaces: RangeInclusive<Space>,
    pub(crate) bucket: Bucket,
}

pub(super) fn encode(
    written_at: Seconds,
    spaces: &[SpaceRecord],
    large: &[LargeRecord],
    buckets: &[BucketRecord],
) -> Vec<u8> {
    let counts = [spaces.len(), large.len(), buckets.len()].map(u8::try_from);
    let [Ok(a), Ok(b), Ok(c)] = counts else {
        unreachable!("the collector keeps more records than it may: {counts:?}");
    };
    let mut out = vec![VERSION, a, b, c];
    out.extend(written_at.0.to_le_bytes());
    let put_spaces = |spaces: &RangeInclusive<Space>, out: &mut Vec<u8>| {
        out.extend(spaces.start().0.to_le_bytes());
        out.extend(spaces.end().0.to_le_bytes());
    };
    for record in spaces {
        let rows = &record.rows;
        put_spaces(&record.spaces, &mut out);
        let times = [
            rows.min_timestamp.0,
            rows.max_timestamp.0,
            rows.latest_expiry.0,
            rows.latest_deletion.0,
        ];
        out.extend(times.map(i64::to_le_bytes).as_flattened());
        out.extend(rows.simple_columns.to_le_bytes());
        out.extend(rows.complex_columns.to_le_bytes());
        out.push(rows.flags | (u8::from(record.has_other_entries) * HAS_OTHER_ENTRIES));
        out.extend(record.window_timestamp.0.to_le_bytes());
        out.extend(record.largest_row.to_le_bytes());
        let counts = [record.entries, record.deletions, record.bytes];
        out.extend(counts.map(u64::to_le_bytes).as_flattened());
    }
    for record in large {
        out.extend([record.first, record.last].map(key_at).as_flattened());
        out.extend(record.largest_row.to_le_bytes());
    }
    for BucketRecord { spaces, bucket } in buckets {
        put_spaces(spaces, &mut out);
        let times = [bucket.expires_at.0, bucket.written_at.0, bucket.timestamp.0];
        out.extend(times.map(i64::to_le_bytes).as_flattened());
        out.extend(bucket.value_bytes.to_le_bytes());
        out.extend(bucket.tombstone_bytes.to_le_bytes());
    }
    out
}

/// The fields of one record, whose length has been checked.
struct Fields<'a>(&'a [u8]);

impl Fields<'_> {
    #[inline]
    fn take<const N: usize>(&mut self) -> [u8; N] {
        let Some((field, rest)) = self.0.split_first_chunk() else {
            unreachable!("a record is as long as its fields");
        };
        self.0 = rest;
        *field
    }

    #[inline]
    fn i64(&mut self) -> i64 {
        i64::from_le_bytes(self.take())
    }

    #[inline]
    fn u64(&mut self) -> u64 {
        u64::from_le_bytes(self.take())
    }

    #[inline]
    fn u32(&mut self) -> u32 {
        u32::from_le_bytes(self.take())
    }

    #[inline]
    fn spaces(&mut self) -> RangeInclusive<Space> {
        Space(self.u32())..=Space(self.u32())
    }

    /// The rows, and whether there are other entries.
    #[inline]
    fn rows(&mut self) -> (RowsSummary, bool) {
        let mut rows = RowsSummary {
            min_timestamp: WriteTime(self.i64()),
            max_timestamp: WriteTime(self.i64()),
            latest_expiry: Seconds(self.i64()),
            latest_deletion: Seconds(self.i64()),
            simple_columns: self.u64(),
            complex_columns: self.u64(),
            flags: u8::from_le_bytes(self.take()),
        };
        let has_other_entries = rows.flags & HAS_OTHER_ENTRIES != 0;
        rows.flags &= !HAS_OTHER_ENTRIES;
        (rows, has_other_entries)
    }
}

/// The properties of an SSTable, as they lie.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Properties<'a> {
    /// It is [`Seconds::MIN`] if the writer had no clock.
    pub(crate) written_at: Seconds,
    spaces: &'a [[u8; SPACE_RECORD_BYTES]],
    large: &'a [[u8; LARGE_RECORD_BYTES]],
    buckets: &'a [[u8; BUCKET_RECORD_BYTES]],
}

fn take_records<'a, const N: usize>(rest: &mut &'a [u8], count: u8) -> Option<&'a [[u8; N]]> {
    Some(rest.split_off(..usize::from(count) * N)?.as_chunks().0)
}

impl<'a> Properties<'a> {
    /// Returns `None` if nothing is known of the SSTable.
    #[inline]
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (&[VERSION, spaces, large, buckets, written_at @ ..], mut rest) =
            bytes.split_first_chunk::<HEADER_BYTES>()?
        else {
            return None;
        };
        let properties = Self {
            written_at: Seconds(i64::from_le_bytes(written_at)),
            spaces: take_records(&mut rest, spaces)?,
            large: take_records(&mut rest, large)?,
            buckets: take_records(&mut rest, buckets)?,
        };
        rest.is_empty().then_some(properties)
    }

    /// Describes the rows of one space, perhaps with those of its neighbours.
    #[inline]
    pub(crate) fn rows(&self, space: Space) -> RowsSummary {
        let found = self.spaces.iter().find_map(|record| {
            let mut fields = Fields(record);
            fields.spaces().contains(&space).then(|| fields.rows().0)
        });
        found.unwrap_or(RowsSummary::EMPTY)
    }

    /// The records that have one of these spaces.
    pub(crate) fn spaces(
        &self,
        within: RangeInclusive<Space>,
    ) -> impl Iterator<Item = SpaceRecord> + use<'a> {
        self.spaces.iter().filter_map(move |record| {
            let mut fields = Fields(record);
            let spaces = Some(fields.spaces()).filter(|spaces| overlap(spaces, &within))?;
            let (rows, has_other_entries) = fields.rows();
            Some(SpaceRecord {
                spaces,
                rows,
                has_other_entries,
                window_timestamp: WriteTime(fields.i64()),
                largest_row: fields.u32(),
                entries: fields.u64(),
                deletions: fields.u64(),
                bytes: fields.u64(),
            })
        })
    }

    pub(crate) fn large(&self) -> impl Iterator<Item = LargeRecord> + use<'a> {
        self.large.iter().map(|record| {
            let mut fields = Fields(record);
            LargeRecord {
                first: position_of(&fields.take::<FRONT>()),
                last: position_of(&fields.take::<FRONT>()),
                largest_row: fields.u32(),
            }
        })
    }

    /// The buckets that have one of these spaces.
    pub(crate) fn buckets(
        &self,
        within: RangeInclusive<Space>,
    ) -> impl Iterator<Item = BucketRecord> + use<'a> {
        self.buckets.iter().filter_map(move |record| {
            let mut fields = Fields(record);
            let is_wanted =
                |spaces: &RangeInclusive<_>| !spaces.is_empty() && overlap(spaces, &within);
            Some(BucketRecord {
                spaces: Some(fields.spaces()).filter(is_wanted)?,
                bucket: Bucket {
                    expires_at: Seconds(fields.i64()),
                    written_at: Seconds(fields.i64()),
                    timestamp: WriteTime(fields.i64()),
                    value_bytes: fields.u64(),
                    tombstone_bytes: fields.u64(),
                },
            })
        })
    }
}

/// Decodes arbitrary bytes as table properties, for fuzzing.
///
/// # Panics
/// If what it has decoded does not come back from its own encoding.
pub fn fuzz_properties(bytes: &[u8]) {
    let records = |bytes: &[u8]| {
        let (properties, all) = (Properties::parse(bytes)?, || Space(0)..=Space(u32::MAX));
        Some((
            properties.written_at,
            Vec::from_iter(properties.spaces(all())),
            Vec::from_iter(properties.large()),
            Vec::from_iter(properties.buckets(all())),
        ))
    };
    if let Some(decoded) = records(bytes) {
        let again = encode(decoded.0, &decoded.1, &decoded.2, &decoded.3);
        assert_eq!(records(&again), Some(decoded));
    }
}
