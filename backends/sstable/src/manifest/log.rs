//! The layout of a manifest: two copies of one log, and what their differences mean.
//!
//! Each half of the file has a header, records, and then zeros. A record is synced in the first half
//! before it is written to the second. So a crash can tear it only in the first half, while the
//! second has nothing of it. Anything else that is unreadable in both halves is damage.

use std::ops::Range;

use xxhash_rust::xxh3::xxh3_64_with_seed;

const MAGIC: [u8; 8] = *b"MSSTMANI";
pub(super) const FORMAT_VERSION: u64 = 1;

/// The same layout, with encrypted records.
pub(super) const ENCRYPTED_FORMAT_VERSION: u64 = 2;

/// The magic, the format version, the length of a half, and a checksum.
pub(super) const HEADER_BYTES: usize = 32;

/// The length and the checksum in front of a record.
pub(super) const FRAME_BYTES: usize = 16;

/// The halves share no page.
pub(super) const PAGE_BYTES: usize = 4096;

/// What the header of a half says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) format_version: u64,
    pub(super) half_bytes: u64,
}

impl Header {
    pub(super) fn encode(self) -> Vec<u8> {
        let words = [
            MAGIC,
            self.format_version.to_le_bytes(),
            self.half_bytes.to_le_bytes(),
        ];
        let mut bytes = words.concat();
        bytes.extend(xxh3_64_with_seed(&bytes, 0).to_le_bytes());
        bytes
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let header = Self {
            format_version: word(bytes, 8)?,
            half_bytes: word(bytes, 16)?,
        };
        bytes.starts_with(&header.encode()).then_some(header)
    }
}

/// A record as it is stored at `offset` of a half.
pub(super) fn frame(offset: usize, record: &[u8]) -> Vec<u8> {
    let length = (record.len() as u64).to_le_bytes();
    [&length, &checksum(offset, record).to_le_bytes(), record].concat()
}

/// It covers the offset, so that a write that went to the wrong place does not count.
fn checksum(offset: usize, record: &[u8]) -> u64 {
    xxh3_64_with_seed(record, offset as u64)
}

fn word(bytes: &[u8], offset: usize) -> Option<u64> {
    Some(u64::from_le_bytes(*bytes.get(offset..)?.first_chunk()?))
}

/// The checksum and the bytes that the frame at `offset` claims, if they lie within the half.
fn claim(half: &[u8], offset: usize) -> Option<(u64, &[u8])> {
    let length = usize::try_from(word(half, offset)?)
        .ok()
        .filter(|it| *it > 0)?;
    let record = half.get(offset + FRAME_BYTES..)?.get(..length)?;
    Some((word(half, offset + 8)?, record))
}

fn record_at(half: &[u8], offset: usize) -> Option<&[u8]> {
    let (sum, record) = claim(half, offset)?;
    (sum == checksum(offset, record)).then_some(record)
}

/// The bytes from `offset` on that may not be zero.
fn written_from(half: &[u8], offset: usize) -> Range<usize> {
    static ZEROS: [u8; PAGE_BYTES] = [0; PAGE_BYTES];
    let mut pages = half.get(offset..).unwrap_or_default().chunks(PAGE_BYTES);
    let last = pages.rposition(|page| !ZEROS.starts_with(page));
    offset..last.map_or(offset, |last| {
        half.len().min(offset + (last + 1) * PAGE_BYTES)
    })
}

/// A write that makes the halves agree. Each is synced before the next.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Repair {
    /// The offset in the file.
    pub(super) offset: usize,
    pub(super) bytes: Vec<u8>,
}

/// The content of a manifest.
#[derive(Debug, Default)]
pub(super) struct Log<'a> {
    /// The records with their offsets. The first is a snapshot.
    pub(super) records: Vec<(usize, &'a [u8])>,
    /// Where the next record goes.
    pub(super) end: usize,
    pub(super) repairs: Vec<Repair>,
    /// The offsets in the file of the damaged copies, which no crash explains.
    pub(super) damaged: Vec<usize>,
    /// The last record is only in the first half, and so may not have been synced.
    pub(super) is_tail_unsynced: bool,
}

/// Reads a file that has two halves with the given header.
///
/// # Errors
/// The offset of a record that is damaged in both halves.
pub(super) fn parse(file: &[u8], header: Header) -> Result<Log<'_>, usize> {
    let half_bytes = file.len() / 2;
    let (first, second) = file.split_at(half_bytes);
    let mut log = Log {
        end: HEADER_BYTES,
        ..Log::default()
    };
    for (offset, half) in [(0, first), (half_bytes, second)] {
        if Header::decode(half) != Some(header) {
            log.restore(offset, header.encode());
        }
    }
    loop {
        let offset = log.end;
        let in_first = record_at(first, offset);
        let Some(record) = in_first.or_else(|| record_at(second, offset)) else {
            break;
        };
        log.end += FRAME_BYTES + record.len();
        if in_first.is_none() {
            log.restore(offset, frame(offset, record));
        } else if first.get(offset..log.end) != second.get(offset..log.end) {
            let bytes = frame(offset, record);
            let is_last = [first, second]
                .iter()
                .all(|it| record_at(it, log.end).is_none());
            if is_last && !log.records.is_empty() {
                // It is written again, since a sync that has failed is not repeated by another.
                log.is_tail_unsynced = true;
                for offset in [offset, half_bytes + offset] {
                    let bytes = bytes.clone();
                    log.repairs.push(Repair { offset, bytes });
                }
            } else {
                log.restore(half_bytes + offset, bytes);
            }
        }
        log.records.push((offset, record));
    }
    let rests = [first, second].map(|half| written_from(half, log.end));
    let has_record =
        |half, rest: &Range<usize>| rest.clone().any(|at| record_at(half, at).is_some());
    let was_acknowledged = match rests.each_ref().map(Range::is_empty) {
        [true, true] => false,
        [false, true] => has_record(first, &rests[0]),
        // Damage to unused room does not look like a frame.
        [true, false] => {
            claim(second, log.end).is_some_and(|(sum, _)| sum != 0) || has_record(second, &rests[1])
        }
        [false, false] => true,
    };
    if was_acknowledged || log.records.is_empty() {
        return Err(log.end);
    }
    for (base, rest) in [0, half_bytes].into_iter().zip(rests) {
        if !rest.is_empty() {
            log.repairs.push(Repair {
                offset: base + rest.start,
                bytes: vec![0; rest.len()],
            });
        }
    }
    Ok(log)
}

impl Log<'_> {
    fn restore(&mut self, offset: usize, bytes: Vec<u8>) {
        self.damaged.push(offset);
        self.repairs.push(Repair { offset, bytes });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HALF: usize = 256;
    const HEADER: Header = Header {
        format_version: FORMAT_VERSION,
        half_bytes: HALF as u64,
    };
    const RECORDS: [&[u8]; 3] = [b"snapshot", b"the first edit", b"the second edit"];

    fn half(records: usize) -> Vec<u8> {
        let mut half = HEADER.encode();
        for record in &RECORDS[..records] {
            half.extend(frame(half.len(), record));
        }
        half
    }

    fn file(mut first: Vec<u8>, mut second: Vec<u8>) -> Vec<u8> {
        first.resize(HALF, 0);
        second.resize(HALF, 0);
        [first, second].concat()
    }

    /// How many records `file` has. Its repairs must give the file that has just those.
    fn repaired(mut bytes: Vec<u8>) -> Result<usize, usize> {
        let log = parse(&bytes, HEADER)?;
        let count = log.records.len();
        for Repair { offset, bytes: new } in log.repairs {
            bytes[offset..][..new.len()].copy_from_slice(&new);
        }
        assert_eq!(bytes, file(half(count), half(count)));
        Ok(count)
    }

    #[test]
    fn one_damaged_byte_costs_nothing() {
        for offset in 0..2 * HALF {
            let mut bytes = file(half(3), half(3));
            bytes[offset] ^= 0x10;
            assert_eq!(repaired(bytes), Ok(3), "at {offset}");
        }
    }

    #[test]
    fn a_record_that_is_damaged_twice_is_not_taken_for_a_torn_tail() {
        for offset in HEADER_BYTES..half(3).len() {
            let mut damaged = half(3);
            damaged[offset] ^= 0x10;
            assert!(
                repaired(file(damaged.clone(), damaged)).is_err(),
                "at {offset}"
            );
        }
        for length in (half(2).len() + 1)..half(3).len() {
            let cut = half(3)[..length].to_vec();
            assert_eq!(repaired(file(cut.clone(), cut)), Err(half(2).len()));
        }
    }

    #[test]
    fn records_behind_a_damaged_length_count_if_the_other_half_has_lost_them() {
        let mut damaged = half(3);
        damaged[half(1).len() + 7] = 0xff;
        for bytes in [file(damaged.clone(), half(1)), file(half(1), damaged)] {
            assert_eq!(repaired(bytes), Err(half(1).len()));
        }
    }

    #[test]
    fn a_crash_leaves_a_record_whole_or_not_at_all() {
        for length in half(2).len()..half(3).len() {
            let torn = half(3)[..length].to_vec();
            assert_eq!(repaired(file(torn.clone(), half(2))), Ok(2));
            assert_eq!(repaired(file(half(3), torn)), Ok(3));
        }
    }
}
