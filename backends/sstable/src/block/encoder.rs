//! Chooses the encoding, compression and size of data blocks.
//!
//! It tries every way on a sample block, and repeats the best on the blocks that follow. Samples become rare while they agree,
//! so data that does not compress costs almost nothing.

use std::sync::Arc;

use backend::Compression;
use lz4_flex::block::{
    CompressTable, compress_into_with_dict, compress_into_with_table, get_maximum_output_size,
};
use zstd_safe::CCtx;

use crate::block::dictionary::Dictionary;
use crate::block::frame::{Codec, Encoding, Payload};
use crate::block::split::Splitter;
use crate::block::training::SharedDictionaries;

/// The usual size of blocks. A read that misses the cache decodes a whole block, even for one row.
const SMALL_BLOCK_BYTES: usize = 4 << 10;

/// The size of blocks that take about twice as long to decode as plain ones with LZ4: split blocks
/// of short rows, and those of Zstandard with a dictionary.
const HALF_BLOCK_BYTES: usize = 2 << 10;

/// A split block with fewer entries grows to the usual size.
const SPLIT_ENTRIES_MIN: usize = 32;

/// The size of blocks for Zstandard, which is chosen for space, if they compress much better even than small ones with a dictionary.
const LARGE_BLOCK_BYTES: usize = 16 << 10;

/// The most blocks between two samples.
const INTERVAL_MAX: u32 = 64;

/// A buffer that a long value has grown beyond this is given back.
pub(crate) const BUFFER_BYTES_KEPT: usize = 1 << 20;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Method {
    #[default]
    Uncompressed,
    Compressed,
    WithDictionary,
    Split,
}

#[derive(Default)]
struct Compressor {
    lz4: Option<CompressTable>,
    zstd: Option<CCtx<'static>>,
}

impl Compressor {
    /// Compresses into the front of `out`, and returns the length; `usize::MAX` if it fails.
    fn compress(&mut self, compression: Compression, input: &[u8], out: &mut Vec<u8>) -> usize {
        make_room(out, input);
        let length = match compression {
            Compression::None => None,
            Compression::Lz4 => {
                // The large table hashes five bytes instead of four, and so finds longer matches.
                let table = self.lz4.get_or_insert_with(CompressTable::large);
                compress_into_with_table(input, out, table).ok()
            }
            Compression::Zstd { level } => {
                let context = self.zstd.get_or_insert_with(CCtx::create);
                context
                    .compress(out.as_mut_slice(), input, level.into())
                    .ok()
            }
        };
        length.unwrap_or(usize::MAX)
    }
}

/// Sizes a buffer for the worst compression of `input`.
fn make_room(out: &mut Vec<u8>, input: &[u8]) {
    let room = get_maximum_output_size(input.len()).max(zstd_safe::compress_bound(input.len()));
    if out.len() < room || out.len() > room.max(BUFFER_BYTES_KEPT) {
        *out = vec![0; room];
    }
}

/// Frees a buffer that a long value has grown.
fn release_if_long(buffer: &mut Vec<u8>) {
    if buffer.len() > BUFFER_BYTES_KEPT {
        *buffer = Vec::new();
    }
}

/// Encodes the data blocks of one writer.
#[derive(Default)]
pub(crate) struct Encoder {
    compressor: Compressor,
    splitter: Splitter,
    split: Vec<u8>,
    compressed: Vec<u8>,
    compressed_split: Vec<u8>,
    compressed_with_dictionary: Vec<u8>,
    dictionary: Dictionary,
    allows_lz4_dictionary: bool,
    /// Without them, each SSTable trains its own dictionary.
    pub(crate) shared_dictionaries: Option<Arc<SharedDictionaries>>,
    /// The first four bytes of the current keys.
    space: u32,
    method: Method,
    /// What the last sample was stored in, in 1/256 of its plain length.
    sample_ratio: usize,
    interval: u32,
    blocks_until_sample: u32,
    /// Large blocks compress much better, or the next one should show whether they do.
    wants_large_blocks: bool,
}

impl Encoder {
    /// Begins an SSTable, which shares no dictionary with the one before.
    pub(crate) fn begin_table(&mut self, allows_lz4_dictionary: bool) {
        self.dictionary = Dictionary::default();
        self.allows_lz4_dictionary = allows_lz4_dictionary;
        if self.method == Method::WithDictionary {
            self.resample();
        }
    }

    /// The dictionary with which the SSTable's blocks were compressed, if any were.
    pub(crate) fn dictionary(&self) -> &[u8] {
        self.dictionary.bytes()
    }

    /// Begins the blocks of another space, or with other options.
    pub(crate) fn begin_space(&mut self, space: Option<[u8; 4]>) {
        self.space = space.map_or(0, u32::from_be_bytes);
        self.dictionary.begin_space();
        self.resample();
    }

    /// Frees the buffers that a long value has grown. Call it once the block is written.
    pub(crate) fn release_long_buffers(&mut self) {
        release_if_long(&mut self.compressed);
        release_if_long(&mut self.compressed_split);
        release_if_long(&mut self.compressed_with_dictionary);
    }

    /// Makes the next block a sample.
    fn resample(&mut self) {
        (self.interval, self.blocks_until_sample) = (0, 0);
    }

    /// The best size of a block that has `entries` so far, unless the table has chosen one.
    pub(crate) fn block_bytes(&self, compression: Compression, entries: usize) -> usize {
        match (self.method, compression) {
            _ if self.wants_large_blocks => LARGE_BLOCK_BYTES,
            (Method::Split, Compression::Lz4) if entries >= SPLIT_ENTRIES_MIN => HALF_BLOCK_BYTES,
            (Method::WithDictionary, Compression::Zstd { .. }) => HALF_BLOCK_BYTES,
            _ => SMALL_BLOCK_BYTES,
        }
    }

    /// Gives the stored form of a plain block, and the dictionary that it may need. With `chooses_size` it also finds out which size is best.
    pub(crate) fn encode<'a>(
        &'a mut self,
        plain: &'a [u8],
        compression: Compression,
        chooses_size: bool,
    ) -> (Payload<'a>, &'a [u8]) {
        let (codec, codec_with_dictionary) = match compression {
            Compression::None => {
                self.wants_large_blocks = false;
                return (Payload::plain(plain), &[]);
            }
            Compression::Lz4 => (Codec::Lz4, Codec::Lz4WithDictionary),
            Compression::Zstd { .. } => (Codec::Zstd, Codec::ZstdWithDictionary),
        };
        if plain.len() > BUFFER_BYTES_KEPT && !self.is_compressible(plain, compression) {
            return (Payload::plain(plain), &[]);
        }
        let repeated = self.repeat(plain, compression);
        let length = repeated.unwrap_or_else(|| self.sample(plain, compression, chooses_size));
        self.dictionary.count_block(plain);
        let shared = self.shared_dictionaries.as_deref().zip(Some(self.space));
        if codec == Codec::Zstd && self.dictionary.train_on(plain, shared) {
            self.resample();
        }
        let (stored, codec) = match self.method {
            Method::Uncompressed => return (Payload::plain(plain), &[]),
            Method::Compressed => (&self.compressed, codec),
            Method::WithDictionary => (&self.compressed_with_dictionary, codec_with_dictionary),
            Method::Split => (&self.compressed_split, codec),
        };
        let (encoding, uncompressed_bytes) = if self.method == Method::Split {
            (Encoding::Split, self.split.len())
        } else {
            (Encoding::Plain, plain.len())
        };
        let payload = Payload {
            bytes: stored.split_at(length).0,
            encoding,
            codec,
            uncompressed_bytes,
        };
        (payload, self.dictionary())
    }

    /// Tries a long block slice by slice, so that one which does not compress needs no second buffer of its length.
    #[cold]
    fn is_compressible(&mut self, plain: &[u8], compression: Compression) -> bool {
        self.release_long_buffers();
        let mut saved = 0;
        plain.chunks(BUFFER_BYTES_KEPT / 2).any(|slice| {
            let length = self
                .compressor
                .compress(compression, slice, &mut self.compressed);
            saved += slice.len().saturating_sub(length);
            saved > plain.len() / 32
        })
    }

    /// The stored length with the method of the last sample; `None` if a sample is due, or this block is unlike it.
    fn repeat(&mut self, plain: &[u8], compression: Compression) -> Option<usize> {
        self.blocks_until_sample = self.blocks_until_sample.checked_sub(1)?;
        let length = match self.method {
            // A block with a long value is worth a sample of its own.
            Method::Uncompressed => {
                return Some(plain.len()).filter(|length| *length < BUFFER_BYTES_KEPT);
            }
            Method::Compressed => {
                self.compressor
                    .compress(compression, plain, &mut self.compressed)
            }
            Method::WithDictionary => self.compress_with_dictionary(plain, compression),
            Method::Split => self.compress_split(plain, compression),
        };
        let is_alike =
            length < plain.len() && length * 256 / plain.len() <= 2 * self.sample_ratio + 8;
        is_alike.then_some(length)
    }

    fn compress_with_dictionary(&mut self, plain: &[u8], compression: Compression) -> usize {
        let (dictionary, out) = (&mut self.dictionary, &mut self.compressed_with_dictionary);
        let is_allowed = compression != Compression::Lz4 || self.allows_lz4_dictionary;
        if !is_allowed || !dictionary.is_worth_trying() {
            return usize::MAX;
        }
        make_room(out, plain);
        let length = match compression {
            Compression::Lz4 => compress_into_with_dict(plain, out, dictionary.bytes()).ok(),
            Compression::Zstd { level } => dictionary.for_zstd(level).and_then(|dictionary| {
                let context = self.compressor.zstd.get_or_insert_with(CCtx::create);
                context
                    .compress_using_cdict(out.as_mut_slice(), plain, dictionary)
                    .ok()
            }),
            Compression::None => None,
        };
        length.unwrap_or(usize::MAX)
    }

    fn compress_split(&mut self, plain: &[u8], compression: Compression) -> usize {
        if !self.splitter.encode(plain, &mut self.split) {
            return usize::MAX;
        }
        self.compressor
            .compress(compression, &self.split, &mut self.compressed_split)
    }

    /// Tries each method, keeps the best, and returns the stored length.
    fn sample(&mut self, plain: &[u8], compression: Compression, chooses_size: bool) -> usize {
        // The attempt of `repeat` may have left one.
        self.release_long_buffers();
        // Each step costs every uncached read time, so it must save enough. Zstandard is chosen for space.
        let least_gain = plain.len()
            / if compression == Compression::Lz4 {
                8
            } else {
                32
            };
        let (mut method, mut length) = (Method::Uncompressed, plain.len());
        let compressed = self
            .compressor
            .compress(compression, plain, &mut self.compressed);
        if compressed < length - least_gain {
            (method, length) = (Method::Compressed, compressed);
        } else {
            release_if_long(&mut self.compressed);
        }
        let split = self.compress_split(plain, compression);
        if split < length - length / 4 {
            (method, length) = (Method::Split, split);
        }
        let with_dictionary = self.compress_with_dictionary(plain, compression);
        if with_dictionary < length - length / 8 {
            (method, length) = (Method::WithDictionary, with_dictionary);
            release_if_long(&mut self.compressed);
        } else {
            release_if_long(&mut self.compressed_with_dictionary);
        }
        let interval = if method == self.method {
            2 * self.interval
        } else {
            0
        };
        self.interval = interval.clamp(1, INTERVAL_MAX);
        self.blocks_until_sample = self.interval;
        (self.method, self.sample_ratio) = (method, length * 256 / plain.len());
        let was_large = std::mem::take(&mut self.wants_large_blocks);
        let may_grow = chooses_size && compression != Compression::Lz4;
        if may_grow && method == Method::Compressed && plain.len() <= LARGE_BLOCK_BYTES {
            if was_large && plain.len() > 2 * SMALL_BLOCK_BYTES {
                let front = plain.split_at(SMALL_BLOCK_BYTES).0;
                let alone =
                    self.compressor
                        .compress(compression, front, &mut self.compressed_split);
                // The dictionary counts only if the next sample would choose it.
                let with_dictionary = self.compress_with_dictionary(front, compression);
                let small = if with_dictionary < alone - alone / 8 {
                    with_dictionary
                } else {
                    alone
                };
                // Large blocks must save a tenth.
                self.wants_large_blocks =
                    10 * length * SMALL_BLOCK_BYTES < small.saturating_mul(9 * plain.len());
                if !self.wants_large_blocks && small < alone {
                    self.blocks_until_sample = 0;
                }
            } else {
                (self.wants_large_blocks, self.blocks_until_sample) = (true, 0);
            }
        }
        // This comes last, since a block would match itself in the dictionary.
        self.dictionary
            .note_sample(plain, method == Method::WithDictionary);
        length
    }
}

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;

    #[test]
    fn a_long_block_holds_only_the_buffer_of_its_payload() {
        let held = |it: &Encoder| it.compressed.len() + it.compressed_with_dictionary.len();
        let words = (0..200_000_u64).map(|number| xxh3_64(&number.to_le_bytes()));
        let random: Vec<u8> = words.flat_map(u64::to_le_bytes).collect();
        let zeros = vec![0; random.len()];
        let mut encoder = Encoder::default();
        encoder.begin_table(true);
        for (plain, buffers) in [(&random, 0), (&zeros, 1), (&zeros, 1), (&random, 0)] {
            encoder.encode(plain, Compression::Lz4, true);
            assert_eq!(held(&encoder) / plain.len(), buffers);
        }
        encoder.encode(&zeros, Compression::Lz4, true);
        encoder.release_long_buffers();
        assert_eq!(held(&encoder), 0);
    }
}
