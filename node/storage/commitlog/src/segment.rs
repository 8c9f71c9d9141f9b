//! The header of a commit-log segment, and its place in the directory. Layout in `docs/internals/storage-format.md`.

use cql_types::{ShardId, length_usize};
use encryption::KeyHeader;

use super::frame::{self, u32_at, u64_at};
use crate::directory_id::DirectoryId;

/// Bytes before the first frame of a plain segment.
pub const HEADER: usize = 64;

/// Bytes behind the header of an encrypted segment. They have a checksum of their own, so damage to the header spares the key.
pub const KEY_BLOCK: usize = 64;

const MAGIC: [u8; 8] = *b"MSNALOG2";

/// Of segments whose frames are encrypted.
const ENCRYPTED_MAGIC: [u8; 8] = *b"MSNALOG3";

/// Of segments that were made before directories had an identity.
const FIRST_MAGIC: [u8; 8] = *b"MSNALOG1";

/// Bytes of the fields that all versions have.
const COMMON: usize = 40;

/// Bytes under the checksum, which follows them.
const CHECKED: usize = COMMON + 16;

/// Which log: a generation (one run of the process) and a shard of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogId {
    /// Grows by one with every start of the process.
    pub generation: u32,
    /// The shard, or [`LogId::LOCAL`].
    pub shard: ShardId,
}

impl LogId {
    /// The shard number of the local store.
    pub const LOCAL: ShardId = ShardId(u32::MAX);

    /// The id as one number: generation, then shard.
    #[must_use]
    pub const fn number(self) -> u64 {
        ((self.generation as u64) << 32) | self.shard.0 as u64
    }

    /// The inverse of [`LogId::number`].
    #[must_use]
    pub const fn from_number(number: u64) -> Self {
        #[expect(clippy::cast_possible_truncation, reason = "the lower half")]
        Self {
            generation: (number >> 32) as u32,
            shard: ShardId(number as u32),
        }
    }

    /// The log of this name, as messages and files have it: `0000000007-0001` or `0000000007-local`.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        Self::of_file(&format!("{name}-0000000001.log"))
    }

    /// The file of a segment of this log.
    pub fn file_name(self, number: u64) -> String {
        format!("{self}-{number:010}.log")
    }

    /// Which log a file belongs to; the number in the name does not count, the header does.
    pub fn of_file(name: &str) -> Option<Self> {
        let mut parts = name.strip_suffix(".log")?.splitn(3, '-');
        let generation = parts.next()?.parse().ok()?;
        let shard = match parts.next()? {
            "local" => Self::LOCAL,
            number => ShardId(number.parse().ok()?),
        };
        let id = Self { generation, shard };
        let number = parts.next()?.parse().ok()?;
        (id.file_name(number) == name).then_some(id)
    }
}

impl std::fmt::Display for LogId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.shard {
            Self::LOCAL => write!(f, "{:010}-local", self.generation),
            shard => write!(f, "{:010}-{shard:04}", self.generation),
        }
    }
}

/// The header of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentHeader {
    /// The [number](LogId::number) of its log.
    pub log: u64,
    /// The segment's number in that log.
    pub number: u64,
    /// Each of its frames repeats it, which tells them from the old frames of a recycled file.
    pub salt: u64,
    /// Length of the file.
    pub length: u64,
    /// Whether a key block follows, and the frames are encrypted.
    pub is_encrypted: bool,
}

impl SegmentHeader {
    /// The bytes of the header in a log of this directory.
    pub fn encode(self, directory: DirectoryId) -> [u8; HEADER] {
        let mut out = [0; HEADER];
        let magic = if self.is_encrypted {
            ENCRYPTED_MAGIC
        } else {
            MAGIC
        };
        out[0..8].copy_from_slice(&magic);
        out[8..16].copy_from_slice(&self.log.to_le_bytes());
        out[16..24].copy_from_slice(&self.number.to_le_bytes());
        out[24..32].copy_from_slice(&self.salt.to_le_bytes());
        out[32..40].copy_from_slice(&self.length.to_le_bytes());
        out[COMMON..CHECKED].copy_from_slice(&directory.to_bytes());
        let crc = crc32fast::hash(&out[..CHECKED]);
        out[CHECKED..CHECKED + 4].copy_from_slice(&crc.to_le_bytes());
        out
    }

    /// A header and the directory that it belongs to, which the oldest ones do not say.
    /// `None` when the bytes are no header that was ever written whole.
    pub fn decode(bytes: &[u8]) -> Option<(Self, Option<DirectoryId>)> {
        let magic = *bytes.first_chunk()?;
        let checked = match magic {
            MAGIC | ENCRYPTED_MAGIC => CHECKED,
            FIRST_MAGIC => COMMON,
            _ => return None,
        };
        if crc32fast::hash(bytes.get(..checked)?) != u32_at(bytes, checked)? {
            return None;
        }
        let directory = match magic {
            MAGIC | ENCRYPTED_MAGIC => Some(DirectoryId::from_bytes(
                *bytes.get(COMMON..)?.first_chunk()?,
            )),
            _ => None,
        };
        let header = Self {
            log: u64_at(bytes, 8)?,
            number: u64_at(bytes, 16)?,
            salt: u64_at(bytes, 24)?,
            length: u64_at(bytes, 32)?,
            is_encrypted: magic == ENCRYPTED_MAGIC,
        };
        Some((header, directory))
    }
}

/// The offset of the first frame of a segment.
pub const fn frames_start(is_encrypted: bool) -> usize {
    if is_encrypted {
        HEADER + KEY_BLOCK
    } else {
        HEADER
    }
}

/// The block from which the key of a segment is derived again.
pub(crate) fn encode_key_block(key: &KeyHeader) -> [u8; KEY_BLOCK] {
    let (mut out, key) = ([0; KEY_BLOCK], key.to_bytes());
    out[..KeyHeader::LEN].copy_from_slice(&key);
    out[KeyHeader::LEN..KeyHeader::LEN + 4].copy_from_slice(&crc32fast::hash(&key).to_le_bytes());
    out
}

/// The inverse of [`encode_key_block`]; `None` if the block is damaged.
pub(crate) fn decode_key_block(bytes: &[u8]) -> Option<KeyHeader> {
    let key = bytes.first_chunk::<{ KeyHeader::LEN }>()?;
    (crc32fast::hash(key) == u32_at(bytes, KeyHeader::LEN)?).then(|| KeyHeader::from_bytes(key))
}

/// The largest frame that a segment of this length takes: half of it.
#[inline]
pub fn frame_max(length: u64) -> usize {
    length_usize(length / 2) / frame::ALIGN * frame::ALIGN
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_come_back_and_damage_is_seen() {
        let header = SegmentHeader {
            log: 1 << 32,
            number: 3,
            salt: 99,
            length: 4096,
            is_encrypted: false,
        };
        let directory = DirectoryId::from_bytes([7; 16]);
        let bytes = header.encode(directory);
        assert_eq!(
            SegmentHeader::decode(&bytes),
            Some((header, Some(directory)))
        );
        for bit in 0..60 * 8 {
            let mut bad = bytes;
            bad[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(SegmentHeader::decode(&bad), None);
        }
        assert_eq!(SegmentHeader::decode(&[0; 64]), None);
        assert_eq!(SegmentHeader::decode(&bytes[..59]), None);
    }

    #[test]
    fn the_first_headers_did_not_say_whose_they_are() {
        let header = SegmentHeader {
            log: 1 << 32,
            number: 3,
            salt: 99,
            length: 4096,
            is_encrypted: false,
        };
        let mut bytes = header.encode(DirectoryId::from_bytes([7; 16]));
        bytes[..8].copy_from_slice(b"MSNALOG1");
        let crc = crc32fast::hash(&bytes[..40]);
        bytes[40..44].copy_from_slice(&crc.to_le_bytes());
        bytes[44..].fill(0);
        assert_eq!(SegmentHeader::decode(&bytes), Some((header, None)));
    }

    #[test]
    fn key_blocks_come_back_and_damage_is_seen() {
        let key = KeyHeader::from_bytes(&[7; KeyHeader::LEN]);
        let bytes = encode_key_block(&key);
        assert_eq!(decode_key_block(&bytes), Some(key));
        for bit in 0..(KeyHeader::LEN + 4) * 8 {
            let mut bad = bytes;
            bad[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode_key_block(&bad), None);
        }
        assert_eq!(decode_key_block(&[0; KEY_BLOCK]), None);
    }

    #[test]
    fn names_come_back() {
        for shard in [0, 12, 12_345, LogId::LOCAL.0] {
            let id = LogId {
                generation: 7,
                shard: ShardId(shard),
            };
            assert_eq!(LogId::of_file(&id.file_name(9)), Some(id));
            assert_eq!(LogId::parse(&id.to_string()), Some(id));
            assert_eq!(LogId::from_number(id.number()), id);
        }
        assert_eq!(
            LogId {
                generation: 7,
                shard: ShardId(0)
            }
            .file_name(1),
            "0000000007-0000-0000000001.log"
        );
        assert_eq!(
            LogId {
                generation: 7,
                shard: LogId::LOCAL
            }
            .file_name(1),
            "0000000007-local-0000000001.log"
        );
        for bad in [
            "7-0-1.log",
            "0000000007-0000.log",
            "0000000007-0000-0000000001",
            "x",
        ] {
            assert_eq!(LogId::of_file(bad), None);
        }
    }
}
