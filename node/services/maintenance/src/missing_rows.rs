//! Scans a staging table page by page, and counts or writes back the rows that its table lacks.

use std::cell::{OnceCell, RefCell};
use std::ops::Bound;
use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{PageLimit, Partitions, Position, ReadCommand, RowBuf, RowName};
use cql_schema::{Table, is_staging_name};
use cql_types::{Consistency, PartitionKey, TableId, Token, WriteTime};
use futures_util::future::LocalBoxFuture;
use futures_util::{StreamExt as _, stream};
use node_coordinator::{Coordinator, Insertion, PartitionRestore, StaticRow};
use node_env::{Env, InjectionPoint};
use node_snapshot::{QueuedScan, RowComparison, RowScan, RowTally, ScanProgress, StepError};
use tokio::sync::mpsc;

use crate::saved_rows::{
    SavedPartition, has_same_columns, is_past_its_ttl, partitions_of, refusal, renumbered,
    violation,
};

/// To be registered at the start.
pub const BEFORE_MISSING_ROWS: InjectionPoint = InjectionPoint::new(
    "restore_before_missing_rows",
    "missing rows have their write times, and are about to be written; a failure is retried",
);

/// A shard holds one page for each of so many scans.
const SCANS_AT_ONCE: usize = 4;
const PARTITIONS_AT_ONCE: usize = 16;
const PAGE: PageLimit = PageLimit {
    rows: 256,
    bytes: 256 << 10,
    ..PageLimit::NONE
};

/// One write has at most so many rows of a partition.
const ROWS_AT_ONCE: usize = 64;

/// A scan ends its step once it has named so many rows, which bounds the response.
const REFUSALS_MAX: usize = 100;

fn transient(error: impl std::fmt::Display) -> StepError {
    StepError::Transient(error.to_string())
}

fn permanent(error: impl std::fmt::Display) -> StepError {
    StepError::Permanent(error.to_string())
}

/// Runs the scans that are given to a shard. It ends when the queue is closed.
pub fn serve_row_scans(
    env: Env,
    coordinator: Rc<Coordinator>,
    mut scans: mpsc::Receiver<QueuedScan>,
) -> LocalBoxFuture<'static, ()> {
    Box::pin(async move {
        let serve = async |(comparison, scan, deadline, respond): QueuedScan| {
            let mut progress = ScanProgress {
                tally: RowTally::default(),
                rest: Some(scan),
                error: None,
            };
            // A page is never cancelled, because that could leave locks or a Paxos round behind.
            while let Some(scan) = progress.rest.clone().filter(|_| !respond.is_closed()) {
                let page = scan_page(&env, &coordinator, comparison, scan, &mut progress.tally);
                match Box::pin(page).await {
                    Ok(rest) => progress.rest = rest,
                    Err(error) => progress.error = Some(error),
                }
                if progress.error.is_some()
                    || progress.tally.refused.len() >= REFUSALS_MAX
                    || deadline.has_passed()
                {
                    break;
                }
            }
            drop(respond.send(progress));
        };
        stream::poll_fn(|context| scans.poll_recv(context))
            .for_each_concurrent(SCANS_AT_ONCE, serve)
            .await;
    })
}

/// Returns what is left of the scan.
async fn scan_page(
    env: &Env,
    coordinator: &Rc<Coordinator>,
    comparison: RowComparison,
    scan: RowScan,
    total: &mut RowTally,
) -> Result<Option<RowScan>, StepError> {
    let page = Page::new(env, coordinator, comparison)?;
    let (partitions, more) = page.read_saved(&scan).await?;
    let failure = OnceCell::new();
    let partitions = partitions.iter().take_while(|_| failure.get().is_none());
    let comparing = stream::iter(partitions).for_each_concurrent(PARTITIONS_AT_ONCE, async |one| {
        // Partitions that need no other node would otherwise all be compared in one poll.
        tokio::task::yield_now().await;
        if let Err(error) = page.compare_partition(one).await {
            drop(failure.set(error));
        }
    });
    comparing.await;
    let mut tally = page.tally.take();
    if let Some(error) = failure.into_inner() {
        // The page is repeated, and then finds all again but the rows that were written.
        if comparison.writes {
            (tally.saved, tally.expired, tally.refused) = (0, 0, Vec::new());
            total.add_tally(tally);
        }
        return Err(error);
    }
    total.add_tally(tally);
    Ok(more.map(|position| RowScan {
        resume: Some(position.encode()),
        ..scan
    }))
}

/// The work on one page of a staging table.
struct Page<'p> {
    env: &'p Env,
    coordinator: &'p Rc<Coordinator>,
    comparison: RowComparison,
    staging: Arc<Table>,
    table: Arc<Table>,
    tally: RefCell<RowTally>,
}

/// The table of a comparison, if it is still as the command has found it.
fn unchanged_table(
    coordinator: &Coordinator,
    comparison: RowComparison,
) -> Result<Arc<Table>, StepError> {
    let (state, id) = (coordinator.state(), TableId(comparison.table.uuid()));
    let table = state.schema.table_by_id(id).filter(|table| {
        table.version == comparison.version.uuid()
            && state.truncation(id).0 == comparison.truncation
    });
    let why = "the table was altered, truncated or dropped meanwhile";
    let table = table.ok_or_else(|| permanent(why))?;
    let standby = table.standby().filter(|_| comparison.writes);
    if standby.is_some_and(|standby| standby.is_followed() || standby.refuses_others()) {
        return Err(permanent(
            "the table is a standby; restore the rows on its source, or run `messina promote`",
        ));
    }
    Ok(Arc::clone(table))
}

impl<'p> Page<'p> {
    fn new(
        env: &'p Env,
        coordinator: &'p Rc<Coordinator>,
        comparison: RowComparison,
    ) -> Result<Self, StepError> {
        let (state, id) = (coordinator.state(), TableId(comparison.staging.uuid()));
        let staging = state.schema.table_by_id(id).cloned();
        let why = "its staging table was dropped, perhaps by another --missing-rows of this table";
        let staging = staging.ok_or_else(|| permanent(why))?;
        let table = unchanged_table(coordinator, comparison)?;
        if !is_staging_name(&staging.name)
            || !has_same_columns(&staging, &table)
            || table.is_counter()
            || table.view.is_some()
            || table.keyspace != staging.keyspace
        {
            return Err(permanent("its staging table does not fit it"));
        }
        coordinator.check_clock([table.id]).map_err(transient)?;
        Ok(Self {
            env,
            coordinator,
            comparison,
            staging,
            table,
            tally: RefCell::default(),
        })
    }

    /// Returns the live rows of the next page, and where that ends.
    async fn read_saved(
        &self,
        scan: &RowScan,
    ) -> Result<(Vec<SavedPartition>, Option<Box<Position>>), StepError> {
        let partitions = match &scan.key {
            Some(key) => Partitions::Keys(vec![PartitionKey::from_slice(key).map_err(permanent)?]),
            None => Partitions::Range {
                start: Bound::Included(Token(scan.first)),
                end: Bound::Included(Token(scan.last)),
            },
        };
        let resume = scan.resume.as_deref().map(Position::decode);
        let resume = resume.transpose().map_err(permanent)?;
        if resume.as_ref().is_some_and(|at| !at.is_in(&self.staging)) {
            return Err(permanent("the paging state is of another table"));
        }
        let command = ReadCommand {
            page: PAGE,
            resume: resume.clone().map(Box::new),
            bypass_cache: true,
            ..ReadCommand::all_of(&self.staging, partitions, self.env.clock.expiry_seconds())
        };
        let (state, staging) = (self.coordinator.state(), Arc::clone(&self.staging));
        // An import leaves out no more replicas than a quorum can do without.
        let level = if state.has_remote_replicas(staging.id) || staging.is_strongly_consistent {
            Consistency::Quorum
        } else {
            Consistency::One
        };
        let reading = self
            .coordinator
            .read_async(state, staging, command, level.into());
        let page = reading.await.map_err(transient)?;
        Ok((partitions_of(&page, resume.as_ref()), page.more))
    }

    async fn compare_partition(&self, saved: &SavedPartition) -> Result<(), StepError> {
        let live = PartitionRestore {
            coordinator: self.coordinator,
            table: &self.table,
            key: &saved.key,
            began: WriteTime(self.comparison.began),
        };
        self.tally.borrow_mut().saved += saved.rows.len().max(1) as u64;
        // It comes first, because rows that are back hide that the whole partition was gone.
        if let Some(row) = &saved.static_row {
            let finding = live.find_static_row(row.as_ref(), self.comparison.was_emptied);
            match finding.await.map_err(transient)? {
                StaticRow::Missing => self.restore_rows(&live, saved, &[(None, row)]).await?,
                StaticRow::Null => self.tally.borrow_mut().null_statics += 1,
                StaticRow::Present => {}
            }
        }
        let keys = Vec::from_iter(saved.rows.iter().map(|(key, _)| key.clone()));
        let existing = live.existing_rows(&keys).await.map_err(transient)?;
        let missing = saved.rows.iter().filter(|(key, _)| !existing.contains(key));
        let missing = Vec::from_iter(missing.map(|(key, row)| (Some(key.clone()), row)));
        for some in missing.chunks(ROWS_AT_ONCE) {
            self.restore_rows(&live, saved, some).await?;
        }
        Ok(())
    }

    /// Counts or writes missing rows.
    async fn restore_rows(
        &self,
        live: &PartitionRestore<'_>,
        saved: &SavedPartition,
        missing: &[(RowName, &RowBuf)],
    ) -> Result<(), StepError> {
        let report = |name: &RowName, insertion: Insertion| self.count_row(saved, name, insertion);
        let (now, mut rows) = (self.env.clock.expiry_seconds(), Vec::new());
        for (name, row) in missing {
            let row = renumbered(&self.staging, &self.table, RowBuf::as_ref(row));
            if is_past_its_ttl(&self.table, &row, now) {
                self.tally.borrow_mut().expired += 1;
            } else if let Some(why) = violation(&self.table, &saved.key, name, &row) {
                report(name, Insertion::Refused(why));
            } else if self.comparison.writes {
                rows.push((name.clone(), row));
            } else {
                let is_in_the_future = false;
                report(name, Insertion::Written { is_in_the_future });
            }
        }
        if rows.is_empty() {
            return Ok(());
        }
        let timed = Box::pin(live.time_rows(rows, &report)).await;
        let timed = timed.map_err(transient)?;
        self.env.injections.pass(BEFORE_MISSING_ROWS).await?;
        unchanged_table(self.coordinator, self.comparison)?;
        let inserted = Box::pin(live.insert_rows(&timed, &report)).await;
        inserted.map_err(transient)
    }

    fn count_row(&self, saved: &SavedPartition, name: &RowName, insertion: Insertion) {
        let mut tally = self.tally.borrow_mut();
        match insertion {
            Insertion::Written { is_in_the_future } => {
                // A SELECT shows static columns as a row of their own only in a partition without others.
                if name.is_some() || saved.rows.is_empty() {
                    tally.rows += 1;
                } else {
                    tally.statics += 1;
                }
                tally.future += u64::from(is_in_the_future);
            }
            Insertion::LeftAlone => {}
            Insertion::Refused(why) => {
                let line = refusal(&self.table, &saved.key, name, &why);
                tally.refused.push(line);
            }
        }
    }
}
