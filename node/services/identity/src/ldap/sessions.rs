//! The users who are logged in, each with the roles that all of their connections share.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use node_auth::ExternalRoles;
use parking_lot::Mutex;

use super::directory::Account;

/// An entry lives as long as a connection or the cache holds its roles.
#[derive(Debug, Default)]
pub(super) struct Sessions(Mutex<BTreeMap<Account, Weak<ExternalRoles>>>);

impl Sessions {
    /// Registers a login, whose roles also replace those of the user's open connections.
    pub(super) fn open(&self, account: Account, roles: Vec<Arc<str>>) -> Arc<ExternalRoles> {
        self.update(&account, roles.clone());
        let mut sessions = self.0.lock();
        let entry = sessions.entry(account).or_default();
        let shared = entry.upgrade().unwrap_or_else(|| ExternalRoles::new(roles));
        *entry = Arc::downgrade(&shared);
        shared
    }

    pub(super) fn update(&self, account: &Account, roles: Vec<Arc<str>>) {
        assert!(!roles.is_empty(), "a user without roles is rejected");
        let shared = self.0.lock().get(account).and_then(Weak::upgrade);
        if let Some(shared) = shared.filter(|shared| shared.get() != roles) {
            shared.set(roles.clone());
            tracing::info!(
                user = account.name,
                ?roles,
                "the roles of an LDAP user have changed"
            );
        }
    }

    /// A later login does not revive the connections, because the account may have a new owner or password by then.
    pub(super) fn revoke(&self, account: &Account) {
        if let Some(shared) = self
            .0
            .lock()
            .remove(account)
            .and_then(|weak| weak.upgrade())
        {
            shared.set(Vec::new());
        }
    }

    /// Returns those who are still logged in, and forgets the others.
    pub(super) fn accounts(&self) -> Vec<Account> {
        let mut sessions = self.0.lock();
        sessions.retain(|_, roles| roles.strong_count() > 0);
        sessions.keys().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_login_updates_open_sessions_but_revives_none() {
        let sessions = Sessions::default();
        let ann = Account {
            name: "ann".to_owned(),
            dn: "uid=ann".to_owned(),
        };
        let first = sessions.open(ann.clone(), vec!["reader".into()]);
        drop(sessions.open(ann.clone(), vec!["writer".into()]));
        assert_eq!(first.get(), [Arc::from("writer")]);
        sessions.revoke(&ann);
        let second = sessions.open(ann.clone(), vec!["reader".into()]);
        assert!(first.get().is_empty());
        assert_eq!(sessions.accounts(), [ann]);
        drop(second);
        assert!(sessions.accounts().is_empty());
    }
}
