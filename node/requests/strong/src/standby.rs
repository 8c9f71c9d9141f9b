//! Which operations fail if the standby state of their table has changed since they were admitted.

use node_transactions::Mode;

use crate::operation::Operation;

/// Whether an operation writes, or locks for a write. A replay only completes an earlier write.
pub(crate) fn needs_admission(operation: &Operation) -> bool {
    operation.key().is_some() && !matches!(operation, Operation::Replay(_))
        || (operation.lock()).is_some_and(|(_, lock)| lock.mode == Mode::Exclusive)
}
