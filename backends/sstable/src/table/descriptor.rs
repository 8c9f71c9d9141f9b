//! What the manifest keeps of an SSTable, and the footer that repeats it.

use std::ops::Range;

use backend::{Bytes, MAX_KEY_BYTES};
use encryption::KeyHeader;

use crate::block::data::Kind;
use crate::block::frame::Handle;
use crate::block::input::{
    Malformed, narrow, put_length, put_varint, take, take_byte, take_length, take_varint,
};

const VERSION: u8 = 1;
/// The version of a trailer that begins with a key header.
const ENCRYPTED_TRAILER_VERSION: u8 = 2;
const MAGIC: &[u8; 8] = b"MSNASSTB";
/// The length of a trailer without a key header.
pub(super) const TRAILER_BYTES: usize = 5 + MAGIC.len();

const LAST_RUN: u8 = 1;
const HAS_EXTRACTOR: u8 = 2;
const HAS_DICTIONARY: u8 = 4;
const KNOWS_HEADERS: u8 = 8;
const RENAMED: u8 = 16;
const ENCRYPTED: u8 = 32;
const HAS_DIGEST: u8 = 64;

/// What the manifest keeps of an SSTable, so that startup opens no file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Descriptor {
    /// Where it begins in its file.
    pub(crate) offset: u64,
    /// Its bytes on disk.
    pub(crate) length: u64,
    /// The entries of each kind.
    pub(crate) counts: [u64; Kind::COUNT],
    pub(crate) first_key: Bytes,
    pub(crate) last_key: Bytes,
    /// The bytes of its keys and values.
    pub(crate) raw_bytes: u64,
    pub(crate) filter_bytes: u64,
    pub(crate) index_bytes: u64,
    /// It was written as the last run, so its filters lack the whole keys that have a prefix, except
    /// those of partition headers.
    pub(crate) is_last_run: bool,
    /// The first four bytes of each partition header's key are a number in this range. If it is
    /// known, the filters have those keys whole, also in a last run.
    pub(crate) headers: Option<Range<u64>>,
    /// The ID of the extractor whose prefixes its filters have.
    pub(crate) extractor: Option<u8>,
    /// It enters each checksum, so that a block of another SSTable fails.
    pub(crate) salt: u64,
    pub(crate) top_index: Handle,
    /// The two copies of its compression dictionary.
    pub(crate) dictionaries: Option<[Handle; 2]>,
    /// Whether the SSTable's data blocks were written for another space, which a reader replaces by
    /// that of the first key.
    pub(crate) is_renamed: bool,
    /// The header of its file's key, if it is encrypted. Only this says so, and no block does.
    pub(crate) key: Option<KeyHeader>,
    /// A hash of the checksums or tags of all its blocks, which identifies its content in backups.
    /// The footer lacks it.
    pub(crate) digest: Option<[u8; 16]>,
}

impl Descriptor {
    pub(crate) fn entries(&self) -> u64 {
        self.counts
            .iter()
            .fold(0, |sum, count| sum.saturating_add(*count))
    }

    pub(crate) fn count(&self, kind: Kind) -> u64 {
        self.counts.get(usize::from(kind.0)).copied().unwrap_or(0)
    }

    /// The first four bytes of all the SSTable's keys, if its data blocks store others.
    #[inline]
    pub(crate) fn renamed_to(&self) -> Option<[u8; 4]> {
        let space = self.first_key.first_chunk();
        space.filter(|_| self.is_renamed).copied()
    }

    /// Appends it to a manifest record.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let flags = u8::from(self.is_last_run) * LAST_RUN
            + u8::from(self.extractor.is_some()) * HAS_EXTRACTOR
            + u8::from(self.dictionaries.is_some()) * HAS_DICTIONARY
            + u8::from(self.headers.is_some()) * KNOWS_HEADERS
            + u8::from(self.is_renamed) * RENAMED
            + u8::from(self.key.is_some()) * ENCRYPTED
            + u8::from(self.digest.is_some()) * HAS_DIGEST;
        out.extend_from_slice(&[VERSION, flags, self.extractor.unwrap_or(0)]);
        out.extend_from_slice(&self.salt.to_le_bytes());
        let places = [
            self.offset,
            self.length,
            self.top_index.offset,
            self.top_index.length,
        ];
        let sizes = [self.raw_bytes, self.filter_bytes, self.index_bytes];
        for number in places.into_iter().chain(sizes).chain(self.counts) {
            put_varint(out, number);
        }
        for key in [&self.first_key, &self.last_key] {
            put_length(out, key.len());
            out.extend_from_slice(key);
        }
        for copy in self.dictionaries.iter().flatten() {
            put_varint(out, copy.offset);
            put_varint(out, copy.length);
        }
        if let Some(headers) = &self.headers {
            put_varint(out, headers.start);
            put_varint(out, headers.end);
        }
        if let Some(key) = &self.key {
            out.extend_from_slice(&key.to_bytes());
        }
        if let Some(digest) = &self.digest {
            out.extend_from_slice(digest);
        }
    }

    /// Takes one from the front of `input`; `None` if it is malformed.
    pub(crate) fn decode(input: &mut &[u8]) -> Option<Self> {
        let descriptor = Self::take(input).ok()?;
        let is_sound = descriptor.offset.checked_add(descriptor.length).is_some()
            && descriptor.top_index.end() <= descriptor.length
            && descriptor.first_key <= descriptor.last_key;
        is_sound.then_some(descriptor)
    }

    fn take(input: &mut &[u8]) -> Result<Self, Malformed> {
        let [version, flags, extractor] = [take_byte(input)?, take_byte(input)?, take_byte(input)?];
        let known = LAST_RUN
            | HAS_EXTRACTOR
            | HAS_DICTIONARY
            | KNOWS_HEADERS
            | RENAMED
            | ENCRYPTED
            | HAS_DIGEST;
        if version != VERSION || flags & !known != 0 {
            return Err(Malformed);
        }
        let take_key = |input: &mut &[u8]| match take_length(input)? {
            length @ ..=MAX_KEY_BYTES => take(input, length).map(Bytes::copy_from_slice),
            _ => Err(Malformed),
        };
        Ok(Self {
            is_last_run: flags & LAST_RUN != 0,
            is_renamed: flags & RENAMED != 0,
            extractor: (flags & HAS_EXTRACTOR != 0).then_some(extractor),
            salt: u64::from_le_bytes(take_array(input)?),
            offset: take_varint(input)?,
            length: take_varint(input)?,
            top_index: take_handle(input)?,
            raw_bytes: take_varint(input)?,
            filter_bytes: take_varint(input)?,
            index_bytes: take_varint(input)?,
            counts: {
                let mut counts = [0; Kind::COUNT];
                for count in &mut counts {
                    *count = take_varint(input)?;
                }
                counts
            },
            first_key: take_key(input)?,
            last_key: take_key(input)?,
            dictionaries: match flags & HAS_DICTIONARY {
                0 => None,
                _ => Some([take_handle(input)?, take_handle(input)?]),
            },
            headers: match flags & KNOWS_HEADERS {
                0 => None,
                _ => Some(take_varint(input)?..take_varint(input)?),
            },
            key: match flags & ENCRYPTED {
                0 => None,
                _ => Some(KeyHeader::from_bytes(&take_array(input)?)),
            },
            digest: match flags & HAS_DIGEST {
                0 => None,
                _ => Some(take_array(input)?),
            },
        })
    }

    /// The block behind the top index. It does not depend on the SSTable's place in its file.
    pub(crate) fn footer(&self) -> Vec<u8> {
        let mut block = Vec::new();
        Self {
            offset: 0,
            length: self.top_index.end(),
            digest: None,
            ..self.clone()
        }
        .encode(&mut block);
        block
    }

    /// The bytes behind the footer, whose frame has `footer_bytes`.
    pub(crate) fn trailer(&self, footer_bytes: usize) -> Vec<u8> {
        let (mut trailer, version) = match &self.key {
            Some(key) => (key.to_bytes().to_vec(), ENCRYPTED_TRAILER_VERSION),
            None => (Vec::new(), VERSION),
        };
        trailer.extend_from_slice(&narrow(footer_bytes).to_le_bytes());
        trailer.push(version);
        trailer.extend_from_slice(MAGIC);
        trailer
    }

    /// The key header and the length of the footer's frame, from the last bytes of an SSTable.
    pub(super) fn parse_trailer(tail: &[u8]) -> Option<(Option<KeyHeader>, u64)> {
        let (version, rest) = tail.strip_suffix(MAGIC)?.split_last()?;
        let (rest, length) = rest.split_last_chunk()?;
        let key = match *version {
            VERSION => None,
            ENCRYPTED_TRAILER_VERSION => Some(KeyHeader::from_bytes(rest.last_chunk()?)),
            _ => return None,
        };
        Some((key, u32::from_le_bytes(*length).into()))
    }
}

fn take_array<const N: usize>(input: &mut &[u8]) -> Result<[u8; N], Malformed> {
    take(input, N)?.try_into().map_err(|_| Malformed)
}

fn take_handle(input: &mut &[u8]) -> Result<Handle, Malformed> {
    Ok(Handle {
        offset: take_varint(input)?,
        length: take_varint(input)?,
    })
}
