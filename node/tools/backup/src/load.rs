//! Imports the rows of one table.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_env::Deadline;
use node_snapshot::{
    Chunk, ColumnMap, FullReplicas, Id, Names, RangeProgress, RestoreMarker, SavedRange,
    SavedTable, Step, StepError,
};

use crate::cluster::{Cluster, ReadError, is_passing};
use crate::coverage::Gaps;
use crate::schema::{comment_option, qualified};
use crate::source::Source;

const IMPORTS_AT_ONCE: usize = 3;

/// Each record of progress is a command of group 0.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(60);

/// Sets the marker of a table, or removes it.
pub(crate) async fn mark(
    cluster: &Cluster<'_>,
    table: &SavedTable,
    marker: Option<RestoreMarker>,
) -> Result<(), String> {
    let (name, comment) = (
        qualified(&table.keyspace, &table.name),
        comment_option(table, marker),
    );
    cluster
        .execute(format!("ALTER TABLE {name} WITH {comment}"))
        .await?;
    Ok(())
}

pub(crate) struct TableLoad<'l> {
    pub(crate) cluster: &'l Cluster<'l>,
    pub(crate) source: &'l Source,
    pub(crate) saved: &'l SavedTable,
    /// As it was before the first import of this run.
    pub(crate) target: &'l SavedTable,
    pub(crate) id: Id,
    pub(crate) columns: ColumnMap,
    pub(crate) import_bytes: u64,
    /// How many nodes were absent when `id` was chosen.
    pub(crate) absent: usize,
    /// The saved replicas that have failed since they were verified.
    pub(crate) gaps: Gaps,
}

/// Consecutive ranges: one large, or as many as fit in one import.
#[derive(Default)]
struct Job<'j> {
    /// Without those that equal an earlier replica.
    ranges: Vec<&'j SavedRange>,
    /// With them.
    count: usize,
    bytes: u64,
}

impl TableLoad<'_> {
    /// Sets the marker to so many ranges.
    pub(crate) async fn mark(&self, done: usize) -> Result<(), String> {
        mark(
            self.cluster,
            self.target,
            Some(RestoreMarker { id: self.id, done }),
        )
        .await
    }

    /// Sets the progress of the table's task to so many ranges.
    pub(crate) fn report(&self, done: usize) {
        let total = self.saved.ranges.len();
        self.cluster
            .set_restored(self.target.id, RangeProgress { done, total });
    }

    /// The ranges that earlier runs have imported.
    pub(crate) fn done_before(&self) -> usize {
        let own = self.target.restore.filter(|marker| marker.id == self.id);
        own.map_or(0, |marker| marker.done)
    }

    /// The table must have its marker.
    pub(crate) async fn run(&self) -> Result<(), String> {
        let mut done = self.done_before();
        self.cluster.progress.advance(done, 0);
        let mut jobs = stream::iter(self.jobs(done))
            .map(|job| self.run_job(job))
            .buffered(IMPORTS_AT_ONCE);
        let mut due = Deadline::after(PROGRESS_INTERVAL);
        while let Some(count) = jobs.try_next().await? {
            done += count;
            self.report(done);
            self.cluster.progress.advance(count, 0);
            // A later run must not skip what lacks on a node that it takes for complete.
            let is_on_all = self.cluster.absent().len() == self.absent;
            if is_on_all && (due.has_passed() || done == self.saved.ranges.len()) {
                self.mark(done).await?;
                due = Deadline::after(PROGRESS_INTERVAL);
            }
        }
        Ok(())
    }

    fn jobs(&self, done: usize) -> Vec<Job<'_>> {
        let mut seen = BTreeSet::from_iter(
            self.saved
                .ranges
                .iter()
                .take(done)
                .map(|range| &range.chunks),
        );
        let (mut jobs, mut job) = (Vec::new(), Job::default());
        for range in self.saved.ranges.iter().skip(done) {
            if seen.insert(&range.chunks) {
                let bytes: u64 = range
                    .chunks
                    .iter()
                    .flatten()
                    .map(|chunk| u64::from(chunk.raw_bytes))
                    .sum();
                if job.bytes > 0 && job.bytes + bytes > self.import_bytes {
                    jobs.push(std::mem::take(&mut job));
                }
                job.ranges.push(range);
                job.bytes += bytes;
            }
            job.count += 1;
        }
        jobs.push(job);
        jobs
    }

    async fn run_job(&self, job: Job<'_>) -> Result<usize, String> {
        let mut batch = Vec::<Chunk>::new();
        for range in job.ranges {
            // Replicas that equal this one are in no job, so they stand in for it here.
            let equal = self
                .saved
                .ranges
                .iter()
                .filter(|other| other.chunks == range.chunks);
            for replica in equal {
                match self.read(replica, &mut batch).await {
                    Ok(()) => break,
                    Err(error) => self
                        .gaps
                        .add_unread(self.cluster, self.saved, replica, error)?,
                }
            }
        }
        self.import(batch).await.map(|()| job.count)
    }

    /// Adds the chunks of a range to a batch, which it imports whenever it is full.
    async fn read(&self, range: &SavedRange, batch: &mut Vec<Chunk>) -> Result<(), ReadError> {
        if range.chunks.as_ref().is_some_and(Vec::is_empty) {
            return Ok(());
        }
        let add = async |chunk: Chunk| {
            let bytes: u64 = batch
                .iter()
                .chain([&chunk])
                .map(|chunk| u64::from(chunk.info.raw_bytes))
                .sum();
            if bytes > self.import_bytes {
                self.import(std::mem::take(batch)).await?;
            }
            batch.push(chunk);
            Ok(())
        };
        self.source
            .read(self.cluster, self.saved.id, range, add)
            .await
    }

    async fn import(&self, chunks: Vec<Chunk>) -> Result<(), String> {
        if chunks.is_empty() {
            return Ok(());
        }
        loop {
            let step = Step::Import {
                table: self.target.id,
                truncation: self.target.truncation,
                restore: self.id,
                columns: self.columns.clone(),
                placement: None,
            };
            let absent = self.cluster.absent();
            let error = match self.cluster.try_step::<FullReplicas>(step, &chunks).await? {
                Ok((None, _)) => return Ok(()),
                Ok((Some(full), _)) => {
                    let mut reasons = Vec::new();
                    for (host, why) in full {
                        self.cluster.give_up_full(host, &why);
                        reasons.push(why);
                    }
                    StepError::Permanent(reasons.join("\n"))
                }
                Err(error) => error,
            };
            if is_passing(&error) {
                let live = self
                    .cluster
                    .describe(&Names(vec![self.target.full_name()]))
                    .await?;
                self.cluster.give_up_down(&live.members);
            }
            if self.cluster.absent() == absent {
                return Err(error.into());
            }
        }
    }
}
