//! The system table cache: the content of all local and group 0 tables, as an immutable value.
//!
//! These tables are small and read by every shard, so each node keeps them whole in memory and shares the cache by `Arc`.
//! Tables, partitions and rows are persistent maps: a change makes a new cache that shares everything else with the old
//! one, and costs what it changes, however many tables a cluster has.
//! Deleted data is forgotten at once: the cache is changed in one place, by writes whose times only grow, and what is
//! durable lives in the store, where tombstones follow their own rules.

mod damage;
mod digest;
mod group0;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Bound;
use std::sync::{Arc, OnceLock};

use cql_mutation::{
    ClusteringKey, Deletion, Mutation, Order, PARTITION_END, PARTITION_START, PartitionAction,
    PartitionHead, PartitionUpdate, PartitionUpdateBuilder, Partitions, Progress, PurgePolicy,
    Purged, ReadCommand, ReadResult, Reconciler, RowBuf, RowPart, RowRef, RowSource, Shadowed,
    Slice, Slices, digest_128, purge, shadow,
};
use cql_schema::Table;
use cql_types::{PartitionKey, Seconds, TableId, Token, WriteTime};
use rpds::RedBlackTreeMapSync;
use system_tables::TableReader;
use system_tables::error::StoreFailure;
use system_tables::read::Partitions as StoredPartitions;

pub use self::damage::RowCursor;
use self::digest::row_digest;
use crate::system_keyspaces::EARLIEST;

/// Typed access for the accessors of the system tables.
impl TableReader for SystemTableCache {
    /// Nothing in these tables is judged by the time of day: what has expired is removed by its writer.
    fn now(&self) -> Seconds {
        Seconds(0)
    }

    fn partition(
        &self,
        table: &Table,
        key: &PartitionKey,
        slices: &Slices,
    ) -> Result<Option<Cow<'_, PartitionUpdate>>, StoreFailure> {
        let found = self.find(table, key);
        Ok(found.map(|partition| Cow::Owned(partition.update(slices))))
    }

    fn partitions<'r>(&'r self, table: &Table) -> Result<StoredPartitions<'r>, StoreFailure> {
        let all = self.partitions(table.id);
        Ok(Box::new(all.map(|((_, key), partition)| {
            Ok((key.clone(), Cow::Owned(partition.update(&Slices::all()))))
        })))
    }
}

/// The partitions of one table, in token order.
#[derive(Debug, Clone, Default)]
struct CachedTable {
    partitions: RedBlackTreeMapSync<PartitionPosition, CachedPartition>,
    /// The bytes of all their rows.
    bytes: usize,
    /// Its share of the [digest of group 0](SystemTableCache::group0_digest). Clones share it, and
    /// once somebody has asked for it, it follows every change.
    digest: Arc<OnceLock<u128>>,
}

impl CachedTable {
    /// Puts a partition in the place of the one with its key; an empty one removes that.
    fn put(&mut self, id: TableId, at: PartitionPosition, new: CachedPartition) {
        let old = self.partitions.get(&at);
        self.bytes = self.bytes - old.map_or(0, |old| old.bytes) + new.bytes;
        let digest = self.digest.get().map(|digest| {
            let old = old.map_or(0, |old| old.group0_digest(id, &at.1));
            digest ^ old ^ new.group0_digest(id, &at.1)
        });
        self.digest = Arc::new(digest.map_or_else(OnceLock::new, OnceLock::from));
        if new.is_empty() {
            self.partitions.remove_mut(&at);
        } else {
            self.partitions.insert_mut(at, new);
        }
    }
}

type PartitionPosition = (Token, PartitionKey);

/// All local and group 0 tables at one moment.
#[derive(Debug, Clone, Default)]
pub struct SystemTableCache {
    tables: BTreeMap<TableId, CachedTable>,
}

impl SystemTableCache {
    /// The cache with some changes.
    #[must_use]
    pub fn with<'m>(&self, mutations: impl IntoIterator<Item = &'m Mutation>) -> Self {
        let mut system_cache = self.clone();
        for mutation in mutations {
            system_cache.apply(mutation);
        }
        system_cache
    }

    /// Changes this cache in place; caches that share parts of it keep them as they were.
    pub fn apply(&mut self, mutation: &Mutation) {
        let at = (mutation.token, mutation.key.clone());
        self.apply_at(mutation.table, at, &mutation.update);
    }

    fn apply_at(&mut self, id: TableId, at: PartitionPosition, update: &PartitionUpdate) {
        let table = self.tables.entry(id).or_default();
        let mut partition = table.partitions.get(&at).cloned().unwrap_or_default();
        partition.apply(update);
        table.put(id, at, partition);
    }

    /// Whether a table is the same in memory in another cache, so that none of its rows differs.
    #[must_use]
    pub fn has_same_table(&self, other: &Self, table: TableId) -> bool {
        match (self.tables.get(&table), other.tables.get(&table)) {
            (Some(one), Some(other)) => one.partitions.ptr_eq(&other.partitions),
            (one, other) => one.is_none() && other.is_none(),
        }
    }

    /// Adds the rows of an answer, as they were read from the store at boot.
    pub fn load(&mut self, table: TableId, answer: &ReadResult) {
        let mut open: Option<(PartitionPosition, PartitionUpdateBuilder)> = None;
        for row in answer.iter() {
            let is_next = open
                .as_ref()
                .is_none_or(|((_, key), _)| key.as_bytes() != row.partition.key);
            if is_next {
                self.load_partition(table, open.take());
                let Some(key) = answer.partition_key(&row.partition) else {
                    continue;
                };
                let mut builder = PartitionUpdateBuilder::new();
                if let Some(statics) = row.partition.static_row {
                    builder.static_row(statics.to_buf());
                }
                open = Some(((row.partition.token, key), builder));
            }
            if let (Some((_, builder)), Some(clustering), Some(content)) =
                (&mut open, row.clustering, row.row)
            {
                builder.row(ClusteringKey::new(clustering), content.to_buf());
            }
        }
        self.load_partition(table, open);
    }

    fn load_partition(
        &mut self,
        table: TableId,
        partition: Option<(PartitionPosition, PartitionUpdateBuilder)>,
    ) {
        if let Some((at, builder)) = partition {
            self.apply_at(table, at, &builder.finish());
        }
    }

    /// The bytes of a partition's rows.
    #[must_use]
    pub fn partition_bytes(&self, table: &Table, key: &PartitionKey) -> usize {
        self.find(table, key).map_or(0, |partition| partition.bytes)
    }

    /// The bytes of a table's rows.
    #[must_use]
    pub fn table_bytes(&self, table: TableId) -> usize {
        self.tables.get(&table).map_or(0, |table| table.bytes)
    }

    /// Whether a table has any row.
    #[must_use]
    pub fn has_rows(&self, table: TableId) -> bool {
        self.partitions(table).next().is_some()
    }

    /// Only these tables, each under the id that `map` gives. No row is copied.
    #[must_use]
    pub fn select_tables(&self, tables: &[TableId], map: impl Fn(TableId) -> TableId) -> Self {
        let tables = tables.iter().filter_map(|id| {
            let table = CachedTable {
                // It depends on the id.
                digest: Arc::default(),
                ..self.tables.get(id)?.clone()
            };
            Some((map(*id), table))
        });
        Self {
            tables: tables.collect(),
        }
    }

    /// Adds the partition of another cache that a mutation would change.
    pub fn copy_partition(&mut self, from: &Self, mutation: &Mutation) {
        let at = (mutation.token, mutation.key.clone());
        if let Some(partition) = from.find_at(mutation.table, &at) {
            let table = self.tables.entry(mutation.table).or_default();
            table.put(mutation.table, at, partition.clone());
        }
    }

    /// The places and bytes of a partition's rows, the last one first.
    pub fn row_sizes_from_end(
        &self,
        table: &Table,
        key: &PartitionKey,
    ) -> impl DoubleEndedIterator<Item = (&ClusteringKey, usize)> {
        let found = self.find(table, key);
        found.into_iter().flat_map(|partition| {
            let rows = partition.rows.iter().rev();
            rows.map(|(key, row)| (key, row_bytes(key, row)))
        })
    }

    fn find(&self, table: &Table, key: &PartitionKey) -> Option<&CachedPartition> {
        self.find_at(table.id, &(table.token(key), key.clone()))
    }

    fn find_at(&self, table: TableId, at: &PartitionPosition) -> Option<&CachedPartition> {
        self.tables.get(&table)?.partitions.get(at)
    }

    /// All partitions of a table, in token order.
    fn partitions(
        &self,
        table: TableId,
    ) -> impl Iterator<Item = (&PartitionPosition, &CachedPartition)> {
        self.tables
            .get(&table)
            .into_iter()
            .flat_map(|table| table.partitions.iter())
    }

    /// Answers a read as a replica would.
    #[must_use]
    pub fn read(&self, command: &ReadCommand, table: &Table) -> ReadResult {
        let mut reconciler = Reconciler::new(command, table);
        match &command.partitions {
            Partitions::Keys(keys) => {
                let resume = command.resume.as_ref();
                let behind =
                    resume.and_then(|position| keys.iter().position(|key| *key == position.key));
                for key in keys.iter().skip(behind.unwrap_or(0)) {
                    let at = (table.token(key), key.clone());
                    let Some(partition) = self.find_at(table.id, &at) else {
                        continue;
                    };
                    if partition.read(&mut reconciler, command, key, at.0) == Progress::Stop {
                        break;
                    }
                }
            }
            Partitions::Range { start, end } => {
                let resume = command
                    .resume
                    .as_ref()
                    .map(|position| (position.token, position.key.as_bytes()));
                for ((token, key), partition) in self.partitions(table.id) {
                    let behind = resume.is_none_or(|from| (*token, key.as_bytes()) >= from);
                    if !behind || !within(*token, start, end) {
                        continue;
                    }
                    if partition.read(&mut reconciler, command, key, *token) == Progress::Stop {
                        break;
                    }
                }
            }
        }
        reconciler.finish()
    }
}

fn within(token: Token, start: &Bound<Token>, end: &Bound<Token>) -> bool {
    use std::ops::RangeBounds as _;
    (*start, *end).contains(&token)
}

/// The live rows of a partition.
#[derive(Debug, Clone, Default)]
struct CachedPartition {
    static_row: Option<RowBuf>,
    rows: RedBlackTreeMapSync<ClusteringKey, RowBuf>,
    /// Of the rows and their keys.
    bytes: usize,
    /// That of the content. Once somebody has asked for it, it follows every change.
    digest: OnceLock<u128>,
}

fn row_bytes(key: &ClusteringKey, row: &RowBuf) -> usize {
    key.len() + row.as_bytes().len()
}

impl CachedPartition {
    fn is_empty(&self) -> bool {
        self.static_row.is_none() && self.rows.is_empty()
    }

    fn apply(&mut self, update: &PartitionUpdate) {
        self.toggle_static_digest();
        if let Some(deletion) = update.deletion {
            self.delete(PARTITION_START, PARTITION_END, deletion);
            self.static_row = self
                .static_row
                .take()
                .and_then(|row| remains(row, deletion));
        }
        for range in update.tombstones.iter() {
            self.delete(range.start, range.end, range.deletion);
        }
        if let Some(new) = &update.static_row {
            self.static_row = match &self.static_row {
                Some(old) => live(old.merged(new)),
                None => live(new.clone()),
            };
        }
        self.toggle_static_digest();
        for (key, new) in &update.rows {
            let row = match self.rows.get(key) {
                Some(old) => old.merged(new),
                None => new.clone(),
            };
            self.put(key, live(row));
        }
    }

    /// Whether it describes a keyspace of the program: nothing else is written at that time.
    fn is_system_keyspace(&self) -> bool {
        let rows = self.rows.values().next();
        let first = rows.or(self.static_row.as_ref());
        first.is_some_and(|row| row.as_ref().min_timestamp() == Some(EARLIEST))
    }

    fn digest(&self) -> u128 {
        *self.digest.get_or_init(|| {
            let statics = self.static_row.iter().map(|row| (None, row));
            let rows = self.rows.iter().map(|(place, row)| (Some(place), row));
            let digests = statics
                .chain(rows)
                .map(|(place, row)| row_digest(place, row));
            digests.fold(0, |all, one| all ^ one)
        })
    }

    /// Its share of the digest of a cache.
    fn digest_at(&self, table: TableId, key: &PartitionKey) -> u128 {
        let mut bytes = table.0.as_bytes().to_vec();
        bytes.extend(self.digest().to_be_bytes());
        bytes.extend(key.as_bytes());
        digest_128(&bytes)
    }

    /// Its share of the digest of group 0.
    fn group0_digest(&self, table: TableId, key: &PartitionKey) -> u128 {
        if self.is_empty() || self.is_system_keyspace() {
            return 0;
        }
        self.digest_at(table, key)
    }

    /// Takes the static row out of the digest, or puts it in.
    fn toggle_static_digest(&mut self) {
        if let (Some(digest), Some(row)) = (self.digest.get_mut(), &self.static_row) {
            *digest ^= row_digest(None, row);
        }
    }

    /// Deletes what is older than the deletion in the rows from `start` up to but not including `end`.
    fn delete(&mut self, start: &[u8], end: &[u8], deletion: Deletion) {
        let rows = self.between(start, end);
        let left: Vec<_> = rows
            .map(|(key, row)| (key.clone(), remains(row.clone(), deletion)))
            .collect();
        for (key, row) in left {
            self.put(&key, row);
        }
    }

    /// The rows from `start` up to but not including `end`.
    fn between<'a>(
        &'a self,
        start: &'a [u8],
        end: &'a [u8],
    ) -> impl DoubleEndedIterator<Item = (&'a ClusteringKey, &'a RowBuf)> {
        let range = (Bound::Included(start), Bound::Excluded(end));
        self.rows.range::<[u8], _>(range)
    }

    /// Puts a row in the place of the one with its key; `None` removes that.
    fn put(&mut self, key: &ClusteringKey, row: Option<RowBuf>) {
        let old = self.rows.get(key);
        if let Some(digest) = self.digest.get_mut() {
            for one in old.into_iter().chain(&row) {
                *digest ^= row_digest(Some(key), one);
            }
        }
        let old = old.map(|old| row_bytes(key, old));
        self.bytes -= old.unwrap_or(0);
        match row {
            Some(row) => {
                self.bytes += row_bytes(key, &row);
                self.rows.insert_mut(key.clone(), row);
            }
            // The map copies the way to a key even if it is not there.
            None if old.is_none() => {}
            None => {
                self.rows.remove_mut(key);
            }
        }
    }

    /// The partition as an update, with the rows that are asked for.
    fn update(&self, slices: &Slices) -> PartitionUpdate {
        let slices = slices.as_slice().iter();
        let rows = slices.flat_map(|Slice { start, end }| self.between(start, end));
        PartitionUpdate {
            static_row: self.static_row.clone(),
            rows: rows.map(|(key, row)| (key.clone(), row.clone())).collect(),
            ..PartitionUpdate::default()
        }
    }

    fn read<'c>(
        &self,
        reconciler: &mut Reconciler<'c>,
        command: &ReadCommand,
        key: &'c PartitionKey,
        token: Token,
    ) -> Progress {
        let head = PartitionHead {
            deletion: None,
            static_row: self.static_row.clone(),
            ..PartitionHead::default()
        };
        if reconciler.begin_partition(Cow::Borrowed(key), token, head) == PartitionAction::Stop {
            return Progress::Stop;
        }
        let slices = reconciler.slices().to_vec();
        let rows = slices
            .iter()
            .flat_map(|Slice { start, end }| self.between(start, end));
        match command.order {
            Order::Forward => BorrowedRows::feed(rows, reconciler),
            Order::Reverse => BorrowedRows::feed(rows.rev(), reconciler),
        }
    }
}

/// Rows that are read where they lie, so that a page costs nothing for those behind it.
struct BorrowedRows<'r, I> {
    current: Option<(&'r ClusteringKey, &'r RowBuf)>,
    rest: I,
}

impl<'r, I: Iterator<Item = (&'r ClusteringKey, &'r RowBuf)>> BorrowedRows<'r, I> {
    fn feed(mut rows: I, reconciler: &mut Reconciler<'_>) -> Progress {
        let mut sources = [Self {
            current: rows.next(),
            rest: rows,
        }];
        loop {
            match reconciler.run(&mut sources, u64::MAX) {
                Ok(Progress::Budget) => {}
                Ok(done) => return done,
            }
        }
    }
}

impl<'r, I: Iterator<Item = (&'r ClusteringKey, &'r RowBuf)>> RowSource for BorrowedRows<'r, I> {
    type Error = Infallible;

    fn current(&self) -> Option<(&[u8], RowRef<'_>)> {
        self.current
            .map(|(key, row)| (key.as_bytes(), row.as_ref()))
    }

    fn advance(&mut self) -> Result<(), Infallible> {
        self.current = self.rest.next();
        Ok(())
    }

    fn part(&mut self, _: &[u8]) -> Result<Option<RowPart>, Infallible> {
        unreachable!("cached rows are never split")
    }
}

/// What a deletion leaves of a row.
fn remains(row: RowBuf, deletion: Deletion) -> Option<RowBuf> {
    match shadow(row.as_ref(), deletion) {
        Shadowed::Untouched => Some(row),
        Shadowed::Partly(rest) => live(rest),
        Shadowed::Gone => None,
    }
}

/// A row without its tombstones.
fn live(row: RowBuf) -> Option<RowBuf> {
    let everything = PurgePolicy {
        gc_before: Seconds::MAX,
        floor: WriteTime::MAX,
        now: Seconds(0),
    };
    match purge(row.as_ref(), &everything) {
        Purged::Unchanged => Some(row),
        Purged::Changed(row) => Some(row),
        Purged::Nothing => None,
    }
}
