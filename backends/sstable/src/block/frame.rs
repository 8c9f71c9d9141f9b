//! The header of a block: its checksum, and how to get from the stored bytes to the block.

use std::borrow::Cow;
use std::cell::RefCell;
use std::fmt;

use backend::{Bytes, MAX_VALUE_BYTES};
use lz4_flex::block::{decompress_into, decompress_into_with_dict};
use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed};
use zstd_safe::DCtx;

use crate::block::dictionary::LoadedDictionary;
use crate::block::input::{Malformed, narrow};
use crate::block::split;

pub(crate) const HEADER_BYTES: usize = 22;

/// No block is longer: it has at most one value of the greatest length.
pub(crate) const BLOCK_BYTES_MAX: usize = MAX_VALUE_BYTES + (1 << 20);

/// What a block holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Data = 1,
    Index = 2,
    Filter = 3,
    TopIndex = 4,
    Footer = 5,
    Dictionary = 6,
}

impl fmt::Display for Part {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Data => "data block",
            Self::Index => "index partition",
            Self::Filter => "filter partition",
            Self::TopIndex => "top index",
            Self::Footer => "footer",
            Self::Dictionary => "compression dictionary",
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    Plain = 0,
    Split = 1,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Codec {
    None = 0,
    Lz4 = 1,
    Zstd = 2,
    Lz4WithDictionary = 3,
    ZstdWithDictionary = 4,
}

impl Codec {
    /// The codecs that need the dictionary of their SSTable.
    pub(crate) const WITH_DICTIONARY: [Self; 2] =
        [Self::Lz4WithDictionary, Self::ZstdWithDictionary];
}

/// Where a block is in its SSTable, with its header.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Handle {
    pub(crate) offset: u64,
    pub(crate) length: u64,
}

impl Handle {
    pub(crate) fn end(self) -> u64 {
        self.offset.saturating_add(self.length)
    }
}

/// The seed of a block's checksums, which binds it to its SSTable and its place there.
#[derive(Clone, Copy)]
pub(crate) struct Seed(u64);

impl Seed {
    pub(crate) fn new(salt: u64, offset: u64) -> Self {
        Self(salt.wrapping_add(offset))
    }

    fn header_check(self, fields: &[u8]) -> [u8; 2] {
        let [low, high, ..] = xxh3_64_with_seed(fields, self.0).to_le_bytes();
        [low, high]
    }
}

/// Why stored bytes give no block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// They are damaged; the text completes a sentence about the block.
    Damaged(&'static str),
    /// They are intact, but have this feature of a later release.
    Unsupported(String),
}

impl From<Malformed> for Fault {
    fn from(Malformed: Malformed) -> Self {
        Self::Damaged("is malformed")
    }
}

/// A block as it is stored.
#[derive(Clone, Copy)]
pub(crate) struct Payload<'a> {
    pub(crate) bytes: &'a [u8],
    pub(crate) encoding: Encoding,
    pub(crate) codec: Codec,
    pub(crate) uncompressed_bytes: usize,
}

impl<'a> Payload<'a> {
    pub(crate) fn plain(bytes: &'a [u8]) -> Self {
        Self {
            bytes,
            encoding: Encoding::Plain,
            codec: Codec::None,
            uncompressed_bytes: bytes.len(),
        }
    }

    /// Appends it with its header.
    pub(crate) fn put(self, out: &mut Vec<u8>, part: Part, seed: Seed) {
        let start = out.len();
        self.put_unsealed(out, part);
        seal(out.split_at_mut(start).1, seed);
    }

    /// Appends it with a header that lacks its checksums.
    pub(crate) fn put_unsealed(self, out: &mut Vec<u8>, part: Part) {
        self.put_header(out, part);
        out.extend_from_slice(self.bytes);
    }

    /// Appends only its header, which lacks its checksums.
    #[inline]
    pub(crate) fn put_header(self, out: &mut Vec<u8>, part: Part) {
        assert!(
            self.uncompressed_bytes <= BLOCK_BYTES_MAX,
            "a {part} is too long"
        );
        out.extend_from_slice(&[0; 10]);
        out.extend_from_slice(&narrow(self.bytes.len()).to_le_bytes());
        out.extend_from_slice(&narrow(self.uncompressed_bytes).to_le_bytes());
        out.extend_from_slice(&[part as u8, self.encoding as u8, self.codec as u8, 0]);
    }
}

/// Sets both checksums of a frame, which has at least a header.
pub(crate) fn seal(frame: &mut [u8], seed: Seed) {
    seal_header(frame, seed);
    let (checksum, checked) = frame.split_at_mut(8);
    checksum.copy_from_slice(&xxh3_64_with_seed(checked, seed.0).to_le_bytes());
}

/// As [`seal`], for a frame whose stored bytes do not lie behind its header.
pub(crate) fn seal_detached(header: &mut [u8], stored: &[u8], seed: Seed) {
    seal_header(header, seed);
    let (checksum, checked) = header.split_at_mut(8);
    let mut hasher = Xxh3::with_seed(seed.0);
    hasher.update(checked);
    hasher.update(stored);
    checksum.copy_from_slice(&hasher.digest().to_le_bytes());
}

/// Sets only the check of the header.
pub(crate) fn seal_header(frame: &mut [u8], seed: Seed) {
    let (check, rest) = frame.split_at_mut(8).1.split_at_mut(2);
    check.copy_from_slice(&seed.header_check(rest.split_at(HEADER_BYTES - 10).0));
}

/// The length of a frame and whether it has data, if these bytes are likely its header. It finds blocks without an index.
pub(crate) fn peek(header: &[u8; HEADER_BYTES], seed: Seed) -> Option<(u64, bool)> {
    let [_, _, _, _, _, _, _, _, low, high, fields @ ..] = header;
    let [a, b, c, d, _, _, _, _, part, ..] = *fields;
    let stored = u32::from_le_bytes([a, b, c, d]) as usize;
    let is_header = (Part::Data as u8..=Part::Dictionary as u8).contains(&part)
        && stored <= BLOCK_BYTES_MAX
        && seed.header_check(fields) == [*low, *high];
    is_header.then_some(((HEADER_BYTES + stored) as u64, part == Part::Data as u8))
}

pub(crate) fn is_intact(frame: &[u8], seed: Seed) -> bool {
    frame
        .split_first_chunk()
        .is_some_and(|(checksum, checked)| {
            xxh3_64_with_seed(checked, seed.0) == u64::from_le_bytes(*checksum)
        })
}

/// The length of a frame's block according to its header, which is not checked yet.
#[inline]
pub(crate) fn uncompressed_bytes(frame: &[u8]) -> usize {
    let field = frame
        .get(HEADER_BYTES - 8..)
        .and_then(<[u8]>::first_chunk::<4>);
    field.map_or(0, |field| u32::from_le_bytes(*field) as usize)
}

/// Whether [`decode`] needs the dictionary of the frame's SSTable.
pub(crate) fn needs_dictionary(frame: &[u8]) -> bool {
    let codecs = Codec::WITH_DICTIONARY.map(|codec| codec as u8);
    frame
        .get(HEADER_BYTES - 2)
        .is_some_and(|codec| codecs.contains(codec))
}

/// Checks a frame, and returns its block in the plain encoding. An owned frame that needs no decoding is not copied.
///
/// Only a frame that was just decrypted has no seed, since its tag has vouched for it.
pub(crate) fn decode(
    frame: Cow<'_, [u8]>,
    part: Part,
    seed: Option<Seed>,
    dictionary: Option<&LoadedDictionary>,
) -> Result<Bytes, Fault> {
    if let Cow::Owned(block) = decode_borrowed(&frame, part, seed, dictionary)? {
        return Ok(block.into());
    }
    let mut block = Bytes::from(frame.into_owned());
    bytes::Buf::advance(&mut block, HEADER_BYTES);
    Ok(block)
}

/// As [`decode`]. A block that needs no decoding is borrowed, and is all of the frame behind its header.
#[inline]
pub(crate) fn decode_borrowed<'a>(
    frame: &'a [u8],
    part: Part,
    seed: Option<Seed>,
    dictionary: Option<&LoadedDictionary>,
) -> Result<Cow<'a, [u8]>, Fault> {
    if seed.is_some_and(|seed| !is_intact(frame, seed)) {
        return Err(Fault::Damaged("has a wrong checksum"));
    }
    let (header, stored) = frame.split_first_chunk::<HEADER_BYTES>().ok_or(Malformed)?;
    let [
        ..,
        a,
        b,
        c,
        d,
        e,
        f,
        g,
        h,
        stored_part,
        encoding,
        codec,
        key_id,
    ] = *header;
    let length = u32::from_le_bytes([e, f, g, h]) as usize;
    if u32::from_le_bytes([a, b, c, d]) as usize != stored.len()
        || length > BLOCK_BYTES_MAX
        || stored_part != part as u8
    {
        return Err(Malformed.into());
    }
    if key_id != 0 {
        return Err(Fault::Unsupported(format!(
            "is encrypted with key {key_id}"
        )));
    }
    let block = match codec {
        0 if length == stored.len() => Cow::Borrowed(stored),
        0 => return Err(Malformed.into()),
        1 => Cow::Owned(decompress_lz4(stored, length, None)?),
        2 => Cow::Owned(decompress_zstd(stored, length, None)?),
        3 if dictionary.is_some() => Cow::Owned(decompress_lz4(stored, length, dictionary)?),
        4 if dictionary.is_some() => Cow::Owned(decompress_zstd(stored, length, dictionary)?),
        3 | 4 => return Err(Fault::Damaged("needs a dictionary that has no intact copy")),
        _ => return Err(Fault::Unsupported(format!("has compression {codec}"))),
    };
    match encoding {
        0 => Ok(block),
        1 => Ok(Cow::Owned(split::decode(&block)?)),
        _ => Err(Fault::Unsupported(format!("has encoding {encoding}"))),
    }
}

fn decompress_lz4(
    stored: &[u8],
    length: usize,
    dictionary: Option<&LoadedDictionary>,
) -> Result<Vec<u8>, Malformed> {
    // No byte of LZ4 stands for more than 255.
    if length / 255 > stored.len() {
        return Err(Malformed);
    }
    let mut block = vec![0; length];
    let written = match dictionary {
        Some(dictionary) => decompress_into_with_dict(stored, &mut block, &dictionary.bytes),
        None => decompress_into(stored, &mut block),
    };
    (written.ok() == Some(length))
        .then_some(block)
        .ok_or(Malformed)
}

fn decompress_zstd(
    stored: &[u8],
    length: usize,
    dictionary: Option<&LoadedDictionary>,
) -> Result<Vec<u8>, Malformed> {
    thread_local! {
        static CONTEXT: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
    }
    // No four bytes of Zstandard stand for more than 128 KiB.
    if length >> 15 > stored.len()
        || zstd_safe::get_frame_content_size(stored).ok().flatten() != Some(length as u64)
    {
        return Err(Malformed);
    }
    let mut block = Vec::with_capacity(length);
    let written = CONTEXT.with_borrow_mut(|context| {
        let written = match dictionary.map(|it| (&it.tables, &it.bytes)) {
            Some((Some(tables), _)) => context.decompress_using_ddict(&mut block, stored, tables),
            Some((None, history)) => context.decompress_using_dict(&mut block, stored, history),
            None => context.decompress_using_dict(&mut block, stored, &[]),
        };
        written.ok()
    });
    (written == Some(length)).then_some(block).ok_or(Malformed)
}
