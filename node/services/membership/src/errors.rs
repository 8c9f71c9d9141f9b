//! How a failed change of group 0 is reported to an operator.

use node_api::AdminError;
use node_group0::Group0Error;

/// Tells a change that was rejected, and had no effect, from one that has failed.
pub fn from_group0_error(error: Group0Error) -> AdminError {
    let why = error.to_string();
    match error {
        Group0Error::InvalidMove(_) | Group0Error::InvalidOperation(_) | Group0Error::Schema(_) => {
            AdminError::Rejected { why }
        }
        Group0Error::Stopping => AdminError::Stopping,
        Group0Error::Unauthorized(_)
        | Group0Error::TooLarge { .. }
        | Group0Error::Rejected(_)
        | Group0Error::QueueTimeout { .. }
        | Group0Error::Timeout { .. }
        | Group0Error::Internal(_)
        | Group0Error::OutcomeUnknown(_) => AdminError::Failed { why },
    }
}
