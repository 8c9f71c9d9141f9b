//! The memory budget of a node: the limit of its resident size, and the reservations against it.
//!
//! Whatever has allocated memory counts through the resident size. Work that is about to allocate
//! many megabytes reserves them first, so that the caches shrink before it grows and not after.
//!
//! A reservation that does not fit waits, but only for a bounded time. So consumers cannot deadlock,
//! and a node that never has room still serves large requests, at a limited rate.
//!
//! A flush cannot know how long the stored parts of a large row are before it has read them. So it
//! takes a [`FlushPermit`] instead, as do repairs and streams that meet a block of megabytes.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use crate::deadline::Deadline;
use crate::process_memory::ProcessMemory;

/// Less than this reserves nothing: the caches shrink fast enough for it, and measuring takes time.
const RESERVATION_BYTES_MIN: u64 = 3 << 20;

/// A reservation takes at most this part of the limit, so that one cannot empty the caches.
const RESERVATION_PART_MAX: u64 = 4;

/// Without room, a reservation waits this long for each MiB of it and of those that wait already.
const WAIT_PER_MIB: Duration = Duration::from_millis(20);

/// The longest wait leaves a write half of its default timeout.
const WAIT_MAX: Duration = Duration::from_secs(1);

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A node has a [`FlushPermit`] for so much of its limit, and at least one.
const BYTES_PER_FLUSH_PERMIT: u64 = 256 << 20;

/// The memory budget of a node. Clones share it. The default has no limit, as in a simulation.
#[derive(Clone, Debug, Default)]
pub struct MemoryBudget(Option<Arc<Shared>>);

struct Shared {
    process: Arc<dyn ProcessMemory>,
    limit_bytes: u64,
    /// The last measurement.
    resident_bytes: AtomicU64,
    granted_bytes: AtomicU64,
    waiting_bytes: AtomicU64,
    free_permits: Mutex<u64>,
    permit_released: Condvar,
}

/// The permit to flush large rows, which is released when it is dropped.
#[derive(Debug)]
pub struct FlushPermit(Option<Arc<Shared>>);

/// Bytes of a [`MemoryBudget`], which are released when it is dropped.
#[derive(Debug, Default)]
pub struct MemoryReservation {
    shared: Option<Arc<Shared>>,
    bytes: u64,
    is_granted: bool,
}

impl MemoryBudget {
    /// A budget for a process whose resident size should stay within `limit_bytes`.
    #[must_use]
    pub fn new(process: Arc<dyn ProcessMemory>, limit_bytes: u64) -> Self {
        Self(Some(Arc::new(Shared {
            process,
            limit_bytes,
            resident_bytes: AtomicU64::new(0),
            granted_bytes: AtomicU64::new(0),
            waiting_bytes: AtomicU64::new(0),
            free_permits: Mutex::new((limit_bytes / BYTES_PER_FLUSH_PERMIT).max(1)),
            permit_released: Condvar::new(),
        })))
    }

    /// Takes a measurement of the resident size.
    pub fn note_resident(&self, bytes: u64) {
        if let Some(shared) = &self.0 {
            shared.resident_bytes.store(bytes, Ordering::Relaxed);
        }
    }

    /// Whether the resident size was above the limit at the last measurement.
    #[must_use]
    pub fn is_exceeded(&self) -> bool {
        self.0.as_ref().is_some_and(|shared| !shared.fits(0))
    }

    /// The bytes that the caches should leave free: those of all reservations, granted or waiting.
    #[must_use]
    pub fn demand_bytes(&self) -> u64 {
        self.0.as_ref().map_or(0, |shared| {
            shared.granted_bytes.load(Ordering::Relaxed)
                + shared.waiting_bytes.load(Ordering::Relaxed)
        })
    }

    /// Blocks the thread until it has a permit. Without a limit it never blocks, so a simulation may call it.
    ///
    /// Whoever has a permit must not wait for memory, a writer or another flush. Then this wait ends too.
    #[must_use]
    pub fn flush_permit(&self) -> FlushPermit {
        if let Some(shared) = &self.0 {
            let mut free = shared.free_permits.lock();
            while *free == 0 {
                shared.permit_released.wait(&mut free);
            }
            *free -= 1;
        }
        FlushPermit(self.0.clone())
    }

    /// Reserves `bytes` when they fit beside the resident size and the other reservations, or else
    /// after a wait of at most `wait_max`.
    ///
    /// # Cancel safety
    /// Safe. A future that is not polled holds up no other beyond its bounded wait.
    pub async fn reserve(&self, bytes: u64, wait_max: Duration) -> MemoryReservation {
        let Some(shared) = self.0.as_ref().filter(|_| bytes >= RESERVATION_BYTES_MIN) else {
            return MemoryReservation::default();
        };
        let bytes = bytes.min(shared.limit_bytes / RESERVATION_PART_MAX);
        let waiting = shared.waiting_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let mut reservation = MemoryReservation {
            shared: Some(Arc::clone(shared)),
            bytes,
            is_granted: false,
        };
        // What the last request has left in a memtable may not be measured yet.
        if let Some(resident) = shared.process.resident_bytes() {
            self.note_resident(resident);
        }
        let wait = WAIT_PER_MIB.saturating_mul(u32::try_from(waiting >> 20).unwrap_or(u32::MAX));
        let deadline = Deadline::after(wait.min(WAIT_MAX).min(wait_max));
        while !shared.try_grant(bytes, deadline.has_passed()) {
            tokio::time::sleep(POLL_INTERVAL.min(deadline.remaining())).await;
        }
        shared.waiting_bytes.fetch_sub(bytes, Ordering::Relaxed);
        reservation.is_granted = true;
        reservation
    }
}

impl Shared {
    fn fits(&self, bytes: u64) -> bool {
        let resident = self.resident_bytes.load(Ordering::Relaxed);
        resident.saturating_add(bytes) <= self.limit_bytes
    }

    fn try_grant(&self, bytes: u64, is_overdue: bool) -> bool {
        let granted = self.granted_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let is_granted = is_overdue || self.fits(granted);
        if !is_granted {
            self.granted_bytes.fetch_sub(bytes, Ordering::Relaxed);
        }
        is_granted
    }
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared")
            .field("limit_bytes", &self.limit_bytes)
            .finish_non_exhaustive()
    }
}

impl Drop for FlushPermit {
    fn drop(&mut self) {
        if let Some(shared) = &self.0 {
            *shared.free_permits.lock() += 1;
            shared.permit_released.notify_one();
        }
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        if let Some(shared) = &self.shared {
            let counter = if self.is_granted {
                &shared.granted_bytes
            } else {
                &shared.waiting_bytes
            };
            counter.fetch_sub(self.bytes, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join;
    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::deadline::Stopwatch;
    use crate::simulation::run;

    const MIB: u64 = 1 << 20;

    struct Resident(u64);

    impl ProcessMemory for Resident {
        fn resident_bytes(&self) -> Option<u64> {
            Some(self.0)
        }

        fn release_free_pages(&self) {}
    }

    fn budget_with_resident(mib: u64) -> MemoryBudget {
        MemoryBudget::new(Arc::new(Resident(mib * MIB)), 256 * MIB)
    }

    async fn wait_of(budget: &MemoryBudget, bytes: u64) -> u128 {
        let stopwatch = Stopwatch::start();
        drop(budget.reserve(bytes, Duration::MAX).await);
        stopwatch.elapsed().as_millis()
    }

    #[test]
    fn flushes_of_a_small_node_take_turns() {
        let (budget, holders) = (budget_with_resident(0), AtomicU64::new(0));
        let flush = || {
            for _ in 0..100 {
                let _permit = budget.flush_permit();
                assert_eq!(holders.fetch_add(1, Ordering::SeqCst), 0);
                std::thread::yield_now();
                holders.fetch_sub(1, Ordering::SeqCst);
            }
        };
        std::thread::scope(|scope| {
            scope.spawn(flush);
            flush();
        });
        let unlimited = MemoryBudget::default();
        let _both = (unlimited.flush_permit(), unlimited.flush_permit());
    }

    #[test]
    fn a_reservation_waits_until_the_caches_have_made_room() {
        run(async {
            let budget = budget_with_resident(200);
            assert_eq!(wait_of(&budget, 40 * MIB).await, 0);
            let first = budget.reserve(40 * MIB, Duration::MAX).await;
            let shrink = async {
                sleep(Duration::from_millis(95)).await;
                assert_eq!(budget.demand_bytes(), 80 * MIB);
                budget.note_resident(170 * MIB);
            };
            let (waited, ()) = join(wait_of(&budget, 40 * MIB), shrink).await;
            assert!((95..=110).contains(&waited), "{waited}");
            drop(first);
            assert_eq!(budget.demand_bytes(), 0);
        });
    }

    #[test]
    fn a_node_without_room_paces_large_reservations_and_refuses_none() {
        run(async {
            let budget = budget_with_resident(300);
            assert_eq!(wait_of(&budget, MIB).await, 0);
            let (first, second) =
                join(wait_of(&budget, 10 * MIB), wait_of(&budget, 10 * MIB)).await;
            assert_eq!((first / 100, second / 100), (2, 4));
            assert_eq!(wait_of(&budget, u64::MAX).await / 100, 10);
            assert!(budget.is_exceeded());

            let cancelled = timeout(POLL_INTERVAL, wait_of(&budget, 10 * MIB)).await;
            assert!(cancelled.is_err());
            assert_eq!(budget.demand_bytes(), 0);
        });
    }
}
