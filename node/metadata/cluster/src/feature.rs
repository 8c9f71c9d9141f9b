//! The cluster features that this build knows.
//!
//! Messages and system tables carry features by name, and the sets in [`crate::Topology`] and
//! [`crate::ClusterNode`] hold names too. A newer node announces names that this build does not
//! know, and they must be stored, compared and passed on like all others.

use std::fmt;

/// Declares [`ClusterFeature`] from one list of variants and names.
macro_rules! cluster_features {
    ($($(#[doc = $doc:literal])+ $variant:ident = $name:literal,)+) => {
        /// A capability that is enabled once every node supports it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum ClusterFeature {
            $($(#[doc = $doc])+ $variant,)+
        }

        impl ClusterFeature {
            /// The names of all features, in the order in which `system.local` lists them.
            pub const NAMES: &[&str] = &[$($name),+];

            /// The name of the feature in messages and system tables.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }
        }
    };
}

// Never remove, change or reuse a name: a node stops if its cluster has enabled one that it lacks.
cluster_features! {
    /// `ALTER TYPE` may add fields, which `system.messina_types` counts.
    AddedFields = "added_fields",
    /// No code asks for this feature, but clusters have enabled it.
    AgreedTablesByDifference = "agreed_tables_by_difference",
    /// Schema objects may have the comments of `COMMENT ON`, and security labels.
    Annotations = "annotations",
    /// Nodes take the steps of a backup or restore from each other.
    Backup = "backup",
    /// Group 0 has a schedule of backups, and the nodes take its backups themselves.
    BackupSchedule = "backup_schedule",
    /// Running nodes look for the batchlog entries of other nodes.
    BatchLogCopies = "batch_log_copies",
    /// Other replicas are told of `BYPASS CACHE`.
    BypassCache = "bypass_cache",
    /// An operator can stop the rebuild of a removed node's replicas.
    CancelledRemovals = "cancelled_removals",
    /// Nodes take, list and clear snapshots at the request of another node.
    ClusterSnapshots = "cluster_snapshots",
    /// Commands of group 0 have format 2. A release without this feature skips a command of format
    /// 1 that it cannot read, but stops at one of format 2.
    CommandFormat2 = "command_format_2",
    /// A conditional write may add to a number or subtract from it.
    ConditionalArithmetic = "conditional_arithmetic",
    /// Columns may have constraints, which every coordinator enforces.
    Constraints = "constraints",
    /// Tables may have counters.
    Counters = "counters",
    /// Tables may have a CDC log, and writes carry what it needs.
    ChangeDataCapture = "change_data_capture",
    /// Columns and fields may have custom types.
    CustomTypes = "custom_types",
    /// Replicas respond to digest reads.
    DigestReads = "digest_reads",
    /// Replicas evaluate the filters for which `Filter::is_extended` holds.
    ExtendedFilters = "extended_filters",
    /// The source of a stream sends the blocks of its data files on request.
    FileStreams = "file_streams",
    /// Nodes tell a full disk from other overloads in the response to a write.
    FullDiskStatus = "full_disk_status",
    /// Replicas accept hints.
    Hints = "hints",
    /// Replicas understand a filter that excludes indexes.
    IndexHints = "index_hints",
    /// Replicas keep repair marks, take part in several sessions of one coordinator on any shard, and
    /// relay the steps of a session within their data center.
    IncrementalRepair = "incremental_repair",
    /// Tables may have secondary indexes, materialized views and masks.
    IndexesAndViews = "indexes_and_views",
    /// Tables may enable the guardrails for large data.
    LargeDataGuardrails = "large_data_guardrails",
    /// A table may have more than 16,384 tablets, and its options may ask for them. A small table
    /// need not be cut at the ring.
    LargeTabletMaps = "large_tablet_maps",
    /// Keyspaces may prefer a data center for their Raft leaders.
    LeaderDataCenter = "leader_data_center",
    /// Replicas are Paxos acceptors.
    LightweightTransactions = "lightweight_transactions",
    /// Tablets move between nodes.
    TabletMigration = "tablet_migration",
    /// Replicas understand a read command that has a `Narrowing`.
    NarrowedComparisons = "narrowed_comparisons",
    /// Nodes may have names, by which a node that has lost its data replaces its former self.
    NodeNames = "node_names",
    /// Roles may be restricted to data centers and CIDR groups, which every node enforces.
    NetworkPermissions = "network_permissions",
    /// Replicas evaluate `IS NULL` and `IS NOT NULL`.
    NullFilters = "null_filters",
    /// Tables may have a rate limit.
    RateLimits = "rate_limits",
    /// Nodes read the versions in a tablet's Raft messages, and report which log has a tablet whose
    /// split they have not applied.
    RecoverableTabletLogs = "recoverable_tablet_logs",
    /// In a large cluster, a few nodes relay the heartbeats and statuses of the others.
    Relays = "relays",
    /// Tablets are repaired.
    Repair = "repair",
    /// A repair asks all nodes for the writes at ANY that they have not delivered.
    RepairAwaitsHints = "repair_awaits_hints",
    /// All nodes keep a journal of restores.
    RestoreJournal = "restore_journal",
    /// Roles exist, and a drop of a table or keyspace also removes its grants.
    Roles = "roles",
    /// Group 0 has the version 1 tables of roles.
    RolesVersion1 = "roles_version_1",
    /// Replicas respond to the verb `row_digest`.
    RowDigests = "row_digests",
    /// A table may have a TTL column, by which its rows expire.
    RowExpiry = "row_expiry",
    /// The replicas of a node that stays down are rebuilt without it, and it may return.
    SelfHealing = "self_healing",
    /// The source of a stream leaves out the rows whose hashes the receiver names, and a follower of
    /// a strongly consistent tablet can be the source of a copy.
    StreamComparison = "stream_comparison",
    /// Keyspaces may be strongly consistent.
    StronglyConsistentTables = "strongly_consistent_tables",
    /// Strongly consistent tablets merge, and move between the shards of a running node.
    StrongTabletBalancing = "strong_tablet_balancing",
    /// A new table may have the ID of a dropped one.
    TableIncarnations = "table_incarnations",
    /// Nodes report the load of their tablets, and group 0 has `system.messina_load_profiles`.
    TabletLoad = "tablet_load",
    /// The Raft group of a tablet commits a write time on request, and its replicas report where
    /// they stand.
    TabletLogTimes = "tablet_log_times",
    /// Replicas of strongly consistent tablets accept traced requests.
    TabletTraces = "tablet_traces",
    /// Nodes report the topology versions that they have drained.
    TopologyBarrier = "topology_barrier",
    /// Replicas accept traced requests.
    Traces = "traces",
    /// Strongly consistent tables take transactions, and may have unique indexes and materialized
    /// views. A table may have a `transactional_mode`.
    Transactions = "transactions",
    /// Nodes understand requests that name a truncation.
    TruncationFence = "truncation_fence",
    /// Keyspaces may have user-defined functions and aggregates.
    UserFunctions = "user_functions",
    /// Tables may have vector indexes, and replicas search them.
    VectorSearch = "vector_search",
    /// Nodes check their own tablets for a view check that another node coordinates.
    ViewCheckRounds = "view_check_rounds",

    // Release 0.5 has the features above. Those below wait until the upgrade from it is finalized, so add new ones at the end.

    /// The upgrade from release 0.5 is finalized, and each node raises the version of its directories.
    DataFormat6 = "data_format_6",
    /// Group 0 has `system.messina_incomplete_ranges`.
    IncompleteRanges = "incomplete_ranges",
    /// Group 0 has `system.messina_restores`, and the comment of a table begins no restore.
    RestoreRecords = "restore_records",
    /// Group 0 has `system.messina_role_ids`.
    RoleIds = "role_ids",
    /// Nodes respond to the verb `aggregate`.
    ParallelAggregates = "parallel_aggregates",
    /// Tables and regular columns may be renamed, and group 0 has `system.messina_former_tables`.
    Renames = "renames",
    /// Several schema statements may commit as one change.
    SchemaBatches = "schema_batches",
    /// An eventually consistent table may be converted to a strongly consistent one.
    TableConversion = "table_conversion",
    /// Transactions may use `coalesce`, `ELSE` and unique indexes, a unique index may ignore case,
    /// and strongly consistent tables test `NOT NULL` on the resulting row.
    ExtendedTransactions = "extended_transactions",
    /// Tables may have a standby state, and group 0 has `system.messina_standby_tables`.
    StandbyTables = "standby_tables",
}

/// The release that a node can go back to until the upgrade is finalized.
pub const PREVIOUS_RELEASE: &str = "0.5";

impl ClusterFeature {
    /// The first feature that [`PREVIOUS_RELEASE`] lacks. To enable it is to finalize the upgrade.
    pub const FINALIZED: Self = Self::DataFormat6;

    /// Whether [`PREVIOUS_RELEASE`] lacks it.
    #[must_use]
    pub const fn is_new(self) -> bool {
        self as usize >= Self::FINALIZED as usize
    }

    /// The part of a node's features, in the order of [`Self::NAMES`], that [`PREVIOUS_RELEASE`] has too.
    #[must_use]
    pub fn before_finalization<'a>(names: &'a [&'a str]) -> &'a [&'a str] {
        let mut parts = names.split(|name| *name == Self::FINALIZED.name());
        parts.next().unwrap_or_default()
    }

    /// The error of a statement that needs this feature before the cluster has enabled it.
    #[must_use]
    pub fn not_enabled(self) -> String {
        let remedy = if self.is_new() {
            "upgrade all nodes, and run `messina nodetool upgrade finalize`"
        } else {
            "upgrade all nodes first"
        };
        format!("the cluster has not enabled the feature {self}; {remedy}")
    }
}

impl fmt::Display for ClusterFeature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_two_features_have_the_same_name() {
        let distinct = BTreeSet::from_iter(ClusterFeature::NAMES);
        assert_eq!(distinct.len(), ClusterFeature::NAMES.len());
    }

    /// A new feature among the released ones would be enabled during a held upgrade, and end the way back.
    #[test]
    fn only_the_features_of_the_previous_release_precede_finalization() {
        let released = ClusterFeature::before_finalization(ClusterFeature::NAMES);
        assert_eq!((PREVIOUS_RELEASE, released.len()), ("0.5", 57));
    }

    #[test]
    fn only_a_new_feature_asks_for_finalization() {
        let command = "`messina nodetool upgrade finalize`";
        assert!(ClusterFeature::FINALIZED.not_enabled().contains(command));
        assert!(!ClusterFeature::Counters.not_enabled().contains(command));
    }
}
