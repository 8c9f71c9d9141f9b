//! Writes: each shard applies what it owns, and what has moved meanwhile is sent again.
//!
//! ```text
//!  mutations ─ all owned here, and there is room ─► applied in this turn, as one frame
//!            ├ a logged batch over several shards ─► batch log ─┐
//!            └ otherwise ─► by owner ◄──────────────────────────┘
//!                             │ ▲
//!                             │ └── tablet moved ◄──┐
//!                             └─► each shard applies its own ─► durable
//! ```

use std::collections::BTreeMap;
use std::pin::Pin;
use std::rc::Rc;

use cql_mutation::Mutation;
use cql_types::{Consistency, ShardId, WriteTime};
use futures_util::future::join_all;
use node_env::Deadline;
use node_replica::{
    Answer, ApplyError, LogError, LogPosition, NoAnswer, Origin, ReplicaRequest, ShardView,
    StorageWriteError, Ticket, Write, WriteBatch,
};

use crate::coordinator::{Coordinator, check_alive, wants_one};
use crate::error::WriteError;
use crate::nodes::{Group, Misses};
use crate::terms::Terms;
use crate::truncation::check_same_tables;

/// A write under way on other shards.
pub type PendingWrite = Pin<Box<dyn Future<Output = Result<(), WriteError>>>>;

/// What became of a write.
pub enum WriteOutcome {
    /// Applied here; it survives a crash when this position of the shard's log is durable.
    Here(LogPosition),
    /// Sent to the one shard that owns everything; its answer is for [`Coordinator::written_there`].
    Sent(Ticket),
    /// Under way; durable when the future ends.
    Elsewhere(PendingWrite),
}

/// Where the parts of a write go.
pub(crate) enum Ways {
    /// Nobody else keeps anything of it.
    Shards(Vec<Part>),
    /// To all replicas, this node perhaps among them.
    Nodes(Vec<Group>),
}

/// What one shard is to apply.
pub(crate) type Part = (ShardId, Vec<Mutation>);

impl Coordinator {
    /// Writes mutations; all of one partition become visible in one turn.
    ///
    /// `logged` asks for all or nothing.
    ///
    /// # Errors
    /// [`WriteError`] says whether anything may have been written.
    pub fn write(
        self: &Rc<Self>,
        state: &Rc<ShardView>,
        mutations: Vec<Mutation>,
        Terms { level, timeout }: Terms,
        logged: bool,
    ) -> Result<WriteOutcome, WriteError> {
        let mut checked = None;
        for mutation in &mutations {
            if checked != Some(mutation.table) {
                check_level(state, mutation, level)?;
                checked = Some(mutation.table);
                self.nodes.tracer.note_table(mutation.table);
            }
        }
        if mutations.is_empty() {
            return Ok(WriteOutcome::Here(LogPosition::NONE));
        }
        let owner = one_owner(state, &mutations);
        if owner.is_none() && self.write_virtual(&mutations)? {
            return Ok(WriteOutcome::Here(LogPosition::NONE));
        }
        let (assigned, planned) = (Some(self.clock.newest_time()), state.time());
        let mut mutations = mutations;
        self.note(|| {
            let place = owner.map_or("their replicas".to_owned(), |shard| {
                format!("shard {shard}")
            });
            let bytes: usize = mutations.iter().map(Mutation::encoded_len).sum();
            format!(
                "Writing {} mutations of {bytes} bytes to {place}",
                mutations.len()
            )
        });
        if owner == Some(self.shard()) && self.replica.has_room(&mutations) {
            mutations = match self
                .replica
                .apply(mutations, Origin::planned(assigned, planned))
            {
                Ok(position) => return Ok(WriteOutcome::Here(position)),
                Err(ApplyError::Moved(mutations)) => mutations,
                Err(error) => return Err(write_error(error)),
            };
        }
        let deadline = Deadline::after(timeout.unwrap_or_else(|| self.options.get().write_timeout));
        if let Some(other) = owner.filter(|owner| *owner != self.shard()) {
            let write = Write {
                mutations,
                origin: Origin::planned(assigned, planned),
            };
            match self.siblings.send_write(other, write, deadline) {
                Ok(ticket) => return Ok(WriteOutcome::Sent(ticket)),
                Err(write) => mutations = write.mutations,
            }
        }
        if logged {
            let coordinator = Rc::clone(self);
            return Ok(WriteOutcome::Elsewhere(Box::pin(async move {
                check_same_tables(&coordinator.state(), &mutations, planned)?;
                let writing = coordinator.write_batch(mutations, level, assigned, deadline);
                writing.await
            })));
        }
        let ways = self.ways(state, mutations, level)?;
        Ok(WriteOutcome::Elsewhere(
            self.write_ways(state, ways, assigned, deadline),
        ))
    }

    /// What became of a write that another shard was sent.
    ///
    /// # Errors
    /// As [`Coordinator::write`].
    pub fn written_there(self: &Rc<Self>, answer: Answer) -> Result<WriteOutcome, WriteError> {
        match answer.map_err(no_answer)?.written() {
            Ok(()) => Ok(WriteOutcome::Here(LogPosition::NONE)),
            Err(ApplyError::Moved(mutations)) => {
                let deadline = Deadline::after(self.options.get().write_timeout);
                let assigned = Some(self.clock.newest_time());
                let coordinator = Rc::clone(self);
                // It was on one shard alone, which is enough for every level.
                let level = Consistency::One;
                Ok(WriteOutcome::Elsewhere(Box::pin(async move {
                    let writing = coordinator.write_batch(mutations, level, assigned, deadline);
                    writing.await
                })))
            }
            Err(error) => Err(write_error(error)),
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
    ) -> Result<LogPosition, WriteError> {
        loop {
            outcome = match outcome {
                WriteOutcome::Here(position) => return Ok(position),
                WriteOutcome::Sent(ticket) => self.written_there(self.answer_to(ticket).await)?,
                WriteOutcome::Elsewhere(pending) => {
                    pending.await?;
                    return Ok(LogPosition::NONE);
                }
            }
        }
    }

    /// Writes all of the mutations or none: on the one shard that owns them, or by the batch log.
    async fn write_batch(
        self: &Rc<Self>,
        mut mutations: Vec<Mutation>,
        level: Consistency,
        assigned: Option<WriteTime>,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        loop {
            let state = self.state();
            let Some(shard) = one_owner(&state, &mutations) else {
                if let [one] = &mutations[..]
                    && state.is_shared(one.table)
                {
                    // One partition is whole on each replica, whatever happens.
                    let ways = self.ways(&state, mutations, level)?;
                    let writing = self.write_ways(&state, ways, assigned, deadline);
                    drop(state);
                    return writing.await;
                }
                drop(state);
                self.note(|| "Writing the batch log first".to_owned());
                // Also when their tablets have parted since they were sent to one shard.
                return self
                    .write_logged(mutations, level, assigned, deadline)
                    .await;
            };
            let origin = Origin::planned(assigned, state.time());
            let writing = self.write_part(shard, mutations, origin, deadline);
            mutations = writing.await?;
            if mutations.is_empty() {
                return Ok(());
            }
        }
    }

    /// Where mutations are to be written.
    ///
    /// # Errors
    /// A table is gone, or too few replicas live. Nothing was written.
    pub(crate) fn ways(
        &self,
        state: &ShardView,
        mutations: Vec<Mutation>,
        level: Consistency,
    ) -> Result<Ways, WriteError> {
        let is_shared = |mutation: &Mutation| state.is_shared(mutation.table);
        if mutations.iter().any(is_shared) {
            return self.by_hosts(state, mutations, level).map(Ways::Nodes);
        }
        by_owner(state, mutations).map(Ways::Shards)
    }

    /// Writes mutations where they belong.
    pub(crate) fn write_ways(
        self: &Rc<Self>,
        state: &Rc<ShardView>,
        ways: Ways,
        assigned: Option<WriteTime>,
        deadline: Deadline,
    ) -> PendingWrite {
        match ways {
            Ways::Shards(parts) => {
                let (coordinator, origin) =
                    (Rc::clone(self), Origin::planned(assigned, state.time()));
                Box::pin(async move { coordinator.write_parts(parts, origin, deadline).await })
            }
            Ways::Nodes(groups) => {
                self.write_groups(state, groups, assigned, Misses::Hinted, deadline)
            }
        }
    }

    /// Writes mutations to the shards of this node, whoever else keeps their tables.
    pub(crate) async fn write_here(
        &self,
        mutations: Vec<Mutation>,
        origin: Origin,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let parts = by_owner(&self.state(), mutations)?;
        self.write_parts(parts, origin, deadline).await
    }

    /// The same, in as many frames of the logs as they need, for mutations that need not become visible together.
    pub(crate) async fn write_in_frames(
        &self,
        mutations: Vec<Mutation>,
        origin: Origin,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let parts = in_frames(
            by_owner(&self.state(), mutations)?,
            self.replica.store().batch_max(),
        );
        self.write_parts(parts, origin, deadline).await
    }

    /// Writes each part on its shard, and what has moved away from there on the shard where it is then.
    ///
    /// An error that says that nothing was written is true of all parts.
    pub(crate) async fn write_parts(
        &self,
        mut parts: Vec<Part>,
        origin: Origin,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let mut has_begun = false;
        loop {
            let one = match parts.len() {
                1 => parts.pop(),
                _ => None,
            };
            let results = match one {
                Some((shard, mutations)) => {
                    vec![self.write_part(shard, mutations, origin, deadline).await]
                }
                None => {
                    let writing = parts.into_iter().map(|(shard, mutations)| {
                        self.write_part(shard, mutations, origin, deadline)
                    });
                    join_all(writing).await
                }
            };
            let mut moved = Vec::new();
            let mut failed = None;
            for result in results {
                match result {
                    Ok(left) => {
                        has_begun |= left.is_empty();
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
                None => by_owner(&self.state(), moved),
            };
            parts = next.map_err(|error| if has_begun { error.of_half() } else { error })?;
        }
    }

    /// Writes on one shard; returns what is not there any more.
    async fn write_part(
        &self,
        shard: ShardId,
        mutations: Vec<Mutation>,
        origin: Origin,
        deadline: Deadline,
    ) -> Result<Vec<Mutation>, WriteError> {
        let written = if shard == self.shard() {
            let writing = self.replica.write(mutations, origin);
            let Ok(applied) = deadline.run(writing).await else {
                return Err(WriteError::Overloaded {
                    why: self.why_no_room(),
                });
            };
            match applied {
                Ok(position) => {
                    let durable = self.replica.store().durable(position).await;
                    durable.map_err(ApplyError::Log)
                }
                Err(error) => Err(error),
            }
        } else {
            let write = ReplicaRequest::Write(Write { mutations, origin });
            let answer = self.siblings.ask(shard, write, deadline).await;
            answer.map_err(no_answer)?.written()
        };
        match written {
            Ok(()) => Ok(Vec::new()),
            Err(ApplyError::Moved(mutations)) => Ok(mutations),
            Err(error) => Err(write_error(error)),
        }
    }

    fn why_no_room(&self) -> String {
        match self.replica.store().maintenance_error() {
            Some(cause) => format!(
                "the shard has no room for writes, and the last flush or compaction failed: {cause}; writes go on when \
                 these work"
            ),
            None => "the shard has no room for writes; try again later".to_owned(),
        }
    }
}

/// The shard that owns all of these partitions, if one does and no other node keeps their tables.
fn one_owner(state: &ShardView, mutations: &[Mutation]) -> Option<ShardId> {
    the_same(
        mutations
            .iter()
            .map(|one| state.sole_owner(one.table, one.token)),
    )
}

/// The shard of this node that owns all of these partitions, whoever else keeps them.
pub(crate) fn owner_here(state: &ShardView, mutations: &[Mutation]) -> Option<ShardId> {
    the_same(
        mutations
            .iter()
            .map(|one| state.owner(one.table, one.token)),
    )
}

fn the_same(mut owners: impl Iterator<Item = Option<ShardId>>) -> Option<ShardId> {
    let first = owners.next()??;
    owners.all(|owner| owner == Some(first)).then_some(first)
}

/// Gives each mutation to the shard that owns its partition.
pub(crate) fn by_owner(
    state: &ShardView,
    mutations: Vec<Mutation>,
) -> Result<Vec<Part>, WriteError> {
    let mut owners = Vec::with_capacity(mutations.len());
    for mutation in &mutations {
        let owner = state.owner(mutation.table, mutation.token);
        owners.push(owner.ok_or_else(|| WriteError::no_table(mutation.table))?);
    }
    if let Some(&first) = owners.first()
        && owners.iter().all(|owner| *owner == first)
    {
        return Ok(vec![(first, mutations)]);
    }
    let mut parts: BTreeMap<ShardId, Vec<Mutation>> = BTreeMap::new();
    for (owner, mutation) in owners.into_iter().zip(mutations) {
        parts.entry(owner).or_default().push(mutation);
    }
    Ok(parts.into_iter().collect())
}

/// Divides what is too large for one frame: tablets may lie otherwise than when the batch came, and logs may be smaller.
fn in_frames(parts: Vec<Part>, max: usize) -> Vec<Part> {
    let mut frames: Vec<Part> = Vec::with_capacity(parts.len());
    for (shard, mutations) in parts {
        let mut frame = Vec::new();
        let mut bytes = 0;
        for mutation in mutations {
            let more = WriteBatch::bytes_of([&mutation]);
            if bytes + more > max && !frame.is_empty() {
                frames.push((shard, std::mem::take(&mut frame)));
                bytes = 0;
            }
            bytes += more;
            frame.push(mutation);
        }
        frames.push((shard, frame));
    }
    frames
}

fn check_level(
    state: &ShardView,
    mutation: &Mutation,
    level: Consistency,
) -> Result<(), WriteError> {
    // Most writes want one replica of a table that the shard knows, and the schema need not be asked for them.
    if wants_one(level) && state.route(mutation.table).is_some() {
        return Ok(());
    }
    let Some(table) = state.schema.table_by_id(mutation.table) else {
        return Err(WriteError::no_table(mutation.table));
    };
    match level {
        Consistency::Serial | Consistency::LocalSerial => Err(WriteError::Refused {
            why: "You must use conditional updates for serializable writes".to_owned(),
        }),
        // Where other nodes have replicas, those that live are counted for each partition.
        _ if state.is_shared(mutation.table) => Ok(()),
        _ => check_alive(state, table, level).map_err(WriteError::Unavailable),
    }
}

pub(crate) fn write_error(error: ApplyError) -> WriteError {
    let why = error.to_string();
    if error.is_unknown() {
        return WriteError::Unknown { why };
    }
    match error {
        ApplyError::NoTable(_) => WriteError::Refused { why },
        ApplyError::Stale => WriteError::Stale,
        // Those who can send it again do.
        ApplyError::Moved(_) => WriteError::Overloaded { why },
        ApplyError::Storage(StorageWriteError::Log(LogError::TooLarge { .. })) => {
            WriteError::Refused { why }
        }
        ApplyError::Storage(_) => WriteError::Overloaded { why },
        ApplyError::Log(_) => WriteError::Unknown { why },
    }
}

pub(crate) fn no_answer(error: NoAnswer) -> WriteError {
    let why = error.to_string();
    match error {
        NoAnswer::NotSent => WriteError::Overloaded { why },
        NoAnswer::Stopping => WriteError::Failed { why },
        NoAnswer::Late | NoAnswer::Dropped => WriteError::Unknown { why },
    }
}

#[cfg(test)]
mod tests {
    use cql_mutation::{ClusteringKey, Liveness, PartitionUpdate, RowBuilder};
    use cql_schema::Table;
    use cql_types::{CqlType, PartitionKey, ShardId};

    use super::*;

    #[test]
    fn what_is_too_large_for_a_frame_is_divided() {
        let table = Table::builder("k", "t").partition_key("p", CqlType::Blob);
        let table = table.build().unwrap();
        let mutation = |key: u8| {
            let mut row = RowBuilder::new();
            row.liveness(Liveness::non_expiring(WriteTime(1)));
            let update = PartitionUpdate::of_row(ClusteringKey::new(&[]), row.take());
            let key = PartitionKey::from_components(&[&[key]]).unwrap();
            Mutation::new(&table, key, update)
        };
        let mutations: Vec<Mutation> = (0..10).map(mutation).collect();
        let all = vec![
            (ShardId(0), mutations.clone()),
            (ShardId(1), vec![mutation(10)]),
        ];
        let whole = WriteBatch::bytes_of(&mutations);
        assert_eq!(in_frames(all.clone(), whole * 2), all);
        let frames = in_frames(all, whole / 3);
        assert!(frames.len() > 4);
        let fits = |(_, frame): &Part| WriteBatch::bytes_of(frame) <= whole / 3;
        assert!(frames.iter().all(fits));
        let of_first = frames.into_iter().filter(|(shard, _)| *shard == ShardId(0));
        let again: Vec<Mutation> = of_first.flat_map(|(_, frame)| frame).collect();
        assert_eq!(again, mutations);
        assert_eq!(in_frames(vec![(ShardId(0), mutations)], 1).len(), 10);
    }
}
