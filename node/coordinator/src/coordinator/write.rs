//! The coordinator's entry points for writes.

use std::rc::Rc;

use cql_mutation::Mutation;
use cql_types::{Consistency, WriteTime};
use node_env::Deadline;
use node_replica::truncation::check_same_tables;
use node_replica::{
    ApplyError, LogPosition, Origin, ShardResult, ShardView, Write, WriteCause, WriteError,
    sole_owner,
};

use super::Coordinator;
use crate::options::RequestOptions;
use crate::quorum::{check_single_replica, needs_one_replica};
use crate::views::check_view_keys;
use crate::write::WriteOutcome;

impl Coordinator {
    /// Writes mutations; all of one partition become visible in one poll.
    ///
    /// `logged` asks for all or nothing.
    ///
    /// # Errors
    /// [`WriteError`] says whether anything may have been written.
    pub fn write(
        self: &Rc<Self>,
        state: &Rc<ShardView>,
        mutations: Vec<Mutation>,
        RequestOptions { level, timeout }: RequestOptions,
        logged: bool,
    ) -> Result<WriteOutcome, WriteError> {
        let (mut checked, mut route, mut has_unrouted) = (None, None, false);
        for mutation in &mutations {
            if checked != Some(mutation.table) {
                route = state.route(mutation.table);
                if route
                    .as_ref()
                    .is_some_and(|route| route.is_strongly_consistent())
                {
                    return self.write_strong(
                        state,
                        mutations,
                        Vec::new(),
                        RequestOptions { level, timeout },
                        logged,
                    );
                }
                // Most writes want one replica of a table that the shard knows, and the schema need not be asked for them.
                if !needs_one_replica(level) || route.is_none() {
                    check_level(state, mutation, level)?;
                    has_unrouted |= route.is_none();
                }
                checked = Some(mutation.table);
                self.local.tracer().note_table(mutation.table);
            }
            if let Some(route) = route.as_deref().filter(|route| !route.views().is_empty()) {
                check_view_keys(route, mutation)?;
            }
        }
        if mutations.is_empty() {
            return Ok(WriteOutcome::Local(LogPosition::NONE));
        }
        let owner = sole_owner(state, &mutations);
        if has_unrouted && let Some(write) = self.virtual_tables.write_stored(&mutations) {
            return Ok(WriteOutcome::Pending(write));
        }
        if has_unrouted && owner.is_none() && self.write_virtual(&mutations)? {
            return Ok(WriteOutcome::Local(LogPosition::NONE));
        }
        let (assigned, planned) = (Some(self.clock.newest_time()), state.time());
        let mut mutations = mutations;
        self.local.note(|| {
            let destination = owner.map_or("their replicas".to_owned(), |shard| {
                format!("shard {shard}")
            });
            let bytes: usize = mutations.iter().map(Mutation::encoded_len).sum();
            format!(
                "Writing {} mutations of {bytes} bytes to {destination}",
                mutations.len()
            )
        });
        if owner == Some(self.local.shard()) && self.local.replica().can_admit(&mutations) {
            mutations = match self
                .local
                .replica()
                .apply(mutations, Origin::planned(assigned, planned))
            {
                Ok(position) => return Ok(WriteOutcome::Local(position)),
                Err(ApplyError::Moved(mutations) | ApplyError::MustWait(mutations)) => mutations,
                Err(error) => return Err(error.into()),
            };
        }
        let deadline = Deadline::after(timeout.unwrap_or_else(|| self.options.get().write_timeout));
        if let Some(other) = owner.filter(|owner| *owner != self.local.shard()) {
            let write = Write {
                mutations,
                origin: Origin::planned(assigned, planned).at(level),
            };
            match self.local.shard_client().send_write(other, write, deadline) {
                Ok(request_id) => return Ok(WriteOutcome::OtherShard(request_id)),
                Err(write) => mutations = write.mutations,
            }
        }
        if logged {
            let coordinator = Rc::clone(self);
            return Ok(WriteOutcome::Pending(Box::pin(async move {
                check_same_tables(&coordinator.state(), &mutations, planned)?;
                let writing = coordinator.write_batch(mutations, level, assigned, deadline);
                writing.await
            })));
        }
        let targets = self.writer.targets(state, mutations, level)?;
        Ok(WriteOutcome::Pending(
            self.writer.write(state, targets, assigned, deadline),
        ))
    }

    /// Takes the response of the shard that a write was sent to. A write that has moved is sent again, until its first `deadline`.
    ///
    /// # Errors
    /// As [`Coordinator::write`].
    pub fn on_shard_write(
        self: &Rc<Self>,
        response: ShardResult,
        level: Consistency,
        deadline: Deadline,
    ) -> Result<WriteOutcome, WriteError> {
        match response?.written() {
            Ok(()) => Ok(WriteOutcome::Local(LogPosition::NONE)),
            Err(ApplyError::Moved(mutations)) => {
                let assigned = Some(self.clock.newest_time());
                let coordinator = Rc::clone(self);
                Ok(WriteOutcome::Pending(Box::pin(async move {
                    let writing = coordinator.write_batch(mutations, level, assigned, deadline);
                    writing.await
                })))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Waits until a write is done, wherever that is. It is durable when this position of the shard's log is.
    ///
    /// # Errors
    /// As [`Coordinator::write`].
    ///
    /// # Cancel safety
    /// Nobody knows then whether it was written.
    pub async fn written(
        self: &Rc<Self>,
        mut outcome: WriteOutcome,
        options: RequestOptions,
    ) -> Result<LogPosition, WriteError> {
        loop {
            outcome = match outcome {
                WriteOutcome::Local(position) => return Ok(position),
                WriteOutcome::OtherShard(request_id) => {
                    let deadline = request_id.deadline();
                    let response = self.shard_response(request_id).await;
                    self.on_shard_write(response, options.level, deadline)?
                }
                WriteOutcome::Pending(pending) => {
                    pending.await?;
                    return Ok(LogPosition::NONE);
                }
            }
        }
    }

    /// Writes all of the mutations or none: on the one shard that owns them, or by the batchlog.
    async fn write_batch(
        &self,
        mut mutations: Vec<Mutation>,
        level: Consistency,
        assigned: Option<WriteTime>,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        loop {
            let state = self.local.state();
            let Some(shard) = sole_owner(&state, &mutations) else {
                if let [one] = &mutations[..]
                    && state.has_remote_replicas(one.table)
                {
                    // One partition is whole on each replica, whatever happens.
                    let targets = self.writer.targets(&state, mutations, level)?;
                    let writing = self.writer.write(&state, targets, assigned, deadline);
                    drop(state);
                    return writing.await;
                }
                drop(state);
                self.local.note(|| "Writing the batchlog entry".to_owned());
                // Also when their tablets have parted since they were sent to one shard.
                return self
                    .batchlog
                    .write(mutations, level, assigned, deadline)
                    .await;
            };
            let origin = Origin::planned(assigned, state.time()).at(level);
            let writing = self.local.write_shard(shard, mutations, origin, deadline);
            mutations = writing.await?;
            if mutations.is_empty() {
                return Ok(());
            }
        }
    }

    /// Writes to virtual tables; returns `false` if nothing is written to any.
    fn write_virtual(&self, mutations: &[Mutation]) -> Result<bool, WriteError> {
        let is_virtual = |mutation: &Mutation| self.virtual_tables.has(mutation.table);
        if !mutations.iter().any(is_virtual) {
            return Ok(false);
        }
        if !mutations.iter().all(is_virtual) {
            return Err(WriteError::Rejected(WriteCause::MixedVirtualBatch));
        }
        self.virtual_tables.write(mutations)?;
        Ok(true)
    }
}

fn check_level(
    state: &ShardView,
    mutation: &Mutation,
    level: Consistency,
) -> Result<(), WriteError> {
    let Some(table) = state.schema.table_by_id(mutation.table) else {
        return Err(WriteError::no_table(mutation.table));
    };
    match level {
        Consistency::Serial | Consistency::LocalSerial => {
            Err(WriteError::Rejected(WriteCause::SerialConsistency))
        }
        // Where other nodes have replicas, those that live are counted for each partition.
        _ if state.has_remote_replicas(mutation.table) => Ok(()),
        _ => check_single_replica(state, table, level).map_err(WriteError::Unavailable),
    }
}
