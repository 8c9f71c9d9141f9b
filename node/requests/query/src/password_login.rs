//! The login by password that CQL and REST share.
//!
//! The name of a role is always decided by its stored hash, so an identity provider can neither lock a role out nor
//! learn its password. Any other name goes to the first provider that accepts the password.

use std::net::IpAddr;
use std::sync::Arc;

use node_auth::{Access, IdentityProvider, Login, ProviderError, password};
use node_env::{FairPermit, FairSemaphore};

use crate::clients::Clients;
use crate::login_delay::LoginDelayed;
use crate::login_kind::{LoginKind, PerKind};

/// Why a login by password failed. `Display` gives the message for the client.
#[derive(Debug, thiserror::Error)]
pub enum PasswordError {
    /// The name or the password is empty or too long.
    #[error("{0}")]
    Malformed(&'static str),
    /// One of the two is wrong. Only the operator is told which.
    #[error("Username and/or password are incorrect")]
    Incorrect(String),
    /// The credentials are authentic, but give no access.
    #[error("{0}")]
    Refused(String),
    /// The named provider cannot be asked. Only the operator is told why.
    #[error("the identity provider ({0}) is unavailable; retry, or see the node's log")]
    Unavailable(&'static str, String),
    /// Too many logins wait for their check.
    #[error("too many concurrent logins: {0}")]
    Overloaded(String),
    /// The client has failed too often.
    #[error(transparent)]
    Delayed(#[from] LoginDelayed),
}

impl PasswordError {
    /// Whether the credentials were not checked, so that a retry can succeed.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Malformed(_) | Self::Incorrect(_) | Self::Refused(_) => false,
            Self::Unavailable(..) | Self::Overloaded(_) | Self::Delayed(_) => true,
        }
    }

    /// The cause, for the log.
    #[must_use]
    pub fn reason(&self) -> String {
        match self {
            Self::Incorrect(why) | Self::Unavailable(_, why) => why.clone(),
            Self::Malformed(_) | Self::Refused(_) | Self::Overloaded(_) | Self::Delayed(_) => {
                self.to_string()
            }
        }
    }
}

/// The most logins that wait for an external check, beyond those in progress. These places go to other addresses first.
const EXTERNAL_WAITING_MAX: usize = 8;

/// Limits the logins of a port that wait for their check. Client addresses take turns.
///
/// Local ones enter the node's queue of hashes one at a time, so that they delay other logins by one hash at most.
#[derive(Debug)]
pub struct LoginThrottle(PerKind<FairSemaphore>);

impl LoginThrottle {
    /// `waiting_max` local logins may wait for a hash, and as many of each other kind for their provider.
    #[must_use]
    pub fn new(waiting_max: usize) -> Self {
        let external = || FairSemaphore::new(waiting_max, EXTERNAL_WAITING_MAX);
        let local = FairSemaphore::new(1, waiting_max);
        Self(PerKind([local, external(), external()]))
    }

    async fn admit(&self, kind: LoginKind, client: IpAddr) -> Result<FairPermit, PasswordError> {
        let permit = self.0.get(kind).acquire(client).await;
        permit.ok_or_else(|| PasswordError::Overloaded("try again later".to_owned()))
    }
}

/// An attempt to log in with a password or a token.
pub struct PasswordLogin<'a, F> {
    /// The node's state for its clients.
    pub clients: &'a Clients,
    /// Returns the newest roles, which can change during the check.
    pub access: F,
    /// The limit of the port, if it has one.
    pub throttle: Option<&'a LoginThrottle>,
    /// The address of the client.
    pub client: IpAddr,
    /// It is empty for a bearer token.
    pub username: &'a str,
    /// The password or the token.
    pub password: &'a [u8],
}

impl<F: Fn() -> Access> PasswordLogin<'_, F> {
    /// Checks the credentials off the caller's thread.
    ///
    /// # Errors
    /// They are wrong, or cannot be checked now.
    ///
    /// # Cancel safety
    /// A cancelled attempt counts as a failure for the login delay.
    pub async fn check(&self) -> Result<Login, PasswordError> {
        let provider = self.provider();
        let kind = match &provider {
            None => LoginKind::Local,
            Some(provider) if provider.needs_username() => LoginKind::Directory,
            Some(_) => LoginKind::Token,
        };
        password::check_lengths(self.username, self.password, kind == LoginKind::Token)
            .map_err(PasswordError::Malformed)?;
        // An external login counts during its delay too, where it waits for a slow provider's earlier checks.
        let _permit = match self.throttle.filter(|_| kind != LoginKind::Local) {
            Some(throttle) => Some(throttle.admit(kind, self.client).await?),
            None => None,
        };
        let attempt = self
            .clients
            .begin_login(kind, self.client, self.username, self.password)
            .await?;
        let result = match provider {
            Some(provider) => self.check_external(provider).await,
            None => self.check_local().await,
        };
        if !matches!(result, Err(PasswordError::Incorrect(_))) {
            attempt.forget();
        }
        result
    }

    fn provider(&self) -> Option<Arc<dyn IdentityProvider>> {
        let provider = self.clients.provider_for(self.password)?;
        let access = (self.access)();
        // A node that has no roles yet cannot tell which names are local.
        let is_local = !access.has_roles()
            || access.has_role(self.username)
            || access.has_role(&self.username.to_lowercase());
        (!is_local).then_some(provider)
    }

    async fn check_local(&self) -> Result<Login, PasswordError> {
        let _permit = match self.throttle {
            Some(throttle) => Some(throttle.admit(LoginKind::Local, self.client).await?),
            None => None,
        };
        let before = (self.access)();
        let (name, password) = (self.username.to_owned(), self.password.to_owned());
        let verify = move || before.verify_password(&name, &password).then_some(before);
        let verified = self
            .clients
            .passwords
            .run_for(Some(self.client), verify)
            .await;
        let verified = verified.map_err(|error| PasswordError::Overloaded(error.to_string()))?;
        // The role may have been dropped or changed while the hash was computed.
        let access = (self.access)();
        if verified.is_some_and(|before| access.password_unchanged(self.username, &before)) {
            return Ok(Login::new(
                self.username.into(),
                &access,
                self.needs_permissions(),
            ));
        }
        let why = access.login_failure_reason(self.username);
        Err(PasswordError::Incorrect(why))
    }

    async fn check_external(
        &self,
        provider: Arc<dyn IdentityProvider>,
    ) -> Result<Login, PasswordError> {
        let (prefix, counters) = (provider.name(), &self.clients.counters);
        let needs_username = provider.needs_username();
        let user = provider
            .authenticate(
                self.client,
                self.username.to_owned(),
                self.password.to_owned(),
            )
            .await
            .map_err(|error| match error {
                ProviderError::Rejected(why) => {
                    PasswordError::Incorrect(format!("{prefix}: {why}"))
                }
                ProviderError::Explained(why) => PasswordError::Refused(why),
                ProviderError::Unavailable(why) => {
                    counters.provider_unavailable.add(1);
                    PasswordError::Unavailable(prefix, format!("{prefix}: {why}"))
                }
            })?;
        let (access, name) = ((self.access)(), format!("{prefix}:{}", user.name));
        // The provider may spell the name differently than the client did.
        if needs_username && access.has_role(&user.name) {
            let why = format!("user {name:?} has the name of a local role");
            return Err(PasswordError::Incorrect(why));
        }
        let roles = user.roles.get();
        if !roles.iter().any(|role| access.has_role(role)) {
            return Err(PasswordError::Refused(format!(
                "User {name:?} has no role that exists; the role mapping gives {roles:?}"
            )));
        }
        counters.external_logins.add(1);
        Ok(Login {
            role: name.into(),
            role_id: None,
            external: Some(user.roles),
            origin: None,
            needs_permissions: self.needs_permissions(),
        })
    }

    fn needs_permissions(&self) -> bool {
        self.clients.policy.load().authentication.needs_permissions
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use futures_util::future::join_all;
    use node_env::simulation::run;

    use super::*;

    #[test]
    fn an_address_that_fills_the_throttle_keeps_no_other_out() {
        for (kind, permits) in [
            (LoginKind::Local, 1),
            (LoginKind::Directory, 4),
            (LoginKind::Token, 4),
        ] {
            run(async {
                let (throttle, admitted) = (LoginThrottle::new(4), RefCell::new(Vec::new()));
                let (throttle, admitted) = (&throttle, &admitted);
                let logins = [1; 20].into_iter().chain([2]).map(|number: u8| async move {
                    let client = IpAddr::from([10, 0, 0, number]);
                    if let Ok(_permit) = throttle.admit(kind, client).await {
                        admitted.borrow_mut().push(number);
                        tokio::task::yield_now().await;
                    }
                });
                join_all(logins).await;
                let admitted = admitted.take();
                assert!(admitted.len() < 21, "{admitted:?}");
                let place = admitted.iter().position(|number| *number == 2);
                assert!(place.is_some_and(|at| at <= 2 * permits), "{admitted:?}");
            });
        }
    }
}
