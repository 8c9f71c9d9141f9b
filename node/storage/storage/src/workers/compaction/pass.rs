//! A major compaction that goes file by file. Times are on the monotonic clock.

use std::time::Duration;

use backend::Progress;
use tokio::sync::oneshot;

use crate::error::StorageError;

/// A pass is given up when no step has fitted for so long.
const TIMEOUT: Duration = Duration::from_secs(5);

/// A pass is given up after so many failed steps in a row.
const FAILURES_MAX: u32 = 3;

/// An operator who waits for a major compaction.
pub(super) type Waiter = oneshot::Sender<Result<(), StorageError>>;

pub(super) fn answer(waiters: Vec<Waiter>, done: &Result<(), String>) {
    for one in waiters {
        // The caller may have gone; the work is done all the same.
        let _ = one.send(done.clone().map_err(|why| StorageError::Compaction { why }));
    }
}

pub(super) struct Pass {
    pub(super) waiters: Vec<Waiter>,
    pub(super) began: Duration,
    /// The engine's count of ingests at that time.
    pub(super) ingests: u64,
    last_step: Duration,
    /// The budget for background work allows the next step at this time.
    paused_until: Duration,
    failures: u32,
}

impl Pass {
    pub(super) const fn new(waiters: Vec<Waiter>, ingests: u64, now: Duration) -> Self {
        Self {
            waiters,
            began: now,
            ingests,
            last_step: now,
            paused_until: now,
            failures: 0,
        }
    }

    pub(super) const fn pause_until(&mut self, time: Duration) {
        self.paused_until = time;
    }

    pub(super) fn pause_left(&self, now: Duration) -> Option<Duration> {
        (now < self.paused_until).then(|| self.paused_until.saturating_sub(now))
    }

    /// Returns its outcome if a step has ended it. `left_bytes` is the engine's backlog, if it tells.
    pub(super) fn after_step(
        &mut self,
        step: &Result<Progress, backend::Error>,
        left_bytes: Option<u64>,
        other_steps: usize,
        now: Duration,
    ) -> Option<Result<(), String>> {
        match (step, left_bytes) {
            (Ok(Progress::Worked { .. }), _) => {
                (self.last_step, self.failures) = (now, 0);
                None
            }
            // What is left may be in their hands.
            (Ok(Progress::Idle), _) if other_steps > 0 => None,
            (Ok(Progress::Idle), Some(0)) => Some(Ok(())),
            (Ok(Progress::Idle), _) if now < self.last_step.max(self.paused_until) + TIMEOUT => {
                None
            }
            (Ok(Progress::Idle), Some(left_bytes)) => Some(Err(format!(
                "there is too little free space to rewrite {} MiB of data files, or snapshots hold them; free some space, or clear \
                 snapshots",
                left_bytes.div_ceil(1 << 20)
            ))),
            (Ok(Progress::Idle), None) => Some(Err(
                "the engine does not report which data files are left to rewrite; see the log"
                    .to_owned(),
            )),
            (Err(error), _) => {
                self.failures += 1;
                (self.failures >= FAILURES_MAX).then(|| Err(error.to_string()))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_is_complete_only_if_the_engine_reports_no_backlog() {
        let mut pass = Pass::new(Vec::new(), 0, Duration::ZERO);
        let mut idle = |left_bytes, now| pass.after_step(&Ok(Progress::Idle), left_bytes, 0, now);
        assert_eq!(idle(None, Duration::ZERO), None);
        assert!(matches!(idle(None, TIMEOUT), Some(Err(_))));
        assert_eq!(idle(Some(0), TIMEOUT), Some(Ok(())));
    }

    #[test]
    fn a_pause_does_not_count_as_a_wait_for_space() {
        let mut pass = Pass::new(Vec::new(), 0, Duration::ZERO);
        pass.pause_until(2 * TIMEOUT);
        assert_eq!(pass.pause_left(TIMEOUT), Some(TIMEOUT));
        assert_eq!(pass.pause_left(2 * TIMEOUT), None);
        let mut idle = |now| pass.after_step(&Ok(Progress::Idle), Some(1), 0, now);
        assert_eq!(idle(2 * TIMEOUT), None);
        assert!(matches!(idle(3 * TIMEOUT), Some(Err(_))));
    }

    #[test]
    fn a_pass_does_not_end_while_another_thread_is_in_a_step() {
        let mut pass = Pass::new(Vec::new(), 0, Duration::ZERO);
        for left_bytes in [0, 1] {
            let outcome = pass.after_step(&Ok(Progress::Idle), Some(left_bytes), 1, TIMEOUT * 100);
            assert_eq!(outcome, None);
        }
    }
}
