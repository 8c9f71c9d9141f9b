//! Users of an external identity provider, and the interface that keeps its network code out of the query layer.

use std::fmt;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;

use node_env::{Metric, Published};

type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Authenticates users who are not roles of the cluster.
pub trait IdentityProvider: fmt::Debug + Send + Sync {
    /// The prefix of its users' names, such as `ldap`.
    fn name(&self) -> &'static str;

    /// Whether this kind of password is its to check. A shard calls it, so it must be quick.
    fn accepts(&self, password: &[u8]) -> bool;

    /// Whether a password alone cannot identify a user, as a token does.
    fn needs_username(&self) -> bool {
        false
    }

    /// Checks the credentials within a bounded time. Where logins wait, the addresses of their clients take turns.
    fn authenticate(
        self: Arc<Self>,
        client: IpAddr,
        username: String,
        password: Vec<u8>,
    ) -> BoxFuture<Result<ExternalUser, ProviderError>>;

    /// Does its background work until the future is dropped.
    fn maintain(self: Arc<Self>) -> BoxFuture<()>;

    /// Its metrics.
    fn metrics(&self) -> Vec<Metric>;
}

/// A user whom a provider has authenticated.
#[derive(Debug, Clone)]
pub struct ExternalUser {
    /// The name as the provider spells it.
    pub name: String,
    /// The roles that the user's groups map to.
    pub roles: Arc<ExternalRoles>,
}

/// The roles of an external user, which the provider can change while the user is connected.
#[derive(Debug)]
pub struct ExternalRoles(Published<Vec<Arc<str>>>);

impl ExternalRoles {
    /// The roles need not exist.
    #[must_use]
    pub fn new(roles: Vec<Arc<str>>) -> Arc<Self> {
        Arc::new(Self(Published::new(roles)))
    }

    /// The current roles.
    #[must_use]
    pub fn get(&self) -> Vec<Arc<str>> {
        self.0.load().to_vec()
    }

    /// Replaces the roles. Without any, each connection of the user closes at its next request.
    pub fn set(&self, roles: Vec<Arc<str>>) {
        self.0.publish(roles);
    }

    /// A number that grows after each change.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.0.version()
    }

    /// Waits until it has another version than `seen`.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn replaced_since(&self, seen: u64) {
        self.0.replaced_since(seen).await;
    }
}

/// Why a provider did not authenticate a user. The text never holds a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProviderError {
    /// The credentials are wrong. Only the operator may learn why.
    #[error("{0}")]
    Rejected(String),
    /// The credentials are authentic but not acceptable, so the client may learn why.
    #[error("{0}")]
    Explained(String),
    /// The credentials cannot be checked now. Only the operator may learn why.
    #[error("{0}")]
    Unavailable(String),
}
