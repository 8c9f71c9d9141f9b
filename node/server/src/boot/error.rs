//! Why a node does not start.

use std::fmt;

use node_env::TaskGroup;

/// Why a node did not start.
#[derive(Debug)]
pub struct BootError {
    /// The boot step that failed.
    pub doing: &'static str,
    /// What went wrong, and what to do.
    pub why: String,
}

impl fmt::Display for BootError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot {}: {}", self.doing, self.why)
    }
}

impl std::error::Error for BootError {}

/// Names the step that failed.
pub(crate) trait BootContext<T> {
    fn doing(self, what: &'static str) -> Result<T, BootError>;
}

impl<T, E: fmt::Display> BootContext<T> for Result<T, E> {
    fn doing(self, doing: &'static str) -> Result<T, BootError> {
        self.map_err(|error| BootError {
            doing,
            why: error.to_string(),
        })
    }
}

/// Starts a task that ends when its group is closed.
pub(crate) fn spawn_until_stopped(
    tasks: &TaskGroup,
    name: &'static str,
    work: impl Future<Output = ()> + 'static,
) -> Result<(), BootError> {
    let stop = tasks.stop_token();
    tasks
        .spawn(name, async move {
            stop.run_until_cancelled_owned(work).await;
        })
        .doing("start a task")
}
