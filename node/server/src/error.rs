//! Why a node does not start.

use std::fmt;

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
#[error("cannot {action}: {why}")]
pub struct BootError {
    /// The boot step that failed.
    pub action: &'static str,
    /// What went wrong, and what to do.
    pub why: String,
}

/// Names the step that failed.
pub(crate) trait BootContext<T> {
    fn context(self, what: &'static str) -> Result<T, BootError>;
}

impl<T, E: fmt::Display> BootContext<T> for Result<T, E> {
    fn context(self, action: &'static str) -> Result<T, BootError> {
        self.map_err(|error| BootError {
            action,
            why: error.to_string(),
        })
    }
}
