//! Reading the tombstone GC index: which partitions and large rows are due.

use std::collections::{BTreeMap, VecDeque};

use backend::Direction;
use cql_types::{PartitionKey, Seconds, Space, Token};

use crate::error::StorageError;
use crate::layout::key::{PartitionPrefix, parse_front};
use crate::layout::long_keys::Reader;
use crate::layout::metadata_keys::{GcIndexKey, decode_gc_row};
use crate::statistics::large_rows::LargeRowNotes;

/// Bytes of index entries that are read at once.
const PAGE_BYTES: usize = 1 << 20;

/// A partition that is due, either for its tombstones or for some of its large rows.
#[derive(Debug)]
pub(super) struct DuePartition {
    pub(super) space: Space,
    pub(super) token: Token,
    pub(super) key: PartitionKey,
    pub(super) prefix: PartitionPrefix,
    /// The entries in the index for its tombstones.
    pub(super) entries: Vec<Vec<u8>>,
    /// The entries for each large row, by its clustering. A row that only a compaction has noted has none.
    pub(super) rows: BTreeMap<Vec<u8>, Vec<Vec<u8>>>,
}

/// The partitions of a page, each with whether it is due for its large rows.
#[derive(Default)]
struct DuePartitions(BTreeMap<(PartitionPrefix, bool), DuePartition>);

impl DuePartitions {
    fn entry(
        &mut self,
        (space, token, key, prefix): (Space, Token, PartitionKey, PartitionPrefix),
        is_for_rows: bool,
    ) -> &mut DuePartition {
        let entry = self.0.entry((prefix.clone(), is_for_rows));
        entry.or_insert_with(|| DuePartition {
            space,
            token,
            key,
            prefix,
            entries: Vec::new(),
            rows: BTreeMap::new(),
        })
    }
}

/// Some entries of the index.
#[derive(Debug)]
pub(super) struct IndexPage {
    /// In key order, each partition once for its tombstones and once for its large rows.
    pub(super) due: VecDeque<DuePartition>,
    /// Entries that cannot be read.
    pub(super) damaged: Vec<Vec<u8>>,
    /// Where the next page begins, if there is one.
    pub(super) next: Option<Vec<u8>>,
}

impl IndexPage {
    /// Reads what is due at second `now`, from the entry `from` on. The last page also takes the noted rows.
    pub(super) fn read(
        reader: &Reader,
        from: Option<Vec<u8>>,
        now: Seconds,
        notes: &LargeRowNotes,
    ) -> Result<Self, StorageError> {
        let (start, end) = GcIndexKey::due_at(now);
        let mut scan = reader.scan(from.unwrap_or(start), end, Direction::Forward)?;
        let mut due = DuePartitions::default();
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
            let row = decode_gc_row(&entry, &prefix);
            let partition = due.entry((space, token, key, prefix), row.is_some());
            let entries = match row {
                Some(clustering) => partition.rows.entry(clustering.to_vec()).or_default(),
                None => &mut partition.entries,
            };
            entries.push(entry.to_vec());
        }
        if next.is_none() {
            for (prefix, clustering) in notes.take() {
                if let Some(partition) = parse_front(&prefix) {
                    due.entry(partition, true)
                        .rows
                        .entry(clustering)
                        .or_default();
                }
            }
        }
        Ok(Self {
            due: due.0.into_values().collect(),
            damaged,
            next,
        })
    }
}
