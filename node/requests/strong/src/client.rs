//! Finds the replica for a request, and tries again as long as nothing was done.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cql_mutation::{ReadCommand, ReadResult};
use cql_schema::Table;
use cql_types::{Consistency, HostId, TableId, Token, Uuid, WriteTime, length_u32};
use futures_util::{TryStreamExt as _, stream};
use node_cluster::{ClusterFeature, Tablet};
use node_env::scheduler::{Scheduler, Share};
use node_env::{
    Backoff, Deadline, Injections, NodeClock, Reader, Rng as _, SeededRng, TaskGroup, injected_bug,
};
use node_replica::messages::level;
use node_replica::messages::read;
use node_replica::messages::response::decode_read;
use node_replica::messages::traced;
use node_replica::{
    LocalShards, ReadCause, ReadError, ReadMode, RequestContext, ShardView, Trace, TracedCall,
    Unavailable, WriteCause, WriteError,
};
use node_rpc::{CallError, Handlers, Peer, Peers, RemoteError, Verb, verb};

use crate::envelope::peer;
use crate::handle::StrongHandle;
use crate::operation::{Operation, Outcome, Refusal, Response};
use crate::request::{self, Header};
use crate::service::{ForwardedHandler, POLL_INTERVAL, StrongService, lowest_tokens};
use crate::standby::needs_admission;

/// The pause between the attempts of a request.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(2), PAUSE_MAX);
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// So many leaders are remembered; then all are forgotten.
const LEADERS_MAX: usize = 16_384;

/// How long a replica has for a read before another one is asked, if the read has more time than that.
const READ_ATTEMPT_MIN: Duration = Duration::from_secs(1);

/// So many replicas catch up at a time, each within this time.
const CATCH_UPS_MAX: usize = 64;
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(20);

/// The cause of a timeout after [`Refusal::NoRoom`].
const NO_ROOM: &str = "its Raft leader has no memory for the rows of the response, because those of other requests are waiting for a quorum; try again later, read fewer or smaller columns, or give the nodes more `memory`";

/// One shard's client of all groups of the cluster.
pub struct StrongClient {
    service: Rc<StrongService>,
    peers: Rc<Peers>,
    down: RefCell<Reader<BTreeSet<HostId>>>,
    /// By group, where that is not the preferred one.
    leaders: RefCell<BTreeMap<Uuid, HostId>>,
    /// Draws the jitter of the pauses, and the IDs of transactions.
    rng: RefCell<SeededRng>,
    /// The steps of transactions that no client waits for.
    tasks: TaskGroup,
    /// The time of the newest change of group 0 in this state.
    change_time: RefCell<(Weak<ShardView>, WriteTime)>,
}

/// The attempts of one request.
struct Attempts<'c> {
    count: usize,
    /// The leader that the last replica has named.
    hint: Option<HostId>,
    /// The last replica that was asked without a hint.
    unhinted: Option<HostId>,
    /// Whether the last response of the leader was [`Refusal::NoRoom`].
    lacks_room: bool,
    pauses: u32,
    rng: &'c RefCell<SeededRng>,
}

impl<'c> Attempts<'c> {
    const fn new(rng: &'c RefCell<SeededRng>) -> Self {
        Self {
            count: 0,
            hint: None,
            unhinted: None,
            lacks_room: false,
            pauses: 0,
            rng,
        }
    }

    /// Pauses, unless this is the first attempt to follow a hint; returns whether there is time for another.
    async fn next(&mut self, host: HostId, hint: Option<HostId>, deadline: Deadline) -> bool {
        if self.hint.is_none() {
            self.unhinted = Some(host);
        }
        // Every other attempt goes by no hint, so that two replicas that name each other cannot hide the third.
        self.hint = hint.filter(|_| self.hint.is_none());
        self.count += 1;
        let is_redirect = self.hint.is_some_and(|hint| hint != host);
        // One that is sent at the last moment would end as unknown, where nothing has happened.
        if deadline.remaining() <= BACKOFF.without_jitter(self.pauses) + PAUSE_MAX {
            return false;
        }
        if !is_redirect || self.count > 2 {
            let pause = BACKOFF.with_jitter(self.pauses, &mut self.rng.borrow_mut());
            self.pauses = self.pauses.saturating_add(1);
            tokio::time::sleep(pause).await;
        }
        true
    }
}

fn call_error(host: HostId, operation: &Operation, error: CallError) -> Refusal {
    let kind = match &error {
        CallError::TooLarge(_) => WriteError::TooLarge,
        error if operation.is_write() && error.may_have_executed() => WriteError::Unknown,
        _ => return Refusal::Retry(None),
    };
    Refusal::Failed(kind(WriteCause::Call(host, Box::new(error))))
}

/// What a call passes on of the client's request that it serves.
#[derive(Default)]
pub(crate) struct Caller {
    /// Gets the steps of the replica.
    trace: Option<Trace>,
    /// The service level in which the replica works.
    share: Option<Arc<Share>>,
}

async fn call_peer(
    peers: &Peers,
    peer: Peer,
    verb: &'static Verb,
    body: &[u8],
    Caller { trace, share }: Caller,
    deadline: Deadline,
) -> Result<Bytes, CallError> {
    let with_level = |verb: &Verb, body: &[u8]| level::encode(share.as_deref()?, verb, body);
    let Some(trace) = trace else {
        let named = with_level(verb, body);
        let body = named.as_deref().unwrap_or(body);
        return peers.call(peer, verb, body, deadline).await;
    };
    let call = TracedCall::begin(trace, peer, verb, body.len());
    let wrapped = traced::encode(verb, body);
    let wrapped = with_level(&verb::TABLET_TRACED, &wrapped).unwrap_or(wrapped);
    let response = peers.call(peer, &verb::TABLET_TRACED, &wrapped, deadline);
    call.finish(response.await)
}

pub(crate) async fn call(
    peers: &Peers,
    peer: Option<Peer>,
    host: HostId,
    (header, token): (Header, Token),
    operation: &Operation,
    caller: Caller,
    deadline: Deadline,
) -> Response {
    let (peer, body) = (
        peer.ok_or(Refusal::Retry(None))?,
        request::encode(header, token, operation),
    );
    let response = call_peer(
        peers,
        peer,
        &verb::TABLET_OPERATION,
        &body,
        caller,
        deadline,
    )
    .await;
    request::decode_response(
        &response.map_err(|error| call_error(host, operation, error))?,
        operation,
    )
}

impl StrongClient {
    /// For the shard of `local`.
    #[must_use]
    pub fn new(
        local: Rc<LocalShards>,
        handle: StrongHandle,
        clock: Arc<NodeClock>,
        peers: Rc<Peers>,
        down: Reader<BTreeSet<HostId>>,
        rng: SeededRng,
        injections: Injections,
    ) -> Self {
        let service = Rc::new(StrongService::new(local, handle, clock, injections));
        Self {
            service,
            peers,
            down: RefCell::new(down),
            leaders: RefCell::default(),
            rng: RefCell::new(rng),
            tasks: TaskGroup::new("transactions"),
            change_time: RefCell::new((Weak::new(), WriteTime::MIN)),
        }
    }

    /// The groups of this node.
    #[must_use]
    pub fn handle(&self) -> &StrongHandle {
        &self.service.handle
    }

    /// Adds the verbs of its service to the handlers of this shard.
    #[must_use]
    pub fn register_handlers(&self, handlers: Handlers) -> Handlers {
        self.service.register_handlers(handlers)
    }

    pub(crate) fn state(&self) -> Rc<ShardView> {
        self.service.local.state()
    }

    /// The most bytes of a commit log frame of this node.
    pub(crate) fn frame_bytes_max(&self) -> usize {
        self.service.local.batch_max()
    }

    pub(crate) fn clock(&self) -> &NodeClock {
        &self.service.clock
    }

    /// Every transaction asks for this, so it is read from the system tables only once for each state.
    pub(crate) fn newest_change_time(&self) -> WriteTime {
        let (state, mut cached) = (self.state(), self.change_time.borrow_mut());
        if cached.0.as_ptr() != Rc::as_ptr(&state) {
            *cached = (Rc::downgrade(&state), state.newest_change_time());
        }
        cached.1
    }

    /// Adds a step to the trace of the current request.
    pub(crate) fn note(&self, activity: impl FnOnce() -> String) {
        self.service.local.note(activity);
    }

    pub(crate) fn random(&self) -> u64 {
        self.rng.borrow_mut().next_u64()
    }

    /// Runs work that no client waits for. It must have a deadline.
    pub(crate) fn spawn(&self, name: &'static str, work: impl Future<Output = ()> + 'static) {
        // Only a shard that stops rejects it, and then it is as after a crash.
        let _is_running = self.tasks.spawn(name, work);
    }

    /// Pauses after so many retries, and returns whether there is time for another.
    pub(crate) async fn back_off(&self, retries: u32, deadline: Deadline) -> bool {
        let pause = BACKOFF.with_jitter(retries, &mut self.rng.borrow_mut());
        let has_time = deadline.remaining() > pause + 2 * PAUSE_MAX;
        if has_time {
            tokio::time::sleep(pause).await;
        }
        has_time
    }

    pub(crate) fn scheduler(&self) -> &Rc<Scheduler> {
        &self.service.local.shard_client().scheduler
    }

    /// The trace and the service level of the current request, as far as other nodes understand them.
    fn caller(&self) -> Caller {
        let local = &self.service.local;
        let trace = local.tracer().current();
        Caller {
            trace: trace.filter(|_| local.state().feature_enabled(ClusterFeature::TabletTraces)),
            share: local.level_for_peers(),
        }
    }

    /// Sends an encoded operation, with the trace and the service level of the current request.
    pub(crate) async fn call_operation(
        &self,
        peer: Peer,
        body: &[u8],
        deadline: Deadline,
    ) -> Result<Bytes, CallError> {
        let (verb, caller) = (&verb::TABLET_OPERATION, self.caller());
        call_peer(&self.peers, peer, verb, body, caller, deadline).await
    }

    pub(crate) fn set_forwarded_handler(&self, handler: ForwardedHandler) {
        self.service.forwarded.replace(Some(handler));
    }

    fn is_up(&self, state: &ShardView, host: HostId) -> bool {
        state.topology.is_up(host, self.down.borrow_mut().load())
    }

    pub(crate) fn live_nodes(&self) -> Vec<HostId> {
        let state = self.state();
        let hosts = state.topology.present().map(|(host, _)| host);
        hosts.filter(|host| self.is_up(&state, *host)).collect()
    }

    /// Sends a pause of transactions to a node, which may be this one.
    pub(crate) async fn call_node(
        &self,
        host: HostId,
        table: &Table,
        pause: &Operation,
        deadline: Deadline,
    ) -> Response {
        if host == self.state().local.host_id {
            let outcome = deadline.run(self.service.pause(pause)).await;
            return outcome.ok().flatten().ok_or(Refusal::Retry(None));
        }
        let (peer, header) = (
            peer(&self.state(), host),
            Header::new(table, WriteTime::MIN),
        );
        call(
            &self.peers,
            peer,
            host,
            (header, Token::MIN),
            pause,
            Caller::default(),
            deadline,
        )
        .await
    }

    /// Refuses at once what has no majority.
    fn check_majority(
        &self,
        state: &ShardView,
        tablet: &Tablet,
        level: Consistency,
    ) -> Result<(), Unavailable> {
        let voters = tablet.replica_sets().write;
        let (required, alive) = (
            voters.len() / 2 + 1,
            voters
                .iter()
                .filter(|one| self.is_up(state, one.host))
                .count(),
        );
        if alive >= required {
            return Ok(());
        }
        Err(Unavailable {
            level,
            required: length_u32(required),
            alive: length_u32(alive),
            missing_replicas: None,
        })
    }

    /// Waits until the clock of this node has been compared with another. A request has taken its times from it.
    /// If the others turn out to be down, the error says that and does not blame the clock.
    async fn await_clock(
        &self,
        (table, token): (TableId, Token),
        level: Consistency,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let check_majority = || {
            let state = self.state();
            state.route(table).map_or(Ok(()), |route| {
                self.check_majority(&state, route.tablet(token), level)
            })
        };
        while !self.clock().is_compared() && deadline.remaining() > 2 * POLL_INTERVAL {
            check_majority().map_err(WriteError::Unavailable)?;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let is_checked = self.clock().is_checked();
        is_checked
            .then_some(())
            .ok_or(WriteError::Unreachable(WriteCause::UncheckedClock))
    }

    /// The replica to ask next: the leader as far as it is known, and after a failure each of the others in turn.
    fn choose(
        &self,
        state: &ShardView,
        table: &Table,
        token: Token,
        attempts: &Attempts<'_>,
    ) -> Option<HostId> {
        let route = state.route(table.id)?;
        let tablet = route.tablet(token);
        let is_usable =
            |host: &HostId| tablet.storage_on(*host).is_some() && self.is_up(state, *host);
        let known = || {
            let leader = self
                .leaders
                .borrow()
                .get(&tablet.raft_group.as_ref()?.id)
                .copied();
            // As the group chooses: its preferred leader, or else another one in that data center.
            let preferred = || {
                let first = route.preferred_leader(table.id, token);
                let other = || route.leader_in_data_center(table.id, token, |one| is_usable(&one));
                Some(
                    first
                        .filter(|one| is_usable(&one.host))
                        .or_else(other)?
                        .host,
                )
            };
            leader.filter(is_usable).or_else(preferred)
        };
        let first = if attempts.count == 0 {
            known()
        } else {
            attempts.hint
        };
        first.filter(is_usable).or_else(|| {
            let others =
                BTreeSet::from_iter(tablet.all_replicas().map(|one| one.host).filter(is_usable));
            let mut later = others
                .iter()
                .filter(|host| Some(**host) > attempts.unhinted);
            later.next().or(others.first()).copied()
        })
    }

    /// The replica that a request is sent to first.
    pub(crate) fn known_leader(
        &self,
        state: &ShardView,
        table: &Table,
        token: Token,
    ) -> Option<HostId> {
        self.choose(state, table, token, &Attempts::new(&self.rng))
    }

    pub(crate) fn remember(&self, table: &Table, token: Token, host: HostId) {
        let state = self.service.local.state();
        let Some(route) = state.route(table.id) else {
            return;
        };
        let Some(group) = &route.tablet(token).raft_group else {
            return;
        };
        let mut leaders = self.leaders.borrow_mut();
        if leaders.len() >= LEADERS_MAX {
            leaders.clear();
        }
        if route
            .preferred_leader(table.id, token)
            .is_some_and(|one| one.host == host)
        {
            leaders.remove(&group.id);
        } else {
            leaders.insert(group.id, host);
        }
    }

    /// Runs an operation on the leader of a token's tablet. A replay is void after any truncation later than `truncation`.
    ///
    /// # Errors
    /// [`WriteError`] says whether it may have been applied. After [`WriteCause::AffectsViews`], it must run as a transaction.
    ///
    /// # Cancel safety
    /// It may have been applied.
    pub async fn submit(
        &self,
        (table, truncation): (&Arc<Table>, WriteTime),
        token: Token,
        operation: impl Into<Arc<Operation>>,
        context: RequestContext,
    ) -> Result<Outcome, WriteError> {
        let (operation, counters) = (operation.into(), self.handle().counters());
        let result = self
            .submit_until((table, truncation), token, &operation, context)
            .await;
        let is_declined = matches!(
            result,
            Err(WriteError::Unreachable(WriteCause::AffectsViews))
        );
        if operation.is_write() && !is_declined {
            counters.writes.add(1);
            match &result {
                Ok(_) => {}
                Err(error) if error.may_be_applied() => counters.writes_unknown.add(1),
                Err(_) => counters.writes_failed.add(1),
            }
        }
        result
    }

    /// Sends an operation once to the last known leader of a token, which does not respond.
    pub(crate) fn notify_leader(&self, table: TableId, token: Token, operation: Operation) {
        let state = self.state();
        let Some(table) = state.schema.table_by_id(table) else {
            return;
        };
        let header = Header::new(table, state.last_truncation([table.id]));
        let leader = self.known_leader(&state, table, token);
        if leader == Some(state.local.host_id) {
            self.service.notify(header, token, operation);
        } else if let Some(peer) = leader.and_then(|host| peer(&state, host)) {
            let body = request::encode(header, token, &operation);
            self.peers.notify(peer, &verb::TABLET_OPERATION, &body);
        }
    }

    /// Commits an entry behind all that the leader of a token has taken, and returns the last token of its tablet.
    ///
    /// # Errors
    /// The tablet has no leader that commits it in time.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn commit_earlier_writes(
        &self,
        table: &Arc<Table>,
        token: Token,
        context: RequestContext,
    ) -> Result<Token, WriteError> {
        let target = (table, self.state().last_truncation([table.id]));
        match self
            .submit(target, token, Operation::Advance(WriteTime::MIN), context)
            .await?
        {
            Outcome::Covered(_, last) => Ok(last.max(token)),
            other => unreachable!("an empty entry got {other:?}"),
        }
    }

    /// As [`Self::commit_earlier_writes`], and no later leader has an older version of the table. Release 0.5 cannot read it.
    ///
    /// # Errors
    /// No majority of the tablet has this version of the table in time.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn commit_fence(
        &self,
        table: &Arc<Table>,
        token: Token,
        context: RequestContext,
    ) -> Result<Token, WriteError> {
        let target = (table, self.state().last_truncation([table.id]));
        let fence = Operation::Fence(request::schema_time(table));
        match self.submit(target, token, fence, context).await? {
            Outcome::Covered(_, last) => Ok(last.max(token)),
            other => unreachable!("a fence got {other:?}"),
        }
    }

    /// Waits until a replica of a token, this node's if it has one, has a write time above `after`.
    /// Returns false after an error or the deadline.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn await_write(
        &self,
        target: (&Arc<Table>, WriteTime),
        token: Token,
        after: WriteTime,
        context: RequestContext,
    ) -> bool {
        let operation = Arc::new(Operation::AwaitWrite(after));
        if self.state().owner(target.0.id, token).is_some() {
            let waiting = self
                .service
                .run(target, token, &operation, context.deadline);
            return waiting.await.is_ok();
        }
        self.submit(target, token, operation, context).await.is_ok()
    }

    pub(crate) async fn submit_until(
        &self,
        (table, truncation): (&Arc<Table>, WriteTime),
        token: Token,
        operation: &Arc<Operation>,
        context: RequestContext,
    ) -> Result<Outcome, WriteError> {
        let RequestContext {
            level, deadline, ..
        } = context;
        let (local, counters, mut attempts) = (
            &self.service.local,
            self.handle().counters(),
            Attempts::new(&self.rng),
        );
        loop {
            let state = local.state();
            let route = state
                .route(table.id)
                .filter(|route| !route.has_replaced(table));
            let route = route.ok_or_else(|| WriteError::no_table(table.id))?;
            if route.has_fenced(table) && needs_admission(operation) {
                return Err(WriteError::standby_changed());
            }
            if operation.needs_transaction(&route) {
                return Err(WriteError::Unreachable(WriteCause::AffectsViews));
            }
            self.check_majority(&state, route.tablet(token), level)
                .map_err(WriteError::Unavailable)?;
            if !self.clock().is_compared()
                && (operation.is_write() || operation.lock().is_some())
                && route.tablet(token).replicas.len() > 1
            {
                drop((route, state));
                Box::pin(self.await_clock((table.id, token), level, deadline)).await?;
                continue;
            }
            let Some(host) = self.choose(&state, table, token, &attempts) else {
                return Err(WriteError::Unreachable(WriteCause::NoLeader));
            };
            let remote = (host != state.local.host_id).then(|| peer(&state, host));
            drop((route, state));
            local.note(|| format!("Sending the request to the Raft leader {host}"));
            let response = match remote {
                None => {
                    self.service
                        .run((table, truncation), token, operation, deadline)
                        .await
                }
                Some(peer) => {
                    counters.forwarded.add(1);
                    let target = (Header::new(table, truncation), token);
                    let (peers, caller) = (&self.peers, self.caller());
                    // On the heap, so that a request that has reached its leader does not carry it.
                    Box::pin(call(peers, peer, host, target, operation, caller, deadline)).await
                }
            };
            let hint = match response {
                Ok(outcome) => {
                    if attempts.count > 0 && (operation.is_write() || operation.is_transaction()) {
                        self.remember(table, token, host);
                    }
                    return Ok(outcome);
                }
                Err(Refusal::Failed(error)) => return Err(error),
                Err(Refusal::NoRoom(leader)) => {
                    attempts.lacks_room = true;
                    Some(leader)
                }
                Err(Refusal::Retry(hint)) => {
                    // Every other attempt may reach a follower, which only names the leader.
                    attempts.lacks_room &= hint.is_some_and(|leader| leader != host);
                    hint
                }
            };
            if !Box::pin(attempts.next(host, hint, deadline)).await {
                let route = local.state().route(table.id);
                let is_frozen = !matches!(**operation, Operation::Barrier)
                    && route.is_some_and(|route| route.tablet(token).merge().is_some());
                return Err(WriteError::Unreachable(if attempts.lacks_room {
                    WriteCause::Remote(NO_ROOM.into())
                } else if is_frozen {
                    WriteCause::Frozen
                } else {
                    WriteCause::NoLeader
                }));
            }
            counters.retries.add(1);
        }
    }

    /// Reads a part of a page from one replica, behind a read barrier in each of its tablets. This node is asked first.
    ///
    /// # Errors
    /// It is [stale](ReadError::stale) if its tablets no longer share their replicas.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn read(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        mode: ReadMode,
        context: RequestContext,
    ) -> Result<ReadResult, ReadError> {
        let RequestContext {
            level, deadline, ..
        } = context;
        let (local, counters, mut attempts) = (
            &self.service.local,
            self.handle().counters(),
            Attempts::new(&self.rng),
        );
        counters.reads.add(1);
        // The deadline usually ends the last attempt, which then does not know the reason.
        let mut reason: Option<Box<ReadError>> = None;
        loop {
            let state = local.state();
            let route = state
                .route(table.id)
                .filter(|route| !route.has_replaced(table));
            let route = route.ok_or_else(|| ReadError::no_table(table))?;
            let tokens = lowest_tokens(&route, table, command);
            let Some((&token, others)) = tokens.split_first() else {
                return Ok(ReadResult::default());
            };
            self.check_majority(&state, route.tablet(token), level)
                .map_err(ReadError::Unavailable)?;
            if !self.clock().is_compared() && route.tablet(token).replicas.len() > 1 {
                drop((route, state));
                let checked = Box::pin(self.await_clock((table.id, token), level, deadline)).await;
                checked.map_err(|error| {
                    if let WriteError::Unavailable(unavailable) = error {
                        return ReadError::Unavailable(unavailable);
                    }
                    ReadError::Timeout(ReadCause::Raft(Box::new(error)))
                })?;
                continue;
            }
            let is_here = attempts.count == 0 && route.read_owner(token).is_some();
            let host = is_here
                .then_some(state.local.host_id)
                .or_else(|| self.choose(&state, table, token, &attempts));
            let host = host.ok_or(ReadError::Timeout(ReadCause::NoLeader))?;
            let hosts = |token| BTreeSet::from_iter(route.read_hosts(token));
            if others.iter().any(|other| hosts(*other) != hosts(token)) {
                // Or its caller would route it the same way again, for ever.
                debug_assert!(
                    attempts.count > 0,
                    "tablets with different replicas were routed together"
                );
                return Err(ReadError::stale());
            }
            let remote = (host != state.local.host_id)
                .then(|| (peer(&state, host), Header::new(table, route.truncation())));
            drop((route, state));
            let rows = match remote {
                None => self.service.read(table, command, mode, deadline).await,
                Some((peer, header)) => {
                    Box::pin(self.read_remote(peer, host, header, command, deadline)).await
                }
            };
            match rows {
                Err(error @ ReadError::Timeout(_)) => {
                    if !Box::pin(attempts.next(host, None, deadline)).await {
                        return Err(match reason {
                            Some(reason) => *reason,
                            None if error.is_stale() => ReadError::Timeout(ReadCause::NoLeader),
                            None => error,
                        });
                    }
                    reason = Some(error).filter(|error| !error.is_stale()).map(Box::new);
                    counters.retries.add(1);
                }
                // A replica may have a damaged block.
                Err(ReadError::Failed(_))
                    if attempts.count < 2
                        && Box::pin(attempts.next(host, None, deadline)).await =>
                {
                    counters.retries.add(1)
                }
                rows => return rows,
            }
        }
    }

    /// Waits until this node's replicas of some tokens have applied all that was committed before, and the transactions that
    /// were prepared then. Other tables have nothing to wait for.
    ///
    /// # Errors
    /// A replica finds no leader, or a transaction stays undecided.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn catch_up(
        &self,
        table: TableId,
        first: Token,
        last: Token,
    ) -> Result<(), WriteError> {
        let state = self.service.local.state();
        let table = state
            .schema
            .table_by_id(table)
            .filter(|table| table.is_strongly_consistent)
            .cloned();
        let Some((map, table)) =
            table.and_then(|table| Some((state.tablets.get(table.id)?.clone(), table)))
        else {
            return Ok(());
        };
        let barrier = Arc::new(if injected_bug!(state.local.bugs, RepairIgnoresRecords) {
            Operation::Barrier
        } else {
            Operation::ReadBarrier([first..=last.max(first)].into())
        });
        drop(state);
        let pass = async |token: Token| {
            let (deadline, mut attempts) =
                (Deadline::after(CATCH_UP_TIMEOUT), Attempts::new(&self.rng));
            loop {
                let state = self.service.local.state();
                let Some(route) = state
                    .route(table.id)
                    .filter(|route| route.read_owner(token).is_some())
                else {
                    return Ok(());
                };
                let (host, truncation) = (state.local.host_id, route.truncation());
                drop((route, state));
                match self
                    .service
                    .run((&table, truncation), token, &barrier, deadline)
                    .await
                {
                    Ok(_) => return Ok(()),
                    Err(Refusal::Failed(WriteError::Unreachable(_)))
                        if deadline.remaining() > READ_ATTEMPT_MIN => {}
                    Err(Refusal::Failed(error)) => return Err(error),
                    Err(Refusal::Retry(_)) if attempts.next(host, None, deadline).await => {}
                    Err(Refusal::Retry(_) | Refusal::NoRoom(_)) => {
                        return Err(WriteError::Unreachable(WriteCause::NoLeader));
                    }
                }
            }
        };
        let tokens = map
            .ranges()
            .filter(|(from, tablet)| *from <= last && first <= tablet.last_token);
        stream::iter(tokens.map(|(from, _)| Ok(from)))
            .try_for_each_concurrent(CATCH_UPS_MAX, &pass)
            .await
    }

    async fn read_remote(
        &self,
        peer: Option<Peer>,
        host: HostId,
        header: Header,
        command: &ReadCommand,
        deadline: Deadline,
    ) -> Result<ReadResult, ReadError> {
        let mut body = Vec::with_capacity(160);
        header.encode(&mut body);
        body.extend(read::encode(None, None, command, |feature| {
            self.service.local.state().feature_enabled(feature)
        }));
        self.handle().counters().forwarded.add(1);
        self.service
            .local
            .note(|| format!("Sending the read to replica {host}"));
        let attempt =
            Deadline::after(READ_ATTEMPT_MIN.max(deadline.remaining() / 2)).or_earlier(deadline);
        let (peer, caller) = (peer.ok_or(ReadError::stale())?, self.caller());
        let response = call_peer(
            &self.peers,
            peer,
            &verb::TABLET_READ,
            &body,
            caller,
            attempt,
        )
        .await;
        let response = response.map_err(|error| match error {
            CallError::Remote(RemoteError::TooLarge(size)) => {
                ReadError::Rejected(ReadCause::ResponseTooLarge(host, size))
            }
            CallError::TooLarge(size) => {
                ReadError::Rejected(ReadCause::RequestTooLarge(host, size))
            }
            error => ReadError::Timeout(ReadCause::Call(host, Box::new(error))),
        })?;
        ReadResult::decode_response(&decode_read(&response)?, command).map_err(|error| {
            ReadError::Failed(ReadCause::BadResponse(host, Box::new(error.into())))
        })
    }
}
