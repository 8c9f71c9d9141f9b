//! The handler of the verb `repair`, and the sessions that are open on this node.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use cql_types::{HostId, TableId, Token, Uuid, length_u32};
use node_env::{Deadline, Stopwatch};
use node_rpc::body;
use serde::Serialize;
use serde_bytes::ByteBuf;

use crate::context::RepairContext;
use crate::error::NodeError;
use crate::local_session::LocalSession;
use crate::message::{OnlyCopies, Open, Opened, Request, Step, encode_hashes};
use crate::only_copies::OnlyCopyReports;
use crate::sketch;

const SESSIONS_MAX: usize = 16;
/// A step may take so long, and a session is closed after twice as long without one.
pub(crate) const STEP_TIMEOUT: Duration = Duration::from_secs(60);
const HINT_FLUSH_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Participant {
    pub(crate) node: Rc<RepairContext>,
    pub(crate) only_copies: OnlyCopyReports,
    /// By coordinator. A step in progress has a second reference.
    sessions: RefCell<BTreeMap<HostId, Rc<LocalSession>>>,
}

fn respond(value: impl Serialize) -> Vec<u8> {
    body::to_bytes(&Ok::<_, NodeError>(value))
}

impl Participant {
    pub(crate) fn new(node: Rc<RepairContext>) -> Self {
        Self {
            node,
            only_copies: OnlyCopyReports::default(),
            sessions: RefCell::default(),
        }
    }

    /// Serves a coordinator, which may be this node.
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
        let session = || {
            let found = self
                .sessions
                .borrow()
                .get(&from)
                .filter(|session| session.id == id)
                .cloned();
            found
                .inspect(|session| session.idle.set(Stopwatch::start()))
                .ok_or(NodeError::SessionClosed)
        };
        Ok(match step {
            Step::FlushHints => respond(self.flush_hints(table).await?),
            Step::OnlyCopies => respond(self.own_only_copies()),
            Step::Open(open) => respond(self.open_session(from, id, table, open)?),
            Step::Flush => {
                let session = session()?;
                // A Raft entry that is applied after the repair could bring back a row whose tombstone is purged by then.
                for &(first, last) in &session.open.ranges {
                    self.node
                        .coordinator
                        .strong()
                        .catch_up(table, Token(first), Token(last))
                        .await?;
                }
                session.take_snapshot().await.map(respond)?
            }
            Step::ScanPaxos(tokens, from) => respond(session()?.scan_paxos(tokens, from).await?),
            Step::Read(read) => {
                let session = session()?;
                let count = self.count_sessions(session.open.is_automatic);
                respond(session.read(read, count).await?)
            }
            Step::Shorten(end) => respond(session()?.shorten(end)?),
            Step::Sketch(first, behind) => {
                session()?
                    .with_chunk(move |chunk, end| {
                        respond(ByteBuf::from(sketch::encode(
                            chunk.hashes(end),
                            first..behind,
                        )))
                    })
                    .await?
            }
            Step::Hashes => {
                session()?
                    .with_chunk(|chunk, end| respond(encode_hashes(chunk.hashes(end))))
                    .await?
            }
            Step::Fetch(hashes) => respond(session()?.fetch(hashes).await?),
            Step::FetchCounters(fold) => respond(session()?.fetch_counters(fold).await?),
            Step::Apply(mutations) => {
                let (session, watch) = (session()?, Stopwatch::start());
                let applied = session.apply(&mutations).await;
                session.applying.update(|time| time + watch.elapsed());
                applied.map(respond)?
            }
            Step::Close(repaired) => {
                let closed = session()?.close(repaired).await;
                self.close_if(|host, session| (host, session.id) == (from, id));
                respond(closed?)
            }
        })
    }

    /// Counts the open sessions of one kind, which share a throttle.
    fn count_sessions(&self, is_automatic: bool) -> u32 {
        let sessions = self.sessions.borrow();
        let alike = sessions
            .values()
            .filter(|one| one.open.is_automatic == is_automatic);
        length_u32(alike.count())
    }

    /// Closing is safe between any two steps: the next one fails.
    fn close_if(&self, is_meant: impl Fn(HostId, &LocalSession) -> bool) {
        self.sessions
            .borrow_mut()
            .retain(|host, session| Rc::strong_count(session) > 1 || !is_meant(*host, session));
    }

    pub(crate) fn close_abandoned(&self) {
        self.close_if(|host, session| {
            !self.node.is_up(host) || session.idle.get().elapsed() > 2 * STEP_TIMEOUT
        });
    }

    /// A tablet is in one session at a time, which the folding of counters relies on.
    fn open_session(
        &self,
        from: HostId,
        id: u64,
        table: TableId,
        open: Open,
    ) -> Result<Opened, NodeError> {
        let conflicts =
            |other: &LocalSession| other.table == table && other.open.replicas == open.replicas;
        self.close_abandoned();
        self.close_if(|host, other| {
            host == from || conflicts(other) && other.open.is_automatic && !open.is_automatic
        });
        let mut sessions = self.sessions.borrow_mut();
        if sessions.len() >= SESSIONS_MAX
            || sessions
                .iter()
                .any(|(host, other)| *host == from || conflicts(other))
        {
            return Err(NodeError::Busy);
        }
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
        };
        sessions.insert(
            from,
            Rc::new(LocalSession::open(&self.node, id, table, open, from)?),
        );
        Ok(opened)
    }

    fn own_only_copies(&self) -> OnlyCopies {
        // A hint is stored when its write has timed out at the latest.
        let timeout_s = (self.node.options)().write_timeout.as_secs();
        let stored = self.node.hints.only_copies()?.into_iter();
        Some(Vec::from_iter(stored.map(|(target, time)| {
            (
                target.0.as_u128(),
                time.seconds().0.saturating_sub_unsigned(timeout_s + 1),
            )
        })))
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
