//! The memory budget of reads: what the responses and copies of all reads in flight on a shard take together.
//!
//! A read acquires a permit for its page before it begins, in the order of arrival, and requests no more while it holds it; so
//! reads cannot deadlock.
//! A response keeps its part of the permit until the client has it.
//! Only a response without paging may exceed its permit, and one with a row that does.
//! It then waits for one of the node's few slots for large responses, and needs nothing else once it has one.

use std::cell::Cell;
use std::sync::Arc;

use cql_mutation::PageLimit;
use cql_types::length_usize;
use node_env::Deadline;
use node_env::scheduler::{ReadSlot, Scheduler};
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};

use crate::error::{ReadCause, ReadError};

/// Bytes with which a part of a page ends; only its last row may make it longer.
pub const PART_BYTES_MAX: u64 = 1 << 20;

/// The longest row in [`ReadMode::ShortRow`].
const SHORT_ROW_BYTES: u64 = 8 << 10;

/// Whether the coordinator has reserved memory for the response of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadMode {
    /// It holds a [`ReadPermit`] for the page.
    Paged,
    /// It reads one row without a permit. A longer response fails with [`ReadError::RowOutgrowsPage`], and the coordinator
    /// retries with a permit.
    ShortRow,
}

impl ReadMode {
    /// The limits of a read in [`ReadMode::ShortRow`].
    #[must_use]
    pub fn short_row_limit(limit: PageLimit) -> PageLimit {
        PageLimit {
            bytes: limit.bytes.min(2 * SHORT_ROW_BYTES),
            row_bytes: limit.row_bytes.min(SHORT_ROW_BYTES),
            ..limit
        }
    }

    /// The wire format has no field for the mode: all releases encode it in the row limit.
    pub(crate) fn decode(limit: &PageLimit) -> Self {
        if limit.row_bytes == SHORT_ROW_BYTES {
            Self::ShortRow
        } else {
            Self::Paged
        }
    }

    /// Storage measures only the rows that it reads in parts, so the size of a response is checked again.
    ///
    /// # Errors
    /// [`ReadError::RowOutgrowsPage`] if the response needs a permit that this mode lacks.
    #[inline]
    pub fn check_size(self, bytes: impl FnOnce() -> u64) -> Result<(), ReadError> {
        match self {
            Self::ShortRow if bytes() > SHORT_ROW_BYTES => Err(ReadError::RowOutgrowsPage),
            Self::ShortRow | Self::Paged => Ok(()),
        }
    }
}

/// Bytes per unit of the semaphore.
const UNIT: u64 = 1 << 10;
/// With less memory than this no page would hold a useful number of rows.
const MIN_BYTES: u64 = 1 << 20;
/// So many reads of the largest pages always fit at the same time.
const LARGEST_READS: u64 = 8;
/// A read holds its response, and beside it either the copies of storage or the frame for the client, which are as large.
const RESPONSES_PER_READ: u64 = 2;

/// The slots for responses that exceed their permit; the shards of a node share them.
#[derive(Debug, Clone)]
pub struct LargeResponses {
    slots: Arc<Semaphore>,
    for_replica_reads: Arc<Semaphore>,
    row_bytes: u64,
}

impl LargeResponses {
    /// So many slots, but at least one, for rows of at most `row_bytes`.
    #[must_use]
    pub fn new(slots: usize, row_bytes: u64) -> Self {
        let slots = slots.clamp(1, Semaphore::MAX_PERMITS);
        Self {
            slots: Arc::new(Semaphore::new(slots)),
            for_replica_reads: Arc::new(Semaphore::new(1)),
            row_bytes,
        }
    }

    /// The longest part of a page: the rows that fill a part, the longest row behind them, and their keys.
    #[must_use]
    pub fn part_bytes_max(&self) -> u64 {
        self.row_bytes.saturating_add(4 * PART_BYTES_MAX)
    }

    /// The one further slot, for a response to a coordinator that holds a slot itself while it waits.
    #[must_use]
    pub fn for_replica_reads(&self) -> Self {
        Self {
            slots: Arc::clone(&self.for_replica_reads),
            ..self.clone()
        }
    }
}

/// The memory for the reads of one shard.
#[derive(Debug)]
pub struct ReadMemory {
    budget: Arc<Semaphore>,
    large: LargeResponses,
    units: usize,
    min_free: Cell<usize>,
}

/// The memory reserved for one read; released when it is dropped.
#[derive(Debug)]
pub struct ReadPermit {
    reserved: OwnedSemaphorePermit,
    large: Option<OwnedSemaphorePermit>,
    response_bytes: u64,
}

impl ReadMemory {
    /// A budget of so many bytes.
    #[must_use]
    pub fn new(bytes: u64, large: LargeResponses) -> Self {
        let units = length_usize(bytes.max(MIN_BYTES) / UNIT).min(Semaphore::MAX_PERMITS);
        Self {
            budget: Arc::new(Semaphore::new(units)),
            large,
            units,
            min_free: Cell::new(units),
        }
    }

    /// What all reads may take.
    #[must_use]
    pub fn limit_bytes(&self) -> u64 {
        self.units as u64 * UNIT
    }

    /// What reads take now.
    #[must_use]
    pub fn used_bytes(&self) -> u64 {
        let free = self.budget.available_permits();
        assert!(
            free <= self.units,
            "more read memory was released than reserved"
        );
        (self.units - free) as u64 * UNIT
    }

    /// The most that reads have taken at one time.
    #[must_use]
    pub fn peak_bytes(&self) -> u64 {
        (self.units - self.min_free.get()) as u64 * UNIT
    }

    /// Waits for a permit for a page of at most `page_bytes`; where memory is small, for a smaller one.
    ///
    /// # Errors
    /// [`ReadError::Overloaded`] if there is none by the deadline.
    ///
    /// # Cancel safety
    /// Safe; the position in the queue is lost.
    pub async fn acquire(
        &self,
        page_bytes: u64,
        deadline: Deadline,
    ) -> Result<ReadPermit, ReadError> {
        let response_bytes = self.response_bytes(page_bytes);
        let units = (response_bytes * RESPONSES_PER_READ).div_ceil(UNIT);
        debug_assert!(
            units <= self.units as u64,
            "a permit of {units} units exceeds the budget of {}",
            self.units
        );
        // A page beyond 4 TB gets 4 TB.
        let units = u32::try_from(units).unwrap_or(u32::MAX);
        let waiting = Arc::clone(&self.budget).acquire_many_owned(units);
        let reserved = self.acquire_before(deadline, waiting).await?;
        let free = self.budget.available_permits();
        debug_assert!(
            free + reserved.num_permits() <= self.units,
            "more read memory was released than reserved"
        );
        self.min_free.set(self.min_free.get().min(free));
        Ok(ReadPermit {
            reserved,
            large: None,
            response_bytes,
        })
    }

    /// A permit for a response of so many bytes, if they are free now.
    #[must_use]
    pub fn try_acquire(&self, response_bytes: u64) -> Option<ReadPermit> {
        let units = u32::try_from(response_bytes.div_ceil(UNIT)).ok()?;
        let reserved = Arc::clone(&self.budget)
            .try_acquire_many_owned(units)
            .ok()?;
        let free = self.budget.available_permits();
        self.min_free.set(self.min_free.get().min(free));
        Some(ReadPermit {
            reserved,
            large: None,
            response_bytes,
        })
    }

    /// The most bytes that a single row may have in any response.
    #[must_use]
    pub fn largest_row_bytes(&self) -> u64 {
        self.large.row_bytes
    }

    /// The most bytes that a single row may have in a response with this permit.
    pub fn row_bytes(&self, permit: &ReadPermit) -> u64 {
        if permit.is_large() {
            self.large.row_bytes
        } else {
            permit.response_bytes
        }
    }

    /// Waits for a slot for a large response. Meanwhile, and from then on, it holds no more than the `bytes` that it has,
    /// so that smaller reads go on.
    ///
    /// # Errors
    /// [`ReadError::Overloaded`] if it may not by the deadline.
    ///
    /// # Cancel safety
    /// Safe; the position in the queue is lost.
    pub async fn acquire_large(
        &self,
        permit: &mut ReadPermit,
        bytes: u64,
        deadline: Deadline,
    ) -> Result<(), ReadError> {
        if permit.large.is_none() {
            permit.release_above(bytes);
            let waiting = Arc::clone(&self.large.slots).acquire_owned();
            permit.large = Some(self.acquire_before(deadline, waiting).await?);
        }
        Ok(())
    }

    /// Waits until the service level whose turn it is, if any, has less than its share of the budget.
    ///
    /// # Errors
    /// As [`ReadMemory::acquire`].
    ///
    /// # Cancel safety
    /// The same.
    pub async fn admit<'s>(
        &self,
        scheduler: &'s Scheduler,
        page_bytes: u64,
        deadline: Deadline,
    ) -> Result<Option<ReadSlot<'s>>, ReadError> {
        if scheduler.current().is_none() {
            return Ok(None);
        }
        let reads =
            self.limit_bytes() / (self.response_bytes(page_bytes) * RESPONSES_PER_READ).max(UNIT);
        deadline
            .run(scheduler.read_slot(length_usize(reads)))
            .await
            .map_err(|_| self.exhausted())
    }

    fn response_bytes(&self, page_bytes: u64) -> u64 {
        page_bytes.min(self.limit_bytes() / LARGEST_READS / RESPONSES_PER_READ)
    }

    fn exhausted(&self) -> ReadError {
        ReadError::Overloaded(ReadCause::MemoryExhausted(self.limit_bytes()))
    }

    async fn acquire_before(
        &self,
        deadline: Deadline,
        waiting: impl Future<Output = Result<OwnedSemaphorePermit, AcquireError>>,
    ) -> Result<OwnedSemaphorePermit, ReadError> {
        match deadline.run(waiting).await {
            Ok(Ok(permit)) => Ok(permit),
            Ok(Err(closed)) => unreachable!("the read memory semaphore is never closed: {closed}"),
            Err(_) => Err(self.exhausted()),
        }
    }
}

impl ReadPermit {
    /// The most bytes that a page may hold in it.
    pub fn response_bytes(&self) -> u64 {
        self.response_bytes
    }

    /// Whether its response has one of the slots for large ones.
    pub fn is_large(&self) -> bool {
        self.large.is_some()
    }

    /// Makes it cover a response of so many bytes if they are free now, and returns whether it does.
    /// A short row needs none, because a connection counts that much for each request.
    #[must_use]
    #[inline]
    pub fn try_cover(&mut self, bytes: u64) -> bool {
        bytes <= SHORT_ROW_BYTES || bytes <= self.response_bytes || self.try_grow(bytes)
    }

    #[cold]
    fn try_grow(&mut self, bytes: u64) -> bool {
        let units = u32::try_from((bytes - self.response_bytes).div_ceil(UNIT));
        let budget = Arc::clone(self.reserved.semaphore());
        let Ok(Ok(more)) = units.map(|units| budget.try_acquire_many_owned(units)) else {
            return false;
        };
        self.reserved.merge(more);
        self.response_bytes = bytes;
        true
    }

    /// Nothing is left of the read but a response of so many bytes.
    #[must_use]
    pub fn shrink_to(mut self, bytes: usize) -> Self {
        self.release_above(bytes as u64);
        self
    }

    /// Gives back what is more than so many bytes.
    fn release_above(&mut self, bytes: u64) {
        let kept = length_usize(bytes.div_ceil(UNIT));
        // A response without paging may have exceeded its permit.
        let rest = self.reserved.num_permits().saturating_sub(kept);
        drop(self.reserved.split(rest));
        debug_assert!(
            self.reserved.num_permits() <= kept,
            "a permit keeps more than its response needs"
        );
    }
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::task::{Context, Waker};
    use std::time::Duration;

    use node_env::simulation::run;

    use super::*;

    fn waits<T>(future: Pin<&mut impl Future<Output = T>>) -> bool {
        future
            .poll(&mut Context::from_waker(Waker::noop()))
            .is_pending()
    }

    #[test]
    fn reads_wait_for_permits_in_order_and_time_out() {
        run(async {
            let memory = ReadMemory::new(1 << 20, LargeResponses::new(1, 5_000));
            let deadline = Deadline::after(Duration::from_secs(5));
            let mut reserved = Vec::new();
            for _ in 0..LARGEST_READS {
                reserved.push(memory.acquire(u64::MAX, deadline).await.unwrap());
            }
            assert_eq!(memory.peak_bytes(), memory.limit_bytes());
            let rejected = memory.acquire(10, deadline).await.unwrap_err();
            assert!(
                matches!(rejected, ReadError::Overloaded { .. }),
                "{rejected}"
            );
            assert!(deadline.has_passed());

            let deadline = Deadline::after(Duration::from_secs(5));
            let mut large = std::pin::pin!(memory.acquire(u64::MAX, deadline));
            let mut small = std::pin::pin!(memory.acquire(1, deadline));
            assert!(waits(large.as_mut()));
            assert!(waits(small.as_mut()));
            reserved.pop();
            // The small one came later.
            assert!(waits(small.as_mut()));
            drop(large.await.unwrap());
            small.await.unwrap();
        });
    }

    #[test]
    fn one_response_at_a_time_exceeds_its_permit() {
        run(async {
            let memory = ReadMemory::new(1 << 20, LargeResponses::new(1, 5_000));
            let deadline = Deadline::after(Duration::from_secs(5));
            let mut one = memory.acquire(1_000, deadline).await.unwrap();
            let mut other = memory.acquire(1_000, deadline).await.unwrap();
            assert_eq!(memory.row_bytes(&other), 1_000);
            memory.acquire_large(&mut other, 0, deadline).await.unwrap();
            assert_eq!(memory.row_bytes(&other), 5_000);
            let mut waiting = Box::pin(memory.acquire_large(&mut one, 0, deadline));
            assert!(waits(waiting.as_mut()));
            assert_eq!(
                memory.used_bytes(),
                0,
                "a read that waits for a slot holds no memory"
            );
            memory.acquire_large(&mut other, 0, deadline).await.unwrap();
            drop(other);
            waiting.await.unwrap();
        });
    }
}
