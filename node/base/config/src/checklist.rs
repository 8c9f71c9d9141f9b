//! The part of the production checklist that follows from the options and the addresses alone.

use std::net::IpAddr;

use crate::checks::{self, Check};
use crate::config::Config;
use crate::encryption::{ClientEncryption, TlsOptions};
use crate::value::{Authenticator, Authorizer, CommitlogSync};

/// Returns the checks that a configuration fails. Its host names must be resolved.
#[must_use]
pub fn failed_checks(config: &Config) -> Vec<Check> {
    let all = [clients(config), internode(config), durability(config)];
    let failed = all.into_iter().flatten().filter(|(_, fails)| *fails);
    failed.map(|(check, _)| check).collect()
}

fn is_exposed(address: IpAddr) -> bool {
    !address.to_canonical().is_loopback()
}

fn requires_certificate(encryption: &ClientEncryption) -> bool {
    encryption.requires_tls() && encryption.require_client_auth
}

fn clients(config: &Config) -> Vec<(Check, bool)> {
    let options = &config.options;
    // A node that advertises another address is reached through a proxy or a forwarded port.
    let cql = is_exposed(config.native().0) || is_exposed(config.broadcast_rpc_address());
    let [rest, metrics] = [config.api(), config.prometheus()]
        .map(|socket| socket.is_some_and(|(address, _)| is_exposed(address)));
    let has_logins = options.authenticator != Authenticator::AllowAll;
    let has_passwords = matches!(
        options.authenticator,
        Authenticator::Password | Authenticator::MutualTlsOrPassword
    );
    let has_provider = !options.ldap_urls.0.is_empty() || !options.oidc_issuers.0.is_empty();
    let admits_all = !has_logins && !requires_certificate(&options.client_encryption_options);
    let plain_cql = cql && !options.client_encryption_options.requires_tls();
    let plain_rest = rest && !options.api_encryption_options.requires_tls();
    let open_rest = rest && !requires_certificate(&options.api_encryption_options);
    let open_metrics = metrics && !requires_certificate(&options.prometheus_encryption_options);
    let is_audited = options.audit_logging_options.enabled
        || options.audit.0.iter().any(|sink| sink != "none")
            && !options.audit_categories.0.is_empty();
    let authorizes = options.authorizer != Authorizer::AllowAll;
    let delays = options.failed_login_delay_max_in_ms >= 1_000;
    let per_address = options.native_transport_max_concurrent_connections_per_ip.0;
    vec![
        (checks::CQL_AUTHENTICATION, cql && admits_all),
        (checks::CQL_AUTHORIZATION, cql && !admits_all && !authorizes),
        (checks::CQL_TLS, plain_cql),
        (checks::REST_AUTHENTICATION, open_rest && !has_logins),
        (checks::REST_TLS, plain_rest && has_logins),
        (
            checks::REST_ANONYMOUS,
            open_rest && has_logins && !options.api_require_login,
        ),
        (checks::METRICS_ANONYMOUS, open_metrics),
        (
            checks::EXTERNAL_CREDENTIALS,
            has_provider && (plain_cql || plain_rest),
        ),
        (
            checks::LOGIN_DELAY,
            (cql || rest) && has_passwords && !delays,
        ),
        (checks::CONNECTION_LIMIT, cql && per_address.is_none()),
        (checks::AUDIT, (cql || rest) && !is_audited),
        (
            checks::SUPERUSER_RESET,
            has_logins && options.auth_superuser_reset,
        ),
    ]
}

fn internode(config: &Config) -> Vec<(Check, bool)> {
    if !is_exposed(config.storage().0) && !is_exposed(config.broadcast_address()) {
        return Vec::new();
    }
    let options = &config.options;
    let encryption = &options.server_encryption_options;
    let required = encryption
        .tls
        .as_ref()
        .filter(|tls| encryption.is_on && !tls.optional);
    let Some(TlsOptions { truststore, .. }) = required else {
        return vec![(checks::INTERNODE_TLS, true)];
    };
    let ports = [
        &options.client_encryption_options,
        &options.api_encryption_options,
        &options.prometheus_encryption_options,
    ];
    let mut of_clients = ports.iter().filter_map(|port| port.tls.as_ref());
    vec![
        (
            checks::INTERNODE_VERIFICATION,
            !encryption.require_endpoint_verification,
        ),
        (
            checks::SHARED_TRUSTSTORE,
            of_clients.any(|tls| tls.truststore == *truststore),
        ),
    ]
}

fn durability(config: &Config) -> Vec<(Check, bool)> {
    let options = &config.options;
    let overrides = [&options.start_without_commitlog, &options.force_start];
    let is_overridden = overrides.into_iter().flatten().any(|text| !text.is_empty());
    let is_relative =
        config.data_directory().is_relative() || config.commitlog_directory().is_relative();
    let stores_hints = options.hinted_handoff_enabled && options.max_hint_window_in_ms > 0;
    vec![
        (
            checks::ERROR_INJECTION,
            !options.error_injections_at_startup.0.is_empty(),
        ),
        (
            checks::COMMITLOG_SYNC,
            options.commitlog_sync == CommitlogSync::Periodic,
        ),
        (checks::STARTUP_OVERRIDE, is_overridden),
        (checks::RELATIVE_DIRECTORY, is_relative),
        (checks::AUTO_SNAPSHOT, !options.auto_snapshot),
        (checks::AUTO_REPAIR, !options.auto_repair_enabled),
        (checks::HINTED_HANDOFF, !stores_hints),
    ]
}
