//! Writes to this node: each shard applies what it owns, and what has moved meanwhile is sent again.
//!
//! ```text
//!  mutations ─► grouped by shard ─► each shard applies its own ─► durable
//!                    ▲                    │
//!                    └── tablet moved ◄───┘
//! ```

use cql_mutation::Mutation;
use cql_types::ShardId;
use futures_util::future::join_all;
use node_env::Deadline;
use node_paxos::state_row;

use super::LocalShards;
use crate::cdc::{log_token, take_log_mutations};
use crate::error::{ApplyError, WriteCause, WriteError};
use crate::fencing::{Fence, FencingToken, Origin};
use crate::request::{ReplicaRequest, Write};
use crate::truncation::tables_of;
use crate::view_updates::{LossCause, deletes_ranges};
use crate::write_routing::{ShardWrite, group_by_shard, logged_bytes, split_into_frames};

impl LocalShards {
    /// Writes mutations to the shards of this node, whoever else keeps their tables.
    pub async fn write_local(
        &self,
        mutations: Vec<Mutation>,
        origin: Origin,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let parts = group_by_shard(&self.state(), mutations)?;
        self.write_shards(parts, origin, deadline).await
    }

    /// The same, in as many frames of the logs as they need, for mutations that need not become visible together.
    pub async fn write_in_frames(
        &self,
        mutations: Vec<Mutation>,
        origin: Origin,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let parts = split_into_frames(group_by_shard(&self.state(), mutations)?, self.batch_max());
        self.write_shards(parts, origin, deadline).await
    }

    /// The same for hints and logged batches. A larger commit log may have accepted them, and they cannot be refused any more.
    pub async fn replay(
        &self,
        mutations: Vec<Mutation>,
        fence: Fence,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let fits = |one: &Mutation| logged_bytes(std::slice::from_ref(one)) <= self.batch_max();
        let (small, large): (Vec<_>, Vec<_>) = mutations.into_iter().partition(fits);
        self.write_in_frames(small, fence.into(), deadline).await?;
        if large.is_empty() {
            return Ok(());
        }
        Box::pin(self.import(large, fence)).await
    }

    /// Writes past the commit log, as repair does with such rows.
    async fn import(&self, mutations: Vec<Mutation>, fence: Fence) -> Result<(), WriteError> {
        self.replica.await_columns(&mutations).await?;
        // A move that begins later waits for this hold, and so streams the rows.
        let (state, _version) = (self.state(), self.replica.hold_version());
        let tables = Vec::from_iter(tables_of(&mutations));
        if !state.permits(FencingToken::Fenced(fence), tables.iter().copied()) {
            return Err(WriteError::Stale);
        }
        let mut placed = Vec::new();
        for mut write in mutations {
            let route = state.route(write.table);
            let route = route.ok_or_else(|| WriteError::no_table(write.table))?;
            let tablet = route.tablet(write.token);
            if tablet.transition.is_some() || route.is_frozen() {
                return Err(WriteError::Stale);
            }
            // A replica may lack the state of a Paxos commit, as long as it has the data.
            drop(state_row::take(&mut write.update));
            let token = log_token(write.token, tablet.last_token);
            for record in take_log_mutations(&route, &mut write, token) {
                let space = state.space(record.table, token);
                placed.push((space.ok_or(WriteError::Stale)?, record));
            }
            placed.push((route.space(write.token).ok_or(WriteError::Stale)?, write));
        }
        let imported = self.replica.store().import(placed).await;
        for table in tables.into_iter().filter(|table| state.has_views(*table)) {
            let losses = &self.replica.view_backlog().losses;
            losses.note(Some(table), LossCause::TooLarge);
        }
        imported.map_err(|error| WriteError::Unknown(WriteCause::Import(error.to_string().into())))
    }

    /// Writes each part on its shard, and what has moved away from there on the shard where it is then.
    ///
    /// An error that says that nothing was written is true of all parts.
    pub async fn write_shards(
        &self,
        mut parts: Vec<ShardWrite>,
        origin: Origin,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let mut is_partial = false;
        loop {
            let one = match parts.len() {
                1 => parts.pop(),
                _ => None,
            };
            let results = match one {
                Some((shard, mutations)) => {
                    vec![self.write_shard(shard, mutations, origin, deadline).await]
                }
                None => {
                    let writing = parts.into_iter().map(|(shard, mutations)| {
                        self.write_shard(shard, mutations, origin, deadline)
                    });
                    join_all(writing).await
                }
            };
            let mut moved = Vec::new();
            let mut failed = None;
            for result in results {
                match result {
                    Ok(left) => {
                        is_partial |= left.is_empty();
                        moved.extend(left);
                    }
                    // What is unknown outweighs what has failed.
                    Err(error)
                        if failed.is_none() || matches!(error, WriteError::Unknown { .. }) =>
                    {
                        failed = Some(error);
                    }
                    Err(_) => {}
                }
            }
            let next = match failed {
                Some(error) => Err(error),
                None if moved.is_empty() => return Ok(()),
                None => self.regroup(moved, origin),
            };
            parts = next.map_err(|error| {
                if is_partial {
                    error.into_partial()
                } else {
                    error
                }
            })?;
        }
    }

    /// Writes on one shard; returns what is not there any more.
    pub async fn write_shard(
        &self,
        shard: ShardId,
        mutations: Vec<Mutation>,
        origin: Origin,
        deadline: Deadline,
    ) -> Result<Vec<Mutation>, WriteError> {
        let written = if shard == self.shard() {
            let is_in_pieces = origin.level.is_none()
                && mutations
                    .iter()
                    .any(|one| deletes_ranges(one) && self.state().has_views(one.table));
            let writing = self.replica.write(mutations, origin);
            let Ok(applied) = deadline.run(writing).await else {
                if is_in_pieces {
                    return Err(ApplyError::DeletionUnfinished.into());
                }
                return Err(WriteError::Overloaded(self.overload_cause()));
            };
            match applied {
                Ok(applied) => match self.replica.store().durable(applied.position).await {
                    Ok(()) => applied.await_views(deadline).await,
                    Err(error) => Err(ApplyError::Log(error)),
                },
                Err(error) => Err(error),
            }
        } else {
            let write = ReplicaRequest::Write(Write { mutations, origin });
            let response = self.shard_client.call(shard, write, deadline).await;
            response?.written()
        };
        match written {
            Ok(()) => Ok(Vec::new()),
            Err(ApplyError::Moved(mutations)) => Ok(mutations),
            Err(error) => Err(error.into()),
        }
    }

    /// A write without a fence goes on only while it needs no other node.
    fn regroup(&self, moved: Vec<Mutation>, origin: Origin) -> Result<Vec<ShardWrite>, WriteError> {
        let state = self.state();
        let is_local = |one: &Mutation| {
            state
                .route(one.table)
                .is_none_or(|route| route.is_local(one.token))
        };
        if !origin.fencing_token.is_replicated() && !moved.iter().all(is_local) {
            return Err(WriteError::Stale);
        }
        group_by_shard(&state, moved)
    }

    fn overload_cause(&self) -> WriteCause {
        match self.replica.store().maintenance_error() {
            Some(error) => WriteCause::MaintenanceFailed(error.into()),
            None => WriteCause::ShardFull,
        }
    }
}
