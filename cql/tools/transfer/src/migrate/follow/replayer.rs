//! Applies the transactions of all ordered tables, cut by cut. A table joins once its own follower has made it exact.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use scylla::value::CqlTimestamp;

use super::context::{Context, Outcome};
use super::cut;
use super::merge::Merge;
use super::pair::Pair;
use super::setup::Setup;
use super::transactions::{Ordered, PARTITIONS, Pending};
use crate::error::Error;
use crate::fault::{Backoff, Fault};
use crate::migrate::standby::Phase;
use crate::migrate::statements::REQUESTS;
use crate::source::Source;

/// Changes gather for so long, because large transactions cost the standby less.
const BUSY_INTERVAL: Duration = Duration::from_millis(200);
const IDLE_INTERVAL: Duration = Duration::from_millis(500);
/// A cut visits every tablet, so many tablets get fewer cuts, within what health expects.
const INTERVAL_MAX: Duration = Duration::from_secs(2);
const CUT_SHARE: u32 = 5;
/// How often idle tables store their positions, and how many at a time.
const HEARTBEAT: Duration = Duration::from_secs(1);
const HEARTBEAT_TABLES: usize = 32;

pub(super) struct Replayer<'a> {
    context: &'a Context<'a>,
    setup: &'a Setup<'a>,
    joined: RefCell<Vec<&'a Pair<'a>>>,
    /// How many own followers may still hand over their tables.
    pub(super) awaited: Cell<usize>,
    partitions_max: Cell<usize>,
    backoff: Backoff,
}

/// The tables of one attempt, by the indexes of the merge.
#[derive(Default)]
struct Attempt<'a> {
    tables: Vec<Ordered<'a>>,
    sources: Vec<Source<'a>>,
    merge: Merge,
    /// The monotonic time of the last heartbeat, and the table whose turn is next.
    heartbeat: (Duration, usize),
}

impl<'a> Replayer<'a> {
    pub(super) fn new(context: &'a Context<'a>, setup: &'a Setup<'a>) -> Self {
        Self {
            context,
            setup,
            joined: RefCell::default(),
            awaited: Cell::new(0),
            partitions_max: Cell::new(PARTITIONS),
            backoff: context.backoff(),
        }
    }

    pub(super) fn join(&self, pair: &'a Pair<'a>) {
        pair.has_joined.set(true);
        self.joined.borrow_mut().push(pair);
    }

    pub(super) async fn run(&self) -> Result<Outcome, Error> {
        loop {
            let Err(fault) = Box::pin(self.attempt()).await else {
                return Ok(Outcome::CaughtUp);
            };
            let joined = self.joined.borrow().clone();
            if self.setup.is_stale(&joined).await {
                return Ok(Outcome::Stale);
            }
            self.backoff
                .pause("cannot apply transactions", fault)
                .await?;
        }
    }

    async fn attempt(&self) -> Result<(), Fault> {
        let (context, mut attempt) = (self.context, Attempt::default());
        let environment = context.from.environment;
        loop {
            let is_last = context.is_finishing.get() && self.awaited.get() == 0;
            self.admit_joined(&mut attempt).await?;
            let (began, applied) = (environment.monotonic(), context.applied.get());
            let clock = self.source_clock().await?;
            let frontier = async |table: usize, raises: bool| {
                let joined = attempt.tables.get(table).zip(attempt.sources.get(table));
                let (Ordered { pair, lease, .. }, source) = joined.expect("it has joined");
                let feed = Pair::feed(source);
                let read = if raises {
                    feed.now().await
                } else {
                    feed.frontier().await
                };
                pair.unless_gap(lease, read)
                    .await
                    .map_err(|fault| pair.blame(fault))
            };
            let (frontiers, until) = cut::find(attempt.sources.len(), frontier).await?;
            let cost = environment.monotonic() - began;
            attempt.merge.extend(frontiers, until);
            self.apply_cut(&mut attempt).await?;
            self.conclude(&mut attempt, clock, is_last).await?;
            self.backoff.note_progress();
            if is_last {
                return Ok(());
            }
            let is_idle = context.applied.get() == applied;
            let interval = if is_idle {
                IDLE_INTERVAL
            } else {
                BUSY_INTERVAL
            };
            let interval = (cost * CUT_SHARE).clamp(interval, INTERVAL_MAX);
            tokio::time::sleep((began + interval).saturating_sub(environment.monotonic())).await;
        }
    }

    async fn admit_joined(&self, attempt: &mut Attempt<'a>) -> Result<(), Fault> {
        let new = Vec::from_iter(
            self.joined
                .borrow()
                .iter()
                .skip(attempt.tables.len())
                .copied(),
        );
        for pair in new {
            let lease = pair
                .lease()
                .await?
                .expect("only a standby has ordered tables");
            // Another follower may have begun a new copy meanwhile.
            let followed = pair
                .followed()
                .filter(|one| !one.is_outdated && pair.is_copied());
            attempt.merge.join(followed.ok_or(Fault::Altered)?.position);
            pair.check_masks().await?;
            attempt.sources.push(pair.source().await?);
            pair.is_behind.set(lease.is_behind());
            attempt.tables.push(Ordered::new(pair, lease));
        }
        Ok(())
    }

    async fn source_clock(&self) -> Result<i64, Error> {
        let query = "SELECT currentTimestamp() FROM system.local WHERE key = 'local'";
        let rows: Vec<(CqlTimestamp,)> = self.context.from.query(query, ()).await?;
        let time = rows.first().ok_or("the source does not tell its time")?;
        Ok(time.0.0.saturating_mul(1_000))
    }

    async fn apply_cut(&self, attempt: &mut Attempt<'a>) -> Result<(), Fault> {
        let Attempt {
            tables,
            sources,
            merge,
            ..
        } = attempt;
        let (tables, sources) = (&*tables, &*sources);
        let mut pending = Pending::new(tables, &self.partitions_max);
        loop {
            let pages = stream::iter(merge.wanted()).map(async |(at, [after, end])| {
                let (table, source) = tables.get(at).zip(sources.get(at)).expect("it has joined");
                let page = Pair::feed(source).page_until(&after, &end).await;
                let page = table.pair.admit(Some(&table.lease), page).await;
                page.map(|page| (at, page))
                    .map_err(|fault| table.pair.blame(fault))
            });
            let pages: Vec<_> = pages.buffer_unordered(REQUESTS).try_collect().await?;
            // A new table may have parts of these transactions, and the feed does not tell a column from its namesake.
            if !self.setup.definitions.is_current(self.context.from).await? {
                return Err(Fault::Altered);
            }
            for (table, page) in pages {
                merge.add(table, page);
            }
            while let Some(transaction) = merge.next() {
                if pending.push(transaction).await? {
                    self.backoff.note_progress();
                }
            }
            if merge.wanted().is_empty() {
                return pending.flush().await;
            }
        }
    }

    /// All tables now have one state of the source, which is not older than its `clock`.
    async fn conclude(
        &self,
        attempt: &mut Attempt<'a>,
        clock: i64,
        is_last: bool,
    ) -> Result<(), Fault> {
        self.setup.release_held_back().await?;
        let now = self.context.from.environment.monotonic();
        let (count, (beaten_at, turn)) = (attempt.tables.len(), attempt.heartbeat);
        let beats = is_last || now >= beaten_at + HEARTBEAT;
        let mut writes = Vec::new();
        for (at, Ordered { pair, lease, .. }) in attempt.tables.iter().enumerate() {
            if let Some(position) = attempt.merge.idle_position(at) {
                pair.update(|followed| followed.position = position.clone())?;
            }
            if pair.is_behind.take()
                || pair.phase() != Some(Phase::Following)
                || pair.has_new_link()
            {
                pair.store(Some(lease), Some(clock)).await?;
                pair.set_phase(Phase::Following).await?;
            } else if beats && (at + count - turn) % count < HEARTBEAT_TABLES {
                let followed = pair.followed().expect("it has joined");
                writes.push(lease.advance(&followed.position, Some(clock)));
            }
            self.context.show(&pair.quoted, clock);
        }
        if let Some(standby) = self.context.standby.as_ref().filter(|_| !writes.is_empty()) {
            standby.commit(&writes).await?;
            attempt.heartbeat = (now, (turn + HEARTBEAT_TABLES) % count);
        }
        Ok(())
    }
}
