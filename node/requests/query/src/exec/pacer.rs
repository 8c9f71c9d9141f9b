//! Runs the user-defined functions of a request in time slices, within its timeout and the read memory of its shard.
//!
//! The slices run on the shard, so functions scale with the cores and count against their service level. A slice with large values
//! runs on an offload thread, behind the other work that the shard has there. What outlives a slice is reserved, also the heap of a
//! paused call. A short call whose heap cannot be reserved runs on instead of pausing.

use std::task::Poll;
use std::time::Duration;

use cql_plan::Computation;
use cql_protocol::{ErrorBody, ErrorKind};
use node_coordinator::{CallPermit, Coordinator, ReadPermit};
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
    /// Covers what exceeds `permit` while a call is paused.
    call: CallPermit,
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
            call: coordinator.read_memory().call_permit(),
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
        let mut runs_on = false;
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
            let slice = move |computation: &mut Computation<'static, T>| {
                if runs_on {
                    computation.run_on()
                } else {
                    computation.resume()
                }
            };
            // Nothing bounds the heaps that are not reserved, so they do not wait for the offload thread.
            if is_heavy || (computation.has_large_values() && !runs_on) {
                (progress, computation) = offload
                    .run(move || (slice(&mut computation), computation))
                    .await?;
            } else {
                progress = slice(&mut computation);
            }
            runs_on = !self.reserve(&computation)?;
            match progress {
                Poll::Ready(done) => return Ok(done),
                Poll::Pending if runs_on => {}
                Poll::Pending => yield_now().await,
            }
        }
    }

    /// Reserves what a computation holds after a slice. Returns false if that lacks the heap of a short call.
    fn reserve<T>(&mut self, computation: &Computation<'_, T>) -> Result<bool, ErrorBody> {
        let bytes = (self.kept_bytes + computation.retained_bytes()) as u64;
        let heap_bytes = computation.heap_bytes() as u64;
        let is_long = computation.is_in_long_call();
        let uncovered = bytes.saturating_sub(self.permit.response_bytes());
        if (heap_bytes > 0 || is_long) && self.call.try_resize(uncovered) {
            return Ok(true);
        }
        self.call.release();
        if !is_long && self.permit.try_cover(bytes - heap_bytes) {
            return Ok(heap_bytes == 0);
        }
        let why = format!(
            "there is no memory for {bytes} bytes of results of user-defined functions; retry later, or use a smaller page or batch"
        );
        Err(ErrorBody::new(ErrorKind::Overloaded, why))
    }
}
