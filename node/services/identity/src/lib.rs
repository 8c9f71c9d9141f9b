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
use node_config::{Authenticator, Config, Options};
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
    check_authenticator(&config.options)?;
    let start = |provider| ProviderThread::start(provider, env);
    Ok(providers.into_iter().map(start).collect())
}

/// Makes those checks of [`providers`] that read no file, and starts nothing.
///
/// # Errors
/// An option is invalid.
pub fn check_options(options: &Options) -> Result<(), String> {
    oidc::check_options(options)?;
    ldap::check_options(options)?;
    check_authenticator(options)
}

fn check_authenticator(options: &Options) -> Result<(), String> {
    let accepts_passwords = matches!(
        options.authenticator,
        Authenticator::Password | Authenticator::MutualTlsOrPassword
    );
    let has_oidc = !options.oidc_issuers.0.is_empty();
    if accepts_passwords || !has_oidc && options.ldap_urls.0.is_empty() {
        return Ok(());
    }
    let provider = if has_oidc { "OIDC" } else { "LDAP" };
    Err(format!(
        "{provider} logins need an authenticator that accepts passwords; set authenticator to PasswordAuthenticator"
    ))
}

/// Returns the metrics of all providers for the reference. A node exports only those of its own providers.
#[must_use]
pub fn example_metrics() -> Vec<Metric> {
    [ldap::example_metrics(), Oidc::default().metrics()].concat()
}
