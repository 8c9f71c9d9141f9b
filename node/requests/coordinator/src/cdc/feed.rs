//! `CHANGES(t)`: the changes after a position, up to a frontier that no acknowledged write can still precede.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::cdc::{
    FeedKey, FeedPage, FeedPosition, MAX_DELAY_MICROS, MergedRecords, PositionError, RecordMerge,
    oldest_kept,
};
use cql_mutation::{Order, Slice, Slices};
use cql_schema::Table;
use cql_types::{CdcStream, Consistency, TableId, WriteTime, length_u32, timeuuid_micros};
use node_cluster::ClusterState;
use node_env::{Deadline, injected_bug};
use node_replica::{
    LogPosition, ReadCause, ReadDeadline, ReadError, ReadPage, RequestContext, WriteError,
};
use tokio::sync::Semaphore;

use super::frontier::Groups;
use super::log_reader::{LogRead, LogReader, Tokens};
use crate::options::RequestOptions;

const MICROS: i64 = 1_000_000;

/// An eventually consistent feed stays this far behind its clock: the delay of a write, two seconds
/// between the clocks of nodes, and one to spare.
const LAG_MICROS: i64 = MAX_DELAY_MICROS + 3 * MICROS;

/// Every step visits all tablets, so a reader that has caught up lets changes gather for this long.
const EVENTUAL_STEP: Duration = Duration::from_secs(1);
const STRONG_STEP: Duration = Duration::from_millis(100);

/// No change is due for this long if an eventually consistent log has none beyond the frontier.
const IDLE_STEP: Duration = Duration::from_secs(3);

/// The tablets of an idle table commit the time this often, so that positions do not expire.
const RENEWAL_SECONDS: u32 = 60;

/// The feeds of a shard watch at most so many tablets, because each may hold a call to another node. Further feeds poll.
const WATCHES_MAX: usize = 256;

/// What a client asks of a feed.
#[derive(Debug, Clone)]
pub struct FeedRequest {
    /// The [feed table](cql_schema::cdc::feed_table) whose rows it wants.
    pub feed: Arc<Table>,
    /// Where they begin.
    pub start: FeedStart,
    /// The streams to merge.
    pub streams: RangeInclusive<CdcStream>,
    /// The page ends with the write or transaction that reaches so many rows.
    pub limit: u64,
}

/// Where a page of a feed begins.
#[derive(Debug, Clone)]
pub enum FeedStart {
    /// At the oldest change that is kept.
    Oldest,
    /// The page has only a position, which all writes that are acknowledged later follow.
    Now,
    /// The same, but it commits no new time, and all transactions up to that position are decided.
    Frontier,
    /// The page has only a position, which all writes follow that the table has ever had.
    Created,
    /// After a position of an earlier page.
    After(FeedPosition),
    /// After the first position, up to and with the second. The page does not wait for changes.
    Between(Box<[FeedPosition; 2]>),
}

/// Serves the feeds of one shard.
pub(crate) struct Feed {
    pub(crate) logs: LogReader,
    watches: Semaphore,
    /// For each table, the generation of its log that all groups are known to have fenced.
    fenced: RefCell<BTreeMap<TableId, WriteTime>>,
}

/// One request.
struct Poll<'p> {
    feed: &'p Feed,
    request: &'p FeedRequest,
    base: &'p Arc<Table>,
    read: LogRead<'p>,
    /// Until then it waits for changes.
    waits_until: Deadline,
}

impl Feed {
    pub(crate) const fn new(logs: LogReader) -> Self {
        Self {
            logs,
            watches: Semaphore::const_new(WATCHES_MAX),
            fenced: RefCell::new(BTreeMap::new()),
        }
    }

    /// Reads a page.
    pub(crate) async fn read(
        self: Rc<Self>,
        request: FeedRequest,
        options: RequestOptions,
    ) -> Result<ReadPage, ReadError> {
        let reader = &self.logs.reader;
        let timeout = options
            .timeout
            .unwrap_or_else(|| reader.options.get().read_timeout);
        let (deadline, (base, log)) = (
            ReadDeadline::after(timeout),
            self.logs.tables(&request.feed)?,
        );
        // Drivers default to LOCAL_ONE, which would skip the writes that one replica lacks.
        let level = Some(options.level)
            .filter(|level| matches!(level, Consistency::LocalQuorum | Consistency::All))
            .unwrap_or(Consistency::Quorum);
        let poll = Poll {
            feed: &self,
            request: &request,
            base: &base,
            read: LogRead {
                log: &log,
                context: RequestContext::new(&reader.local.state(), level, deadline.at),
                depends_on: Cell::new(LogPosition::NONE),
            },
            waits_until: Deadline::after(timeout / 2),
        };
        let page = deadline
            .at
            .run(poll.run())
            .await
            .map_err(|_| deadline.timed_out())??;
        Ok(ReadPage::of(page.finish(), poll.read.depends_on.get()))
    }
}

fn raft_failed(error: WriteError) -> ReadError {
    match error {
        WriteError::Unavailable(unavailable) => ReadError::Unavailable(unavailable),
        error @ WriteError::Overloaded(_) => {
            ReadError::Overloaded(ReadCause::Raft(Box::new(error)))
        }
        error => ReadError::Timeout(ReadCause::Raft(Box::new(error))),
    }
}

impl Poll<'_> {
    fn now(&self) -> WriteTime {
        self.feed.logs.reader.local.replica().clock().newest_time()
    }

    fn truncation(&self) -> WriteTime {
        self.feed
            .logs
            .reader
            .local
            .state()
            .last_truncation([self.base.id])
    }

    fn tablets(&self) -> Result<Vec<Tokens>, ReadError> {
        self.feed.logs.tablets(self.read.log, &self.request.streams)
    }

    fn groups<'g>(&'g self, tablets: &'g [Tokens], truncation: WriteTime) -> Groups<'g> {
        let reader = &self.feed.logs.reader;
        Groups {
            client: &reader.replicated.strong,
            table: self.base,
            truncation,
            tablets,
            context: self.read.context,
            bugs: reader.local.state().local.bugs,
        }
    }

    async fn pause(&self, duration: Duration) {
        tokio::time::sleep(duration.min(self.waits_until.remaining())).await;
    }

    async fn run(&self) -> Result<FeedPage, ReadError> {
        match &self.request.start {
            FeedStart::Now | FeedStart::Frontier => Ok(FeedPage::new(self.present().await?)),
            FeedStart::Created => Ok(FeedPage::new(self.before_all_writes().await?)),
            FeedStart::Oldest => {
                let mut position = self.present().await?;
                position.key = position.key.min(oldest_kept(self.base, self.now()));
                self.follow(position).await
            }
            FeedStart::After(position) => self.follow(self.accept(position)?).await,
            FeedStart::Between(both) => {
                let [after, last] = &**both;
                self.read_until(self.accept(after)?, self.accept(last)?.key)
                    .await
            }
        }
    }

    /// The next changes after a position, for which it waits.
    async fn follow(&self, position: FeedPosition) -> Result<FeedPage, ReadError> {
        let (mut page, mut may_renew) = (FeedPage::new(position), true);
        loop {
            self.let_changes_gather(page.position().key.time).await;
            let is_current = self.check(page.position())?;
            if self.truncation() > page.position().truncation {
                return Ok(self.truncated(page.position().clone()));
            }
            // The client prepares its statement again, and gets the new columns.
            if !is_current {
                return Ok(page);
            }
            if let Some(empty) = self.look_ahead(page.position()).await? {
                page = empty;
                self.pause(IDLE_STEP).await;
                if self.waits_until.has_passed() && self.truncation() == page.position().truncation
                {
                    return Ok(page);
                }
                continue;
            }
            let has_caught_up = self.step(&mut page, std::mem::take(&mut may_renew)).await?;
            if page.is_empty() && has_caught_up && self.base.is_strongly_consistent {
                self.await_write(page.position()).await?;
            }
            if !page.is_empty() || self.waits_until.has_passed() {
                return Ok(page);
            }
            tokio::task::yield_now().await;
        }
    }

    /// The next changes after a position, up to a key that has been a frontier.
    async fn read_until(
        &self,
        position: FeedPosition,
        last: FeedKey,
    ) -> Result<FeedPage, ReadError> {
        let mut page = FeedPage::new(position);
        loop {
            let is_current = self.check(page.position())?;
            if self.truncation() > page.position().truncation {
                return Ok(self.truncated(page.position().clone()));
            }
            if !is_current || last <= page.position().key {
                return Ok(page);
            }
            let (tablets, limit) = (self.tablets()?, self.request.limit);
            if let Some(merged) = self
                .read_valid(page.position(), &tablets, last, limit)
                .await?
                && page.add((self.base, &self.request.feed), &merged, last, limit)?
            {
                page.end_at(last);
                return Ok(page);
            }
            if !page.is_empty() || self.waits_until.has_passed() {
                return Ok(page);
            }
            tokio::task::yield_now().await;
        }
    }

    /// Checks a position of the client, and narrows it to the streams of the request.
    fn accept(&self, position: &FeedPosition) -> Result<FeedPosition, ReadError> {
        // Its last page came from a node that knew more of group 0 than this one does.
        let known = self.feed.logs.reader.local.state().time();
        if position.table == self.base.id && known < position.generation.max(position.truncation) {
            return Err(ReadError::stale());
        }
        self.check(position)?;
        Ok(FeedPosition {
            streams: self.request.streams.clone(),
            ..position.clone()
        })
    }

    /// The position that all later writes follow.
    async fn present(&self) -> Result<FeedPosition, ReadError> {
        let log = self.base.active_cdc_log();
        let log = log.ok_or_else(|| PositionError::without_log(self.base))?;
        let settles =
            matches!(self.request.start, FeedStart::Frontier) && self.base.is_strongly_consistent;
        loop {
            let (tablets, truncation) = (self.tablets()?, self.truncation());
            let groups = self.groups(&tablets, truncation);
            let key = if settles {
                self.settled_frontier(&groups, log.generation).await?
            } else {
                self.frontier(&groups, None, true).await?
            };
            if let Some(key) = key {
                return Ok(FeedPosition {
                    key,
                    table: self.base.id,
                    generation: log.generation,
                    truncation,
                    streams: self.request.streams.clone(),
                });
            }
        }
    }

    /// The position just before the first change, whatever clock has given that its time.
    async fn before_all_writes(&self) -> Result<FeedPosition, ReadError> {
        let present = self.present().await?;
        let created = self.creation(&present)?;
        let (oldest, skewed) = (
            oldest_kept(self.base, self.now()),
            FeedKey::after(WriteTime(created.0 - LAG_MICROS)),
        );
        let key = oldest.min(skewed).min(present.key);
        let (last, mut position) = (present.key, FeedPosition { key, ..present });
        if let Some(merged) = self
            .read_valid(&position, &self.tablets()?, last, 1)
            .await?
        {
            position.key = self.before_first(&position, &merged, last)?;
        }
        Ok(position)
    }

    /// When the table was created, if its log has all writes since then.
    fn creation(&self, present: &FeedPosition) -> Result<WriteTime, PositionError> {
        let (state, id) = (self.feed.logs.reader.local.state(), self.base.id);
        // A table that was created with its log has the time of the first generation in its ID.
        let created = (state.created_with_id(id)).or_else(|| timeuuid_micros(&id.0).map(WriteTime));
        let is_converted = (state.conversion(id)).is_some_and(|one| one.last_time.is_some());
        let generation = present.generation;
        if (created != Some(generation) || present.truncation > generation || is_converted)
            && !injected_bug!(state.local.bugs, CdcCreatedWithoutCheck)
        {
            Err(PositionError::NotSinceCreation)
        } else if FeedKey::after(generation) < oldest_kept(self.base, self.now()) {
            Err(PositionError::Expired)
        } else {
            Ok(generation)
        }
    }

    /// The key just before the first change that follows a position.
    fn before_first(
        &self,
        position: &FeedPosition,
        merged: &MergedRecords,
        frontier: FeedKey,
    ) -> Result<FeedKey, ReadError> {
        let mut first = FeedPage::new(position.clone());
        first.add((self.base, &self.request.feed), merged, frontier, 1)?;
        let before = FeedKey::after(first.position().key.time.previous());
        Ok(position.key.max(before))
    }

    /// Checks that no gap follows a position, and returns whether the table is still that of the statement.
    fn check(&self, position: &FeedPosition) -> Result<bool, ReadError> {
        let (base, _) = self.feed.logs.tables(&self.request.feed)?;
        position.check(&base, &self.request.streams, self.now())?;
        Ok(base.version == self.request.feed.version)
    }

    fn truncated(&self, mut position: FeedPosition) -> FeedPage {
        let truncation = self.truncation();
        // A coordinator that had missed the truncation may have delivered later writes, which must come again.
        if !self.base.is_strongly_consistent {
            position.key = position
                .key
                .min(FeedKey::after(WriteTime(truncation.0 - LAG_MICROS)));
        }
        let mut page = FeedPage::new(position);
        page.add_truncation(truncation);
        page
    }

    async fn let_changes_gather(&self, since: WriteTime) {
        let (lag, step) = if self.base.is_strongly_consistent {
            (0, STRONG_STEP)
        } else {
            (LAG_MICROS, EVENTUAL_STEP)
        };
        let gathered = u64::try_from(self.now().0 - lag - since.0).unwrap_or(0);
        if let Some(rest) = step.checked_sub(Duration::from_micros(gathered)) {
            self.pause(rest).await;
        }
    }

    /// The key up to which the log is complete, which it is known to be up to `known`. `None`, after
    /// a pause, if this node and a Raft group disagree on a split, a merge or a truncation.
    async fn frontier(
        &self,
        groups: &Groups<'_>,
        known: Option<FeedKey>,
        renews: bool,
    ) -> Result<Option<FeedKey>, ReadError> {
        if !self.base.is_strongly_consistent {
            return Ok(Some(FeedKey::after(WriteTime(self.now().0 - LAG_MICROS))));
        }
        let finding = async {
            let key = FeedKey::after(groups.last_write_time(renews).await?);
            if Some(key) > known {
                groups.advance_to(key.time).await?;
            }
            Ok(key)
        };
        match finding.await {
            Ok(key) => Ok(Some(key)),
            Err(WriteError::Stale) => {
                tokio::time::sleep(STRONG_STEP).await;
                Ok(None)
            }
            Err(error) => Err(raft_failed(error)),
        }
    }

    /// A frontier that is not before any commit, and up to which all transactions are decided.
    /// `None`, after a pause, in the cases of [`Self::frontier`] and while a transaction is undecided.
    async fn settled_frontier(
        &self,
        groups: &Groups<'_>,
        generation: WriteTime,
    ) -> Result<Option<FeedKey>, ReadError> {
        let finding = async {
            self.fence(groups, generation).await?;
            let mut settled = groups.settle().await?;
            if self.needs_renewal(FeedKey::after(settled.time)) {
                groups.last_write_time(true).await?;
                settled = groups.settle().await?;
            }
            groups.finish(settled).await?;
            Ok(FeedKey::after(settled.time))
        };
        match finding.await {
            Ok(key) => return Ok(Some(key)),
            Err(WriteError::Stale) => {}
            // A replica ends its wait for a transaction as `Unreachable`, which arrives from another node as `Failed`.
            Err(WriteError::Unreachable(_) | WriteError::Failed(_))
                if !self.waits_until.has_passed() => {}
            Err(error) => return Err(raft_failed(error)),
        }
        tokio::time::sleep(STRONG_STEP).await;
        Ok(None)
    }

    /// Makes sure that all later leaders capture their writes. For a whole table, a shard does that once.
    async fn fence(&self, groups: &Groups<'_>, generation: WriteTime) -> Result<(), WriteError> {
        if self.feed.fenced.borrow().get(&self.base.id) == Some(&generation) {
            return Ok(());
        }
        groups.fence(generation).await?;
        if CdcStream::all().all(|stream| self.request.streams.contains(&stream)) {
            let state = self.feed.logs.reader.local.state();
            let mut fenced = self.feed.fenced.borrow_mut();
            fenced.retain(|table, _| state.schema.table_by_id(*table).is_some());
            fenced.insert(self.base.id, generation);
        }
        Ok(())
    }

    fn needs_renewal(&self, key: FeedKey) -> bool {
        let former = self.base.dependents.cdc_log.and_then(|log| log.former_ttl);
        let ttls = former
            .map(|(ttl, _)| ttl)
            .into_iter()
            .chain([self.base.options.cdc.ttl]);
        let quarters = ttls.filter(|ttl| *ttl != 0).map(|ttl| ttl / 4);
        self.now().0 - key.time.0 > i64::from(quarters.fold(RENEWAL_SECONDS, Ord::min)) * MICROS
    }

    /// Adds the next changes to an empty page, and returns whether it has reached the frontier.
    async fn step(&self, page: &mut FeedPage, may_renew: bool) -> Result<bool, ReadError> {
        let (position, tablets) = (page.position().clone(), self.tablets()?);
        let groups = self.groups(&tablets, position.truncation);
        let renews = may_renew && self.needs_renewal(position.key);
        let Some(frontier) = self.frontier(&groups, Some(position.key), renews).await? else {
            return Ok(false);
        };
        if frontier <= position.key {
            return Ok(true);
        }
        let FeedRequest { feed, limit, .. } = self.request;
        let Some(merged) = self
            .read_valid(&position, &tablets, frontier, *limit)
            .await?
        else {
            return Ok(false);
        };
        if matches!(self.request.start, FeedStart::Oldest) {
            // The first rows have the position before them, which would otherwise be about to expire.
            let key = self.before_first(&position, &merged, frontier)?;
            *page = FeedPage::new(FeedPosition { key, ..position });
        }
        page.add((self.base, feed), &merged, frontier, *limit)?;
        Ok(page.position().key == frontier)
    }

    /// The first records after a position, up to a frontier; `None` if some may be missing.
    async fn read_valid(
        &self,
        position: &FeedPosition,
        tablets: &[Tokens],
        frontier: FeedKey,
        limit: u64,
    ) -> Result<Option<MergedRecords>, ReadError> {
        let merged = self.merge(tablets, (position.key, frontier), limit).await?;
        // Records may have expired during the read. A tablet that was split meanwhile may have logged
        // a prepared transaction in the half that was read first.
        let is_valid = self.check(position)?
            && self.truncation() == position.truncation
            && (!self.base.is_strongly_consistent || self.tablets()? == tablets);
        Ok(is_valid.then_some(merged))
    }

    async fn merge(
        &self,
        tablets: &[Tokens],
        (after, last): (FeedKey, FeedKey),
        limit: u64,
    ) -> Result<MergedRecords, ReadError> {
        let slices = Slices::new([Slice {
            start: after.end(),
            end: last.end(),
        }]);
        let streams = &self.request.streams;
        let stream_count = streams.end().index() - streams.start().index() + 1;
        let partitions = tablets.len().max(stream_count.into()) as u64;
        let merge = RecordMerge::new(slices, Order::Forward, true, limit, partitions);
        self.feed
            .logs
            .merge(&self.read, tablets, *streams.end(), merge)
            .await
    }

    /// After a step without changes in an eventually consistent table, looks beyond the frontier. If
    /// nothing is there either, returns an empty page up to the frontier.
    async fn look_ahead(&self, position: &FeedPosition) -> Result<Option<FeedPage>, ReadError> {
        let now = self.now();
        let frontier = FeedKey::after(WriteTime(now.0 - LAG_MICROS));
        let was_idle = position.key == FeedKey::after(position.key.time);
        if self.base.is_strongly_consistent || !was_idle || frontier <= position.key {
            return Ok(None);
        }
        let ahead = (position.key, FeedKey::after(now));
        let merged = self.merge(&self.tablets()?, ahead, 1).await?;
        let mut page = FeedPage::new(position.clone());
        if self.check(position)? {
            page.add((self.base, &self.request.feed), &merged, frontier, 1)?;
        }
        Ok((page.is_empty() && page.position().key == frontier).then_some(page))
    }

    /// Returns when a strongly consistent table may have a write after a position.
    async fn await_write(&self, position: &FeedPosition) -> Result<(), ReadError> {
        let tablets = self.tablets()?;
        let count = length_u32(tablets.len());
        if let Ok(_permits) = self.feed.watches.try_acquire_many(count) {
            let groups = self.groups(&tablets, position.truncation);
            // No Raft group tells of a schema change or a truncation.
            let has_changed = |state: &ClusterState| {
                let base = state.schema.table_by_id(self.base.id);
                base.is_none_or(|base| base.version != self.base.version)
                    || state.truncation(self.base.id) > position.truncation
            };
            let waiting = async {
                tokio::select! {
                    biased;
                    is_written = groups.await_write(position.key.time) => is_written,
                    _ = self.feed.logs.reader.local.await_state(has_changed) => true,
                }
            };
            if let Ok(true) = self.waits_until.run(waiting).await {
                return Ok(());
            }
        }
        self.pause(STRONG_STEP.max(Duration::from_millis(count.into())))
            .await;
        Ok(())
    }
}
