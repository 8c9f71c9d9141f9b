//! Samples the stored rows of a space, trains a dictionary on most of them, and tries it on the others.

use std::collections::VecDeque;

use backend::Direction;
use cql_types::{Space, Token};

use super::codec::{Compressor, Dictionary, is_compressible};
use crate::error::StorageError;
use crate::layout::long_keys::Reader;
use crate::space::SpaceRange;
use crate::spaces::rules::key_bounds;

/// Higher levels are left to compactions: writes wait for flushes.
pub(crate) const FLUSH_LEVEL_MAX: i8 = 3;

pub(crate) const SAMPLE_BYTES_MIN: usize = 64 << 10;
/// Zstandard refuses to train on a few.
const TRAINING_VALUES_MIN: usize = 16;
const SAMPLE_BYTES_MAX: usize = 1 << 20;
/// Bounds the search in a space whose rows are mostly too short to compress.
const SAMPLE_ENTRIES_MAX: usize = 32_768;
/// The sample is drawn from 2 to the power of this many token ranges.
const RANGE_BITS: u32 = 4;

const DICTIONARY_BYTES_MAX: usize = 32 << 10;

/// What the engines compress together.
const BLOCK_BYTES: usize = 4 << 10;
/// Of a longer value, the sample has only the beginning.
const VALUE_BYTES_MAX: usize = 4 * BLOCK_BYTES;

/// Of a longer key, only the end: the engines store the beginning once for many keys.
const KEY_BYTES_MAX: usize = 64;

/// Neighbouring keys and values.
type Block = Vec<(Vec<u8>, Vec<u8>)>;

#[derive(Default)]
pub(crate) struct Sample {
    training: Vec<Block>,
    trial: Vec<Block>,
    bytes: usize,
}

impl Sample {
    /// Takes a block from each token range in turn, so that one wide partition can fill it too.
    pub(crate) fn read(reader: &Reader, space: Space) -> Result<Self, StorageError> {
        let mut scans = VecDeque::new();
        for range in 0..1_u64 << RANGE_BITS {
            let first = range << (64 - RANGE_BITS);
            let (start, end) = key_bounds(SpaceRange {
                space,
                first: Token::from_unsigned(first),
                last: Token::from_unsigned(first | u64::MAX >> RANGE_BITS),
            });
            scans.push_back(reader.scan(start, end, Direction::Forward)?);
        }
        let (mut sample, mut entries) = (Self::default(), 0);
        while sample.bytes < SAMPLE_BYTES_MAX
            && entries < SAMPLE_ENTRIES_MAX
            && let Some(mut scan) = scans.pop_front()
        {
            let (mut block, mut bytes) = (Block::new(), 0);
            while bytes < BLOCK_BYTES
                && entries < SAMPLE_ENTRIES_MAX
                && let Some((key, value)) = scan.next()?
            {
                entries += 1;
                if is_compressible(&key, &value) {
                    let value = value.get(..VALUE_BYTES_MAX).unwrap_or(&value);
                    bytes += value.len();
                    let key = key
                        .last_chunk::<KEY_BYTES_MAX>()
                        .map_or(&key[..], |end| end);
                    block.push((key.to_vec(), value.to_vec()));
                }
            }
            if bytes >= BLOCK_BYTES {
                scans.push_back(scan);
            }
            sample.bytes += bytes;
            if sample.training.len() > 3 * sample.trial.len() + 2 {
                sample.trial.extend((bytes > 0).then_some(block));
            } else {
                sample.training.extend((bytes > 0).then_some(block));
            }
        }
        Ok(sample)
    }

    /// About how much more the space needs for a dictionary, if anything.
    pub(crate) fn missing_bytes(&self) -> Option<usize> {
        let has_few_values = self.training.iter().flatten().count() < TRAINING_VALUES_MIN;
        match SAMPLE_BYTES_MIN.checked_sub(self.bytes) {
            Some(missing @ 1..) => Some(missing),
            _ => has_few_values.then_some(SAMPLE_BYTES_MIN),
        }
    }

    /// `None` if Zstandard finds too little to learn from.
    pub(crate) fn train(&self) -> Option<Dictionary> {
        let values = || self.training.iter().flatten().map(|(_, value)| value);
        let lengths = Vec::from_iter(values().map(Vec::len));
        let all = Vec::from_iter(values().flatten().copied());
        let mut bytes = vec![0; (all.len() / 12).min(DICTIONARY_BYTES_MAX)];
        let length = zstd_safe::train_from_buffer(&mut bytes[..], &all, &lengths).ok()?;
        Dictionary::new(bytes.get(..length)?)
    }

    /// The bytes that the rows of the trial take on disk. LZ4 alone wins where rows are short and like their neighbours.
    pub(crate) fn disk_bytes(&self, dictionary: Option<&Dictionary>, level: i8) -> usize {
        let level = level.min(FLUSH_LEVEL_MAX);
        let mut compressor = dictionary.and_then(|one| Compressor::new(one, level));
        let sizes = self.trial.iter().map(|block| {
            let mut stored = Vec::new();
            for (key, value) in block {
                stored.extend_from_slice(key);
                let compressed = compressor.as_mut().and_then(|one| one.compress(value));
                stored.extend_from_slice(compressed.unwrap_or(value));
            }
            lz4_flex::block::compress(&stored).len()
        });
        sizes.sum()
    }
}
