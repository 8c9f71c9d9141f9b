//! When the leader commits the moves that only align the shards of replicas.
//!
//! Nothing depends on them, and each can cost a flush. So they wait until the balancer has had
//! nothing else to do for a while, and then for as long after each plan.
//!
//! Some tablets stay misaligned, and a search tries all shard numbers for them. So a large cluster
//! needs several searches for one pass over its tablets, and rests after each pass.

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
    /// The position among the misaligned tablets at which the next search begins.
    start: usize,
    /// Whether tablets may have moved since the pass has searched those before `start`.
    needs_another_pass: bool,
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

    /// The position at which the next search begins.
    pub(super) const fn start(&self) -> usize {
        self.start
    }

    /// Notes that a search has found no move up to the position `next`, where it has stopped.
    pub(super) fn advance(&mut self, next: usize) {
        self.start = next;
        self.due = Some(Deadline::after(PAUSE));
    }

    /// Notes that the last search of a pass over so many tablets has found no move.
    pub(super) fn begin_rest(&mut self, tablets: usize) {
        let pauses = length_u32(tablets / TABLETS_PER_PAUSE);
        self.rest = (pauses > 0).then(|| Deadline::after(PAUSE.saturating_mul(pauses)));
        self.due = std::mem::take(&mut self.needs_another_pass)
            .then(|| Deadline::after(PAUSE.saturating_mul(pauses.max(1))));
        self.start = 0;
    }

    /// Notes whether a plan has found such moves, and returns whether they may be committed.
    pub(super) fn admit(&mut self, has_found: bool) -> bool {
        let was_due = self.is_due();
        self.needs_another_pass |= self.start > 0;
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
    fn a_pass_goes_on_after_a_pause_and_is_repeated_if_tablets_have_moved() {
        run(async {
            let mut pace = AlignmentPace::default();
            for has_moved in [true, false] {
                pace.advance(700);
                assert!(pace.is_paused());
                sleep(2 * PAUSE).await;
                assert!(pace.is_due() && pace.start() == 700);
                if has_moved {
                    assert!(pace.admit(true));
                }
                pace.begin_rest(100_000);
                sleep(11 * PAUSE).await;
                assert_eq!((pace.is_due(), pace.start()), (has_moved, 0));
            }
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
