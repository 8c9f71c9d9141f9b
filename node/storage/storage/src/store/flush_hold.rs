//! Keeps later writes out of the engine, so that a checkpoint shows one moment although its flush takes a while.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use node_env::Deadline;

#[derive(Debug)]
struct State {
    deadline: Deadline,
    has_ended: AtomicBool,
}

/// Delays flushes until it is ended. Clones share it, and any thread may use them.
///
/// It never stops writes: whoever cannot wait ends it. So its owner must ask afterwards whether it has held.
#[derive(Clone, Debug)]
pub struct FlushHold(Arc<State>);

impl FlushHold {
    /// One that delays nothing beyond a timeout.
    #[must_use]
    pub fn new(timeout: Duration) -> Self {
        Self(Arc::new(State {
            deadline: Deadline::after(timeout),
            has_ended: AtomicBool::new(false),
        }))
    }

    /// Whether it has been ended.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.0.has_ended.load(Ordering::SeqCst)
    }

    /// Ends it, and returns whether it has held until now.
    pub fn end(&self) -> bool {
        !self.0.has_ended.swap(true, Ordering::SeqCst)
    }

    /// Whether later rows must wait. Otherwise it has ended before they go on.
    #[must_use]
    pub fn delays(&self, can_wait: bool) -> bool {
        if !can_wait || self.0.deadline.has_passed() {
            self.end();
        }
        !self.has_ended()
    }
}
