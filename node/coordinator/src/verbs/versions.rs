//! `versions`: a replica answers a `ReadCommand` with `ReplicaRows`, all that it has there, dead or alive.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use cql_mutation::{ReadCommand, ReplicaRows};
use cql_schema::Table;
use cql_types::HostId;
use node_env::Deadline;
use node_replica::{FetchError, Read, ReplicaRequest, StorageError};
use node_rpc::{HandlerResult, Request, verb};

use super::answer::of_read;
use crate::coordinator::Coordinator;
use crate::error::ReadError;
use crate::memory::{PART_BYTES_MAX, SHORT_ROW_BYTES};
use crate::split::{Keeper, Scope, split};

pub(super) async fn serve(coordinator: Rc<Coordinator>, request: Request) -> HandlerResult {
    let rows = async {
        let (named, command) = super::read::decode(&request.body)?;
        let table = coordinator
            .admit_read(command.table, named, request.deadline)
            .await?;
        coordinator
            .versions_here(&table, &command, request.deadline)
            .await
    };
    Ok(of_read(rows.await, ReplicaRows::encode))
}

impl Coordinator {
    /// What one replica has, which may be this node.
    pub(crate) async fn versions_from(
        &self,
        host: HostId,
        table: &Arc<Table>,
        command: &ReadCommand,
        deadline: Deadline,
    ) -> Result<ReplicaRows, ReadError> {
        if host == self.state().local.host_id {
            return self.versions_here(table, command, deadline).await;
        }
        let decode = |answer: &Bytes| ReplicaRows::decode(answer, command, table);
        self.call_to_read(host, &verb::MUTATION_READ, command, deadline, decode)
            .await
    }

    /// What this node has of a part of a page, read within the memory that it has for coordinators.
    async fn versions_here(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        deadline: Deadline,
    ) -> Result<ReplicaRows, ReadError> {
        let (memory, asked) = (&self.served_memory, command.page.row_bytes);
        let mut room = memory.room(command.page.bytes, deadline).await?;
        let mut command = command.clone();
        command.page.row_bytes = asked.min(PART_BYTES_MAX);
        let mut rows = self.settled_versions(table, &command, deadline).await;
        if matches!(rows, Err(ReadError::RowOutgrowsPage)) && asked > PART_BYTES_MAX {
            memory.outgrow(&mut room, 0, deadline).await?;
            command.page.row_bytes = asked.min(memory.row_bytes(&room));
            rows = self.settled_versions(table, &command, deadline).await;
        }
        let rows = rows?;
        // Storage measures only the rows that it reads in parts, and a coordinator without room can take no longer one.
        if asked == SHORT_ROW_BYTES && rows.byte_count() > SHORT_ROW_BYTES {
            return Err(ReadError::RowOutgrowsPage);
        }
        Ok(rows)
    }

    /// The same from its shards, wherever tablets move meanwhile.
    async fn settled_versions(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        deadline: Deadline,
    ) -> Result<ReplicaRows, ReadError> {
        loop {
            let rows = self.versions_on_shards(table, command, deadline).await;
            if let Err(FetchError::Moved) = rows {
                // What was on one shard is on another one now.
                continue;
            }
            return rows.map_err(|error| match error {
                FetchError::Storage(StorageError::RowOutgrowsPage) => ReadError::RowOutgrowsPage,
                error @ FetchError::NoTable(_) => ReadError::Refused {
                    why: error.to_string(),
                },
                error => ReadError::Failed {
                    why: error.to_string(),
                },
            });
        }
    }

    async fn versions_on_shards(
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
            let Keeper::Shard(shard) = part.keeper else {
                unreachable!("what this node keeps is on its shards")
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
                self.replica.versions(&read).await
            } else {
                let request = ReplicaRequest::Versions(read);
                let answer = self.siblings.ask(shard, request, deadline).await;
                answer
                    .map_err(FetchError::NoAnswer)
                    .and_then(|answer| answer.versions())
            };
            let rows = rows?;
            bytes += rows.byte_count();
            all.partitions.extend(rows.partitions);
            all.complete_to = rows.complete_to;
            if all.complete_to.is_some() {
                break;
            }
            // What lies behind the last partition is not needed in this answer.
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
