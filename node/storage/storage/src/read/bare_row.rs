//! Reads the only row of a partition that never has a header, such as Paxos state: one lookup, and no command or result.

use cql_mutation::{RowBuf, RowRef};
use cql_types::{PartitionKey, Space, Token};

use crate::commitlog::LogPosition;
use crate::error::StorageError;
use crate::layout::key::PartitionPrefix;
use crate::layout::long_keys::Reader;
use crate::memtable::Memtable;

/// A row as it is stored, with its dead cells.
#[derive(Debug)]
pub struct BareRow {
    /// All its versions, merged; `None` if there are none.
    pub row: Option<RowBuf>,
    /// The highest position of the shard's log that it depends on.
    pub depends_on: LogPosition,
}

/// `None` for a large row.
pub(crate) fn read_bare_row(
    (space, token, key): (Space, Token, &PartitionKey),
    memtables: &[&Memtable],
    reader: &Reader,
) -> Result<Option<BareRow>, StorageError> {
    let stored = reader.get(&PartitionPrefix::new(space, token, key).row(&[]))?;
    let (mut row, mut depends_on) = (None::<RowBuf>, LogPosition::NONE);
    let unflushed = memtables.iter().filter_map(|memtable| {
        let partition = memtable.partition(space, token, key)?;
        depends_on = memtable.depends_on(partition).max(depends_on);
        Some(partition.row(&[])?.as_ref())
    });
    for version in unflushed.chain(stored.as_deref().map(RowRef::trusted)) {
        if version.is_head() {
            return Ok(None);
        }
        let version = version.to_buf();
        row = Some(match row {
            None => version,
            Some(row) => row.merged(&version),
        });
    }
    Ok(Some(BareRow { row, depends_on }))
}
