//! `messina --check-options`: the checks of a start that need nothing but the options.
//!
//! Loading the configuration has made most of them. The others belong to the parts of the node, which a start reaches only after
//! it has bound ports or locked directories. A new check of that kind must be called from [`errors`] too.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use backend::{Factory, Feature};
use node_config::{Config, Options, TlsOptions};
use node_env::Injections;
use node_repository::AllowedLocations;
use node_roles::superuser;
use node_storage::KeyringError;
use node_tls::{TlsError, check_cipher_suites};
use node_topology::parse_tokens;

use crate::error::{BootContext as _, BootError};
use crate::options::{damaged_logs, enable_injections};

/// What a passed check prints. It must claim no more than was checked.
pub(crate) const PASSED: &str = "The names and values of the options are valid. Not checked: the files and commands that they name, \
     whether host names resolve and ports are free, and whether the options fit the node's data and its cluster.";

/// The error of a command that takes the options of a node, and would otherwise act despite the flag.
pub(crate) const MISPLACED: &str = "this command does not take --check-options; to check the options, run `messina --check-options OPTIONS`";

const INJECTION_NAMES: &str = "the names in error_injections_at_startup were not checked, because only a running node knows its injection points";

/// The first of the addresses that stand in for host names.
const STAND_IN: Ipv4Addr = Ipv4Addr::new(127, 255, 0, 1);

/// Returns the warnings, or all errors.
pub(crate) fn run(config: Config, engines: &[Box<dyn Factory>]) -> Result<Vec<String>, String> {
    let config = without_lookups(config)?;
    let errors = errors(&config, engines);
    if !errors.is_empty() {
        return Err(errors.join("\n"));
    }
    let engine = chosen(&config.options, engines);
    let mut warnings = engine.map_or_default(|engine| startup_warnings(&config, engine));
    if !config.options.error_injections_at_startup.0.is_empty() {
        warnings.push(INJECTION_NAMES.to_owned());
    }
    Ok(warnings)
}

/// What a start logs about its configuration, whose host names must be resolved.
pub(crate) fn startup_warnings(config: &Config, engine: &dyn Factory) -> Vec<String> {
    let mut failed = node_config::failed_checks(config);
    if !Feature::Persistent.is_supported_by(engine) {
        failed.push(node_config::checks::MEMORY_ENGINE);
    }
    let critical = failed.into_iter().filter(|check| check.is_critical);
    let mut warnings = config.warnings.clone();
    warnings.extend(critical.map(|check| check.to_string()));
    warnings
}

/// Gives each host name a loopback address of its own, so that only those conflicts and warnings arise that any address would cause.
fn without_lookups(config: Config) -> Result<Config, String> {
    let mut found = BTreeMap::new();
    for (name, bits) in config.host_names().zip(STAND_IN.to_bits()..) {
        let address = IpAddr::V4(Ipv4Addr::from_bits(bits));
        found.insert(name.to_owned(), Ok(vec![address]));
    }
    // Resolving adds a warning for each name with a loopback address.
    let warnings = config.warnings.clone();
    let mut resolved = config
        .with_hosts(found)
        .map_err(|error| error.to_string())?;
    resolved.warnings = warnings;
    Ok(resolved)
}

fn errors(config: &Config, engines: &[Box<dyn Factory>]) -> Vec<String> {
    let options = &config.options;
    let locations = options.backup_allowed_locations.as_deref();
    let locations = AllowedLocations::parse(locations.unwrap_or_default());
    // A node with data ignores the option, but would not start with it on an empty disk.
    let tokens = options.initial_token().map(parse_tokens).transpose();
    let results = [
        enable_injections(config, &Injections::new()),
        damaged_logs(config).map(drop),
        check_tls(options.client_encryption_options.tls.as_ref())
            .context("use client_encryption_options"),
        check_tls(
            config
                .api()
                .and(options.api_encryption_options.tls.as_ref()),
        )
        .context("use api_encryption_options"),
        check_tls(
            config
                .prometheus()
                .and(options.prometheus_encryption_options.tls.as_ref()),
        )
        .context("use prometheus_encryption_options"),
        check_tls(options.server_encryption_options.tls.as_ref())
            .context("use server_encryption_options"),
        node_identity::check_options(options).context("set up external logins"),
        check_superuser(options),
        locations.map(drop).context("use backup_allowed_locations"),
        check_encryption(options, engines),
        tokens.map(drop).context("use initial_token"),
    ];
    let errors = results.into_iter().filter_map(Result::err);
    errors.map(|error| error.to_string()).collect()
}

fn check_tls(tls: Option<&TlsOptions>) -> Result<(), TlsError> {
    tls.map_or(Ok(()), |tls| {
        check_cipher_suites(&tls.protocols.0, &tls.cipher_suites.0)
    })
}

fn check_superuser(options: &Options) -> Result<(), BootError> {
    // The file would be read, and nothing else decides then.
    if options.auth_superuser_password_file.is_some() {
        return Ok(());
    }
    let superuser = superuser::configured(options);
    superuser.map(drop).context("set up the superuser")
}

fn chosen<'e>(options: &Options, engines: &'e [Box<dyn Factory>]) -> Option<&'e dyn Factory> {
    let mut engines = engines.iter().map(|engine| &**engine);
    engines.find(|engine| engine.name() == options.backend)
}

fn check_encryption(options: &Options, engines: &[Box<dyn Factory>]) -> Result<(), BootError> {
    let has_keys =
        options.encryption_key_file.is_some() || options.encryption_key_command.is_some();
    match chosen(options, engines) {
        Some(engine) if has_keys && !Feature::Encryption.is_supported_by(engine) => {
            Err(KeyringError::Unsupported(engine.name())).context("open the data directory")
        }
        Some(_) | None => Ok(()),
    }
}
