//! Tells the errors of a restore that another node or replica can make up for from the others.

use node_backup_format::restore::Failure;
use node_repository::{Error, Fault};

use crate::context::step_error;

/// Whether the object itself is of no use. One that could be read under other conditions must not cost a restore a replica.
pub(crate) const fn is_bad_object(error: &Error) -> bool {
    matches!(
        error.fault,
        Fault::Missing | Fault::Damaged | Fault::Unusable
    )
}

pub(crate) fn failure(error: Error) -> Failure {
    if is_bad_object(&error) || error.fault == Fault::Archived {
        Failure::Final(error.message)
    } else {
        Failure::Reader(step_error(error))
    }
}
