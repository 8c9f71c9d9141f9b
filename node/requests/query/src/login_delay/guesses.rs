//! The credentials that one address has tried, and the delay that follows from them.
//!
//! Only different credentials count. A stale password is therefore one failure however often it comes, and a pool of
//! connections is one check. A check in progress counts like a failure, so parallel connections gain nothing.

use std::time::Duration;

use node_env::Stopwatch;

/// A failure counts for this long.
pub(super) const WINDOW: Duration = Duration::from_secs(15 * 60);

/// The delay of a name begins with this failure.
pub(super) const NAME_THRESHOLD: usize = 5;

/// The delay of all names begins with this failure, which limits a client that tries one password on many.
pub(super) const ADDRESS_THRESHOLD: usize = 50;

/// Each further failure doubles it.
const FIRST_DELAY: Duration = Duration::from_millis(100);

/// So many failures give all names the longest delay that the option allows, so older ones need not be kept.
const FAILURES_MAX: usize = ADDRESS_THRESHOLD + 10;

/// The keyed hashes of a name, and of that name with its secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Fingerprint {
    pub(super) name: u64,
    pub(super) credentials: u64,
}

/// The time until a check can begin.
pub(super) struct Delay {
    pub(super) at_least: Duration,
    pub(super) if_checks_fail: Duration,
}

#[derive(Debug, Clone, Copy)]
struct Guess {
    fingerprint: Fingerprint,
    at: Stopwatch,
}

#[derive(Debug, Default)]
pub(super) struct Guesses {
    /// The oldest comes first.
    failures: Vec<Guess>,
    /// Each guess in progress has the number of its logins.
    checks: Vec<(Guess, usize)>,
}

impl Guesses {
    /// Begins a check, unless it must wait.
    pub(super) fn begin(
        &mut self,
        fingerprint: Fingerprint,
        delay_max: Duration,
    ) -> Result<(), Delay> {
        self.failures
            .retain(|failure| failure.at.elapsed() < WINDOW);
        // A stale password is no new guess. If it waited for other checks, it would hold up the logins behind it.
        let is_new = !self.has_failed(fingerprint);
        let checks = self.checks.iter().map(|(guess, _)| guess);
        let undecided = checks.filter(|guess| {
            is_new && guess.fingerprint != fingerprint && !self.has_failed(guess.fingerprint)
        });
        let all = self.failures.iter().chain(undecided);
        let if_checks_fail = remaining(all, fingerprint.name, delay_max);
        if !if_checks_fail.is_zero() {
            return Err(Delay {
                at_least: remaining(self.failures.iter(), fingerprint.name, delay_max),
                if_checks_fail,
            });
        }
        match self.logins_of(fingerprint) {
            Some(logins) => *logins += 1,
            None => self.checks.push((
                Guess {
                    fingerprint,
                    at: Stopwatch::start(),
                },
                1,
            )),
        }
        Ok(())
    }

    /// Ends a check without a failure.
    pub(super) fn forget(&mut self, fingerprint: Fingerprint) {
        let Some(logins) = self.logins_of(fingerprint) else {
            unreachable!("a check ends once, after it has begun")
        };
        *logins -= 1;
        self.checks.retain(|(_, logins)| *logins > 0);
    }

    /// Ends a check with a failure.
    pub(super) fn fail(&mut self, fingerprint: Fingerprint) {
        self.forget(fingerprint);
        if !self.has_failed(fingerprint) {
            if self.failures.len() == FAILURES_MAX {
                self.failures.remove(0);
            }
            let at = Stopwatch::start();
            self.failures.push(Guess { fingerprint, at });
        }
    }

    pub(super) fn failures_expire_in(&self) -> Option<Duration> {
        self.failures
            .last()
            .map(|failure| failure.at.deadline(WINDOW).remaining())
    }

    fn has_failed(&self, fingerprint: Fingerprint) -> bool {
        let mut failures = self.failures.iter();
        failures.any(|failure| failure.fingerprint == fingerprint)
    }

    fn logins_of(&mut self, fingerprint: Fingerprint) -> Option<&mut usize> {
        let mut checks = self.checks.iter_mut();
        checks.find_map(|(guess, logins)| (guess.fingerprint == fingerprint).then_some(logins))
    }
}

/// Returns the rest of the delay that these guesses cause for a name.
fn remaining<'g>(
    guesses: impl Iterator<Item = &'g Guess> + Clone,
    name: u64,
    delay_max: Duration,
) -> Duration {
    let of_name = guesses.clone().filter(|one| one.fingerprint.name == name);
    let rest = rest_above(of_name, NAME_THRESHOLD, delay_max).max(rest_above(
        guesses,
        ADDRESS_THRESHOLD,
        delay_max,
    ));
    rest.unwrap_or_default()
}

/// Returns the rest of the delay, or `None` below the threshold.
fn rest_above<'g>(
    guesses: impl Iterator<Item = &'g Guess> + Clone,
    threshold: usize,
    delay_max: Duration,
) -> Option<Duration> {
    let doublings = guesses.clone().count().checked_sub(threshold)?;
    let delay = FIRST_DELAY * (1_u32 << doublings.min(16));
    let since_last = guesses.map(|guess| guess.at.elapsed()).min()?;
    Some(delay.min(delay_max).saturating_sub(since_last))
}
