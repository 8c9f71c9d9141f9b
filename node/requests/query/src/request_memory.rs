//! The memory of large requests.
//!
//! A request first takes its frame's bytes from a limit that all of them share, in the order of
//! arrival. It then reserves all its copies in the node's [`MemoryBudget`], where it may be delayed
//! but is never refused.
//!
//! A request that has not arrived whole may stall. Such requests get only a part of the limit, in
//! two queues by their size, so that neither whole nor short ones wait behind long ones that stall.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use node_env::{Deadline, DeadlinePassed, MemoryBudget, MemoryReservation};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::arriving_queue::{ArrivingPermit, ArrivingQueue};

/// One permit.
const UNIT: usize = 1 << 10;

/// The longest request that counts as short while it arrives.
const SHORT_BYTES_MAX: usize = 512 << 10;

/// The parts of the limit for short and for long requests that are arriving.
const ARRIVING_DIVISORS: [u32; 2] = [4, 2];

/// A value is in the frame, in the mutation, and in the memtable or the message to a replica.
const COPIES: u64 = 3;

/// The memory of large requests, from when they arrive until they are answered; all shards share it.
#[derive(Clone, Debug)]
pub(crate) struct RequestMemory {
    semaphore: Arc<Semaphore>,
    /// What short and long requests take in addition until they have arrived whole.
    arriving: [Arc<ArrivingQueue>; 2],
    units: u32,
    waiters: Arc<AtomicUsize>,
    node: MemoryBudget,
}

/// The memory reserved for one request; released on drop.
#[derive(Debug)]
pub(crate) struct MemoryPermit {
    _permit: OwnedSemaphorePermit,
    _copies: MemoryReservation,
    arriving: Option<ArrivingPermit>,
}

impl MemoryPermit {
    /// The permit of a request that has arrived whole.
    pub(crate) fn arrived(mut self) -> Self {
        if let Some(arriving) = self.arriving.take() {
            arriving.arrived();
        }
        self
    }
}

/// Counts as a request that waits until it is dropped.
struct Waiter(Arc<AtomicUsize>);

impl Waiter {
    fn new(waiters: &Arc<AtomicUsize>) -> Self {
        waiters.fetch_add(1, Ordering::Relaxed);
        Self(Arc::clone(waiters))
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl RequestMemory {
    /// A budget of so many bytes.
    pub(crate) fn new(bytes: u64) -> Self {
        // What is beyond 4 TB is not used.
        let units = u32::try_from(bytes / UNIT as u64).unwrap_or(u32::MAX);
        let units = units.max(1);
        Self {
            semaphore: Arc::new(Semaphore::new(units as usize)),
            arriving: ARRIVING_DIVISORS.map(|divisor| ArrivingQueue::new(units.div_ceil(divisor))),
            units,
            waiters: Arc::default(),
            node: MemoryBudget::default(),
        }
    }

    /// Makes its requests reserve their copies in the budget of a node.
    pub(crate) fn within(self, node: MemoryBudget) -> Self {
        Self { node, ..self }
    }

    /// Whether some request waits for memory that others hold.
    pub(crate) fn is_wanted(&self) -> bool {
        self.waiters.load(Ordering::Relaxed) > 0
    }

    /// Bytes that large requests take now.
    pub(crate) fn taken_bytes(&self) -> u64 {
        let free = self.semaphore.available_permits() as u64;
        (u64::from(self.units) - free) * UNIT as u64
    }

    /// Reserves memory. A request that takes more than there is gets all of it.
    pub(crate) fn acquire(
        &self,
        bytes: usize,
        is_whole: bool,
        memory_timeout: Duration,
    ) -> PermitFuture {
        let units = u32::try_from(bytes.div_ceil(UNIT)).unwrap_or(u32::MAX);
        let (units, memory) = (units.min(self.units), self.clone());
        let deadline = Deadline::after(memory_timeout);
        Box::pin(async move {
            let arriving = if is_whole {
                None
            } else {
                let [short, long] = &memory.arriving;
                let queue = if bytes <= SHORT_BYTES_MAX {
                    short
                } else {
                    long
                };
                let acquiring = queue.acquire(units, || Waiter::new(&memory.waiters));
                Some(deadline.run(acquiring).await?)
            };
            let permit = memory.take(units, deadline).await?;
            // The request needs the other half of its time to run.
            let wait_max = deadline.remaining() / 2;
            let copies = (bytes as u64).saturating_mul(COPIES);
            Ok(MemoryPermit {
                _permit: permit,
                _copies: memory.node.reserve(copies, wait_max).await,
                arriving,
            })
        })
    }

    async fn take(
        &self,
        units: u32,
        deadline: Deadline,
    ) -> Result<OwnedSemaphorePermit, DeadlinePassed> {
        if let Ok(permit) = Arc::clone(&self.semaphore).try_acquire_many_owned(units) {
            return Ok(permit);
        }
        let _waiter = Waiter::new(&self.waiters);
        let acquiring = Arc::clone(&self.semaphore).acquire_many_owned(units);
        match deadline.run(acquiring).await? {
            Ok(permit) => Ok(permit),
            Err(closed) => unreachable!("the request memory semaphore is never closed: {closed}"),
        }
    }
}

pub(crate) type PermitFuture = Pin<Box<dyn Future<Output = Result<MemoryPermit, DeadlinePassed>>>>;

#[cfg(test)]
mod tests {
    use node_env::ProcessMemory;
    use node_env::simulation::run;
    use tokio::time::timeout;

    use super::*;

    const WAIT: Duration = Duration::from_secs(10);

    struct Empty;

    impl ProcessMemory for Empty {
        fn resident_bytes(&self) -> Option<u64> {
            Some(0)
        }

        fn release_free_pages(&self) {}
    }

    #[test]
    fn a_request_reserves_its_copies_and_the_next_one_is_seen_waiting() {
        run(async {
            let node = MemoryBudget::new(Arc::new(Empty), 256 << 20);
            let memory = RequestMemory::new(2 << 20).within(node.clone());
            let first = memory.acquire(4 << 20, true, WAIT).await.unwrap();
            assert_eq!(memory.taken_bytes(), 2 << 20);
            assert_eq!(node.demand_bytes(), 12 << 20);
            assert!(!memory.is_wanted());

            let mut second = memory.acquire(100_000, true, WAIT);
            assert!(timeout(WAIT / 10, &mut second).await.is_err());
            assert!(memory.is_wanted());
            drop(first);
            drop(second.await.unwrap());
            assert!(!memory.is_wanted());
            assert_eq!((memory.taken_bytes(), node.demand_bytes()), (0, 0));
        });
    }
}
