//! This node as a replica of strongly consistent tablets, for its own coordinators and for those of other nodes.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::{Bound, RangeInclusive};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cql_mutation::{Partitions, ReadCommand, ReadResult};
use cql_schema::Table;
use cql_types::{Seconds, Token, WriteTime};
use futures_util::future::{LocalBoxFuture, try_join_all};
use node_env::{Deadline, Injections, NodeClock, injected_bug};
use node_replica::messages::read;
use node_replica::messages::response::encode_read;
use node_replica::{
    LocalShards, MessageError, ReadCause, ReadError, ReadMode, ReplicaBehind, Route,
    SCHEMA_TIMEOUT, ShardView, WriteError, serve_traced,
};
use node_rpc::{Handlers, Reply, Request, verb};

use crate::envelope::take_shard;
use crate::handle::{self, Responder, StrongHandle};
use crate::operation::{Operation, Outcome, Refusal, Response};
use crate::request::{self, Header, schema_time};
use crate::standby::needs_admission;
use crate::tablet_time::{
    AHEAD_SECONDS_MAX, ReadTime, agreed_time, is_future, second_of, start_of,
};
use crate::transaction::injection_points;
use crate::transaction::shared::PAUSE_MAX;
use crate::transaction::step::{Step, StepOutcome};

pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// After this time a read that has to commit a time starts over, with a newer state of the cluster.
const ADVANCE_TIMEOUT: Duration = Duration::from_secs(1);

/// Takes the table, the token and the statement of a forwarded transaction, and gives the encoded response.
pub(crate) type ForwardedHandler =
    Box<dyn Fn(Arc<Table>, Token, Bytes, Deadline) -> LocalBoxFuture<'static, Bytes>>;

/// Serves requests on one shard, and passes them on to the shard of their group.
pub(crate) struct StrongService {
    pub(crate) local: Rc<LocalShards>,
    pub(crate) handle: StrongHandle,
    pub(crate) clock: Arc<NodeClock>,
    /// The barrier of all reads of one partition.
    barrier: Arc<Operation>,
    injections: Injections,
    /// Without one, forwarded transactions are declined.
    pub(crate) forwarded: RefCell<Option<ForwardedHandler>>,
}

/// The table, if this node knows of it and its truncations at least what the coordinator does.
fn current_table(state: &ShardView, header: Header) -> Option<Arc<Table>> {
    let (table, route) = (
        state.schema.table_by_id(header.table)?,
        state.route(header.table)?,
    );
    let is_current = schema_time(table) >= header.schema_time
        && route.truncation() >= header.truncation
        && !route.is_newer_than(header.truncation)
        && table.is_strongly_consistent;
    is_current.then(|| Arc::clone(table))
}

/// A range that has all tokens between the bounds, and is not empty.
fn token_range(start: Bound<Token>, end: Bound<Token>) -> RangeInclusive<Token> {
    let first = match start {
        Bound::Unbounded => Token::MIN,
        Bound::Included(token) => token,
        Bound::Excluded(token) => token.next().unwrap_or(token),
    };
    let last = match end {
        Bound::Unbounded => Token::MAX,
        Bound::Included(token) | Bound::Excluded(token) => token,
    };
    first..=last.max(first)
}

/// The barrier of a read of several partitions.
fn barrier_of(table: &Table, command: &ReadCommand) -> Option<Arc<Operation>> {
    let ranges = match &command.partitions {
        Partitions::Keys(keys) if keys.len() == 1 => return None,
        Partitions::Keys(keys) => {
            let tokens = keys.iter().map(|key| table.token(key));
            tokens.map(|token| token..=token).collect()
        }
        Partitions::Range { start, end } => Box::from([token_range(*start, *end)]),
    };
    Some(Arc::new(Operation::ReadBarrier(ranges)))
}

fn time_of(passed: Outcome) -> ReadTime {
    if let Outcome::Readable(time) = passed {
        time
    } else {
        ReadTime::NONE
    }
}

/// The lowest token that a read needs of each of its tablets.
pub(crate) fn lowest_tokens(route: &Route, table: &Table, command: &ReadCommand) -> Vec<Token> {
    match &command.partitions {
        Partitions::Keys(keys) if keys.len() == 1 => {
            Vec::from_iter(keys.iter().map(|key| table.token(key)))
        }
        Partitions::Keys(keys) => {
            let mut lowest = BTreeMap::new();
            for token in keys.iter().map(|key| table.token(key)) {
                let known = lowest
                    .entry(route.tablet(token).last_token)
                    .or_insert(token);
                *known = token.min(*known);
            }
            lowest.into_values().collect()
        }
        Partitions::Range { start, end } => {
            let (first, last) = token_range(*start, *end).into_inner();
            let next = |token: &Token| {
                route
                    .tablet(*token)
                    .last_token
                    .next()
                    .filter(|next| *next <= last)
            };
            std::iter::successors(Some(first), next).collect()
        }
    }
}

impl StrongService {
    /// For the shard of `local`.
    pub(crate) fn new(
        local: Rc<LocalShards>,
        handle: StrongHandle,
        clock: Arc<NodeClock>,
        injections: Injections,
    ) -> Self {
        injections.register(&injection_points::ALL);
        Self {
            local,
            handle,
            clock,
            barrier: Arc::new(Operation::ReadBarrier(Box::default())),
            injections,
            forwarded: RefCell::default(),
        }
    }

    /// Runs an operation on this node's replica of a token.
    pub(crate) async fn run(
        &self,
        table: (&Arc<Table>, WriteTime),
        token: Token,
        operation: &Arc<Operation>,
        deadline: Deadline,
    ) -> Response {
        if let Operation::Transaction(_, step) = &**operation
            && let Some(point) = injection_points::before(step)
            && self.injections.is_enabled(point)
        {
            let passed = Box::pin(deadline.run(self.injections.pass(point))).await;
            passed
                .ok()
                .and_then(Result::ok)
                .ok_or(Refusal::Retry(None))?;
        }
        let shard = self
            .local
            .state()
            .owner(table.0.id, token)
            .ok_or(Refusal::Retry(None))?;
        let share = self.local.shard_client().scheduler.current();
        self.handle
            .call(shard, table, token, operation, share, deadline)
            .await
    }

    /// Queues an operation for this node's replica of a token, or drops it if that would have to wait.
    pub(crate) fn notify(&self, header: Header, token: Token, operation: Operation) {
        let state = self.local.state();
        if let Some(table) = current_table(&state, header)
            && let Some(shard) = state.owner(table.id, token)
        {
            let request = handle::Request {
                table,
                token,
                truncation: header.truncation,
                operation: Arc::new(operation),
                ticket: 0,
                share: None,
                responder: Responder::abandoned(),
            };
            self.handle.pass_on(shard, request);
        }
    }

    /// Reads this node's replicas behind a barrier in each of their groups, and judges expiry by the time of those.
    /// It fails as stale if another replica may succeed.
    pub(crate) async fn read(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        mode: ReadMode,
        deadline: Deadline,
    ) -> Result<ReadResult, ReadError> {
        let mut later: Option<Box<ReadCommand>> = None;
        loop {
            let moves = self.local.state().tablets.moves();
            let time = self.pass_barriers(table, command, deadline).await?;
            let asked = later.as_deref().unwrap_or(command).now;
            if time.latest.seconds() > asked {
                later = Some(Box::new(ReadCommand {
                    now: second_of(time.latest, self.agreed_time(table, command)).max(asked),
                    ..command.clone()
                }));
            }
            let read = later.as_deref().unwrap_or(command);
            let rows = self.local.read_local(table, read, mode, deadline).await;
            // The tablet may have left and come back without its rows.
            if self.local.state().tablets.moves() != moves {
                return Err(ReadError::stale());
            }
            let rows = rows?;
            let expiry = rows.stats.last_expiry;
            if expiry > time.settled.seconds() && !self.is_future(table, read) {
                // A write may come before that time in the log, so the rows are read again.
                Box::pin(self.commit_expiry(table, command, (expiry, time), deadline)).await?;
                continue;
            }
            // The rows may be newer than the barrier, and have a write that has seen one of their cells expired.
            let latest = (self.handle.latest_second()).min(read.now.after(AHEAD_SECONDS_MAX));
            if latest <= read.now || table.cdc_base.is_some() {
                return Ok(rows);
            }
            let next = rows.next_expiry(read.now);
            if latest < next {
                return Ok(rows);
            }
            let time = Box::pin(self.pass_barriers(table, command, deadline)).await?;
            if second_of(time.latest, self.agreed_time(table, command)) < next {
                return Ok(rows);
            }
        }
    }

    /// The time of the cluster, as far as this replica of the first tablet of a read knows it.
    fn agreed_time(&self, table: &Table, command: &ReadCommand) -> Option<WriteTime> {
        self.clock.agreed_time().or_else(|| {
            let state = self.local.state();
            let route = state.route(table.id)?;
            let token = *lowest_tokens(&route, table, command).first()?;
            agreed_time(&self.clock, &state, (table.id, token))
        })
    }

    fn is_future(&self, table: &Table, command: &ReadCommand) -> bool {
        let agreed = self.agreed_time(table, command);
        agreed.is_some_and(|agreed| is_future(command.now, agreed))
    }

    /// Has the tablets of a read commit the time of an expiry that it has seen.
    async fn commit_expiry(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        (expiry, time): (Seconds, ReadTime),
        deadline: Deadline,
    ) -> Result<(), ReadError> {
        // What is missing may be the end of a transaction, and not an entry.
        if expiry <= time.latest.seconds() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let state = self.local.state();
        let is_possible = !deadline.has_passed() && self.agreed_time(table, command).is_some();
        let route = state.route(table.id).filter(|_| is_possible);
        let route = route.ok_or_else(ReadError::stale)?;
        let tokens = lowest_tokens(&route, table, command);
        drop(route);
        self.local
            .note(|| "Committing the time at which cells have expired".to_owned());
        let attempt = Deadline::after(ADVANCE_TIMEOUT).or_earlier(deadline);
        let advance =
            |token| (self.handle).advance_to(&state, (table, token), start_of(expiry), attempt);
        let advanced = try_join_all(tokens.into_iter().map(advance)).await;
        advanced.map(drop).map_err(|error| {
            if matches!(error, WriteError::Stale) {
                return ReadError::stale();
            }
            ReadError::Timeout(ReadCause::Raft(Box::new(error)))
        })
    }

    async fn pass_barriers(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        deadline: Deadline,
    ) -> Result<ReadTime, ReadError> {
        let state = self.local.state();
        let route = state
            .route(table.id)
            .ok_or_else(|| ReadError::no_table(table))?;
        let (tokens, truncation) = (lowest_tokens(&route, table, command), route.truncation());
        let mut barrier = barrier_of(table, command);
        if injected_bug!(state.local.bugs, ReadIgnoresRecords) {
            barrier = Some(Arc::new(Operation::Barrier));
        }
        drop((route, state));
        let barrier = barrier.as_ref().unwrap_or(&self.barrier);
        let pass = |token| self.run((table, truncation), token, barrier, deadline);
        let passed = match tokens[..] {
            [token] => pass(token).await.map(time_of),
            _ => Box::pin(try_join_all(tokens.into_iter().map(pass)))
                .await
                .map(|all| (all.into_iter().map(time_of)).fold(ReadTime::NONE, ReadTime::and)),
        };
        match passed {
            Ok(time) => {
                self.local
                    .note(|| "Passed the Raft read barrier".to_owned());
                // The records of a CDC log end by their age, which feeds check for themselves.
                Ok(table.cdc_base.map_or(time, |_| ReadTime::NONE))
            }
            Err(Refusal::Retry(_) | Refusal::NoRoom(_)) => Err(ReadError::stale()),
            Err(Refusal::Failed(error @ WriteError::Unreachable(_))) => {
                Err(ReadError::Timeout(ReadCause::Raft(Box::new(error))))
            }
            Err(Refusal::Failed(error)) => {
                Err(ReadError::Overloaded(ReadCause::Raft(Box::new(error))))
            }
        }
    }

    async fn await_table(&self, header: Header, deadline: Deadline) -> Option<Arc<Table>> {
        let find = || current_table(&self.local.state(), header);
        if let found @ Some(_) = find() {
            return found;
        }
        let known = self.local.await_state(|_| find().is_some());
        let _timed_out = Box::pin(
            Deadline::after(SCHEMA_TIMEOUT / 8)
                .or_earlier(deadline)
                .run(known),
        )
        .await;
        find()
    }

    /// Carries out a [`Step::Pause`], which needs neither a table nor a replica. Returns `None` for any other operation.
    pub(crate) async fn pause(&self, operation: &Operation) -> Option<Outcome> {
        let Operation::Transaction(id, Step::Pause(tables)) = operation else {
            return None;
        };
        if tables.is_empty() {
            self.handle.transactions().resume(id.0);
            return Some(Outcome::Done);
        }
        self.handle
            .transactions()
            .pause(id.0, Arc::clone(tables), PAUSE_MAX);
        let is_busy = Box::pin(self.handle.has_records(tables)).await;
        Some(if is_busy {
            StepOutcome::Busy.into()
        } else {
            Outcome::Done
        })
    }

    async fn serve_operation(&self, request: Request) -> Response {
        let (header, token, operation) =
            request::decode(&request.body).map_err(|error| Refusal::Failed(error.into()))?;
        drop(request.body);
        if let Some(outcome) = self.pause(&operation).await {
            return Ok(outcome);
        }
        let table = self
            .await_table(header, request.deadline)
            .await
            .ok_or(Refusal::Retry(None))?;
        // Its coordinator fails it once it knows the new standby state. The leader sees only this node's table.
        if table.standby().is_some()
            && self.local.state().standby_fence(table.id) > Some(WriteTime(header.schema_time))
            && needs_admission(&operation)
        {
            return Err(Refusal::Retry(None));
        }
        if operation.is_write()
            && table.is_counter() != matches!(operation, Operation::Increment(_))
        {
            return Err(Refusal::Failed(MessageError::Inconsistent.into()));
        }
        self.run(
            (&table, header.truncation),
            token,
            &Arc::new(operation),
            request.deadline,
        )
        .await
    }

    async fn serve_read(&self, request: Request) -> Result<ReadResult, ReadError> {
        let malformed = |error| ReadError::Failed(ReadCause::Malformed(error));
        let mut body = &request.body[..];
        let header = Header::decode(&mut body).map_err(malformed)?;
        let read::ReadRequest { command, mode, .. } = read::decode(body)?;
        if command.table != header.table {
            return Err(malformed(MessageError::Inconsistent));
        }
        let table = self.await_table(header, request.deadline).await;
        let table = table.ok_or(ReadError::Timeout(ReadCause::Behind(ReplicaBehind::State)))?;
        self.read(&table, &command, mode, request.deadline).await
    }

    /// Adds its verbs to the handlers of this shard.
    pub(crate) fn register_handlers(self: &Rc<Self>, handlers: Handlers) -> Handlers {
        let (operations, reads, handle) = (Rc::clone(self), Rc::clone(self), self.handle.clone());
        let traced = Rc::clone(self);
        handlers
            .with(
                &verb::TABLET_RAFT,
                move |Request { from, mut body, .. }| {
                    let delivered = take_shard(&mut body)
                        .map(|shard| handle.deliver(shard, from.host_id, body));
                    Reply::Now(
                        delivered
                            .map(|()| Bytes::new())
                            .map_err(|error| error.to_string()),
                    )
                },
            )
            .with(&verb::TABLET_OPERATION, move |request| {
                operations.reply_to_operation(request)
            })
            .with(&verb::TABLET_READ, move |request| {
                reads.reply_to_read(request)
            })
            .with(&verb::TABLET_TRACED, move |request| {
                traced.reply_to_traced(request)
            })
    }

    fn reply_to_operation(self: &Rc<Self>, request: Request) -> Reply {
        // The memory of one-way messages is not limited, so their handler must not wait.
        if request::is_one_way(&request.body) {
            let queued = request::decode(&request.body).map(|(header, token, operation)| {
                self.notify(header, token, operation);
                Bytes::new()
            });
            return Reply::Now(queued.map_err(|error| error.to_string()));
        }
        if let Some(forwarded) = request::decode_forwarded(&request.body) {
            return self.reply_to_forwarded(forwarded, request.deadline);
        }
        let service = Rc::clone(self);
        Reply::later(async move {
            let response = service.serve_operation(request).await;
            Ok(request::encode_response(response))
        })
    }

    /// A node that is behind declines at once, so that the coordinator does the waiting.
    fn reply_to_forwarded(
        &self,
        (header, token, statement): (Header, Token, Bytes),
        deadline: Deadline,
    ) -> Reply {
        let table = current_table(&self.local.state(), header);
        let handler = self.forwarded.borrow();
        let Some((handler, table)) = handler.as_ref().zip(table) else {
            return Reply::Now(Ok(request::encode_response(Err(Refusal::Retry(None)))));
        };
        let responding = handler(table, token, statement, deadline);
        Reply::later(async move { Ok(responding.await) })
    }

    fn reply_to_read(self: &Rc<Self>, request: Request) -> Reply {
        let service = Rc::clone(self);
        Reply::later(async move {
            let rows = service.serve_read(request).await;
            Ok(encode_read(rows, ReadResult::encode))
        })
    }

    fn reply_to_traced(self: &Rc<Self>, request: Request) -> Reply {
        let service = Rc::clone(self);
        Reply::later(async move {
            let dispatch = |number: u16, request: Request| {
                if number == verb::TABLET_OPERATION.number {
                    return Some(service.reply_to_operation(request));
                }
                (number == verb::TABLET_READ.number).then(|| service.reply_to_read(request))
            };
            serve_traced(&service.local, request, dispatch).await
        })
    }
}
