//! A configuration that a node can run with.

mod addresses;
mod joining;
mod stored;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;

use crate::memory::{Machine, MemorySplit, default_memory};
use crate::options::{Live, OptionSpec, Options, RawValue, TABLE, spec};
use crate::problem::{ConfigError, Problem, Source};
use crate::value::{Authenticator, Authorizer, Bytes, CidrAuthorizerClass, NetworkAuthorizer};

/// Checked options and where each came from. What follows from others is answered by methods.
#[derive(Clone, Debug)]
pub struct Config {
    /// The options as given or by default.
    pub options: Options,
    /// Warnings about ignored settings, for the log at start.
    pub warnings: Vec<String>,
    sources: BTreeMap<&'static str, Source>,
    machine: Machine,
    /// Which addresses the hosts had that the options name; none for one that was not found.
    hosts: BTreeMap<String, Vec<IpAddr>>,
    /// What a released version may have stored under this configuration, by option.
    released: BTreeMap<&'static str, Vec<String>>,
}

/// A row of `system.config`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigRow {
    /// The option's name.
    pub name: &'static str,
    /// The word for where it came from: [`Source::word`].
    pub source: &'static str,
    /// The kind of value that the option accepts.
    pub kind: &'static str,
    /// The value, as it would be written; empty if it follows from other options.
    pub value: String,
}

/// An option that a new configuration has otherwise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OptionChange {
    /// The option's name.
    pub name: &'static str,
    /// The value now.
    pub from: String,
    /// The value then.
    pub to: String,
    /// Whether it counts at once.
    pub live: Live,
}

impl Config {
    pub(crate) fn new(
        options: Options,
        sources: BTreeMap<&'static str, Source>,
        warnings: Vec<String>,
        machine: Machine,
    ) -> Result<Self, ConfigError> {
        let config = Self {
            options,
            warnings,
            sources,
            machine,
            hosts: BTreeMap::new(),
            released: BTreeMap::new(),
        };
        config.checked()
    }

    /// The same, with its warnings, if a node can run with it.
    fn checked(mut self) -> Result<Self, ConfigError> {
        let mut problems = self.conflicts();
        if self.host_names().all(|name| self.hosts.contains_key(name)) {
            problems.extend(self.address_conflicts());
        }
        if !problems.is_empty() {
            return Err(ConfigError::Values(problems));
        }
        self.warn();
        Ok(self)
    }

    /// Default options on a machine; for tests and tools.
    ///
    /// # Errors
    /// As [`crate::load`], if `change` makes a contradiction.
    pub fn with(machine: Machine, change: impl FnOnce(&mut Options)) -> Result<Self, ConfigError> {
        let mut options = Options::default();
        change(&mut options);
        Self::new(options, BTreeMap::new(), Vec::new(), machine)
    }

    /// Where the value of an option came from.
    #[must_use]
    pub fn source(&self, name: &str) -> Source {
        self.sources.get(name).cloned().unwrap_or(Source::Default)
    }

    /// The processors and the memory that the process may use.
    #[must_use]
    pub const fn machine(&self) -> Machine {
        self.machine
    }

    /// Shards.
    #[must_use]
    pub fn shards(&self) -> u32 {
        self.options
            .smp
            .unwrap_or(self.machine.processors)
            .clamp(1, 256)
    }

    /// Bytes for memtables, caches and requests.
    #[must_use]
    pub fn memory(&self) -> Bytes {
        self.options
            .memory
            .unwrap_or_else(|| default_memory(&self.machine))
    }

    /// The memory, shared out.
    #[must_use]
    pub fn memory_split(&self) -> MemorySplit {
        MemorySplit::of(self.memory())
    }

    /// Directory of the engine's files.
    #[must_use]
    pub fn data_directory(&self) -> PathBuf {
        self.options.data_directory()
    }

    /// Directory of the commit log.
    #[must_use]
    pub fn commitlog_directory(&self) -> PathBuf {
        self.options.commitlog_directory()
    }

    /// Bytes in a segment of the commit log.
    #[must_use]
    pub fn segment_bytes(&self) -> u64 {
        u64::from(self.options.commitlog_segment_size_in_mb) << 20
    }

    /// The rows of `system.config`, by name. A renamed option also has a row under its former name.
    #[must_use]
    pub fn rows(&self) -> Vec<ConfigRow> {
        let mut rows: Vec<ConfigRow> = TABLE
            .iter()
            .flat_map(|spec| spec.names().map(move |name| (spec, name)))
            .map(|(spec, name)| ConfigRow {
                name,
                source: self.source(spec.name).word(),
                kind: spec.kind,
                value: (spec.get)(&self.options),
            })
            .collect();
        rows.sort_by_key(|row| row.name);
        rows
    }

    /// The value of an option as text, by name.
    #[must_use]
    pub fn value(&self, name: &str) -> Option<String> {
        spec(name).map(|spec| (spec.get)(&self.options))
    }

    /// The options that differ in another configuration; those of [`Live::AtStart`] need a restart.
    #[must_use]
    pub fn changes_to(&self, new: &Self) -> Vec<OptionChange> {
        let changed = |spec: &OptionSpec| {
            let (from, to) = ((spec.get)(&self.options), (spec.get)(&new.options));
            // All secrets have the same text.
            let is_changed = from != to || self.secret(spec.name) != new.secret(spec.name);
            (is_changed && !new.was_stored_as(spec.name, &from)).then_some(OptionChange {
                name: spec.name,
                from,
                to,
                live: spec.live,
            })
        };
        TABLE.iter().filter_map(changed).collect()
    }

    fn secret(&self, name: &str) -> Option<&str> {
        let secret = match name {
            "auth_superuser_salted_password" => &self.options.auth_superuser_salted_password,
            "backup_encryption_key_command" => &self.options.backup_encryption_key_command,
            "encryption_key_command" => &self.options.encryption_key_command,
            "ldap_bind_password" => &self.options.ldap_bind_password,
            _ => return None,
        };
        secret.as_ref().map(|secret| secret.0.as_str())
    }

    /// Takes over the values of another configuration that may change in a running node.
    ///
    /// # Errors
    /// As [`crate::load`], if they contradict what cannot change.
    pub fn with_live_changes(&self, new: &Self) -> Result<Self, ConfigError> {
        let mut merged = self.clone();
        merged.warnings.clone_from(&new.warnings);
        for change in self
            .changes_to(new)
            .into_iter()
            .filter(|change| change.live == Live::Yes)
        {
            if let Some(spec) = spec(change.name) {
                (spec.copy)(&mut merged.options, &new.options);
                merged.sources.insert(spec.name, new.source(spec.name));
            }
        }
        merged.checked()
    }

    /// Changes one option of a running node.
    ///
    /// # Errors
    /// There is no such option, it counts only at a start, or it cannot have that value.
    pub fn with_live_value(
        &self,
        name: &str,
        value: &str,
        source: &Source,
    ) -> Result<Self, ConfigError> {
        let rejected = |hint: String| {
            ConfigError::Values(vec![Problem {
                name: name.to_owned(),
                value: value.to_owned(),
                source: source.clone(),
                hint,
            }])
        };
        let spec = spec(name).ok_or_else(|| rejected("unknown option".to_owned()))?;
        if spec.live == Live::AtStart {
            return Err(rejected(
                "cannot be changed on a running node; change it in the options file and restart"
                    .to_owned(),
            ));
        }
        let mut new = self.clone();
        (spec.set)(&mut new.options, RawValue::Text(value)).map_err(rejected)?;
        new.sources.insert(spec.name, source.clone());
        new.checked()
    }

    fn problem(&self, name: &'static str, hint: impl Into<String>) -> Problem {
        Problem {
            name: name.to_owned(),
            value: self.value(name).unwrap_or_default(),
            source: self.source(name),
            hint: hint.into(),
        }
    }

    /// Values that are fine alone and not together.
    fn conflicts(&self) -> Vec<Problem> {
        let options = &self.options;
        let mut problems = Vec::new();
        let mut check = |fine: bool, name: &'static str, hint: &dyn Fn() -> String| {
            if !fine {
                problems.push(self.problem(name, hint()));
            }
        };
        check(!options.cluster_name.is_empty(), "cluster_name", &|| {
            "must not be empty".to_owned()
        });
        for (name, value) in [("dc", &options.dc), ("rack", &options.rack)] {
            check(!value.is_empty(), name, &|| "must not be empty".to_owned());
        }
        check(
            options.native_transport_max_frame_size.0 <= self.memory().0 / 2,
            "native_transport_max_frame_size",
            &|| format!("must not exceed half of memory, which is {}", self.memory()),
        );
        check(
            options.encryption_key_file.is_none() || options.encryption_key_command.is_none(),
            "encryption_key_command",
            &|| "conflicts with encryption_key_file; set only one of them".to_owned(),
        );
        check(
            options.backup_encryption_key_file.is_none()
                || options.backup_encryption_key_command.is_none(),
            "backup_encryption_key_command",
            &|| "conflicts with backup_encryption_key_file; set only one of them".to_owned(),
        );
        for (fine, name, hint) in self.security_rules() {
            check(fine, name, &|| hint.to_owned());
        }
        if options.ldap_urls.0.is_empty() {
            for spec in TABLE.iter().filter(|spec| spec.name.starts_with("ldap_")) {
                let is_unset = (spec.get)(options) == spec.default_text();
                check(is_unset, spec.name, &|| "requires ldap_urls".to_owned());
            }
        }
        let conflicts = options.join_conflicts().into_iter();
        problems.extend(conflicts.map(|(name, hint)| self.problem(name, hint)));
        problems
    }

    /// Whether each rule is kept, the option that would break it, and the hint.
    fn security_rules(&self) -> [(bool, &'static str, &'static str); 11] {
        let options = &self.options;
        let verifies = options
            .client_encryption_options
            .tls
            .as_ref()
            .is_some_and(|tls| tls.truststore.is_some());
        [
            (
                options.authorizer == Authorizer::AllowAll
                    || options.authenticator != Authenticator::AllowAll,
                "authorizer",
                "authorization requires authentication; set authenticator to PasswordAuthenticator",
            ),
            (
                options.network_authorizer != Some(NetworkAuthorizer::Cassandra)
                    || options.authenticator != Authenticator::AllowAll,
                "network_authorizer",
                "authorization requires authentication; set authenticator to PasswordAuthenticator",
            ),
            (
                !self.sources.contains_key("cidr_authorizer")
                    || options.cidr_authorizer.class == CidrAuthorizerClass::AllowAll
                    || options.authenticator != Authenticator::AllowAll,
                "cidr_authorizer",
                "authorization requires authentication; set authenticator to PasswordAuthenticator",
            ),
            (
                verifies
                    || matches!(
                        options.authenticator,
                        Authenticator::AllowAll | Authenticator::Password
                    ),
                "authenticator",
                "requires client_encryption_options with `enabled`, `require_client_auth` and a `truststore`",
            ),
            (
                !options.api_require_login || options.authenticator != Authenticator::AllowAll,
                "api_require_login",
                "requires authentication; set authenticator to PasswordAuthenticator",
            ),
            (
                options.api_token_file.is_none()
                    || options.authenticator != Authenticator::AllowAll,
                "api_token_file",
                "REST asks for no token without authentication; set authenticator to PasswordAuthenticator",
            ),
            (
                options.auth_superuser_password_file.is_none()
                    || options.authenticator != Authenticator::AllowAll,
                "auth_superuser_password_file",
                "requires authentication; set authenticator to PasswordAuthenticator",
            ),
            (
                options.auth_superuser_password_file.is_none()
                    || options.auth_superuser_salted_password.is_none(),
                "auth_superuser_password_file",
                "conflicts with auth_superuser_salted_password; set only one of them",
            ),
            (
                !options.auth_superuser_reset
                    || options.auth_superuser_password_file.is_some()
                    || options
                        .auth_superuser_salted_password
                        .as_ref()
                        .is_some_and(|hash| !hash.0.is_empty()),
                "auth_superuser_reset",
                "requires auth_superuser_salted_password or auth_superuser_password_file",
            ),
            (
                !options.audit_logging_options.enabled
                    || options.audit.0.iter().all(|sink| sink == "none"),
                "audit",
                "conflicts with audit_logging_options; enable only one of them",
            ),
            (
                options.audit_tables.0.iter().all(|name| name.contains('.')),
                "audit_tables",
                "each entry must have the form keyspace.table",
            ),
        ]
    }

    /// Warns of settings that are allowed but worth knowing about.
    fn warn(&mut self) {
        let mut warnings = BTreeSet::new();
        if self.shards() > self.machine.processors {
            warnings.insert(format!(
                "smp is {} but only {} CPUs are available; shards will compete for CPU time",
                self.shards(),
                self.machine.processors
            ));
        }
        if self.memory() > self.machine.memory {
            warnings.insert(format!(
                "memory is {}, more than the {} available",
                self.memory(),
                self.machine.memory
            ));
        }
        let batch_kb_max = (self.segment_bytes() / 2) >> 10;
        if u64::from(self.options.batch_size_fail_threshold_in_kb) > batch_kb_max {
            warnings.insert(format!(
                "batch_size_fail_threshold_in_kb counts as {batch_kb_max}, because a batch must fit in half a commit log segment; \
                 for larger batches, raise commitlog_segment_size_in_mb"
            ));
        }
        warnings.extend(self.loopback_warnings());
        warnings.extend(self.options.join_warnings());
        let new: Vec<String> = warnings
            .into_iter()
            .filter(|warning| !self.warnings.contains(warning))
            .collect();
        self.warnings.extend(new);
    }
}
