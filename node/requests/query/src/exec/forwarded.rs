//! Runs the transactions that other nodes forward to this one, because it leads their only partition.
//!
//! The coordinator authorizes, audits and counts a transaction, and encodes its response. Anything that would be an error or
//! a warning of a guardrail is declined here before the write. The coordinator then runs the transaction itself, and reports it.

use std::rc::{Rc, Weak};
use std::sync::Arc;

use bytes::Bytes;
use cql_mutation::{Mutation, Partitions, ReadResult};
use cql_plan::{BoundTransaction, CodeCache, TransactionKeys};
use futures_util::FutureExt as _;
use node_auth::{GuardrailCheck, GuardrailCounters, Guardrails};
use node_coordinator::{Coordinator, ForwardedRequest, ForwardedResult};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::compilation::compile;
use super::forwarded_message::{ForwardedStatement, ResultWriter};
use super::offload::OffloadQueue;
use super::transaction::lock_set;
use super::write::check_sizes;
use crate::plan_cache::PlanCache;
use crate::statement::StatementKind;
use crate::values::MarkerValues;

/// The forwarded transactions of a shard may hold so many bytes of plans, values, mutations and results.
const MEMORY_BYTES: usize = 16 << 20;

/// What a transaction takes beside those.
const OVERHEAD_BYTES: usize = 4 << 10;

/// Serves one shard.
pub(super) struct ForwardedTransactions {
    /// It holds this.
    coordinator: Weak<Coordinator>,
    plans: Rc<PlanCache>,
    code: CodeCache,
    offload: Rc<OffloadQueue>,
    memory: Arc<Semaphore>,
}

/// A forwarded transaction that lacks only its rows.
struct ForwardedEvaluator {
    bound: BoundTransaction,
    size_limits: [Option<u32>; 5],
    memory: OwnedSemaphorePermit,
}

fn reserve(budget: &Arc<Semaphore>, bytes: usize) -> Option<OwnedSemaphorePermit> {
    let bytes = u32::try_from(bytes).ok()?;
    Arc::clone(budget).try_acquire_many_owned(bytes).ok()
}

fn reserve_more(permit: &mut OwnedSemaphorePermit, bytes: usize) -> Option<()> {
    let more = reserve(permit.semaphore(), bytes)?;
    permit.merge(more);
    Some(())
}

/// Whether a transaction writes the partition of its request, and uses no other.
fn has_only_partition(keys: &TransactionKeys, request: &ForwardedRequest) -> bool {
    let [(table, key)] = keys.writes.as_slice() else {
        return false;
    };
    let mut reads = keys.reads.iter().map(|(_, read)| read);
    keys.lookups.is_empty()
        && table.id == request.table.id
        && table.token(key) == request.token
        && reads.all(|read| {
            read.table == table.id
                && matches!(&read.partitions, Partitions::Keys(read) if read.first() == Some(key))
        })
}

impl ForwardedTransactions {
    pub(super) fn serve(
        coordinator: &Rc<Coordinator>,
        plans: &Rc<PlanCache>,
        code: &CodeCache,
        offload: &Rc<OffloadQueue>,
    ) {
        let service = Rc::new(Self {
            coordinator: Rc::downgrade(coordinator),
            plans: Rc::clone(plans),
            code: code.clone(),
            offload: Rc::clone(offload),
            memory: Arc::new(Semaphore::new(MEMORY_BYTES)),
        });
        let run = move |request: ForwardedRequest| Rc::clone(&service).run(request).boxed_local();
        coordinator.strong().serve_forwarded(run);
    }

    async fn run(self: Rc<Self>, request: ForwardedRequest) -> ForwardedResult {
        let Some(coordinator) = self.coordinator.upgrade() else {
            return Ok(None);
        };
        let Some((evaluator, keys)) = self.bind(&coordinator, &request).await else {
            return Ok(None);
        };
        let evaluate = move |found: Vec<ReadResult>| evaluator.evaluate(&found);
        let running = coordinator.transact_forwarded(&request, lock_set(keys), evaluate);
        let ended = running.await?;
        Ok(ended.map(|(result, _memory)| result))
    }

    async fn bind(
        &self,
        coordinator: &Coordinator,
        request: &ForwardedRequest,
    ) -> Option<(ForwardedEvaluator, TransactionKeys)> {
        let forwarded = ForwardedStatement::decode(&request.statement)?;
        let state = coordinator.state().shared();
        // Another schema could have other masks, functions or columns than those that were authorized.
        if state.schema.version() != forwarded.schema {
            return None;
        }
        let (keyspace, text) = (forwarded.keyspace, forwarded.text);
        let mut memory = reserve(&self.memory, OVERHEAD_BYTES + request.statement.len())?;
        let has_values = !forwarded.values.is_empty();
        let planned = self
            .plans
            .plan_forwarded(&state, keyspace, text, has_values);
        let statement = planned.ok()?;
        reserve_more(&mut memory, statement.bytes)?;
        let kind = match &statement.kind {
            StatementKind::Explain(explain) if explain.analyzes => &explain.explained,
            kind => kind,
        };
        let StatementKind::Transaction(transaction) = kind else {
            return None;
        };
        if statement.unready_code().is_some() {
            let compiling = compile(&statement, &self.code, &state, &self.offload);
            request.lock_deadline.run(compiling).await.ok()?.ok()?;
        }
        // Binding would compile on this shard what has not fitted into the cache.
        if statement.unready_code().is_some() || *transaction.columns.id() != forwarded.columns {
            return None;
        }
        let (values, shows_masks) = (MarkerValues::Named(forwarded.values), forwarded.shows_masks);
        let bound = transaction
            .plan
            .bind(&values, &forwarded.context, &|_| shows_masks);
        let (bound, keys) = bound.ok()?;
        reserve_more(&mut memory, bound.byte_count())?;
        let evaluator = ForwardedEvaluator {
            bound,
            size_limits: forwarded.size_limits,
            memory,
        };
        has_only_partition(&keys, request).then_some((evaluator, keys))
    }
}

impl ForwardedEvaluator {
    /// The result with its memory, and the mutations.
    fn evaluate(
        mut self,
        found: &[ReadResult],
    ) -> Option<((Bytes, OwnedSemaphorePermit), Vec<Mutation>)> {
        let mut writer = ResultWriter::new(found);
        let mutations = self.bound.evaluate(found, &mut writer).ok()?;
        let result = writer.finish(!mutations.is_empty())?;
        let written: usize = mutations.iter().map(Mutation::encoded_len).sum();
        reserve_more(&mut self.memory, result.len() + written)?;
        if !self.draws_no_warning(&mutations) {
            return None;
        }
        Some(((result, self.memory), mutations))
    }

    /// Whether mutations pass the coordinator's guardrails on sizes. It counts a violation when it finds that itself.
    fn draws_no_warning(&self, mutations: &[Mutation]) -> bool {
        if self.size_limits.iter().all(Option::is_none) {
            return true;
        }
        let guardrails = Guardrails {
            large_data: self.size_limits.map(|limit| limit.map(|most| ("", most))),
            ..Guardrails::default()
        };
        let (counters, mut warnings) = (GuardrailCounters::default(), Vec::new());
        let check = GuardrailCheck {
            guardrails: &guardrails,
            counters: &counters,
            warnings: &mut warnings,
        };
        check_sizes(check, mutations.iter()).is_ok() && warnings.is_empty()
    }
}
