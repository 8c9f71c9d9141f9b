//! A short read of a table, as the copy reads it, at the beginning of one token range for each job.

use std::time::Duration;

use futures_util::future::try_join_all;

use crate::error::Error;
use crate::migrate::guesses::{Guess, Guesses};
use crate::request::{RING, TokenRange, split};
use crate::source::Source;

/// A job stops after the page with which it has so many rows or bytes.
const JOB_ROWS: u64 = 2_000;
const JOB_BYTES: u64 = 1 << 20;
const TIMEOUT: Duration = Duration::from_secs(30);
/// Fewer partitions say too little about the rest of the ring.
const PARTITIONS_MIN: u64 = 30;

/// The share of the ring that a range covers. It may wrap around.
pub(super) fn width((after, last): TokenRange) -> f64 {
    last.wrapping_sub(after).wrapping_sub(1).cast_unsigned() as f64 / u64::MAX as f64
}

#[derive(Default)]
pub(super) struct Sample {
    pub(super) rows: u64,
    /// The bytes of keys and values.
    pub(super) bytes: u64,
    pub(super) seconds: f64,
    pub(super) guesses: Guesses,
    /// Whether the table may have more rows.
    pub(super) is_partial: bool,
    /// The partitions that were read to their end, their rows, and the share of the ring that holds them.
    partitions: u64,
    covered_rows: u64,
    covered: f64,
}

impl Sample {
    pub(super) async fn read(source: &Source<'_>, jobs: usize) -> Result<Self, Error> {
        let clock = source.cluster.environment;
        let start = clock.monotonic();
        let parts = try_join_all(
            split(RING, jobs)
                .into_iter()
                .map(|range| Self::of_range(source, range)),
        );
        let parts = tokio::time::timeout(TIMEOUT, parts).await;
        let parts = parts
            .map_err(|_| format!("it took over {} s; lower --page-size", TIMEOUT.as_secs()))??;
        let mut sum = Self {
            seconds: clock.monotonic().saturating_sub(start).as_secs_f64(),
            ..Self::default()
        };
        for part in parts {
            sum.rows += part.rows;
            sum.bytes += part.bytes;
            sum.guesses.merge(part.guesses);
            sum.is_partial |= part.is_partial;
            sum.partitions += part.partitions;
            sum.covered_rows += part.covered_rows;
            sum.covered += part.covered;
        }
        Ok(sum)
    }

    async fn of_range(source: &Source<'_>, range: TokenRange) -> Result<Self, Error> {
        let (mut sample, mut scan, mut token) = (Self::default(), source.scan(range), range.0);
        while let Some(page) = scan.page().await? {
            for row in page {
                if row.token != token {
                    token = row.token;
                    sample.partitions += 1;
                    sample.covered_rows = sample.rows;
                }
                let cells = row.cells.iter().flat_map(|cell| [&cell.path, &cell.value]);
                sample.bytes += cells
                    .chain(&row.key)
                    .map(|bytes| bytes.len() as u64)
                    .sum::<u64>();
                sample.rows += 1;
                sample.guesses.add(Guess::of(&source.table, &row));
            }
            if sample.rows >= JOB_ROWS || sample.bytes >= JOB_BYTES {
                // The last partition may go on.
                let partitions = sample.partitions.saturating_sub(1);
                return Ok(Self {
                    is_partial: true,
                    partitions,
                    covered: width((range.0, token)),
                    ..sample
                });
            }
        }
        Ok(Self {
            covered_rows: sample.rows,
            covered: width(range),
            ..sample
        })
    }

    /// How many times the table is larger than the sample. It is unknown if most rows lie in partitions of unknown length.
    pub(super) fn factor(&self) -> Option<f64> {
        let is_telling = self.partitions >= PARTITIONS_MIN && self.covered_rows * 2 > self.rows;
        is_telling.then(|| (self.covered_rows as f64 / self.covered / self.rows as f64).max(1.0))
    }
}
