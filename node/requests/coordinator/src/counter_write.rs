//! Counter updates: a replica leads, and its new totals are replicated as an ordinary write.
//!
//! Only the request to the leader is not idempotent. It goes to another replica only if it has certainly done nothing.

use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{CounterUpdate, Mutation};
use cql_types::{Consistency, HostId, WriteTime};
use node_env::{Deadline, Setting, injected_bug};
use node_replica::truncation::{check_same_tables, fence_of};
use node_replica::{
    Fallback, FencingToken, LocalShards, LogPosition, Operation, RequestContext, ShardView, Update,
    Updated, WriteCause, WriteError,
};
use smallvec::SmallVec;

use crate::options::{CoordinatorOptions, RequestOptions};
use crate::plan::WritePath;
use crate::quorum::{Quorum, check_single_replica};
use crate::remote_replicas::{RemoteReplicas, UpdateCall};
use crate::strong_write::by_partition;
use crate::write::{Derived, Leader, PendingWrite, ReplicatedWriter, WriteOutcome, write_each};

/// Coordinates the counter updates of one shard.
pub(crate) struct CounterCoordinator {
    pub(crate) local: Rc<LocalShards>,
    pub(crate) remote: Rc<RemoteReplicas>,
    pub(crate) writer: Rc<ReplicatedWriter>,
    pub(crate) options: Setting<CoordinatorOptions>,
}

impl CounterCoordinator {
    /// Applies increments and deletions, each partition by itself. The mutations are [`CounterUpdate`]s.
    ///
    /// # Errors
    /// [`WriteError`] says whether anything may have been counted.
    pub(crate) fn write(
        self: &Rc<Self>,
        state: &ShardView,
        mutations: Vec<Mutation>,
        options: RequestOptions,
    ) -> Result<PendingWrite, WriteError> {
        let mutations = self.merge_and_check(state, mutations, options.level)?;
        Ok(self.write_partitions(state, mutations, options))
    }

    /// As [`CounterCoordinator::write`], for one partition of which this shard is a replica.
    pub(crate) fn write_inline(
        self: &Rc<Self>,
        state: &Rc<ShardView>,
        mutations: Vec<Mutation>,
        options: RequestOptions,
    ) -> Result<WriteOutcome, WriteError> {
        let mut mutations = self.merge_and_check(state, mutations, options.level)?;
        if mutations.len() == 1
            && let Some(mutation) = mutations.pop()
        {
            match self.lead_now(state, mutation, options.level, &|| self.deadline(options))? {
                Ok(outcome) => return Ok(outcome),
                Err(mutation) => mutations.push(mutation),
            }
        }
        self.local
            .note_fallback(WritePath::Counter, Fallback::UpdateMustWait);
        Ok(WriteOutcome::Pending(
            self.write_partitions(state, mutations, options),
        ))
    }

    fn deadline(&self, options: RequestOptions) -> Deadline {
        Deadline::after(options.time_left(|| self.options.get().counter_timeout))
    }

    /// Returns one mutation for each partition, unless too few replicas of one are up.
    fn merge_and_check(
        &self,
        state: &ShardView,
        mutations: Vec<Mutation>,
        level: Consistency,
    ) -> Result<Vec<Mutation>, WriteError> {
        let mutations = by_partition(mutations);
        for mutation in &mutations {
            if state.has_remote_replicas(mutation.table) {
                self.writer
                    .check_available(state, &quorum(state, mutation, level)?)?;
            } else {
                let table = state.schema.table_by_id(mutation.table);
                let table = table.ok_or_else(|| WriteError::no_table(mutation.table))?;
                check_single_replica(state, table, level).map_err(WriteError::Unavailable)?;
            }
        }
        Ok(mutations)
    }

    fn write_partitions(
        self: &Rc<Self>,
        state: &ShardView,
        mutations: Vec<Mutation>,
        options: RequestOptions,
    ) -> PendingWrite {
        let context = RequestContext::new(state, options.level, self.deadline(options));
        let (counters, planned) = (Rc::clone(self), state.time());
        Box::pin(async move {
            let writes = mutations
                .into_iter()
                .map(|mutation| counters.write_partition(mutation, planned, context));
            write_each(writes).await
        })
    }

    /// Leads in this poll, and replicates without waiting for the local sync. Gives the mutation back if it must wait.
    fn lead_now(
        &self,
        state: &Rc<ShardView>,
        mutation: Mutation,
        level: Consistency,
        deadline: &dyn Fn() -> Deadline,
    ) -> Result<Result<WriteOutcome, Mutation>, WriteError> {
        let has_remote_replicas = state.has_remote_replicas(mutation.table);
        let fencing_token = if has_remote_replicas {
            FencingToken::Fenced(fence_of(state, [mutation.table]))
        } else {
            FencingToken::Planned(state.time())
        };
        let update = update(state, mutation, fencing_token)?;
        self.local.note(|| "Leading the counter update".to_owned());
        match self.local.replica().update_now(&update) {
            Ok(Some((_, position))) if !has_remote_replicas => {
                Ok(Ok(WriteOutcome::Local(position)))
            }
            Ok(Some((totals, position))) => Ok(Ok(
                match self.replicate(
                    state,
                    &update,
                    totals,
                    level,
                    Leader {
                        host: state.local.host_id,
                        position,
                    },
                    deadline(),
                )? {
                    Some(pending) => WriteOutcome::Pending(pending),
                    None => WriteOutcome::Local(position),
                },
            )),
            Ok(None) | Err(WriteError::Stale) => Ok(Err(increments(&update).clone())),
            Err(error) => Err(error),
        }
    }

    async fn write_partition(
        &self,
        mutation: Mutation,
        planned: WriteTime,
        context: RequestContext,
    ) -> Result<(), WriteError> {
        let RequestContext {
            level, deadline, ..
        } = context;
        loop {
            let state = self.local.state();
            check_same_tables(&state, std::slice::from_ref(&mutation), planned)?;
            // A replica may have been excluded since the request was checked.
            if !injected_bug!(state.local.bugs, RetryCounterWithoutReplicas) {
                self.writer
                    .check_available(&state, &quorum(&state, &mutation, level)?)?;
            }
            let (fence, _version) = (
                fence_of(&state, [mutation.table]),
                self.local.replica().hold_version(),
            );
            let leaders = self.leaders(&state, &mutation);
            let call = UpdateCall::new(
                Arc::new(update(
                    &state,
                    mutation.clone(),
                    FencingToken::Fenced(fence),
                )?),
                fence,
                deadline,
            );
            match self.lead(&leaders, &call, deadline).await {
                Ok((leader, totals)) => {
                    let replicating = self.replicate(
                        &state,
                        call.update(),
                        totals,
                        level,
                        Leader {
                            host: leader,
                            position: LogPosition::NONE,
                        },
                        deadline,
                    );
                    return match replicating.map_err(WriteError::into_partial)? {
                        Some(pending) => pending.await,
                        None => Ok(()),
                    };
                }
                Err(WriteError::Stale) => {
                    drop((state, _version));
                    self.local
                        .await_newer_fence(&[mutation.table], fence, deadline)
                        .await?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// The live replicas that are read: this node first, then its data center.
    fn leaders(&self, state: &ShardView, mutation: &Mutation) -> SmallVec<HostId, 3> {
        let Some(route) = state.route(mutation.table) else {
            return SmallVec::new();
        };
        let mut hosts: SmallVec<HostId, 3> = route
            .read_hosts(mutation.token)
            .filter(|host| self.remote.is_up(state, *host))
            .collect();
        let is_far = |host: &HostId| {
            state
                .topology
                .nodes
                .get(host)
                .is_none_or(|node| node.data_center != state.local.data_center)
        };
        hosts.sort_by_key(|host| (*host != state.local.host_id, is_far(host)));
        hosts
    }

    async fn lead(
        &self,
        leaders: &[HostId],
        call: &UpdateCall,
        deadline: Deadline,
    ) -> Result<(HostId, Updated), WriteError> {
        let mut error = WriteError::Unreachable(WriteCause::NotReplica);
        for &host in leaders {
            self.local
                .note(|| format!("Sending the counter update to its leader {host}"));
            let response = deadline.run(self.remote.update(host, call)).await;
            error = match response
                .unwrap_or_else(|late| Err(WriteError::Unknown(WriteCause::Deadline(late))))
            {
                Ok(totals) => return Ok((host, totals)),
                Err(error)
                    if error.may_be_applied() || error.is_rejection() || deadline.has_passed() =>
                {
                    return Err(error);
                }
                Err(error) => error,
            };
        }
        Err(error)
    }

    /// Sends the leader's totals to the other replicas now; `None` if there are none.
    fn replicate(
        &self,
        state: &Rc<ShardView>,
        update: &Update,
        totals: Updated,
        level: Consistency,
        leader: Leader,
        deadline: Deadline,
    ) -> Result<Option<PendingWrite>, WriteError> {
        let Updated::Totals(totals) = totals else {
            unreachable!("a counter update got {totals:?}")
        };
        let mutation = Mutation {
            key: update.key.clone(),
            update: totals,
            ..*increments(update)
        };
        if mutation.update.is_empty() {
            return Ok(None);
        }
        let quorum = quorum(state, &mutation, level)?;
        let derived = Derived {
            leader: Some(leader),
            on_all_acknowledged: None,
        };
        Ok(Some(
            self.writer
                .write_derived(state, quorum, mutation, derived, deadline),
        ))
    }
}

fn quorum(
    state: &ShardView,
    mutation: &Mutation,
    level: Consistency,
) -> Result<Quorum, WriteError> {
    let table = state.schema.table_by_id(mutation.table);
    let quorum = table.and_then(|table| Quorum::for_write(state, table, level, mutation.token));
    quorum.ok_or_else(|| WriteError::no_table(mutation.table))
}

fn update(
    state: &ShardView,
    mutation: Mutation,
    fencing_token: FencingToken,
) -> Result<Update, WriteError> {
    let table = state
        .schema
        .table_by_id(mutation.table)
        .ok_or_else(|| WriteError::no_table(mutation.table))?;
    Ok(Update {
        table: Arc::clone(table),
        key: mutation.key.clone(),
        token: mutation.token,
        fencing_token,
        operation: Operation::Increment(CounterUpdate(mutation)),
    })
}

fn increments(update: &Update) -> &Mutation {
    match &update.operation {
        Operation::Increment(CounterUpdate(mutation)) => mutation,
        other @ (Operation::Prepare { .. } | Operation::Propose(_) | Operation::Conditional(_)) => {
            unreachable!("{other:?} is no counter update")
        }
    }
}
