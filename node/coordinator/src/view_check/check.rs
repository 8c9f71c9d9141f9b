//! One view check, in steps of bounded size.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{Position, RowBuf, ViewComparer};
use cql_types::{TableId, Token};
use node_env::{Deadline, InjectedBugs, Injections, Stopwatch, Throttle};
use node_replica::truncation::request_truncation;
use tokio::time::sleep;

use super::error::ViewCheckError;
use super::replicas::{PAGE_ROWS, Page, Replicas, merged};
use super::report::{CheckPosition, ViewCheckReport};
use super::suspects::{Suspect, SuspectReader};
use crate::coordinator::Coordinator;

/// Suspects are collected up to so many bytes, or for so long, so that many share the wait between their comparisons.
const SUSPECTS_BYTES: usize = 8 << 20;
const SUSPECTS_AGE: Duration = Duration::from_secs(60);

/// A step that fails is repeated for so long, at this interval.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// The percentage of the time that a check takes, even on an idle node.
const TIME_PERCENT: u32 = 50;
/// Steps that take no time must still let requests in.
const PAUSE_MIN: Duration = Duration::from_millis(1);

/// What a check does next. A step that fails changes nothing.
enum Stage {
    Scan,
    /// The rows of a page are looked up in the other table. Those of a base page come with what they must be.
    Screen(Vec<Suspect>, Vec<RowBuf>),
    /// These suspects get their first comparison.
    Compare(Vec<Suspect>),
    /// The suspects get their second one.
    Confirm,
}

/// A check of one view against its base table. It takes at most half of the time for itself.
pub struct ViewCheck {
    replicas: Replicas,
    throttle: Throttle,
    injections: Injections,
    bugs: InjectedBugs,
    view: TableId,
    repairs: bool,
    stage: Stage,
    position: CheckPosition,
    /// The last token of the view that is scanned.
    last: Token,
    /// The ranges of the view that follow, the next one last.
    ranges: Vec<(Token, Token)>,
    resume: Option<Box<Position>>,
    checkpoint: CheckPosition,
    suspects: Vec<Suspect>,
    suspects_bytes: usize,
    suspects_due: Deadline,
    /// How many rows are looked up at a time; fewer if they are long.
    batch_rows: usize,
    report: ViewCheckReport,
}

impl ViewCheck {
    /// A check from a position on, which runs on the shard of `coordinator`.
    #[must_use]
    pub fn new(
        coordinator: &Coordinator,
        view: TableId,
        repairs: bool,
        position: CheckPosition,
    ) -> Self {
        Self {
            replicas: Replicas {
                local: Rc::clone(&coordinator.local),
                remote: Rc::clone(&coordinator.writer.remote),
                clock: Arc::clone(&coordinator.clock),
                options: coordinator.options.clone(),
            },
            throttle: coordinator.background.throttle(TIME_PERCENT),
            injections: coordinator.view_builder().injections.clone(),
            bugs: coordinator.local.state().local.bugs,
            view,
            repairs,
            stage: Stage::Scan,
            position,
            last: Token::MAX,
            ranges: Vec::new(),
            resume: None,
            checkpoint: position,
            suspects: Vec::new(),
            suspects_bytes: 0,
            suspects_due: Deadline::after(SUSPECTS_AGE),
            batch_rows: PAGE_ROWS,
            report: ViewCheckReport::default(),
        }
    }

    /// Scans only these ranges of the view, each given by its first and last token.
    pub(super) fn of_view_ranges(mut self, ranges: Vec<(Token, Token)>) -> Self {
        self.ranges = ranges;
        self.position = self.next_view_range();
        self.checkpoint = self.position;
        self
    }

    fn next_view_range(&mut self) -> CheckPosition {
        self.ranges
            .pop()
            .map_or(CheckPosition::End, |(first, last)| {
                self.last = last;
                CheckPosition::View(first)
            })
    }

    /// What it has found so far.
    #[must_use]
    pub const fn report(&self) -> ViewCheckReport {
        self.report
    }

    /// How far it has scanned.
    #[must_use]
    pub const fn position(&self) -> CheckPosition {
        self.position
    }

    /// All before this is reported and repaired, so another check may go on from here. At [`CheckPosition::End`] it is done.
    #[must_use]
    pub const fn checkpoint(&self) -> CheckPosition {
        self.checkpoint
    }

    /// Reads a page or a batch of rows, and then pauses for at least as long as that took.
    ///
    /// # Errors
    /// The view is gone, or the step has kept failing.
    ///
    /// # Cancel safety
    /// Safe, but go on only from the [checkpoint](ViewCheck::checkpoint).
    pub async fn step(&mut self) -> Result<(), ViewCheckError> {
        let retry_until = Deadline::after(RETRY_TIMEOUT);
        loop {
            let watch = Stopwatch::start();
            match self.try_step().await {
                Ok(()) => {
                    sleep(self.throttle.charge(watch.elapsed()).max(PAUSE_MIN)).await;
                    break;
                }
                Err(error) if matches!(error, ViewCheckError::Dropped) => return Err(error),
                Err(error) if retry_until.has_passed() => return Err(error),
                Err(_) => sleep(RETRY_INTERVAL).await,
            }
        }
        self.end_stage().await;
        Ok(())
    }

    async fn try_step(&mut self) -> Result<(), ViewCheckError> {
        let comparer = self.comparer()?;
        let is_done = match (&self.stage, self.position) {
            (Stage::Scan, CheckPosition::Base(from)) => self.scan_base(&comparer, from).await?,
            (Stage::Scan, CheckPosition::View(from)) => self.scan_view(&comparer, from).await?,
            (Stage::Scan, CheckPosition::End) => true,
            (Stage::Screen(..), _) => self.screen(&comparer).await?,
            (Stage::Compare(_), _) => self.compare(&comparer).await?,
            (Stage::Confirm, _) => self.confirm(&comparer).await?,
        };
        self.batch_rows = if is_done {
            PAGE_ROWS.min(self.batch_rows + 1)
        } else {
            self.batch_rows.div_ceil(2)
        };
        Ok(())
    }

    /// Goes to the next stage if this one has nothing left.
    async fn end_stage(&mut self) {
        match &self.stage {
            Stage::Screen(rows, _) if rows.is_empty() => self.stage = Stage::Scan,
            Stage::Compare(rows) if rows.is_empty() => {
                if !self.suspects.is_empty() {
                    // One write to a base replica, and one from there to the view.
                    sleep(2 * self.replicas.options.get().write_timeout).await;
                }
                self.stage = Stage::Confirm;
            }
            Stage::Scan | Stage::Screen(..) | Stage::Compare(_) | Stage::Confirm => {}
        }
        let is_due = self.position == CheckPosition::End
            || self.suspects_bytes >= SUSPECTS_BYTES
            || self.suspects_due.has_passed();
        match self.stage {
            Stage::Scan | Stage::Confirm if self.suspects.is_empty() => {
                (self.stage, self.checkpoint) = (Stage::Scan, self.position);
                (self.suspects_bytes, self.suspects_due) = (0, Deadline::after(SUSPECTS_AGE));
            }
            Stage::Scan if is_due => {
                self.stage = Stage::Compare(std::mem::take(&mut self.suspects));
            }
            Stage::Scan | Stage::Screen(..) | Stage::Compare(_) | Stage::Confirm => {}
        }
    }

    /// For the present schema and second.
    fn comparer(&self) -> Result<ViewComparer, ViewCheckError> {
        let schema = &self.replicas.local.state().schema;
        let view = schema.table_by_id(self.view);
        let base = view.and_then(|view| schema.table_by_id(view.view.as_ref()?.base));
        let (base, view) = base.zip(view).ok_or(ViewCheckError::Dropped)?;
        let now = self.replicas.clock.expiry_seconds();
        Ok(ViewComparer::new(Arc::clone(base), Arc::clone(view), now)?)
    }

    fn reader<'r>(&'r self, comparer: &'r ViewComparer) -> SuspectReader<'r> {
        SuspectReader {
            replicas: &self.replicas,
            comparer,
            injections: &self.injections,
            bugs: self.bugs,
        }
    }

    async fn scan_base(
        &mut self,
        comparer: &ViewComparer,
        from: Token,
    ) -> Result<bool, ViewCheckError> {
        let scan = self
            .replicas
            .scan(comparer.base(), (from, Token::MAX), self.resume.clone());
        let Page { rows, next, resume } = scan.await?;
        let (mut wanted, mut wanted_rows) = (Vec::new(), Vec::new());
        let now = self.replicas.clock.expiry_seconds();
        for (base, versions) in rows {
            let row = merged(&versions);
            if !row.as_ref().is_live(now) {
                continue;
            }
            let derived = comparer.derive(&base, row);
            self.report.base_rows += 1;
            self.report.skipped += u64::from(derived.is_skipped);
            for (view, row) in derived.rows {
                if comparer.is_live(&row) {
                    wanted.push(Suspect::new(view, Some(base.clone())));
                    wanted_rows.push(row);
                }
            }
        }
        self.position = next.map_or(CheckPosition::View(Token::MIN), CheckPosition::Base);
        self.resume = resume;
        self.stage = Stage::Screen(wanted, wanted_rows);
        Ok(true)
    }

    async fn scan_view(
        &mut self,
        comparer: &ViewComparer,
        from: Token,
    ) -> Result<bool, ViewCheckError> {
        let scan = self
            .replicas
            .scan(comparer.view(), (from, self.last), self.resume.clone());
        let Page { rows, next, resume } = scan.await?;
        let found = Vec::from_iter(rows.into_iter().filter_map(|(view, versions)| {
            let (_, row) = versions.iter().find(|(_, row)| comparer.is_live(row))?;
            let base = comparer.base_key(&view, row);
            Some(Suspect::new(view, base))
        }));
        self.report.view_rows += found.len() as u64;
        self.position = next.map_or_else(|| self.next_view_range(), CheckPosition::View);
        self.resume = resume;
        self.stage = Stage::Screen(found, Vec::new());
        Ok(true)
    }

    /// Looks up the last rows of a page; `false` if they were too many.
    async fn screen(&mut self, comparer: &ViewComparer) -> Result<bool, ViewCheckError> {
        let Stage::Screen(rows, wanted) = &self.stage else {
            unreachable!("no page is being screened")
        };
        let (start, batch) = last_batch(rows, self.batch_rows);
        let are_suspect: Vec<bool> = match wanted.get(start..).filter(|rest| !rest.is_empty()) {
            Some(wanted) => {
                let Some(seen) = self.reader(comparer).read_view(batch).await? else {
                    return Ok(false);
                };
                let differs = |(row, derived): (&Suspect, &RowBuf)| {
                    let mut versions = seen.get(&row.view).into_iter().flatten();
                    versions.any(|(_, seen)| comparer.compare(derived, seen).is_some())
                };
                batch.iter().zip(wanted).map(differs).collect()
            }
            // The scan of the base table has compared the rows that it derives.
            None => match self.reader(comparer).derive(batch).await? {
                Some(derived) => derived.iter().map(|row| !comparer.is_live(row)).collect(),
                None => return Ok(false),
            },
        };
        if let Stage::Screen(rows, wanted) = &mut self.stage {
            wanted.truncate(start);
            for (row, _) in rows.drain(start..).zip(are_suspect).filter(|(_, is)| *is) {
                self.suspects_bytes += row.byte_count();
                self.suspects.push(row);
            }
        }
        Ok(true)
    }

    /// Compares the last suspects for the first time, and keeps those that differ; `false` if they were too many.
    async fn compare(&mut self, comparer: &ViewComparer) -> Result<bool, ViewCheckError> {
        let Stage::Compare(rows) = &self.stage else {
            unreachable!("no suspects are being compared")
        };
        let (start, batch) = last_batch(rows, self.batch_rows);
        let Some(compared) = self.reader(comparer).compare(batch).await? else {
            return Ok(false);
        };
        if let Stage::Compare(rows) = &mut self.stage {
            for (mut suspect, compared) in rows.drain(start..).zip(compared) {
                if !compared.mismatches.is_empty() {
                    suspect.mismatches = compared.mismatches;
                    self.suspects.push(suspect);
                }
            }
        }
        Ok(true)
    }

    /// Compares the last suspects again, and reports and repairs those that still differ; `false` if they were too many.
    async fn confirm(&mut self, comparer: &ViewComparer) -> Result<bool, ViewCheckError> {
        // Taken first, so that no repair brings back what a truncation takes meanwhile.
        let truncation = request_truncation(&self.replicas.local.state(), [self.view]);
        let (start, batch) = last_batch(&self.suspects, self.batch_rows);
        let Some(compared) = self.reader(comparer).compare(batch).await? else {
            return Ok(false);
        };
        let (mut report, mut repairs) = (self.report, Vec::new());
        for (suspect, compared) in batch.iter().zip(compared) {
            let Some(difference) = compared.lasting(&suspect.mismatches) else {
                continue;
            };
            report.count(difference);
            if self.repairs {
                let (row, is_repaired) = compared.repair(comparer);
                report.repaired += u64::from(is_repaired);
                repairs.push((suspect.view.clone(), row));
            }
        }
        let view = comparer.view();
        self.replicas.write(view, repairs, truncation).await?;
        self.report = report;
        self.suspects.truncate(start);
        Ok(true)
    }
}

/// At most so many of the last rows, and where they begin.
fn last_batch(rows: &[Suspect], count: usize) -> (usize, &[Suspect]) {
    let start = rows.len().saturating_sub(count);
    (start, rows.split_at(start).1)
}
