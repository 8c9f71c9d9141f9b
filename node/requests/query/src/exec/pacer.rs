//! Runs the user-defined functions of a request in time slices, within its timeout and the read memory of its shard.
//!
//! The slices run on the shard, so functions scale with the cores and count against their service level. A slice with large values
//! runs on an offload thread, behind the other work that the shard has there. What outlives a slice is reserved, also the heap of a
//! paused call.

use std::task::Poll;
use std::time::Duration;

use cql_plan::Computation;
use cql_protocol::{ErrorBody, ErrorKind};
use node_coordinator::{Coordinator, ReadPermit};
use node_env::Deadline;
use tokio::task::yield_now;

use super::offload::OffloadQueue;
use crate::failure;
use crate::response::RequestKind;

/// No processor runs a slice faster. Counting it ends an endless loop also in the simulator, whose clock stands still during a slice.
const SLICE_TIME_MIN: Duration = Duration::from_micros(10);

/// The time and memory for the functions of one request.
pub(super) struct Pacer {
    kind: RequestKind,
    timeout: Duration,
    deadline: Deadline,
    pub(super) permit: ReadPermit,
    /// The bytes of earlier computations that the request still holds.
    pub(super) kept_bytes: usize,
}

impl Pacer {
    /// The timeout begins now.
    #[cold]
    pub(super) fn new(
        coordinator: &Coordinator,
        kind: RequestKind,
        timeout: Duration,
    ) -> Box<Self> {
        let Some(permit) = coordinator.read_memory().try_acquire(0) else {
            unreachable!("an empty permit is always free")
        };
        Box::new(Self {
            kind,
            timeout,
            deadline: Deadline::after(timeout),
            permit,
            kept_bytes: 0,
        })
    }

    /// Begins the timeout again, for the next page.
    pub(super) fn restart(&mut self) {
        self.deadline = Deadline::after(self.timeout);
    }

    /// Runs a computation to its end; on an offload thread if it `is_heavy` even without its functions.
    ///
    /// A long call that meets the timeout fails as if it had thrown, so that drivers do not retry an endless loop.
    ///
    /// # Errors
    /// A timeout, or `OVERLOADED`. It never waits for memory, because requests that hold some would wait for each other.
    pub(super) async fn run<T: Send + 'static>(
        &mut self,
        mut computation: Computation<'static, T>,
        offload: &OffloadQueue,
        is_heavy: bool,
    ) -> Result<T, ErrorBody> {
        let mut least_spent = Duration::ZERO;
        loop {
            if computation.is_in_long_call() {
                least_spent += SLICE_TIME_MIN;
                if self.deadline.has_passed() || least_spent > self.timeout {
                    computation.interrupt();
                }
            } else if self.deadline.has_passed() {
                return Err(failure::function_timeout(self.kind, self.timeout));
            }
            let progress;
            if is_heavy || computation.has_large_values() {
                (progress, computation) = offload
                    .run(move || (computation.resume(), computation))
                    .await?;
            } else {
                progress = computation.resume();
            }
            let bytes = self.kept_bytes + computation.retained_bytes();
            if !self.permit.try_cover(bytes as u64) {
                let why = format!(
                    "there is no memory for {bytes} bytes of results of user-defined functions; retry later, or use a smaller page or batch"
                );
                return Err(ErrorBody::new(ErrorKind::Overloaded, why));
            }
            match progress {
                Poll::Ready(done) => return Ok(done),
                Poll::Pending => yield_now().await,
            }
        }
    }
}
