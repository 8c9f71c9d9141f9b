//! External identity providers: LDAP directories and OpenID Connect issuers.
//!
//! Each implements [`IdentityProvider`], which is all that the query layer knows of it, and runs on a thread of its own.

mod ldap;
mod oidc;
mod small_file;
mod thread;
mod trust;

use std::sync::Arc;

use node_auth::IdentityProvider;
use node_config::{Authenticator, Config};
use node_env::{Env, Metric};

use crate::ldap::Ldap;
use crate::oidc::Oidc;
use crate::thread::ProviderThread;

pub use ldap::framing::fuzz_ldap;
pub use oidc::fuzz::fuzz_oidc;

/// Starts the configured providers, in the order in which they are offered a password.
///
/// # Errors
/// An option is invalid, or a file that it names cannot be used.
pub fn providers(config: &Config, env: &Env) -> Result<Vec<Arc<dyn IdentityProvider>>, String> {
    let mut providers: Vec<Arc<dyn IdentityProvider>> = Vec::new();
    if let Some(oidc) = Oidc::from_config(config, env)? {
        providers.push(Arc::new(oidc));
    }
    if let Some(ldap) = Ldap::from_options(&config.options, env)? {
        providers.push(Arc::new(ldap));
    }
    let accepts_passwords = matches!(
        config.options.authenticator,
        Authenticator::Password | Authenticator::MutualTlsOrPassword
    );
    if let Some(provider) = providers.first().filter(|_| !accepts_passwords) {
        return Err(format!(
            "{} logins need an authenticator that accepts passwords; set authenticator to PasswordAuthenticator",
            provider.name().to_uppercase()
        ));
    }
    let start = |provider| ProviderThread::start(provider, env);
    Ok(providers.into_iter().map(start).collect())
}

/// Returns the metrics of all providers for the reference. A node exports only those of its own providers.
#[must_use]
pub fn example_metrics() -> Vec<Metric> {
    [ldap::example_metrics(), Oidc::default().metrics()].concat()
}
