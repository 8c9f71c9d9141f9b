//! Rows that no commit log has, gathered for the flush workers.

use std::sync::Arc;

use cql_mutation::Mutation;
use cql_types::{Space, WriteTime};

use crate::commitlog::LogPosition;
use crate::engine::stored_rows::StoredRows;
use crate::error::StorageError;
use crate::flush::CopiedRows;
use crate::memtable::{Memtable, Origin};
use crate::node::Node;
use crate::spaces::watermark::PurgeWatermarks;
use crate::store::ShardStore;

/// Rows of a stream or a repair, for [`Storage::install`](crate::Storage::install). Nothing reads them before.
#[derive(Debug)]
pub struct ImportBatch {
    memtable: Memtable,
    /// Each ascends, so that it is one ingest.
    copies: Vec<CopiedRows>,
    copied_bytes: usize,
    watermarks: Arc<PurgeWatermarks>,
}

impl ImportBatch {
    pub(crate) fn new(node: &Node) -> Self {
        Self {
            memtable: node.memtable(Origin::Import),
            copies: Vec::new(),
            copied_bytes: 0,
            watermarks: Arc::clone(&node.catalogs.watermarks),
        }
    }

    /// Merges a mutation in.
    pub fn add(
        &mut self,
        space: Space,
        Mutation {
            key, token, update, ..
        }: Mutation,
    ) {
        self.memtable
            .apply(space, token, key, update, LogPosition::NONE);
    }

    /// Adds rows without decoding them. That is cheapest if they follow the ones added before.
    pub fn add_stored(&mut self, space: Space, rows: StoredRows) {
        if rows.as_bytes().is_empty() {
            return;
        }
        self.copied_bytes += rows.as_bytes().len();
        // Their write times are not known, so no tombstone may go that could cover them.
        let pin = self.watermarks.pin(space, WriteTime::MIN);
        match self.copies.last_mut() {
            Some(copy) if copy.ends_before(space, &rows) => copy.push(space, rows, pin),
            Some(_) | None => self.copies.push(CopiedRows::new(space, rows, pin)),
        }
    }

    /// About the bytes of memory that it takes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.memtable.bytes() + self.copied_bytes
    }

    pub(crate) async fn install(self, node: &Node) -> Result<(), StorageError> {
        if !self.memtable.is_empty() || !self.copies.is_empty() {
            node.disk.check_write(true).map_err(StorageError::Refused)?;
        }
        // The deletions first: a replica that is being rebuilt is read meanwhile.
        flush(node, self.memtable).await?;
        for rows in self.copies {
            let large = node.memtable(Origin::Import);
            flush(node, node.flush_workers.copy(rows, large).await?).await?;
        }
        Ok(())
    }
}

impl ShardStore {
    /// As [`Storage::import`](crate::Storage::import), for mutations that no frame of the commit log can hold.
    ///
    /// # Errors
    /// The engine's; giving them again is right.
    ///
    /// # Cancel safety
    /// Safe; the rows may or may not come in.
    pub async fn import(&self, mutations: Vec<(Space, Mutation)>) -> Result<(), StorageError> {
        let mut batch = ImportBatch::new(self.node());
        for (space, mutation) in mutations {
            batch.add(space, mutation);
        }
        batch.install(self.node()).await
    }
}

async fn flush(node: &Node, memtable: Memtable) -> Result<(), StorageError> {
    if memtable.is_empty() {
        return Ok(());
    }
    let memtable = Arc::new(memtable);
    let flushed = node.flush_workers.import(Arc::clone(&memtable)).await;
    let priority = Arc::clone(&node.cpu_priority);
    // Freeing takes long; if no thread is to be had, it happens here.
    let _is_offloaded = node.env.spawn.offload_job(
        "drop an imported memtable",
        Box::new(move || memtable.free(&priority)),
    );
    flushed
}
