//! The growing delay after failed logins, for all shards and ports of a node.
//!
//! The delay comes before the next check, and not before the response, so a client gains nothing by hanging up.
//! It applies to the right password too, or a quick response would give that away. This module knows no roles,
//! so it treats all names alike.

mod guesses;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use node_env::{Deadline, client_network};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};

use crate::counters::AccessCounters;
use guesses::{Fingerprint, Guesses};

/// A login waits for a delay that ends within this time. Drivers give up on a connection after 5 s.
const DELAY_WAIT_MAX: Duration = Duration::from_secs(2);

/// A login waits this long in all, also for the outcome of earlier checks.
const WAIT_MAX: Duration = Duration::from_secs(8);

/// So many logins from one address can wait.
const WAITING_MAX: usize = 1_024;

/// The node remembers so many addresses, with at most about 5 KB for each.
const SOURCES_MAX: usize = 4_096;

/// A login was rejected without a check of its credentials.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LoginDelayed {
    /// The delay lasts longer than a client would wait.
    #[error(
        "too many failed logins from this address, so the credentials were not checked; retry in {seconds} s"
    )]
    Failures {
        /// The rest of the delay, rounded up.
        seconds: u128,
    },
    /// Too many other logins wait, or their checks take too long.
    #[error("too many concurrent logins, so the credentials were not checked; retry later")]
    Overloaded,
}

/// The recent failed logins of a node, by the address of the client.
#[derive(Debug, Default)]
pub(crate) struct LoginDelay {
    /// Its secret key keeps clients from making two passwords look like one.
    hasher: RandomState,
    sources: Mutex<BTreeMap<IpAddr, Arc<Source>>>,
}

/// The logins of a name wait in order. Otherwise all of them would be compared with a password that is being
/// checked, and each would be a free guess.
type Queue = tokio::sync::Mutex<()>;

/// The logins from one address.
#[derive(Debug)]
struct Source {
    guesses: Mutex<Guesses>,
    queues: Mutex<BTreeMap<u64, Weak<Queue>>>,
    waiting: Semaphore,
    check_ended: Notify,
}

/// The permission to check one password or token. Dropping it counts as a failed login.
#[derive(Debug)]
#[must_use = "dropping it counts as a failed login"]
pub struct LoginAttempt(Option<(Arc<Source>, Fingerprint)>);

impl LoginAttempt {
    /// Ends an attempt that has succeeded, or that told the client nothing. Earlier failures still count.
    pub fn forget(mut self) {
        self.end(Guesses::forget);
    }

    fn end(&mut self, record: fn(&mut Guesses, Fingerprint)) {
        if let Some((source, fingerprint)) = self.0.take() {
            record(&mut source.guesses.lock(), fingerprint);
            source.check_ended.notify_waiters();
        }
    }
}

impl Drop for LoginAttempt {
    fn drop(&mut self) {
        self.end(Guesses::fail);
    }
}

impl LoginDelay {
    /// Waits until a secret may be checked. A `delay_max` of zero turns the delay off. Without a name, only the delay
    /// of the address applies.
    pub(crate) async fn begin(
        &self,
        client: IpAddr,
        name: Option<&str>,
        secret: &[u8],
        delay_max: Duration,
        counters: &AccessCounters,
    ) -> Result<LoginAttempt, LoginDelayed> {
        if delay_max.is_zero() {
            return Ok(LoginAttempt(None));
        }
        let fingerprint = self.fingerprint(name, secret);
        let beginning = async {
            let source = self.source(client).ok_or(LoginDelayed::Overloaded)?;
            if let Some(queue) = source.begin_or_queue(fingerprint, delay_max) {
                counters.delayed_logins.add(1);
                let waiting = source.wait(&queue, fingerprint, delay_max);
                let waited = Deadline::after(WAIT_MAX).run(waiting).await;
                waited.unwrap_or(Err(LoginDelayed::Overloaded))?;
            }
            Ok(LoginAttempt(Some((source, fingerprint))))
        };
        beginning
            .await
            .inspect_err(|_| counters.throttled_logins.add(1))
    }

    fn fingerprint(&self, name: Option<&str>, secret: &[u8]) -> Fingerprint {
        let credentials = self.hasher.hash_one((name, secret));
        let Some(name) = name else {
            return Fingerprint {
                name: credentials,
                credentials,
            };
        };
        // A directory ignores case and spaces, so those must not make a new name.
        let letters = name.chars().filter(|letter| !letter.is_whitespace());
        let folded = String::from_iter(letters.flat_map(char::to_lowercase));
        Fingerprint {
            name: self.hasher.hash_one(folded),
            credentials,
        }
    }

    /// Returns `None` if the table is full, and every address in it has a login in progress.
    fn source(&self, client: IpAddr) -> Option<Arc<Source>> {
        let network = client_network(client);
        let mut sources = self.sources.lock();
        if sources.len() >= SOURCES_MAX && !sources.contains_key(&network) {
            evict(&mut sources);
            if sources.len() >= SOURCES_MAX {
                return None;
            }
        }
        let source = sources.entry(network).or_insert_with(|| {
            Arc::new(Source {
                guesses: Mutex::default(),
                queues: Mutex::default(),
                waiting: Semaphore::new(WAITING_MAX),
                check_ended: Notify::new(),
            })
        });
        Some(Arc::clone(source))
    }
}

/// Removes idle addresses, first those without a failure and then those with the oldest. It removes many at once,
/// so that few logins pay for the scan.
fn evict(sources: &mut BTreeMap<IpAddr, Arc<Source>>) {
    let idle = sources
        .iter()
        .filter(|(_, source)| Arc::strong_count(source) == 1)
        .map(|(network, source)| (source.guesses.lock().failures_expire_in(), *network));
    let mut idle = Vec::from_iter(idle);
    idle.sort_unstable();
    for (_, network) in idle.iter().take(SOURCES_MAX / 16) {
        sources.remove(network);
    }
}

impl Source {
    /// Begins the check if nothing delays it, and otherwise returns the queue of its name.
    fn begin_or_queue(&self, fingerprint: Fingerprint, delay_max: Duration) -> Option<Arc<Queue>> {
        let mut queues = self.queues.lock();
        queues.retain(|_, queue| queue.strong_count() > 0);
        if let Some(queue) = queues.get(&fingerprint.name).and_then(Weak::upgrade) {
            return Some(queue);
        }
        if self.guesses.lock().begin(fingerprint, delay_max).is_ok() {
            return None;
        }
        let queue = Arc::default();
        queues.insert(fingerprint.name, Arc::downgrade(&queue));
        Some(queue)
    }

    /// Begins the check when its turn has come and the delay has ended.
    async fn wait(
        &self,
        queue: &Queue,
        fingerprint: Fingerprint,
        delay_max: Duration,
    ) -> Result<(), LoginDelayed> {
        let latest = Deadline::after(DELAY_WAIT_MAX);
        let Ok(_permit) = self.waiting.try_acquire() else {
            return Err(LoginDelayed::Overloaded);
        };
        let _turn = queue.lock().await;
        loop {
            let check_ended = self.check_ended.notified();
            let Err(delay) = self.guesses.lock().begin(fingerprint, delay_max) else {
                return Ok(());
            };
            if delay.at_least > latest.remaining() {
                let seconds = delay.at_least.as_nanos().div_ceil(1_000_000_000);
                return Err(LoginDelayed::Failures { seconds });
            }
            // Either outcome calls for another look.
            let _ = Deadline::after(delay.if_checks_fail).run(check_ended).await;
        }
    }
}
