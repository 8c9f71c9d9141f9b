//! Logins with an OpenID Connect token as the password.
//!
//! ```text
//!  source ─ file, or discovery and HTTPS ─► key_set ─► key_cache ─┐
//!  password ─► token: issuer, signature, audience, validity ◄─────┘
//!                └─► claims: name and roles ─► sessions, if they end with the token
//! ```
//!
//! A token only selects among the configured issuers and their keys. No URL or key in its header is ever used.

mod claims;
mod error;
pub(crate) mod fuzz;
mod key_cache;
mod key_set;
mod sessions;
mod source;
#[cfg(test)]
mod tests;
mod token;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join, join_all};
use jsonwebtoken::get_current_timestamp;
use node_auth::{ExternalRoles, ExternalUser, IdentityProvider, ProviderError};
use node_config::{Config, OidcIssuer, Options};
use node_env::{Env, Metric};

use error::{TokenError, quoted};
use key_cache::KeyCache;
use sessions::Sessions;
use source::Source;
use token::Token;

const SESSION_CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
struct Issuer {
    options: OidcIssuer,
    source: Source,
    keys: KeyCache,
    sessions: Sessions,
}

impl Issuer {
    fn new(options: &OidcIssuer, env: &Env) -> Result<Self, String> {
        let name = &options.issuer;
        Ok(Self {
            options: options.clone(),
            source: Source::new(options, env)
                .map_err(|why| format!("oidc_issuers: {name}: {why}"))?,
            keys: KeyCache::new(Duration::from_secs(options.refresh_interval_in_s)),
            sessions: Sessions::new(env.rng(&format!("oidc sessions {name}"))),
        })
    }

    async fn log_in(&self, token: &Token<'_>) -> Result<ExternalUser, TokenError> {
        let options = &self.options;
        let (claims, key) = self.keys.verify(|keys| token.verify(keys, options)).await?;
        let (name, roles) = claims.user(options)?;
        let roles = ExternalRoles::new(roles);
        if options.close_on_expiry {
            let expiry = claims.expiry();
            let leeway =
                expiry.max(get_current_timestamp())..expiry.saturating_add(options.leeway_in_s);
            self.sessions.add(&roles, key, leeway);
        }
        Ok(ExternalUser { name, roles })
    }

    async fn maintain(&self) {
        let loading = self
            .keys
            .maintain(&self.options.issuer, || self.source.load());
        join(loading, self.check_sessions()).await;
    }

    async fn check_sessions(&self) {
        if !self.options.close_on_expiry {
            return;
        }
        loop {
            tokio::time::sleep(SESSION_CHECK_INTERVAL).await;
            let keys = self.keys.current();
            self.sessions
                .close_invalid(get_current_timestamp(), keys.as_deref());
        }
    }
}

/// Makes those checks of [`Oidc::from_config`] that read no file.
pub(crate) fn check_options(options: &Options) -> Result<(), String> {
    let issuers = options.oidc_issuers.0.iter();
    for issuer in issuers.filter(|issuer| issuer.jwks_file.is_none()) {
        let name = &issuer.issuer;
        source::configured_url(issuer).map_err(|why| format!("oidc_issuers: {name}: {why}"))?;
    }
    Ok(())
}

/// The issuers in `oidc_issuers`.
#[derive(Debug, Default)]
pub(crate) struct Oidc(Vec<Issuer>);

impl Oidc {
    /// Checks the files and URLs of the options. It sends no request, so a node starts while an issuer is down.
    pub(crate) fn from_config(config: &Config, env: &Env) -> Result<Option<Self>, String> {
        let issuers = config.options.oidc_issuers.0.iter();
        let issuers: Vec<_> = issuers
            .map(|options| Issuer::new(options, env))
            .collect::<Result<_, _>>()?;
        Ok((!issuers.is_empty()).then_some(Self(issuers)))
    }

    async fn log_in(&self, password: &[u8]) -> Result<ExternalUser, TokenError> {
        let token = Token::parse(password)?;
        let issuer = self.0.iter().find(|one| one.options.issuer == token.issuer);
        let issuer = issuer.ok_or_else(|| TokenError::UnknownIssuer(quoted(&token.issuer)))?;
        issuer.log_in(&token).await
    }
}

impl IdentityProvider for Oidc {
    fn name(&self) -> &'static str {
        "oidc"
    }

    fn accepts(&self, password: &[u8]) -> bool {
        node_api_types::contains_jwt(password)
    }

    fn authenticate(
        self: Arc<Self>,
        _client: IpAddr,
        _username: String,
        password: Vec<u8>,
    ) -> BoxFuture<'static, Result<ExternalUser, ProviderError>> {
        Box::pin(async move { self.log_in(&password).await.map_err(ProviderError::from) })
    }

    fn maintain(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let issuers = Vec::from_iter(self.0.iter().map(Issuer::maintain));
            join_all(issuers).await;
        })
    }

    fn metrics(&self) -> Vec<Metric> {
        let caches = || self.0.iter().map(|issuer| &issuer.keys);
        node_env::metrics! {
            /// OIDC issuers whose keys the node failed to load at its last attempt. It exists only with `oidc_issuers`.
            Gauge "messina_oidc_issuers_failing" = caches().filter(|keys| keys.is_failing()).count(),
        }
    }
}
