//! Logins against an LDAP directory.
//!
//! ```text
//!  login ─► cache ─► directory: find the user, test each mapped group, bind as the user ─► sessions
//!                        ▲                                                                    │
//!                        └────────── each interval: the same without the bind ◄───────────────┘
//! ```

mod cache;
mod connection;
mod directory;
pub(crate) mod framing;
mod sessions;
mod settings;

use std::net::IpAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use node_api_types::contains_jwt;
use node_auth::{ExternalUser, IdentityProvider, ProviderError};
use node_config::Options;
use node_env::{Env, Metric, metrics};

use cache::LoginCache;
use directory::{Account, Directory, LdapCounters};
use sessions::Sessions;
use settings::Settings;

/// Users whose roles are looked up again at the same time.
const REFRESHES_MAX: usize = 4;

/// The LDAP provider of a node.
#[derive(Debug)]
pub(crate) struct Ldap {
    directory: Directory,
    cache: LoginCache,
    sessions: Sessions,
}

/// Makes those checks of [`Ldap::from_options`] that read no file.
pub(crate) fn check_options(options: &Options) -> Result<(), String> {
    Settings::from_options(options)?.map_or(Ok(()), |settings| settings.check_bind())
}

impl Ldap {
    /// Returns `None` without `ldap_urls`. It contacts no server, because a node must start while the directory is down.
    pub(crate) fn from_options(options: &Options, env: &Env) -> Result<Option<Self>, String> {
        let Some(settings) = Settings::from_options(options)? else {
            return Ok(None);
        };
        settings.read_truststore()?;
        settings.read_bind_credentials()?;
        let mut key = [0; 32];
        env.key_random.fill(&mut key);
        Ok(Some(Self {
            cache: LoginCache::new(&key, settings.cache_ttl),
            directory: Directory::new(settings),
            sessions: Sessions::default(),
        }))
    }

    async fn log_in(
        &self,
        client: IpAddr,
        username: &str,
        password: &str,
    ) -> Result<ExternalUser, ProviderError> {
        let (account, roles) = self.directory.log_in(client, username, password).await?;
        Ok(ExternalUser {
            name: account.name.clone(),
            roles: self.sessions.open(account, roles),
        })
    }

    async fn refresh(&self, account: Account) {
        let why = match self.directory.look_up(&account.name).await {
            Ok((found, roles)) if found == account => return self.sessions.update(&account, roles),
            Ok((found, _)) => format!("the name now belongs to {:?}", found.dn),
            Err(ProviderError::Rejected(why) | ProviderError::Explained(why)) => why,
            // An outage of the directory must not become one of the applications.
            Err(ProviderError::Unavailable(_)) => return,
        };
        self.sessions.revoke(&account);
        tracing::info!(
            user = account.name,
            why,
            "revoked the login of an LDAP user"
        );
    }
}

impl IdentityProvider for Ldap {
    fn name(&self) -> &'static str {
        "ldap"
    }

    fn accepts(&self, password: &[u8]) -> bool {
        !contains_jwt(password)
    }

    fn needs_username(&self) -> bool {
        true
    }

    fn authenticate(
        self: Arc<Self>,
        client: IpAddr,
        username: String,
        password: Vec<u8>,
    ) -> BoxFuture<'static, Result<ExternalUser, ProviderError>> {
        Box::pin(async move {
            let rejected = |why: &str| Err(ProviderError::Rejected(why.to_owned()));
            if username.contains(char::is_control) || contains_jwt(username.as_bytes()) {
                return rejected("the username is a token or has a control character");
            }
            // A bind without a password succeeds as an anonymous one (RFC 4513), and some servers stop reading at a zero byte.
            let password = match str::from_utf8(&password) {
                Ok(text) if !text.is_empty() && !text.contains('\0') => text,
                Ok(_) | Err(_) => return rejected("the password is empty or not text"),
            };
            // Most logins are answered by the cache, and need not hold this large future.
            let log_in = || Box::pin(self.log_in(client, &username, password));
            self.cache.get_or_log_in(&username, password, log_in).await
        })
    }

    fn maintain(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            loop {
                self.cache.remove_expired();
                self.directory.check_servers().await;
                stream::iter(self.sessions.accounts())
                    .for_each_concurrent(REFRESHES_MAX, |account| self.refresh(account))
                    .await;
                tokio::time::sleep(self.directory.settings.refresh_interval).await;
            }
        })
    }

    fn metrics(&self) -> Vec<Metric> {
        metrics_of(self.directory.servers_down(), &self.directory.counters)
    }
}

pub(crate) fn example_metrics() -> Vec<Metric> {
    metrics_of(0, &LdapCounters::default())
}

fn metrics_of(servers_down: usize, counters: &LdapCounters) -> Vec<Metric> {
    let gauges = metrics! {
        /// LDAP servers whose last request failed. The LDAP metrics exist only with `ldap_urls`.
        Gauge "messina_ldap_servers_down" = servers_down,
    };
    [gauges, counters.counts()].concat()
}
