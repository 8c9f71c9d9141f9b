//! Reads of the live rows on this node, for a coordinator.

use std::sync::Arc;

use cql_mutation::{Ranking, ReadCommand, ReadResult};
use cql_schema::Table;
use cql_types::{ShardId, Token, length_usize};
use futures_util::future::try_join_all;
use node_env::Deadline;
use node_storage::{LogPosition, keys_of_single_rows};

use super::LocalShards;
use crate::error::{FetchError, ReadError};
use crate::fallback::{Fallback, PointError};
use crate::paging::{Pager, ReadDeadline, check_tombstones};
use crate::read_memory::ReadMode;
use crate::read_routing::{ReadHosts, Scope, not_routed, read_owner, route_read};
use crate::request::{PointRead, Read, ReplicaRequest};
use crate::search_routing::route_search;
use crate::view::{Route, ShardView};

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
            None if command.nearest.is_some() => {
                Box::pin(self.search_shards(table, command, deadline)).await?
            }
            // On the heap, so that the reads that need none of it stay small.
            None => Box::pin(self.read_shards(table, command, mode, deadline)).await?,
        };
        let durable = self.durable_at(depends_on).await;
        durable.map_err(|error| ReadError::Failed(FetchError::Log(error).into()))?;
        Ok(result)
    }

    /// As [`LocalShards::read_local`], if this shard can do it by a few look-ups. The rows may be told when the position is
    /// durable.
    ///
    /// # Errors
    /// As [`LocalShards::read_local`].
    pub fn read_local_now(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        mode: ReadMode,
    ) -> Result<Option<(ReadResult, LogPosition)>, ReadError> {
        if !self.replica.fast_paths().is_enabled() {
            return Ok(None);
        }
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

    /// Reads a short row that `route` gives to this shard in the state `planned`. The result may be
    /// sent when the position is durable.
    ///
    /// # Errors
    /// [`PointError`] says whether the general read can serve it.
    #[inline]
    pub fn read_row(
        &self,
        planned: &ShardView,
        route: &Route,
        table: &Table,
        command: &ReadCommand,
        token: Token,
    ) -> Result<(ReadResult, LogPosition), PointError> {
        let replica = &self.replica;
        let found = replica.read_inline(planned, route, table, command, token)?;
        let size = ReadMode::ShortRow.check_size(|| found.result.byte_count() as u64);
        if size.is_err() {
            return Err(PointError::Declined(Fallback::LongRow));
        }
        self.tracer.note_read(self.shard(), &found.result);
        Ok((found.result, found.depends_on))
    }

    /// As [`LocalShards::read_local`], for a request of another node. A short row of another shard
    /// is read there as a point read, which takes no memory permit and no task.
    pub(crate) async fn read_for_peer(
        &self,
        table: &Arc<Table>,
        mut command: ReadCommand,
        mode: ReadMode,
        deadline: Deadline,
    ) -> Result<ReadResult, ReadError> {
        if let Some((shard, token, moves)) = self.other_owner(table, &command, mode) {
            let read = Read {
                table: Arc::clone(table),
                command,
                moves,
            };
            let request = ReplicaRequest::ReadNow(Box::new(PointRead {
                read,
                shard,
                token,
                permit: None,
            }));
            let response = self.shard_client.call(shard, request, deadline).await?;
            let (point, found) = response.read_now();
            match found {
                // The other shard responds when what it read is durable there.
                Ok(rows) => {
                    self.tracer.note_read(shard, &rows);
                    check_tombstones(&rows.stats, &point.read.command.page)?;
                    mode.check_size(|| rows.byte_count() as u64)?;
                    return Ok(rows);
                }
                Err(PointError::Declined(_)) => command = point.read.command,
                Err(PointError::Failed(error)) => {
                    return Err(ReadError::from_fetch(error, &point.read.command.page));
                }
            }
        }
        self.read_local(table, &command, mode, deadline).await
    }

    /// The other shard that owns the short row of a command, with the token and the moves of
    /// tablets by which it was found.
    fn other_owner(
        &self,
        table: &Table,
        command: &ReadCommand,
        mode: ReadMode,
    ) -> Option<(ShardId, Token, u64)> {
        if mode != ReadMode::ShortRow || !self.replica.fast_paths().is_enabled() {
            return None;
        }
        let [key] = keys_of_single_rows(command)? else {
            return None;
        };
        let (state, token) = (self.state(), table.token(key));
        let shard = state.owner(table.id, token)?;
        (shard != self.shard()).then(|| (shard, token, state.tablets.moves()))
    }

    /// Reads once from a shard of this node, which was found by the tablets after so many moves.
    pub(crate) async fn read_shard(
        &self,
        shard: ShardId,
        table: &Arc<Table>,
        command: &ReadCommand,
        moves: u64,
        deadline: Deadline,
    ) -> Result<(ReadResult, LogPosition), FetchError> {
        if shard == self.shard() {
            let response = self.replica.read(table, command, moves).await?;
            return Ok((response.result, response.depends_on));
        }
        let read = Box::new(Read {
            table: Arc::clone(table),
            command: command.clone(),
            moves,
        });
        let read = ReplicaRequest::Read(read, deadline);
        let response = self.shard_client.call(shard, read, deadline).await;
        let rows = response.map_err(FetchError::NoResponse)?.rows()?;
        // The other shard responds when what it read is durable there.
        Ok((rows, LogPosition::NONE))
    }

    /// A vector search on all shards that have some of its partitions, side by side.
    async fn search_shards(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        deadline: Deadline,
    ) -> Result<(ReadResult, LogPosition), ReadError> {
        let late = ReadDeadline {
            at: deadline,
            timeout: deadline.remaining(),
        };
        let _permit = self.memory.acquire(command.page.bytes, deadline).await?;
        let responses = loop {
            let state = self.state();
            let route = state.route(table.id);
            let parts = route
                .and_then(|route| route_search(&route, table, command, |token| route.owner(token)));
            let (parts, moves) = (
                parts.ok_or_else(|| not_routed(&state, table))?,
                state.tablets.moves(),
            );
            drop(state);
            let searches = parts.iter().map(async |(shard, part)| {
                let response = self
                    .read_shard(*shard, table, &part.command(command), moves, deadline)
                    .await;
                response.inspect(|(rows, _)| self.tracer.note_read(*shard, rows))
            });
            match deadline
                .run(try_join_all(searches))
                .await
                .map_err(|_| late.timed_out())?
            {
                Err(FetchError::Moved) if deadline.has_passed() => return Err(late.timed_out()),
                Err(FetchError::Moved) => tokio::task::yield_now().await,
                found => {
                    break found.map_err(|error| ReadError::from_fetch(error, &command.page))?;
                }
            }
        };
        let rankings = responses.iter().map(|(ranking, _)| ranking);
        let mut merged =
            Ranking::of_responses(rankings.clone(), length_usize(command.rows_left())).encode();
        rankings.for_each(|ranking| merged.stats.add(ranking.stats));
        let depends_on = responses.iter().map(|(_, position)| *position).max();
        Ok((merged, depends_on.unwrap_or(LogPosition::NONE)))
    }

    async fn read_shards(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        mode: ReadMode,
        mut deadline: Deadline,
    ) -> Result<(ReadResult, LogPosition), ReadError> {
        let parts = route_read(&self.state(), table, command, Scope::Node)?;
        let pager = Pager {
            local: self,
            read_replicas: async |_: &ReadHosts,
                                  _: &ReadCommand,
                                  _: ReadMode|
                   -> Result<ReadResult, ReadError> {
                unreachable!("a local read was routed to other nodes")
            },
            memory: &self.memory,
            table,
            scope: Scope::Node,
            may_end: true,
            can_restart: false,
            deadline: ReadDeadline {
                at: deadline,
                timeout: deadline.remaining(),
            },
        };
        let permit = self.memory.begin(command.page.bytes, &mut deadline).await?;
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
