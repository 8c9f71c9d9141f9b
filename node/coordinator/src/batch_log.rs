//! The batch log: logged batches over several shards are applied whole, or not at all.
//!
//! ```text
//!  batch ─► entry, durable ─► every shard applies its part, durable ─► answer ─► the entry goes, with others
//!             │                └ something fails, or the client leaves ─► finished by this shard, later
//!             └ the node dies ─► the next start finishes the batch before it serves
//! ```
//!
//! An entry holds the mutations as they were bound, with their write times, so applying them again changes nothing that was
//! written later. Tombstones that came later must still be there then: while an entry exists, those in the spaces of its
//! mutations stay.
//!
//! # Cost
//! One sync before the batch, its bytes once more in the log, and a small deletion that many batches share.
//! A batch that one shard owns is one frame of its log and needs none of this.

use std::cell::RefCell;
use std::time::Duration;

use cql_mutation::{CellValue, ColumnRef, Mutation};
use cql_types::{PartitionKey, TableId, WriteTime, length_u32};
use node_replica::{AllPinned, WatermarkPin};
use system_tables::Timestamp;
use system_tables::system::batchlog_v2;
use tokio::sync::Notify;

/// The form of an entry: the last truncation of its tables, eight bytes, and each mutation behind its length, four bytes;
/// big-endian. Form 1 has no truncation.
pub(crate) const VERSION: i32 = 2;

/// An entry that arrives at this age is late: its way was long, or the clock of its coordinator is behind.
/// One that is not confirmed within this time does not count.
pub(crate) const LATE: Duration = Duration::from_secs(10);

/// What one shard knows of its logged batches.
#[derive(Default)]
pub(crate) struct BatchLog {
    /// Entries of batches that are applied.
    pub(crate) applied: RefCell<Vec<Entry>>,
    pub(crate) has_applied: Notify,
    /// Entries of batches that are to be finished.
    pub(crate) left: RefCell<Vec<Entry>>,
    pub(crate) has_left: Notify,
    /// There until the batches of earlier runs are finished.
    pub(crate) earlier: RefCell<Option<EarlierBatches>>,
}

/// Batches that earlier runs of the node may have left.
pub(crate) struct EarlierBatches {
    /// Later ones are of this run, which may be writing them at this moment.
    until: Timestamp,
    _pinned: AllPinned,
}

impl EarlierBatches {
    pub(crate) fn new(until: Timestamp, pinned: AllPinned) -> Self {
        Self {
            until,
            _pinned: pinned,
        }
    }
}

/// An entry of the log, until it is removed.
pub(crate) struct Entry {
    pub(crate) key: batchlog_v2::Key,
    pub(crate) place: batchlog_v2::Clustering,
    pub(crate) partition: PartitionKey,
    /// The write time of its cells.
    pub(crate) at: WriteTime,
    /// Tombstones that are younger than the batch.
    _pins: Vec<WatermarkPin>,
}

impl Entry {
    pub(crate) fn new(
        key: batchlog_v2::Key,
        place: batchlog_v2::Clustering,
        partition: PartitionKey,
        at: WriteTime,
        pins: Vec<WatermarkPin>,
    ) -> Self {
        Self {
            key,
            place,
            partition,
            at,
            _pins: pins,
        }
    }
}

impl BatchLog {
    /// When the last batch was logged that an earlier run may have left; `None` if all are finished.
    pub(crate) fn earlier_until(&self) -> Option<Timestamp> {
        let earlier = self.earlier.borrow();
        earlier.as_ref().map(|earlier| earlier.until)
    }

    pub(crate) fn remove(&self, entry: Entry) {
        self.applied.borrow_mut().push(entry);
        self.has_applied.notify_one();
    }

    pub(crate) fn finish_later(&self, entry: Entry) {
        self.left.borrow_mut().push(entry);
        self.has_left.notify_one();
    }
}

/// The entry of a batch under way. Dropped, it is finished later.
pub(crate) struct UnderWay<'b> {
    pub(crate) log: &'b BatchLog,
    pub(crate) entry: Option<Entry>,
}

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        if let Some(entry) = self.entry.take() {
            self.log.finish_later(entry);
        }
    }
}

pub(crate) fn encode(mutations: &[Mutation], out: &mut Vec<u8>) {
    out.reserve(mutations.iter().map(|one| 4 + one.encoded_len()).sum());
    for mutation in mutations {
        let start = out.len();
        out.extend([0; 4]);
        mutation.encode(out);
        let (length, bytes) = out.split_at_mut(start).1.split_at_mut(4);
        length.copy_from_slice(&length_u32(bytes.len()).to_be_bytes());
    }
}

/// The bytes of the first mutation, and the rest.
fn split_first(data: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = data.split_first_chunk()?;
    rest.split_at_checked(usize::try_from(u32::from_be_bytes(*length)).ok()?)
}

/// The tables of the batch whose entry this write is; none for any other write.
pub(crate) fn tables_in_entry(write: &[Mutation]) -> Vec<TableId> {
    let mut tables = Vec::new();
    if let [entry] = write
        && entry.table == batchlog_v2::TABLE.id()
        && let [(_, row)] = &entry.update.rows[..]
        && let Some(column) = batchlog_v2::TABLE.schema().column("data")
        && let Some(ColumnRef::Simple(cell)) = row.as_ref().cell(column.number)
        && let CellValue::Live(data) = cell.value
        && let Some((_truncation, mut data)) = data.split_first_chunk::<8>()
    {
        while let Some((mutation, rest)) = split_first(data)
            && let Ok(header) = Mutation::peek(mutation)
        {
            if tables.last() != Some(&header.table) {
                tables.push(header.table);
            }
            data = rest;
        }
    }
    tables
}

pub(crate) fn decode(mut data: &[u8]) -> Result<Vec<Mutation>, String> {
    let mut mutations = Vec::new();
    while !data.is_empty() {
        let (mutation, rest) = split_first(data).ok_or("its data ends too early")?;
        mutations.push(Mutation::decode(mutation).map_err(|error| error.to_string())?);
        data = rest;
    }
    Ok(mutations)
}

#[cfg(test)]
mod tests {
    use cql_mutation::{ClusteringKey, Liveness, PartitionUpdate, RowBuilder};
    use cql_schema::Table;
    use cql_types::CqlType;

    use super::*;

    #[test]
    fn mutations_come_back_and_damage_is_named() {
        let table = Table::builder("k", "t").partition_key("p", CqlType::Blob);
        let table = table.build().unwrap();
        let mutations: Vec<Mutation> = (0..3_u8)
            .map(|key| {
                let mut row = RowBuilder::new();
                row.liveness(Liveness::non_expiring(WriteTime(i64::from(key))));
                let update = PartitionUpdate::of_row(ClusteringKey::new(&[]), row.take());
                let key = PartitionKey::from_components(&[&[key]]).unwrap();
                Mutation::new(&table, key, update)
            })
            .collect();
        let mut data = Vec::new();
        encode(&mutations, &mut data);
        assert_eq!(decode(&data), Ok(mutations));
        let one = data.len() / 3;
        for end in (0..data.len()).filter(|end| end % one != 0) {
            assert!(decode(data.get(..end).unwrap()).is_err(), "{end}");
        }
    }
}
