//! Clients' reads of the system tables that no shard stores.

use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{ReadCommand, ReadResult};
use cql_schema::Table;
use node_env::Setting;
use node_replica::{
    LocalShards, LogPosition, ReadCause, ReadDeadline, ReadError, ReadMemory, ReadPage, ShardView,
};

use crate::options::{CoordinatorOptions, RequestOptions};
use crate::peer_schemas::PeerSchemas;
use crate::read::PendingRead;
use crate::virtual_tables::{VirtualReadPermit, VirtualTables};

/// Reads the cache and the virtual tables.
pub(crate) struct SystemTableReader {
    pub(crate) local: Rc<LocalShards>,
    pub(crate) schemas: PeerSchemas,
    pub(crate) virtual_tables: Rc<dyn VirtualTables>,
    /// A small budget of their own, so that reads of virtual tables keep no user from reading.
    pub(crate) virtual_memory: ReadMemory,
    pub(crate) options: Setting<CoordinatorOptions>,
}

impl SystemTableReader {
    /// Reads a system table from the cache.
    pub(crate) fn read_cached(
        &self,
        state: &ShardView,
        table: &Table,
        command: &ReadCommand,
    ) -> Result<ReadResult, ReadError> {
        let peers = self.schemas.read(state, table, command);
        let peers = peers.map_err(|error| ReadError::Failed(ReadCause::SystemTable(error)))?;
        let result = peers.unwrap_or_else(|| state.read_system_table(table, command));
        self.local.tracer().note_read(self.local.shard(), &result);
        Ok(result)
    }

    /// Reads a page of a virtual table.
    pub(crate) fn read_virtual(
        self: &Rc<Self>,
        table: Arc<Table>,
        mut command: ReadCommand,
        options: RequestOptions,
    ) -> PendingRead {
        let reader = Rc::clone(self);
        Box::pin(async move {
            let timeout = options
                .timeout
                .unwrap_or_else(|| reader.options.get().page_timeout(&command));
            let page_deadline = ReadDeadline::after(timeout);
            let (deadline, late) = (page_deadline.at, |_| page_deadline.timed_out());
            let memory = &reader.virtual_memory;
            let page_bytes = command.page.bytes;
            // A read that waits for a slot holds no memory.
            let mut slot = deadline.run(reader.acquire_slot()).await.map_err(late)?;
            let mut permit = memory.acquire(page_bytes, deadline).await?;
            loop {
                if !permit.is_large() {
                    command.page.bytes = page_bytes.min(permit.response_bytes());
                }
                let tables = &reader.virtual_tables;
                let reading = tables.read(slot, &table, command.clone());
                let result = deadline.run(reading).await.map_err(late)??;
                // Without a limit of rows nobody could go on, so the response is whole.
                let is_cut = result.more.is_some() && command.page.bytes < page_bytes;
                if is_cut && command.page.rows == u64::MAX {
                    drop(result);
                    permit = permit.shrink_to(0);
                    slot = deadline.run(reader.acquire_slot()).await.map_err(late)?;
                    memory.acquire_large(&mut permit, 0, deadline).await?;
                    command.page.bytes = page_bytes;
                    continue;
                }
                return Ok(ReadPage {
                    permit: Some(permit),
                    ..ReadPage::of(result, LogPosition::NONE)
                });
            }
        })
    }

    /// Waits for the right to make the rows of a virtual table.
    pub(crate) async fn acquire_slot(&self) -> VirtualReadPermit {
        match self.virtual_tables.permits().acquire_owned().await {
            Ok(slot) => slot,
            Err(closed) => {
                unreachable!("the semaphore of virtual tables is never closed: {closed}")
            }
        }
    }
}
