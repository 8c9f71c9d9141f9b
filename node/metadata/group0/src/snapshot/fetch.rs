//! Fetches one snapshot into memory, table by table and page by page. Pure.
//!
//! The receiver says what it wants to read next, and repeats a request whose chunk does not come. A sender does not respond for
//! a table that it does not know, so tables that came with a feature are read last, and only if the sender has them.

use std::collections::VecDeque;

use cql_mutation::{PageLimit, Partitions, Position, ReadCommand, ReadResult};
use cql_types::{HostId, Seconds, TableId, Uuid};
use node_cluster::{SystemTableCache, group0_tables};
use node_env::ColdSort as _;
use node_raft::{Members, Snapshot};
use serde_bytes::ByteBuf;
use system_tables::{AnyTable, TableError, catalog};

use crate::features;
use crate::message::{SnapshotChunk, SnapshotRequest};

/// About how much one chunk holds.
pub(super) const CHUNK_LIMIT: PageLimit = PageLimit {
    rows: 10_000,
    bytes: 512 << 10,
    ..PageLimit::NONE
};

/// What describes a snapshot, beside its rows.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct SnapshotMeta {
    /// Its last entry, and the members then.
    pub(super) snapshot: Snapshot,
    pub(super) schema_version: Uuid,
    /// Of its tables.
    pub(super) digest: u128,
    pub(super) is_before_upgrade: bool,
}

/// Why a snapshot is unusable, and must be fetched again.
#[derive(Debug, thiserror::Error)]
pub(super) enum FetchError {
    #[error("invalid rows: {0}")]
    Rows(#[from] cql_mutation::DecodeError),
    #[error("invalid members: {0}")]
    Members(#[from] node_raft::DecodeError),
    #[error(transparent)]
    Table(#[from] TableError),
    #[error("the rows do not match the digest")]
    Digest,
    #[error("it ends at entry {index}, but entry {min_index} was requested")]
    TooOld { index: u64, min_index: u64 },
}

/// A snapshot on its way to this node.
#[derive(Debug)]
pub(super) struct SnapshotFetch {
    pub(super) from: HostId,
    /// The outstanding request.
    pub(super) request: SnapshotRequest,
    /// The tick at which it was last sent.
    pub(super) sent_at: u64,
    /// How often it was sent.
    pub(super) attempts: u32,
    /// The tables that are left to read; the first one is being read.
    tables: VecDeque<TableId>,
    /// The rows received so far.
    pub(super) rows: SystemTableCache,
}

impl SnapshotFetch {
    /// Prepares the first request for a snapshot that includes entry `min_index`.
    pub(super) fn new(from: HostId, transfer: u64, min_index: u64, tick: u64) -> Self {
        let mut tables: Vec<TableId> = group0_tables().map(|table| table.id()).collect();
        tables.cold_sort_by_key(|table| features::of_table(*table).is_some());
        let mut fetch = Self {
            from,
            request: SnapshotRequest {
                transfer,
                sequence: 0,
                min_index,
                read: ByteBuf::new(),
            },
            sent_at: tick,
            attempts: 0,
            tables: tables.into(),
            rows: SystemTableCache::default(),
        };
        fetch.next_request(None, tick);
        fetch
    }

    fn table(&self) -> &'static dyn AnyTable {
        let table = self.tables.front().and_then(|id| catalog::find(*id));
        table.unwrap_or_else(|| unreachable!("all tables have been fetched"))
    }

    fn next_request(&mut self, resume: Option<Box<Position>>, tick: u64) {
        let everything = Partitions::Range {
            start: std::ops::Bound::Unbounded,
            end: std::ops::Bound::Unbounded,
        };
        let command = ReadCommand {
            page: CHUNK_LIMIT,
            resume,
            ..ReadCommand::all_of(self.table().schema(), everything, Seconds(0))
        };
        let mut read = Vec::new();
        command.encode(&mut read);
        self.request.read = ByteBuf::from(read);
        self.request.sequence += 1;
        (self.sent_at, self.attempts) = (tick, 1);
    }

    /// Adds a chunk, unless it responds to another request. Returns the metadata once all rows are here.
    pub(super) fn add_chunk(
        &mut self,
        chunk: &SnapshotChunk,
        tick: u64,
    ) -> Result<Option<SnapshotMeta>, FetchError> {
        if (chunk.transfer, chunk.sequence) != (self.request.transfer, self.request.sequence) {
            return Ok(None);
        }
        let rows = ReadResult::decode(&chunk.rows.to_vec().into())?;
        self.rows.load(self.table().id(), &rows);
        if rows.more.is_none() {
            self.tables.pop_front();
            self.skip_unused_tables(chunk)?;
            if self.tables.is_empty() {
                return self.verify(chunk).map(Some);
            }
        }
        self.next_request(rows.more, tick);
        Ok(None)
    }

    /// Leaves out the tables whose features the sender has not enabled, once all others are read.
    fn skip_unused_tables(&mut self, chunk: &SnapshotChunk) -> Result<(), TableError> {
        let next = self.tables.front();
        if next.is_none_or(|table| features::of_table(*table).is_none()) {
            return Ok(());
        }
        let enabled = features::enabled(&self.rows)?;
        let is_enabled = |table: &TableId| {
            features::of_table(*table).is_some_and(|feature| enabled.contains(feature.name()))
        };
        match self.tables.iter().position(is_enabled) {
            Some(position) => self.tables.swap(0, position),
            None if self.rows.digest() == chunk.digest => self.tables.clear(),
            // Rows are missing, so the sender has the table: a single node of format 3 used features without enabling them.
            None => {}
        }
        Ok(())
    }

    fn verify(&self, last: &SnapshotChunk) -> Result<SnapshotMeta, FetchError> {
        if self.rows.digest() != last.digest {
            return Err(FetchError::Digest);
        }
        let (index, min_index) = (last.index, self.request.min_index);
        if index < min_index {
            return Err(FetchError::TooOld { index, min_index });
        }
        Ok(SnapshotMeta {
            snapshot: Snapshot {
                index,
                term: last.term,
                members: Members::decode(last.members.to_vec().into())?,
                data: Default::default(),
            },
            schema_version: Uuid::from_u128(last.schema_version),
            digest: last.digest,
            is_before_upgrade: last.is_before_upgrade,
        })
    }
}
