//! When the leader commits the moves that only align the shards of replicas.
//!
//! Nothing depends on them, and each can cost a flush. So they wait until the balancer has had
//! nothing else to do for a while, and then for as long after each plan.
//!
//! Some tablets stay misaligned, and each search tries all shard numbers for them. So a large
//! cluster rests after a search that has found nothing.

use std::time::Duration;

use cql_types::length_u32;
use node_env::Deadline;

const PAUSE: Duration = Duration::from_secs(10);

/// The rest lasts one pause for so many tablets.
const TABLETS_PER_PAUSE: usize = 10_000;

#[derive(Default)]
pub(super) struct AlignmentPace {
    /// The end of the pause, if moves were found before it; or of a rest that has put off a search.
    due: Option<Deadline>,
    /// The end of the last rest.
    rest: Option<Deadline>,
}

impl AlignmentPace {
    /// Whether a plan is due even if its input has not changed.
    pub(super) fn is_due(&self) -> bool {
        self.due.is_some_and(Deadline::has_passed)
    }

    /// Whether a plan need not look for such moves yet.
    pub(super) fn is_paused(&self) -> bool {
        let mut ends = [self.due, self.rest].into_iter().flatten();
        ends.any(|end| !end.has_passed())
    }

    /// Notes that a plan without actions has not looked for such moves, so a later one must.
    pub(super) fn postpone(&mut self) {
        self.due = self.due.or(self.rest);
    }

    /// Notes that a search among so many tablets has found no move.
    pub(super) fn begin_rest(&mut self, tablets: usize) {
        let pauses = length_u32(tablets / TABLETS_PER_PAUSE);
        self.due = None;
        self.rest = (pauses > 0).then(|| Deadline::after(PAUSE.saturating_mul(pauses)));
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

    #[test]
    fn a_large_cluster_rests_after_a_search_in_vain_and_makes_up_for_a_skipped_one() {
        run(async {
            let mut pace = AlignmentPace::default();
            pace.begin_rest(100);
            assert!(!pace.is_paused());
            pace.begin_rest(100_000);
            sleep(9 * PAUSE).await;
            assert!(pace.is_paused());
            pace.postpone();
            assert!(!pace.is_due());
            sleep(2 * PAUSE).await;
            assert!(pace.is_due() && !pace.is_paused());
            pace.begin_rest(100_000);
            sleep(11 * PAUSE).await;
            assert!(!pace.is_due() && !pace.is_paused());
        });
    }
}
