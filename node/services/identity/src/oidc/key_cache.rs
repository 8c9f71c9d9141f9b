//! The current keys of an issuer. One loop loads them, so logins can neither multiply nor cancel its requests.

use std::sync::Arc;
use std::time::Duration;

use node_env::Deadline;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::{sleep_until, timeout};

use super::error::TokenError;
use super::key_set::{KeySet, NO_USABLE_KEY};

/// Unknown keys cause at most one load in this time. It leaves most of a login's wait for the load itself.
const COOLDOWN: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
const LOAD_TIMEOUT: Duration = Duration::from_secs(20);

/// A login waits less for a load than drivers wait for a login, which is mostly 5 s.
const LOGIN_WAIT: Duration = Duration::from_secs(3);

/// The limit leaves room for tokens with known keys while an issuer hangs.
const WAITING_MAX: usize = 64;

/// Whoever cuts a node off from the issuer cannot keep a withdrawn key valid for longer.
const AGE_MAX: Duration = Duration::from_secs(24 * 3_600);

#[derive(Clone, Debug, Default)]
struct State {
    /// The keys of the last load that succeeded, and the end of their use.
    keys: Option<(Arc<KeySet>, Deadline)>,
    failure: Option<String>,
}

impl State {
    fn usable_keys(&self) -> Option<&Arc<KeySet>> {
        let (keys, end) = self.keys.as_ref()?;
        (!end.has_passed()).then_some(keys)
    }
}

#[derive(Debug)]
pub(super) struct KeyCache {
    interval: Duration,
    state: watch::Sender<State>,
    wanted: Notify,
    waiting: Semaphore,
}

impl KeyCache {
    pub(super) fn new(interval: Duration) -> Self {
        Self {
            interval,
            state: watch::Sender::new(State::default()),
            wanted: Notify::new(),
            waiting: Semaphore::new(WAITING_MAX),
        }
    }

    pub(super) fn current(&self) -> Option<Arc<KeySet>> {
        self.state.borrow().usable_keys().cloned()
    }

    pub(super) fn is_failing(&self) -> bool {
        self.state.borrow().failure.is_some()
    }

    /// Calls `verify` with the current keys, and again after a load if they lack the token's key.
    pub(super) async fn verify<T>(
        &self,
        verify: impl Fn(&KeySet) -> Result<T, TokenError>,
    ) -> Result<T, TokenError> {
        let attempt = |state: &State| match state.usable_keys().map(|keys| verify(keys)) {
            None | Some(Err(TokenError::UnknownKey)) if state.failure.is_some() => {
                Err(TokenError::IssuerUnavailable)
            }
            result => result.unwrap_or(Err(TokenError::UnknownKey)),
        };
        let mut changes = self.state.subscribe();
        let state = changes.borrow_and_update().clone();
        let failure = match attempt(&state) {
            Err(TokenError::UnknownKey) => TokenError::KeyNotLoaded,
            Err(TokenError::IssuerUnavailable) => TokenError::IssuerUnavailable,
            // Some issuers replace a key and keep its ID, or have no IDs.
            Err(TokenError::Signature) => TokenError::Signature,
            result => return result,
        };
        self.wanted.notify_one();
        let permit = self.waiting.try_acquire();
        if permit.is_err() || timeout(LOGIN_WAIT, changes.changed()).await.is_err() {
            return Err(failure);
        }
        let state = changes.borrow().clone();
        attempt(&state)
    }

    /// Loads the keys at once, at each interval, and when a login asks for it. It never returns.
    pub(super) async fn maintain<F>(&self, issuer: &str, load: impl Fn() -> F)
    where
        F: Future<Output = Result<KeySet, String>>,
    {
        loop {
            let late = |_| {
                Err(format!(
                    "no response within {LOAD_TIMEOUT:?}; check the URL and firewalls"
                ))
            };
            let loaded = timeout(LOAD_TIMEOUT, load()).await.unwrap_or_else(late);
            let cooldown = Deadline::after(COOLDOWN.min(self.interval));
            self.publish(issuer, loaded);
            let pause = if self.is_failing() {
                RETRY_INTERVAL.min(self.interval)
            } else {
                self.interval
            };
            let _is_wanted = timeout(pause, self.wanted.notified()).await;
            sleep_until(cooldown.instant()).await;
        }
    }

    fn publish(&self, issuer: &str, loaded: Result<KeySet, String>) {
        let old = self.state.borrow().clone();
        let is_first = old.keys.is_none() && old.failure.is_none();
        let (failure, keys) = match loaded {
            // An empty set replaces the old one too, because the issuer may have withdrawn its only key.
            Ok(keys) => (
                keys.is_empty().then(|| NO_USABLE_KEY.to_owned()),
                Some((Arc::new(keys), Deadline::after(AGE_MAX))),
            ),
            Err(why) => (Some(why), old.keys),
        };
        if failure != old.failure || is_first {
            match &failure {
                Some(why) => {
                    tracing::warn!(issuer, why, "failed to load the keys of an OIDC issuer")
                }
                None => tracing::info!(issuer, "loaded the keys of an OIDC issuer"),
            }
        }
        self.state.send_replace(State { keys, failure });
    }
}
