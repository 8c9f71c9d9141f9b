//! What the manifest keeps of an SSTable, and the footer that repeats it.

use std::ops::Range;

use backend::{Bytes, MAX_KEY_BYTES};

use crate::block::data::Kind;
use crate::block::frame::{Handle, Part, Payload, Seed};
use crate::block::input::{
    Malformed, narrow, put_length, put_varint, take, take_byte, take_length, take_varint,
};

const VERSION: u8 = 1;
const MAGIC: &[u8; 8] = b"MSNASSTB";

const LAST_RUN: u8 = 1;
const HAS_EXTRACTOR: u8 = 2;
const HAS_DICTIONARY: u8 = 4;
const KNOWS_HEADERS: u8 = 8;
const RENAMED: u8 = 16;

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
            + u8::from(self.is_renamed) * RENAMED;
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
        let known = LAST_RUN | HAS_EXTRACTOR | HAS_DICTIONARY | KNOWS_HEADERS | RENAMED;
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
            salt: u64::from_le_bytes(take(input, 8)?.try_into().map_err(|_| Malformed)?),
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
        })
    }

    /// The bytes behind the top index. They do not depend on the SSTable's place, so it can be copied into another file.
    pub(crate) fn footer(&self) -> Vec<u8> {
        let (mut block, mut footer) = (Vec::new(), Vec::new());
        let length = self.top_index.end();
        Self {
            offset: 0,
            length,
            ..self.clone()
        }
        .encode(&mut block);
        Payload::plain(&block).put(&mut footer, Part::Footer, Seed::new(self.salt, length));
        footer.extend_from_slice(&narrow(footer.len()).to_le_bytes());
        footer.push(VERSION);
        footer.extend_from_slice(MAGIC);
        footer
    }
}

fn take_handle(input: &mut &[u8]) -> Result<Handle, Malformed> {
    Ok(Handle {
        offset: take_varint(input)?,
        length: take_varint(input)?,
    })
}
