//! Copies one table and applies its feed, until an ordered table is exact, and for ever for any other.
//!
//! The copy and the feed take turns, so that the position does not expire during a long copy, and so that each write
//! which the copy has missed is applied after it.

use std::cell::Cell;
use std::time::Duration;

use tokio::sync::{MutexGuard, Notify};

use super::context::{Context, Outcome, Pace};
use super::pair::{FULL_DELTAS, Pair, REMEDY, Start};
use super::replace::Replace;
use super::replay::Replay;
use super::replayer::Replayer;
use super::setup::Setup;
use super::transactions::{Ordered, PARTITIONS, Pending};
use super::{merge, snapshot};
use crate::error::{Error, say};
use crate::fault::{Backoff, Fault};
use crate::feed::Feed;
use crate::feed::change::{Change, Operation, Page};
use crate::migrate::constraints::Afterwards;
use crate::migrate::rows::{self, SETTLING};
use crate::migrate::rules::Rules;
use crate::migrate::schema;
use crate::migrate::standby::Phase;
use crate::migrate::standby::lease::Lease;
use crate::migrate::statements::Statements;
use crate::request::RING;
use crate::source::Source;

/// The copy gives way to the feed so many times within the TTL of the log.
const SLICES_PER_TTL: u32 = 4;
/// How often the source is asked whether it has begun to log a table.
const LOG_INTERVAL: Duration = Duration::from_secs(5);
/// How often a standby gets the progress of a copy.
const STORE_INTERVAL: Duration = Duration::from_secs(1);

enum Writer<'a> {
    Replay(Replay<'a>),
    Replace(Box<Replace<'a>>),
    Ordered(&'a Ordered<'a>),
}

/// What one attempt reads and writes.
struct Attempt<'a> {
    from: &'a Source<'a>,
    to: &'a Source<'a>,
    lease: Option<&'a Lease<'a>>,
    writer: Writer<'a>,
}

pub(super) struct Follower<'a> {
    context: &'a Context<'a>,
    pair: &'a Pair<'a>,
    backoff: Backoff,
    turn: Option<MutexGuard<'a, ()>>,

    partitions_max: Cell<usize>,
}

impl<'a> Follower<'a> {
    pub(super) fn new(pair: &'a Pair<'a>) -> Self {
        Self {
            context: pair.context,
            pair,
            backoff: pair.context.backoff(),
            turn: None,
            partitions_max: Cell::new(PARTITIONS),
        }
    }

    /// Ends when it is asked to and has caught up, or when it has handed its table to the replayer.
    pub(super) async fn run(
        mut self,
        setup: &Setup<'a>,
        replayer: &Replayer<'a>,
    ) -> Result<Outcome, Error> {
        let (pair, mut last_ranges) = (self.pair, None);
        while let Err(fault) = Box::pin(self.attempt()).await {
            let ranges = pair.saved().map(|saved| saved.ranges);
            if ranges != last_ranges {
                self.backoff.note_progress();
                last_ranges = ranges;
            }
            self.turn = None;
            if setup.is_stale(&[pair]).await {
                return Ok(Outcome::Stale);
            }
            self.backoff.pause(&pair.quoted, fault).await?;
        }
        if pair.is_ordered() {
            replayer.join(pair);
        }
        replayer
            .awaited
            .update(|count| count - usize::from(pair.can_be_ordered));
        Ok(Outcome::CaughtUp)
    }

    fn pace<T>(&self, change: impl FnOnce(&mut Pace) -> T) -> T {
        change(
            self.context
                .paces
                .borrow_mut()
                .entry(self.pair.target.clone())
                .or_default(),
        )
    }

    /// Notes whether an interruption would leave writes in flight.
    fn note_writing(&self, is_writing: bool) {
        self.pace(|pace| pace.settled_at = (!is_writing).then_some(Duration::ZERO));
    }

    /// Checks that the table can be followed, and that the target takes its stored rows.
    async fn prepare(&self) -> Result<(), Fault> {
        let (context, definition) = (self.context, self.pair.definition);
        if let Err(error) = definition.cdc.require(&definition.table, FULL_DELTAS) {
            // A new table often gets its options later, and must not stop the others.
            return Err(match self.pair.saved() {
                Some(_) if context.standby.is_none() => {
                    Fault::permanent(format!("{error}. {REMEDY}"))
                }
                _ if context.is_finishing.get() => Fault::Permanent(error),
                _ => Fault::Transient(format!("{error}; --exclude leaves a table out").into()),
            });
        }
        if context.standby.is_some() && definition.is_restoring(context.from).await {
            say(&format!(
                "{}: waiting until the source has restored it",
                self.pair.quoted
            ));
            // The end of the restore changes the definitions, which ends this follower.
            return std::future::pending().await;
        }
        // A new mask holds up only its own table, which goes on after a grant.
        self.pair.check_masks().await?;
        if context.standby.is_some() {
            return Ok(());
        }
        let afterwards = if context.settings.copies_schema {
            Afterwards::OfSource
        } else {
            Afterwards::Own
        };
        let (_altering, declared) = (context.altering.lock().await, definition.declarations());
        (context
            .constraints
            .suspend(&definition.table, &declared, afterwards))
        .await
    }

    async fn attempt(&mut self) -> Result<(), Fault> {
        let (context, pair) = (self.context, self.pair);
        self.prepare().await?;
        let lease = pair.lease().await?;
        let from = pair.source().await?;
        let to = Source::new(context.to, from.table.clone()).await?;
        if pair.saved().is_some() && !pair.is_ordered() && (!to.takes_times || to.table.has_lists())
        {
            let now = context.from.environment.monotonic();
            let settled_at = self.pace(|pace| *pace.settled_at.get_or_insert(now + SETTLING));
            tokio::time::sleep(settled_at.saturating_sub(now)).await;
        }
        self.note_writing(false);
        if pair.followed().is_none_or(|followed| followed.is_outdated) {
            self.begin(&Pair::feed(&from), &to, lease.as_ref()).await?;
        }
        let statements = Statements::new(context.to);
        let (ordered, lease) = match lease {
            Some(lease) if pair.is_ordered() => (Some(Ordered::new(pair, lease)), None),
            lease => (None, lease),
        };
        let writer = match &ordered {
            Some(ordered) => Writer::Ordered(ordered),
            None if to.takes_times => Writer::Replay(Replay::new(&from, &to, &statements)),
            None => {
                let unique = pair.definition.unique_indexes();
                Writer::Replace(Box::new(
                    Replace::new(&from, &to, &statements, unique).await?,
                ))
            }
        };
        let attempt = Attempt {
            from: &from,
            to: &to,
            lease: lease
                .as_ref()
                .or(ordered.as_ref().map(|ordered| &ordered.lease)),
            writer,
        };
        self.follow(&attempt).await
    }

    /// Empties an outdated table, and notes the first position.
    async fn begin(
        &mut self,
        feed: &Feed<'_>,
        to: &Source<'_>,
        lease: Option<&Lease<'_>>,
    ) -> Result<(), Fault> {
        let (context, pair) = (self.context, self.pair);
        let is_outdated = pair.followed().is_some();
        // The standby keeps the old rows only in this state.
        if is_outdated && pair.phase() != Some(Phase::Copying) {
            return Err(Fault::Altered);
        }
        let is_empty = is_outdated || to.is_empty(RING).await?;
        // A copy deletes nothing, so only an empty table can do without the feed until its turn.
        if is_empty {
            self.turn = Some(context.copying.lock().await);
            if !pair.definitions.is_current(context.from).await? {
                return Err(Fault::Altered);
            }
        }
        let position = match feed.now().await {
            // The source is a standby that copies this table, which may take longer than the retry timeout.
            Err(Fault::Permanent(error)) if Feed::is_off(&error) => {
                self.turn = None;
                tokio::time::sleep(LOG_INTERVAL).await;
                self.backoff.note_progress();
                return Err(Fault::Transient(
                    "the source logs no changes of it yet".into(),
                ));
            }
            position => position?,
        };
        if let Some(lease) = lease.filter(|_| is_outdated) {
            // Somebody may have written to the table while it waited for its turn.
            lease.confirm().await?;
            pair.check_writers(lease, "it must be copied again").await?;
            self.truncate().await?;
        }
        let start = match (is_empty, context.settings.copies_rows) {
            // A table that was created since would otherwise lack its first rows.
            (true, _) => Start::Empty,
            (false, true) => Start::Filled,
            (false, false) => Start::Equal,
        };
        pair.begin(position, start)?;
        pair.store(lease, None).await
    }

    async fn truncate(&self) -> Result<(), Fault> {
        let statement = format!("TRUNCATE {}", self.pair.quoted);
        let refusal = |why| Fault::permanent(format!("the target refuses {statement}: {why}"));
        (schema::execute(self.context.to, &statement).await?).map_err(refusal)?;
        say(&format!("On the target: {statement}"));
        Ok(())
    }

    async fn follow(&mut self, attempt: &Attempt<'_>) -> Result<(), Fault> {
        let (context, pair, feed) = (self.context, self.pair, Pair::feed(attempt.from));
        let mut position = pair.followed().expect("it has begun").position;
        // The times that the feed must reach before the copy goes on, before the rows are exact, and before it ends.
        let (mut goal, mut exact, mut end) = (None, None, None);
        let mut may_copy = self.turn.is_some();
        let mut may_lack_rules = context.standby.is_none();
        loop {
            if may_copy && !pair.is_copied() {
                self.note_writing(true);
                self.pace(|pace| pace.exact_at = None);
                self.copy(attempt).await?;
                self.note_writing(false);
                goal = None;
            }
            let is_copied = pair.is_copied();
            let is_exact = is_copied && pair.phase() != Some(Phase::Copying);
            if is_copied {
                self.turn = None;
            }
            if is_copied && std::mem::take(&mut may_lack_rules) {
                let _altering = context.altering.lock().await;
                // What the target refuses stays in the state file, and counts when the command ends.
                Box::pin(context.constraints.resume_rules(&pair.quoted)).await?;
            }
            if !is_copied && goal.is_none() {
                goal = Some(feed.now().await?);
            } else if is_copied && !is_exact && exact.is_none() {
                let end = feed.end().await?;
                exact = Some(self.pace(|pace| *pace.exact_at.get_or_insert(end)));
                goal = Some(feed.now().await?);
            }
            if is_copied && end.is_none() && context.is_finishing.get() {
                end = Some(feed.end().await?);
            }
            let page = match (&attempt.writer, &goal) {
                (Writer::Ordered(_), None) => return Ok(()),
                (Writer::Ordered(_), Some(goal)) if goal.place() > position.place() => {
                    feed.page_until(&position, goal).await
                }
                (Writer::Ordered(_), Some(_)) if is_copied => return Ok(()),
                _ => feed.page(&position).await,
            };
            let page = pair.admit(attempt.lease, page).await?;
            // A column that was dropped and added again looks the same in the feed.
            if !pair.definitions.is_current(context.from).await? {
                return Err(Fault::Altered);
            }
            let reaches = |time: Option<i64>| time.is_some_and(|time| page.reaches(time));
            let (is_exact, has_ended) = (is_exact || reaches(exact), reaches(end));
            let has_goal = reaches(goal.as_ref().map(|goal| goal.micros()));
            position = page.position.clone();
            self.apply(attempt, page, is_exact).await?;
            if is_copied {
                self.backoff.note_progress();
            }
            if has_ended && is_exact {
                return Ok(());
            }
            may_copy = !is_copied && has_goal && self.take_turn();
        }
    }

    /// Copies for one slice of time, and meanwhile stores how far it is.
    async fn copy(&self, attempt: &Attempt<'_>) -> Result<(), Fault> {
        let (context, pair, has_ended) = (self.context, self.pair, Notify::new());
        let ttl = pair.definition.cdc.ttl();
        let slice = ttl.map_or(Duration::MAX, |ttl| {
            Duration::from_secs(ttl) / SLICES_PER_TTL
        });
        // Without write times, a copied row would replace what somebody else has written.
        if let Some(lease) = attempt.lease.filter(|_| !attempt.to.takes_times) {
            pair.check_writers(lease, "its copy is not whole").await?;
        }
        let copying = async {
            if let Writer::Ordered(table) = attempt.writer {
                let exact = Source::exact(context.from, attempt.from.table.clone()).await?;
                snapshot::copy(table, &exact, slice).await?;
            } else {
                let (sides, mut rules) = ([attempt.from, attempt.to], None);
                // A standby exempts its follower from them.
                if context.standby.is_none() {
                    let _altering = context.altering.lock().await;
                    rules = Some(Box::pin(Rules::for_copy(sides, context.constraints)).await?);
                }
                let (state, jobs) = (context.state(), context.settings.jobs);
                rows::copy(sides, state, jobs, Some(slice), rules.as_ref()).await?;
            }
            has_ended.notify_one();
            Ok::<_, Fault>(())
        };
        let storing = async {
            loop {
                let is_last = tokio::time::timeout(STORE_INTERVAL, has_ended.notified())
                    .await
                    .is_ok();
                pair.store(attempt.lease, None).await?;
                if is_last {
                    return Ok(());
                }
            }
        };
        Box::pin(futures_util::future::try_join(copying, storing))
            .await
            .map(drop)
    }

    fn take_turn(&mut self) -> bool {
        self.turn = (self.turn.take()).or_else(|| self.context.copying.try_lock().ok());
        // Waiting for another table is no failure.
        if self.turn.is_none() {
            self.backoff.note_progress();
        }
        self.turn.is_some()
    }

    /// Writes changes row by row, and suspends the rules that refuse one. A standby exempts its follower from those.
    /// Once the table is copied, they stay suspended for this attempt, or a busy row would have a view built again and again.
    async fn write(&self, attempt: &Attempt<'_>, changes: &[Change]) -> Result<(), Fault> {
        let (context, mut lifted) = (self.context, Vec::new());
        loop {
            let written = match &attempt.writer {
                Writer::Replay(replay) => replay.apply(changes).await,
                Writer::Replace(replace) => replace.apply(changes).await,
                Writer::Ordered(_) => unreachable!("it takes whole transactions"),
            };
            let refusal = match written {
                Err(Fault::Permanent(refusal)) if context.standby.is_none() => refusal.0,
                written => return written,
            };
            let altering = context.altering.lock().await;
            let sides = [attempt.from, attempt.to];
            let rules = Box::pin(Rules::for_changes(sides, context.constraints)).await?;
            if !Box::pin(rules.lift(&refusal, &mut lifted)).await? {
                return Err(Fault::Permanent(Error(rules.explain(&refusal))));
            }
            drop(altering);
            // The refusal has left other writes in flight.
            tokio::time::sleep(SETTLING).await;
        }
    }

    /// With `is_exact`, the table is a copy of the source's once it has the page.
    async fn apply(&self, attempt: &Attempt<'_>, page: Page, is_exact: bool) -> Result<(), Fault> {
        let (context, pair) = (self.context, self.pair);
        if let Writer::Ordered(table) = attempt.writer {
            let mut pending = Pending::new(std::slice::from_ref(table), &self.partitions_max);
            for part in merge::parts(0, page.changes) {
                pending.push(vec![part]).await?;
            }
            pending.flush().await?;
            pair.update(|followed| followed.position = page.position)?;
            return pair.store(attempt.lease, None).await;
        }
        let mut changes = page.changes.as_slice();
        self.note_writing(true);
        let truncation =
            (changes.iter()).rposition(|change| change.operation == Operation::Truncate);
        if let Some(at) = truncation {
            self.truncate().await?;
            changes = changes.split_at(at + 1).1;
        }
        if !changes.is_empty() {
            let _permit = context.applying.acquire().await;
            if let Some(lease) = attempt.lease {
                lease.confirm().await?;
            }
            self.write(attempt, changes).await?;
        }
        self.note_writing(false);
        context.count_applied(page.changes.len());
        pair.update(|followed| followed.position = page.position.clone())?;
        if truncation.is_some() {
            context.state().save()?;
        }
        // The position of an idle strongly consistent table stands still.
        let is_idle = page.changes.is_empty() && !attempt.from.takes_times;
        let now = is_idle.then(|| context.from.environment.wall_micros());
        let current_at = is_exact.then(|| now.unwrap_or(page.position.micros()));
        pair.store(attempt.lease, current_at).await?;
        if let Some(current_at) = current_at {
            pair.set_phase(Phase::Following).await?;
            context.show(&pair.quoted, current_at);
        }
        Ok(())
    }
}
