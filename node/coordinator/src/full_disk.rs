//! Tells a full disk, which lasts until an operator acts, from an overload that passes.

use node_replica::WriteError;

/// Of `node_storage::WriteError::DiskFull`. Another node sends only the kind and the text of its error.
const TEXT: &str = " is full; writes resume when there is space again";

/// Whether a node has refused a write because its disk is full.
#[cold]
#[must_use]
pub fn is_full_disk(error: &WriteError) -> bool {
    matches!(error, WriteError::Overloaded(cause) if cause.to_string().contains(TEXT))
}
