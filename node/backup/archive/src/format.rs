//! The bytes of objects: a checksum that includes the name, and compressed blocks of records or of a document.

use bytes::{Buf as _, Bytes};
use cql_types::{TableId, Uuid, length_u32};
use node_cluster::HexId;
use node_repository::{Error, Fault, Repository};

const MAGIC: &[u8] = b"MSNAARC";

/// It must change with the format of mutations.
const VERSION: u8 = 1;
const _: () = assert!(cql_mutation::MUTATION_FORMAT == 1);

const CHECKSUM_BYTES: usize = size_of::<u128>();
const HEADER_BYTES: usize = MAGIC.len() + 1 + CHECKSUM_BYTES;

/// A block may end with the largest mutation.
const RAW_BYTES_MAX: usize = 272 << 20;

/// LZ4 cannot compress better.
const RATIO_MAX: usize = 256;

fn damaged(why: &str) -> Error {
    Error::new(Fault::Damaged, format!("it is damaged: {why}"))
}

fn checksum(name: &str, blocks: &[u8]) -> u128 {
    HexId::checksum(name.as_bytes()).0 ^ HexId::checksum(blocks).0
}

pub(crate) fn compress(raw: &[u8]) -> Vec<u8> {
    let packed = lz4_flex::block::compress(raw);
    let mut block = Vec::with_capacity(8 + packed.len());
    block.extend(length_u32(raw.len()).to_le_bytes());
    block.extend(length_u32(packed.len()).to_le_bytes());
    block.extend_from_slice(&packed);
    block
}

/// The object that has these blocks under this name.
pub(crate) fn encode(name: &str, blocks: &[Vec<u8>]) -> Vec<u8> {
    let mut parts = vec![MAGIC, &[VERSION], &[0; CHECKSUM_BYTES]];
    parts.extend(blocks.iter().map(Vec::as_slice));
    let mut object = parts.concat();
    let (header, blocks) = object.split_at_mut(HEADER_BYTES);
    let (_, stored) = header.split_at_mut(HEADER_BYTES - CHECKSUM_BYTES);
    stored.copy_from_slice(&checksum(name, blocks).to_le_bytes());
    object
}

/// The blocks of an object whose checksum is right.
#[derive(Debug)]
pub(crate) struct Blocks(Bytes);

impl Blocks {
    pub(crate) fn verify(name: &str, mut bytes: Bytes) -> Result<Self, Error> {
        if !bytes.starts_with(MAGIC) || bytes.len() < HEADER_BYTES {
            return Err(damaged("it has no archive header"));
        }
        bytes.advance(MAGIC.len());
        match bytes.get_u8() {
            0 => return Err(damaged("it has format 0")),
            VERSION => {}
            newer => {
                let why = format!(
                    "it has format {newer}, which is newer than this release reads; use a newer Messina"
                );
                return Err(Error::new(Fault::Unusable, why));
            }
        }
        let stored = bytes.get_u128_le();
        if stored != checksum(name, &bytes) {
            return Err(damaged(
                "checksum mismatch, or the content of another object",
            ));
        }
        Ok(Self(bytes))
    }

    /// Reads an object that must exist. Errors name it.
    pub(crate) async fn get(
        repository: &Repository,
        name: &str,
        bytes: u64,
    ) -> Result<Self, Error> {
        let bytes_max = usize::try_from(bytes).unwrap_or(usize::MAX);
        let bytes_max = bytes_max.min(node_repository::OBJECT_BYTES_MAX);
        let bytes = repository.get_existing(name, bytes_max).await?;
        Self::verify(name, bytes).map_err(|error| repository.error(error.fault, name, &error))
    }

    pub(crate) fn next_block(&mut self) -> Result<Option<Vec<u8>>, Error> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let (Ok(raw), Ok(packed)) = (self.0.try_get_u32_le(), self.0.try_get_u32_le()) else {
            return Err(damaged("a block is truncated"));
        };
        let (raw, packed) = (raw as usize, packed as usize);
        if packed > self.0.len() || raw > RAW_BYTES_MAX.min(packed.saturating_mul(RATIO_MAX)) {
            return Err(damaged("a block has an invalid length"));
        }
        match lz4_flex::block::decompress(&self.0.split_to(packed), raw) {
            Ok(block) if block.len() == raw => Ok(Some(block)),
            Ok(_) | Err(_) => Err(damaged("a block cannot be decompressed")),
        }
    }

    pub(crate) fn into_document(mut self) -> Result<Vec<u8>, Error> {
        self.next_block()?.ok_or_else(|| damaged("it is empty"))
    }
}

/// A mutation that a node has accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Record<'a> {
    /// When, by the node's clock.
    pub(crate) time: i64,
    /// The last truncation of its table before it.
    pub(crate) truncation: i64,
    pub(crate) mutation: &'a [u8],
}

/// The table of an encoded mutation, without the cost of its token.
pub(crate) fn table_of(mutation: &[u8]) -> Option<TableId> {
    Some(TableId(Uuid::from_bytes(
        *mutation.get(1..)?.first_chunk()?,
    )))
}

impl<'a> Record<'a> {
    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.time.to_le_bytes());
        out.extend_from_slice(&self.truncation.to_le_bytes());
        out.extend_from_slice(&length_u32(self.mutation.len()).to_le_bytes());
        out.extend_from_slice(self.mutation);
    }

    /// Takes the first record of a block.
    pub(crate) fn take(block: &mut &'a [u8]) -> Option<Self> {
        let (time, truncation) = (block.try_get_i64_le().ok()?, block.try_get_i64_le().ok()?);
        let length = block.try_get_u32_le().ok()? as usize;
        let whole: &'a [u8] = block;
        let (mutation, rest) = whole.split_at_checked(length)?;
        *block = rest;
        Some(Self {
            time,
            truncation,
            mutation,
        })
    }
}
