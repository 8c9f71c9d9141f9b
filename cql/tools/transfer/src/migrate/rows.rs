//! Copies the rows of a table, several token ranges at a time.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cql_client::describe_failure;
use futures_util::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use scylla::errors::ExecutionError;

use super::guesses::{Guess, Guesses};
use super::pieces;
pub(super) use super::pieces::BATCH_STATEMENTS;
use super::rules::Rules;
use super::schema;
use super::state::State;
use super::writes::{RECENT_MICROS, Write, Writes};
use crate::error::{Error, counted, say};
use crate::progress::{Progress, share};
use crate::request::{
    BATCH_BYTES, Bound, RING, Retry, TokenRange, WriteOutcome, replicas, split, write,
};
use crate::source::{Row, Source};
use crate::table::{Column, is_list, joined};

const RANGES_PER_JOB: usize = 4;
/// Requests of one job that are in flight.
pub(super) const REQUESTS: usize = 8;
/// With more, the cause is the table and not its rows.
const REFUSED_MAX: u64 = 20;
/// How long a write with an unknown outcome may still be in flight. Servers give up after 2 s by default, and after 5 s for counters.
pub(super) const SETTLING: Duration = Duration::from_secs(6);

/// What a unique index says when it refuses a write.
pub(super) const DUPLICATE: &str = "Duplicate value disallowed by unique index";

struct Copy<'a> {
    from: &'a Source<'a>,
    to: &'a Source<'a>,
    writes: Writes<'a>,
    /// Whether writing a row twice would change it.
    needs_old_rows: bool,
    state: &'a State,
    name: String,
    progress: Progress,
    rows: AtomicU64,
    refused: AtomicU64,
    guesses: Mutex<Guesses>,
    rules: Option<&'a Rules<'a>>,
    /// If the table is followed, the monotonic time at which the copy gives way to the feed.
    pauses_at: Option<Duration>,
}

/// The token ranges of a new copy.
pub(super) fn ranges(jobs: usize) -> Vec<TokenRange> {
    split(RING, jobs * RANGES_PER_JOB)
}

/// Returns how many rows the target has refused. The copy of a followed table pauses after `slice`.
/// Those of the target's `rules` that refuse a row are suspended.
pub(super) async fn copy(
    [from, to]: [&Source<'_>; 2],
    state: &State,
    jobs: usize,
    slice: Option<Duration>,
    rules: Option<&Rules<'_>>,
) -> Result<u64, Error> {
    let (table, name) = (&from.table, from.table.quoted());
    let ids = [
        schema::id(from.cluster, table).await?,
        schema::id(to.cluster, table).await?,
    ];
    let now = from.cluster.environment.wall_micros();
    let (saved, is_resumed) = state.begin(&name, ids, ranges(jobs), now)?;
    if rules.is_some_and(|rules| rules.was_empty) {
        let now = from.cluster.environment.monotonic();
        state.update(&name, now, |saved| saved.was_empty = true)?;
    }
    let is_resumed = is_resumed && slice.is_none();
    let columns = table.columns.iter().zip(&from.has_times);
    let untimed: Vec<&Column> = columns
        .filter(|(c, has)| c.is_multi_cell && !**has)
        .map(|(c, _)| c)
        .collect();
    if !untimed.is_empty() {
        let columns = joined(untimed, ", ", Column::quoted);
        say(&format!(
            "{name}: the source does not tell the write times and TTLs of {columns}; they get those of their row"
        ));
    }
    if !to.takes_times && !table.has_counters() {
        say(&format!("{name}: the target assigns its own write times"));
    }
    let left: u64 = saved.ranges.iter().copied().map(share).sum();
    let copy = Copy {
        from,
        to,
        writes: Writes::new(to, saved.started)
            .await?
            .merging(slice.is_some()),
        pauses_at: slice.map(|slice| from.cluster.environment.monotonic().saturating_add(slice)),
        needs_old_rows: table.has_counters() || table.columns.iter().any(is_list),
        state,
        progress: Progress::new(&name, Some(left)),
        name,
        rows: AtomicU64::new(0),
        refused: AtomicU64::new(0),
        guesses: Mutex::default(),
        rules,
    };
    // The run before may have ended with writes in flight.
    if is_resumed && copy.needs_old_rows && left > 0 {
        tokio::time::sleep(SETTLING).await;
    }
    let ranges = saved
        .ranges
        .into_iter()
        .enumerate()
        .filter(|(_, (after, last))| after < last);
    let copies = stream::iter(ranges).map(|(at, range)| copy.range(at, range));
    let result = copies.buffer_unordered(jobs).try_collect::<()>().await;
    state.save()?;
    result?;
    drop(copy.progress);
    let refused = saved.refused + copy.refused.into_inner();
    say(&format!(
        "{}: copied {}{}{}",
        copy.name,
        counted(copy.rows.into_inner(), "row"),
        if state.has_ranges_left(&copy.name) {
            ", and goes on after the changes so far"
        } else if is_resumed {
            " after resuming"
        } else {
            ""
        },
        if refused > 0 {
            format!("; the target REFUSED {refused}")
        } else {
            String::new()
        },
    ));
    copy.guesses.into_inner().report(to).await?;
    Ok(refused)
}

impl Copy<'_> {
    async fn range(&self, at: usize, range: TokenRange) -> Result<(), Error> {
        let (mut rows, mut done) = (self.from.scan(range), range.0);
        let (mut is_blind, environment) = (None, self.from.cluster.environment);
        let must_pause = || {
            self.pauses_at
                .is_some_and(|at| environment.monotonic() >= at)
        };
        if must_pause() {
            return Ok(());
        }
        let recent = environment.wall_micros() - RECENT_MICROS;
        while let Some(page) = rows.page().await? {
            let Some(last) = page.last() else {
                continue;
            };
            if is_blind.is_none() {
                is_blind = Some(!self.needs_old_rows || self.to.is_empty(range).await?);
            }
            if is_blind == Some(true) && self.has_dual_writes(&page, recent).await? {
                is_blind = Some(false);
            }
            if is_blind == Some(true) {
                let batches = stream::iter(self.batches(&page)).map(Ok);
                batches
                    .try_for_each_concurrent(REQUESTS, |batch| self.batch(batch))
                    .await?;
            } else {
                stream::iter(&page)
                    .map(Ok)
                    .try_for_each_concurrent(REQUESTS, |row| self.row(row))
                    .await?;
            }
            for row in &page {
                self.guesses.lock().add(Guess::of(&self.from.table, row));
            }
            // The last partition may go on in the next page.
            let after = last.token.saturating_sub(1).max(done);
            self.state
                .advance(&self.name, at, after, environment.monotonic())?;
            let count = page.iter().filter(|row| !row.is_static).count() as u64;
            self.progress.advance(
                share((done, after)),
                self.rows.fetch_add(count, Ordering::Relaxed) + count,
            );
            done = after;
            if done > range.0 && must_pause() {
                return Ok(());
            }
        }
        self.progress
            .advance(share((done, range.1)), self.rows.load(Ordering::Relaxed));
        self.state
            .advance(&self.name, at, range.1, environment.monotonic())
    }

    /// Whether the application has written a row of the page to the target since its range was found empty.
    /// Copying that row unread would double its lists and counters.
    async fn has_dual_writes(&self, page: &[Row], recent: i64) -> Result<bool, Error> {
        let is_recent = |row: &&Row| {
            row.cells
                .iter()
                .any(|cell| cell.time.is_none_or(|time| time > recent))
        };
        let ends = page.first().zip(page.last());
        let Some((first, last)) = ends.filter(|_| self.needs_old_rows && self.pauses_at.is_none())
        else {
            return Ok(false);
        };
        if !page.iter().any(|row| is_recent(&row)) {
            return Ok(false);
        }
        if first.token < last.token && !self.to.is_empty((first.token, last.token)).await? {
            return Ok(true);
        }
        // The page before may have written a part of the first partition, so its rows are looked up one by one.
        let rows = page
            .iter()
            .take_while(|row| row.token == first.token)
            .filter(is_recent);
        let found = stream::iter(rows)
            .map(|row| self.to.find(row))
            .buffer_unordered(REQUESTS);
        found.try_any(|old| std::future::ready(old.is_some())).await
    }

    /// Rows that the target does not have, grouped by replica.
    fn batches<'r>(&self, rows: &'r [Row]) -> Vec<(Vec<&'r Row>, Vec<Write<'_>>)> {
        let (table, cluster) = (&self.to.table, self.to.cluster.session.get_cluster_state());
        let most = if table.has_counters() || !self.to.takes_times {
            1
        } else {
            BATCH_STATEMENTS
        };
        let (mut batches, mut open) = (Vec::new(), HashMap::new());
        for row in rows {
            let writes = self.writes.of(row, None);
            let bytes: usize = writes.iter().map(|(_, values)| values.len()).sum();
            let group = replicas(&cluster, &table.keyspace, &table.name, row.token);
            let (batch, size): &mut ((Vec<_>, Vec<_>), usize) = open.entry(group).or_default();
            if !batch.0.is_empty()
                && (batch.1.len() + writes.len() > most || *size + bytes > BATCH_BYTES)
            {
                batches.push(std::mem::take(batch));
                *size = 0;
            }
            batch.0.push(row);
            batch.1.extend(writes);
            *size += bytes;
        }
        batches.extend(open.into_values().map(|(batch, _)| batch));
        batches
    }

    async fn batch(&self, (rows, writes): (Vec<&Row>, Vec<Write<'_>>)) -> Result<(), Error> {
        if let Err(error) = self.send(&writes).await {
            Retry::default().again(2, &error).await;
            self.settle(&error).await;
            for row in rows {
                self.row(row).await?;
            }
        }
        Ok(())
    }

    /// Writes one row, whatever part of it the target already has.
    async fn row(&self, row: &Row) -> Result<(), Error> {
        let (mut attempt, mut lifted) = (0, Vec::new());
        loop {
            let old = if self.needs_old_rows {
                self.to.find(row).await?
            } else {
                None
            };
            let Err(error) = self.send(&self.writes.of(row, old.as_ref())).await else {
                return Ok(());
            };
            if Retry::default().again(attempt, &error).await {
                self.settle(&error).await;
                attempt += 1;
                continue;
            }
            let mut why = describe_failure(&error);
            let is_refused = WriteOutcome::of(&error) == WriteOutcome::Refused;
            if let Some(rules) = self
                .rules
                .filter(|_| is_refused && !why.contains(DUPLICATE))
            {
                if rules.lift(&why, &mut lifted).await? {
                    continue;
                }
                why = rules.explain(&why);
            }
            let is_followed = self.pauses_at.is_some();
            // The value has moved between two rows during the copy, so the feed brings both.
            if is_followed && why.contains(DUPLICATE) {
                return Ok(());
            }
            if is_followed
                || !is_refused
                || self.refused.fetch_add(1, Ordering::Relaxed) >= REFUSED_MAX
            {
                return Err(self.to.cluster.blame(&why));
            }
            self.state.count_refused(&self.name);
            let key = row.describe(&self.to.table);
            self.progress
                .suspend(|| say(&format!("{}: REFUSED the row {key}: {why}", self.name)));
            return Ok(());
        }
    }

    /// A write that arrives after its row is read back would be applied twice.
    async fn settle(&self, error: &ExecutionError) {
        if self.needs_old_rows && WriteOutcome::of(error) == WriteOutcome::Unknown {
            tokio::time::sleep(SETTLING).await;
        }
    }

    /// In order, since a list is appended to.
    async fn send(&self, writes: &[Write<'_>]) -> Result<(), Box<ExecutionError>> {
        let requests = writes.split_inclusive(|write| self.writes.is_prepend(write));
        for part in requests.flat_map(pieces::requests) {
            let part: Vec<_> = part
                .iter()
                .map(|(statement, values)| (*statement, Bound(values, None)))
                .collect();
            write(&self.to.cluster.session, &part).await?;
        }
        Ok(())
    }
}
