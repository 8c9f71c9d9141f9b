//! The local store: the tables that this node keeps for itself and those that group 0 replicates.
//!
//! ```text
//! LocalFrame: rows, and the cache with them ─► one frame of the local log ─► durable
//! ```
//!
//! It is a storage instance with a log of its own, always synced before a write is answered, replayed before any shard's.
//! What is read is an immutable cache in memory; the store below is its durable form, read once, at boot.
//! The store follows its own writes in memory, so that it can write a table again after a damaged block.
//! Each table has a space of its own, with a number that follows from its place in the list of tables.
//!
//! # Invariants
//! * Rows come in by their home: a node's own from whoever is responsible for them, group 0 ones from a command.
//! * A frame is rejected before anything has changed, or it is durable, or nobody knows: then the node must end.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{Mutation, PageLimit, Partitions, ReadCommand};
use cql_schema::Table;
use cql_types::{Seconds, Space, TableId, WriteTime};
use futures_util::future::LocalBoxFuture;
use node_cluster::{RowCursor, SystemTableCache, cached_columns};
use node_env::Deadline;
use node_storage::{
    LiveRows, LogError, ShardStore, SpaceRange, StorageError, WriteBatch, WriteError,
};
use system_tables::{Change, Group0Rows, HomeKind, Local, TableError, catalog};

/// The limit for one step of reading the tables at boot.
const BOOT_PAGE: PageLimit = PageLimit {
    rows: 10_000,
    bytes: 1 << 20,
    ..PageLimit::NONE
};

/// How long a write waits for a segment of the commit log that is being allocated, as on an overloaded machine.
const SEGMENT_TIMEOUT: Duration = Duration::from_secs(60);

/// About the most bytes of a frame that writes a table again.
const REWRITE_BYTES: usize = 256 << 10;

/// A table of the local store, and the number of its space.
#[derive(Debug, Clone)]
pub struct LocalTable {
    /// The table.
    pub table: Arc<Table>,
    /// The number of its space: below those that are handed out, and never given to another table.
    pub space: Space,
}

/// Rows that become durable together, and the cache with them.
#[derive(Debug, Clone)]
pub struct LocalFrame {
    /// The time of this node, if the rows have later ones by the clock of another: the next start must not go on from those.
    pub assigned: Option<WriteTime>,
    mutations: Vec<Mutation>,
    system_cache: SystemTableCache,
}

impl LocalFrame {
    /// A frame without rows, to be written when `system_cache` is what the store holds.
    #[must_use]
    pub fn on(system_cache: &SystemTableCache) -> Self {
        Self {
            assigned: None,
            mutations: Vec::new(),
            system_cache: system_cache.clone(),
        }
    }

    /// Adds rows of the node's system tables.
    ///
    /// # Errors
    /// The mistake that the change carries; nothing was added.
    pub fn write(&mut self, change: Change<Local>) -> Result<(), TableError> {
        self.add(change.into_mutations()?);
        Ok(())
    }

    /// Adds rows of group 0 tables: those of a command that is being applied.
    pub fn apply(&mut self, rows: &Group0Rows) {
        self.add(rows.mutations().to_vec());
    }

    fn add(&mut self, mutations: Vec<Mutation>) {
        for mutation in &mutations {
            self.system_cache.apply(mutation);
        }
        self.mutations.extend(mutations);
    }

    /// Adds rows of a table with columns that stay on the disk: `cached` is what the cache has of them.
    ///
    /// # Errors
    /// The mistake that a change carries; nothing was added.
    pub fn write_uncached(
        &mut self,
        change: Change<Local>,
        cached: Change<Local>,
    ) -> Result<(), TableError> {
        let (mutations, cached) = (change.into_mutations()?, cached.into_mutations()?);
        for mutation in &cached {
            self.system_cache.apply(mutation);
        }
        self.mutations.extend(mutations);
        Ok(())
    }

    /// The content of all tables with these rows.
    #[must_use]
    pub fn system_cache(&self) -> &SystemTableCache {
        &self.system_cache
    }

    /// The mutations that the frame writes.
    #[must_use]
    pub fn mutations(&self) -> &[Mutation] {
        &self.mutations
    }

    /// The most bytes that the frame takes in the log.
    #[must_use]
    pub fn bytes(&self) -> usize {
        WriteBatch::bytes_of(&self.mutations)
    }
}

/// The local tables of a node, on its control task. A clone writes to the same store.
#[derive(Clone)]
pub struct LocalStore {
    store: ShardStore,
    tables: Vec<LocalTable>,
    /// The rows of all frames that the store has accepted, with the columns that the cache leaves on the disk.
    content: Rc<RefCell<SystemTableCache>>,
}

/// Why the local store failed.
#[derive(Debug, thiserror::Error)]
pub enum LocalStoreError {
    /// The write was rejected; nothing has changed.
    #[error("the local store rejected a write: {0}")]
    Rejected(WriteError),
    /// The commit log failed: the write may or may not survive a restart.
    #[error("the local store may have lost a write: {0}")]
    OutcomeUnknown(LogError),
    /// The tables could not be read.
    #[error("failed to read the local store: {0}")]
    Read(StorageError),
}

impl LocalStoreError {
    /// Whether nothing has changed, and the same write succeeds once there is memory or disk space.
    #[must_use]
    pub const fn is_lack_of_space(&self) -> bool {
        matches!(
            self,
            Self::Rejected(
                WriteError::Log(LogError::NoSpace { .. })
                    | WriteError::Overloaded { .. }
                    | WriteError::DiskFull { .. }
            )
        )
    }
}

impl LocalStore {
    /// Takes an opened store and reads the cache of its tables.
    ///
    /// # Errors
    /// [`LocalStoreError::Read`] if one of the tables cannot be read.
    ///
    /// # Cancel safety
    /// Safe.
    pub fn load(
        store: ShardStore,
        tables: Vec<LocalTable>,
    ) -> LocalBoxFuture<'static, Result<(Self, SystemTableCache), LocalStoreError>> {
        Box::pin(Self::read_tables(store, tables))
    }

    async fn read_tables(
        store: ShardStore,
        tables: Vec<LocalTable>,
    ) -> Result<(Self, SystemTableCache), LocalStoreError> {
        let store = Self {
            store,
            tables,
            content: Rc::default(),
        };
        let (mut system_cache, mut content) = <(SystemTableCache, SystemTableCache)>::default();
        for LocalTable { table, .. } in &store.tables {
            let everything = Partitions::Range {
                start: std::ops::Bound::Unbounded,
                end: std::ops::Bound::Unbounded,
            };
            let whole = ReadCommand::all_of(table, everything, Seconds(0));
            let cached = ReadCommand {
                columns: cached_columns(table),
                ..whole.clone()
            };
            let is_whole = (table.regulars().iter()).all(|one| cached.columns.contains(one.number));
            store.read_into(&mut system_cache, cached).await?;
            if is_whole {
                content.share_table(&system_cache, table.id);
            } else {
                store.read_into(&mut content, whole).await?;
            }
        }
        store.content.replace(content);
        Ok((store, system_cache))
    }

    /// Adds what the store answers to a read to a cache.
    ///
    /// # Errors
    /// [`LocalStoreError::Read`] if the store cannot answer the read.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn read_into(
        &self,
        system_cache: &mut SystemTableCache,
        mut command: ReadCommand,
    ) -> Result<(), LocalStoreError> {
        let LocalTable { table, space } = self.table(command.table);
        command.page = BOOT_PAGE;
        let places = [SpaceRange::whole(*space)];
        loop {
            let response = self
                .store
                .read(table, &command, &places, LiveRows)
                .await
                .map_err(LocalStoreError::Read)?;
            system_cache.load(table.id, &response.result);
            match response.result.more {
                Some(more) => command.resume = Some(more),
                None => return Ok(()),
            }
        }
    }

    fn table(&self, id: TableId) -> &LocalTable {
        match self.tables.iter().find(|local| local.table.id == id) {
            Some(table) => table,
            // Rows come in by their home, and every table of these homes has a space.
            None => unreachable!("table {} has no space in the local store", id.0),
        }
    }

    /// The store, for its maintenance.
    #[must_use]
    pub fn store(&self) -> &ShardStore {
        &self.store
    }

    /// The most bytes that a frame may have.
    #[must_use]
    pub fn frame_max(&self) -> usize {
        self.store.batch_max()
    }

    /// Waits until the store can take a frame of this size. That holds until the next frame, of any clone.
    ///
    /// # Errors
    /// It cannot, even after some seconds, or after a minute if its log is only slow: [`LocalStoreError::Rejected`].
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn wait_for_capacity(&self, bytes: usize) -> Result<(), LocalStoreError> {
        let deadline = Deadline::after(SEGMENT_TIMEOUT);
        loop {
            match self.store.admit(bytes).await {
                // Each attempt has waited for some seconds.
                Err(WriteError::Log(LogError::NoSpace { cause: None }))
                    if !deadline.has_passed() => {}
                admitted => return admitted.map_err(LocalStoreError::Rejected),
            }
        }
    }

    /// Writes a frame: after a crash all of its rows are there or none. It is durable when this returns.
    ///
    /// # Errors
    /// [`LocalStoreError`] says whether it may have been written.
    ///
    /// # Cancel safety
    /// Not safe: nobody knows then whether it was written.
    pub async fn write(&mut self, frame: &LocalFrame) -> Result<(), LocalStoreError> {
        let place = |mutation: &Mutation| {
            let space = self.table(mutation.table).space;
            (space, mutation.clone())
        };
        let mutations: Vec<_> = frame.mutations.iter().map(place).collect();
        // The next start goes on above the times in these tables, whatever the wall clock says then:
        // a row of the log of group 0 that is older than its predecessor's deletion would be lost.
        let times = mutations
            .iter()
            .filter_map(|(_, mutation)| mutation.update.max_timestamp());
        let batch = WriteBatch {
            assigned: frame.assigned.or_else(|| times.max()),
            mutations,
        };
        let position = self.store.apply(batch).map_err(LocalStoreError::Rejected)?;
        self.follow(frame);
        let durable = self.store.durable(position).await;
        durable.map_err(LocalStoreError::OutcomeUnknown)
    }

    fn follow(&self, frame: &LocalFrame) {
        let mut content = self.content.borrow_mut();
        for mutations in frame.mutations.chunk_by(|a, b| a.table == b.table) {
            let table = mutations.first().and_then(|one| catalog::find(one.table));
            // Such a table has one writer, whose cache has all of it. Sharing that saves a second copy of the schema.
            match table.filter(|table| table.home() == HomeKind::Group0) {
                Some(table) => content.share_table(&frame.system_cache, table.id()),
                None => mutations.iter().for_each(|one| content.apply(one)),
            }
        }
    }

    /// Writes all rows of a table again, from memory; they are durable when this returns. Other frames may come in between.
    ///
    /// The rows keep their write times, and each is written in the turn in which it is read. So none replaces a later
    /// version, and none that was deleted comes back.
    ///
    /// # Errors
    /// [`LocalStoreError`]; asking again is right.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn rewrite(&self, table: TableId) -> Result<(), LocalStoreError> {
        let (table, mut cursor) = (self.table(table), None);
        while let Some((outdated, _)) = self.rows_after(table, cursor.as_ref()) {
            self.wait_for_capacity(WriteBatch::bytes_of(&outdated))
                .await?;
            let Some((mutations, next)) = self.rows_after(table, cursor.as_ref()) else {
                break;
            };
            cursor = Some(next);
            if mutations.is_empty() {
                continue;
            }
            let batch = WriteBatch {
                mutations: Vec::from_iter(mutations.into_iter().map(|one| (table.space, one))),
                assigned: None,
            };
            let position = self.store.apply(batch).map_err(LocalStoreError::Rejected)?;
            let durable = self.store.durable(position).await;
            durable.map_err(LocalStoreError::OutcomeUnknown)?;
        }
        Ok(())
    }

    /// The rows of the next frame of a rewrite. A large row is alone in its frame.
    fn rows_after(
        &self,
        LocalTable { table, .. }: &LocalTable,
        cursor: Option<&RowCursor>,
    ) -> Option<(Vec<Mutation>, RowCursor)> {
        let (content, budget) = (
            self.content.borrow(),
            REWRITE_BYTES.min(self.frame_max() / 4),
        );
        let (first, mut cursor) = content.rows_after(table, cursor, budget)?;
        let (mut bytes, mut mutations) = (first.encoded_len(), vec![first]);
        while let Some((rows, next)) = content.rows_after(table, Some(&cursor), budget) {
            bytes += rows.encoded_len();
            if bytes > budget {
                break;
            }
            mutations.push(rows);
            cursor = next;
        }
        // The last rows of a partition may have been deleted since the cursor stopped before them.
        mutations.retain(|one| !one.update.is_empty());
        Some((mutations, cursor))
    }
}
