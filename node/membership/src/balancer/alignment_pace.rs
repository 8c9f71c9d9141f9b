//! When the leader commits the moves that only align the shards of replicas.
//!
//! Nothing depends on them, and each can cost a flush. So they wait until the balancer has had
//! nothing else to do for a while, and then for as long after each plan.

use std::time::Duration;

use node_env::Deadline;

const PAUSE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct AlignmentPace {
    /// The end of the pause, if moves were found before it.
    due: Option<Deadline>,
}

impl AlignmentPace {
    /// Whether a plan is due even if its input has not changed.
    pub(super) fn is_due(&self) -> bool {
        self.due.is_some_and(Deadline::has_passed)
    }

    /// Whether a plan need not look for such moves yet.
    pub(super) fn is_paused(&self) -> bool {
        self.due.is_some() && !self.is_due()
    }

    /// Notes whether a plan has found such moves, and returns whether they may be committed.
    pub(super) fn admit(&mut self, has_found: bool) -> bool {
        let was_due = self.is_due();
        self.due = has_found.then(|| Deadline::after(PAUSE));
        has_found && was_due
    }
}

#[cfg(test)]
mod tests {
    use node_env::simulation::run;
    use tokio::time::sleep;

    use super::*;

    #[test]
    fn moves_wait_for_a_pause_in_which_nothing_else_was_planned() {
        run(async {
            let mut pace = AlignmentPace::default();
            assert!(!pace.is_paused() && !pace.admit(true) && pace.is_paused());
            sleep(2 * PAUSE).await;
            assert!(pace.is_due() && pace.admit(true) && pace.is_paused());
            sleep(2 * PAUSE).await;
            assert!(!pace.admit(false) && !pace.is_due() && !pace.admit(true));
        });
    }
}
