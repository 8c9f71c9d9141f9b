//! Collects the chunks that a task of a restore has read, and sends them to their replicas.

use std::collections::BTreeMap;
use std::time::Duration;

use node_backup_format::restore::{Destination, Failure};
use node_env::Deadline;
use node_snapshot::{Chunk, Id, Limits, Step, StepError, import_chunks};

use crate::context::Node;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// A chunk counts as so many bytes more, which bounds the number of tiny ones in an import.
const CHUNK_OVERHEAD: u64 = 1_024;

pub(crate) struct Importer<'i> {
    node: &'i Node,
    limits: &'i Limits,
    bytes_max: u64,
    bytes: u64,
    /// By the table that gets them.
    batches: BTreeMap<Id, (Step, Vec<Chunk>)>,
}

impl<'i> Importer<'i> {
    pub(crate) const fn new(node: &'i Node, limits: &'i Limits, bytes_max: u64) -> Self {
        Self {
            node,
            limits,
            bytes_max,
            bytes: 0,
            batches: BTreeMap::new(),
        }
    }

    /// The chunks of one importer are either all from a backup, or all archived.
    pub(crate) async fn add_rows(
        &mut self,
        destination: &Destination,
        chunk: Chunk,
        is_archived: bool,
    ) -> Result<(), Failure> {
        let bytes = u64::from(chunk.info.raw_bytes) + CHUNK_OVERHEAD;
        if self.bytes + bytes > self.bytes_max {
            self.send_rows().await?;
        }
        let new_batch = || {
            let columns = destination.columns.clone();
            let step = Step::Import {
                table: destination.table,
                truncation: destination.truncation,
                restore: destination.restore,
                // By another node's clock, a write may be older than a column that it has.
                columns: if is_archived {
                    columns.for_other_versions()
                } else {
                    columns
                },
                placement: None,
            };
            (step, Vec::new())
        };
        let batch = self.batches.entry(destination.table);
        batch.or_insert_with(new_batch).1.push(chunk);
        self.bytes += bytes;
        Ok(())
    }

    /// The rows that were added are durable when it returns.
    pub(crate) async fn send_rows(&mut self) -> Result<(), Failure> {
        self.bytes = 0;
        while let Some((_, (step, chunks))) = self.batches.pop_first() {
            self.send_batch(&step, &chunks).await?;
        }
        Ok(())
    }

    async fn send_batch(&self, step: &Step, chunks: &[Chunk]) -> Result<(), Failure> {
        let (node, mut deadline) = (self.node, None);
        let timeout = Duration::from_secs(self.limits.stall_seconds.unwrap_or(0).into());
        loop {
            let sent = import_chunks(&node.service, &node.peers, step, chunks, self.limits);
            let error = match sent.await {
                Ok(None) => return Ok(()),
                Ok(Some(full)) => return Err(Failure::Full(full)),
                Err(error) => error,
            };
            let deadline = deadline.get_or_insert_with(|| Deadline::after(timeout));
            if matches!(error, StepError::Permanent(_)) || error.is_stall() || deadline.has_passed()
            {
                return Err(Failure::Import(error));
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}
