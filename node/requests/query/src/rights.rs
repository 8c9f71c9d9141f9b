//! Tells whether the rights with which a request was admitted may have changed since.

use std::fmt;
use std::sync::Arc;

use node_auth::{Login, User};
use node_cluster::ClusterState;
use node_env::Published;

/// A login, and the versions that its rights were taken from. A connection's requests share it, on any thread.
#[derive(Clone)]
pub(crate) struct Rights {
    pub(crate) login: Login,
    pub(crate) states: Published<ClusterState>,
    /// Both versions are read before the rights are, so that no change is missed.
    pub(crate) state_version: u64,
    pub(crate) roles_version: u64,
}

impl Rights {
    /// The user in the newest state; `None` if nothing has changed, which costs two atomic loads at most.
    #[inline]
    pub(crate) fn newer_user(&self) -> Option<(User, Arc<ClusterState>)> {
        let external = self.login.external.as_ref();
        if self.states.version() == self.state_version
            && external.is_none_or(|roles| roles.version() == self.roles_version)
        {
            return None;
        }
        let state = self.states.load();
        Some((User::new(self.login.clone(), &state.access), state))
    }

    /// Calls `check` now and after each change of the rights, until it returns something.
    ///
    /// # Cancel safety
    /// Safe.
    pub(crate) async fn watch_changes<T>(&self, check: impl Fn() -> Option<T>) -> T {
        loop {
            let state_version = self.states.version();
            let external = self.login.external.as_ref();
            let external = external.map(|roles| (roles, roles.version()));
            if let Some(found) = check() {
                return found;
            }
            let new_state = self.states.replaced_since(state_version);
            match external {
                Some((roles, seen)) => tokio::select! {
                    biased;
                    () = new_state => {}
                    () = roles.replaced_since(seen) => {}
                },
                None => new_state.await,
            }
        }
    }
}

impl fmt::Debug for Rights {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in state {}", self.login.role, self.state_version)
    }
}
