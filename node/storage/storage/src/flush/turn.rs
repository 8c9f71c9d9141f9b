//! The permit of one job for large rows and long blocks.

use std::sync::{Arc, Weak};

use node_env::{FlushPermit, MemoryBudget};

/// The parts of a job share one permit, since a job that waited for a second one could wait for itself.
pub(crate) struct Turn {
    memory: MemoryBudget,
    held: Weak<FlushPermit>,
}

impl Turn {
    pub(super) fn new(memory: MemoryBudget) -> Self {
        Self {
            memory,
            held: Weak::new(),
        }
    }

    /// Blocks unless the job has the permit already. It goes with its last holder.
    pub(crate) fn permit(&mut self) -> Arc<FlushPermit> {
        let held = self.held.upgrade();
        let permit = held.unwrap_or_else(|| Arc::new(self.memory.flush_permit()));
        self.held = Arc::downgrade(&permit);
        permit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_has_one_permit_until_its_last_holder_goes() {
        let mut turn = Turn::new(MemoryBudget::default());
        let (first, second) = (turn.permit(), turn.permit());
        assert!(Arc::ptr_eq(&first, &second));
        drop(first);
        assert!(turn.held.upgrade().is_some());
        drop(second);
        assert!(turn.held.upgrade().is_none());
    }
}
