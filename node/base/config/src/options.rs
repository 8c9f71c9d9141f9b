//! The table of options: every name, type, default, range and meaning, once.
//!
//! Everything else is made from it: the typed [`Options`], the flags and their help, the environment variables,
//! what the file may hold, `system.config` and `docs/reference/options.md`.

use std::ops::RangeInclusive;
use std::path::PathBuf;

use crate::encryption::{ClientEncryption, ServerEncryption};
use crate::host::{Host, HostNames, Seeds};
use crate::injections::StartupInjections;
use crate::network::CidrAuthorizer;
use crate::oidc::OidcIssuers;
use crate::policy::{
    AuditLogging, AuditSinks, Categories, Levels, Limit, Names, Secret, Strategies,
};
use crate::role_mapping::RoleMapping;
use crate::ttl::{Ttl, TtlPeriod};
use crate::value::{
    Authenticator, Authorizer, Bytes, CommitlogSync, DataDirectory, DefaultIndex, Fraction,
    InternodeCompression, LogFormat, LogLevel, NetworkAuthorizer, OptionValue, Partitioner,
    Restriction, RoleManager, Snitch, exceeds,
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
pub(crate) enum RawValue<'a> {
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
    /// Whether a number above the range counts as its end. People switch a limit off with a huge number.
    pub(crate) is_capped: bool,
    /// The default in words, for an option that is unset by default or depends on the node.
    derived_default: Option<&'static str>,
    pub(crate) set: fn(&mut Options, RawValue<'_>) -> Result<(), String>,
    pub(crate) get: fn(&Options) -> String,
    /// Gives the first options the value of the second. An unset option has no text that sets it.
    pub(crate) copy: fn(&mut Options, &Options),
}

impl OptionSpec {
    /// The end of a capped range, if the value is a number above it, of however many digits.
    pub(crate) fn cap_for(&self, given: RawValue<'_>) -> Option<u64> {
        let end = *self.range.as_ref().filter(|_| self.is_capped)?.end();
        let text = match given {
            RawValue::Text(text) => text.to_owned(),
            RawValue::Node(node) => node.canonical_text()?,
        };
        exceeds(&text, end).then_some(end)
    }

    /// The flag, without dashes in front: `native-transport-port`.
    #[must_use]
    pub fn flag(&self) -> String {
        self.name.replace('_', "-")
    }

    /// The environment variable: `MESSINA_NATIVE_TRANSPORT_PORT`.
    #[must_use]
    pub fn variable(&self) -> String {
        variable(self.name)
    }

    /// The default as text; empty if it follows from other options.
    #[must_use]
    pub fn default_text(&self) -> String {
        (self.get)(&Options::default())
    }

    /// The default for `--help` and the reference page, with values in backticks.
    pub(crate) fn default_doc(&self) -> String {
        match (self.derived_default, self.default_text()) {
            (Some(words), _) => words.to_owned(),
            (None, text) if text.is_empty() => "none".to_owned(),
            (None, text) => format!("`{text}`"),
        }
    }

    /// The names that released versions had for this option. They work wherever its name does.
    pub(crate) fn former_names(&self) -> impl Iterator<Item = &'static str> {
        let renamed = RENAMED.iter().filter(|(_, current)| *current == self.name);
        renamed.map(|(former, _)| *former)
    }

    /// Its name, then its former names.
    pub(crate) fn names(&self) -> impl Iterator<Item = &'static str> {
        std::iter::once(self.name).chain(self.former_names())
    }
}

/// The environment variable for the name of an option.
pub(crate) fn variable(name: &str) -> String {
    format!("{}{}", crate::PREFIX, name.to_ascii_uppercase())
}

/// Converts, and checks the range.
fn converted<T: OptionValue>(
    given: RawValue<'_>,
    range: Option<&RangeInclusive<u64>>,
) -> Result<T, String> {
    let allowed = range.map(|range| {
        let [least, most] = [range.start(), range.end()].map(|number| T::show_number(*number));
        format!("from {least} to {most}")
    });
    let value = match given {
        RawValue::Text(text) => T::from_text(text),
        RawValue::Node(node) => T::from_node(node),
    };
    let value = value.map_err(|why| match &allowed {
        Some(allowed) => format!("{why}, {allowed}"),
        None => why,
    })?;
    match (range, value.as_number(), allowed) {
        (Some(range), Some(number), Some(allowed)) if !range.contains(&number) => {
            Err(format!("must be {allowed}"))
        }
        _ => Ok(value),
    }
}

macro_rules! options {
    ($( $section:literal { $(
        $(#[doc = $doc:literal])+
        $name:ident: $type:ty = $default:expr, $live:ident $(, in $range:expr)? $(, capped $capped:expr)? $(, default $derived:literal)?;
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
                range: options!(@some $($range)? $($capped)?),
                is_capped: options!(@has $($capped)?),
                derived_default: options!(@some $($derived)?),
                set: |options, given| {
                    let range: Option<RangeInclusive<u64>> = options!(@some $($range)? $($capped)?);
                    options.$name = converted::<$type>(given, range.as_ref())?;
                    Ok(())
                },
                get: |options| options.$name.to_text(),
                copy: |options, other| Clone::clone_from(&mut options.$name, &other.$name),
            },
        )+)+ ];
    };
    (@has) => { false };
    (@has $value:expr) => { true };
    (@some) => { None };
    (@some $value:expr) => { Some($value) };
}

/// Renamed options: the name in released versions, and the current one.
const RENAMED: &[(&str, &str)] = &[
    ("clock_jump_patience_in_ms", "clock_jump_grace_period_in_ms"),
    (
        "alternator_ttl_period_in_seconds",
        "row_ttl_period_in_seconds",
    ),
];

/// An hour, for timeouts.
const HOUR_MS: u64 = 3_600_000;
const U32_MAX: u64 = 4_294_967_295;

options! {
    "Node" {
        /// Name of the cluster; it must be the same on all nodes.
        /// Cannot be changed once the node has data.
        cluster_name: String = "Messina".to_owned(), AtStart;
        /// Directory for all of the node's files.
        workdir: PathBuf = PathBuf::from("./messina-data"), AtStart;
        /// Directory for the storage engine's files.
        /// Only one directory is supported.
        data_file_directories: Option<DataDirectory> = None, AtStart, default "`data` in `workdir`";
        /// Directory for the commit log.
        commitlog_directory: Option<PathBuf> = None, AtStart, default "`commitlog` in `workdir`";
        /// Number of shards; each shard runs on its own thread.
        /// Can be changed between restarts.
        smp: Option<u32> = None, AtStart, in 1..=256, default "the number of CPUs, within the cgroup's CPU quota";
        /// Memory for the memtables, caches and requests of all shards.
        /// Available memory is the machine's memory or the lowest limit of the process's cgroup and its ancestors.
        memory: Option<Bytes> = None, AtStart, in (64 << 20)..=(1 << 50), default "a quarter of available memory, at least 64MB";
        /// Storage engine: `sstable`, `lsm`, `fjall`, `memory` (persists nothing), or a custom engine compiled into the binary.
        /// Once the node has data, only `messina convert` changes it.
        /// See `docs/operations/engines.md`.
        backend: String = "sstable".to_owned(), AtStart, default "the engine of the existing data, or else `sstable`";
        /// Encrypts the node's data at rest with the master key on the first line of this file. Keys on further lines only decrypt.
        /// It needs an engine that encrypts, such as `sstable`. See `docs/operations/encryption.md`.
        encryption_key_file: Option<PathBuf> = None, AtStart, default "no encryption";
        /// As `encryption_key_file`, with a shell command that prints the keys within 30 s.
        encryption_key_command: Option<Secret> = None, AtStart, default "no encryption";
        /// Share of `memory` for Bloom filters. Above it, the filters that are used least for their size are dropped, and reads do without them.
        /// It needs an engine that limits filter memory, such as `sstable` or `lsm`.
        components_memory_reclaim_threshold: Fraction = Fraction(0.2), Yes;
        /// Data center of this node.
        /// Cannot be changed once the node has data.
        dc: String = "datacenter1".to_owned(), AtStart;
        /// Rack of this node.
        /// Cannot be changed once the node has data.
        rack: String = "rack1".to_owned(), AtStart;
        /// How the node determines its data center and rack.
        /// `SimpleSnitch` uses the options `dc` and `rack`.
        /// `GossipingPropertyFileSnitch` reads `dc=` and `rack=` from `cassandra-rackdc.properties`, next to the options file or in the directory named by `CASSANDRA_CONF`.
        endpoint_snitch: Snitch = Snitch::Simple, AtStart;
        /// Partitioner that maps partition keys to tokens.
        partitioner: Partitioner = Partitioner::Murmur3, AtStart;
        /// Nodes to contact to discover the cluster, and members that have moved, as `host` or `host:port`. A name may have many addresses.
        /// The options file also accepts Cassandra's `seed_provider`.
        seeds: Seeds = Seeds::default(), AtStart;
        /// Log level of all loggers.
        log_level: LogLevel = LogLevel::Info, Yes;
        /// Format of the log. `json` writes one object per line, with `timestamp`, `level`, `target` and `fields`, which has the `message`.
        log_format: LogFormat = LogFormat::Text, AtStart;
        /// Allows changing this node's live options with `UPDATE system.config SET value = '...' WHERE name = '...'`.
        /// Requires a superuser; without authentication, any client can do it.
        enable_cql_config_updates: bool = true, Yes;
        /// Keeps the cluster from finalizing an upgrade when its last node is upgraded, so that all nodes can go back to the previous release until `nodetool upgrade finalize`.
        /// Set it with the variable `MESSINA_HOLD_UPGRADE`, because release 0.5 refuses it as a flag and in its options file. A new cluster begins finalized in any case.
        hold_upgrade: bool = false, AtStart;
    }
    "Joining a cluster" {
        /// With `true`, a new node never creates a cluster by itself. It waits without a timeout until it can join the cluster of a seed, or until `nodetool init` creates one.
        wait_for_init: bool = false, AtStart;
        /// ID of the cluster that this node belongs to, as `nodetool clusterid` prints it. Set it on all nodes once the cluster exists.
        /// A new node then acts as with `wait_for_init`, but joins only that cluster, and refuses `nodetool init`. A member of another cluster does not start.
        cluster_id: Option<String> = None, AtStart, default "none";
        /// Name of this installation of the cluster, the same on all nodes. With it, scheduled backups go on after all nodes have changed their addresses at once.
        /// Give a copy of the cluster another name, or none.
        deployment_name: Option<String> = None, AtStart, default "none";
        /// Number of tokens that a new node gets on the ring, which guides the placement of tablets.
        /// 0 requires `join_ring: false`; a member keeps the tokens that it has.
        num_tokens: u32 = 16, AtStart, in 0..=1536;
        /// Comma-separated tokens for a new node, instead of `num_tokens` chosen ones.
        /// A member keeps the tokens that it has.
        initial_token: Option<String> = None, AtStart;
        /// Whether a new node owns data; with `false` it gets no tokens and only coordinates requests.
        /// Such a node cannot form a new cluster, and gets tokens when it restarts with `true`. A member keeps its tokens.
        join_ring: bool = true, AtStart;
        /// Accepted for compatibility: a new node always receives its share of the data, and `false` triggers a warning.
        auto_bootstrap: bool = true, AtStart;
        /// A name that no other node of the cluster has, and that outlasts the data directory, such as that of a pod.
        /// A node with an empty directory replaces the dead member that has its name, if each of its tablets keeps a majority; otherwise it waits.
        node_name: Option<String> = None, AtStart;
        /// Host ID of a dead node whose tokens and replicas this new node takes over.
        /// A member ignores it.
        replace_node_first_boot: Option<String> = None, AtStart;
        /// As `replace_node_first_boot`, but names the dead node by its IP address.
        replace_address_first_boot: Option<String> = None, AtStart;
        /// The same as `replace_address_first_boot`.
        replace_address: Option<String> = None, AtStart;
        /// Host IDs or IP addresses of other dead nodes that a replacement must not wait for.
        /// They can never come back, and must be removed or replaced afterwards.
        ignore_dead_nodes_for_replace: Names = Names::default(), AtStart;
        /// With `false`, a new cluster has its first node as the only voter of group 0, until every node was restarted
        /// with `true`, and keeps its roles in the version 1 tables. It has no effect on an upgraded cluster.
        consistent_cluster_management: bool = true, AtStart;
        /// Host ID of the survivor that founds a new group 0 after the loss of a majority.
        /// Ignored unless `raft_group0_id` was deleted on this node; `nodetool recover` does not need it.
        recovery_leader: Option<String> = None, AtStart;
    }
    "Addresses and ports" {
        /// Address to listen on for internode connections.
        /// A host name is resolved at startup.
        listen_address: Host = Host::LOCAL, AtStart;
        /// Address advertised to other nodes.
        /// A host name is resolved at startup.
        broadcast_address: Option<Host> = None, AtStart, default "`listen_address`";
        /// Address to listen on for CQL clients.
        /// A host name is resolved at startup.
        rpc_address: Host = Host::LOCAL, AtStart;
        /// Address advertised to CQL clients; required if `rpc_address` is 0.0.0.0 or ::.
        /// A host name is resolved at startup.
        broadcast_rpc_address: Option<Host> = None, AtStart, default "`rpc_address`";
        /// Port for internode connections; it must be the same on all nodes.
        storage_port: u16 = 7000, AtStart, in 1..=65535;
        /// Internode TLS: `internode_encryption` (`none` or `all`), `optional`, `require_endpoint_verification`, and the PEM files `certificate`, `keyfile` and `truststore`.
        /// See `docs/operations/security.md`.
        server_encryption_options: ServerEncryption = ServerEncryption::default(), AtStart, default "disabled";
        /// Which of the messages that this node sends are compressed with LZ4; `dc` compresses only those to other data centers.
        internode_compression: InternodeCompression = InternodeCompression::DataCenters, AtStart;
        /// Port for CQL clients.
        native_transport_port: u16 = 9042, AtStart, in 1..=65535;
        /// Shard-aware CQL port: a connection is served by the shard numbered client port modulo shard count.
        /// 0 disables it.
        native_shard_aware_transport_port: u16 = 19042, AtStart;
        /// Advertises shards and tablets to drivers, so that they can send each request to a shard that owns its partition.
        enable_shard_aware_drivers: bool = true, AtStart;
        /// Offers ScyllaDB's protocol extensions to drivers, including shard awareness.
        /// Turn it off while zdm-proxy writes to both this cluster and Cassandra.
        enable_protocol_extensions: bool = true, AtStart;
        /// Maximum size of a native protocol frame.
        /// Frames larger than 64 KB share a budget of one tenth of `memory`.
        native_transport_max_frame_size: Bytes = Bytes(16 << 20), AtStart, in (1 << 16)..=(256 << 20);
        /// Address of the REST API; a host name is resolved at startup.
        /// Without an `authenticator` or required client certificates, anyone who can reach the API can administer the node: use a loopback address or a firewall.
        api_address: Option<Host> = None, AtStart, default "`listen_address`";
        /// Further host names, such as a proxy's, under which a REST API on a loopback address shows keys, schemas, statements, clients and options.
        /// IP addresses, `localhost`, this machine's name and the names in the address options need no entry. On other addresses, the API accepts any name, except for the console's queries on a node without an `authenticator`.
        api_host_names: HostNames = HostNames::default(), AtStart, default "none";
        /// Closes the REST API and the console to anonymous clients: every read needs the login of a role, and every change that of a superuser.
        /// Probes, the manual and the metrics port stay open. Requires an `authenticator`.
        api_require_login: bool = false, AtStart;
        /// File with a token of 64 hexadecimal digits, which opens protected REST endpoints as the node's own `rest.token` does. Requires an `authenticator`.
        api_token_file: Option<PathBuf> = None, AtStart, default "none";
        /// Port of the REST API; 0 disables it.
        api_port: u16 = 10000, AtStart;
        /// TLS for the REST API and the console: `enabled`, `optional`, `require_client_auth`, and the PEM files `certificate`, `keyfile` and `truststore`.
        /// The files are reloaded when they change.
        api_encryption_options: ClientEncryption = ClientEncryption::default(), AtStart, default "disabled";
        /// Address that serves `/metrics`, `/health` and `/ready`; a host name is resolved at startup.
        prometheus_address: Option<Host> = None, AtStart, default "`listen_address`";
        /// Port that serves `/metrics`, `/health` and `/ready`; 0 disables it.
        prometheus_port: u16 = 9180, AtStart;
        /// TLS for `prometheus_port`, with the same keys as `api_encryption_options`.
        prometheus_encryption_options: ClientEncryption = ClientEncryption::default(), AtStart, default "disabled";
        /// Maximum number of tables with metrics of their own; those with the most requests come first, then the largest.
        max_table_metrics: u32 = 100, Yes, capped 0..=1_000;
    }
    "Durability" {
        /// When a write is acknowledged: after the commit log is synced (`batch`), or immediately (`periodic`).
        /// With `periodic`, a power failure can lose up to `commitlog_sync_period_in_ms` of acknowledged writes, and a crash or `kill -9` can lose those of about the last 10 ms.
        commitlog_sync: CommitlogSync = CommitlogSync::Batch, AtStart;
        /// Interval between commit log syncs when `commitlog_sync` is `periodic`.
        commitlog_sync_period_in_ms: u64 = 10_000, AtStart, in 1..=HOUR_MS;
        /// Size of a commit log segment.
        /// The maximum mutation size is half a segment.
        commitlog_segment_size_in_mb: u32 = 32, AtStart, in 1..=1024;
        /// Whether DROP and TRUNCATE keep the data as a snapshot, so that `messina restore` can bring it back.
        auto_snapshot: bool = true, Yes;
        /// How long a new automatic snapshot keeps its disk space, in seconds or with a unit (`12h`); 0 means until it is cleared.
        auto_snapshot_ttl: Ttl = Ttl(864_000), Yes;
        /// Comma-separated commit logs to replay even though they are missing acknowledged writes.
        /// The startup error names them; their files are kept with the suffix `.damaged`.
        start_without_commitlog: Option<String> = None, AtStart;
        /// Overrides one startup check that failed because the data directory is an older copy, because the cluster was recovered without the node, or because the node formed a second cluster at a member's address.
        /// The error message gives the code to set; it overrides no other check.
        force_start: Option<String> = None, AtStart;
    }
    "Backups" {
        /// Comma-separated directories below which this node may read and write backups, and URLs of further S3 servers to which it may send its credentials.
        /// Backups that pass through the command `messina backup` do not need it.
        /// See `docs/operations/backup.md`.
        backup_allowed_locations: Option<String> = None, AtStart, default "no directory, and only the S3 server of the node's credentials";
        /// The most bytes of archived writes that wait on this node's disk while the backup location is down or slow.
        /// They also take at most a quarter of the free space. Further writes leave a gap in the archive.
        backup_archive_spool_size: Bytes = Bytes(10 << 30), AtStart, in (32 << 20)..=(1 << 50);
        /// File with this node's S3 credentials, in lines such as `AWS_ACCESS_KEY_ID=...`. The node reads it each time it opens a location.
        backup_credentials_file: Option<PathBuf> = None, AtStart, default "the `AWS_` variables of the node's environment";
        /// Whether this node gets its S3 credentials from the cloud's instance, container or web identity service, instead of from keys.
        backup_instance_credentials: bool = false, AtStart;
        /// Encrypts this node's backups with the master key on the first line of this file. Keys on further lines only decrypt.
        /// A node with a key refuses a `messina backup` that has none.
        backup_encryption_key_file: Option<PathBuf> = None, AtStart, default "the keys of `encryption_key_file` or `encryption_key_command`, or else no encryption";
        /// As `backup_encryption_key_file`, with a shell command that prints the keys within 30 s.
        backup_encryption_key_command: Option<Secret> = None, AtStart;
    }
    "Clock" {
        /// How long a wall clock jump of more than 10 seconds must persist before the node accepts the new time.
        /// Until then, TTL expiry, tombstone purging and write timestamps continue from the old time.
        clock_jump_grace_period_in_ms: u64 = 600_000, Yes, in 0..=(24 * HOUR_MS);
    }
    "Requests" {
        /// Coordinator timeout for reads by partition key.
        read_request_timeout_in_ms: u64 = 5_000, Yes, capped 1..=HOUR_MS;
        /// Coordinator timeout for range scans.
        range_request_timeout_in_ms: u64 = 10_000, Yes, capped 1..=HOUR_MS;
        /// Coordinator timeout for writes.
        write_request_timeout_in_ms: u64 = 2_000, Yes, capped 1..=HOUR_MS;
        /// Coordinator timeout for counter writes.
        counter_write_request_timeout_in_ms: u64 = 5_000, Yes, capped 1..=HOUR_MS;
        /// How long the coordinator retries a contended lightweight transaction (LWT).
        cas_contention_timeout_in_ms: u64 = 1_000, Yes, capped 1..=HOUR_MS;
        /// Coordinator timeout for TRUNCATE.
        truncate_request_timeout_in_ms: u64 = 60_000, Yes, capped 1..=HOUR_MS;
        /// Coordinator timeout for requests that have no timeout option of their own.
        /// Has no effect yet.
        request_timeout_in_ms: u64 = 10_000, AtStart, capped 1..=HOUR_MS;
        /// Timeout for committing a schema change or other metadata change to the group 0 Raft log.
        group0_raft_op_timeout_in_ms: u64 = 60_000, Yes, capped 1..=HOUR_MS;
        /// Warns about a multi-partition batch larger than this.
        batch_size_warn_threshold_in_kb: u32 = 5, Yes, capped 0..=U32_MAX;
        /// Rejects a multi-partition batch larger than this, or than half of a commit log segment.
        batch_size_fail_threshold_in_kb: u32 = 1_024, Yes, capped 1..=U32_MAX;
        /// Warns about an unlogged batch that spans more partitions than this.
        unlogged_batch_across_partitions_warn_threshold: u32 = 10, Yes, capped 0..=U32_MAX;
        /// Maximum number of partitions that a statement can select with IN; multiple IN restrictions multiply.
        max_partition_key_restrictions_per_query: u16 = 20_000, Yes, capped 1..=65_535;
        /// Maximum number of rows per partition that a statement can select with IN; multiple IN restrictions multiply.
        max_clustering_key_restrictions_per_query: u16 = 20_000, Yes, capped 1..=65_535;
        /// Size at which a result page ends, even if it has fewer rows than requested.
        query_page_size_in_bytes: u64 = 1 << 20, Yes, capped 1_024..=(256 << 20);
        /// Records larger partitions in `system.large_partitions`; 0 disables it.
        compaction_large_partition_warning_threshold_mb: u32 = 100, Yes, capped 0..=U32_MAX;
        /// Records partitions with more rows in `system.large_partitions`; 0 disables it.
        compaction_rows_count_warning_threshold: u32 = 100_000, Yes, capped 0..=U32_MAX;
        /// Records larger rows in `system.large_rows`; 0 disables it.
        compaction_large_row_warning_threshold_mb: u32 = 10, Yes, capped 0..=U32_MAX;
        /// Records larger cells and collections in `system.large_cells`; 0 disables it.
        compaction_large_cell_warning_threshold_mb: u32 = 1, Yes, capped 0..=U32_MAX;
        /// Records collections with more elements in `system.large_cells`; 0 disables it.
        compaction_collection_elements_count_warning_threshold: u32 = 10_000, Yes, capped 0..=U32_MAX;
        /// Warns about a read that scans more tombstones than this for one page.
        tombstone_warn_threshold: u32 = 1_000, Yes, capped 0..=U32_MAX;
        /// Fails a read that scans more tombstones than this for one page.
        tombstone_failure_threshold: u32 = 100_000, Yes, capped 1..=U32_MAX;
    }
    "Security" {
        /// How clients are authenticated.
        /// See `docs/operations/security.md`.
        authenticator: Authenticator = Authenticator::AllowAll, AtStart;
        /// How requests are authorized: `CassandraAuthorizer` enforces the permissions given with GRANT.
        authorizer: Authorizer = Authorizer::AllowAll, AtStart;
        /// Whether this node enforces `ACCESS TO DATACENTERS`.
        /// See `docs/operations/network-access.md`.
        network_authorizer: Option<NetworkAuthorizer> = None, AtStart, default "it is enforced";
        /// Whether this node enforces `ACCESS FROM CIDRS`: a `class_name`, and the `parameters` `cidr_authorizer_mode` and `cidr_checks_for_superusers`.
        /// See `docs/operations/network-access.md`.
        cidr_authorizer: CidrAuthorizer = CidrAuthorizer::default(), AtStart, default "it is enforced, except for superusers";
        /// Where roles are stored: `CassandraRoleManager` uses system tables replicated by Raft.
        role_manager: RoleManager = RoleManager::Cassandra, AtStart;
        /// Name of the initial superuser, which is created if the cluster has no roles.
        auth_superuser_name: Option<String> = None, AtStart, default "`cassandra`";
        /// Password hash of the initial superuser, as printed by `openssl passwd -6`.
        auth_superuser_salted_password: Option<Secret> = None, AtStart, default "the password `cassandra` if the name is `cassandra`, otherwise none";
        /// File with the password of the initial superuser, instead of `auth_superuser_salted_password`. A line break at its end is ignored.
        auth_superuser_password_file: Option<PathBuf> = None, AtStart, default "none";
        /// Recovers a lost password: at this start, makes `auth_superuser_name` a superuser with `auth_superuser_salted_password`, even if roles exist.
        auth_superuser_reset: bool = false, AtStart;
        /// Longest delay between two logins from one address after repeated failures; 0 turns the delay off.
        /// See `docs/operations/security.md`.
        failed_login_delay_max_in_ms: u64 = 30_000, Yes, in 0..=60_000;
        /// Client TLS: `enabled`, `optional`, `require_client_auth`, and the PEM files `certificate`, `keyfile` and `truststore`.
        /// The files are reloaded when they change.
        client_encryption_options: ClientEncryption = ClientEncryption::default(), AtStart, default "disabled";
        /// Audit destinations: `none`, `log`, `table`, or `log,table`; `syslog` is an alias of `log`.
        audit: AuditSinks = AuditSinks::default(), Yes;
        /// Categories to audit: any of `AUTH`, `DCL`, `DDL`, `DML`, `QUERY`, `ADMIN`, `PREPARE`, `OTHER` and `ERROR`.
        audit_categories: Categories = Categories(["AUTH", "DCL", "DDL", "ADMIN"].map(String::from).into()), Yes;
        /// Keyspaces whose statements are audited.
        /// If this and `audit_tables` are both empty, all keyspaces are audited.
        audit_keyspaces: Names = Names::default(), Yes;
        /// Tables whose statements are audited, as `keyspace.table`.
        audit_tables: Names = Names::default(), Yes;
        /// TTL of the rows in `system.audit_log`.
        audit_table_ttl_in_days: u32 = 90, Yes, in 1..=7_300;
        /// Cassandra-style audit configuration, written to the log: `enabled`, and `included_` or `excluded_` followed by `categories`, `keyspaces` or `users`.
        audit_logging_options: AuditLogging = AuditLogging::default(), Yes, default "disabled";
    }
    "LDAP" {
        /// Servers of the directory, in order of preference: `ldaps://HOST[:PORT]`, or `ldap://HOST[:PORT]` for StartTLS.
        /// See `docs/operations/ldap.md`.
        ldap_urls: Names = Names::default(), AtStart, default "no LDAP";
        /// PEM file with the certificate authorities of the servers; it is read for each connection.
        ldap_truststore: Option<PathBuf> = None, AtStart, default "those of the system";
        /// DN of the account that searches for users and groups.
        ldap_bind_dn: Option<String> = None, AtStart, default "anonymous searches";
        /// Password of `ldap_bind_dn`.
        ldap_bind_password: Option<Secret> = None, AtStart;
        /// File with the password of `ldap_bind_dn`; it is read for each connection.
        ldap_bind_password_file: Option<PathBuf> = None, AtStart;
        /// DN of the subtree that holds the users.
        ldap_user_base_dn: Option<String> = None, AtStart;
        /// Attribute that holds the username, such as `sAMAccountName` in Active Directory.
        ldap_user_attribute: String = "uid".to_owned(), AtStart;
        /// Filter that the entry of a user must also match.
        ldap_user_filter: String = "(objectClass=*)".to_owned(), AtStart;
        /// Filter that the entry of a group matches if the user is a member; `{dn}` and `{username}` stand for the user.
        ldap_group_filter: String = "(|(member={dn})(uniqueMember={dn}))".to_owned(), AtStart;
        /// DNs of groups, each with the role or the list of roles that its members get.
        ldap_role_mapping: RoleMapping = RoleMapping::default(), AtStart;
        /// Time that one server has for a whole login before the next server is tried.
        ldap_timeout_in_ms: u64 = 2_000, AtStart, in 1..=60_000;
        /// Time for which a successful login is repeated without asking the directory; 0 disables the cache.
        ldap_cache_ttl_in_ms: u64 = 30_000, AtStart, in 0..=HOUR_MS;
        /// Interval at which the servers are checked, and the roles of connected users are looked up again.
        ldap_refresh_interval_in_ms: u64 = 300_000, AtStart, in 100..=(24 * HOUR_MS);
    }
    "OIDC" {
        /// Issuers whose tokens are accepted as passwords, each with `issuer`, `audience`, and `group_roles` or `user_roles`.
        /// See `docs/operations/oidc.md`.
        oidc_issuers: OidcIssuers = OidcIssuers::default(), AtStart, default "none";
    }
    "Overload" {
        /// Maximum number of CQL connections; further ones are rejected.
        /// -1 means unlimited.
        native_transport_max_concurrent_connections: Limit = Limit(None), Yes, capped 0..=U32_MAX;
        /// Maximum number of CQL connections from one IP address; further ones are rejected.
        /// -1 means unlimited.
        native_transport_max_concurrent_connections_per_ip: Limit = Limit(None), Yes, capped 0..=U32_MAX;
        /// Maximum number of in-flight requests per shard; further ones fail with OVERLOADED.
        /// -1 means unlimited.
        max_concurrent_requests_per_shard: Limit = Limit(None), Yes, capped 0..=U32_MAX;
    }
    "Guardrails" {
        /// Warns about a keyspace whose replication factor in a data center is below this; a factor of 0 is exempt.
        /// -1 disables it.
        minimum_replication_factor_warn_threshold: Limit = Limit(None), Yes, capped 0..=U32_MAX;
        /// Rejects a keyspace whose replication factor in a data center is below this; a factor of 0 is exempt.
        /// -1 disables it.
        minimum_replication_factor_fail_threshold: Limit = Limit(None), Yes, capped 0..=U32_MAX;
        /// Warns about a keyspace whose replication factor in a data center is above this.
        /// -1 disables it.
        maximum_replication_factor_warn_threshold: Limit = Limit(None), Yes, capped 0..=U32_MAX;
        /// Rejects a keyspace whose replication factor in a data center is above this.
        /// -1 disables it.
        maximum_replication_factor_fail_threshold: Limit = Limit(None), Yes, capped 0..=U32_MAX;
        /// Replication strategies that trigger a warning.
        replication_strategy_warn_list: Strategies = Strategies::default(), Yes;
        /// Replication strategies that are rejected.
        replication_strategy_fail_list: Strategies = Strategies::default(), Yes;
        /// Whether `SimpleStrategy` is allowed (`false`), triggers a warning (`warn`) or is rejected (`true`).
        restrict_replication_simplestrategy: Restriction = Restriction::No, Yes;
        /// Consistency levels at which a write triggers a warning.
        write_consistency_levels_warned: Levels = Levels::default(), Yes;
        /// Consistency levels at which a write is rejected.
        write_consistency_levels_disallowed: Levels = Levels::default(), Yes;
        /// Maximum number of `TimeWindowCompactionStrategy` windows that a table's default TTL can span.
        /// -1 means unlimited.
        twcs_max_window_count: Limit = Limit(None), Yes, capped 0..=U32_MAX;
        /// Whether a `TimeWindowCompactionStrategy` table without a default TTL is allowed (`false`), triggers a warning (`warn`) or is rejected (`true`).
        restrict_twcs_without_default_ttl: Restriction = Restriction::No, Yes;
        /// The class of `CREATE INDEX` without `USING`.
        default_secondary_index: DefaultIndex = DefaultIndex::Legacy, Yes;
        /// Allows creating tables `WITH COMPACT STORAGE`.
        enable_create_table_with_compact_storage: bool = true, Yes;
        /// Maximum size of one write to a partition, in tables with `large_data_guardrails_enabled`.
        /// Warns above half of it; -1 disables it.
        large_partition_fail_threshold_mb: Limit = Limit(Some(2_000)), Yes, capped 0..=U32_MAX;
        /// Maximum size of one write to a row, in tables with `large_data_guardrails_enabled`.
        /// Warns above half of it; -1 disables it.
        large_row_fail_threshold_mb: Limit = Limit(Some(20)), Yes, capped 0..=U32_MAX;
        /// Maximum size of one write to a cell, in tables with `large_data_guardrails_enabled`.
        /// Warns above half of it; -1 disables it.
        large_cell_fail_threshold_mb: Limit = Limit(Some(2)), Yes, capped 0..=U32_MAX;
        /// Maximum number of rows in one write to a partition, in tables with `large_data_guardrails_enabled`.
        /// Warns above half of it; -1 disables it.
        rows_count_fail_threshold: Limit = Limit(Some(200_000)), Yes, capped 0..=U32_MAX;
        /// Maximum number of elements in one write to a collection, in tables with `large_data_guardrails_enabled`.
        /// Warns above half of it; -1 disables it.
        large_collection_elements_fail_threshold: Limit = Limit(Some(20_000)), Yes, capped 0..=U32_MAX;
    }
    "Hints and batchlog" {
        /// Stores hints for writes that another replica misses, and replays them when it is back.
        hinted_handoff_enabled: bool = true, Yes;
        /// How long hints are stored, and how long new hints are written for a node that is down.
        max_hint_window_in_ms: u64 = 10_800_000, Yes, capped 0..=2_592_000_000;
        /// Maximum hint replay throughput per second from one shard to one node; 0 means unthrottled.
        hinted_handoff_throttle_in_kb: u32 = 10_240, Yes, capped 0..=1_048_576;
        /// Number of batchlog replay rounds, one per minute, between batchlog cleanups.
        batchlog_replay_cleanup_after_replays: u32 = 1, Yes, capped 1..=1_000_000;
    }
    "Repair" {
        /// Repairs tablets periodically, after lost hints, and after damage to a data file.
        /// Without it, replicated tables keep their tombstones until `nodetool repair` has run.
        /// Lost rows that block the move of a tablet are restored either way.
        auto_repair_enabled: bool = true, Yes;
        /// Time between automatic repairs of a tablet; 0 means half of its `gc_grace_seconds`, from one hour to five days.
        auto_repair_interval_in_seconds: u32 = 0, Yes, capped 0..=31_536_000;
        /// Time after the last full repair of a tablet from which an incremental one compares all its data again; 0 makes every repair a full one.
        full_repair_interval_in_seconds: u32 = 2_592_000, Yes, capped 0..=31_536_000;
        /// Time within which the node checks every block of its data files for damage; 0 turns that off.
        /// See `docs/operations/repair.md`.
        verify_interval_in_seconds: u32 = 604_800, Yes, capped 0..=31_536_000;
    }
    "Per-row TTL" {
        /// Lets this node delete the expired rows of tables with a TTL column. Other nodes do not take over its share, so set it on all nodes.
        row_ttl_enabled: bool = true, Yes;
        /// Time from the start of one scan for expired rows to the start of the next.
        /// It is rounded up to at least one second. See `docs/guide/row-ttl.md`.
        row_ttl_period_in_seconds: TtlPeriod = TtlPeriod(86_400), Yes;
    }
    "Data placement" {
        /// Number of most significant token bits that are ignored when mapping a token to a shard; advertised to drivers.
        /// Cannot be changed once the node has data.
        murmur3_partitioner_ignore_msb_bits: u8 = 12, AtStart, in 0..=63;
        /// Maximum throughput of this node's tablet streams, repairs, backups and restores, in MiB per second; 0 means unthrottled.
        stream_io_throughput_mb_per_sec: u32 = 0, Yes, capped 0..=1_048_576;
        /// Lets this node receive tablets as the blocks of data files, which takes less CPU time than their rows.
        /// Small tablets, tables with indexes or views, and nodes with different storage engines use rows anyway.
        enable_file_stream: bool = true, Yes;
        /// Percentage of the shards' time that background jobs, such as repairs, streams, backups and index builds, may take while requests wait for a shard; 0 means no limit.
        /// See `docs/operations/background-jobs.md`.
        background_work_limit_percent: u32 = 25, Yes, in 0..=100;
        /// Tablet size that splits and merges aim at: on disk, or before compression without `load_based_balancing_enabled`.
        /// The value of the Raft leader counts, so set it on all nodes.
        target_tablet_size_in_bytes: u64 = 5 << 30, Yes, capped 1_024..=(1 << 50);
        /// Interval at which this node reports its disk usage and table sizes to the balancer.
        /// The Raft leader also asks all nodes for the load of their tablets at its interval.
        tablet_load_stats_refresh_interval_in_seconds: u32 = 60, Yes, capped 1..=86_400;
        /// Whether the balancer splits and moves tablets by their measured sizes and request rates; otherwise it takes a tablet's size from its share of the tokens, and ignores requests.
        /// The value of the Raft leader counts, so set it on all nodes.
        load_based_balancing_enabled: bool = true, Yes;
        /// Partition reads and writes per second on one replica up to which the balancer takes no tablet or shard for hot.
        /// The value of the Raft leader counts, so set it on all nodes.
        hot_tablet_requests_per_second: u32 = 5_000, Yes, capped 100..=U32_MAX;
        /// Time for which a node is down before its replicas are rebuilt on other nodes; 0 turns self-healing off.
        /// The value of the Raft leader counts, so set it on all nodes.
        /// See `docs/operations/self-healing.md`.
        self_healing_delay_in_s: Option<u32> = None, Yes, capped 0..=31_536_000, default "1800, or 0 in a cluster that a release before 0.5 has founded";
        /// Whether this node answers with a single replica only while it has a lease, which ends about 6 s after its last contact with the Raft leader.
        /// Without the lease, its requests need a quorum and at least two replicas. See `docs/operations/self-healing.md`.
        require_lease_to_answer_alone: bool = false, Yes;
        /// How long the task manager lists finished tablet transitions, streams and builds; at most the last 1,000, or 256 builds, until a restart.
        task_ttl_in_seconds: u32 = 86_400, Yes, capped 0..=2_592_000;
        /// How long the task manager lists its other finished tasks, such as topology requests, of which it keeps at most the last 100.
        user_task_ttl_in_seconds: u32 = 2_592_000, Yes, capped 0..=2_592_000;
    }
    "Testing" {
        /// Error injection points to enable before startup begins; for testing only.
        /// Each list entry is a name, which fails on every hit, or a mapping with `name`, `one_shot`, `skip`, `action`, `delay_ms` and any parameters.
        /// See `docs/operations/troubleshooting.md`.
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

/// The row of an option, by its name or a former one.
#[must_use]
pub fn spec(name: &str) -> Option<&'static OptionSpec> {
    TABLE
        .iter()
        .find(|spec| spec.names().any(|known| known == name))
}
