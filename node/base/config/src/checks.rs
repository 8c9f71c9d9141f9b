//! The checks of the production checklist, with the words that the log and `nodetool checklist` share.

use std::fmt;

/// One way in which a node can be unsafe for production.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Check {
    /// Scripts pass this name to `--ignore`, so it never changes.
    pub name: &'static str,
    /// Whether the problem lets strangers in, discloses credentials or loses acknowledged writes.
    pub is_critical: bool,
    /// The setting, and its consequence.
    pub problem: &'static str,
    /// What the operator must do.
    pub remedy: &'static str,
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.problem, self.remedy)
    }
}

const CRITICAL: bool = true;
const WARNING: bool = false;

macro_rules! checks {
    ($($constant:ident = $name:literal, $is_critical:ident, $problem:literal, $remedy:literal;)+) => {
        $(
            #[doc = concat!("The check `", $name, "`.")]
            pub const $constant: Check = Check {
                name: $name,
                is_critical: $is_critical,
                problem: $problem,
                remedy: $remedy,
            };
        )+

        /// Every check that a node makes.
        pub const ALL: &[Check] = &[$($constant),+];
    };
}

checks! {
    CQL_AUTHENTICATION = "cql-authentication", CRITICAL,
        "anyone who can reach the CQL port can read and write all data",
        "set authenticator to PasswordAuthenticator, and authorizer to CassandraAuthorizer";
    CQL_AUTHORIZATION = "cql-authorization", WARNING,
        "every client that is let in can read and write all data, and sees masked values",
        "set an authenticator, grant each role its permissions, and set authorizer to CassandraAuthorizer";
    CQL_TLS = "cql-tls", CRITICAL,
        "the CQL port accepts connections without TLS, so data, passwords and tokens can be read on the network",
        "enable client_encryption_options without `optional`";
    INTERNODE_TLS = "internode-tls", CRITICAL,
        "the internode port accepts connections without TLS, so anyone who can reach it can join the cluster, and read and write all data without a login",
        "set internode_encryption to all in server_encryption_options, without `optional`; docs/operations/security.md has the steps for a running cluster";
    INTERNODE_VERIFICATION = "internode-verification", WARNING,
        "any certificate that the internode truststore covers is accepted as that of a node, from any address",
        "set require_endpoint_verification in server_encryption_options, or make sure that its CA signs only the nodes of this cluster";
    SHARED_TRUSTSTORE = "shared-truststore", CRITICAL,
        "clients and nodes have the same truststore, so the certificate of a client also opens the internode port",
        "give server_encryption_options a CA that signs only the nodes of this cluster";
    REST_AUTHENTICATION = "rest-authentication", CRITICAL,
        "anyone who can reach the REST API can administer this node",
        "set api_address to 127.0.0.1, set an authenticator, or set require_client_auth in api_encryption_options";
    REST_TLS = "rest-tls", CRITICAL,
        "the REST API accepts connections without TLS, so passwords and tokens sent to it can be read on the network",
        "enable api_encryption_options without `optional`, or set api_address to 127.0.0.1";
    REST_ANONYMOUS = "rest-anonymous", WARNING,
        "anyone who can reach the REST API can read the status, the options and the names of tables and roles, and start compactions and elections",
        "set api_require_login to true, set api_address to 127.0.0.1, or set require_client_auth in api_encryption_options";
    METRICS_ANONYMOUS = "metrics-anonymous", WARNING,
        "anyone who can reach the metrics port can read the names and the load of tables",
        "set prometheus_address to 127.0.0.1, or set require_client_auth in prometheus_encryption_options";
    EXTERNAL_CREDENTIALS = "external-credentials", CRITICAL,
        "directory passwords or OIDC tokens, which may open other systems too, can reach this node without TLS",
        "enable client_encryption_options and api_encryption_options without `optional`";
    LOGIN_DELAY = "login-delay", WARNING,
        "a client can try more than one password a second",
        "remove failed_login_delay_max_in_ms, or set it to at least 1000";
    CONNECTION_LIMIT = "connection-limit", WARNING,
        "one client can use up the CQL connections of the node",
        "set native_transport_max_concurrent_connections_per_ip";
    AUDIT = "audit", WARNING,
        "logins and changes of roles and schemas are not recorded",
        "set audit to table or log";
    DEFAULT_PASSWORD = "default-password", CRITICAL,
        "the role cassandra has its default password",
        "change it: ALTER ROLE cassandra WITH PASSWORD = '...'";
    SUPERUSER_RESET = "superuser-reset", CRITICAL,
        "every start of this node resets the superuser and its password",
        "remove auth_superuser_reset before the next start";
    LOCAL_SUPERUSER = "local-superuser", WARNING,
        "no local role can log in as a superuser, so an outage of the identity provider locks out the administrators",
        "create one: CREATE ROLE ... WITH SUPERUSER = true AND LOGIN = true AND PASSWORD = '...'";
    ROLES_IGNORED = "roles-ignored", CRITICAL,
        "the cluster has roles, but this node accepts all clients because its authenticator is AllowAllAuthenticator",
        "set authenticator, or check whether --options-file is missing";
    PERMISSIONS_IGNORED = "permissions-ignored", CRITICAL,
        "the cluster has permissions, but this node lets every role read and write everything because its authorizer is AllowAllAuthorizer",
        "set authorizer to CassandraAuthorizer";
    NETWORK_RESTRICTIONS_IGNORED = "network-restrictions-ignored", CRITICAL,
        "roles are restricted to data centers or CIDR groups, but this node does not enforce that",
        "`messina nodetool checklist` names the cause";
    ERROR_INJECTION = "error-injection", CRITICAL,
        "this node injects faults, which is only for tests",
        "remove error_injections_at_startup, and restart the node";
    COMMITLOG_SYNC = "commitlog-sync", CRITICAL,
        "commitlog_sync is periodic, so up to commitlog_sync_period_in_ms of acknowledged writes can be lost on power failure, and about the last 10 ms on kill -9",
        "set it to batch";
    MEMORY_ENGINE = "memory-engine", CRITICAL,
        "the storage engine persists nothing",
        "replace the node with one whose backend is sstable";
    STARTUP_OVERRIDE = "startup-override", WARNING,
        "an option that overrides a startup check is still set",
        "remove start_without_commitlog and force_start";
    RELATIVE_DIRECTORY = "relative-directory", WARNING,
        "the data or the commit log has a relative path, so a start from another directory does not find it",
        "give workdir, data_file_directories and commitlog_directory as absolute paths";
    AUTO_SNAPSHOT = "auto-snapshot", WARNING,
        "a mistaken DROP or TRUNCATE cannot be undone",
        "set auto_snapshot to true";
    AUTO_REPAIR = "auto-repair", WARNING,
        "replicas that have missed writes stay behind until somebody repairs them",
        "set auto_repair_enabled to true";
    HINTED_HANDOFF = "hinted-handoff", WARNING,
        "a replica that was down gets the writes that it missed only from a repair",
        "set hinted_handoff_enabled to true, and max_hint_window_in_ms above 0";
    ONLY_SEED = "only-seed", CRITICAL,
        "this node is its own only seed, so it creates a second cluster if it starts with an empty directory",
        "list two or three nodes in seeds";
    CLUSTER_ID = "cluster-id", WARNING,
        "a node that starts with an empty directory could create a second cluster, or join another one of the same name",
        "set cluster_id on all nodes to the ID that `messina nodetool clusterid` prints";
    ANSWERS_ALONE = "answers-alone", WARNING,
        "a node that is cut off goes on answering at ONE, even after it has lost its replicas or from a dropped index",
        "set require_lease_to_answer_alone to true";
    REPLICATION = "replication", WARNING,
        "keyspaces have fewer than three replicas, so the loss of one node costs their quorum or their data",
        "run at least three nodes, and raise the replication factor with ALTER KEYSPACE";
    BACKUP_SCHEDULE = "backup-schedule", WARNING,
        "the cluster has no backup schedule that is running",
        "set one with `messina backup set`, or resume it with `messina backup schedule resume`";
    MASTER_KEY = "master-key", CRITICAL,
        "the next start of the node would lack a master key",
        "see docs/operations/encryption.md#a-lost-master-key";
    UPGRADE_HELD = "upgrade-held", WARNING,
        "hold_upgrade keeps the upgrade from being finalized, so the features of the new release are not enabled",
        "run `messina nodetool upgrade finalize` when you no longer need to go back to the previous release";
    CONFIGURATION = "configuration", WARNING,
        "the node has warned of its configuration",
        "correct the option that the warning names, and restart the node";
}
