//! What a node records of a snapshot. Field names are file format.

use serde::{Deserialize, Serialize};

use crate::catalog::Catalog;
use crate::error::StepError;

/// With its suffix, a tag is a file name.
pub(crate) const TAG_BYTES_MAX: usize = 200;

/// Where the rows of a snapshot are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// In the node's engine, in spaces that a DROP or TRUNCATE has given up.
    Kept,
    /// In a checkpoint of the engine.
    Checkpoint,
    /// In chunk files.
    Export,
}

/// A snapshot on one node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Manifest {
    /// Its name.
    pub tag: String,
    /// In microseconds since the epoch.
    pub created_at: i64,
    /// In seconds; 0 is for ever.
    pub ttl: u32,
    /// Where its rows are.
    pub content: Content,
    /// Its tables.
    pub catalog: Catalog,
    /// Whether all files of its checkpoint or export are encrypted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_encrypted: bool,
}

impl Manifest {
    /// Whether it keeps what a DROP or TRUNCATE has removed, which an undo brings back.
    pub(crate) fn is_of_drop_or_truncate(&self) -> bool {
        self.content == Content::Kept
            && matches!(self.tag.split_once('-'), Some(("dropped" | "truncated", _)))
    }

    /// The end of its time to live if that begins at `start`. Both are in microseconds since the epoch.
    pub(crate) fn expiry_from(&self, start: i64) -> Option<i64> {
        (self.ttl > 0).then(|| start.saturating_add(i64::from(self.ttl) * 1_000_000))
    }
}

/// A tag cannot name a path outside of the directory of snapshots.
pub(crate) fn check_tag(tag: &str) -> Result<(), StepError> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_-.:+".contains(c);
    if (1..=TAG_BYTES_MAX).contains(&tag.len())
        && !tag.starts_with('.')
        && tag.chars().all(is_allowed)
    {
        return Ok(());
    }
    Err(StepError::Permanent(format!(
        "invalid snapshot tag: use up to {TAG_BYTES_MAX} letters, digits and `_-.:+`, and no leading dot"
    )))
}
