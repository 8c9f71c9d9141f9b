//! Keys of storage metadata: space 0 and the tombstone GC index.

use cql_types::{PartitionKey, Seconds, Space, Token, encode_token};
use node_commitlog::LogId;

use super::key::{PartitionPrefix, parse_front};
use crate::space::SpaceRange;

const NEXT_SPACE: u8 = 1;
const FLUSHED: u8 = 2;
const DEAD: u8 = 3;
const ASSIGNED: u8 = 4;
const DURABLE: u8 = 5;
const FIRST_SEGMENT: u8 = 6;
const DICTIONARY: u8 = 7;
const REPAIR_MARKS: u8 = 8;

fn own(tag: u8, rest: &[&[u8]]) -> Vec<u8> {
    let mut out = Space::STORE.0.to_be_bytes().to_vec();
    out.push(tag);
    out.extend(rest.iter().copied().flatten());
    out
}

fn decode_log(number: &[u8]) -> Option<LogId> {
    let number = u64::from_be_bytes(number.try_into().ok()?);
    Some(LogId::from_number(number))
}

/// An entry of the store itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetadataKey {
    /// The lowest space that was never handed out.
    NextSpace,
    /// Up to where a log is in the engine.
    Flushed(LogId),
    /// Dead tokens of a space.
    Dead(SpaceRange),
    /// The largest assigned write time.
    Assigned,
    /// Up to where a log was durable when it was flushed last: its frames up to there must be found.
    Durable(LogId),
    /// The number of the first segment that a log still needs: it is there, and so is each one behind it.
    FirstSegment(LogId),
}

/// The flushed position of a log that may be deleted.
pub const RETIRED: u64 = u64::MAX;

impl MetadataKey {
    /// Its key in the engine.
    pub fn encode(self) -> Vec<u8> {
        match self {
            Self::NextSpace => own(NEXT_SPACE, &[]),
            Self::Flushed(log) => own(FLUSHED, &[&log.number().to_be_bytes()]),
            Self::Dead(range) => own(
                DEAD,
                &[
                    &range.space.0.to_be_bytes(),
                    &encode_token(range.first),
                    &encode_token(range.last),
                ],
            ),
            Self::Assigned => own(ASSIGNED, &[]),
            Self::Durable(log) => own(DURABLE, &[&log.number().to_be_bytes()]),
            Self::FirstSegment(log) => own(FIRST_SEGMENT, &[&log.number().to_be_bytes()]),
        }
    }

    /// The inverse of [`encode`](Self::encode); `None` for any other key.
    pub fn decode(key: &[u8]) -> Option<Self> {
        let rest = key.strip_prefix(&Space::STORE.0.to_be_bytes())?;
        match rest.split_first()? {
            (&NEXT_SPACE, []) => Some(Self::NextSpace),
            (&FLUSHED, number) => Some(Self::Flushed(decode_log(number)?)),
            (&DEAD, rest) => {
                let (space, rest) = rest.split_first_chunk::<4>()?;
                let (first, rest) = rest.split_first_chunk::<8>()?;
                Some(Self::Dead(SpaceRange {
                    space: Space(u32::from_be_bytes(*space)),
                    first: cql_types::decode_token(*first),
                    last: cql_types::decode_token(rest.try_into().ok()?),
                }))
            }
            (&ASSIGNED, []) => Some(Self::Assigned),
            (&DURABLE, number) => Some(Self::Durable(decode_log(number)?)),
            (&FIRST_SEGMENT, number) => Some(Self::FirstSegment(decode_log(number)?)),
            _ => None,
        }
    }

    /// All entries of this type, the end excluded.
    pub fn all() -> (Vec<u8>, Vec<u8>) {
        (own(0, &[]), own(DICTIONARY, &[]))
    }
}

/// What the keys of repair marks begin with. The number of a space follows.
pub fn repair_marks_prefix() -> Vec<u8> {
    own(REPAIR_MARKS, &[])
}

/// Where the two copies of dictionaries begin: before and behind all rows, so that one fault of the disk cannot take both.
pub fn dictionary_prefixes() -> [Vec<u8>; 2] {
    let first = own(DICTIONARY, &[]);
    let second = encode_damaged(&first);
    [first, second]
}

/// The key of a compression dictionary, behind one of the prefixes.
pub struct DictionaryKey {
    /// The space whose rows it compresses.
    pub space: Space,
    /// Counts the dictionaries of the space.
    pub number: u8,
}

impl DictionaryKey {
    /// Its key in the engine.
    pub fn encode(&self, prefix: &[u8]) -> Vec<u8> {
        [prefix, &self.space.0.to_be_bytes(), &[self.number]].concat()
    }

    /// The inverse of [`encode`](Self::encode); `None` for any other key.
    pub fn decode(key: &[u8], prefix: &[u8]) -> Option<Self> {
        match *key.strip_prefix(prefix)? {
            [a, b, c, d, number] => Some(Self {
                space: Space(u32::from_be_bytes([a, b, c, d])),
                number,
            }),
            _ => None,
        }
    }
}

/// An entry of the tombstone GC index: from second `due` on, look at a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GcIndexKey {
    /// The first second at which a tombstone of the partition may be purged.
    pub due: Seconds,
    /// The partition's space.
    pub space: Space,
    /// The partition's token.
    pub token: Token,
    /// The partition's key.
    pub key: PartitionKey,
}

impl GcIndexKey {
    /// The inverse of [`encode_gc_index_key`]; `None` for any other key.
    pub fn decode(key: &[u8]) -> Option<Self> {
        let rest = key.strip_prefix(&Space::CLEANUP.0.to_be_bytes())?;
        let (due, rest) = rest.split_first_chunk::<8>()?;
        let (space, token, key, _) = parse_front(rest)?;
        let due = Seconds(cql_types::decode_token(*due).0);
        Some(Self {
            due,
            space,
            token,
            key,
        })
    }

    /// All entries due at second `now` or before, the end excluded.
    pub fn due_at(now: Seconds) -> (Vec<u8>, Vec<u8>) {
        let mut end = Space::CLEANUP.0.to_be_bytes().to_vec();
        let start = end.clone();
        end.extend_from_slice(&encode_token(Token(now.after(1).0)));
        (start, end)
    }
}

/// The key under which the bytes of a damaged value are kept.
pub fn encode_damaged(key: &[u8]) -> Vec<u8> {
    [&Space::DAMAGED.0.to_be_bytes()[..], key].concat()
}

/// The key of an index entry for a partition.
pub fn encode_gc_index_key(due: Seconds, partition: &PartitionPrefix) -> Vec<u8> {
    let mut out = Space::CLEANUP.0.to_be_bytes().to_vec();
    // A signed number that orders by its bytes, as a token does.
    out.extend_from_slice(&encode_token(Token(due.0)));
    out.extend_from_slice(partition.as_bytes());
    out
}

/// The key of an index entry for a large row. Release 0.5 takes it for one of its partition.
pub fn encode_gc_row_key(due: Seconds, partition: &PartitionPrefix, clustering: &[u8]) -> Vec<u8> {
    let mut out = encode_gc_index_key(due, partition);
    out.push(GC_ROW);
    out.extend_from_slice(clustering);
    out
}

/// The clustering in an index entry of this partition, if the entry is for a large row.
pub fn decode_gc_row<'a>(entry: &'a [u8], partition: &PartitionPrefix) -> Option<&'a [u8]> {
    let front = size_of::<u32>() + size_of::<i64>() + partition.as_bytes().len();
    entry.get(front..)?.strip_prefix(&[GC_ROW])
}

/// It separates the partition from the clustering, which may be empty.
const GC_ROW: u8 = 2;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_come_back_in_their_ranges() {
        let (start, end) = MetadataKey::all();
        let range = SpaceRange {
            space: Space(9),
            first: Token::MIN,
            last: Token(4),
        };
        let log = LogId {
            generation: 3,
            shard: LogId::LOCAL,
        };
        for key in [
            MetadataKey::NextSpace,
            MetadataKey::Flushed(log),
            MetadataKey::Dead(range),
            MetadataKey::Assigned,
            MetadataKey::Durable(log),
            MetadataKey::FirstSegment(log),
        ] {
            let bytes = key.encode();
            assert!(start <= bytes && bytes < end);
            assert_eq!(MetadataKey::decode(&bytes), Some(key));
        }
        assert_eq!(MetadataKey::decode(&[0, 0, 0, 0, 77]), None);
        assert_eq!(MetadataKey::decode(&[0, 0, 0, 1, 1]), None);
    }

    #[test]
    fn the_gc_index_orders_by_time() {
        let key = |due| GcIndexKey {
            due,
            space: Space(1025),
            token: Token(-3),
            key: PartitionKey::from_bytes(bytes::Bytes::from_static(b"a\0b")).unwrap(),
        };
        let (start, end) = GcIndexKey::due_at(Seconds(10));
        for (due, inside) in [(-1, true), (0, true), (10, true), (11, false)] {
            let GcIndexKey {
                space,
                token,
                key: partition,
                ..
            } = key(Seconds(due));
            let bytes = encode_gc_index_key(
                Seconds(due),
                &PartitionPrefix::new(space, token, &partition),
            );
            assert_eq!(start <= bytes && bytes < end, inside, "{due}");
            assert_eq!(GcIndexKey::decode(&bytes), Some(key(Seconds(due))));
        }
    }
}
