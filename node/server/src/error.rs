//! Why a node does not start.

use std::{fmt, io};

use node_cluster::REPLACE_NODE;

/// The number of an input/output error on every Unix.
const EIO: i32 = 5;

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
#[error("cannot {action}: {why}{}", disk_remedy(.why))]
pub struct BootError {
    /// The boot step that failed.
    pub action: &'static str,
    /// What went wrong, and what to do.
    pub why: String,
}

/// Any step can meet a bad sector, and each has an error type of its own, so only the text tells of it.
fn disk_remedy(why: &str) -> String {
    let has_bad_sector = why.contains(&io::Error::from_raw_os_error(EIO).to_string());
    if has_bad_sector && !why.contains(REPLACE_NODE) {
        format!("; check the disk, and if it keeps failing there, {REPLACE_NODE}")
    } else {
        String::new()
    }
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
