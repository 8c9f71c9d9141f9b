//! How a failed change of group 0 is reported to an operator.

use node_api::AdminError;
use node_group0::Group0Error;

/// Tells a change that was rejected, and had no effect, from one that has failed.
pub fn from_group0_error(error: Group0Error) -> AdminError {
    let why = error.to_string();
    if matches!(error, Group0Error::Stopping) {
        AdminError::Stopping
    } else if error.is_invalid_change() {
        AdminError::Rejected { why }
    } else {
        AdminError::Failed { why }
    }
}
