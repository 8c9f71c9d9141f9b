//! The table of options: every name, type, default, range and meaning, once.
//!
//! Everything else is made from it: the typed [`Options`], the flags and their help, the environment variables,
//! what the file may hold, `system.config` and `docs/reference/options.md`.

use std::ops::RangeInclusive;
use std::path::PathBuf;

use crate::encryption::{ClientEncryption, ServerEncryption};
use crate::host::{Host, Seeds};
use crate::injections::StartupInjections;
use crate::policy::{
    AuditLogging, AuditSinks, Categories, Levels, Limit, Names, Secret, Strategies,
};
use crate::value::{
    Authenticator, Authorizer, Bytes, CommitlogSync, DataDirectory, InternodeCompression, LogLevel,
    OptionValue, Partitioner, Restriction, RoleManager, Snitch,
};
use crate::yaml::Node;

/// Whether a running node takes a new value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Live {
    /// At once.
    Yes,
    /// Only at the next start.
    AtStart,
}

/// A value as given, before it has a type.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Given<'a> {
    Text(&'a str),
    Node(&'a Node),
}

/// One row of the table.
#[derive(Debug)]
pub struct OptionSpec {
    /// The name, as in the file: `native_transport_port`.
    pub name: &'static str,
    /// The heading that it stands under.
    pub section: &'static str,
    /// What it means, ending with a full stop.
    pub doc: &'static str,
    /// What to write: `NUMBER`, `true|false`.
    pub kind: &'static str,
    /// Whether a running node takes a new value.
    pub live: Live,
    /// Numbers that are allowed.
    pub range: Option<RangeInclusive<u64>>,
    pub(crate) set: fn(&mut Options, Given<'_>) -> Result<(), String>,
    pub(crate) get: fn(&Options) -> String,
}

impl OptionSpec {
    /// The flag, without dashes in front: `native-transport-port`.
    #[must_use]
    pub fn flag(&self) -> String {
        self.name.replace('_', "-")
    }

    /// The environment variable: `MESSINA_NATIVE_TRANSPORT_PORT`.
    #[must_use]
    pub fn variable(&self) -> String {
        format!("{}{}", crate::PREFIX, self.name.to_ascii_uppercase())
    }

    /// The default as text; empty if it follows from other options.
    #[must_use]
    pub fn default_text(&self) -> String {
        (self.get)(&Options::default())
    }
}

/// Converts, and checks the range.
fn converted<T: OptionValue>(
    given: Given<'_>,
    range: Option<&RangeInclusive<u64>>,
) -> Result<T, String> {
    let allowed = range.map(|range| {
        let [least, most] = [range.start(), range.end()].map(|number| T::show_number(*number));
        format!("from {least} to {most}")
    });
    let value = match given {
        Given::Text(text) => T::from_text(text),
        Given::Node(node) => T::from_node(node),
    };
    let value = value.map_err(|why| match &allowed {
        Some(allowed) => format!("{why}, {allowed}"),
        None => why,
    })?;
    match (range, value.as_number(), allowed) {
        (Some(range), Some(number), Some(allowed)) if !range.contains(&number) => {
            Err(format!("it must be {allowed}"))
        }
        _ => Ok(value),
    }
}

macro_rules! options {
    ($( $section:literal { $(
        $(#[doc = $doc:literal])+
        $name:ident: $type:ty = $default:expr, $live:ident $(, in $range:expr)?;
    )+ } )+) => {
        /// All options with their values. The fields are those of the table; see `docs/reference/options.md`.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct Options { $($(
            $(#[doc = $doc])+
            pub $name: $type,
        )+)+ }

        impl Default for Options {
            fn default() -> Self {
                Self { $($( $name: $default, )+)+ }
            }
        }

        /// The table, in the order of the help.
        pub static TABLE: &[OptionSpec] = &[ $($(
            OptionSpec {
                name: stringify!($name),
                section: $section,
                doc: concat!($($doc, "\n"),+),
                kind: <$type as OptionValue>::KIND,
                live: Live::$live,
                range: options!(@range $($range)?),
                set: |options, given| {
                    let range: Option<RangeInclusive<u64>> = options!(@range $($range)?);
                    options.$name = converted::<$type>(given, range.as_ref())?;
                    Ok(())
                },
                get: |options| options.$name.to_text(),
            },
        )+)+ ];
    };
    (@range) => { None };
    (@range $range:expr) => { Some($range) };
}

/// An hour, for timeouts.
const LONGEST_MS: u64 = 3_600_000;

options! {
    "Node" {
        /// The cluster's name, the same on all its nodes.
        /// It cannot change once there is data.
        cluster_name: String = "Messina".to_owned(), AtStart;
        /// Directory of everything that the node keeps.
        workdir: PathBuf = PathBuf::from("./messina-data"), AtStart;
        /// Directory of the engine's files; by default `data` in `workdir`.
        /// One directory is supported.
        data_file_directories: Option<DataDirectory> = None, AtStart;
        /// Directory of the commit log; by default `commitlog` in `workdir`.
        commitlog_directory: Option<PathBuf> = None, AtStart;
        /// Shards, each with a thread of its own; by default as many as there are processors, within the CPU quota of its cgroup.
        /// Another number at the next start is fine.
        smp: Option<u32> = None, AtStart, in 1..=256;
        /// Memory for memtables, caches and requests of all shards.
        /// By default a quarter of what this process may use (the machine's memory, or the least limit of its cgroup and those above), at least 64MB.
        memory: Option<Bytes> = None, AtStart, in (64 << 20)..=(1 << 50);
        /// The storage engine: `lsm`, `fjall`, `memory`, which keeps nothing, or one that was added to the program.
        /// It cannot change once there is data.
        /// The page on storage engines, `backends.md`, says what each can do.
        backend: String = "lsm".to_owned(), AtStart;
        /// The data center of this node.
        /// It cannot change once there is data.
        dc: String = "datacenter1".to_owned(), AtStart;
        /// The rack of this node.
        /// It cannot change once there is data.
        rack: String = "rack1".to_owned(), AtStart;
        /// How the place of this node is known.
        /// With `SimpleSnitch` it is in the options `dc` and `rack`.
        /// With `GossipingPropertyFileSnitch` it is in `cassandra-rackdc.properties`, in the lines `dc=` and `rack=`.
        /// That file lies beside the options file, or in the folder that the variable `CASSANDRA_CONF` names.
        endpoint_snitch: Snitch = Snitch::Simple, AtStart;
        /// How keys become tokens.
        partitioner: Partitioner = Partitioner::Murmur3, AtStart;
        /// Accepted for the files of other systems; data is spread by tablets, whatever it says.
        num_tokens: u32 = 256, AtStart, in 1..=1536;
        /// Nodes to ask for the cluster at the first start, with or without a port.
        /// The file also takes the nested `seed_provider`.
        seeds: Seeds = Seeds::default(), AtStart;
        /// How much is logged.
        log_level: LogLevel = LogLevel::Info, Yes;
        /// Whether `UPDATE system.config SET value = '...' WHERE name = '...'` changes a live option of this node.
        /// Superusers may do so; without logins, whoever can connect.
        enable_cql_config_updates: bool = true, Yes;
    }
    "Addresses and ports" {
        /// Address for other nodes.
        /// Here and below, the name of a host will do for an address; it is looked up when the node starts.
        listen_address: Host = Host::LOCAL, AtStart;
        /// Address that other nodes are told; by default `listen_address`.
        broadcast_address: Option<Host> = None, AtStart;
        /// Address for drivers.
        rpc_address: Host = Host::LOCAL, AtStart;
        /// Address that drivers are told; by default `rpc_address`.
        /// Needed when `rpc_address` is 0.0.0.0 or ::.
        broadcast_rpc_address: Option<Host> = None, AtStart;
        /// Port for other nodes, the same in the whole cluster.
        storage_port: u16 = 7000, AtStart, in 1..=65535;
        /// TLS between nodes: `internode_encryption` (`none` or `all`), the files `certificate`, `keyfile` and `truststore` in PEM, `optional` and `require_endpoint_verification`.
        /// The page on clusters, `cluster.md`, has an example.
        server_encryption_options: ServerEncryption = ServerEncryption::default(), AtStart;
        /// To which nodes messages are compressed with LZ4; `dc` is those of other data centers.
        internode_compression: InternodeCompression = InternodeCompression::None, AtStart;
        /// Port for drivers.
        native_transport_port: u16 = 9042, AtStart, in 1..=65535;
        /// Port where a driver chooses the shard that serves its connection, by its own port modulo the shards; 0 for none.
        native_shard_aware_transport_port: u16 = 19042, AtStart;
        /// Whether drivers are told of shards and tablets, so that they can send each request to a shard that has its row.
        enable_shard_aware_drivers: bool = true, AtStart;
        /// The largest frame of the native protocol that is accepted.
        /// Those above 64 KB share a tenth of `memory`.
        native_transport_max_frame_size: Bytes = Bytes(16 << 20), AtStart, in (1 << 16)..=(256 << 20);
        /// Address of the REST interface; by default `listen_address`.
        /// Without an `authenticator`, whoever reaches it can administrate the node. It has no TLS, so it should be a loopback address or behind a firewall.
        api_address: Option<Host> = None, AtStart;
        /// Port of the REST interface; 0 means none.
        api_port: u16 = 10000, AtStart;
        /// Address of the metrics, `/health` and `/ready`; by default `listen_address`.
        prometheus_address: Option<Host> = None, AtStart;
        /// Port of the metrics, `/health` and `/ready`; 0 means none.
        prometheus_port: u16 = 9180, AtStart;
    }
    "Durability" {
        /// When a write is acknowledged: when it is durable (`batch`), or at once (`periodic`).
        /// With `periodic`, up to a period of acknowledged writes is lost when the machine fails.
        commitlog_sync: CommitlogSync = CommitlogSync::Batch, AtStart;
        /// With `periodic`, how often the commit log is synced.
        commitlog_sync_period_in_ms: u64 = 10_000, AtStart, in 1..=LONGEST_MS;
        /// Size of a segment of the commit log; the largest mutation is half of it.
        commitlog_segment_size_in_mb: u32 = 32, AtStart, in 1..=1024;
        /// Commit logs, separated by commas, that are replayed although acknowledged writes are missing in them.
        /// The error of a start that was refused names them; their files stay, under names that end in `.damaged`.
        start_without_commitlog: Option<String> = None, AtStart;
        /// Starts a node that was refused as an older copy of a member, or as a second cluster at a member's address.
        /// The refusal names the code to give here, which overrides no other refusal.
        force_start: Option<String> = None, AtStart;
    }
    "Time" {
        /// When the wall clock jumps by more than 10 seconds, how long it must keep to its new time until the node follows it.
        /// Meanwhile rows expire, tombstones are purged and writes are stamped at the old pace.
        clock_jump_patience_in_ms: u64 = 600_000, Yes, in 0..=(24 * LONGEST_MS);
    }
    "Requests" {
        /// How long the coordinator waits for a read of partitions.
        read_request_timeout_in_ms: u64 = 5_000, Yes, in 1..=LONGEST_MS;
        /// How long the coordinator waits for a read of a range.
        range_request_timeout_in_ms: u64 = 10_000, Yes, in 1..=LONGEST_MS;
        /// How long the coordinator waits for a write.
        write_request_timeout_in_ms: u64 = 2_000, Yes, in 1..=LONGEST_MS;
        /// How long the coordinator waits for a write of counters. No effect yet.
        counter_write_request_timeout_in_ms: u64 = 5_000, AtStart, in 1..=LONGEST_MS;
        /// How long the coordinator tries a conditional write against others. No effect yet.
        cas_contention_timeout_in_ms: u64 = 1_000, AtStart, in 1..=LONGEST_MS;
        /// How long the coordinator waits for a truncation.
        truncate_request_timeout_in_ms: u64 = 60_000, Yes, in 1..=LONGEST_MS;
        /// How long the coordinator waits for anything else. No effect yet.
        request_timeout_in_ms: u64 = 10_000, AtStart, in 1..=LONGEST_MS;
        /// How long a schema change waits for the agreed log.
        group0_raft_op_timeout_in_ms: u64 = 60_000, Yes, in 1..=LONGEST_MS;
        /// A larger batch over several partitions gets a warning.
        batch_size_warn_threshold_in_kb: u32 = 5, Yes, in 1..=1_048_576;
        /// A larger batch over several partitions is refused.
        batch_size_fail_threshold_in_kb: u32 = 1_024, Yes, in 1..=1_048_576;
        /// An unlogged batch over more partitions gets a warning.
        unlogged_batch_across_partitions_warn_threshold: u16 = 10, Yes, in 1..=65_535;
        /// The most partitions that a statement may name by IN; combinations of several count.
        max_partition_key_restrictions_per_query: u16 = 20_000, Yes, in 1..=65_535;
        /// The most rows of a partition that a statement may name by IN; combinations of several count.
        max_clustering_key_restrictions_per_query: u16 = 20_000, Yes, in 1..=65_535;
        /// A page of results ends when it has grown to this size, even before it has all the rows asked for.
        query_page_size_in_bytes: u64 = 1 << 20, Yes, in 1_024..=(256 << 20);
        /// A page of a read that passes more tombstones gets a warning.
        tombstone_warn_threshold: u32 = 1_000, Yes, in 1..=4_294_967_295;
        /// A page of a read that passes more tombstones fails.
        tombstone_failure_threshold: u32 = 100_000, Yes, in 1..=4_294_967_295;
    }
    "Security" {
        /// Who may connect; the page on security, `security.md`, has examples.
        authenticator: Authenticator = Authenticator::AllowAll, AtStart;
        /// Who may do what.
        authorizer: Authorizer = Authorizer::AllowAll, AtStart;
        /// Where roles are kept.
        role_manager: RoleManager = RoleManager::Cassandra, AtStart;
        /// The superuser that is made while there are no roles; by default `cassandra`, with the password `cassandra`.
        auth_superuser_name: Option<String> = None, AtStart;
        /// The hash of its password, as `openssl passwd -6` prints it.
        auth_superuser_salted_password: Option<Secret> = None, AtStart;
        /// Whether this start makes that role a superuser with that password although there are roles: for a password that is lost.
        auth_superuser_reset: bool = false, AtStart;
        /// TLS for drivers: `enabled`, `optional`, `require_client_auth`, and the files `certificate`, `keyfile` and `truststore` in PEM.
        /// The files are read again when they change.
        client_encryption_options: ClientEncryption = ClientEncryption::default(), AtStart;
        /// Where the audit trail goes: `none`, `log`, `table`, or both; `syslog` means `log`.
        audit: AuditSinks = AuditSinks::default(), Yes;
        /// What is audited, of `AUTH`, `DCL`, `DDL`, `DML`, `QUERY`, `ADMIN`, `PREPARE`, `OTHER` and `ERROR`.
        audit_categories: Categories = Categories(["AUTH", "DCL", "DDL", "ADMIN"].map(String::from).into()), Yes;
        /// Keyspaces whose statements are audited; all, if neither this nor `audit_tables` names any.
        audit_keyspaces: Names = Names::default(), Yes;
        /// Tables whose statements are audited, as `keyspace.table`.
        audit_tables: Names = Names::default(), Yes;
        /// How long `system.audit_log` keeps a row.
        audit_table_ttl_in_days: u32 = 90, Yes, in 1..=7_300;
        /// The audit as Cassandra's file has it, into the log: `enabled`, and `included_` or `excluded_` before `categories`, `keyspaces` and `users`.
        audit_logging_options: AuditLogging = AuditLogging::default(), Yes;
    }
    "Overload" {
        /// Connections of drivers; more are refused. Here and for guardrails, -1 is no limit.
        native_transport_max_concurrent_connections: Limit = Limit(None), Yes;
        /// The same from one address.
        native_transport_max_concurrent_connections_per_ip: Limit = Limit(None), Yes;
        /// Requests that a shard has begun and not answered; more are answered with OVERLOADED.
        max_concurrent_requests_per_shard: Limit = Limit(None), Yes;
    }
    "Guardrails" {
        /// A keyspace with fewer replicas in a data center gets a warning; none at all is fine.
        minimum_replication_factor_warn_threshold: Limit = Limit(None), Yes;
        /// One with fewer is refused.
        minimum_replication_factor_fail_threshold: Limit = Limit(None), Yes;
        /// A keyspace with more replicas in a data center gets a warning.
        maximum_replication_factor_warn_threshold: Limit = Limit(None), Yes;
        /// One with more is refused.
        maximum_replication_factor_fail_threshold: Limit = Limit(None), Yes;
        /// Strategies of replication that get a warning.
        replication_strategy_warn_list: Strategies = Strategies::default(), Yes;
        /// Those that are refused.
        replication_strategy_fail_list: Strategies = Strategies::default(), Yes;
        /// Whether `SimpleStrategy` is refused.
        restrict_replication_simplestrategy: Restriction = Restriction::No, Yes;
        /// Consistency levels at which a write gets a warning.
        write_consistency_levels_warned: Levels = Levels::default(), Yes;
        /// Those at which it is refused.
        write_consistency_levels_disallowed: Levels = Levels::default(), Yes;
        /// How many windows of `TimeWindowCompactionStrategy` the default TTL of a table may span.
        twcs_max_window_count: Limit = Limit(None), Yes;
        /// Whether such a table without a default TTL is refused.
        restrict_twcs_without_default_ttl: Restriction = Restriction::No, Yes;
        /// Whether a table may be made `WITH COMPACT STORAGE`.
        enable_create_table_with_compact_storage: bool = true, Yes;
        /// What one write may bring to a partition of a table with `large_data_guardrails_enabled`; more than half of it gets a warning.
        large_partition_fail_threshold_mb: Limit = Limit(Some(2_000)), Yes;
        /// The same to a row.
        large_row_fail_threshold_mb: Limit = Limit(Some(20)), Yes;
        /// The same to a cell.
        large_cell_fail_threshold_mb: Limit = Limit(Some(2)), Yes;
        /// The same in rows of a partition.
        rows_count_fail_threshold: Limit = Limit(Some(200_000)), Yes;
        /// The same in elements of a collection.
        large_collection_elements_fail_threshold: Limit = Limit(Some(20_000)), Yes;
    }
    "Hints" {
        /// Whether writes that another node misses are kept for it.
        hinted_handoff_enabled: bool = true, Yes;
        /// How long a hint is kept, and for how long a node that is down gets new ones.
        max_hint_window_in_ms: u64 = 10_800_000, Yes, in 0..=2_592_000_000;
        /// How much of its hints a shard sends to one node in a second; 0 for as much as that node takes.
        hinted_handoff_throttle_in_kb: u32 = 10_240, Yes, in 0..=1_048_576;
        /// After so many looks for logged batches that were left, one a minute, the batch log is cleaned up.
        batchlog_replay_cleanup_after_replays: u32 = 1, Yes, in 1..=1_000_000;
    }
    "Data placement" {
        /// Bits of the token, from the left, that do not decide about the shard.
        /// Drivers are told; it cannot change once there is data.
        murmur3_partitioner_ignore_msb_bits: u8 = 12, AtStart, in 0..=63;
    }
    "Tests and exercises" {
        /// Injection points that are enabled from the first moment of the start, as a list.
        /// Each is a name, which then fails at every passing, or a mapping with `name`, `one_shot`, `skip`, `action`, `delay_ms` and any parameters.
        /// The page on operations, `operations.md`, says what they do.
        error_injections_at_startup: StartupInjections = StartupInjections::default(), AtStart;
    }
}

impl Options {
    pub(crate) fn data_directory(&self) -> PathBuf {
        match &self.data_file_directories {
            Some(DataDirectory(path)) => path.clone(),
            None => self.workdir.join("data"),
        }
    }

    pub(crate) fn commitlog_directory(&self) -> PathBuf {
        let given = self.commitlog_directory.clone();
        given.unwrap_or_else(|| self.workdir.join("commitlog"))
    }
}

/// The row of an option.
#[must_use]
pub fn spec(name: &str) -> Option<&'static OptionSpec> {
    TABLE.iter().find(|spec| spec.name == name)
}
