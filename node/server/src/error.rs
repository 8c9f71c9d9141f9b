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
    let has_bad_sector = why.contains(&io::Error::from_raw_os_error(EIO).to_string())
        || why.contains("cannot be read from the disk");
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bad_sector_in_an_sstable_names_its_remedy() {
        let why = "could not read an SSTable: the top index at offset 7 of 1.sst cannot be read from the disk";
        let error = Err::<(), _>(why).context("start").unwrap_err();
        assert!(error.to_string().contains(REPLACE_NODE), "{error}");
    }
}
