//! `messina copy --reconcile`: makes the target equal to the source in the rows that a comparison has found.
//!
//! That comparison may be hours old, so each row is read again before it is changed, and afterwards.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use futures_util::{TryStreamExt, stream};
use tokio::sync::SemaphorePermit;

use super::compare::{Findings, Sample};
use super::constraints::Constraints;
use super::corrections::{Corrections, Requests};
use super::difference::{Aspect, Difference, describe};
use super::guesses::{Guess, Guesses};
use super::pieces;
use super::reread::{Lasting, Rereader, Sighting, Verdict};
use super::rows::SETTLING;
use super::rules::Rules;
use super::statements::{Statements, Write};
use super::writes::{RECENT_MICROS, Writes};
use crate::error::{Error, counted, say};
use crate::fault::Fault;
use crate::request::{BATCH_BYTES, Retry};
use crate::source::{Marker, Row};
use crate::table::is_list;

/// A tombstone or a row marker shows only after the first attempt, and a request can fail.
const ATTEMPTS: usize = 4;

const OVER_LIMIT: &str =
    "the target has a newer write or delete; if the source is right, raise --max-overwrites";
const NO_TIMES: &str = "the target assigns its own write times, so a correction could undo a newer write; \
    stop the table's writes, truncate it on the target, and copy it again";
const PERSISTS: &str = "writing did not help, as with a deleted counter or a tombstone from the future; \
    delete the row on both clusters, or truncate the target's table and copy it again";

/// Refuses if the target seems to be the cluster that is right. The comparison began at the microsecond `started`.
pub(super) fn check_direction(
    tables: &[(Rereader<'_>, Findings)],
    started: i64,
    max_overwrites: u64,
) -> Result<(), Error> {
    for (rereader, findings) in tables {
        if findings.newest_on_target > findings.newest_on_source.max(Some(started - RECENT_MICROS))
        {
            return Err(format!(
                "nothing was changed, because the latest write to {} has reached only the target, as after the switch; \
                 if the application still reads from --from and writes to both clusters, try again in a minute",
                rereader.from.table.quoted()
            ).into());
        }
    }
    let writable = tables.iter().filter(|(rereader, _)| can_correct(rereader));
    let needed: u64 = writable.map(|(_, findings)| findings.overwrites).sum();
    if needed > max_overwrites {
        return Err(format!(
            "nothing was changed, because reconciling would delete or overwrite data that may be newer in {} of the target; \
             if --from is the cluster that the application reads from, allow that with --max-overwrites {needed} or more",
            counted(needed, "row")
        ).into());
    }
    Ok(())
}

fn can_correct(rereader: &Rereader<'_>) -> bool {
    rereader.to.takes_times || rereader.to.table.has_counters()
}

struct Reconciliation<'a> {
    rereader: &'a Rereader<'a>,
    statements: Statements<'a>,
    writes: Writes<'a>,
    rules: Rules<'a>,
    guesses: RefCell<Guesses>,
    has_logical_times: bool,
    overwrites_left: &'a Cell<u64>,
    reconciled: Cell<u64>,
    failed: RefCell<Sample>,
}

/// What has been done to one row.
#[derive(Default)]
struct History {
    /// The [`identity`] of each difference whose correction the target has acknowledged.
    corrected: BTreeSet<u64>,
    may_overwrite: bool,
    is_changed: bool,
    guess: Option<Guess>,
}

/// A list whose correction is partly hidden looks different afterwards, so only the source's side counts for it.
fn identity(mut difference: Difference<'_>) -> u64 {
    if difference.column.is_some_and(is_list) {
        difference.target = &[];
    }
    difference.fingerprint()
}

/// Reports what it changes, and returns whether each row was equal in the end. Rules that refuse a correction are
/// suspended only with `constraints`.
pub(super) async fn table(
    rereader: &Rereader<'_>,
    findings: Findings,
    overwrites_left: &Cell<u64>,
    constraints: Option<&Constraints<'_>>,
) -> Result<bool, Error> {
    let name = rereader.from.table.quoted();
    if !can_correct(rereader) {
        say(&format!("{name}: NOT RECONCILED: {NO_TIMES}"));
        return Ok(false);
    }
    let this = Reconciliation {
        rereader,
        statements: Statements::new(rereader.to.cluster),
        writes: Writes::new(rereader.to, 0).await?.merging(true),
        rules: Rules::new([rereader.from, rereader.to], constraints).await?,
        guesses: RefCell::default(),
        has_logical_times: findings.has_logical_times,
        overwrites_left,
        reconciled: Cell::new(0),
        failed: RefCell::default(),
    };
    let keys = findings.keys.expect("the comparison has kept them");
    let corrected = stream::iter(keys.entries()?)
        .and_then(|(key, weight, sighting)| async move {
            let row = Row::of_key(&rereader.from.table, &key);
            Ok((row, sighting, rereader.reserve(weight).await))
        })
        .try_for_each_concurrent(None, |(row, sighting, memory)| {
            this.row(row, sighting, memory)
        })
        .await;
    if let Some(constraints) = constraints
        && constraints.resume(&name).await? > 0
    {
        return Err("the target refused to restore what was suspended; see above".into());
    }
    corrected?;
    say(&format!(
        "{name}: reconciled {}",
        counted(this.reconciled.get(), "row")
    ));
    this.guesses.into_inner().report(rereader.to).await?;
    let failed = this.failed.into_inner();
    failed.report(|rows| format!("{name}: NOT RECONCILED in {rows}"));
    Ok(failed.count == 0)
}

impl Reconciliation<'_> {
    async fn row(
        &self,
        row: Row,
        mut sighting: Option<Sighting>,
        _memory: SemaphorePermit<'_>,
    ) -> Result<(), Error> {
        let (mut history, mut attempts, mut lifted) = (History::default(), 0, Vec::new());
        let why = loop {
            attempts += 1;
            let seen = sighting.take();
            let lasting = match self.rereader.verdict(&row, seen).await? {
                Verdict::Equal => {
                    self.guesses.borrow_mut().add(history.guess);
                    self.reconciled
                        .set(self.reconciled.get() + u64::from(history.is_changed));
                    return Ok(());
                }
                Verdict::Undecided(_) if attempts < ATTEMPTS => continue,
                Verdict::Undecided(why) => {
                    break format!(
                        "{why}: it keeps changing; pause the writes to it, and reconcile again"
                    );
                }
                Verdict::Different(lasting) => *lasting,
            };
            let found = lasting.differences();
            let what = describe(&found);
            if attempts > ATTEMPTS {
                break format!("{what}: {PERSISTS}");
            }
            let requests = match self.plan(&row, &lasting, &found, &mut history) {
                Ok(requests) => requests,
                Err(why) => break format!("{what}: {why}"),
            };
            // It is printed first, so that a run that is killed has named every row that it changed.
            if !std::mem::replace(&mut history.is_changed, true) {
                let table = &self.rereader.to.table;
                let (name, key) = (table.quoted(), row.describe(table));
                say(&format!("{name}: reconciling {key}: {what}"));
            }
            let sent = Box::pin(self.send(requests)).await;
            if sent.is_ok() {
                history.corrected.extend(found.into_iter().map(identity));
            }
            drop(lasting);
            match sent {
                Ok(()) => {}
                // An increment or an append that arrived after the next reads would be applied twice.
                Err(Fault::Transient(_)) if attempts < ATTEMPTS => {
                    tokio::time::sleep(SETTLING.saturating_sub(self.rereader.delay)).await;
                }
                Err(Fault::Permanent(Error(why))) => {
                    if !Box::pin(self.rules.lift(&why, &mut lifted)).await? {
                        break format!("{what}: {}", self.rules.explain(&why));
                    }
                    (attempts, sighting) = (attempts - 1, seen);
                }
                Err(fault) => return Err(fault.into_error()),
            }
        };
        self.failed
            .borrow_mut()
            .add(&self.rereader.from.table, &row, &why);
        Ok(())
    }

    fn plan(
        &self,
        row: &Row,
        lasting: &Lasting<'_>,
        found: &[Difference<'_>],
        history: &mut History,
    ) -> Requests {
        let (table, corrected) = (&self.rereader.to.table, &history.corrected);
        let is_hidden = |one| !corrected.is_empty() && corrected.contains(&identity(one));
        let found = Vec::from_iter(found.iter().map(|one| (*one, is_hidden(*one))));
        let is_missing = found
            .iter()
            .any(|(one, _)| one.aspect == Aspect::MissingRow);
        let missing = lasting.source().filter(|_| is_missing);
        let is_hidden = found.iter().any(|(_, is_hidden)| *is_hidden);
        let requests = match missing {
            // It is written as a copy would, which takes fewer statements than cell by cell.
            Some(row) if !is_hidden && row.cells.iter().all(|cell| cell.time.is_some()) => {
                let writes = self.writes.of(row, None).into_iter();
                let writes =
                    writes.map(|(one, values)| (one.get_statement().to_owned().into(), values));
                let writes = Vec::from_iter(writes);
                pieces::requests(&writes).map(<[_]>::to_vec).collect()
            }
            _ => {
                let corrections = Corrections {
                    table,
                    row,
                    marker: missing.map_or(Marker::Unknown, |row| row.marker),
                    since: lasting.since,
                    settled: lasting.since - self.rereader.delay_micros(),
                    has_logical_times: self.has_logical_times,
                };
                corrections.all(&found)?
            }
        };
        let overwrites = is_hidden || found.iter().any(|(one, _)| one.needs_overwrite());
        if overwrites && !history.may_overwrite {
            let left = self.overwrites_left.get().checked_sub(1);
            self.overwrites_left.set(left.ok_or(OVER_LIMIT)?);
            history.may_overwrite = true;
        }
        history.guess = missing
            .and_then(|row| Guess::of(table, row))
            .or(history.guess);
        Ok(requests)
    }

    /// A request is divided only if the target refuses it, because readers see a part of a list between its pieces.
    async fn send(&self, requests: Vec<Vec<Write<'_>>>) -> Result<(), Fault> {
        for request in requests {
            let Err(fault) = self.statements.send(&request, Retry(1)).await else {
                continue;
            };
            let parts = Vec::from_iter(pieces::corrections(&request, BATCH_BYTES));
            if parts.len() == 1 || !matches!(fault, Fault::Permanent(_)) {
                return Err(fault);
            }
            for part in parts {
                self.statements.send(part, Retry(1)).await?;
            }
        }
        Ok(())
    }
}
