//! The unit of a backup: some megabytes of one tablet replica, compressed and named by their checksum.
//!
//! Equal rows give equal bytes on any node and engine, which is what makes backups incremental. Another release may
//! compress them differently, and then stores them once more, so nothing else may depend on it.

use bytes::{Buf as _, Bytes};
use cql_mutation::Mutation;
use cql_types::{Token, length_u32};
use node_storage::{ExportChunk, StoredRows};
use serde::{Deserialize, Serialize};

use crate::format::{FormatError, Id, VERSION, check_version, damaged, put_part, take_part};

/// About the bytes of a chunk before compression. With another value, no chunk of an earlier backup is reused.
pub(crate) const CHUNK_BYTES: usize = 2 << 20;

/// A chunk may end with the largest value.
pub(crate) const RAW_BYTES_MAX: usize = 272 << 20;

/// LZ4 cannot compress better.
const RATIO_MAX: usize = 256;

const MAGIC: &[u8] = b"MSNABAK";
const CHECKSUM_AT: usize = MAGIC.len() + 1;
const CHECKED_FROM: usize = CHECKSUM_AT + 16;
const HEADER: usize = CHECKED_FROM + 8 + 8 + 4;

/// What a manifest has of a chunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ChunkInfo {
    /// Its checksum and name.
    pub id: Id,
    /// Its length.
    pub bytes: u32,
    /// Its length before compression.
    pub raw_bytes: u32,
}

/// A chunk whose header is valid.
#[derive(Debug, Clone)]
pub struct Chunk {
    /// As its header says.
    pub info: ChunkInfo,
    pub(crate) first: Token,
    pub(crate) last: Token,
    bytes: Bytes,
}

fn tokens(rows: &ExportChunk) -> Option<(Token, Token)> {
    let of_mutations = rows.mutations.iter().map(|one| (one.token, one.token));
    of_mutations
        .chain(rows.rows.tokens())
        .reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)))
}

impl Chunk {
    /// `None` if there are no rows.
    pub(crate) fn encode(rows: &ExportChunk) -> Option<Self> {
        let (mut raw, mut scratch) = (Vec::new(), Vec::new());
        put_part(rows.rows.as_bytes(), &mut raw);
        for mutation in &rows.mutations {
            scratch.clear();
            mutation.encode(&mut scratch);
            put_part(&scratch, &mut raw);
        }
        Some(Self::compress(&raw, tokens(rows)?))
    }

    /// A chunk of mutations in any order, such as archived writes; `None` if there are none.
    #[must_use]
    pub fn of_mutations(mutations: Vec<Mutation>) -> Option<Self> {
        Self::encode(&ExportChunk {
            mutations,
            ..ExportChunk::default()
        })
    }

    pub(crate) fn compress(raw: &[u8], (first, last): (Token, Token)) -> Self {
        let raw_bytes = length_u32(raw.len());
        let mut out = [
            MAGIC,
            &[VERSION],
            &[0; 16],
            &first.0.to_le_bytes(),
            &last.0.to_le_bytes(),
            &raw_bytes.to_le_bytes(),
            &lz4_flex::block::compress(raw),
        ]
        .concat();
        let id = Id::checksum(out.split_at(CHECKED_FROM).1);
        out.splice(CHECKSUM_AT..CHECKED_FROM, id.0.to_le_bytes());
        Self {
            info: ChunkInfo {
                id,
                bytes: length_u32(out.len()),
                raw_bytes,
            },
            first,
            last,
            bytes: out.into(),
        }
    }

    /// Reads the header alone.
    ///
    /// # Errors
    /// It is newer or damaged.
    pub fn parse(bytes: Bytes) -> Result<Self, FormatError> {
        let header = bytes
            .get(..HEADER)
            .and_then(|header| header.strip_prefix(MAGIC));
        let mut header = header.ok_or_else(|| damaged("it has no chunk header"))?;
        check_version(header.get_u8())?;
        let id = Id(header.get_u128_le());
        let (first, last) = (Token(header.get_i64_le()), Token(header.get_i64_le()));
        let raw_bytes = header.get_u32_le();
        if first > last
            || raw_bytes as usize > RAW_BYTES_MAX.min(bytes.len().saturating_mul(RATIO_MAX))
        {
            return Err(damaged("its header is invalid"));
        }
        let info = ChunkInfo {
            id,
            bytes: u32::try_from(bytes.len()).map_err(damaged)?,
            raw_bytes,
        };
        Ok(Self {
            info,
            first,
            last,
            bytes,
        })
    }

    /// Reads the file of a chunk that a manifest lists, and verifies it.
    ///
    /// # Errors
    /// It is newer, damaged, or another chunk.
    pub fn from_file(bytes: Bytes, expected: ChunkInfo) -> Result<Self, FormatError> {
        let chunk = Self::parse(bytes)?;
        chunk.verify()?;
        if chunk.info == expected {
            Ok(chunk)
        } else {
            Err(damaged("it has the content of another file"))
        }
    }

    /// The content of its file.
    #[must_use]
    pub const fn as_bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Compares its bytes with its checksum.
    ///
    /// # Errors
    /// They differ.
    pub fn verify(&self) -> Result<(), FormatError> {
        if Id::checksum(self.bytes.split_at(CHECKED_FROM).1) == self.info.id {
            Ok(())
        } else {
            Err(damaged("checksum mismatch"))
        }
    }

    /// Checks every byte, and returns the rows.
    ///
    /// # Errors
    /// It is damaged.
    pub fn decode(&self) -> Result<ExportChunk, FormatError> {
        self.verify()?;
        let raw = lz4_flex::block::decompress(
            self.bytes.split_at(HEADER).1,
            self.info.raw_bytes as usize,
        );
        let mut raw = Bytes::from(raw.map_err(damaged)?);
        let mut rows = ExportChunk {
            rows: StoredRows::parse(take_part(&mut raw)?).map_err(damaged)?,
            ..ExportChunk::default()
        };
        while !raw.is_empty() {
            rows.mutations
                .push(Mutation::decode(&take_part(&mut raw)?).map_err(damaged)?);
        }
        if tokens(&rows).is_some_and(|(first, last)| first < self.first || last > self.last) {
            return Err(damaged("it has rows outside of its token range"));
        }
        Ok(rows)
    }
}
