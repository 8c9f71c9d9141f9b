//! The handler of the verb `repair`, and the sessions that are open on one shard.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use cql_types::{HostId, TableId, Token, Uuid};
use node_cluster::ClusterFeature;
use node_env::Deadline;
use node_rpc::body;
use serde_bytes::ByteBuf;
use tokio::sync::Notify;

use crate::claims::{Claim, RunningStep};
use crate::context::RepairContext;
use crate::conversion_member::Conversions;
use crate::error::{NodeError, respond};
use crate::local_session::LocalSession;
use crate::message::{Mark, OnlyCopies, Open, Opened, Request, Step, Tokens, encode_hashes};
use crate::relay::Relay;
use crate::remote::STEP_TIMEOUT;
use crate::sketch;

/// A node takes part in so many sessions, and in so many more for each of its shards.
const SESSIONS_MIN: usize = 16;
const SESSIONS_PER_SHARD: usize = 4;
const HINT_FLUSH_TIMEOUT: Duration = Duration::from_secs(30);
/// Between two looks for abandoned sessions.
const SWEEP_PERIOD: Duration = Duration::from_secs(2);

pub(crate) struct Participant {
    pub(crate) node: Rc<RepairContext>,
    /// By their IDs. One whose claim is gone is closed, and only waits to be dropped.
    sessions: RefCell<BTreeMap<u64, Rc<LocalSession>>>,
    has_sessions: Notify,
    pub(crate) conversions: Conversions,
}

impl Participant {
    pub(crate) fn new(node: Rc<RepairContext>) -> Self {
        Self {
            node,
            sessions: RefCell::default(),
            has_sessions: Notify::new(),
            conversions: Conversions::default(),
        }
    }

    /// Serves a coordinator, which may be this node, or its relay.
    pub(crate) async fn serve(&self, from: HostId, request: &[u8]) -> Bytes {
        let response = Box::pin(self.run_step(from, request)).await;
        response
            .unwrap_or_else(|error| body::to_bytes(&Err::<(), _>(error)))
            .into()
    }

    async fn run_step(&self, from: HostId, request: &[u8]) -> Result<Vec<u8>, NodeError> {
        let Request {
            session: id,
            table,
            step,
        } = body::from_bytes(request)?;
        let table = TableId(Uuid::from_u128(table));
        Ok(match step {
            Step::FlushHints => respond(self.flush_hints(table).await?),
            Step::OnlyCopies => respond(self.own_only_copies().await?),
            Step::Convert(step) => {
                Box::pin(self.conversions.serve(&self.node, table, step)).await?
            }
            Step::Open(open) => respond(self.open_session(from, id, table, open)?),
            Step::Flush => self.flush(id, false).await.map(drop).map(respond)?,
            Step::FlushChanges => respond(self.flush(id, true).await?),
            Step::ScanPaxos(tokens, from) => {
                let (session, _step) = self.begin_step(id)?;
                respond(session.scan_paxos(tokens, from).await?)
            }
            Step::Read(read) => {
                let (session, _step) = self.begin_step(id)?;
                respond(session.read(read).await?)
            }
            Step::RelayRead(replicas, read) => {
                let (session, _step) = self.begin_step(id)?;
                let relay = Relay::new(&session, &replicas)?;
                respond(relay.read(&read).await)
            }
            Step::Shorten(end) => {
                let (session, _step) = self.begin_step(id)?;
                respond(session.shorten(end)?)
            }
            Step::Sketch(first, behind) => {
                let (session, _step) = self.begin_step(id)?;
                session
                    .with_chunk(move |chunk, end| {
                        respond(ByteBuf::from(sketch::encode(
                            chunk.hashes(end),
                            first..behind,
                        )))
                    })
                    .await?
            }
            Step::Hashes => {
                let (session, _step) = self.begin_step(id)?;
                session
                    .with_chunk(|chunk, end| respond(encode_hashes(chunk.hashes(end))))
                    .await?
            }
            Step::ChangedRows(hashes) => {
                let (session, _step) = self.begin_step(id)?;
                respond(session.changed_rows(hashes).await?)
            }
            Step::Fetch(hashes) => {
                let (session, _step) = self.begin_step(id)?;
                respond(session.fetch(hashes).await?)
            }
            Step::FetchCounters(fold) => {
                let (session, _step) = self.begin_step(id)?;
                respond(session.fetch_counters(fold).await?)
            }
            Step::Apply(mutations) => {
                let (session, _step) = self.begin_step(id)?;
                session.apply(&mutations).await.map(respond)?
            }
            Step::RelayWrites(replicas, writes) => {
                let (session, _step) = self.begin_step(id)?;
                let relay = Relay::new(&session, &replicas)?;
                respond(relay.write(&writes).await?)
            }
            Step::Close(repaired) => respond(self.close(id, repaired, Vec::new()).await?),
            Step::CloseAndMark(repaired, marked) => {
                respond(self.close(id, repaired, marked).await?)
            }
        })
    }

    /// The session stays open until the step is dropped.
    fn begin_step(&self, id: u64) -> Result<(Rc<LocalSession>, RunningStep<'_>), NodeError> {
        let session = self.sessions.borrow().get(&id).cloned();
        let session = session.ok_or(NodeError::SessionClosed)?;
        Ok((session, self.node.repairs.claims.begin_step(id)?))
    }

    async fn flush(&self, id: u64, reads_changes: bool) -> Result<Vec<Option<Mark>>, NodeError> {
        let (session, _step) = self.begin_step(id)?;
        // A Raft entry that is applied after the repair could bring back a row whose tombstone is purged by then.
        for &(first, last) in &session.open.ranges {
            self.node
                .coordinator
                .strong()
                .catch_up(session.table, Token(first), Token(last))
                .await?;
        }
        session.take_snapshot(reads_changes).await
    }

    async fn close(
        &self,
        id: u64,
        repaired: Vec<Tokens>,
        marked: Vec<(Tokens, i64)>,
    ) -> Result<Vec<Tokens>, NodeError> {
        let (local, step) = self.begin_step(id)?;
        let closed = local.close(repaired, marked).await;
        drop(step);
        self.node.repairs.claims.close(id);
        self.drop_closed();
        closed
    }

    /// Lets go of the snapshots and tombstones that closed sessions hold.
    fn drop_closed(&self) {
        let claims = &self.node.repairs.claims;
        let mut sessions = self.sessions.borrow_mut();
        sessions.retain(|id, _| claims.is_open(*id));
    }

    fn close_abandoned(&self) {
        let claims = &self.node.repairs.claims;
        claims.close_abandoned(2 * STEP_TIMEOUT, |host| self.node.is_up(host));
    }

    /// Drops the sessions that are abandoned, or that another shard has closed; never ends.
    pub(crate) async fn sweep(&self) {
        loop {
            let is_idle = self.sessions.borrow().is_empty();
            if is_idle {
                self.has_sessions.notified().await;
            }
            tokio::time::sleep(SWEEP_PERIOD).await;
            self.close_abandoned();
            self.drop_closed();
        }
    }

    fn open_session(
        &self,
        from: HostId,
        id: u64,
        table: TableId,
        open: Open,
    ) -> Result<Opened, NodeError> {
        let claims = &self.node.repairs.claims;
        let sessions_max = SESSIONS_MIN + SESSIONS_PER_SHARD * self.node.shards.len();
        self.close_abandoned();
        let claimed = claims.open(id, Claim::new(from, table, &open), sessions_max);
        self.drop_closed();
        claimed?;
        let opened = self.open_claimed(from, id, table, open);
        opened.inspect_err(|_| claims.close(id))
    }

    fn open_claimed(
        &self,
        from: HostId,
        id: u64,
        table: TableId,
        open: Open,
    ) -> Result<Opened, NodeError> {
        let opened = Opened {
            second: self.node.env.clock.expiry_seconds().0,
            ballot_floor: self
                .node
                .states
                .load()
                .tablets
                .get(table)
                .ok_or(NodeError::TabletChanged)?
                .ballot_floor()
                .0,
            process_id: self.node.coordinator.local_shards().replica().process_id(),
            started: self.node.repairs.started.0,
        };
        let session = Rc::new(LocalSession::open(&self.node, id, table, open, from)?);
        self.sessions.borrow_mut().insert(id, session);
        self.has_sessions.notify_one();
        Ok(opened)
    }

    async fn own_only_copies(&self) -> Result<OnlyCopies, NodeError> {
        // Before the hints, since a batch at ANY becomes hints before its entry is removed.
        let state = self.node.states.load();
        let batches = if state.feature_enabled(ClusterFeature::FINALIZED) {
            self.node.coordinator.batchlog().oldest_entries().await
        } else {
            Ok(BTreeMap::new())
        };
        let batches = batches.map_err(NodeError::Failed)?.into_iter();
        let batches = batches.map(|(table, second)| (table.0.as_u128(), second.0));
        // A hint is stored when its write has timed out at the latest.
        let timeout_s = (self.node.options)().write_timeout.as_secs();
        Ok(self.node.hints.only_copies().map(|stored| {
            let hints = stored.into_iter().map(|(target, time)| {
                (
                    target.0.as_u128(),
                    time.seconds().0.saturating_sub_unsigned(timeout_s + 1),
                )
            });
            Vec::from_iter(hints.chain(batches))
        }))
    }

    async fn flush_hints(&self, table: TableId) -> Result<i64, NodeError> {
        let (node, began) = (&self.node, self.node.env.clock.expiry_seconds());
        let flushing = async {
            node.coordinator.batchlog().flush(table).await?;
            node.hints.settled((node.options)().write_timeout).await;
            node.hints.delivered(node.env.clock.write_time(), &[]).await;
            Ok(began.0)
        };
        let flushed = Deadline::after(HINT_FLUSH_TIMEOUT).run(flushing).await;
        flushed
            .unwrap_or_else(|_| {
                Err(format!(
                    "its hints were not delivered within {HINT_FLUSH_TIMEOUT:?}"
                ))
            })
            .map_err(NodeError::Failed)
    }
}
