//! One shard's part of a view check, in steps of bounded size.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{RowBuf, ViewComparer};
use cql_types::TableId;
use futures_util::future::LocalBoxFuture;
use node_env::{Deadline, InjectedBugs, Injections, Stopwatch, Throttle};
use node_replica::truncation::request_truncation;
use tokio::time::sleep;

use super::cursor::{CheckCursor, CheckRange, CheckedTable};
use super::error::ViewCheckError;
use super::replicas::{PAGE_ROWS, Page, Replicas, RowVersions, merged};
use super::report::ViewCheckReport;
use super::suspects::{Suspect, SuspectReader};
use crate::coordinator::Coordinator;
use crate::strong_views::{Rewrite, Rewriter, StrongViewWriter};

/// Suspects are collected up to so many bytes, or for so long, so that many share the wait between their comparisons.
const SUSPECTS_BYTES: usize = 8 << 20;
const SUSPECTS_AGE: Duration = Duration::from_secs(60);
/// The shards of a check divide those bytes, but each has at least these.
const SUSPECTS_BYTES_MIN: usize = 1 << 20;

/// A step that fails is repeated for so long, at this interval.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Steps that take no time must still let requests in.
const PAUSE_MIN: Duration = Duration::from_millis(1);

/// What a check does next. A step that fails changes nothing.
enum Step<'c> {
    Scan(&'c mut CheckCursor),
    /// The rows of a page are looked up in the other table.
    Screen,
    /// Suspects get their first comparison.
    Compare,
    /// Those that have differed get their second one.
    Confirm,
}

/// Checks ranges of one view and of its base table. It takes at most half of its shard's time.
pub struct ViewCheck {
    replicas: Replicas,
    strong: Rc<StrongViewWriter>,
    /// The check counts as a job of the budget.
    _job: Throttle,
    injections: Injections,
    bugs: InjectedBugs,
    view: TableId,
    repairs: bool,
    rewrites_base: bool,
    /// The view rows of the last page that are not screened yet.
    page: Vec<Suspect>,
    /// What those rows must be, if that page is of the base table.
    wanted: Vec<RowBuf>,
    suspects: Vec<Suspect>,
    suspects_bytes: usize,
    suspects_bytes_max: usize,
    suspects_due: Deadline,
    /// The suspects that have differed in their first comparison.
    differing: Vec<Suspect>,
    /// How many rows are looked up at a time; fewer if they are long.
    batch_rows: usize,
    report: ViewCheckReport,
}

impl ViewCheck {
    /// The part of a check that runs on the shard of `coordinator`, which is one of so many `shards`.
    #[must_use]
    pub fn new(coordinator: &Coordinator, view: TableId, repairs: bool, shards: usize) -> Self {
        Self {
            replicas: Replicas {
                local: Rc::clone(&coordinator.local),
                remote: Rc::clone(&coordinator.writer.remote),
                clock: Arc::clone(&coordinator.clock),
                options: coordinator.options.clone(),
            },
            strong: Rc::clone(&coordinator.strong.views),
            _job: coordinator.background.parallel_throttle("view checks"),
            injections: coordinator.view_builder().injections.clone(),
            bugs: coordinator.local.state().local.bugs,
            view,
            repairs,
            rewrites_base: false,
            page: Vec::new(),
            wanted: Vec::new(),
            suspects: Vec::new(),
            suspects_bytes: 0,
            suspects_bytes_max: SUSPECTS_BYTES_MIN.max(SUSPECTS_BYTES / shards.max(1)),
            suspects_due: Deadline::after(SUSPECTS_AGE),
            differing: Vec::new(),
            batch_rows: PAGE_ROWS,
            report: ViewCheckReport::default(),
        }
    }

    /// Lets a repair write base cells again that a lost write shadows in a materialized view. That write then loses, even if a
    /// hint, a batch or a client brings it back, so only an operator asks for this.
    pub const fn allow_base_rewrites(&mut self) {
        self.rewrites_base = true;
    }

    /// What it has found so far.
    #[must_use]
    pub const fn report(&self) -> ViewCheckReport {
        self.report
    }

    /// Scans the next page of a cursor, and looks its rows up in the other table. Those that seem
    /// wrong are reported and repaired by the next [`Self::confirm_suspects`] at the latest.
    ///
    /// # Errors
    /// The view is gone, or a step has kept failing. The check cannot go on.
    ///
    /// # Cancel safety
    /// As after an error.
    pub async fn check_page(&mut self, cursor: &mut CheckCursor) -> Result<(), ViewCheckError> {
        if self.suspects.is_empty() {
            self.suspects_due = Deadline::after(SUSPECTS_AGE);
        }
        self.step(Step::Scan(cursor)).await?;
        while !self.page.is_empty() {
            self.step(Step::Screen).await?;
        }
        if self.suspects_bytes >= self.suspects_bytes_max || self.suspects_due.has_passed() {
            self.confirm_suspects().await?;
        }
        Ok(())
    }

    /// Reports and repairs what is wrong in all pages that it has scanned.
    ///
    /// # Errors
    /// As [`Self::check_page`].
    ///
    /// # Cancel safety
    /// As after an error.
    pub async fn confirm_suspects(&mut self) -> Result<(), ViewCheckError> {
        while !self.suspects.is_empty() {
            self.step(Step::Compare).await?;
        }
        if !self.differing.is_empty() {
            // One write to a base replica, and one from there to the view.
            sleep(2 * self.replicas.options.get().write_timeout).await;
        }
        while !self.differing.is_empty() {
            self.step(Step::Confirm).await?;
        }
        self.suspects_bytes = 0;
        Ok(())
    }

    /// Reads a page or a batch of rows, and then pauses for at least as long as that took.
    fn step<'a>(
        &'a mut self,
        mut step: Step<'a>,
    ) -> LocalBoxFuture<'a, Result<(), ViewCheckError>> {
        // With the box, this is compiled here, and not in each crate that awaits it.
        Box::pin(async move {
            let retry_until = Deadline::after(RETRY_TIMEOUT);
            loop {
                let watch = Stopwatch::start();
                match self.try_step(&mut step).await {
                    Ok(()) => {
                        sleep(watch.elapsed().max(PAUSE_MIN)).await;
                        return Ok(());
                    }
                    Err(error) if matches!(error, ViewCheckError::Dropped) => return Err(error),
                    Err(error) if retry_until.has_passed() => return Err(error),
                    Err(_) => sleep(RETRY_INTERVAL).await,
                }
            }
        })
    }

    async fn try_step(&mut self, step: &mut Step<'_>) -> Result<(), ViewCheckError> {
        let comparer = self.comparer()?;
        let is_done = match step {
            Step::Scan(cursor) => {
                self.scan(&comparer, cursor).await?;
                true
            }
            Step::Screen => self.screen(&comparer).await?,
            Step::Compare => self.compare(&comparer).await?,
            Step::Confirm => self.confirm(&comparer).await?,
        };
        self.batch_rows = if is_done {
            PAGE_ROWS.min(self.batch_rows + 1)
        } else {
            self.batch_rows.div_ceil(2)
        };
        Ok(())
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

    async fn scan(
        &mut self,
        comparer: &ViewComparer,
        cursor: &mut CheckCursor,
    ) -> Result<(), ViewCheckError> {
        let Some(range) = cursor.rest else {
            return Ok(());
        };
        let table = match range.table {
            CheckedTable::Base => comparer.base(),
            CheckedTable::View => comparer.view(),
        };
        let scan = self
            .replicas
            .scan(table, range.first, range.last, cursor.resume.clone());
        let Page { rows, next, resume } = scan.await?;
        match range.table {
            CheckedTable::Base => self.take_base_rows(comparer, rows),
            CheckedTable::View => self.take_view_rows(comparer, rows),
        }
        cursor.rest = next.map(|first| CheckRange { first, ..range });
        cursor.resume = resume;
        let counters = &self.replicas.local.replica().view_backlog().counters;
        counters.checked_pages.add(1);
        Ok(())
    }

    fn take_base_rows(&mut self, comparer: &ViewComparer, rows: RowVersions) {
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
                    self.page.push(Suspect::new(view, Some(base.clone())));
                    self.wanted.push(row);
                }
            }
        }
    }

    fn take_view_rows(&mut self, comparer: &ViewComparer, rows: RowVersions) {
        self.page = Vec::from_iter(rows.into_iter().filter_map(|(view, versions)| {
            let (_, row) = versions.iter().find(|(_, row)| comparer.is_live(row))?;
            let base = comparer.base_key(&view, row);
            Some(Suspect::new(view, base))
        }));
        self.report.view_rows += self.page.len() as u64;
    }

    /// Looks up the last rows of a page; `false` if they were too many.
    async fn screen(&mut self, comparer: &ViewComparer) -> Result<bool, ViewCheckError> {
        let (start, batch) = last_batch(&self.page, self.batch_rows);
        let wanted = self.wanted.get(start..).filter(|rest| !rest.is_empty());
        let are_suspect: Vec<bool> = match wanted {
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
            // The scan of the base table compares the rows that it derives.
            None => match self.reader(comparer).derive(batch).await? {
                Some(derived) => derived.iter().map(|row| !comparer.is_live(row)).collect(),
                None => return Ok(false),
            },
        };
        self.wanted.truncate(start);
        let screened = self.page.drain(start..).zip(are_suspect);
        for (row, _) in screened.filter(|(_, is)| *is) {
            self.suspects_bytes += row.byte_count();
            self.suspects.push(row);
        }
        Ok(true)
    }

    /// Compares the last suspects for the first time, and keeps those that differ; `false` if they were too many.
    async fn compare(&mut self, comparer: &ViewComparer) -> Result<bool, ViewCheckError> {
        let (start, batch) = last_batch(&self.suspects, self.batch_rows);
        let Some(compared) = self.reader(comparer).compare(batch).await? else {
            return Ok(false);
        };
        for (mut suspect, compared) in self.suspects.drain(start..).zip(compared) {
            if !compared.mismatches.is_empty() {
                suspect.mismatches = compared.mismatches;
                self.differing.push(suspect);
            }
        }
        Ok(true)
    }

    /// Compares the last suspects again, and reports and repairs those that still differ; `false` if they were too many.
    async fn confirm(&mut self, comparer: &ViewComparer) -> Result<bool, ViewCheckError> {
        // Taken first, so that no repair brings back what a truncation takes meanwhile.
        let truncation = request_truncation(&self.replicas.local.state(), [self.view]);
        let (start, batch) = last_batch(&self.differing, self.batch_rows);
        let Some(compared) = self.reader(comparer).compare(batch).await? else {
            return Ok(false);
        };
        let (mut report, mut repairs) = (self.report, Vec::new());
        let (view, mut rewrites) = (comparer.view(), Vec::new());
        for (suspect, compared) in batch.iter().zip(compared) {
            let Some(difference) = compared.lasting(&suspect.mismatches) else {
                continue;
            };
            report.count(difference);
            if self.repairs && view.is_strongly_consistent {
                rewrites.push(Rewrite {
                    base: suspect.base.clone(),
                    stale: Some(suspect.view.clone()),
                });
            } else if self.repairs {
                let (mut row, mut is_repaired) = compared.repair(comparer);
                if !is_repaired && self.rewrites_base && !view.is_index() {
                    let reader = self.reader(comparer);
                    let rewritten = Box::pin(reader.rewrite_base(suspect, &compared)).await?;
                    is_repaired = rewritten.is_some();
                    row = rewritten.unwrap_or(row);
                }
                report.repaired += u64::from(is_repaired);
                repairs.push((suspect.view.clone(), row));
            }
        }
        let (writer, timeout) = (&*self.strong, self.replicas.options.get().write_timeout);
        let refused = Box::pin(
            Rewriter {
                writer,
                view,
                timeout,
            }
            .rewrite(&rewrites),
        )
        .await?;
        if let Some(token) = refused.too_large.first() {
            tracing::warn!(keyspace = %view.keyspace, view = %view.name, token = token.0, "a base row is too large for a strongly consistent view; shorten or delete it, and repair the view again");
        }
        report.repaired += (rewrites.len() - refused.violations.len() - refused.too_large.len())
            as u64
            - refused.skipped;
        self.replicas.write(view, repairs, truncation).await?;
        self.report = report;
        self.differing.truncate(start);
        Ok(true)
    }
}

/// At most so many of the last rows, and where they begin.
fn last_batch(rows: &[Suspect], count: usize) -> (usize, &[Suspect]) {
    let start = rows.len().saturating_sub(count);
    (start, rows.split_at(start).1)
}
