//! A table: columns with numbers, in a fixed order, and options.

use std::ops::Range;
use std::sync::Arc;

use cql_types::{
    ComponentOrder, CqlType, PartitionKey, Partitioner, TableId, Token, Uuid, WriteTime,
    timeuuid_micros,
};

use crate::cdc_state::{CdcLog, RECORD};
use crate::column::{Column, ColumnId, ColumnKind, ColumnNumber, DroppedColumn};
use crate::index::{Index, VectorIndex};
use crate::options::TableOptions;
use crate::standby::{STANDBY_POSITIONS, STANDBY_POSITIONS_COMMENT, Standby, StandbyState};
use crate::view::View;

/// A table as of one schema version.
///
/// Columns are ordered: partition key, clustering key (both by position), static columns, regular
/// columns (both by name, those that begin with a byte from 0x80 on first, as the ecosystem shows them).
#[derive(Debug, Clone, PartialEq)]
pub struct Table {
    /// Stays the same through every ALTER; a table created again has another.
    pub id: TableId,
    /// Name of the keyspace.
    pub keyspace: Arc<str>,
    /// Name, exact (not quoted).
    pub name: Arc<str>,
    /// Changes with every change of the table or of a type it uses.
    pub version: Uuid,
    /// How keys become tokens; see [`Table::token`]. Stays the same, too.
    pub partitioner: Partitioner,
    /// The options of `WITH`, each with its value or default.
    pub options: TableOptions,
    /// Columns that were dropped, newest of each name, by name.
    pub dropped: Vec<DroppedColumn>,
    /// Its indexes and views.
    pub dependents: Dependents,
    /// How its rows derive from a base table, if it is a materialized view or holds a global index.
    pub view: Option<Arc<View>>,
    /// Whether each of its tablets has a Raft group, because of its keyspace or its `transactional_mode`.
    pub is_strongly_consistent: bool,
    /// How often it or a column outside its key was renamed. A view or CDC log has the count of its base table.
    /// A new table begins with 1 if an earlier one of its name has seen a rename.
    pub renames: u32,
    /// The table whose changes it has, if it is a CDC log. It shares the tablets of that table.
    pub cdc_base: Option<TableId>,
    /// The writes that it takes from superusers, if it is a system table. This comes with its declaration, and is not stored.
    pub system_writes: Option<SystemWrites>,
    columns: Vec<Column>,
    partition_len: usize,
    clustering_len: usize,
    static_len: usize,
    next_column: u16,
    clustering_types: Vec<(CqlType, ComponentOrder)>,
    partition_types: Vec<CqlType>,
    void: Vec<(ColumnNumber, WriteTime)>,
    is_counter: bool,
    has_constraints: bool,
    column_mask: Option<u64>,
    /// Indices into `columns`, sorted by name.
    by_name: Vec<u16>,
    /// Index into `columns` by column number; `ABSENT` for dropped ones.
    by_number: Vec<u16>,
}

const ABSENT: u16 = u16::MAX;

/// The writes that a system table takes from superusers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SystemWrites {
    /// Its rows are stored, and it takes INSERT, UPDATE and DELETE. The tables of `system` take only the steps of a recovery.
    Stored,
    /// It is virtual, and takes only UPDATE.
    Updates,
}

/// The indexes and views of a table.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Dependents {
    /// Its secondary indexes, by name.
    pub indexes: Vec<Index>,
    /// The first index number that was never allocated.
    pub next_index: u32,
    /// Its materialized views and the tables of its global indexes, ascending.
    pub views: Vec<TableId>,
    /// Its CDC log.
    pub cdc_log: Option<CdcLog>,
    /// Its standby state.
    pub standby: Option<Arc<Standby>>,
}

/// The parts of a [`Table`], as read back from stored rows or as written by hand.
#[derive(Debug, Clone)]
pub struct TableParts {
    /// Id.
    pub id: TableId,
    /// Name of the keyspace.
    pub keyspace: Arc<str>,
    /// Name, exact (not quoted).
    pub name: Arc<str>,
    /// Changes with every change of the table.
    pub version: Uuid,
    /// How keys become tokens.
    pub partitioner: Partitioner,
    /// Columns in any order.
    pub columns: Vec<Column>,
    /// First number never given out; above all numbers in `columns`.
    pub next_column: u16,
    /// Dropped columns.
    pub dropped: Vec<DroppedColumn>,
    /// The options of `WITH`, each with its value or default.
    pub options: TableOptions,
    /// Its indexes and views, in any order.
    pub dependents: Dependents,
    /// How its rows derive from a base table, if they do.
    pub view: Option<Arc<View>>,
    /// Whether each of its tablets has a Raft group, because of its keyspace or its `transactional_mode`.
    pub is_strongly_consistent: bool,
    /// How often it or a column outside its key was renamed. A view or CDC log has the count of its base table.
    pub renames: u32,
}

/// Why columns do not make a table.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TablePartsError {
    /// No column of the partition key.
    #[error("the table has no partition key column")]
    NoPartitionKey,
    /// Positions of the key columns are not 0, 1, 2...
    #[error("positions of the {} columns are not consecutive from 0", .0.as_str())]
    Positions(ColumnKind),
    /// Two columns have this name.
    #[error("two columns are named {0}")]
    DuplicateName(Arc<str>),
    /// Two columns have this number.
    #[error("two columns have the number {0}")]
    DuplicateNumber(ColumnNumber),
    /// A static or regular column has a number at or above `next_column`.
    #[error("column number {0} was never allocated in this table")]
    NumberTooHigh(ColumnNumber),
    /// A static column in a table without clustering key.
    #[error("column {0} is static but the table has no clustering column")]
    StaticWithoutClustering(Arc<str>),
    /// More columns than [`ColumnNumber::MAX`].
    #[error("the table has {0} columns, more than {max}", max = ColumnNumber::MAX)]
    TooManyColumns(usize),
    /// [`Partitioner::FixedShard`] for a partition key that does not begin with a shard.
    #[error(
        "the partition key must start with a smallint shard column, followed by another column"
    )]
    NoShard,
}

impl Table {
    /// Checks the parts and puts them in order.
    ///
    /// # Errors
    /// Says which invariant of a table the parts break.
    pub fn from_parts(parts: TableParts) -> Result<Self, TablePartsError> {
        let TableParts {
            id,
            keyspace,
            name,
            version,
            partitioner,
            mut columns,
            next_column,
            mut dropped,
            options,
            mut dependents,
            view,
            is_strongly_consistent,
            renames,
        } = parts;
        if columns.len() > usize::from(ColumnNumber::MAX) {
            return Err(TablePartsError::TooManyColumns(columns.len()));
        }
        columns.sort_by(|a, b| {
            (a.kind, a.position)
                .cmp(&(b.kind, b.position))
                .then_with(|| by_signed_byte(&a.name).cmp(&by_signed_byte(&b.name)))
        });
        dropped.sort_by(|a, b| a.name.cmp(&b.name));
        dependents.indexes.sort_by(|a, b| a.name.cmp(&b.name));
        dependents.views.sort_unstable();
        let count = |kind| columns.iter().filter(|column| column.kind == kind).count();
        let partition_len = count(ColumnKind::PartitionKey);
        let clustering_len = count(ColumnKind::Clustering);
        let static_len = count(ColumnKind::Static);
        if partition_len == 0 {
            return Err(TablePartsError::NoPartitionKey);
        }
        let by_name = index_by_name(&columns)?;
        let by_number = index_by_number(&columns, next_column)?;
        let mut table = Self {
            id,
            keyspace,
            name,
            version,
            partitioner,
            options,
            dropped,
            dependents,
            view,
            is_strongly_consistent,
            renames,
            cdc_base: None,
            system_writes: None,
            columns,
            partition_len,
            clustering_len,
            static_len,
            next_column,
            clustering_types: Vec::new(),
            partition_types: Vec::new(),
            void: Vec::new(),
            is_counter: false,
            has_constraints: false,
            column_mask: None,
            by_name,
            by_number,
        };
        if partitioner == Partitioner::FixedShard
            && !names_shard(table.partition_key())
            && !table.is_cdc_log()
        {
            return Err(TablePartsError::NoShard);
        }
        for keys in [table.partition_key(), table.clustering()] {
            if let Some((_, column)) = keys
                .iter()
                .enumerate()
                .find(|(index, column)| usize::from(column.position) != *index)
            {
                return Err(TablePartsError::Positions(column.kind));
            }
        }
        if let (0, Some(column)) = (clustering_len, table.statics().first()) {
            return Err(TablePartsError::StaticWithoutClustering(Arc::clone(
                &column.name,
            )));
        }
        table.summarize_columns();
        Ok(table)
    }

    /// Fills the fields that spare requests a walk over the columns.
    fn summarize_columns(&mut self) {
        self.clustering_types = self
            .clustering()
            .iter()
            .map(|column| (column.ty.clone(), column.order))
            .collect();
        self.partition_types = self
            .partition_key()
            .iter()
            .map(|column| column.ty.clone())
            .collect();
        self.void = self
            .columns
            .iter()
            .filter_map(|column| Some((column.number, column.void_until?)))
            .collect();
        let dropped = self.dropped.iter().map(|column| &column.ty);
        let mut types = self.columns.iter().map(|column| &column.ty).chain(dropped);
        self.is_counter = types.any(|ty| *ty == CqlType::Counter);
        self.has_constraints = self
            .columns
            .iter()
            .any(|column| !column.constraints.is_empty());
        let mut columns = self.statics().iter().chain(self.regulars());
        let hidden = u64::from(self.is_cdc_log()) << RECORD.0;
        let column_mask = columns.try_fold(hidden, |mask, column| {
            Some(mask | 1_u64.checked_shl(column.number.0.into())?)
        });
        self.column_mask = column_mask;
    }

    /// Takes the table apart, to change something and put it together again.
    #[must_use]
    pub fn to_parts(&self) -> TableParts {
        TableParts {
            id: self.id,
            keyspace: Arc::clone(&self.keyspace),
            name: Arc::clone(&self.name),
            version: self.version,
            partitioner: self.partitioner,
            columns: self.columns.clone(),
            next_column: self.next_column,
            dropped: self.dropped.clone(),
            options: self.options.clone(),
            dependents: self.dependents.clone(),
            view: self.view.clone(),
            is_strongly_consistent: self.is_strongly_consistent,
            renames: self.renames,
        }
    }

    /// Whether this is one of the few stored system tables that superusers may write to.
    #[must_use]
    #[inline]
    pub fn is_superuser_writable(&self) -> bool {
        self.system_writes == Some(SystemWrites::Stored)
    }

    /// The token of a key of this table; hashes the key, so keep the answer when it is needed again.
    #[must_use]
    #[inline]
    pub fn token(&self, key: &PartitionKey) -> Token {
        self.partitioner.token(key.as_bytes())
    }

    /// All columns in the order of `SELECT *`.
    #[must_use]
    pub fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// Columns of the partition key; at least one.
    #[must_use]
    #[inline]
    pub fn partition_key(&self) -> &[Column] {
        self.range(0..self.partition_len)
    }

    /// Columns of the clustering key; maybe none.
    #[must_use]
    #[inline]
    pub fn clustering(&self) -> &[Column] {
        self.range(self.partition_len..self.partition_len + self.clustering_len)
    }

    /// Static columns.
    #[must_use]
    pub fn statics(&self) -> &[Column] {
        let start = self.partition_len + self.clustering_len;
        self.range(start..start + self.static_len)
    }

    /// Regular columns.
    #[must_use]
    pub fn regulars(&self) -> &[Column] {
        let start = self.partition_len + self.clustering_len + self.static_len;
        self.range(start..self.columns.len())
    }

    #[inline]
    fn range(&self, range: Range<usize>) -> &[Column] {
        match self.columns.get(range.clone()) {
            Some(columns) => columns,
            None => unreachable!("columns {range:?} of {}", self.columns.len()),
        }
    }

    /// A bit for the number of each static and regular column, if all numbers are below 64.
    #[must_use]
    #[inline]
    pub const fn column_mask(&self) -> Option<u64> {
        self.column_mask
    }

    /// Whether any column is static.
    #[must_use]
    pub fn has_static(&self) -> bool {
        self.static_len > 0
    }

    /// The column of that exact name.
    #[must_use]
    pub fn column(&self, name: &str) -> Option<&Column> {
        let found =
            self.by_name
                .binary_search_by(|&index| match self.columns.get(usize::from(index)) {
                    Some(column) => (*column.name).cmp(name),
                    None => std::cmp::Ordering::Greater,
                });
        self.columns
            .get(usize::from(*self.by_name.get(found.ok()?)?))
    }

    /// The static or regular column with that number; `None` if it was dropped.
    #[must_use]
    pub fn column_by_number(&self, number: ColumnNumber) -> Option<&Column> {
        self.columns
            .get(usize::from(*self.by_number.get(usize::from(number.0))?))
    }

    /// The column with that id; `None` if it was dropped.
    #[must_use]
    pub fn column_by_id(&self, id: ColumnId) -> Option<&Column> {
        match id {
            ColumnId::PartitionKey(position) => self.partition_key().get(usize::from(position)),
            ColumnId::Clustering(position) => self.clustering().get(usize::from(position)),
            ColumnId::Cell(number) => self.column_by_number(number),
        }
    }

    /// Its secondary indexes, by name.
    #[must_use]
    pub fn indexes(&self) -> &[Index] {
        &self.dependents.indexes
    }

    /// The vector index of a column, with its number.
    #[must_use]
    pub fn vector_index(&self, column: ColumnId) -> Option<(u32, VectorIndex)> {
        let mut indexes = self.indexes().iter().filter(|index| index.column == column);
        indexes.find_map(|index| Some((index.number, index.vector()?)))
    }

    /// Its materialized views and the tables of its global indexes.
    #[must_use]
    #[inline]
    pub fn views(&self) -> &[TableId] {
        &self.dependents.views
    }

    /// Whether its replicas derive view updates. Those of a strongly consistent table are part of each write's transaction.
    #[must_use]
    pub fn derives_view_updates(&self) -> bool {
        !self.views().is_empty() && !self.is_strongly_consistent && !self.is_being_copied()
    }

    /// Whether it is still eventually consistent, and is being converted to a strongly consistent table.
    #[must_use]
    pub fn is_converting(&self) -> bool {
        self.options.pending_mode.is_on()
    }

    /// Whether it is strongly consistent or is to become so, and must keep the rules of such tables.
    pub(crate) fn needs_raft_groups(&self) -> bool {
        self.is_strongly_consistent || self.is_converting()
    }

    /// The remedy for a statement that needs it to be strongly consistent.
    #[must_use]
    pub fn how_to_become_strong(&self) -> &'static str {
        if self.is_converting() {
            "wait until its conversion has ended; see system.table_conversions"
        } else {
            "convert it with ALTER TABLE ... WITH transactional_mode = 'full'"
        }
    }

    /// Whether it is the CDC log of another table.
    #[must_use]
    #[inline]
    pub fn is_cdc_log(&self) -> bool {
        self.partitioner == Partitioner::CDC && is_one_blob(self.partition_key())
    }

    /// The CDC log of the table, while its writes are captured.
    #[must_use]
    #[inline]
    pub fn active_cdc_log(&self) -> Option<&CdcLog> {
        let log = self.dependents.cdc_log.as_ref();
        log.filter(|_| self.options.cdc.enabled && !self.is_being_copied())
    }

    /// Its standby state, if a follower has ever written to it.
    #[must_use]
    #[inline]
    pub fn standby(&self) -> Option<&Standby> {
        self.dependents.standby.as_deref()
    }

    /// Whether it is in the state `copying` or `following`.
    #[must_use]
    #[inline]
    pub fn is_followed(&self) -> bool {
        self.standby().is_some_and(Standby::is_followed)
    }

    /// Whether it is in the state `copying`.
    #[must_use]
    #[inline]
    pub fn is_being_copied(&self) -> bool {
        self.standby()
            .is_some_and(|standby| standby.state == StandbyState::Copying)
    }

    /// Whether it is the internal table with the positions of its keyspace's followed tables.
    #[must_use]
    pub fn is_standby_positions(&self) -> bool {
        &*self.name == STANDBY_POSITIONS && self.options.comment == STANDBY_POSITIONS_COMMENT
    }

    /// Whether any column has a mask.
    #[must_use]
    pub fn has_masks(&self) -> bool {
        self.columns.iter().any(|column| column.mask.is_some())
    }

    /// Whether any column has a constraint.
    #[must_use]
    #[inline]
    pub const fn has_constraints(&self) -> bool {
        self.has_constraints
    }

    /// The column by which its rows expire: a `timestamp`, or seconds as a `bigint` or an `int`.
    #[must_use]
    pub fn ttl_column(&self) -> Option<&Column> {
        self.regulars().iter().find(|column| column.is_ttl)
    }

    /// Whether it holds a global index. No statement can name such a table.
    #[must_use]
    pub fn is_index(&self) -> bool {
        self.view
            .as_ref()
            .is_some_and(|view| view.materialized().is_none())
    }

    /// Types of the partition key's columns.
    #[must_use]
    pub fn partition_types(&self) -> &[CqlType] {
        &self.partition_types
    }

    /// Types and orders of the clustering key's columns, as the key encoding wants them.
    #[must_use]
    #[inline]
    pub fn clustering_types(&self) -> &[(CqlType, ComponentOrder)] {
        &self.clustering_types
    }

    /// Columns that were dropped and added again, with the write time (µs) up to which their values are void; mostly none.
    #[must_use]
    #[inline]
    pub fn void(&self) -> &[(ColumnNumber, WriteTime)] {
        &self.void
    }

    /// First column number never given out.
    #[must_use]
    pub fn next_column(&self) -> u16 {
        self.next_column
    }

    /// Whether it is a counter table. It stays one when its counters are dropped.
    #[must_use]
    #[inline]
    pub fn is_counter(&self) -> bool {
        self.is_counter
    }

    /// Whether it may be otherwise than it was made: the id and the first version of a table carry the same time.
    #[must_use]
    pub fn may_be_altered(&self) -> bool {
        timeuuid_micros(&self.id.0) != timeuuid_micros(&self.version)
    }
}

/// Whether keys begin with a shard, as [`Partitioner::FixedShard`] wants it.
fn names_shard(partition_key: &[Column]) -> bool {
    match partition_key {
        [] | [_] => false,
        [shard, ..] => shard.ty == CqlType::SmallInt,
    }
}

/// Whether the key is that of a CDC log or of its feed: a stream ID or a position.
fn is_one_blob(partition_key: &[Column]) -> bool {
    matches!(partition_key, [only] if only.ty == CqlType::Blob)
}

/// The key that `SELECT *` sorts columns by: the first byte as a signed number, then the name.
fn by_signed_byte(name: &str) -> (Option<i8>, &str) {
    (name.bytes().next().map(u8::cast_signed), name)
}

fn index_by_name(columns: &[Column]) -> Result<Vec<u16>, TablePartsError> {
    let mut named: Vec<(&Arc<str>, u16)> =
        columns.iter().map(|column| &column.name).zip(0..).collect();
    named.sort_unstable();
    for pair in named.windows(2) {
        if let [(first, _), (second, _)] = pair
            && first == second
        {
            return Err(TablePartsError::DuplicateName(Arc::clone(first)));
        }
    }
    Ok(named.into_iter().map(|(_, index)| index).collect())
}

fn index_by_number(columns: &[Column], next_column: u16) -> Result<Vec<u16>, TablePartsError> {
    let mut by_number = vec![ABSENT; usize::from(next_column)];
    for (column, index) in columns.iter().zip(0u16..) {
        match column.kind {
            ColumnKind::PartitionKey | ColumnKind::Clustering => continue,
            ColumnKind::Static | ColumnKind::Regular => {}
        }
        match by_number.get_mut(usize::from(column.number.0)) {
            None => return Err(TablePartsError::NumberTooHigh(column.number)),
            Some(slot) if *slot != ABSENT => {
                return Err(TablePartsError::DuplicateNumber(column.number));
            }
            Some(slot) => *slot = index,
        }
    }
    Ok(by_number)
}
