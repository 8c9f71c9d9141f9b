//! Looks the rows of a read's next partitions up in one batch, which costs an engine less than one lookup after the other.

use std::collections::VecDeque;

use bytes::Bytes;
use cql_mutation::ReadCommand;
use cql_types::length_usize;

use super::copy::CopiedPartition;
use crate::layout::key::EntryKey;
use crate::layout::long_keys::Reader;

/// The most partitions of a batch: about those of a turn. Their rows are whole, so they take at most 4 MiB.
const BATCH_MAX: usize = 16;

/// What the engine has of a partition with one candidate.
pub(super) struct StoredRow {
    pub(super) header: Option<Bytes>,
    pub(super) row: Option<Bytes>,
}

pub(super) struct RowLookups {
    batch: usize,
    /// Header and row of each partition that was looked up and is not read yet.
    values: std::vec::IntoIter<Option<Bytes>>,
}

/// `None` unless one row is wanted, and no memtable has it.
fn keys_of(partition: &CopiedPartition) -> Option<[EntryKey; 2]> {
    let ([row], []) = (partition.candidates.as_deref()?, &partition.rows[..]) else {
        return None;
    };
    Some([partition.prefix.header(), partition.prefix.row(row)])
}

impl RowLookups {
    pub(super) fn new(command: &ReadCommand) -> Self {
        Self {
            batch: length_usize(command.page.rows.min(command.rows_left())).clamp(1, BATCH_MAX),
            values: Vec::new().into_iter(),
        }
    }

    /// The row of the first of `partitions`, which the caller then removes; `None` if that needs a merge.
    pub(super) fn next(
        &mut self,
        partitions: &VecDeque<CopiedPartition>,
        reader: &Reader,
    ) -> Option<StoredRow> {
        if self.values.len() == 0 {
            let keys = Vec::from_iter(partitions.iter().take(self.batch).map_while(keys_of));
            if !keys.is_empty() {
                let keys = Vec::from_iter(keys.iter().flatten().map(|key| &key[..]));
                // A damaged row fails the read only if that gets to it, and looks it up again.
                self.values = reader.multi_get(&keys).unwrap_or_default().into_iter();
            }
        }
        let values = self.values.next().zip(self.values.next());
        values.map(|(header, row)| StoredRow { header, row })
    }
}
