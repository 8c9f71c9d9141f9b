//! This node's part of the production checklist: the checks of its options, and those that need the cluster's state.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_schema::{KeyspaceKind, Replication};
use node_api::checklist::{Finding, NodeChecklist, Severity};
use node_cluster::ClusterState;
use node_cluster::backups::BackupState;
use node_config::checks::{self, Check, NETWORK_RESTRICTIONS_IGNORED};
use node_config::{Config, failed_checks};
use node_env::spawn::OffloadError;
use node_env::{ColdCollect as _, ColdSort as _};

use crate::context::MonitorContext;
use crate::key_check::KeyCheck;
use crate::{LOGGER, upgrade};

/// With different values, the outcome depends on the node that a client reaches, or on the Raft leader.
const SHARED_OPTIONS: &[&str] = &[
    "audit",
    "audit_categories",
    "audit_keyspaces",
    "audit_logging_options",
    "audit_tables",
    "authenticator",
    "authorizer",
    "cidr_authorizer",
    "failed_login_delay_max_in_ms",
    "hot_tablet_requests_per_second",
    "ldap_group_filter",
    "ldap_role_mapping",
    "ldap_user_attribute",
    "ldap_user_base_dn",
    "ldap_user_filter",
    "load_based_balancing_enabled",
    "minimum_replication_factor_fail_threshold",
    "network_authorizer",
    "oidc_issuers",
    "row_ttl_enabled",
    "self_healing_delay_in_s",
    "target_tablet_size_in_bytes",
    "write_consistency_levels_disallowed",
];

/// A finding names so many keyspaces or injection points.
const NAMES_MAX: usize = 10;

/// The node that gathers the reports waits for twice as long.
const KEYS_WAIT: Duration = Duration::from_secs(1);

pub(super) async fn report(node: &MonitorContext) -> NodeChecklist {
    let keys = &node.encryption.keys;
    let (default_password, are_keys_checked) =
        tokio::join!(has_default_password(node), keys.check_within(KEYS_WAIT));
    let (config, state) = (node.config.load(), node.published.load());
    let policy = node.clients.policy.load();
    let (logins, access) = (&policy.authentication, &state.access);
    let backups = BackupState::from_tables(&state.system_cache).ok().flatten();
    let has_backups = backups.is_some_and(|one| !one.is_paused && one.suspension.is_none());
    let mut members = state.topology.nodes.iter();
    let has_peers =
        members.any(|(host, one)| *host != state.local.host_id && one.accepts_tablets());
    let may_found = config.is_own_only_seed() && !config.options.waits_for_cluster();
    let of_state = [
        (checks::DEFAULT_PASSWORD, default_password == Ok(true)),
        (checks::ROLES_IGNORED, !logins.is_on() && access.has_roles()),
        (
            checks::PERMISSIONS_IGNORED,
            logins.is_on() && !logins.needs_permissions && access.has_grants(),
        ),
        (
            checks::LOCAL_SUPERUSER,
            logins.is_on() && !access.has_local_superuser(logins.certificates.is_some()),
        ),
        (checks::ONLY_SEED, has_peers && may_found),
        (
            checks::CLUSTER_ID,
            has_peers && config.options.cluster_id().is_none(),
        ),
        (
            checks::ANSWERS_ALONE,
            has_peers && !config.options.require_lease_to_answer_alone,
        ),
        (checks::MEMORY_ENGINE, !node.storage.is_persistent()),
        (checks::BACKUP_SCHEDULE, !has_backups),
        (checks::UPGRADE_HELD, upgrade::is_held(node)),
    ];
    let mut failed = failed_checks(&config);
    failed.extend(
        of_state
            .into_iter()
            .filter_map(|(check, fails)| fails.then_some(check)),
    );
    let mut findings = Vec::from_iter(failed.iter().map(finding));
    if !failed.contains(&checks::ERROR_INJECTION) {
        let points = node.env.injections.list().into_iter();
        let enabled = points.filter_map(|point| point.enabled_as).collect();
        findings.extend(naming(&checks::ERROR_INJECTION, enabled));
    }
    findings.extend(naming(&checks::REPLICATION, under_replicated(&state)));
    findings.extend(
        logins
            .network
            .unenforced(access)
            .into_iter()
            .map(|sentence| {
                let general = finding(&NETWORK_RESTRICTIONS_IGNORED);
                let (problem, remedy) = sentence
                    .split_once("; ")
                    .unwrap_or((sentence, &general.remedy));
                Finding {
                    problem: problem.to_owned(),
                    remedy: remedy.to_owned(),
                    ..general
                }
            }),
    );
    findings.extend(keys.problems().into_iter().map(|problem| Finding {
        problem,
        ..finding(&checks::MASTER_KEY)
    }));
    findings.extend(config.warnings.iter().map(|warning| Finding {
        problem: warning.clone(),
        ..finding(&checks::CONFIGURATION)
    }));
    NodeChecklist {
        checks: checks::ALL.iter().map(|one| one.name.to_owned()).collect(),
        findings,
        settings: settings(&config, node.program.long_version),
        error: default_password
            .err()
            .map(|error| format!("failed to check for the default password: {error}"))
            .or_else(|| (!are_keys_checked).then(|| format!("the node {}", KeyCheck::UNCHECKED))),
    }
}

/// Warns once, as soon as a role has a restriction that this node does not enforce.
pub(super) async fn warn_of_ignored_restrictions(node: &MonitorContext) {
    let network = node.clients.policy.load().authentication.network;
    let mut states = node.published.subscribe();
    while network.unenforced(&states.load().access).is_empty() {
        states.changed().await;
    }
    tracing::warn!(target: LOGGER, "{NETWORK_RESTRICTIONS_IGNORED}");
}

async fn has_default_password(node: &MonitorContext) -> Result<bool, OffloadError> {
    if !node.clients.policy.load().authentication.accepts_passwords {
        return Ok(false);
    }
    let access = node.published.load().access.clone();
    let checking = move || access.has_default_password();
    node.clients.passwords.run(checking).await
}

fn finding(check: &Check) -> Finding {
    Finding {
        severity: if check.is_critical {
            Severity::Critical
        } else {
            Severity::Warning
        },
        check: check.name.to_owned(),
        problem: check.problem.to_owned(),
        remedy: check.remedy.to_owned(),
    }
}

/// Returns a finding that lists the names, unless there are none.
fn naming(check: &Check, mut names: Vec<String>) -> Option<Finding> {
    names.cold_sort();
    if let more @ 1.. = names.len().saturating_sub(NAMES_MAX) {
        names.truncate(NAMES_MAX);
        names.push(format!("and {more} more"));
    }
    (!names.is_empty()).then(|| Finding {
        problem: format!("{}: {}", check.problem, names.join(", ")),
        ..finding(check)
    })
}

/// Returns the keyspaces of users with fewer than three replicas. A factor counts only as far as there are nodes.
fn under_replicated(state: &ClusterState) -> Vec<String> {
    let mut nodes = BTreeMap::<&str, usize>::new();
    for node in state
        .topology
        .nodes
        .values()
        .filter(|node| node.accepts_tablets())
    {
        *nodes.entry(&node.data_center).or_default() += 1;
    }
    let all: usize = nodes.values().sum();
    let replicas = |replication: &Replication| match replication {
        Replication::Local => 1,
        Replication::Everywhere => all,
        Replication::Simple { rf } => all.min(*rf as usize),
        Replication::NetworkTopology { per_dc } => per_dc
            .iter()
            .filter_map(|(name, factor)| Some((*factor as usize).min(*nodes.get(&**name)?)))
            .sum(),
    };
    let keyspaces = state.schema.keyspaces();
    keyspaces
        .filter(|one| one.kind == KeyspaceKind::User && replicas(&one.replication) < 3)
        .map(|one| String::from(&*one.name))
        .collect()
}

fn settings(config: &Config, version: &str) -> BTreeMap<String, String> {
    let options = &config.options;
    let is_encrypted =
        options.encryption_key_file.is_some() || options.encryption_key_command.is_some();
    let clients = &options.client_encryption_options;
    // The paths of keys and certificates may differ, so only their effect is compared.
    let derived = [
        ("the version", version.to_owned()),
        ("encryption at rest", is_encrypted.to_string()),
        ("TLS for clients", clients.tls.is_some().to_string()),
        (
            "require_client_auth",
            clients.require_client_auth.to_string(),
        ),
    ];
    let shared = SHARED_OPTIONS.iter().map(|name| {
        let value = config.value(name);
        (
            *name,
            value.unwrap_or_else(|| unreachable!("{name} is an option")),
        )
    });
    let all = shared.chain(derived);
    all.map(|(name, value)| (name.to_owned(), value))
        .cold_collect()
}
