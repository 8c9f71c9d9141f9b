//! The bytes of a chunk: the frames of its blocks, and behind them a footer that describes these.

use backend::{Bytes, FileRange};
use xxhash_rust::xxh3::xxh3_64;

use crate::block::copied::StoredBlock;
use crate::block::input::{
    Malformed, narrow, put_length, put_varint, take, take_byte, take_length, take_varint,
};

/// An export has at most so many SSTables, and so many runs.
pub(super) const SSTABLES_MAX: usize = 1 << 16;

/// What a chunk says of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Footer {
    /// The [`label`] of its transfer.
    pub(super) label: u64,
    /// A hash of the SSTables of its export, since the cursors of another would skip blocks.
    pub(super) export: u64,
    pub(super) cursor: Vec<u8>,
    /// The cursor of the next chunk; `None` in the last.
    pub(super) next: Option<Vec<u8>>,
    pub(super) sections: Vec<Section>,
}

/// The blocks that a chunk has of one SSTable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Section {
    /// The position of the SSTable in the export.
    pub(super) sstable: usize,
    /// How many runs of its group are older than its own.
    pub(super) run: usize,
    pub(super) is_last_run: bool,
    /// Only the first section of an SSTable has it. It is empty if there is none.
    pub(super) dictionary: Bytes,
    pub(super) blocks: Vec<StoredBlock>,
}

/// A hash of all that both sides of a transfer have in common.
pub(super) fn label(range: &FileRange) -> u64 {
    let mut bytes = range.id.to_le_bytes().to_vec();
    for bound in std::iter::once(&range.start).chain(&range.end) {
        put_bytes(&mut bytes, bound);
    }
    xxh3_64(&bytes)
}

/// The label and the hash of the export in the chunks of a piece, which are the halves of its ID.
#[expect(clippy::cast_possible_truncation, reason = "it takes the low bits")]
pub(super) fn halves(id: u128) -> (u64, u64) {
    (id as u64, (id >> 64) as u64)
}

pub(super) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_length(out, bytes.len());
    out.extend_from_slice(bytes);
}

fn take_bytes<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], Malformed> {
    let length = take_length(input)?;
    take(input, length)
}

fn take_position(input: &mut &[u8]) -> Result<usize, Malformed> {
    Some(take_length(input)?)
        .filter(|position| *position < SSTABLES_MAX)
        .ok_or(Malformed)
}

impl Footer {
    /// Appends it to the frames, with its checksum and its length.
    pub(super) fn put(&self, chunk: &mut Vec<u8>) {
        let start = chunk.len();
        put_varint(chunk, self.label);
        put_varint(chunk, self.export);
        put_bytes(chunk, &self.cursor);
        put_bytes(chunk, self.next.as_deref().unwrap_or_default());
        for section in &self.sections {
            put_length(chunk, section.sstable);
            put_length(chunk, section.run);
            chunk.push(section.is_last_run.into());
            put_bytes(chunk, &section.dictionary);
            put_length(chunk, section.blocks.len());
            for block in &section.blocks {
                put_varint(chunk, block.seed);
                put_length(chunk, block.length);
            }
        }
        let footer = chunk.split_at(start).1;
        let (checksum, length) = (xxh3_64(footer), narrow(footer.len()));
        chunk.extend_from_slice(&checksum.to_le_bytes());
        chunk.extend_from_slice(&length.to_le_bytes());
    }

    /// Splits a chunk into its footer and its frames, which are as long as the footer says.
    pub(super) fn split(chunk: &[u8]) -> Result<(Self, &[u8]), Malformed> {
        let (rest, length) = chunk.split_last_chunk().ok_or(Malformed)?;
        let (rest, checksum) = rest.split_last_chunk().ok_or(Malformed)?;
        let start = rest.len().checked_sub(u32::from_le_bytes(*length) as usize);
        let (frames, bytes) = rest.split_at(start.ok_or(Malformed)?);
        if xxh3_64(bytes) != u64::from_le_bytes(*checksum) {
            return Err(Malformed);
        }
        let footer = Self::decode(bytes)?;
        let blocks = footer.sections.iter().flat_map(|section| &section.blocks);
        let described = blocks.fold(0, |sum: usize, it| sum.saturating_add(it.length));
        if described != frames.len() {
            return Err(Malformed);
        }
        Ok((footer, frames))
    }

    fn decode(mut input: &[u8]) -> Result<Self, Malformed> {
        let input = &mut input;
        let mut footer = Self {
            label: take_varint(input)?,
            export: take_varint(input)?,
            cursor: take_bytes(input)?.to_vec(),
            next: Some(take_bytes(input)?.to_vec()).filter(|next| !next.is_empty()),
            sections: Vec::new(),
        };
        while !input.is_empty() {
            if footer.sections.len() == SSTABLES_MAX {
                return Err(Malformed);
            }
            let mut section = Section {
                sstable: take_position(input)?,
                run: take_position(input)?,
                is_last_run: take_byte(input)? != 0,
                dictionary: Bytes::copy_from_slice(take_bytes(input)?),
                blocks: Vec::new(),
            };
            for _ in 0..take_length(input)? {
                section.blocks.push(StoredBlock {
                    seed: take_varint(input)?,
                    length: take_length(input)?,
                });
            }
            footer.sections.push(section);
        }
        Ok(footer)
    }
}

/// Decodes any bytes as a chunk, and as a footer behind its checksum, for the fuzzer.
///
/// # Panics
/// If what it has decoded does not come back from its own encoding.
pub fn fuzz_chunk(bytes: &[u8]) {
    let _ = Footer::split(bytes);
    if let Ok(footer) = Footer::decode(bytes) {
        let mut encoded = Vec::new();
        footer.put(&mut encoded);
        encoded.truncate(encoded.len() - size_of::<u64>() - size_of::<u32>());
        assert_eq!(Footer::decode(&encoded), Ok(footer));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    const FRAMES: &[u8] = b"frames";

    fn footer() -> Footer {
        let block = |seed, length| StoredBlock { seed, length };
        Footer {
            label: 1,
            export: 2,
            cursor: vec![3],
            next: Some(vec![4, 5]),
            sections: vec![Section {
                sstable: 6,
                run: 7,
                is_last_run: true,
                dictionary: Bytes::from_static(b"d"),
                blocks: vec![block(300, 2), block(8, 4)],
            }],
        }
    }

    fn chunk() -> Vec<u8> {
        let mut chunk = FRAMES.to_vec();
        footer().put(&mut chunk);
        chunk
    }

    /// Nodes of other releases read these bytes, so a change needs another `FILE_FORMAT`.
    #[test]
    fn the_bytes_of_a_footer_are_pinned() {
        let bytes = [1, 2, 1, 3, 2, 4, 5, 6, 7, 1, 1, b'd', 2, 0xac, 2, 2, 8, 4];
        let checksum = xxh3_64(&bytes).to_le_bytes();
        let expected = [FRAMES, &bytes, &checksum, &[18, 0, 0, 0]].concat();
        assert_eq!(chunk(), expected);
        assert_eq!(Footer::split(&expected), Ok((footer(), FRAMES)));
    }

    #[test]
    fn a_chunk_that_lacks_bytes_is_refused() {
        let chunk = chunk();
        for at in 1..chunk.len() {
            assert!(Footer::split(&chunk[..at]).is_err());
            assert!(Footer::split(&chunk[at..]).is_err());
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_changed_footer_is_refused_and_decodes_without_a_panic(
            at in FRAMES.len()..chunk().len(),
            change in 1..=u8::MAX,
        ) {
            let mut chunk = chunk();
            chunk[at] ^= change;
            assert!(Footer::split(&chunk).is_err());
            fuzz_chunk(&chunk[FRAMES.len()..chunk.len() - 12]);
        }
    }
}
