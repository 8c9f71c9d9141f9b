//! Reads of the live rows on this node, for a coordinator.

use std::sync::Arc;

use cql_mutation::{ReadCommand, ReadResult};
use cql_schema::Table;
use node_env::Deadline;
use node_storage::LogPosition;

use super::LocalShards;
use crate::error::{FetchError, ReadError};
use crate::paging::{Pager, ReadDeadline};
use crate::read_memory::ReadMode;
use crate::read_routing::{ReadHosts, Scope, read_owner, route_read};

impl LocalShards {
    /// Reads a part of a page, and waits until it is durable. It may end anywhere.
    ///
    /// # Errors
    /// [`ReadError::RowOutgrowsPage`] for a row above the limit of the command or the mode, and those of a shard.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn read_local(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        mode: ReadMode,
        deadline: Deadline,
    ) -> Result<ReadResult, ReadError> {
        let (result, depends_on) = match self.read_local_now(table, command, mode)? {
            Some(response) => response,
            // On the heap, so that the reads that need none of it stay small.
            None => Box::pin(self.read_shards(table, command, mode, deadline)).await?,
        };
        let durable = self.durable_at(depends_on).await;
        durable.map_err(|error| ReadError::Failed(FetchError::Log(error).into()))?;
        Ok(result)
    }

    /// As [`LocalShards::read_local`], if this shard can do it by a few look-ups.
    pub(crate) fn read_local_now(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        mode: ReadMode,
    ) -> Result<Option<(ReadResult, LogPosition)>, ReadError> {
        let state = self.state();
        if read_owner(table, command, |token| state.owner(table.id, token)) != Some(self.shard()) {
            return Ok(None);
        }
        let found = self.replica.read_now(table, command, state.tablets.moves());
        let Some(found) = found.map_err(|error| ReadError::from_fetch(error, &command.page))?
        else {
            return Ok(None);
        };
        self.tracer.note_read(self.shard(), &found.result);
        mode.check_size(|| found.result.byte_count() as u64)?;
        Ok(Some((found.result, found.depends_on)))
    }

    async fn read_shards(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        mode: ReadMode,
        deadline: Deadline,
    ) -> Result<(ReadResult, LogPosition), ReadError> {
        let parts = route_read(&self.state(), table, command, Scope::Node)?;
        let pager = Pager {
            local: self,
            read_replicas: async |_: &ReadHosts,
                                  _: &ReadCommand|
                   -> Result<ReadResult, ReadError> {
                unreachable!("a local read was routed to other nodes")
            },
            memory: &self.memory,
            table,
            scope: Scope::Node,
            may_end: true,
            deadline: ReadDeadline {
                at: deadline,
                timeout: deadline.remaining(),
            },
        };
        let permit = self.memory.acquire(command.page.bytes, deadline).await?;
        let page = deadline
            .run(pager.read_page(command.clone(), parts, permit))
            .await;
        let page = page.map_err(|_| pager.deadline.timed_out())??;
        let depends_on = page.depends_on;
        let result = page.into_result();
        mode.check_size(|| result.byte_count() as u64)?;
        Ok((result, depends_on))
    }
}
