//! How a node tells a peer that it lacks a report. The verb `report` has no error code for that.

use node_rpc::{CallError, RemoteError};

/// Every release begins its rejection with these words, so they are wire format.
const UNSUPPORTED: &str = "unsupported report";

/// The rejection of a request that this release cannot decode.
pub(crate) fn unsupported(error: serde_json::Error) -> String {
    format!("{UNSUPPORTED}: {error}")
}

/// Whether the call has failed because the peer's release lacks the verb or the report.
pub(crate) fn is_older_release(error: &CallError) -> bool {
    match error {
        CallError::Remote(RemoteError::UnknownVerb) => true,
        CallError::Remote(RemoteError::Rejected(why)) => why.contains(UNSUPPORTED),
        _ => false,
    }
}
