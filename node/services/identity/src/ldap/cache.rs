//! Recent logins. A driver opens a connection to each shard, and the console sends its password with each request.
//!
//! Concurrent logins with the same credentials share one result, but only a success is kept afterwards.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hmac::{Hmac, KeyInit as _, Mac as _};
use node_auth::{ExternalUser, ProviderError};
use node_env::Deadline;
use parking_lot::Mutex;
use sha2::Sha256;
use tokio::sync::OnceCell;

/// Further logins go to the directory each time.
const ENTRIES_MAX: usize = 4_096;

type LoginResult = Result<ExternalUser, ProviderError>;
type Entry = Arc<OnceCell<(LoginResult, Deadline)>>;

/// Logins by a keyed hash of their credentials, so that no password stays in memory.
#[derive(Debug)]
pub(super) struct LoginCache {
    key: Hmac<Sha256>,
    ttl: Duration,
    entries: Mutex<BTreeMap<Vec<u8>, Entry>>,
}

impl LoginCache {
    pub(super) fn new(key: &[u8; 32], ttl: Duration) -> Self {
        Self {
            key: Hmac::new_from_slice(key).expect("HMAC takes keys of any length"),
            ttl,
            entries: Mutex::default(),
        }
    }

    pub(super) async fn get_or_log_in<F: Future<Output = LoginResult>>(
        &self,
        username: &str,
        password: &str,
        log_in: impl FnOnce() -> F,
    ) -> LoginResult {
        let entry = self.entry(username, password);
        let fill = || async { (log_in().await, Deadline::after(self.ttl)) };
        entry.get_or_init(fill).await.0.clone()
    }

    pub(super) fn remove_expired(&self) {
        self.entries.lock().retain(|_, entry| is_valid(entry));
    }

    fn entry(&self, username: &str, password: &str) -> Entry {
        let mut hash = self.key.clone();
        hash.update(&username.len().to_le_bytes());
        hash.update(username.as_bytes());
        hash.update(password.as_bytes());
        let hash = hash.finalize().into_bytes().to_vec();
        let mut entries = self.entries.lock();
        if let Some(entry) = entries.get(&hash).filter(|entry| is_valid(entry)) {
            return Arc::clone(entry);
        }
        if entries.len() >= ENTRIES_MAX {
            entries.retain(|_, entry| is_valid(entry));
        }
        let entry = Entry::default();
        if entries.len() < ENTRIES_MAX {
            entries.insert(hash, Arc::clone(&entry));
        }
        entry
    }
}

/// Whether a login is in flight, or has succeeded and has neither expired nor been revoked.
fn is_valid(entry: &Entry) -> bool {
    match entry.get() {
        None => Arc::strong_count(entry) > 1,
        Some((Ok(user), expiry)) => !expiry.has_passed() && !user.roles.get().is_empty(),
        Some((Err(_), _)) => false,
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::future::join_all;
    use node_auth::ExternalRoles;
    use tokio::time::sleep;

    use super::*;

    const TTL: Duration = Duration::from_secs(30);

    async fn log_in(
        cache: &LoginCache,
        binds: &Cell<u32>,
        name: &str,
        password: &str,
    ) -> LoginResult {
        let bind = || async {
            binds.set(binds.get() + 1);
            sleep(Duration::from_millis(1)).await;
            let user = ExternalUser {
                name: name.to_owned(),
                roles: ExternalRoles::new(vec!["reader".into()]),
            };
            (password == "right")
                .then_some(user)
                .ok_or(ProviderError::Rejected(String::new()))
        };
        cache.get_or_log_in(name, password, bind).await
    }

    #[tokio::test(start_paused = true)]
    async fn concurrent_logins_share_a_bind_and_only_success_is_kept() {
        let (cache, binds) = (LoginCache::new(&[0; 32], TTL), Cell::new(0));
        for (password, total) in [("right", 1), ("right", 1), ("wrong", 2), ("wrong", 3)] {
            let results = join_all((0..32).map(|_| log_in(&cache, &binds, "ann", password))).await;
            assert!(
                results
                    .iter()
                    .all(|result| result.is_ok() == (password == "right"))
            );
            assert_eq!(binds.get(), total);
        }
        assert!(log_in(&cache, &binds, "an", "nright").await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn an_entry_ends_by_revocation_or_expiry() {
        let (cache, binds) = (LoginCache::new(&[0; 32], TTL), Cell::new(0));
        let ann = || log_in(&cache, &binds, "ann", "right");
        ann().await.unwrap().roles.set(Vec::new());
        ann().await.unwrap();
        sleep(TTL).await;
        ann().await.unwrap();
        assert_eq!(binds.get(), 3);
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_cache_stops_growing_and_still_lets_users_in() {
        let (cache, binds) = (LoginCache::new(&[0; 32], TTL), Cell::new(0));
        for name in 0..=ENTRIES_MAX {
            log_in(&cache, &binds, &name.to_string(), "right")
                .await
                .unwrap();
        }
        assert_eq!(cache.entries.lock().len(), ENTRIES_MAX);
    }
}
