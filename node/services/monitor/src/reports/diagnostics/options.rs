//! The options of a node without those that are free text.

use node_config::{Config, ConfigRow};
use serde_json::{Value, json};

use crate::redaction::REDACTED;

/// Kinds of values that cannot hold a secret. So is every choice among words.
const KINDS: [&str; 7] = [
    "NUMBER",
    "SIZE",
    "FRACTION",
    "DURATION",
    "HOST",
    "HOST,HOST",
    "PATH",
];

/// Options of other kinds that hold only names. The encryption options are printed from paths and flags, without passwords.
const NAMES: [&str; 22] = [
    "api_encryption_options",
    "api_host_names",
    "audit",
    "audit_categories",
    "audit_keyspaces",
    "audit_tables",
    "backend",
    "client_encryption_options",
    "cluster_id",
    "cluster_name",
    "dc",
    "partitioner",
    "prometheus_encryption_options",
    "rack",
    "replace_address_first_boot",
    "replace_node_first_boot",
    "replication_strategy_fail_list",
    "replication_strategy_warn_list",
    "role_manager",
    "server_encryption_options",
    "write_consistency_levels_disallowed",
    "write_consistency_levels_warned",
];

pub(super) fn redacted(config: &Config) -> Value {
    let entry = |row: ConfigRow| {
        let is_shown = row.value.is_empty()
            || row.kind.contains('|')
            || KINDS.contains(&row.kind)
            || NAMES.contains(&row.name);
        let value = if is_shown { &row.value } else { REDACTED };
        (row.name, json!({ "value": value, "source": row.source }))
    };
    config.rows().into_iter().map(entry).collect()
}
