//! Runs a transaction, and runs it again as long as it has certainly had no effect.

pub(crate) mod attempt_bytes;
pub(crate) mod drain;
pub(crate) mod lock_set;
mod record_sizes;
pub(crate) mod recoveries;
mod requests;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{ConditionalUpdate, Mutation, ReadCommand, ReadResult};
use cql_schema::Table;
use cql_types::{Seconds, WriteTime, length_u32};
use futures_util::future::join_all;
use node_cluster::ClusterFeature;
use node_env::Deadline;
use node_replica::{RequestContext, WriteCause, WriteError};
use node_transactions::{
    Attempt, Decision, Grant, Locked, Mode, Partition, TransactionId, commit, finish, lock_all,
};
use tokio::sync::oneshot;

use crate::client::StrongClient;
use crate::coordinator::attempt_bytes::AttemptBytes;
use crate::coordinator::lock_set::{LockSet, Use, reads_of, short_read};
use crate::coordinator::requests::{Access, Requests, Resolver, reads_too_large};
use crate::operation::{Evaluation, Operation, Outcome};
use crate::tablet_time::{hides_cells, second_of};
use crate::transaction::limits::TransactionLimits;
use crate::transaction::step::{READS_MAX, bytes_of};

/// A commit does not begin with less time left, or with less than an eighth of a shorter timeout,
/// because its outcome would be unknown.
pub(crate) const COMMIT_TIME_MIN: Duration = Duration::from_millis(50);

/// A transaction that finds no room for its records is tried again so often, within half a second.
const OVERLOAD_RETRIES_MAX: u32 = 12;

/// So many partitions that are locked already are read at a time. Each may return all that a transaction may read.
const READS_IN_FLIGHT_MAX: usize = 8;

/// An attempt ends if its cells are still expiring after so many repetitions of its reads.
const REREADS_MAX: usize = 3;

/// Why an attempt of a transaction has no result.
#[derive(Debug)]
pub enum Interrupted {
    /// It has had no effect, and another attempt may succeed.
    Retry,
    /// The error says whether it may have been applied.
    Failed(WriteError),
}

/// One attempt of a transaction. Dropping it releases its locks.
pub struct Transaction {
    requests: Requests,
    held: Vec<(Partition, Grant)>,
    read_bytes: usize,
}

fn check_limit(count: usize, max: usize, unit: &'static str) -> Result<(), Interrupted> {
    if count <= max {
        return Ok(());
    }
    Err(too_large(max, unit))
}

fn too_large(max: usize, unit: &'static str) -> Interrupted {
    let cause = WriteCause::TransactionTooLarge(length_u32(max), unit);
    Interrupted::Failed(WriteError::Rejected(cause))
}

fn check_read_bytes(bytes: usize, limits: TransactionLimits) -> Result<(), Interrupted> {
    if bytes > limits.read_bytes() {
        return Err(Interrupted::Failed(reads_too_large(limits)));
    }
    Ok(())
}

/// Whether a read must be repeated, because cells that have decided it may have expired by `now`.
fn is_stale(read: &ReadCommand, rows: &ReadResult, now: Seconds, is_first: bool) -> bool {
    // Only its leader knows when such cells expire, and it checks them against the time of its own tablet.
    let is_unknown = is_first && hides_cells(read);
    read.now < now && (is_unknown || rows.next_expiry(Seconds::MIN) <= now)
}

impl Transaction {
    /// The random half of the ID of this attempt.
    #[must_use]
    pub fn random_bits(&self) -> u64 {
        cql_types::Uuid::from_u128(self.requests.resolver.id.0)
            .as_u64_pair()
            .1
    }

    fn begin(client: &Rc<StrongClient>, context: RequestContext, timeout: Duration) -> Self {
        let resolver = Resolver {
            client: Rc::clone(client),
            id: TransactionId::new(client.newest_change_time(), client.random()),
        };
        client.note(|| format!("Beginning transaction {}", resolver.id));
        AttemptBytes::update(|_| 0);
        Self {
            requests: Requests {
                resolver,
                context,
                timeout,
                limits: TransactionLimits::Ordinary,
                queue_max: None,
                confirms: false,
                is_forwarded: false,
                accesses: Vec::new(),
                bytes_left: Cell::new(TransactionLimits::Ordinary.read_bytes()),
                time: Cell::new(WriteTime::MIN),
                error: RefCell::default(),
            },
            held: Vec::new(),
            read_bytes: 0,
        }
    }

    /// Replaces the ordinary limits, before the first lock.
    pub fn set_limits(&mut self, limits: TransactionLimits) {
        self.requests.limits = limits;
        self.requests.bytes_left.set(limits.read_bytes());
    }

    /// Why an attempt that has had no effect has ended.
    fn interruption(&self) -> Interrupted {
        let error = self.requests.error.take();
        let error = error.filter(|error| !error.may_be_applied());
        error.map_or(Interrupted::Retry, Interrupted::Failed)
    }

    /// The highest second among the tablets that it has locked.
    #[must_use]
    pub fn second(&self) -> Seconds {
        let clock = self.requests.resolver.client.clock();
        let agreed = clock.agreed_time().unwrap_or_else(|| clock.newest_time());
        second_of(self.requests.time.get(), Some(agreed))
    }

    /// Locks partitions, and returns the result of each read. Those that are locked already are only read.
    /// No result has a cell that has expired by [its second](Self::second).
    ///
    /// Every transaction must lock in the same order: all its partitions of base tables in one call,
    /// and all those of views in a later one.
    ///
    /// # Errors
    /// The attempt must end with the error.
    ///
    /// # Cancel safety
    /// Safe; the locks end with the request's timeout.
    pub async fn lock(&mut self, locks: &LockSet) -> Result<Vec<ReadResult>, Interrupted> {
        self.lock_with_expired(locks, locks.reads.len()).await
    }

    /// As [`Self::lock`], for an attempt that locks nothing else unless it writes. If it only reads one partition,
    /// the leader confirms the rows in the same round trip, and nothing is left to commit.
    ///
    /// # Errors
    /// The attempt must end with the error.
    ///
    /// # Cancel safety
    /// Safe; the locks end with the request's timeout.
    pub async fn lock_or_confirm(
        &mut self,
        locks: &LockSet,
    ) -> Result<Vec<ReadResult>, Interrupted> {
        let client = &self.requests.resolver.client;
        if self.held.is_empty()
            && locks.only_reads_one_partition()
            && client.state().feature_enabled(ClusterFeature::DataFormat6)
            && let Some(results) = Box::pin(self.read_confirmed(locks)).await?
        {
            return Ok(results);
        }
        self.lock(locks).await
    }

    /// Reads partitions out of the order of locks. It keeps none, so the rows may have changed when it returns.
    ///
    /// # Errors
    /// The attempt must end with the error.
    ///
    /// # Panics
    /// If the attempt holds a lock, with which it could wait in a cycle.
    ///
    /// # Cancel safety
    /// Safe; the locks end with the request's timeout.
    pub async fn peek(&self, locks: &LockSet) -> Result<Vec<ReadResult>, Interrupted> {
        assert!(self.held.is_empty(), "a transaction peeks under a lock");
        // It has another ID, so that a late release cannot be taken for that of a later lock.
        let Requests {
            resolver,
            context,
            timeout,
            ..
        } = &self.requests;
        let mut reader = Self::begin(&resolver.client, *context, *timeout);
        reader.lock_or_confirm(locks).await
    }

    /// Returns `None` if cells have just expired, because only the holder of a lock can read again.
    async fn read_confirmed(
        &mut self,
        locks: &LockSet,
    ) -> Result<Option<Vec<ReadResult>>, Interrupted> {
        self.requests.confirms = true;
        let results = self.lock_and_read(locks).await;
        // The leader has released the lock.
        self.held.clear();
        self.requests.accesses.clear();
        (self.requests.bytes_left).set(self.requests.limits.read_bytes());
        (self.requests.confirms, self.read_bytes) = (false, 0);
        let (results, now) = (results?, self.second());
        let mut reads = locks.reads.iter().zip(&results);
        let has_expired = reads.any(|((_, read), rows)| is_stale(read, rows, now, true));
        Ok((!has_expired).then_some(results))
    }

    /// As [`Self::lock`], but the reads behind the first `current` ones keep their second, however early it is.
    /// Views need the cells that have just expired, because their own tablets may still show them.
    ///
    /// # Errors
    /// The attempt must end with the error.
    ///
    /// # Cancel safety
    /// Safe; the locks end with the request's timeout.
    pub async fn lock_with_expired(
        &mut self,
        locks: &LockSet,
        current: usize,
    ) -> Result<Vec<ReadResult>, Interrupted> {
        let mut results = self.lock_and_read(locks).await?;
        for round in 0..REREADS_MAX {
            let (now, mut stale) = (self.second(), Vec::new());
            let mut again = LockSet {
                queue_max: locks.queue_max,
                ..LockSet::default()
            };
            for ((table, read), rows) in locks.reads.iter().zip(&mut results).take(current) {
                if is_stale(read, rows, now, round == 0) {
                    self.read_bytes -= rows.byte_count();
                    let later = ReadCommand {
                        now,
                        ..read.clone()
                    };
                    again.reads.push((Arc::clone(table), later));
                    stale.push(rows);
                }
            }
            if stale.is_empty() {
                return Ok(results);
            }
            let found = Box::pin(self.lock_and_read(&again)).await?;
            for (old, new) in stale.into_iter().zip(found) {
                *old = new;
            }
        }
        Err(Interrupted::Retry)
    }

    async fn lock_and_read(&mut self, locks: &LockSet) -> Result<Vec<ReadResult>, Interrupted> {
        self.requests.queue_max = locks.queue_max;
        let uses = locks.by_partition();
        let new = self.add_accesses(&uses)?;
        let found = self.read_held(&uses).await?;
        let locked = lock_all(&self.requests, &new).await;
        let (held, rows) = locked.ok_or_else(|| self.interruption())?;
        if self.held.is_empty() {
            self.held = held;
        } else {
            self.held.extend(held);
        }
        let mut results = Vec::from_iter(locks.reads.iter().map(|_| ReadResult::default()));
        for (partition, rows) in found.into_iter().chain(new.into_iter().zip(rows)) {
            self.read_bytes += bytes_of(&rows);
            let reads = reads_of(&uses, partition);
            assert_eq!(rows.len(), reads.len(), "a read has no result");
            for ((position, _), rows) in reads.zip(rows) {
                if let Some(result) = results.get_mut(position) {
                    *result = rows;
                }
            }
        }
        check_read_bytes(self.read_bytes, self.requests.limits)?;
        let client = &self.requests.resolver.client;
        client.note(|| format!("Partitions locked and read: {}", self.held.len()));
        Ok(results)
    }

    /// Notes the next reads of each partition, and returns those partitions that are not locked yet.
    fn add_accesses(&mut self, uses: &[Use<'_>]) -> Result<Vec<Partition>, Interrupted> {
        let (accesses, mut new) = (&mut self.requests.accesses, Vec::new());
        let by_partition = uses.chunk_by(|a, b| a.partition == b.partition);
        for &Use {
            partition,
            table,
            read,
        } in by_partition.filter_map(<[_]>::first)
        {
            let reads = reads_of(uses, partition);
            check_limit(reads.len(), READS_MAX, "reads in one partition")?;
            let (table, reads) = (
                Arc::clone(table),
                reads.map(|(_, one)| short_read(one)).collect(),
            );
            let position = accesses.partition_point(|one| one.partition < partition);
            if let Some(access) = accesses
                .get_mut(position)
                .filter(|one| one.partition == partition)
            {
                // These reads may be of a newer version of the table.
                (access.table, access.reads) = (table, reads);
            } else {
                let mode = read.map_or(Mode::Exclusive, |_| Mode::Shared);
                accesses.insert(
                    position,
                    Access {
                        partition,
                        table,
                        mode,
                        reads,
                    },
                );
                check_limit(
                    accesses.len(),
                    self.requests.limits.partitions(),
                    "partitions",
                )?;
                new.push(partition);
            }
        }
        Ok(new)
    }

    async fn read_held(
        &self,
        uses: &[Use<'_>],
    ) -> Result<Vec<(Partition, Vec<ReadResult>)>, Interrupted> {
        let has_reads = |partition: &Partition| reads_of(uses, *partition).len() > 0;
        let read = async |&(partition, grant): &(Partition, Grant)| match self
            .requests
            .read(partition, grant.ticket)
            .await
        {
            Locked::Granted(_, rows) => Ok((partition, rows)),
            Locked::Busy | Locked::Failed => Err(self.interruption()),
        };
        let held = Vec::from_iter(self.held.iter().filter(|(one, _)| has_reads(one)));
        let (mut found, mut bytes) = (Vec::new(), self.read_bytes);
        for some in held.chunks(READS_IN_FLIGHT_MAX) {
            for result in join_all(some.iter().map(|lock| read(lock))).await {
                let (_, rows) = found.push_mut(result?);
                bytes += bytes_of(rows);
            }
            check_read_bytes(bytes, self.requests.limits)?;
        }
        Ok(found)
    }

    /// The write for each lock.
    fn divide(&self, mutations: Vec<Mutation>) -> Vec<Option<Vec<Mutation>>> {
        let requests = &self.requests;
        let mut writes = vec![None; requests.accesses.len()];
        for mutation in mutations {
            let (table, token) = (mutation.table, mutation.token);
            let partition = Partition { table, token };
            let found = (requests.position(partition))
                .and_then(|at| requests.accesses.get(at).zip(writes.get_mut(at)));
            let Some((access, write)) = found else {
                unreachable!("{partition:?} is not locked")
            };
            assert_eq!(access.mode, Mode::Exclusive, "{partition:?} is only read");
            write
                .get_or_insert_with(|| Vec::with_capacity(1))
                .push(mutation);
        }
        // The accesses are sorted, but the locks of views follow those of base tables.
        let locked = self.held.iter().map(|(partition, _)| *partition);
        if locked.clone().eq(requests.partitions()) {
            return writes;
        }
        Vec::from_iter(locked.map(|one| writes.get_mut(requests.position(one)?)?.take()))
    }

    /// With one replica, clients are used to reading their writes at ONE.
    fn has_sole_replica(&self) -> bool {
        let state = self.requests.resolver.client.state();
        self.requests.partitions().any(|one| {
            let route = state.route(one.table);
            route.is_some_and(|route| route.tablet(one.token).replicas.len() == 1)
        })
    }

    async fn commit(
        &mut self,
        mutations: Vec<Mutation>,
        awaits_apply: bool,
    ) -> Result<(), Interrupted> {
        let bytes = mutations.iter().map(Mutation::encoded_len).sum();
        let limits = self.requests.limits;
        check_limit(bytes, limits.write_bytes(), "bytes of writes")?;
        AttemptBytes::update(|sum| sum + bytes);
        let (writes, mut held) = (self.divide(mutations), std::mem::take(&mut self.held));
        let archive_time = held
            .iter()
            .fold(0, |latest, (_, grant)| grant.archive_time.max(latest));
        for (_, grant) in &mut held {
            grant.archive_time = archive_time;
        }
        let client = &self.requests.resolver.client;
        // A follower would try again for ever, unless it is told to divide its batch.
        let exceeded = match limits {
            TransactionLimits::Ordinary => None,
            TransactionLimits::Follower => record_sizes::exceeded_by(client, &held, &writes),
        };
        match commit(&self.requests, held, writes).await {
            Attempt::Read => client.note(|| "Confirmed the reads of the transaction".to_owned()),
            Attempt::Written => client.note(|| "Committed the transaction in one phase".to_owned()),
            Attempt::Committed(time) => {
                client.note(|| format!("Prepared all partitions; the commit time is {}", time.0));
                let resolved = self.finish(Decision::Commit(time));
                if awaits_apply || self.has_sole_replica() {
                    // It is committed even if this times out.
                    drop(self.requests.context.deadline.run(resolved).await);
                }
            }
            Attempt::Failed => return Err(self.interruption()),
            Attempt::Aborted => {
                drop(self.finish(Decision::Abort));
                return Err(match (self.interruption(), exceeded) {
                    (
                        Interrupted::Failed(WriteError::Overloaded(
                            WriteCause::TooManyTransactions,
                        )),
                        Some(max),
                    ) => too_large(max, "bytes in one tablet"),
                    (other, _) => other,
                });
            }
            Attempt::Unknown => {
                let error = self
                    .requests
                    .error
                    .take()
                    .filter(WriteError::may_be_applied);
                let error = error.unwrap_or(WriteError::Unknown(WriteCause::NotCommitted));
                return Err(Interrupted::Failed(error));
            }
        }
        Ok(())
    }

    /// Carries a decision out in the background. The receiver closes when the leaders have responded.
    fn finish(&self, decision: Decision) -> oneshot::Receiver<()> {
        let (resolver, (sender, resolved)) = (self.requests.resolver.clone(), oneshot::channel());
        let partitions = Vec::from_iter(self.requests.partitions());
        let work = async move { finish(&resolver, &partitions, decision, || drop(sender)).await };
        (self.requests.resolver.client).spawn("end of a transaction", work);
        resolved
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        for (partition, grant) in &self.held {
            self.requests.resolver.release(*partition, grant.ticket);
        }
    }
}

impl StrongClient {
    /// Has the leader of a partition evaluate an update that [is a transaction](ConditionalUpdate::is_transaction).
    /// Without a result it has had no effect, and must [run with locks](Self::transact), which also finds the error that it may have.
    ///
    /// # Cancel safety
    /// It may have been applied.
    pub async fn transact_on_leader(
        &self,
        table: &Arc<Table>,
        update: Arc<ConditionalUpdate>,
        context: RequestContext,
    ) -> Option<Result<Evaluation, WriteError>> {
        if context.deadline.remaining() < COMMIT_TIME_MIN {
            return None;
        }
        let target = (table, self.state().last_truncation([table.id]));
        let token = table.token(&update.key);
        let operation = Arc::new(Operation::Conditional(update));
        let response = self.submit_until(target, token, &operation, context).await;
        let counters = self.handle().counters();
        // As with locks, it counts as a write only if it may have written.
        let result = match response {
            Ok(Outcome::Evaluated(evaluation)) => {
                counters.writes.add(u64::from(evaluation.is_applied));
                Ok(evaluation)
            }
            Ok(Outcome::Conditional(Err(_))) => return None,
            Ok(other) => unreachable!("a conditional update got {other:?}"),
            Err(error) if error.may_be_applied() => {
                counters.writes.add(1);
                counters.writes_unknown.add(1);
                counters.transactions_unknown.add(1);
                Err(error)
            }
            Err(WriteError::Unreachable(WriteCause::AffectsViews)) => return None,
            // A request for the lock would fail in the same way, and may have no time left.
            Err(error @ (WriteError::Unreachable(_) | WriteError::Unavailable(_))) => {
                counters.transactions_failed.add(1);
                Err(error)
            }
            Err(_) => return None,
        };
        counters.transactions.add(1);
        self.note(|| "The transaction has ended without taking a lock".to_owned());
        Some(result)
    }

    /// Makes one attempt of a transaction that another node has [forwarded](Self::forward) and will count. `body` is as for
    /// [`Self::transact`], but its locks last only until `lock_deadline`. Without a result it has had no effect.
    ///
    /// # Errors
    /// It may have been applied.
    ///
    /// # Cancel safety
    /// It may have been applied.
    pub async fn transact_once<T>(
        self: &Rc<Self>,
        context: RequestContext,
        lock_deadline: Deadline,
        body: impl AsyncFnOnce(&mut Transaction) -> Result<(T, Vec<Mutation>), Interrupted>,
    ) -> Result<Option<T>, WriteError> {
        let locking = RequestContext {
            deadline: lock_deadline,
            ..context
        };
        let mut transaction = Transaction::begin(self, locking, lock_deadline.remaining());
        transaction.requests.is_forwarded = true;
        let Ok((result, mutations)) = body(&mut transaction).await else {
            return Ok(None);
        };
        transaction.requests.context = context;
        let committed = transaction.commit(mutations, false).await;
        match committed {
            Ok(()) => Ok(Some(result)),
            Err(Interrupted::Failed(error)) if error.may_be_applied() => Err(error),
            Err(Interrupted::Failed(_) | Interrupted::Retry) => Ok(None),
        }
    }

    /// Runs a transaction. `body` locks and reads, and returns the result and the mutations, whose
    /// write times count from [`ConditionalUpdate::UNASSIGNED`]. It runs again for each attempt.
    ///
    /// The rows may come from a deposed leader, so an error that follows from them must be a result
    /// without mutations. With `awaits_apply`, this also waits until the leaders have applied the writes.
    ///
    /// # Errors
    /// [`WriteError`] says whether it may have been applied.
    ///
    /// # Panics
    /// If a mutation is of a partition that is not locked for writing.
    ///
    /// # Cancel safety
    /// It may have been applied.
    pub async fn transact<T>(
        self: &Rc<Self>,
        context: RequestContext,
        awaits_apply: bool,
        mut body: impl AsyncFnMut(&mut Transaction) -> Result<(T, Vec<Mutation>), Interrupted>,
    ) -> Result<T, WriteError> {
        if !self.state().feature_enabled(ClusterFeature::Transactions) {
            return Err(WriteError::Rejected(WriteCause::TransactionsDisabled));
        }
        let (counters, deadline, mut retries) = (self.handle().counters(), context.deadline, 0);
        let timeout = deadline.remaining();
        let commit_time = COMMIT_TIME_MIN.min(timeout / 8);
        counters.transactions.add(1);
        let error = loop {
            let mut transaction = Transaction::begin(self, context, timeout);
            let result = match body(&mut transaction).await {
                Ok(_) if deadline.remaining() < commit_time => {
                    break WriteError::Unreachable(WriteCause::LockTimeout);
                }
                Ok((result, mutations)) => {
                    let committed = transaction.commit(mutations, awaits_apply).await;
                    committed.map(|()| result)
                }
                Err(interrupted) => Err(interrupted),
            };
            let has_fallback = transaction.requests.queue_max.is_some();
            drop(transaction);
            match result {
                Ok(result) => return Ok(result),
                // The batchlog takes over and needs the remaining time, so this is no failure.
                Err(Interrupted::Failed(error @ WriteError::Overloaded(_)))
                    if has_fallback && !error.is_full_disk() =>
                {
                    counters.transaction_retries.add(1);
                    return Err(error);
                }
                // Records last only milliseconds, so a burst of large transactions soon has room.
                Err(Interrupted::Failed(WriteError::Overloaded(
                    WriteCause::TooManyTransactions,
                ))) if retries < OVERLOAD_RETRIES_MAX && self.back_off(retries, deadline).await => {
                    retries += 1;
                }
                Err(Interrupted::Failed(error)) => break error,
                Err(Interrupted::Retry) if self.back_off(retries, deadline).await => retries += 1,
                Err(Interrupted::Retry) => {
                    break WriteError::Unreachable(WriteCause::TransactionRefused);
                }
            }
            counters.transaction_retries.add(1);
        };
        if error.may_be_applied() {
            counters.transactions_unknown.add(1);
        } else {
            counters.transactions_failed.add(1);
        }
        Err(error)
    }
}
