//! Tells a write in flight from a real difference, by reading a row on both clusters until it is equal or time is up.

use std::hash::{DefaultHasher, Hasher};
use std::time::Duration;

use futures_util::future::try_join;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::difference::{Difference, describe, differences};
use super::rows::REQUESTS;
use crate::error::Error;
use crate::source::{Row, Source};
use crate::table::is_list;

/// The pauses between reads, as divisors of the longest delay of a write. They add up to that delay.
const PAUSES: [u32; 7] = [64, 64, 32, 16, 8, 4, 2];
/// The memory of all rows that wait for their next read. It also limits the rate of those reads.
const WAITING_BYTES: u32 = 16 << 20;
/// What a waiting row takes beside its key and fingerprints.
const ROW_BYTES: usize = 4 << 10;
/// The differences of one row that are tracked at once.
const TRACKED: usize = 1 << 16;

pub(super) enum Verdict<'a> {
    Equal,
    /// It did not prove equal, but no difference lasted. This describes the last one.
    Undecided(String),
    Different(Box<Lasting<'a>>),
}

/// The differences that one read has shown. A second read that shows the same can stand for all others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sighting {
    pub(super) fingerprint: u64,
    /// The monotonic time by which the writes that were in flight have arrived.
    pub(super) due: Duration,
}

fn fingerprint(found: &[Difference<'_>]) -> u64 {
    let mut hasher = DefaultHasher::new();
    for one in found {
        hasher.write_u64(one.fingerprint());
    }
    hasher.finish()
}

/// A row with differences that every read has shown.
pub(super) struct Lasting<'a> {
    rereader: &'a Rereader<'a>,
    rows: [Option<Row>; 2],
    /// Sorted; `None` if all differences have lasted.
    fingerprints: Option<Vec<u64>>,
    /// A microsecond from the first read on. Every earlier write had arrived by the last read.
    pub(super) since: i64,
    /// Only rows with a turn keep their cells in memory.
    _turn: SemaphorePermit<'a>,
}

impl Lasting<'_> {
    pub(super) fn differences(&self) -> Vec<Difference<'_>> {
        let mut all = self
            .rereader
            .differences(self.rows.each_ref().map(Option::as_ref));
        if let Some(lasting) = &self.fingerprints {
            all.retain(|one| lasting.binary_search(&one.fingerprint()).is_ok());
        }
        all
    }

    pub(super) const fn source(&self) -> Option<&Row> {
        self.rows[0].as_ref()
    }
}

pub(super) struct Rereader<'a> {
    pub(super) from: &'a Source<'a>,
    pub(super) to: &'a Source<'a>,
    /// The longest time that a write takes to reach both clusters.
    pub(super) delay: Duration,
    has_times: bool,
    turns: Semaphore,
    memory: Semaphore,
}

/// The bytes that a row with so many differences takes while it waits.
pub(super) fn weight(row: &Row, differences: usize) -> u32 {
    let key: usize = row.key.iter().map(Vec::len).sum();
    let bytes = ROW_BYTES + key + differences.min(TRACKED) * size_of::<u64>();
    // A row that asked for more than all the memory would wait forever.
    u32::try_from(bytes.min(WAITING_BYTES as usize)).expect("the limit is a u32")
}

impl<'a> Rereader<'a> {
    pub(super) fn new(
        [from, to]: [&'a Source<'a>; 2],
        jobs: usize,
        delay: Duration,
        has_times: bool,
    ) -> Self {
        Self {
            from,
            to,
            delay,
            has_times: has_times && to.takes_times,
            turns: Semaphore::new(jobs * REQUESTS),
            memory: Semaphore::new(WAITING_BYTES as usize),
        }
    }

    pub(super) fn now(&self) -> i64 {
        self.from.cluster.environment.wall_micros()
    }

    pub(super) fn differences<'r>(&'r self, rows: [Option<&'r Row>; 2]) -> Vec<Difference<'r>> {
        differences(&self.from.table, rows, self.has_times)
    }

    pub(super) fn has_room(&self, weight: u32) -> bool {
        self.memory.available_permits() >= weight as usize
    }

    /// Waits until there is memory for another row.
    pub(super) async fn reserve(&self, weight: u32) -> SemaphorePermit<'_> {
        self.memory
            .acquire_many(weight)
            .await
            .expect("it is never closed")
    }

    pub(super) fn delay_micros(&self) -> i64 {
        i64::try_from(self.delay.as_micros()).expect("--max-write-delay is at most an hour")
    }

    /// The differences of a read that has just ended, if two reads suffice to correct them.
    ///
    /// Both reads can meet a write in flight, such as an insert and later its delete. A needless correction loses to
    /// that delete, except in a counter or a list. An element that is older than the delay was not in flight.
    pub(super) fn sighting(&self, found: &[Difference<'_>]) -> Option<Sighting> {
        let arrived = self.now() - self.delay_micros();
        let lists = found.iter().filter(|one| one.column.is_some_and(is_list));
        let mut elements = lists.flat_map(|one| one.source.iter().chain(one.target));
        let suffices = !self.from.table.has_counters()
            && elements.all(|cell| cell.time.is_some_and(|time| time <= arrived));
        suffices.then(|| Sighting {
            fingerprint: fingerprint(found),
            due: self.from.cluster.environment.monotonic() + self.delay,
        })
    }

    /// It takes a single read if the row has not changed since a sighting.
    pub(super) async fn verdict(
        &self,
        key: &Row,
        sighting: Option<Sighting>,
    ) -> Result<Verdict<'_>, Error> {
        if let Some(sighting) = sighting {
            let now = self.from.cluster.environment.monotonic();
            if let Some(rest) = sighting.due.checked_sub(now) {
                tokio::time::sleep(rest).await;
            }
            let turn = self.turns.acquire().await.expect("it is never closed");
            let since = self.now() - self.delay_micros();
            let (ours, theirs) = Box::pin(try_join(self.from.find(key), self.to.find(key))).await?;
            let found = self.differences([ours.as_ref(), theirs.as_ref()]);
            if found.is_empty() {
                return Ok(Verdict::Equal);
            }
            if fingerprint(&found) == sighting.fingerprint {
                return Ok(Verdict::Different(Box::new(Lasting {
                    rereader: self,
                    rows: [ours, theirs],
                    fingerprints: None,
                    since,
                    _turn: turn,
                })));
            }
        }
        self.watch(key).await
    }

    async fn watch(&self, key: &Row) -> Result<Verdict<'_>, Error> {
        let (mut pauses, mut first, mut agreed) = (PAUSES.iter(), None, None);
        loop {
            let turn = self.turns.acquire().await.expect("it is never closed");
            let (ours, theirs) = Box::pin(try_join(self.from.find(key), self.to.find(key))).await?;
            let found = self.differences([ours.as_ref(), theirs.as_ref()]);
            if found.is_empty() && !self.from.table.has_counters() {
                return Ok(Verdict::Equal);
            }
            // An increment in flight can hide a lost one, so counters must agree twice on the same values.
            let before = agreed.take();
            if found.is_empty() {
                agreed = Some(ours.as_ref().map(|row| row.cells.clone()));
                if agreed == before {
                    return Ok(Verdict::Equal);
                }
            }
            let mut present =
                Vec::from_iter(found.iter().take(TRACKED).map(Difference::fingerprint));
            present.sort_unstable();
            let (since, lasting) = first.get_or_insert_with(|| (self.now(), present.clone()));
            lasting.retain(|one| present.binary_search(one).is_ok());
            let Some(divisor) = pauses.next() else {
                if agreed.is_some() {
                    return Ok(Verdict::Undecided(
                        "its counters were equal only for a moment".to_owned(),
                    ));
                }
                if lasting.is_empty() {
                    return Ok(Verdict::Undecided(describe(&found)));
                }
                return Ok(Verdict::Different(Box::new(Lasting {
                    rereader: self,
                    rows: [ours, theirs],
                    fingerprints: Some(std::mem::take(lasting)),
                    since: *since,
                    _turn: turn,
                })));
            };
            drop(found);
            drop((ours, theirs, present, turn));
            let divisor = if agreed.is_some() {
                PAUSES[0]
            } else {
                *divisor
            };
            tokio::time::sleep(self.delay / divisor).await;
        }
    }
}
