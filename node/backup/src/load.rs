//! Imports the rows of one table.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_env::Deadline;
use node_snapshot::{Chunk, ColumnMap, Id, RestoreMarker, SavedRange, SavedTable, Step};

use crate::cluster::Cluster;
use crate::schema::qualified;
use crate::source::Source;

const IMPORTS_AT_ONCE: usize = 3;

/// Each record of progress is a schema change.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(60);

/// The same whenever the same ranges go into a table that was not truncated in between.
pub(crate) fn restore_id(source: &Source, saved: &SavedTable, target: &SavedTable) -> Id {
    let ranges = String::from_iter(
        saved
            .ranges
            .iter()
            .map(|range| format!(" {} {}", range.host, range.first)),
    );
    Id::checksum(
        format!(
            "{} {} {} {}{ranges}",
            source.name, saved.id, target.id, target.truncation
        )
        .as_bytes(),
    )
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
    /// Sets the marker to so many ranges, or removes it.
    pub(crate) async fn mark(&self, done: Option<usize>) -> Result<(), String> {
        let marker = done
            .map(|done| RestoreMarker { id: self.id, done }.to_string())
            .unwrap_or_default();
        let (name, comment) = (
            qualified(&self.target.keyspace, &self.target.name),
            self.target.comment.replace('\'', "''"),
        );
        self.cluster
            .execute(format!(
                "ALTER TABLE {name} WITH comment = '{comment}{marker}'"
            ))
            .await?;
        Ok(())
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
            self.cluster.progress.advance(count, 0);
            if due.has_passed() || done == self.saved.ranges.len() {
                self.mark(Some(done)).await?;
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
            let add = async |chunk: Chunk| {
                let bytes: u64 = batch
                    .iter()
                    .chain([&chunk])
                    .map(|chunk| u64::from(chunk.info.raw_bytes))
                    .sum();
                if bytes > self.import_bytes {
                    self.import(std::mem::take(&mut batch)).await?;
                }
                batch.push(chunk);
                Ok(())
            };
            self.source
                .read(self.cluster, self.saved.id, range, add)
                .await?;
        }
        self.import(batch).await.map(|()| job.count)
    }

    async fn import(&self, chunks: Vec<Chunk>) -> Result<(), String> {
        if !chunks.is_empty() {
            let step = Step::Import {
                table: self.target.id,
                truncation: self.target.truncation,
                restore: self.id,
                columns: self.columns.clone(),
                placement: None,
            };
            self.cluster.step::<()>(step, chunks).await?;
        }
        Ok(())
    }
}
