//! A read that finds its only row by a unique index, in two steps: the entry, and then the row that this names.

use std::ops::RangeBounds as _;
use std::sync::Arc;

use cql_schema::Table;
use cql_types::PartitionKey;

use super::command::{Partitions, ReadCommand};
use super::indexed::unique_term;
use super::result::ReadResult;
use crate::clustering::Slices;
use crate::global_index::IndexEntry;

/// A read of a transaction whose partition only a unique index can tell.
#[derive(Debug, Clone)]
pub struct UniqueLookup {
    /// The base table.
    pub table: Arc<Table>,
    /// The table of the index.
    pub index: Arc<Table>,
    /// The partition of the index that has the entry.
    pub term: PartitionKey,
    /// The read of the base table, with its filter.
    pub command: ReadCommand,
}

impl UniqueLookup {
    /// `index` is the table of a unique index of `table`. Returns `None` unless `command` has one value for each of its columns.
    #[must_use]
    pub fn new(table: &Arc<Table>, index: &Arc<Table>, command: ReadCommand) -> Option<Self> {
        let mut indexes = table.indexes().iter();
        let definition = indexes.find(|one| one.table == Some(index.id))?;
        Some(Self {
            term: unique_term(table, definition, &command)?,
            table: Arc::clone(table),
            index: Arc::clone(index),
            command,
        })
    }

    /// The read of the entry.
    #[must_use]
    pub fn entry_read(&self) -> ReadCommand {
        let partitions = Partitions::Keys(vec![self.term.clone()]);
        ReadCommand::all_of(&self.index, partitions, self.command.now)
    }

    /// The entry in a result of [`Self::entry_read`]. A built index has at most one.
    #[must_use]
    pub fn entry(&self, found: &ReadResult) -> Option<IndexEntry> {
        let mut entries = found.iter();
        entries.find_map(|row| IndexEntry::decode(&self.index, row.clustering?))
    }

    /// The read of the row that an entry names; `None` if the WHERE clause rules out its key.
    #[must_use]
    pub fn row_read(&self, entry: &IndexEntry) -> Option<ReadCommand> {
        let key = PartitionKey::from_bytes(entry.key.clone()).ok()?;
        let has_partition = match &self.command.partitions {
            Partitions::Keys(keys) => keys.contains(&key),
            Partitions::Range { start, end } => (*start, *end).contains(&entry.token),
        };
        (has_partition && self.command.slices.contains(&entry.clustering)).then(|| ReadCommand {
            partitions: Partitions::Keys(vec![key]),
            slices: Slices::row(&entry.clustering),
            ..self.command.clone()
        })
    }
}
