//! The owner of the agreed log, on the control task: does what [`Group0`] says, and tells it what came of it.
//!
//! A frame is awaited on the spot: until it is durable this node says nothing to others, so one whose disk hangs loses its
//! lead. Everything else that takes time goes on beside the rest.

use std::collections::VecDeque;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cql_schema::SchemaChange;
use cql_types::{HostId, Space, TableId};
use node_cluster::{ClusterState, Drain, SystemTableCache, LocalNode, SpaceAssignment};
use node_env::{Deadline, Env, Point, Published};
use node_local::{
    LocalFrame, LocalStore, LocalStoreError, SpaceAllocator, StorageWriteError as WriteError,
};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Interval, MissedTickBehavior};

use crate::change::{Asked, Asker, ChangeKind, ChangeOutcome, Group0Error};
use crate::group::{Effect, Event, Group0};
use crate::handle::{Group0Handle, Leader, Request};
use crate::machine::DeadSpace;
use crate::membership::{MembershipStore, Refusal};
use crate::options::ChangeTimeouts;
use crate::peers::DEAD_TICKS;
use crate::versions::Versions;

/// A frame that is not durable after this time never will be: the disk hangs, and the node with it.
const SYNC_MAX: Duration = Duration::from_secs(120);

/// After a dead space could not be given up.
const DISCARD_AGAIN: Duration = Duration::from_secs(10);

/// After the node could not tell its cluster what it is now. Features wait for that.
const INTRODUCE_AGAIN: Duration = Duration::from_secs(60);

/// The length of a tick of the agreed log.
const TICK: Duration = Duration::from_millis(100);

/// Messages that are taken together bring about so many bytes: what they bring is one frame.
const MESSAGES_BYTES: usize = 4 << 20;

/// A change can still be refused.
const BEFORE_KEEP: Point = Point::new(
    "group0_keep_before",
    "before the frame of an agreed change is written; a failure refuses the change",
);

/// A change is durable, and nobody knows.
const AFTER_KEEP: Point = Point::new(
    "group0_keep_after",
    "after the frame of an agreed change is durable, before its state is published; a failure ends the node",
);

/// Named as the tests of other systems know it.
const DEAD_AFTER: Point = Point::new(
    "raft-group-registry-fd-threshold-in-ms",
    "a member of group 0 counts as dead after a silence of `value` milliseconds",
);

/// Told of everything that an agreed change of the schema has changed, after its state was published.
pub type SchemaListener = Box<dyn Fn(&[SchemaChange])>;

/// The way to the other nodes of the cluster. Nothing that gets lost on it does harm.
pub struct OtherNodes {
    /// Members that let a new node in. Without any it founds a cluster; a node that belongs to one does not need them.
    pub seeds: Vec<HostId>,
    /// Messages that came, each with the node that is known to have sent it.
    pub inbox: mpsc::Receiver<(HostId, Bytes)>,
    /// Sends a message to a node, or loses it. Must not wait.
    pub outbox: Outbox,
}

/// Sends a message to a node, or loses it.
pub type Outbox = Box<dyn Fn(HostId, Bytes)>;

impl OtherNodes {
    /// For a node alone.
    #[must_use]
    pub fn none() -> Self {
        let (_, inbox) = mpsc::channel(1);
        Self {
            seeds: Vec::new(),
            inbox,
            outbox: Box::new(|_, _| {}),
        }
    }
}

impl fmt::Debug for OtherNodes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OtherNodes")
            .field("seeds", &self.seeds)
            .finish_non_exhaustive()
    }
}

/// The agreed log's dependencies on its node.
pub struct Group0Deps {
    /// The node's own tables, in the store.
    pub store: LocalStore,
    /// Their content, and what the program shows besides.
    pub system_cache: SystemTableCache,
    /// Makes and kills spaces.
    pub spaces: SpaceAllocator,
    /// Clock, chance, and what ends the node when it cannot do what was agreed.
    pub env: Env,
    /// This node's identity.
    pub local: Arc<LocalNode>,
    /// Where states are published.
    pub published: Arc<Published<ClusterState>>,
    /// The listener for schema changes.
    pub listener: SchemaListener,
    /// The other nodes.
    pub others: OtherNodes,
}

/// The resources used to carry out effects.
pub(crate) struct Hands {
    pub(crate) store: LocalStore,
    pub(crate) spaces: SpaceAllocator,
    pub(crate) env: Env,
    pub(crate) published: Arc<Published<ClusterState>>,
    pub(crate) leader: Published<Leader>,
    /// Since when a frame is on its way to the disk, by the monotonic clock.
    pub(crate) writing_since: Published<Option<Duration>>,
    pub(crate) listener: SchemaListener,
    /// Spaces to be given up, one at a time.
    pub(crate) dead: VecDeque<DeadSpace>,
}

/// An event that takes its time.
type Coming = Pin<Box<dyn Future<Output = Event>>>;

/// Who waits for the answer to the change under way.
#[derive(Debug)]
enum Waiter {
    /// Somebody on this node.
    Asker(oneshot::Sender<Result<ChangeOutcome, Group0Error>>),
    /// Nobody: the node says what it is now.
    Introduction,
    /// Nobody: tablets are spread over the shards of this start. The state before had this version.
    Spreading(u64),
}

/// Work left over from startup. Nobody waits for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Chore {
    Introduce,
    SpreadTablets,
    Nothing,
}

/// The agreed log and the queue that it serves.
pub struct Group0Task {
    group0: Group0,
    hands: Hands,
    others: OtherNodes,
    requests: mpsc::Receiver<Request>,
    timeouts: Published<ChangeTimeouts>,
    versions: Versions,
    /// Of the change under way.
    waiter: Option<(Waiter, Deadline)>,
    space: Option<Coming>,
    room: Option<Coming>,
    discarding: Option<Coming>,
    drain: Drain,
    /// What the drain said last.
    oldest_version: i64,
    beat: Interval,
    /// Whether messages can come.
    is_connected: bool,
    /// Whether the start is over.
    is_running: bool,
    chore: Chore,
    /// When an introduction that has failed is tried again.
    introduce_at: Option<Deadline>,
}

impl Group0Task {
    pub(crate) fn new(
        group0: Group0,
        hands: Hands,
        others: OtherNodes,
        requests: mpsc::Receiver<Request>,
        handle: &Group0Handle,
        versions: Versions,
    ) -> Self {
        let mut beat = tokio::time::interval(TICK);
        // Time that was lost to a disk is not made up for: the others would count as dead.
        beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            group0,
            hands,
            others,
            requests,
            timeouts: handle.timeouts().clone(),
            drain: handle.drain().clone(),
            oldest_version: 0,
            versions,
            waiter: None,
            space: None,
            room: None,
            discarding: None,
            beat,
            is_connected: true,
            is_running: false,
            chore: Chore::Nothing,
            introduce_at: None,
        }
    }

    /// Leaves something for when the node serves.
    pub(crate) fn leave(&mut self, chore: Chore) {
        self.chore = chore;
    }

    /// Whether this node takes part in its cluster.
    #[must_use]
    pub fn has_joined(&self) -> bool {
        let state = self.hands.published.load();
        state.topology.is_normal(state.local.host_id)
    }

    /// Why the node has ended, if it has.
    pub(crate) fn ended(&self) -> Option<String> {
        self.hands.env.fail_stop.reason().map(str::to_owned)
    }

    /// Whether other nodes have a say.
    pub(crate) fn has_peers(&self) -> bool {
        self.group0.has_peers()
    }

    /// Works until this node takes part in its cluster: has all agreed tables, and all others know it. A node that was started
    /// before has joined already.
    ///
    /// # Errors
    /// The cluster does not let it in, its disk fails, or it gets no further for as long as a change may take.
    ///
    /// # Cancel safety
    /// Safe: a node that is started again goes on to join.
    pub async fn join(&mut self) -> Result<(), String> {
        let patience = self.timeouts.load().change;
        let (mut progress, mut deadline) = (self.group0.progress(), Deadline::after(patience));
        while !self.has_joined() {
            if progress != self.group0.progress() {
                (progress, deadline) = (self.group0.progress(), Deadline::after(patience));
            } else if deadline.has_passed() {
                return Err(format!(
                    "{}; start this node again when the others are back",
                    self.group0.late("read_barrier")
                ));
            }
            if let Some(why) = self.hands.env.fail_stop.reason() {
                return Err(why.to_owned());
            }
            self.work(false).await;
        }
        Ok(())
    }

    /// Works until this node has all that was agreed on while it was away, or for so long: one that reaches no majority goes on
    /// with what it has.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn catch_up(&mut self, patience: Duration) {
        if !self.has_peers() {
            return;
        }
        let deadline = Deadline::after(patience);
        let describe = "catch up after a start".to_owned();
        if let Err(error) = self.change(ChangeKind::Barrier, describe, deadline).await {
            tracing::warn!(%error, "this node may not know yet what the others have agreed on while it was away");
        }
    }

    /// Serves changes until every handle is gone or the node has ended.
    ///
    /// # Cancel safety
    /// A change under way may have been made.
    pub async fn run(mut self) {
        self.is_running = true;
        while !self.hands.env.fail_stop.is_ended() && self.work(true).await {}
        tracing::debug!("the agreed log has no more users");
    }

    /// Makes a change, and returns when it is made.
    pub(crate) async fn change(
        &mut self,
        wanted: ChangeKind,
        description: String,
        deadline: Deadline,
    ) -> Result<ChangeOutcome, Group0Error> {
        let (reply, mut answer) = oneshot::channel();
        self.ask(wanted, description, Waiter::Asker(reply), deadline)
            .await;
        loop {
            match answer.try_recv() {
                Ok(answer) => return answer,
                Err(oneshot::error::TryRecvError::Empty) => {}
                Err(oneshot::error::TryRecvError::Closed) => return Err(self.unknown()),
            }
            self.work(false).await;
        }
    }

    fn unknown(&self) -> Group0Error {
        let reason = self.hands.env.fail_stop.reason().unwrap_or("it stops");
        Group0Error::Unknown {
            why: reason.to_owned(),
        }
    }

    async fn ask(
        &mut self,
        wanted: ChangeKind,
        description: String,
        waiter: Waiter,
        deadline: Deadline,
    ) {
        let ticks = deadline.remaining().as_millis() / TICK.as_millis();
        let asked = Asked {
            wanted,
            description,
            at: self.hands.env.clock.request_time(),
            asker: Asker::Owner,
            patience: u64::try_from(ticks).unwrap_or(u64::MAX),
        };
        self.waiter = Some((waiter, deadline));
        self.drive(Event::Ask(asked)).await;
    }

    /// Waits for the next thing that happens, and does everything that follows from it; `false` if nobody can ask any more.
    ///
    /// Before the node `serves` it takes no requests and gives up no space: old logs may still name one.
    async fn work(&mut self, serves: bool) -> bool {
        if serves && self.discarding.is_none() {
            let next = self.hands.dead.pop_front();
            self.discarding = next.map(|dead| discard(self.hands.spaces.clone(), dead));
        }
        if self.chore == Chore::Nothing && self.introduce_at.take_if(|at| at.has_passed()).is_some()
        {
            self.chore = Chore::Introduce;
        }
        let is_free = serves && self.waiter.is_none();
        // Without a leader it would only keep others waiting.
        let has_chore = self.chore != Chore::Nothing
            && (!self.has_peers() || self.group0.leading_host() != HostId::default());
        let event = tokio::select! {
            biased;
            event = coming(&mut self.discarding) => event,
            event = coming(&mut self.space) => event,
            event = coming(&mut self.room) => event,
            oldest = self.drain.wait_past(self.oldest_version), if self.group0.has_peers() => {
                self.oldest_version = oldest;
                Event::Drained(oldest)
            }
            first = self.others.inbox.recv(), if self.is_connected => match first {
                Some(first) => Event::Received(self.messages(first)),
                None => {
                    self.is_connected = false;
                    return true;
                }
            },
            _ = self.beat.tick(), if self.group0.has_peers() => {
                self.group0.dead_ticks = self.injected_dead_ticks().unwrap_or(DEAD_TICKS);
                Event::Tick
            }
            request = self.requests.recv(), if is_free => {
                if let Some(request) = request {
                    self.serve(request).await;
                    return true;
                }
                return false;
            },
            // Nobody who asks for something waits for it.
            () = std::future::ready(()), if is_free && has_chore => {
                self.take_up_chore().await;
                return true;
            }
        };
        self.drive(event).await;
        true
    }

    fn injected_dead_ticks(&self) -> Option<u64> {
        let millis: u128 = self
            .hands
            .env
            .injections
            .enter(DEAD_AFTER)?
            .get("value")?
            .parse()
            .ok()?;
        millis.div_ceil(TICK.as_millis()).try_into().ok()
    }

    /// The messages that are there.
    fn messages(&mut self, first: (HostId, Bytes)) -> Vec<(HostId, Bytes)> {
        let mut bytes = first.1.len();
        let mut messages = vec![first];
        while bytes < MESSAGES_BYTES
            && let Ok(message) = self.others.inbox.try_recv()
        {
            bytes += message.1.len();
            messages.push(message);
        }
        messages
    }

    async fn serve(&mut self, request: Request) {
        let Request {
            wanted,
            description,
            deadline,
            begun,
            reply,
        } = request;
        // The caller has given up, and was told that nothing will change.
        if begun.send(()).is_ok() {
            self.ask(wanted, description, Waiter::Asker(reply), deadline)
                .await;
        }
    }

    async fn take_up_chore(&mut self) {
        let deadline = Deadline::after(self.timeouts.load().change);
        let (wanted, describe, waiter) = match self.chore {
            Chore::Introduce => {
                let wanted = ChangeKind::Node(self.versions);
                (wanted, "describe this node", Waiter::Introduction)
            }
            Chore::SpreadTablets => {
                let waiter = Waiter::Spreading(self.hands.published.version());
                let describe = "spread tablets over the shards of this start";
                (ChangeKind::SpreadTablets, describe, waiter)
            }
            Chore::Nothing => return,
        };
        self.ask(wanted, describe.to_owned(), waiter, deadline)
            .await;
    }

    fn answer(&mut self, answer: Result<ChangeOutcome, Group0Error>) {
        let Some((waiter, _)) = self.waiter.take() else {
            unreachable!("nobody has asked for what is answered")
        };
        match (waiter, answer) {
            // Gone without a word: it is as if the answer had been lost.
            (Waiter::Asker(reply), answer) => drop(reply.send(answer)),
            // Once more, unless a leader will not have it: until then requests go to the address that it had.
            (Waiter::Introduction, Err(Group0Error::Late { is_open, .. }))
                if !is_open || self.group0.leading_host() == HostId::default() => {}
            (Waiter::Introduction, answer) => {
                if let Err(error) = answer {
                    tracing::warn!(%error, "the cluster knows this node as it was before this start; it tries again");
                    self.introduce_at = Some(Deadline::after(INTRODUCE_AGAIN));
                }
                self.chore = Chore::SpreadTablets;
            }
            (Waiter::Spreading(version), Ok(_)) => {
                // One change spreads some tables.
                if self.hands.published.version() == version {
                    self.chore = Chore::Nothing;
                }
            }
            (Waiter::Spreading(_), Err(error)) => {
                tracing::warn!(%error, "some shards have less to do than others until the next start");
                self.chore = Chore::Nothing;
            }
        }
    }

    /// Takes an event and everything that follows from it at once.
    async fn drive(&mut self, event: Event) {
        let clock = &self.hands.env.clock;
        self.group0.corrected = clock.is_floor_ahead().then(|| clock.newest_time());
        let now = clock.write_time();
        let effects = self.group0.step(event, now);
        let leader = Some(self.group0.leading_host())
            .filter(|host| *host != HostId::default())
            .ok_or_else(|| self.group0.late("read_barrier"));
        if leader != *self.hands.leader.load() {
            self.hands.leader.publish(leader);
        }
        self.carry_out(effects).await;
    }

    /// Carries out effects and what follows from them.
    pub(crate) async fn carry_out(&mut self, effects: Vec<Effect>) {
        let mut effects = VecDeque::from(effects);
        while let Some(effect) = effects.pop_front() {
            match effect {
                Effect::NeedSpace => {
                    let (spaces, deadline) = (self.hands.spaces.clone(), self.deadline());
                    self.space = Some(Box::pin(new_space(spaces, deadline)));
                }
                Effect::MakeRoom { bytes } => {
                    let (store, env) = (self.hands.store.store().clone(), self.hands.env.clone());
                    let admitted = async move { store.admit(bytes).await };
                    self.room = Some(Box::pin(room(admitted, env, self.deadline())));
                }
                Effect::Keep(frame) => match self.hands.keep(&frame).await {
                    Ok(()) => {
                        let now = self.hands.env.clock.write_time();
                        effects.extend(self.group0.step(Event::Kept, now));
                    }
                    Err(why) => return self.end(why),
                },
                Effect::Publish { state, tables } => {
                    self.hands.spaces.configure(&state, &tables);
                    self.hands.published.publish(state);
                }
                Effect::Tell(changes) => (self.hands.listener)(&changes),
                Effect::Answer(result) => self.answer(result),
                Effect::Discard(dead) => self.hands.dead.push_back(dead),
                Effect::Send { to, message } => (self.others.outbox)(to, message),
                Effect::End { why } if self.is_running => return self.end(why),
                // It follows from the disk and from what the others say, so every start would end here.
                Effect::End { why } => {
                    self.hands.env.fail_stop.refuse(why);
                    return self.answer_ended();
                }
                Effect::OlderCopy { why } => {
                    let mut store = MembershipStore::new(&self.hands.store, &self.hands.env);
                    store
                        .refuse(Refusal::OlderCopy {
                            evidence: why,
                            count: 0,
                        })
                        .await;
                    return self.answer_ended();
                }
            }
        }
    }

    /// By when something must be there for the change under way.
    fn deadline(&self) -> Deadline {
        match &self.waiter {
            Some((_, deadline)) => *deadline,
            None => Deadline::after(self.timeouts.load().change),
        }
    }

    fn end(&mut self, why: String) {
        self.hands.env.fail_stop.end(why);
        self.answer_ended();
    }

    fn answer_ended(&mut self) {
        if let Some((Waiter::Asker(reply), _)) = self.waiter.take() {
            drop(reply.send(Err(self.unknown())));
        }
    }

    /// Tables in spaces that were given up. A state that names one is older than the end of its table: rows written there
    /// would vanish.
    pub(crate) fn lost_ends(&self) -> Vec<TableId> {
        let state = self.hands.published.load();
        let is_dead = |place: &SpaceAssignment| self.hands.spaces.is_dead(place.space);
        let tables = state.spaces.iter();
        let lost = tables.filter(|(_, places)| places.iter().any(is_dead));
        lost.map(|(table, _)| *table).collect()
    }

    /// Spaces of tables that are gone, and that are still to be given up.
    pub fn dead_spaces(&self) -> impl Iterator<Item = Space> {
        self.hands.dead.iter().map(|dead| dead.space)
    }

    /// The node's own tables, for their upkeep.
    #[must_use]
    pub fn store(&self) -> &LocalStore {
        &self.hands.store
    }
}

/// The event, once it has come.
async fn coming(slot: &mut Option<Coming>) -> Event {
    let event = match slot {
        Some(event) => event.await,
        None => std::future::pending().await,
    };
    *slot = None;
    event
}

async fn new_space(spaces: SpaceAllocator, deadline: Deadline) -> Event {
    match deadline.run(spaces.create()).await {
        Ok(Ok(space)) => Event::Space(space),
        Ok(Err(error)) => Event::Refused {
            why: format!("there is no space for the table: {error}"),
        },
        Err(_) => Event::Refused {
            why: "the storage made no space for the table in time; try again later".to_owned(),
        },
    }
}

async fn room(
    admitted: impl Future<Output = Result<(), WriteError>>,
    env: Env,
    deadline: Deadline,
) -> Event {
    let made = deadline.run(admitted).await;
    let why = match (made, env.injections.pass(BEFORE_KEEP).await) {
        (Ok(Ok(())), Ok(())) => return Event::Room,
        (Ok(Err(error)), _) => LocalStoreError::Rejected(error).to_string(),
        (Err(_), _) => "the local log had no room in time; try again later".to_owned(),
        (_, Err(injected)) => injected.to_string(),
    };
    Event::Refused { why }
}

impl Hands {
    async fn write(&mut self, frame: &LocalFrame) -> Result<(), LocalStoreError> {
        match self.store.write(frame).await {
            // Nothing has changed. A start asks for no room before it applies what a former run has agreed on.
            Err(LocalStoreError::Rejected(_)) => {
                self.store.wait_for_capacity(frame.bytes()).await?;
                self.store.write(frame).await
            }
            written => written,
        }
    }

    /// Makes a frame durable. An error is the end of the node: the change may come back with the next start, so nothing may
    /// be promised from here on.
    async fn keep(&mut self, frame: &LocalFrame) -> Result<(), String> {
        self.writing_since.publish(Some(self.env.clock.monotonic()));
        let written = Deadline::after(SYNC_MAX).run(self.write(frame)).await;
        let kept = match written {
            Ok(Ok(())) => self.env.injections.pass(AFTER_KEEP).await,
            Ok(Err(error)) => return Err(format!("an agreed change cannot be kept: {error}")),
            Err(_) => {
                let seconds = SYNC_MAX.as_secs();
                return Err(format!(
                    "an agreed change is not durable after {seconds} s: the disk of the commit log hangs"
                ));
            }
        };
        self.writing_since.publish(None);
        kept.map_err(|injected| injected.to_string())
    }
}

/// Gives up a dead space, however often it takes.
fn discard(spaces: SpaceAllocator, dead: DeadSpace) -> Coming {
    Box::pin(async move {
        while let Err(error) = spaces.discard(dead.space).await {
            tracing::warn!(space = dead.space.0, %error, "a dead space could not be given up; it is tried again");
            tokio::time::sleep(DISCARD_AGAIN).await;
        }
        Event::Discarded(dead)
    })
}

pub(crate) const POINTS: &[Point] = &[BEFORE_KEEP, AFTER_KEEP, DEAD_AFTER];
