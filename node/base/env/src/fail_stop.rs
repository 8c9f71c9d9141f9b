//! Stopping the node on a fatal error.
//!
//! A node is healthy, or it stops with a reason: it never serves beside a broken part. Code that hits a fatal error (a
//! committed change that cannot be applied, a long-lived task that panicked, a commit log thread that died) calls
//! [`FailStop::end`]. From that moment no response leaves the node, and the process exits as after a crash: what was
//! acknowledged is in the commit log, and the next start replays it.

use std::fmt;
use std::sync::{Arc, OnceLock};

use tokio_util::sync::CancellationToken;

/// Ends the node with a reason; a clone ends the same node.
#[derive(Clone, Default)]
pub struct FailStop {
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    /// And whether it is a refusal.
    reason: OnceLock<(String, bool)>,
    ended: CancellationToken,
    /// How the process ends. A simulated node has no process: its machine looks at `ended`.
    exit: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

impl FailStop {
    /// Says how the process ends. `exit` runs once, on the thread that ends the node, and does not return if it can help it.
    ///
    /// # Panics
    /// It was said before.
    pub fn set_exit(&self, exit: impl Fn() + Send + Sync + 'static) {
        let set = self.state.exit.set(Box::new(exit));
        assert!(set.is_ok(), "the exit handler is already set");
    }

    /// Ends the node, and the process with it. The first reason is the one that is told; later ones are logged.
    pub fn end(&self, reason: impl fmt::Display) {
        self.end_as(&reason, false);
    }

    /// As [`FailStop::end`], for a reason that a restart does not fix: the operator has to act.
    pub fn refuse(&self, reason: impl fmt::Display) {
        self.end_as(&reason, true);
    }

    /// Whether the node has ended by [`FailStop::refuse`].
    #[must_use]
    pub fn is_refusal(&self) -> bool {
        matches!(self.state.reason.get(), Some((_, true)))
    }

    fn end_as(&self, reason: &dyn fmt::Display, is_refusal: bool) {
        // Before anything else, the log included: from here on no answer leaves.
        let is_first = self
            .state
            .reason
            .set((reason.to_string(), is_refusal))
            .is_ok();
        self.state.ended.cancel();
        if !is_first {
            tracing::error!(%reason, "another fatal error while the node is stopping");
            return;
        }
        if is_refusal {
            tracing::error!("cannot continue: {reason}");
        } else {
            tracing::error!(%reason, "fatal error, stopping the node");
        }
        if let Some(exit) = self.state.exit.get() {
            exit();
        }
    }

    /// Ends the node if the caller panics before it drops the guard: what it was changing belongs to others too, and may be
    /// half changed. `doing` completes the sentence "a panic while ...".
    #[must_use]
    pub fn guard(&self, doing: &'static str) -> PanicGuard<'_> {
        PanicGuard {
            fail_stop: self,
            doing,
        }
    }

    /// Whether the node has ended. Asked before answers are sent: one load of an atomic.
    #[must_use]
    pub fn is_ended(&self) -> bool {
        self.state.reason.get().is_some()
    }

    /// Why the node has ended; `None` while it is whole.
    #[must_use]
    pub fn reason(&self) -> Option<&str> {
        self.state.reason.get().map(|(reason, _)| reason.as_str())
    }

    /// Waits until the node has ended.
    ///
    /// # Cancel safety
    /// Safe: nothing is consumed.
    pub async fn ended(&self) {
        self.state.ended.cancelled().await;
    }
}

impl fmt::Debug for FailStop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FailStop")
            .field("reason", &self.reason())
            .finish()
    }
}

/// Ends the node when it is dropped by a panic; see [`FailStop::guard`]. Costs a look at the thread's count of panics.
#[derive(Debug)]
pub struct PanicGuard<'f> {
    fail_stop: &'f FailStop,
    doing: &'static str,
}

impl Drop for PanicGuard<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.fail_stop
                .end(format_args!("a panic while {}", self.doing));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};
    use std::sync::Mutex;

    use super::*;
    use crate::simulation::run;

    #[test]
    fn the_first_reason_is_told_to_everyone() {
        run(async {
            let node = FailStop::default();
            let elsewhere = node.clone();
            assert!(!elsewhere.is_ended());
            node.end("the log is gone");
            node.end("a shard has no log");
            elsewhere.ended().await;
            assert_eq!(elsewhere.reason(), Some("the log is gone"));
        });
    }

    #[test]
    fn the_process_ends_once_and_after_the_reason_is_known() {
        let node = FailStop::default();
        let exits = Arc::new(Mutex::new(Vec::new()));
        let (seen, known) = (Arc::clone(&exits), node.clone());
        node.set_exit(move || seen.lock().unwrap().push(known.reason().map(str::to_owned)));
        node.end("the log is gone");
        node.end("a shard has no log");
        assert_eq!(*exits.lock().unwrap(), [Some("the log is gone".to_owned())]);
    }

    #[test]
    fn only_a_panic_makes_a_guard_end_the_node() {
        let node = FailStop::default();
        drop(node.guard("writing a row"));
        assert!(!node.is_ended());
        let torn = catch_unwind(AssertUnwindSafe(|| {
            let _guard = node.guard("writing a row");
            panic!("out of luck");
        }));
        assert!(torn.is_err());
        assert_eq!(node.reason(), Some("a panic while writing a row"));
    }
}
