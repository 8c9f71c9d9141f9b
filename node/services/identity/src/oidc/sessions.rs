//! The open connections that end with their token, under `close_on_expiry`.

use std::ops::Range;
use std::sync::{Arc, Weak};

use node_auth::ExternalRoles;
use node_env::{Rng as _, SeededRng};
use parking_lot::Mutex;

use super::key_set::{Key, KeySet};

#[derive(Debug)]
struct Session {
    roles: Weak<ExternalRoles>,
    key: Arc<Key>,
    /// The time is in seconds since 1970.
    end: u64,
}

#[derive(Debug)]
pub(super) struct Sessions {
    /// Each check forgets the closed connections, so the connection limit bounds the list.
    open: Mutex<Vec<Session>>,
    rng: Mutex<SeededRng>,
}

impl Sessions {
    pub(super) fn new(rng: SeededRng) -> Self {
        Self {
            open: Mutex::default(),
            rng: Mutex::new(rng),
        }
    }

    /// The session ends at a random second of `leeway`, so that a driver does not lose all its connections at once.
    pub(super) fn add(&self, roles: &Arc<ExternalRoles>, key: Arc<Key>, leeway: Range<u64>) {
        let end = self.rng.lock().between(leeway.start, leeway.end);
        let roles = Arc::downgrade(roles);
        self.open.lock().push(Session { roles, key, end });
    }

    /// Takes the roles from each session whose token has expired or whose key is withdrawn, which closes its connection.
    pub(super) fn close_invalid(&self, now: u64, keys: Option<&KeySet>) {
        self.open.lock().retain(|session| {
            let Some(roles) = session.roles.upgrade() else {
                return false;
            };
            let is_valid =
                now <= session.end && keys.is_some_and(|keys| keys.contains(&session.key));
            if !is_valid {
                roles.set(Vec::new());
            }
            is_valid
        });
    }
}
