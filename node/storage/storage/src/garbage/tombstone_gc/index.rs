//! Reading the tombstone GC index: which partitions are due.

use std::collections::{BTreeMap, VecDeque};

use backend::Direction;
use cql_types::{PartitionKey, Seconds, Space, Token};

use crate::error::StorageError;
use crate::layout::key::PartitionPrefix;
use crate::layout::long_keys::Reader;
use crate::layout::metadata_keys::GcIndexKey;

/// Bytes of index entries that are read at once.
const PAGE_BYTES: usize = 1 << 20;

/// A partition that is due.
#[derive(Debug)]
pub(super) struct DuePartition {
    pub(super) space: Space,
    pub(super) token: Token,
    pub(super) key: PartitionKey,
    pub(super) prefix: PartitionPrefix,
    /// Its entries in the index.
    pub(super) entries: Vec<Vec<u8>>,
}

/// Some entries of the index.
#[derive(Debug)]
pub(super) struct IndexPage {
    /// In key order, each partition once.
    pub(super) due: VecDeque<DuePartition>,
    /// Entries that cannot be read.
    pub(super) damaged: Vec<Vec<u8>>,
    /// Where the next page begins, if there is one.
    pub(super) next: Option<Vec<u8>>,
}

impl IndexPage {
    /// Reads what is due at second `now`, from the entry `from` on.
    pub(super) fn read(
        reader: &Reader,
        from: Option<Vec<u8>>,
        now: Seconds,
    ) -> Result<Self, StorageError> {
        let (start, end) = GcIndexKey::due_at(now);
        let mut scan = reader.scan(from.unwrap_or(start), end, Direction::Forward)?;
        let mut due: BTreeMap<PartitionPrefix, DuePartition> = BTreeMap::new();
        let (mut damaged, mut next) = (Vec::new(), None);
        let mut bytes = 0;
        while let Some((entry, _)) = scan.next()? {
            if bytes >= PAGE_BYTES {
                next = Some(entry.to_vec());
                break;
            }
            bytes += entry.len();
            let Some(GcIndexKey {
                space, token, key, ..
            }) = GcIndexKey::decode(&entry)
            else {
                damaged.push(entry.to_vec());
                continue;
            };
            let prefix = PartitionPrefix::new(space, token, &key);
            let of_partition = due.entry(prefix.clone()).or_insert_with(|| DuePartition {
                space,
                token,
                key,
                prefix,
                entries: Vec::new(),
            });
            of_partition.entries.push(entry.to_vec());
        }
        Ok(Self {
            due: due.into_values().collect(),
            damaged,
            next,
        })
    }
}
