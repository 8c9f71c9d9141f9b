//! The memory of reads: what the answers and copies of all reads that a shard has under way take together.
//!
//! A read gets room for its page before it begins, in the order of arrival, and asks for no more while it holds it; so
//! reads never wait for each other in a circle.
//! An answer keeps its part of the room until the client has it.
//! Only an answer without paging may outgrow its room, and one with a row that does.
//! Then it waits for one of the few places that the node has for such answers, and who has one needs nothing else.

use std::cell::Cell;
use std::sync::Arc;

use cql_types::length_usize;
use node_env::Deadline;
use node_env::scheduler::{ReadSlot, Scheduler};
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};

use crate::error::ReadError;

/// Bytes with which a part of a page ends; only its last row may make it longer.
pub const PART_BYTES_MAX: u64 = 1 << 20;

/// Rows up to this length are read from other nodes without room for a page.
pub(crate) const SHORT_ROW_BYTES: u64 = 8 << 10;

/// One permit.
const UNIT: u64 = 1 << 10;
/// With less memory than this no page would hold a useful number of rows.
const LEAST_BYTES: u64 = 1 << 20;
/// So many reads of the largest pages always find room at once.
const LARGEST_READS: u64 = 8;
/// A read holds its answer, and beside it either the copies of storage or the frame for the client, which are as large.
const ANSWERS_PER_READ: u64 = 2;

/// The places for answers that outgrow their room; the shards of a node share them.
#[derive(Debug, Clone)]
pub struct LargeAnswers {
    places: Arc<Semaphore>,
    served: Arc<Semaphore>,
    row_bytes: u64,
}

impl LargeAnswers {
    /// So many places, but at least one, for rows of at most `row_bytes`.
    #[must_use]
    pub fn new(places: usize, row_bytes: u64) -> Self {
        let places = places.clamp(1, Semaphore::MAX_PERMITS);
        Self {
            places: Arc::new(Semaphore::new(places)),
            served: Arc::new(Semaphore::new(1)),
            row_bytes,
        }
    }

    /// The longest part of a page: the rows that fill a part, the longest row behind them, and their keys.
    #[must_use]
    pub fn part_bytes_max(&self) -> u64 {
        self.row_bytes.saturating_add(4 * PART_BYTES_MAX)
    }

    /// The one further place, for an answer to a coordinator that holds a place itself while it waits.
    pub(crate) fn served(&self) -> Self {
        Self {
            places: Arc::clone(&self.served),
            ..self.clone()
        }
    }
}

/// The memory for the reads of one shard.
#[derive(Debug)]
pub struct ReadMemory {
    room: Arc<Semaphore>,
    large: LargeAnswers,
    units: usize,
    least_free: Cell<usize>,
}

/// The room of one read; given back when it is dropped.
#[derive(Debug)]
pub struct ReadRoom {
    held: OwnedSemaphorePermit,
    large: Option<OwnedSemaphorePermit>,
    answer_bytes: u64,
}

impl ReadMemory {
    pub(crate) fn new(bytes: u64, large: LargeAnswers) -> Self {
        let units = length_usize(bytes.max(LEAST_BYTES) / UNIT).min(Semaphore::MAX_PERMITS);
        Self {
            room: Arc::new(Semaphore::new(units)),
            large,
            units,
            least_free: Cell::new(units),
        }
    }

    /// What all reads may take.
    #[must_use]
    pub fn limit_bytes(&self) -> u64 {
        self.units as u64 * UNIT
    }

    /// What reads take now.
    #[must_use]
    pub fn taken_bytes(&self) -> u64 {
        (self.units - self.room.available_permits()) as u64 * UNIT
    }

    /// The most that reads have taken at one time.
    #[must_use]
    pub fn most_bytes(&self) -> u64 {
        (self.units - self.least_free.get()) as u64 * UNIT
    }

    /// Waits for room for a page of at most `page_bytes`; where memory is small, for a smaller one.
    ///
    /// # Errors
    /// [`ReadError::Overloaded`] if there is none by the deadline.
    ///
    /// # Cancel safety
    /// Safe; the place in the queue is lost.
    pub(crate) async fn room(
        &self,
        page_bytes: u64,
        deadline: Deadline,
    ) -> Result<ReadRoom, ReadError> {
        let answer_bytes = self.answer_bytes(page_bytes);
        let units = (answer_bytes * ANSWERS_PER_READ).div_ceil(UNIT);
        // A page beyond 4 TB gets 4 TB.
        let units = u32::try_from(units).unwrap_or(u32::MAX);
        let waiting = Arc::clone(&self.room).acquire_many_owned(units);
        let held = self.in_time(deadline, waiting).await?;
        let free = self.room.available_permits();
        self.least_free.set(self.least_free.get().min(free));
        Ok(ReadRoom {
            held,
            large: None,
            answer_bytes,
        })
    }

    /// The most bytes that a single row may have in any answer.
    #[must_use]
    pub fn largest_row_bytes(&self) -> u64 {
        self.large.row_bytes
    }

    /// The most bytes that a single row may have in an answer with this room.
    pub(crate) fn row_bytes(&self, room: &ReadRoom) -> u64 {
        if room.may_outgrow() {
            self.large.row_bytes
        } else {
            room.answer_bytes
        }
    }

    /// Waits until an answer may outgrow its room. Meanwhile, and from then on, it holds no more than the `bytes` that it has,
    /// so that smaller reads go on.
    ///
    /// # Errors
    /// [`ReadError::Overloaded`] if it may not by the deadline.
    ///
    /// # Cancel safety
    /// Safe; the place in the queue is lost.
    pub(crate) async fn outgrow(
        &self,
        room: &mut ReadRoom,
        bytes: u64,
        deadline: Deadline,
    ) -> Result<(), ReadError> {
        if room.large.is_none() {
            room.keep(bytes);
            let waiting = Arc::clone(&self.large.places).acquire_owned();
            room.large = Some(self.in_time(deadline, waiting).await?);
        }
        Ok(())
    }

    /// Waits until the service level whose turn it is, if any, has less than its part of the room.
    ///
    /// # Errors
    /// As [`ReadMemory::room`].
    ///
    /// # Cancel safety
    /// The same.
    pub(crate) async fn place<'s>(
        &self,
        scheduler: &'s Scheduler,
        page_bytes: u64,
        deadline: Deadline,
    ) -> Result<Option<ReadSlot<'s>>, ReadError> {
        if scheduler.current().is_none() {
            return Ok(None);
        }
        let reads =
            self.limit_bytes() / (self.answer_bytes(page_bytes) * ANSWERS_PER_READ).max(UNIT);
        deadline
            .run(scheduler.read_slot(length_usize(reads)))
            .await
            .map_err(|_| self.full())
    }

    fn answer_bytes(&self, page_bytes: u64) -> u64 {
        page_bytes.min(self.limit_bytes() / LARGEST_READS / ANSWERS_PER_READ)
    }

    fn full(&self) -> ReadError {
        ReadError::Overloaded {
            why: format!(
                "the reads under way take all of the {} bytes that this shard has for them; \
                     try again later, or ask for smaller pages",
                self.limit_bytes()
            ),
        }
    }

    async fn in_time(
        &self,
        deadline: Deadline,
        waiting: impl Future<Output = Result<OwnedSemaphorePermit, AcquireError>>,
    ) -> Result<OwnedSemaphorePermit, ReadError> {
        match deadline.run(waiting).await {
            Ok(Ok(permit)) => Ok(permit),
            Ok(Err(closed)) => unreachable!("nobody closes the memory of reads: {closed}"),
            Err(_) => Err(self.full()),
        }
    }
}

impl ReadRoom {
    /// The most bytes that a page may hold in it.
    pub(crate) fn answer_bytes(&self) -> u64 {
        self.answer_bytes
    }

    /// Whether its answer has one of the places for larger ones.
    pub(crate) fn may_outgrow(&self) -> bool {
        self.large.is_some()
    }

    /// Nothing is left of the read but an answer of so many bytes.
    #[must_use]
    pub fn of_answer(mut self, bytes: usize) -> Self {
        self.keep(bytes as u64);
        self
    }

    /// Gives back what is more than so many bytes.
    fn keep(&mut self, bytes: u64) {
        let kept = length_usize(bytes.div_ceil(UNIT));
        // An answer without paging may have outgrown its room.
        let rest = self.held.num_permits().saturating_sub(kept);
        drop(self.held.split(rest));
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
    fn reads_wait_for_room_in_order_and_not_for_ever() {
        run(async {
            let memory = ReadMemory::new(1 << 20, LargeAnswers::new(1, 5_000));
            let deadline = Deadline::after(Duration::from_secs(5));
            let mut held = Vec::new();
            for _ in 0..LARGEST_READS {
                held.push(memory.room(u64::MAX, deadline).await.unwrap());
            }
            assert_eq!(memory.most_bytes(), memory.limit_bytes());
            let refused = memory.room(10, deadline).await.unwrap_err();
            assert!(matches!(refused, ReadError::Overloaded { .. }), "{refused}");
            assert!(deadline.has_passed());

            let deadline = Deadline::after(Duration::from_secs(5));
            let mut large = std::pin::pin!(memory.room(u64::MAX, deadline));
            let mut small = std::pin::pin!(memory.room(1, deadline));
            assert!(waits(large.as_mut()));
            assert!(waits(small.as_mut()));
            held.pop();
            // The small one came later.
            assert!(waits(small.as_mut()));
            drop(large.await.unwrap());
            small.await.unwrap();
        });
    }

    #[test]
    fn one_answer_at_a_time_outgrows_its_room() {
        run(async {
            let memory = ReadMemory::new(1 << 20, LargeAnswers::new(1, 5_000));
            let deadline = Deadline::after(Duration::from_secs(5));
            let mut one = memory.room(1_000, deadline).await.unwrap();
            let mut other = memory.room(1_000, deadline).await.unwrap();
            assert_eq!(memory.row_bytes(&other), 1_000);
            memory.outgrow(&mut other, 0, deadline).await.unwrap();
            assert_eq!(memory.row_bytes(&other), 5_000);
            let mut waiting = Box::pin(memory.outgrow(&mut one, 0, deadline));
            assert!(waits(waiting.as_mut()));
            assert_eq!(
                memory.taken_bytes(),
                0,
                "who waits for a place holds no room"
            );
            memory.outgrow(&mut other, 0, deadline).await.unwrap();
            drop(other);
            waiting.await.unwrap();
        });
    }
}
