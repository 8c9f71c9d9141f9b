//! The memory of large requests.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use node_env::{Deadline, DeadlinePassed};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// One permit.
const UNIT: usize = 1 << 10;

/// The memory of large requests, from when they arrive until they are answered; all shards share it.
#[derive(Clone, Debug)]
pub(crate) struct RequestMemory {
    semaphore: Arc<Semaphore>,
    units: u32,
}

/// The memory reserved for one request; released on drop.
#[derive(Debug)]
pub(crate) struct MemoryPermit {
    _permit: OwnedSemaphorePermit,
}

impl RequestMemory {
    /// A budget of so many bytes.
    pub(crate) fn new(bytes: u64) -> Self {
        // What is beyond 4 TB is not used.
        let units = u32::try_from(bytes / UNIT as u64).unwrap_or(u32::MAX);
        let units = units.max(1);
        Self {
            semaphore: Arc::new(Semaphore::new(units as usize)),
            units,
        }
    }

    /// Bytes that large requests take now.
    pub(crate) fn taken_bytes(&self) -> u64 {
        let free = self.semaphore.available_permits() as u64;
        (u64::from(self.units) - free) * UNIT as u64
    }

    /// Reserves memory. A request that takes more than there is gets all of it.
    pub(crate) fn acquire(&self, bytes: usize, memory_timeout: Duration) -> PermitFuture {
        let units = u32::try_from(bytes.div_ceil(UNIT)).unwrap_or(u32::MAX);
        let acquiring = Arc::clone(&self.semaphore).acquire_many_owned(units.min(self.units));
        let deadline = Deadline::after(memory_timeout);
        Box::pin(async move {
            match deadline.run(acquiring).await? {
                Ok(permit) => Ok(MemoryPermit { _permit: permit }),
                Err(closed) => {
                    unreachable!("the request memory semaphore is never closed: {closed}")
                }
            }
        })
    }
}

pub(crate) type PermitFuture = Pin<Box<dyn Future<Output = Result<MemoryPermit, DeadlinePassed>>>>;
