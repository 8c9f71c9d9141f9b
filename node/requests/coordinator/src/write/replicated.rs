//! Writes to all replicas of a partition; the client gets its response when as many as its level requires have acknowledged.

use std::rc::Rc;

use cql_mutation::Mutation;
use cql_types::{Consistency, WriteTime};
use node_env::Deadline;
use node_replica::truncation::{check_same_tables, fence_of, tables_of};
use node_replica::{
    LocalShards, Origin, RequestContext, ShardView, ShardWrite, WriteError, group_by_shard,
};
use smallvec::SmallVec;

use super::in_flight::InFlightWrites;
use super::late_copies::{copy_late_writes, in_time_until};
use super::live_replicas::LiveReplicaCache;
use super::outcome::{PendingWrite, WriteOutcome};
use super::response_handler::{
    Attempt, Conclude, Decision, Derived, HintPolicy, ReplicaGroup, SentWrite, may_be_applied,
};
use crate::hints::HintManager;
use crate::quorum::Quorum;
use crate::remote_replicas::RemoteReplicas;

/// Where the parts of a write go.
pub(crate) enum WriteTargets {
    /// No table has remote replicas.
    Shards(Vec<ShardWrite>, Consistency),
    /// To all replicas, this node perhaps among them.
    Nodes(Vec<ReplicaGroup>),
}

/// Writes mutations at a consistency level, wherever their replicas are.
pub(crate) struct ReplicatedWriter {
    pub(crate) local: Rc<LocalShards>,
    pub(crate) remote: Rc<RemoteReplicas>,
    pub(crate) hints: Rc<HintManager>,
    pub(crate) in_flight: Rc<InFlightWrites>,
    pub(crate) live_replicas: LiveReplicaCache,
}

impl Conclude for ReplicatedWriter {
    fn conclude(
        self: Rc<Self>,
        mut sent: SmallVec<SentWrite, 1>,
        mut attempt: Attempt,
    ) -> PendingWrite {
        if attempt.in_time_until.take().is_some() {
            let writes = Vec::from_iter(sent.iter().flat_map(|(request, _)| request.mutations()));
            let writing = Rc::clone(&self).conclude(sent, attempt);
            let context = RequestContext::new(&self.local.state(), attempt.level, attempt.deadline);
            return self.then_copy(writing, writes, attempt.planned, context);
        }
        Box::pin(async move {
            let (mut failure, mut is_partial, mut is_stale) = (None, false, false);
            for (_, decision) in &mut sent {
                let Ok(Decision { mut written, hints }) = decision.await else {
                    unreachable!("a write response handler was dropped without a decision")
                };
                if !hints.is_empty() && Box::pin(self.hints.await_any_stored(hints)).await {
                    written = Ok(());
                }
                is_partial |= may_be_applied(&written);
                is_stale |= matches!(written, Err(WriteError::Stale));
                failure = failure.or(written.err());
            }
            match failure {
                None => Ok(()),
                // Its client still waits, so the write may as well begin now: all of it, or a batch would be half there.
                Some(_) if is_stale && attempt.hint_policy == HintPolicy::Hint => {
                    let mutations = sent
                        .into_iter()
                        .flat_map(|(request, _)| request.mutations())
                        .collect();
                    Box::pin(self.retry_stale(mutations, attempt))
                        .await
                        .map_err(WriteError::into_partial)
                }
                Some(error) if is_partial => Err(error.into_partial()),
                Some(error) => Err(error),
            }
        })
    }
}

impl ReplicatedWriter {
    /// Sends a client's write to all replicas of its partitions.
    ///
    /// # Errors
    /// As [`ReplicatedWriter::group_by_replicas`].
    pub(crate) fn write_for_client(
        self: &Rc<Self>,
        state: &Rc<ShardView>,
        mutations: Vec<Mutation>,
        level: Consistency,
        assigned: Option<WriteTime>,
        deadline: Deadline,
    ) -> Result<WriteOutcome, WriteError> {
        if self.local.replica().fast_paths().is_enabled()
            && let [ref write @ Mutation { table, token, .. }] = mutations[..]
            && let Some(replicas) = self.live_replicas.get(state, table, token, level)
            && !self.remote.is_any_marked_down(replicas.quorum.hosts())
        {
            self.hints.check_memory(replicas.quorum.hosts())?;
            let attempt = Attempt {
                fence: fence_of(state, [table]),
                planned: state.time(),
                level,
                assigned,
                hint_policy: HintPolicy::Hint,
                deadline,
                in_time_until: in_time_until(self, write),
            };
            let writer = Rc::<Self>::downgrade(self);
            let completion = self
                .in_flight
                .send_to_live(state, &replicas, mutations, attempt, writer);
            return Ok(WriteOutcome::InFlight(completion));
        }
        let captured = mutations.iter().filter(|one| one.update.capture.is_some());
        let captured = Vec::from_iter(captured.cloned());
        let groups = self.group_by_replicas(state, mutations, level)?;
        let mut writing = self.write_groups(state, groups, assigned, HintPolicy::Hint, deadline);
        if !captured.is_empty() {
            let context = RequestContext::new(state, level, deadline);
            writing = Rc::clone(self).then_copy(writing, captured, state.time(), context);
        }
        Ok(WriteOutcome::Pending(writing))
    }

    /// Awaits a write, and then copies those of its mutations that are late for feeds.
    fn then_copy(
        self: Rc<Self>,
        writing: PendingWrite,
        writes: Vec<Mutation>,
        planned: WriteTime,
        context: RequestContext,
    ) -> PendingWrite {
        Box::pin(async move {
            writing.await?;
            let copying = copy_late_writes(&self, writes, planned, context);
            copying.await.map_err(WriteError::into_partial)
        })
    }

    /// Where mutations are to be written.
    ///
    /// # Errors
    /// A table is gone, or too few replicas live. Nothing was written.
    pub(crate) fn targets(
        &self,
        state: &ShardView,
        mutations: Vec<Mutation>,
        level: Consistency,
    ) -> Result<WriteTargets, WriteError> {
        let has_remote_replicas = |mutation: &Mutation| state.has_remote_replicas(mutation.table);
        if mutations.iter().any(has_remote_replicas) {
            return self
                .group_by_replicas(state, mutations, level)
                .map(WriteTargets::Nodes);
        }
        group_by_shard(state, mutations).map(|parts| WriteTargets::Shards(parts, level))
    }

    /// Writes mutations where they belong.
    pub(crate) fn write(
        self: &Rc<Self>,
        state: &Rc<ShardView>,
        targets: WriteTargets,
        assigned: Option<WriteTime>,
        deadline: Deadline,
    ) -> PendingWrite {
        match targets {
            WriteTargets::Shards(parts, level) => {
                let (local, origin) = (
                    Rc::clone(&self.local),
                    Origin::planned(assigned, state.time()).at(level),
                );
                // No tablet gets a second set of replicas meanwhile.
                let version = self.local.replica().hold_version();
                Box::pin(async move {
                    let _version = version;
                    local.write_shards(parts, origin, deadline).await
                })
            }
            WriteTargets::Nodes(groups) => {
                self.write_groups(state, groups, assigned, HintPolicy::Hint, deadline)
            }
        }
    }

    /// Puts together what goes to the same nodes.
    ///
    /// # Errors
    /// A table is gone, too few replicas of it live, or too many hints wait for the disk. Nothing was written.
    pub(crate) fn group_by_replicas(
        &self,
        state: &ShardView,
        mutations: Vec<Mutation>,
        level: Consistency,
    ) -> Result<Vec<ReplicaGroup>, WriteError> {
        let quorum_of = |mutation: &Mutation| {
            let table = state.schema.table_by_id(mutation.table);
            let quorum =
                table.and_then(|table| Quorum::for_write(state, table, level, mutation.token));
            quorum.ok_or_else(|| WriteError::no_table(mutation.table))
        };
        let mut groups = Vec::with_capacity(1);
        if let [one] = &mutations[..] {
            groups.push(ReplicaGroup {
                quorum: quorum_of(one)?,
                mutations,
            });
        } else {
            for mutation in mutations {
                ReplicaGroup::add(&mut groups, quorum_of(&mutation)?, mutation);
            }
        }
        for ReplicaGroup { quorum, .. } in &groups {
            // At ANY a hint is as good as a replica.
            let is_available = |host| {
                self.remote.is_up(state, host)
                    || level == Consistency::Any && self.hints.should_hint(state, host)
            };
            quorum
                .check_alive(is_available)
                .map_err(WriteError::Unavailable)?;
            self.hints.check_memory(quorum.hosts())?;
        }
        Ok(groups)
    }

    /// Sends each group to its nodes now, as a write that begins in `state`.
    ///
    /// # Cancel safety
    /// The write goes on, and leaves its hints.
    pub(crate) fn write_groups(
        self: &Rc<Self>,
        state: &Rc<ShardView>,
        groups: Vec<ReplicaGroup>,
        assigned: Option<WriteTime>,
        hint_policy: HintPolicy,
        deadline: Deadline,
    ) -> PendingWrite {
        let Some(level) = groups.first().map(|group| group.quorum.level()) else {
            return Box::pin(std::future::ready(Ok(())));
        };
        let tables = groups.iter().flat_map(|group| tables_of(&group.mutations));
        let attempt = Attempt {
            fence: fence_of(state, tables),
            planned: state.time(),
            level,
            assigned,
            hint_policy,
            deadline,
            in_time_until: None,
        };
        let begin = |group| {
            self.in_flight.send(
                state,
                group,
                assigned,
                hint_policy,
                Derived::default(),
                deadline,
            )
        };
        let sent = groups.into_iter().map(begin).collect();
        Rc::clone(self).conclude(sent, attempt)
    }

    /// Rejects a write that too few live replicas could take, or whose hints would find no memory.
    pub(crate) fn check_available(
        &self,
        state: &ShardView,
        quorum: &Quorum,
    ) -> Result<(), WriteError> {
        quorum
            .check_alive(|host| self.remote.is_up(state, host))
            .map_err(WriteError::Unavailable)?;
        self.hints.check_memory(quorum.hosts())
    }

    /// Sends a Paxos commit or counter totals now. They were derived from what replicas had in `state`, so they are not sent
    /// again after a truncation, which would bring that back: they have happened before it.
    ///
    /// # Cancel safety
    /// The write goes on, and leaves its hints.
    pub(crate) fn write_derived(
        self: &Rc<Self>,
        state: &Rc<ShardView>,
        quorum: Quorum,
        mutation: Mutation,
        derived: Derived,
        deadline: Deadline,
    ) -> PendingWrite {
        let (table, token, level) = (mutation.table, mutation.token, quorum.level());
        let (fence, group) = (
            fence_of(state, [table]),
            ReplicaGroup {
                quorum,
                mutations: vec![mutation],
            },
        );
        let (request, decision) =
            self.in_flight
                .send(state, group, None, HintPolicy::Hint, derived, deadline);
        let writer = Rc::clone(self);
        Box::pin(async move {
            let Ok(Decision { written, .. }) = decision.await else {
                unreachable!("a write response handler was dropped without a decision")
            };
            if !matches!(written, Err(WriteError::Stale)) {
                return written.map_err(WriteError::into_partial);
            }
            writer
                .local
                .await_newer_fence(&[table], fence, deadline)
                .await?;
            let state = writer.local.state();
            let schema = state
                .schema
                .table_by_id(table)
                .filter(|_| fence_of(&state, [table]).truncation == fence.truncation);
            let quorum = schema.and_then(|schema| Quorum::for_write(&state, schema, level, token));
            let Some((quorum, mutation)) = quorum.zip(request.mutations().pop()) else {
                return Ok(());
            };
            writer
                .check_available(&state, &quorum)
                .map_err(WriteError::into_partial)?;
            let again =
                writer.write_derived(&state, quorum, mutation, Derived::default(), deadline);
            drop(state);
            again.await
        })
    }

    /// Repeats a write that was stale, with the same times, to the replicas of a newer state.
    async fn retry_stale(
        self: &Rc<Self>,
        mutations: Vec<Mutation>,
        attempt: Attempt,
    ) -> Result<(), WriteError> {
        let Attempt {
            fence: stale,
            planned,
            level,
            assigned,
            deadline,
            ..
        } = attempt;
        self.local
            .await_newer_fence(&Vec::from_iter(tables_of(&mutations)), stale, deadline)
            .await?;
        let state = self.local.state();
        check_same_tables(&state, &mutations, planned)?;
        let targets = self.targets(&state, mutations, level)?;
        let writing = self.write(&state, targets, assigned, deadline);
        drop(state);
        writing.await
    }
}
