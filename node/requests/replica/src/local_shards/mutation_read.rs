//! Mutation reads: all that this node has of a part of a page, tombstones included, for read repair.

use std::collections::VecDeque;
use std::sync::Arc;

use cql_mutation::{PageLimit, Partitions, ReadCommand, ReplicaRows};
use cql_schema::Table;
use futures_util::stream::{FuturesOrdered, StreamExt as _};
use node_env::Deadline;
use node_storage::StorageError;

use super::LocalShards;
use crate::error::{FetchError, ReadError};
use crate::read_memory::{PART_BYTES_MAX, ReadMode};
use crate::read_routing::{ReadPart, ReadTarget, Scope, SplitBy, not_routed, split};
use crate::request::{Read, ReplicaRequest};
use crate::wave::REQUESTS_MAX;

/// The parts that are read in parallel look at no more rows than so many responses may. That work is lost if the first is long.
const WAVE_RESPONSES: u64 = 4;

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
        let mut page = command.page;
        page.row_bytes = row_limit.min(PART_BYTES_MAX);
        let mut rows = self
            .read_mutations_retrying(table, command, page, deadline)
            .await;
        if matches!(rows, Err(ReadError::RowOutgrowsPage)) && row_limit > PART_BYTES_MAX {
            memory.acquire_large(&mut permit, 0, deadline).await?;
            page.row_bytes = row_limit.min(memory.row_bytes(&permit));
            rows = self
                .read_mutations_retrying(table, command, page, deadline)
                .await;
        }
        let rows = rows?;
        mode.check_size(|| rows.byte_count())?;
        Ok(rows)
    }

    /// The same from its shards, wherever tablets move meanwhile. `page` replaces the limits of the command.
    async fn read_mutations_retrying(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        page: PageLimit,
        deadline: Deadline,
    ) -> Result<ReplicaRows, ReadError> {
        loop {
            let rows = self
                .read_mutations_once(table, command, page, deadline)
                .await;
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
        page: PageLimit,
        deadline: Deadline,
    ) -> Result<ReplicaRows, FetchError> {
        let state = self.state();
        let parts = split(&state, table, command, Scope::Node, SplitBy::Target);
        let moves = state.tablets.moves();
        drop(state);
        let parts = parts.ok_or(FetchError::NoTable(table.id))?;
        let mut all = ReplicaRows::default();
        let mut bytes = 0;
        let count = parts.len();
        let reader = PartReader {
            local: self,
            table,
            command: ReadCommand {
                partitions: Partitions::Keys(Vec::new()),
                resume: None,
                page,
                ..command.clone()
            },
            moves,
            deadline,
        };
        // Most responses of a scan end in their first part.
        let mut may_read_ahead = matches!(command.partitions, Partitions::Keys(_));
        let mut ahead = VecDeque::new();
        for (index, part) in parts.iter().enumerate() {
            // Behind a partition that has filled a response, one whole part shows whether the others are smaller.
            let is_due = ahead.is_empty() && (command.resume.is_none() || index > 1);
            if may_read_ahead
                && is_due
                && let Some(next @ [_, _, ..]) = parts.get(index..count.min(index + REQUESTS_MAX))
            {
                let room = page.bytes.saturating_sub(bytes);
                ahead = Box::pin(reader.read_in_parallel(next, room)).await;
                may_read_ahead = ahead.len() == next.len();
            }
            let rows = match ahead.pop_front() {
                Some(rows) => rows,
                None => reader.read(part, page).await?,
            };
            bytes += rows.byte_count();
            all.partitions.extend(rows.partitions);
            all.complete_to = rows.complete_to;
            if all.complete_to.is_some() {
                break;
            }
            // What lies behind the last partition is not needed in this response.
            if bytes >= page.bytes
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

/// Reads the parts of one command from their shards.
struct PartReader<'r> {
    local: &'r LocalShards,
    table: &'r Arc<Table>,
    /// It has no partitions, so that a part does not copy the keys of all.
    command: ReadCommand,
    moves: u64,
    deadline: Deadline,
}

impl PartReader<'_> {
    /// The rows of the first parts that are complete within their shares of `room` bytes. The caller reads the next one
    /// alone, so the response and its errors are those of reading one part after the other.
    async fn read_in_parallel(&self, parts: &[ReadPart], room: u64) -> VecDeque<ReplicaRows> {
        let (page, total) = (
            self.command.page,
            parts.iter().map(ReadPart::size).sum::<u64>(),
        );
        let mut pending = FuturesOrdered::new();
        for part in parts {
            let share = |all: u64| (all.saturating_mul(part.size()) / total).max(1);
            let limit = PageLimit {
                bytes: share(room),
                visits: share(page.visits.saturating_mul(WAVE_RESPONSES)).min(page.visits),
                row_bytes: share(page.row_bytes),
                ..page
            };
            pending.push_back(self.read(part, limit));
        }
        let mut complete = VecDeque::new();
        while let Some(Ok(rows)) = pending.next().await {
            if rows.complete_to.is_some() || rows.is_narrowed() {
                break;
            }
            complete.push_back(rows);
        }
        complete
    }

    async fn read(&self, part: &ReadPart, page: PageLimit) -> Result<ReplicaRows, FetchError> {
        let ReadTarget::Shard(shard) = part.target else {
            unreachable!("a local read was routed to other nodes")
        };
        let read = Box::new(Read {
            table: Arc::clone(self.table),
            command: ReadCommand {
                partitions: part.partitions.clone(),
                resume: part.resume.clone(),
                page,
                ..self.command.clone()
            },
            moves: self.moves,
        });
        let (local, deadline) = (self.local, self.deadline);
        if shard == local.shard() {
            return local.replica.read_mutations(&read).await;
        }
        let request = ReplicaRequest::ReadMutations(read, deadline);
        let response = local.shard_client.call(shard, request, deadline).await;
        response.map_err(FetchError::NoResponse)?.mutations()
    }
}
