//! Compression of frame bodies.

use bytes::{Bytes, BytesMut};
use cql_types::length_u32;

use crate::error::ProtocolError;
use crate::read::Reader;

/// An algorithm that a connection may agree on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Compression {
    /// LZ4 blocks, preceded by the uncompressed length (int, big endian).
    Lz4,
    /// Raw blocks of Snappy, which begin with that length themselves.
    Snappy,
}

/// Bodies below this many bytes are sent as they are.
pub(crate) const COMPRESS_BYTES_MIN: usize = 512;

/// Bodies above this many bytes are, too: they are compressed in one piece, and others wait meanwhile.
const LONGEST: usize = 2 << 20;

/// A block grows to at most this many times its size, and a few bytes.
const MAX_GROWTH: usize = 255;

/// The plain length stands within so many first bytes of a body.
pub(crate) const LENGTH_PREFIX_BYTES: usize = 5;

fn corrupt(error: impl std::fmt::Display) -> ProtocolError {
    ProtocolError::Rule(format!("Compressed body is corrupt: {error}").into())
}

impl Compression {
    /// All of them.
    pub const ALL: &'static [Self] = &[Self::Lz4, Self::Snappy];

    /// The name in STARTUP and SUPPORTED.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Lz4 => "lz4",
            Self::Snappy => "snappy",
        }
    }

    /// The algorithm of that name, in any case.
    ///
    /// # Errors
    /// Names that are not known.
    pub fn from_name(name: &str) -> Result<Self, ProtocolError> {
        match name.to_ascii_lowercase().as_str() {
            "lz4" => Ok(Self::Lz4),
            "snappy" => Ok(Self::Snappy),
            _ => Err(ProtocolError::Rule(
                format!("Unknown compression algorithm: {name}; lz4 and snappy are supported")
                    .into(),
            )),
        }
    }

    /// The plain length that a body claims with its first bytes.
    ///
    /// # Errors
    /// It is impossible, or above `max`.
    pub(crate) fn plain_length(
        self,
        length_prefix: &[u8],
        compressed: usize,
        max: usize,
    ) -> Result<usize, ProtocolError> {
        let length = match self {
            Self::Lz4 => Reader::new(length_prefix)
                .int("length of the compressed body")?
                .into(),
            Self::Snappy => {
                (snap::raw::decompress_len(length_prefix).map_err(corrupt)? as u64).cast_signed()
            }
        };
        let most = compressed.saturating_mul(MAX_GROWTH);
        match usize::try_from(length) {
            Ok(plain) if plain <= max.min(most) => Ok(plain),
            Ok(plain) if plain <= most => Err(ProtocolError::too_big(plain, max)),
            Ok(_) | Err(_) => Err(ProtocolError::Length {
                what: "uncompressed body",
                at: 0,
                length,
            }),
        }
    }

    /// Gives the plain body of a compressed one.
    ///
    /// # Errors
    /// Bodies that are not compressed data, or whose plain length is above `max` or impossible.
    pub(crate) fn decompress(self, body: &[u8], max: usize) -> Result<Bytes, ProtocolError> {
        if body.is_empty() {
            return Ok(Bytes::new());
        }
        match (self.plain_length(body, body.len(), max)?, self) {
            (0, _) => Ok(Bytes::new()),
            (plain, Self::Lz4) => self.expand(body.split_at(size_of::<i32>()).1, plain),
            (plain, Self::Snappy) => self.expand(body, plain),
        }
    }

    /// The bytes of a block that claims to have so many.
    pub(crate) fn expand(self, block: &[u8], plain: usize) -> Result<Bytes, ProtocolError> {
        let mut out = vec![0; plain];
        let written = match self {
            Self::Lz4 => lz4_flex::block::decompress_into(block, &mut out).map_err(corrupt)?,
            Self::Snappy => snap::raw::Decoder::new()
                .decompress(block, &mut out)
                .map_err(corrupt)?,
        };
        if written != plain {
            return Err(ProtocolError::Rule(
                format!("Compressed body expands to {written} bytes, not the declared {plain}")
                    .into(),
            ));
        }
        Ok(out.into())
    }

    /// Compresses the body that begins at `start` of `out`, in place.
    ///
    /// Gives whether it did: small and very large bodies, and those that would not shrink, stay as they are.
    pub(crate) fn compress_tail(self, out: &mut BytesMut, start: usize) -> bool {
        let (_, plain) = out.split_at(start);
        if !(COMPRESS_BYTES_MIN..=LONGEST).contains(&plain.len()) {
            return false;
        }
        let length = length_u32(plain.len()).to_be_bytes();
        let (length_prefix, block): (&[u8], _) = match self {
            Self::Lz4 => (&length, lz4_flex::block::compress(plain)),
            Self::Snappy => (
                &[],
                snap::raw::Encoder::new()
                    .compress_vec(plain)
                    .expect("Snappy takes up to 4 GiB"),
            ),
        };
        let shrinks = length_prefix.len() + block.len() < plain.len();
        if shrinks {
            out.truncate(start);
            out.extend_from_slice(length_prefix);
            out.extend_from_slice(&block);
        }
        shrinks
    }
}
