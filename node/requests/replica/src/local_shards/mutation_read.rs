//! Mutation reads: all that this node has of a part of a page, tombstones included, for read repair.

use std::sync::Arc;

use cql_mutation::{ReadCommand, ReplicaRows};
use cql_schema::Table;
use node_env::Deadline;
use node_storage::StorageError;

use super::LocalShards;
use crate::error::{FetchError, ReadError};
use crate::read_memory::{PART_BYTES_MAX, ReadMode};
use crate::read_routing::{ReadTarget, Scope, not_routed, split};
use crate::request::{Read, ReplicaRequest};

impl LocalShards {
    /// What this node has of a part of a page, read within the memory that it has for coordinators.
    pub async fn read_mutations(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        mode: ReadMode,
        deadline: Deadline,
    ) -> Result<ReplicaRows, ReadError> {
        let (memory, row_limit) = (&self.memory, command.page.row_bytes);
        let mut permit = memory.acquire(command.page.bytes, deadline).await?;
        let mut command = command.clone();
        command.page.row_bytes = row_limit.min(PART_BYTES_MAX);
        let mut rows = self
            .read_mutations_retrying(table, &command, deadline)
            .await;
        if matches!(rows, Err(ReadError::RowOutgrowsPage)) && row_limit > PART_BYTES_MAX {
            memory.acquire_large(&mut permit, 0, deadline).await?;
            command.page.row_bytes = row_limit.min(memory.row_bytes(&permit));
            rows = self
                .read_mutations_retrying(table, &command, deadline)
                .await;
        }
        let rows = rows?;
        mode.check_size(|| rows.byte_count())?;
        Ok(rows)
    }

    /// The same from its shards, wherever tablets move meanwhile.
    async fn read_mutations_retrying(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        deadline: Deadline,
    ) -> Result<ReplicaRows, ReadError> {
        loop {
            let rows = self.read_mutations_once(table, command, deadline).await;
            if let Err(FetchError::Moved) = rows {
                // What was on one shard is on another one now.
                continue;
            }
            return rows.map_err(|error| match error {
                FetchError::Storage(StorageError::RowOutgrowsPage) => ReadError::RowOutgrowsPage,
                FetchError::NoTable(_) => not_routed(&self.state(), table),
                error => ReadError::Failed(error.into()),
            });
        }
    }

    async fn read_mutations_once(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        deadline: Deadline,
    ) -> Result<ReplicaRows, FetchError> {
        let state = self.state();
        let parts = split(&state, table, command, Scope::Node);
        let moves = state.tablets.moves();
        drop(state);
        let parts = parts.ok_or(FetchError::NoTable(table.id))?;
        let mut all = ReplicaRows::default();
        let mut bytes = 0;
        let count = parts.len();
        for (index, part) in parts.into_iter().enumerate() {
            let ReadTarget::Shard(shard) = part.target else {
                unreachable!("a local read was routed to other nodes")
            };
            let read = Box::new(Read {
                table: Arc::clone(table),
                command: ReadCommand {
                    partitions: part.partitions,
                    resume: part.resume,
                    ..command.clone()
                },
                moves,
            });
            let rows = if shard == self.shard() {
                self.replica.read_mutations(&read).await
            } else {
                let request = ReplicaRequest::ReadMutations(read, deadline);
                let response = self.shard_client.call(shard, request, deadline).await;
                response
                    .map_err(FetchError::NoResponse)
                    .and_then(|response| response.mutations())
            };
            let rows = rows?;
            bytes += rows.byte_count();
            all.partitions.extend(rows.partitions);
            all.complete_to = rows.complete_to;
            if all.complete_to.is_some() {
                break;
            }
            // What lies behind the last partition is not needed in this response.
            if bytes >= command.page.bytes
                && index + 1 < count
                && let Some(last) = all.partitions.last()
            {
                all.complete_to = Some((last.token, last.key.clone()));
                break;
            }
        }
        Ok(all)
    }
}
