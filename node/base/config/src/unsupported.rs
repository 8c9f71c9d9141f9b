//! Cassandra and ScyllaDB options that we know and do not support yet.
//!
//! Ignoring most of them costs speed or comfort and they share one warning.
//! Ignoring some of them would break a promise, of secrecy above all; those are refused unless they ask for nothing.

use cql_suggest::did_you_mean;

use crate::value::OptionValue as _;
use crate::yaml::Node;

/// The treatment of an option that is not in the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// It asks for nothing, or for what the node does anyway.
    Satisfied,
    /// Known and harmless: a warning.
    Ignored,
    /// It asks for what we cannot promise.
    Rejected {
        /// What to write instead, for the message.
        hint: String,
    },
    /// Nobody knows it.
    Unknown {
        /// Names that look like it.
        similar: Option<String>,
    },
}

/// Ignored with a warning: the names of Cassandra's options up to 5.0 and of compatible systems, one a line.
const IGNORED: &str = include_str!("known_options.txt");

fn ignored() -> impl Iterator<Item = &'static str> {
    IGNORED.lines()
}

/// Refused unless the value asks for nothing, with what to do.
const REJECTED: &[(&str, &str)] = &[
    (
        "transparent_data_encryption_options",
        "set encryption_key_file or encryption_key_command instead, which encrypt all data",
    ),
    (
        "system_key_directory",
        "set encryption_key_file or encryption_key_command instead, which encrypt all data",
    ),
    (
        "user_info_encryption",
        "set encryption_key_file or encryption_key_command instead, which encrypt all data",
    ),
    (
        "system_info_encryption",
        "set encryption_key_file or encryption_key_command instead, which encrypt all data",
    ),
    (
        "native_transport_port_ssl",
        "a separate TLS port is not supported; remove this option, and set `optional: true` in \
         client_encryption_options to accept both TLS and plaintext clients",
    ),
    (
        "native_shard_aware_transport_port_ssl",
        "a separate TLS port is not supported; remove this option, and set `optional: true` in \
         client_encryption_options to accept both TLS and plaintext clients",
    ),
    (
        "auth_certificate_role_queries",
        "CertificateAuthenticator always uses the common name as the role; remove this option",
    ),
    (
        "internode_authenticator",
        "nodes authenticate with the certificates of server_encryption_options; use AllowAllInternodeAuthenticator",
    ),
    (
        "maintenance_mode",
        "maintenance mode is not supported yet; remove this option",
    ),
    (
        "start_native_transport",
        "the native transport cannot be disabled; remove this option, and set rpc_address: 127.0.0.1 to block remote clients",
    ),
    ("seed_provider_parameters", "use --seeds instead"),
];

/// Switches of features that are always on here, so that `false` is what asks for something.
const ALWAYS_ON: &[&str] = &[
    "allow_filtering_enabled",
    "alter_table_enabled",
    "drop_keyspace_enabled",
    "drop_truncate_table_enabled",
    "enable_cache",
    "enable_user_defined_functions",
    "group_by_enabled",
    "intersect_filtering_query_enabled",
    "native_transport_allow_older_protocols",
    "read_before_write_list_operations_enabled",
    "secondary_indexes_enabled",
    "simplestrategy_enabled",
    "start_native_transport",
    "uncompressed_tables_enabled",
    "use_statements_enabled",
    "user_defined_functions_enabled",
    "user_timestamps_enabled",
    "vector_type_enabled",
    "zero_ttl_on_twcs_enabled",
];

/// Whether a value asks for nothing: off, none, zero, empty, a class that allows all, or a mapping that says so.
fn is_disabled(value: &Node) -> bool {
    match value {
        Node::Null => true,
        Node::Plain {
            canonical: text, ..
        }
        | Node::Text(text) => {
            let class = text.trim().rsplit('.').next().unwrap_or_default();
            // Zero with any unit, such as `0MiB/s`.
            let unit = text.trim().strip_prefix('0');
            unit.is_some_and(|unit| unit.chars().all(|c| c.is_ascii_alphabetic() || c == '/'))
                || class.starts_with("AllowAll")
                || matches!(
                    class.to_ascii_lowercase().as_str(),
                    "" | "false" | "none" | "no" | "off"
                )
        }
        Node::List(items) => items.is_empty(),
        Node::Map(entries) => {
            entries.is_empty()
                || ["enabled", "class_name"]
                    .into_iter()
                    .filter_map(|key| value.get(key))
                    .any(is_disabled)
        }
    }
}

/// Classifies an option that is not in the table.
pub(crate) fn classify(name: &str, value: &Node) -> Verdict {
    let is_satisfied = if ALWAYS_ON.contains(&name) {
        *value == Node::Null || bool::from_node(value) == Ok(true)
    } else {
        is_disabled(value)
    };
    if names().any(|known| known == name) {
        return match REJECTED.iter().find(|(known, _)| *known == name) {
            _ if is_satisfied => Verdict::Satisfied,
            Some((_, hint)) => Verdict::Rejected {
                hint: (*hint).to_owned(),
            },
            None => Verdict::Ignored,
        };
    }
    let ours = crate::options::TABLE.iter().map(|spec| spec.name);
    let aliases = crate::aliases::ALIASES.iter().map(|alias| alias.name);
    let known = ours.chain(aliases).chain(names());
    Verdict::Unknown {
        similar: did_you_mean(name, known).map(str::to_owned),
    }
}

/// All names that [`classify`] knows, so that they are known as flags too.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    ignored().chain(REJECTED.iter().map(|(name, _)| *name))
}
