//! Compares a table on both clusters, walking each token range on both at once.
//!
//! Rows that differ are read again beside the scan, since a write may have been on its way to one cluster.

use std::cell::RefCell;
use std::cmp::Ordering;
use std::time::Duration;

use cql_types::compare;
use futures_util::future::try_join;
use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::sync::{SemaphorePermit, mpsc};

use super::corrections::is_clock_time;
use super::difference::{Aspect, Difference, describe, newest};
use super::guesses::{Guess, Guesses};
use super::reread::{Rereader, Sighting, Verdict, weight};
use super::spool::Spool;
use crate::error::{Error, counted, say};
use crate::progress::{Progress, share};
use crate::request::{RING, TokenRange, split};
use crate::source::Row;
use crate::table::{Kind, Table};

const SHOWN: usize = 10;
/// Before a reconciliation, which looks at each row once more, only so many rows are read again several times.
const WATCHED: u64 = 100;

/// A number of rows, with the first few as examples.
#[derive(Default)]
pub(super) struct Sample {
    pub(super) count: u64,
    examples: Vec<String>,
}

impl Sample {
    pub(super) fn add(&mut self, table: &Table, row: &Row, why: &str) {
        self.count += 1;
        if self.examples.len() < SHOWN {
            self.examples
                .push(format!("  {}: {why}", row.describe(table)));
        }
    }

    /// Prints nothing if there are no rows.
    pub(super) fn report(&self, heading: impl FnOnce(String) -> String) {
        if self.count > 0 {
            say(&heading(counted(self.count, "row")));
            self.examples.iter().for_each(|example| say(example));
        }
    }
}

#[derive(Default)]
pub(super) struct Findings {
    rows: u64,
    /// Rows of which CQL does not show enough to compare their lifetimes.
    pub(super) guesses: Guesses,
    /// Rows that were queued to be read again.
    queued: u64,
    /// Rows that differed in the scan, and were equal later.
    in_flight: u64,
    pub(super) different: Sample,
    /// The number of different rows whose values and TTLs are equal.
    only_times: u64,
    undecided: Sample,
    /// The number of different rows that were found while too many others were waiting.
    not_reread: u64,
    /// Rows that only an overwrite makes equal.
    pub(super) overwrites: u64,
    /// The source's newest write time that is not in the future.
    pub(super) newest_on_source: Option<i64>,
    /// The same among the target's cells that differ.
    pub(super) newest_on_target: Option<i64>,
    /// Whether the source has write times that are not the microseconds of a clock.
    pub(super) has_logical_times: bool,
    /// The rows that were not seen equal, if they are to be reconciled.
    pub(super) keys: Option<Spool>,
}

impl Findings {
    pub(super) const fn is_equal(&self) -> bool {
        self.different.count + self.undecided.count == 0
    }

    fn note_source(&mut self, row: &Row) {
        for time in row.cells.iter().filter_map(|cell| cell.time) {
            self.has_logical_times |= !is_clock_time(time);
            if time / 1_000_000 <= row.read_at {
                self.newest_on_source = self.newest_on_source.max(Some(time));
            }
        }
    }

    fn keep(
        &mut self,
        row: &Row,
        found: &[Difference<'_>],
        sighting: Option<Sighting>,
    ) -> Result<(), Error> {
        self.overwrites += u64::from(found.iter().any(Difference::needs_overwrite));
        (self.keys.iter_mut())
            .try_for_each(|keys| keys.push(&row.key, weight(row, found.len()), sighting))
    }

    fn report(&self, name: &str) {
        if self.is_equal() {
            let limit = match self.guesses.rows() {
                0 => "",
                _ => ", as far as CQL shows",
            };
            say(&format!(
                "{name}: {} equal{limit}",
                counted(self.rows, "row")
            ));
        }
        for (guess, count) in self.guesses.counts() {
            say(&format!("{name}: NOT COMPARED: {}", guess.describe(count)));
        }
        self.different
            .report(|rows| format!("{name}: DIFFERENT in {rows}"));
        self.undecided.report(|rows| {
            format!("{name}: UNDECIDED in {rows} that kept changing; compare again, or pause the writes to them")
        });
        for (count, what) in [
            (
                self.not_reread,
                "counted as different from the scan alone, since too many were waiting to be read again",
            ),
            (
                self.only_times,
                "differed only in write times, as after conditional writes or --reconcile; --ignore-write-times accepts that",
            ),
            (
                self.in_flight,
                "had writes in flight, and matched when read again",
            ),
        ] {
            if count > 0 {
                say(&format!("{name}: {} {what}", counted(count, "row")));
            }
        }
    }
}

struct Comparison<'a> {
    rereader: &'a Rereader<'a>,
    findings: RefCell<Findings>,
    progress: Progress,
}

/// The keys to read again, each with its share of the memory.
type Queue<'a> = mpsc::Sender<(Row, Option<Sighting>, SemaphorePermit<'a>)>;

/// Compares a table, and reports the result.
pub(super) async fn table(
    rereader: &Rereader<'_>,
    jobs: usize,
    keeps_keys: bool,
) -> Result<Findings, Error> {
    let name = rereader.from.table.quoted();
    let comparison = Comparison {
        rereader,
        findings: RefCell::new(Findings {
            keys: keeps_keys.then(Spool::default),
            ..Findings::default()
        }),
        progress: Progress::new(&format!("{name}: comparing"), Some(share(RING))),
    };
    let (this, (queue, mut queued)) = (&comparison, mpsc::channel(1_024));
    let scan = async move {
        let ranges = stream::iter(split(RING, jobs * 2)).map(|range| this.range(range, &queue));
        ranges.buffer_unordered(jobs).try_collect::<()>().await
    };
    let rereads = stream::poll_fn(move |context| queued.poll_recv(context))
        .map(Ok)
        .try_for_each_concurrent(None, |(key, sighting, memory)| {
            this.reread(key, sighting, memory)
        });
    try_join(scan, rereads).await?;
    drop(comparison.progress);
    let findings = comparison.findings.into_inner();
    findings.report(&name);
    Ok(findings)
}

impl<'a> Comparison<'a> {
    async fn range(&self, range: TokenRange, queue: &Queue<'a>) -> Result<(), Error> {
        let Rereader { from, to, .. } = self.rereader;
        let (table, mut done) = (&from.table, range.0);
        let (mut ours, mut theirs) = (from.scan(range), to.scan(range));
        let (mut source, mut target) = try_join(ours.next(), theirs.next()).await?;
        loop {
            let (order, row) = match (&source, &target) {
                (None, None) => break,
                (Some(row), None) => (Ordering::Less, row),
                (None, Some(row)) => (Ordering::Greater, row),
                (Some(a), Some(b)) => match order(table, a, b) {
                    Ordering::Greater => (Ordering::Greater, b),
                    order => (order, a),
                },
            };
            let found = self.rereader.differences([
                source.as_ref().filter(|_| order.is_le()),
                target.as_ref().filter(|_| order.is_ge()),
            ]);
            if !found.is_empty() {
                self.enqueue(row, &found, queue).await?;
            }
            {
                let mut findings = self.findings.borrow_mut();
                findings.rows += u64::from(!row.is_static);
                if order.is_le() {
                    findings.note_source(row);
                }
                if let Some(other) = target.as_ref().filter(|_| order.is_eq()) {
                    findings.guesses.add(Guess::between(table, row, other));
                }
                if findings.rows.is_multiple_of(1_024) {
                    self.progress
                        .advance(share((done, row.token)), findings.rows);
                    done = row.token;
                }
            }
            if order.is_le() {
                source = ours.next().await?;
            }
            if order.is_ge() {
                target = theirs.next().await?;
            }
        }
        self.progress
            .advance(share((done, range.1)), self.findings.borrow().rows);
        Ok(())
    }

    async fn enqueue(
        &self,
        row: &Row,
        found: &[Difference<'_>],
        queue: &Queue<'a>,
    ) -> Result<(), Error> {
        let weight = weight(row, found.len());
        let reconciles = self.findings.borrow().keys.is_some();
        let sighting = reconciles.then(|| self.rereader.sighting(found)).flatten();
        // Once the table is known to differ, waiting for more proof would only slow the scan.
        if !self.rereader.has_room(weight) && self.findings.borrow().different.count > 0 {
            let mut findings = self.findings.borrow_mut();
            findings.not_reread += 1;
            findings.different.count += 1;
            return findings.keep(row, found, sighting);
        }
        self.findings.borrow_mut().queued += 1;
        let sighting = sighting.filter(|_| self.findings.borrow().queued > WATCHED);
        let memory = self.rereader.reserve(weight).await;
        let key = Row::of_key(&self.rereader.from.table, &row.key);
        queue
            .send((key, sighting, memory))
            .await
            .map_err(|error| error.to_string().into())
    }

    async fn reread(
        &self,
        key: Row,
        sighting: Option<Sighting>,
        _memory: SemaphorePermit<'_>,
    ) -> Result<(), Error> {
        let verdict = self.rereader.verdict(&key, sighting).await?;
        let (table, mut findings) = (&self.rereader.from.table, self.findings.borrow_mut());
        match verdict {
            Verdict::Equal => findings.in_flight += 1,
            Verdict::Undecided(why) => {
                findings.undecided.add(table, &key, &why);
                findings.keep(&key, &[], None)?;
            }
            Verdict::Different(lasting) => {
                let (found, now) = (lasting.differences(), self.rereader.now());
                findings.different.add(table, &key, &describe(&found));
                findings.only_times +=
                    u64::from(found.iter().all(|one| one.aspect == Aspect::WriteTime));
                let ahead = found
                    .iter()
                    .filter(|one| newest(one.target) > newest(one.source));
                let times = ahead.filter_map(|one| newest(one.target));
                findings.newest_on_target = findings
                    .newest_on_target
                    .max(times.filter(|time| *time <= now).max());
                // These differences have lasted already.
                let due = Duration::ZERO;
                let sighting = self.rereader.sighting(&found);
                findings.keep(&key, &found, sighting.map(|one| Sighting { due, ..one }))?;
            }
        }
        Ok(())
    }
}

/// The order of a scan. Static cells come before the rows of their partition.
fn order(table: &Table, a: &Row, b: &Row) -> Ordering {
    let is_composite = table
        .columns
        .get(1)
        .is_some_and(|column| column.kind == Kind::Partition);
    let parts = table.columns.iter().zip(a.key.iter().zip(&b.key));
    let mut parts = parts.map(|(column, (a, b))| match column.kind {
        // Keys with one token are ordered by their serialized form.
        Kind::Partition if is_composite => (a.len(), a).cmp(&(b.len(), b)),
        Kind::Partition => a.cmp(b),
        _ if column.is_descending && !a.is_empty() && !b.is_empty() => compare(&column.ty, b, a),
        _ => compare(&column.ty, a, b),
    });
    (a.token.cmp(&b.token))
        .then_with(|| parts.find(|order| order.is_ne()).unwrap_or(Ordering::Equal))
        .then(a.key.len().cmp(&b.key.len()))
}
