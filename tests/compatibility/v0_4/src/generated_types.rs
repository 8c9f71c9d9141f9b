//! Every struct and enum that release 0.4 generates, used in the ways that a change would break.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::net::IpAddr;

use cql_types::{CqlDuration, Uuid};
use system_tables::types::*;
use system_tables::*;

trait Plain: Clone + Debug + PartialEq {}
impl<T: Clone + Debug + PartialEq> Plain for T {}

trait Ordered: Plain + Ord + Hash {}
impl<T: Plain + Ord + Hash> Ordered for T {}

/// Destructures each struct without `..`, builds it with a literal, and requires its traits.
macro_rules! structs {
    ($($($name:ident)::+ [$($traits:tt)+] { $($field:ident: $ty:ty),* })*) => {$(
        const _: () = {
            fn rebuild(value: $($name)::+) -> impl $($traits)+ {
                let $($name)::+ { $($field),* } = value;
                $(let $field: $ty = $field;)*
                $($name)::+ { $($field),* }
            }
        };
    )*};
}

/// Calls each `new` with arguments of these types.
macro_rules! constructors {
    ($($($name:ident)::+ ($($ty:ty),*))*) => {$(
        const _: fn($($ty),*) -> $($name)::+ = $($name)::+::new;
    )*};
}

/// Matches each enum without `_`, and destructures its `ALL`.
macro_rules! enums {
    ($($name:ident { $($value:ident),* })*) => {$(
        const _: () = {
            fn rebuild(value: $name) -> impl Copy + Ordered + Display {
                match value { $($name::$value => $name::$value),* }
            }
            assert!(matches!($name::ALL, [$($name::$value),*]));
        };
    )*};
}

structs! {
    types::CdcGenerationId [Copy + Ordered] { at: Timestamp, id: Uuid }
    types::TabletReplica [Copy + Ordered] { host_id: Uuid, shard: i32 }
    types::TabletTaskInfo [Default + Ordered] { request_type: Option<String>,
        tablet_task_id: Option<Uuid>, request_time: Option<Timestamp>, sched_nr: Option<i64>,
        sched_time: Option<Timestamp>, repair_hosts_filter: Option<String>,
        repair_dcs_filter: Option<String> }
    types::RepairSchedulerConfig [Copy + Default + Ordered] { auto_repair_enabled: Option<bool>,
        auto_repair_threshold: Option<i64> }
    system::roles::Key [Ordered] { role: String }
    system::roles::Row [Default + Ordered] { can_login: Option<bool>, is_superuser: Option<bool>,
        member_of: BTreeSet<String>, salted_hash: Option<String> }
    system::role_members::Key [Ordered] { role: String }
    system::role_members::Clustering [Ordered] { member: String }
    system::role_members::Row [Ordered] { member: String }
    system::role_attributes::Key [Ordered] { role: String }
    system::role_attributes::Clustering [Ordered] { name: String }
    system::role_attributes::Row [Ordered] { name: String, value: String }
    system::role_permissions::Key [Ordered] { role: String }
    system::role_permissions::Clustering [Ordered] { resource: String }
    system::role_permissions::Row [Ordered] { resource: String, permissions: BTreeSet<String> }
    system::service_levels_v2::Key [Ordered] { service_level: String }
    system::service_levels_v2::Row [Copy + Default + Plain] { shares: Option<i32>,
        timeout: Option<CqlDuration>, workload_type: Option<WorkloadType> }
    system::audit_log::Key [Copy + Ordered] { date: Timestamp, node: IpAddr }
    system::audit_log::Clustering [Copy + Ordered] { event_time: Uuid }
    system::audit_log::Row [Ordered] { event_time: Uuid, category: String,
        consistency: Option<String>, error: Option<bool>, keyspace_name: Option<String>,
        operation: String, source: IpAddr, table_name: Option<String>, username: String }
    system::local::Key [Ordered] { key: String }
    system::local::Row [Ordered] { bootstrapped: Option<BootstrapState>, broadcast_address: IpAddr,
        cluster_name: String, cql_version: String, data_center: String,
        gossip_generation: Option<i32>, host_id: Uuid, listen_address: IpAddr,
        native_protocol_version: String, partitioner: String, rack: String, release_version: String,
        rpc_address: IpAddr, schema_version: Uuid, supported_features: Option<String>,
        tokens: BTreeSet<String>, truncated_at: BTreeMap<Uuid, Vec<u8>>,
        broadcast_port: Option<i32>, listen_port: Option<i32>, rpc_port: Option<i32> }
    system::peers::Key [Copy + Ordered] { peer: IpAddr }
    system::peers::Row [Default + Ordered] { data_center: Option<String>, host_id: Option<Uuid>,
        preferred_ip: Option<IpAddr>, rack: Option<String>, release_version: Option<String>,
        rpc_address: Option<IpAddr>, schema_version: Option<Uuid>,
        supported_features: Option<String>, tokens: BTreeSet<String> }
    system::peers_v2::Key [Copy + Ordered] { peer: IpAddr }
    system::peers_v2::Clustering [Copy + Ordered] { peer_port: i32 }
    system::peers_v2::Row [Ordered] { peer_port: i32, data_center: Option<String>,
        host_id: Option<Uuid>, native_address: Option<IpAddr>, native_port: Option<i32>,
        preferred_ip: Option<IpAddr>, preferred_port: Option<i32>, rack: Option<String>,
        release_version: Option<String>, schema_version: Option<Uuid>, tokens: BTreeSet<String> }
    system::scylla_local::Key [Ordered] { key: String }
    system::scylla_local::Row [Ordered] { value: String }
    system::truncated::Key [Copy + Ordered] { table_uuid: Uuid }
    system::truncated::Clustering [Copy + Ordered] { shard: i32 }
    system::truncated::Static [Copy + Default + Ordered] { truncated_at: Option<Timestamp> }
    system::truncated::Row [Copy + Ordered] { shard: i32, position: i32, segment_id: i64 }
    system::raft::Key [Copy + Ordered] { group_id: Uuid }
    system::raft::Clustering [Copy + Ordered] { index: i64 }
    system::raft::Static [Copy + Default + Ordered] { commit_idx: Option<i64>,
        snapshot_id: Option<Uuid>, vote: Option<Uuid>, vote_term: Option<i64>,
        committed_idx: Option<i64> }
    system::raft::Row [Ordered] { index: i64, data: Vec<u8>, term: i64 }
    system::raft_snapshots::Key [Copy + Ordered] { group_id: Uuid }
    system::raft_snapshots::Row [Copy + Ordered] { idx: i64, snapshot_id: Uuid, term: i64 }
    system::raft_snapshot_config::Key [Copy + Ordered] { group_id: Uuid }
    system::raft_snapshot_config::Clustering [Copy + Ordered] { disposition: Disposition,
        server_id: Uuid }
    system::raft_snapshot_config::Row [Copy + Ordered] { disposition: Disposition, server_id: Uuid,
        can_vote: bool }
    system::group0_history::Key [Ordered] { key: String }
    system::group0_history::Clustering [Copy + Ordered] { state_id: Uuid }
    system::group0_history::Row [Ordered] { state_id: Uuid, description: Option<String> }
    system::raft_groups::Key [Copy + Ordered] { shard: i16, group_id: Uuid }
    system::raft_groups::Clustering [Copy + Ordered] { index: i64 }
    system::raft_groups::Static [Copy + Default + Ordered] { commit_idx: Option<i64>,
        snapshot_id: Option<Uuid>, vote: Option<Uuid>, vote_term: Option<i64> }
    system::raft_groups::Row [Ordered] { index: i64, data: Vec<u8>, term: i64 }
    system::raft_groups_snapshots::Key [Copy + Ordered] { shard: i16, group_id: Uuid }
    system::raft_groups_snapshots::Row [Copy + Ordered] { idx: i64, snapshot_id: Uuid, term: i64 }
    system::raft_groups_snapshot_config::Key [Copy + Ordered] { shard: i16, group_id: Uuid }
    system::raft_groups_snapshot_config::Clustering [Copy + Ordered] { disposition: Disposition,
        server_id: Uuid }
    system::raft_groups_snapshot_config::Row [Copy + Ordered] { disposition: Disposition,
        server_id: Uuid, can_vote: bool }
    system::messina_raft_groups::Key [Copy + Ordered] { shard: i16, group_id: Uuid }
    system::messina_raft_groups::Row [Copy + Ordered] { first_token: i64, last_token: i64,
        last_write_time: i64, member_id: i64, table_id: Uuid }
    system::discovery::Key [Ordered] { key: String }
    system::discovery::Clustering [Copy + Ordered] { ip_addr: IpAddr }
    system::discovery::Row [Copy + Ordered] { ip_addr: IpAddr, raft_server_id: Uuid }
    system::batchlog_v2::Key [Copy + Ordered] { version: i32, stage: BatchStage, shard: i32 }
    system::batchlog_v2::Clustering [Copy + Ordered] { written_at: Timestamp, id: Uuid }
    system::batchlog_v2::Row [Ordered] { written_at: Timestamp, id: Uuid, data: Vec<u8> }
    system::messina_hints::Key [Copy + Ordered] { shard: i16, target: Uuid }
    system::messina_hints::Clustering [Copy + Ordered] { written_at: i64 }
    system::messina_hints::Row [Ordered] { written_at: i64, mutation: Vec<u8>, truncation: i64 }
    system::messina_view_checks::Key [Ordered] { key: String }
    system::messina_view_checks::Clustering [Copy + Ordered] { view_id: Uuid }
    system::messina_view_checks::Static [Default + Ordered] { lost_nodes: Option<BTreeSet<Uuid>> }
    system::messina_view_checks::Row [Ordered] { view_id: Uuid, is_base_done: bool, next_token: i64,
        reason: String }
    system::large_partitions::Key [Ordered] { keyspace_name: String, table_name: String }
    system::large_partitions::Clustering [Ordered] { sstable_name: String, partition_size: i64,
        partition_key: String }
    system::large_partitions::Row [Ordered] { sstable_name: String, partition_size: i64,
        partition_key: String, compaction_time: Timestamp, dead_rows: Option<i64>,
        range_tombstones: Option<i64>, rows: Option<i64> }
    system::large_rows::Key [Ordered] { keyspace_name: String, table_name: String }
    system::large_rows::Clustering [Ordered] { sstable_name: String, row_size: i64,
        partition_key: String, clustering_key: String }
    system::large_rows::Row [Ordered] { sstable_name: String, row_size: i64, partition_key: String,
        clustering_key: String, compaction_time: Timestamp }
    system::large_cells::Key [Ordered] { keyspace_name: String, table_name: String }
    system::large_cells::Clustering [Ordered] { sstable_name: String, cell_size: i64,
        partition_key: String, clustering_key: String, column_name: String }
    system::large_cells::Row [Ordered] { sstable_name: String, cell_size: i64,
        partition_key: String, clustering_key: String, column_name: String,
        collection_elements: Option<i64>, compaction_time: Timestamp }
    system::messina_spaces::Key [Copy + Ordered] { table_id: Uuid }
    system::messina_spaces::Clustering [Copy + Ordered] { first_token: i64, space: i64 }
    system::messina_spaces::Row [Copy + Ordered] { first_token: i64, space: i64, last_token: i64,
        state: SpaceState }
    system::messina_pending_spaces::Key [Copy + Ordered] { table_id: Uuid }
    system::messina_pending_spaces::Clustering [Copy + Ordered] { first_token: i64, space: i64 }
    system::messina_pending_spaces::Row [Copy + Ordered] { first_token: i64, space: i64,
        transition: Uuid }
    system::messina_columns::Key [Ordered] { keyspace_name: String, table_name: String }
    system::messina_columns::Clustering [Copy + Ordered] { number: i32 }
    system::messina_columns::Static [Copy + Ordered] { next_number: i32 }
    system::messina_columns::Row [Ordered] { number: i32, column_name: String, retired: bool,
        void_until: Option<i64> }
    system::messina_indexes::Key [Ordered] { keyspace_name: String, table_name: String }
    system::messina_indexes::Clustering [Ordered] { index_name: String }
    system::messina_indexes::Static [Copy + Ordered] { next_number: i32 }
    system::messina_indexes::Row [Ordered] { index_name: String, number: i32, is_local: bool,
        table_id: Option<Uuid> }
    system::messina_views::Key [Ordered] { keyspace_name: String, table_name: String }
    system::messina_views::Clustering [Ordered] { view_name: String }
    system::messina_views::Row [Ordered] { view_name: String, row_selection: Vec<u8>,
        synchronous_updates: bool }
    system::messina_types::Key [Ordered] { keyspace_name: String, type_name: String }
    system::messina_types::Row [Copy + Ordered] { added_fields: i32 }
    system::messina_view_updates::Key [Copy + Ordered] { shard: i16, version: i32 }
    system::messina_view_updates::Clustering [Copy + Ordered] { id: i64 }
    system::messina_view_updates::Row [Ordered] { id: i64, mutations: Vec<u8> }
    system::messina_view_builds::Key [Copy + Ordered] { view_id: Uuid }
    system::messina_view_builds::Clustering [Copy + Ordered] { host_id: Uuid }
    system::messina_view_builds::Static [Copy + Default + Ordered] { is_built: Option<bool> }
    system::messina_view_builds::Row [Ordered] { host_id: Uuid, ranges: BTreeMap<i64, i64> }
    system::topology::Key [Ordered] { key: String }
    system::topology::Clustering [Copy + Ordered] { host_id: Uuid }
    system::topology::Static [Ordered] { committed_cdc_generations: BTreeSet<CdcGenerationId>,
        enabled_features: BTreeSet<String>, fence_version: i64, global_requests: BTreeSet<Uuid>,
        global_topology_request: Option<GlobalRequest>, global_topology_request_id: Option<Uuid>,
        ignore_nodes: BTreeSet<Uuid>, new_cdc_generation_data_uuid: Option<Uuid>,
        new_keyspace_rf_change_data: Option<BTreeMap<String, String>>,
        new_keyspace_rf_change_ks_name: Option<String>, ongoing_restore_requests: BTreeSet<Uuid>,
        ongoing_rf_changes: BTreeSet<Uuid>, paused_rf_change_requests: BTreeSet<Uuid>,
        session: Option<Uuid>, tablet_balancing_enabled: Option<bool>,
        transition_state: Option<TransitionState>,
        unpublished_cdc_generations: BTreeSet<CdcGenerationId>, upgrade_state: Option<UpgradeState>,
        version: i64 }
    system::topology::Row [Ordered] { host_id: Uuid, cleanup_status: Option<CleanupStatus>,
        datacenter: String, ignore_msb: i32, intended_storage_mode: Option<String>,
        node_state: NodeState, num_tokens: i32, rack: String, rebuild_option: Option<String>,
        release_version: String, replaced_id: Option<Uuid>, request_id: Option<Uuid>,
        shard_count: i32, supported_features: BTreeSet<String>, tokens: BTreeSet<String>,
        tokens_string: Option<String>, topology_request: Option<NodeRequest>,
        broadcast_address: Option<IpAddr>, rpc_address: Option<IpAddr>, rpc_port: Option<i32> }
    system::topology_requests::Key [Copy + Ordered] { id: Uuid }
    system::topology_requests::Row [Default + Ordered] { done: Option<bool>,
        end_time: Option<Timestamp>, error: Option<String>,
        finalize_migration_ks_name: Option<String>, initiating_host: Option<Uuid>,
        new_keyspace_rf_change_data: Option<BTreeMap<String, String>>,
        new_keyspace_rf_change_ks_name: Option<String>, request_type: Option<String>,
        restore_snapshot_name: Option<String>, restore_table_id: Option<Uuid>,
        snapshot_expiry: Option<Timestamp>, snapshot_skip_flush: Option<bool>,
        snapshot_table_ids: Option<BTreeSet<Uuid>>, snapshot_tag: Option<String>,
        start_time: Option<Timestamp>, target_host: Option<Uuid>, truncate_table_id: Option<Uuid> }
    system::tablets::Key [Copy + Ordered] { table_id: Uuid }
    system::tablets::Clustering [Copy + Ordered] { last_token: i64 }
    system::tablets::Static [Ordered] { base_table: Option<Uuid>,
        isolated_tablet_for_merge: Option<i64>, keyspace_name: String,
        repair_scheduler_config: Option<RepairSchedulerConfig>, resize_seq_number: Option<i64>,
        resize_task_info: Option<TabletTaskInfo>, resize_type: Option<ResizeKind>,
        selected_tablets_for_merge: Option<Vec<i64>>, table_name: String, tablet_count: i32,
        target_pow2_tablet_count: Option<i64>, truncated_by: Option<Uuid>, ballot_floor: Option<i64>
        }
    system::tablets::Row [Ordered] { last_token: i64, migration_task_info: Option<TabletTaskInfo>,
        new_replicas: Option<Vec<TabletReplica>>, paxos_settled_before: Option<i64>,
        raft_first_token: Option<i64>, raft_founders: Option<i32>, raft_group_id: Option<Uuid>,
        raft_members: Option<BTreeMap<Uuid, i64>>, repair_incremental_mode: Option<RepairMode>,
        repair_task_info: Option<TabletTaskInfo>, repair_time: Option<Timestamp>,
        replicas: Vec<TabletReplica>, session: Option<Uuid>, snapshot_name: Option<String>,
        sstables_repaired_at: Option<i64>, stage: Option<TabletStage>,
        transition: Option<TabletTransition> }
    system::clients::Key [Copy + Ordered] { address: IpAddr }
    system::clients::Clustering [Copy + Ordered] { port: i32, client_type: ClientType }
    system::clients::Row [Ordered] { port: i32, client_type: ClientType,
        client_options: BTreeMap<String, String>, connection_stage: ConnectionStage,
        driver_name: Option<String>, driver_version: Option<String>, hostname: Option<String>,
        protocol_version: Option<i32>, scheduling_group: Option<String>, shard_id: i32,
        ssl_cipher_suite: Option<String>, ssl_enabled: bool, ssl_protocol: Option<String>,
        username: String }
    system::snapshots::Key [Ordered] { keyspace_name: String }
    system::snapshots::Clustering [Ordered] { table_name: String, snapshot_name: String }
    system::snapshots::Row [Ordered] { table_name: String, snapshot_name: String, live: i64,
        total: i64, created_at: Timestamp, expires_at: Option<Timestamp> }
    system::compaction_history::Key [Copy + Ordered] { id: Uuid }
    system::compaction_history::Row [Ordered] { bytes_in: i64, bytes_out: i64,
        columnfamily_name: String, compacted_at: Timestamp, compaction_properties: BTreeMap<String,
        String>, keyspace_name: String, rows_merged: BTreeMap<i32, i64> }
    system::table_estimates::Key [Ordered] { keyspace_name: String }
    system::table_estimates::Clustering [Ordered] { table_name: String, range_type: String,
        range_start: String, range_end: String }
    system::table_estimates::Row [Ordered] { table_name: String, range_type: String,
        range_start: String, range_end: String, mean_partition_size: i64, partitions_count: i64 }
    system::unsupported_features::Key [Ordered] { area: String }
    system::unsupported_features::Row [Ordered] { features: String }
    system::cluster_status::Key [Copy + Ordered] { peer: IpAddr }
    system::cluster_status::Row [Plain] { dc: String, draining: bool, excluded: bool, host_id: Uuid,
        load: String, owns: f32, rack: String, status: String, tokens: i32, up: bool }
    system::config::Key [Ordered] { name: String }
    system::config::Row [Ordered] { source: String, r#type: String, value: String }
    system::load_per_node::Key [Copy + Ordered] { node: Uuid }
    system::load_per_node::Row [Plain] { dc: String, draining: bool,
        effective_capacity: Option<i64>, excluded: bool, ip: Option<IpAddr>, rack: String,
        storage_allocated_load: Option<i64>, storage_allocated_utilization: Option<f64>,
        storage_capacity: Option<i64>, storage_load: Option<i64>, storage_utilization: Option<f64>,
        tablets_allocated: i64, tablets_allocated_per_shard: f64, up: bool }
    system::protocol_servers::Key [Ordered] { name: String }
    system::protocol_servers::Row [Ordered] { listen_addresses: Vec<String>, protocol: String,
        protocol_version: String }
    system::raft_state::Key [Copy + Ordered] { group_id: Uuid }
    system::raft_state::Clustering [Copy + Ordered] { disposition: Disposition, server_id: Uuid }
    system::raft_state::Row [Copy + Ordered] { disposition: Disposition, server_id: Uuid,
        can_vote: bool }
    system::runtime_info::Key [Ordered] { group: String }
    system::runtime_info::Clustering [Ordered] { item: String }
    system::runtime_info::Row [Ordered] { item: String, value: String }
    system::size_estimates::Key [Ordered] { keyspace_name: String }
    system::size_estimates::Clustering [Ordered] { table_name: String, range_start: String,
        range_end: String }
    system::size_estimates::Row [Ordered] { table_name: String, range_start: String,
        range_end: String, mean_partition_size: i64, partitions_count: i64 }
    system::index_info::Key [Ordered] { table_name: String }
    system::index_info::Clustering [Ordered] { index_name: String }
    system::index_info::Row [Ordered] { index_name: String, value: Option<Vec<u8>> }
    system::tablet_sizes::Key [Copy + Ordered] { table_id: Uuid }
    system::tablet_sizes::Clustering [Copy + Ordered] { last_token: i64 }
    system::tablet_sizes::Row [Ordered] { last_token: i64, missing_replicas: BTreeSet<Uuid>,
        replicas: BTreeMap<Uuid, i64> }
    system::token_ring::Key [Ordered] { keyspace_name: String }
    system::token_ring::Clustering [Ordered] { table_name: String, start_token: String,
        endpoint: IpAddr }
    system::token_ring::Row [Ordered] { table_name: String, start_token: String, endpoint: IpAddr,
        dc: String, end_token: String, rack: String }
    system::versions::Key [Ordered] { key: String }
    system::versions::Row [Ordered] { build_id: String, build_mode: String, version: String }
    system::batchlog::Key [Copy + Ordered] { id: Uuid }
    system::batchlog::Row [Ordered] { data: Vec<u8>, version: i32, written_at: Timestamp }
    system::built_views::Key [Ordered] { keyspace_name: String }
    system::built_views::Clustering [Ordered] { view_name: String }
    system::built_views::Row [Ordered] { view_name: String, status_replicated: bool }
    system::view_build_status_v2::Key [Ordered] { keyspace_name: String, view_name: String }
    system::view_build_status_v2::Clustering [Copy + Ordered] { host_id: Uuid }
    system::view_build_status_v2::Row [Copy + Ordered] { host_id: Uuid, status: ViewBuildStatus }
    system::views_builds_in_progress::Key [Ordered] { keyspace_name: String }
    system::views_builds_in_progress::Clustering [Ordered] { view_name: String }
    system::views_builds_in_progress::Row [Ordered] { view_name: String, generation_number: i32,
        last_token: Option<String> }
    system_auth::roles::Key [Ordered] { role: String }
    system_auth::roles::Row [Default + Ordered] { can_login: Option<bool>,
        is_superuser: Option<bool>, member_of: BTreeSet<String>, salted_hash: Option<String> }
    system_auth::role_members::Key [Ordered] { role: String }
    system_auth::role_members::Clustering [Ordered] { member: String }
    system_auth::role_members::Row [Ordered] { member: String }
    system_auth::role_attributes::Key [Ordered] { role: String }
    system_auth::role_attributes::Clustering [Ordered] { name: String }
    system_auth::role_attributes::Row [Ordered] { name: String, value: String }
    system_auth::role_permissions::Key [Ordered] { role: String }
    system_auth::role_permissions::Clustering [Ordered] { resource: String }
    system_auth::role_permissions::Row [Ordered] { resource: String, permissions: BTreeSet<String> }
    system_distributed::service_levels::Key [Ordered] { service_level: String }
    system_distributed::service_levels::Row [Copy + Default + Plain] { shares: Option<i32>,
        timeout: Option<CqlDuration>, workload_type: Option<WorkloadType> }
    system_schema::keyspaces::Key [Ordered] { keyspace_name: String }
    system_schema::keyspaces::Row [Ordered] { durable_writes: bool,
        next_replication: Option<BTreeMap<String, String>>, replication: BTreeMap<String, String>,
        replication_v2: Option<BTreeMap<String, String>> }
    system_schema::scylla_keyspaces::Key [Ordered] { keyspace_name: String }
    system_schema::scylla_keyspaces::Row [Default + Ordered] { consistency: Option<String>,
        initial_tablets: Option<i32>, storage_options: Option<BTreeMap<String, String>>,
        storage_type: Option<String> }
    system_schema::tables::Key [Ordered] { keyspace_name: String }
    system_schema::tables::Clustering [Ordered] { table_name: String }
    system_schema::tables::Row [Plain] { table_name: String, bloom_filter_fp_chance: f64,
        caching: BTreeMap<String, String>, comment: String, compaction: BTreeMap<String, String>,
        compression: BTreeMap<String, String>, crc_check_chance: f64,
        dclocal_read_repair_chance: Option<f64>, default_time_to_live: i32,
        extensions: BTreeMap<String, Vec<u8>>, flags: BTreeSet<String>, gc_grace_seconds: i32,
        id: Uuid, max_index_interval: i32, memtable_flush_period_in_ms: i32,
        min_index_interval: i32, read_repair_chance: Option<f64>, speculative_retry: String,
        additional_write_policy: Option<String>, allow_auto_snapshot: Option<bool>,
        cdc: Option<bool>, incremental_backups: Option<bool>, memtable: Option<String>,
        read_repair: Option<String> }
    system_schema::scylla_tables::Key [Ordered] { keyspace_name: String }
    system_schema::scylla_tables::Clustering [Ordered] { table_name: String }
    system_schema::scylla_tables::Row [Ordered] { table_name: String, cdc: Option<BTreeMap<String,
        String>>, committed_by_group0: Option<bool>, in_memory: Option<bool>,
        large_data_guardrails_enabled: Option<bool>, partitioner: Option<String>,
        storage_engine: Option<String>, tablets: Option<BTreeMap<String, String>>,
        version: Option<Uuid> }
    system_schema::columns::Key [Ordered] { keyspace_name: String }
    system_schema::columns::Clustering [Ordered] { table_name: String, column_name: String }
    system_schema::columns::Row [Ordered] { table_name: String, column_name: String,
        clustering_order: ClusteringOrder, column_name_bytes: Vec<u8>, kind: ColumnRole,
        position: i32, r#type: String }
    system_schema::view_virtual_columns::Key [Ordered] { keyspace_name: String }
    system_schema::view_virtual_columns::Clustering [Ordered] { table_name: String,
        column_name: String }
    system_schema::view_virtual_columns::Row [Ordered] { table_name: String, column_name: String,
        clustering_order: ClusteringOrder, column_name_bytes: Vec<u8>, kind: ColumnRole,
        position: i32, r#type: String }
    system_schema::computed_columns::Key [Ordered] { keyspace_name: String }
    system_schema::computed_columns::Clustering [Ordered] { table_name: String, column_name: String
        }
    system_schema::computed_columns::Row [Ordered] { table_name: String, column_name: String,
        computation: Vec<u8> }
    system_schema::column_masks::Key [Ordered] { keyspace_name: String }
    system_schema::column_masks::Clustering [Ordered] { table_name: String, column_name: String }
    system_schema::column_masks::Row [Ordered] { table_name: String, column_name: String,
        function_argument_nulls: Vec<bool>, function_argument_types: Vec<String>,
        function_argument_values: Vec<String>, function_keyspace: String, function_name: String }
    system_schema::dropped_columns::Key [Ordered] { keyspace_name: String }
    system_schema::dropped_columns::Clustering [Ordered] { table_name: String, column_name: String }
    system_schema::dropped_columns::Row [Ordered] { table_name: String, column_name: String,
        dropped_time: Timestamp, r#type: String, kind: Option<ColumnRole> }
    system_schema::triggers::Key [Ordered] { keyspace_name: String }
    system_schema::triggers::Clustering [Ordered] { table_name: String, trigger_name: String }
    system_schema::triggers::Row [Ordered] { table_name: String, trigger_name: String,
        options: BTreeMap<String, String> }
    system_schema::views::Key [Ordered] { keyspace_name: String }
    system_schema::views::Clustering [Ordered] { view_name: String }
    system_schema::views::Row [Plain] { view_name: String, base_table_id: Uuid,
        base_table_name: String, bloom_filter_fp_chance: f64, caching: BTreeMap<String, String>,
        comment: String, compaction: BTreeMap<String, String>, compression: BTreeMap<String,
        String>, crc_check_chance: f64, dclocal_read_repair_chance: Option<f64>,
        default_time_to_live: i32, extensions: BTreeMap<String, Vec<u8>>, gc_grace_seconds: i32,
        id: Uuid, include_all_columns: bool, max_index_interval: i32,
        memtable_flush_period_in_ms: i32, min_index_interval: i32, read_repair_chance: Option<f64>,
        speculative_retry: String, where_clause: String, additional_write_policy: Option<String>,
        allow_auto_snapshot: Option<bool>, cdc: Option<bool>, incremental_backups: Option<bool>,
        memtable: Option<String>, read_repair: Option<String> }
    system_schema::indexes::Key [Ordered] { keyspace_name: String }
    system_schema::indexes::Clustering [Ordered] { table_name: String, index_name: String }
    system_schema::indexes::Row [Ordered] { table_name: String, index_name: String, kind: IndexKind,
        options: BTreeMap<String, String> }
    system_schema::types::Key [Ordered] { keyspace_name: String }
    system_schema::types::Clustering [Ordered] { type_name: String }
    system_schema::types::Row [Ordered] { type_name: String, field_names: Vec<String>,
        field_types: Vec<String> }
    system_schema::functions::Key [Ordered] { keyspace_name: String }
    system_schema::functions::Clustering [Ordered] { function_name: String,
        argument_types: Vec<String> }
    system_schema::functions::Row [Ordered] { function_name: String, argument_types: Vec<String>,
        argument_names: Vec<String>, body: String, called_on_null_input: bool, language: String,
        return_type: String }
    system_schema::aggregates::Key [Ordered] { keyspace_name: String }
    system_schema::aggregates::Clustering [Ordered] { aggregate_name: String,
        argument_types: Vec<String> }
    system_schema::aggregates::Row [Ordered] { aggregate_name: String, argument_types: Vec<String>,
        final_func: Option<String>, initcond: Option<String>, return_type: String,
        state_func: String, state_type: String }
    system_schema::scylla_aggregates::Key [Ordered] { keyspace_name: String }
    system_schema::scylla_aggregates::Clustering [Ordered] { aggregate_name: String,
        argument_types: Vec<String> }
    system_schema::scylla_aggregates::Row [Ordered] { aggregate_name: String,
        argument_types: Vec<String>, reduce_func: Option<String>, state_type: Option<String> }
    system_traces::sessions::Key [Copy + Ordered] { session_id: Uuid }
    system_traces::sessions::Row [Ordered] { client: IpAddr, command: String, coordinator: IpAddr,
        coordinator_port: i32, duration: i32, parameters: BTreeMap<String, String>, request: String,
        started_at: Timestamp }
    system_traces::events::Key [Copy + Ordered] { session_id: Uuid }
    system_traces::events::Clustering [Copy + Ordered] { event_id: Uuid }
    system_traces::events::Row [Ordered] { event_id: Uuid, activity: String, source: IpAddr,
        source_elapsed: i32, source_port: i32, thread: String }
    system_traces::node_slow_query_log::Key [Copy + Ordered] { start_time: Uuid }
    system_traces::node_slow_query_log::Clustering [Copy + Ordered] { node_ip: IpAddr, shard: i32 }
    system_traces::node_slow_query_log::Row [Ordered] { node_ip: IpAddr, shard: i32,
        command: String, date: Timestamp, duration: i32, parameters: BTreeMap<String, String>,
        session_id: Uuid, source_ip: IpAddr, table_names: BTreeSet<String>, username: Option<String>
        }
    system_views::clients::Key [Copy + Ordered] { address: IpAddr }
    system_views::clients::Clustering [Copy + Ordered] { port: i32 }
    system_views::clients::Row [Ordered] { port: i32, client_options: BTreeMap<String, String>,
        connection_stage: String, driver_name: Option<String>, driver_version: Option<String>,
        hostname: Option<String>, protocol_version: Option<i32>, ssl_cipher_suite: Option<String>,
        ssl_enabled: bool, ssl_protocol: Option<String>, username: String,
        keyspace_name: Option<String>, request_count: i64 }
    system_views::caches::Key [Ordered] { name: String }
    system_views::caches::Row [Copy + Plain] { capacity_bytes: Option<i64>,
        entry_count: Option<i32>, hit_count: Option<i64>, hit_ratio: Option<f64>,
        recent_hit_rate_per_second: Option<i64>, recent_request_rate_per_second: Option<i64>,
        request_count: Option<i64>, size_bytes: i64 }
    system_views::disk_usage::Key [Ordered] { keyspace_name: String, table_name: String }
    system_views::disk_usage::Row [Copy + Ordered] { mebibytes: i64 }
    system_views::settings::Key [Ordered] { name: String }
    system_views::settings::Row [Default + Ordered] { value: Option<String> }
    system_views::sstable_tasks::Key [Ordered] { keyspace_name: String }
    system_views::sstable_tasks::Clustering [Ordered] { table_name: String, task_id: Uuid }
    system_views::sstable_tasks::Row [Plain] { table_name: String, task_id: Uuid,
        completion_ratio: Option<f64>, kind: String, progress: i64, sstables: Option<i32>,
        target_directory: String, total: Option<i64>, unit: String }
    system_views::system_properties::Key [Ordered] { name: String }
    system_views::system_properties::Row [Ordered] { value: String }
    system_views::coordinator_read_latency::Key [Ordered] { keyspace_name: String,
        table_name: String }
    system_views::coordinator_read_latency::Row [Copy + Plain] { count: i64, max_ms: f64,
        p50th_ms: f64, p99th_ms: f64, per_second: f64 }
    system_views::coordinator_scan_latency::Key [Ordered] { keyspace_name: String,
        table_name: String }
    system_views::coordinator_scan_latency::Row [Copy + Plain] { count: i64, max_ms: f64,
        p50th_ms: f64, p99th_ms: f64, per_second: f64 }
    system_views::coordinator_write_latency::Key [Ordered] { keyspace_name: String,
        table_name: String }
    system_views::coordinator_write_latency::Row [Copy + Plain] { count: i64, max_ms: f64,
        p50th_ms: f64, p99th_ms: f64, per_second: f64 }
    system_views::local_read_latency::Key [Ordered] { keyspace_name: String, table_name: String }
    system_views::local_read_latency::Row [Copy + Plain] { count: i64, max_ms: f64, p50th_ms: f64,
        p99th_ms: f64, per_second: f64 }
    system_views::local_scan_latency::Key [Ordered] { keyspace_name: String, table_name: String }
    system_views::local_scan_latency::Row [Copy + Plain] { count: i64, max_ms: f64, p50th_ms: f64,
        p99th_ms: f64, per_second: f64 }
    system_views::local_write_latency::Key [Ordered] { keyspace_name: String, table_name: String }
    system_views::local_write_latency::Row [Copy + Plain] { count: i64, max_ms: f64, p50th_ms: f64,
        p99th_ms: f64, per_second: f64 }
    system_virtual_schema::keyspaces::Key [Ordered] { keyspace_name: String }
    system_virtual_schema::keyspaces::Row [Copy + Default + Ordered] {}
    system_virtual_schema::tables::Key [Ordered] { keyspace_name: String }
    system_virtual_schema::tables::Clustering [Ordered] { table_name: String }
    system_virtual_schema::tables::Row [Ordered] { table_name: String, comment: String }
    system_virtual_schema::columns::Key [Ordered] { keyspace_name: String }
    system_virtual_schema::columns::Clustering [Ordered] { table_name: String, column_name: String }
    system_virtual_schema::columns::Row [Ordered] { table_name: String, column_name: String,
        clustering_order: ClusteringOrder, column_name_bytes: Vec<u8>, kind: ColumnRole,
        position: i32, r#type: String }
}

constructors! {
    system::role_permissions::Row(String)
    system::audit_log::Row(Uuid, String, String, IpAddr, String)
    system::peers_v2::Row(i32)
    system::group0_history::Row(Uuid)
    system::large_partitions::Row(String, i64, String, Timestamp)
    system::large_cells::Row(String, i64, String, String, String, Timestamp)
    system::messina_columns::Row(i32, String, bool)
    system::messina_indexes::Row(String, i32, bool)
    system::topology::Static(i64, i64)
    system::tablets::Static(String, String, i32)
    system::tablets::Row(i64, Vec<TabletReplica>)
    system::clients::Row(i32, ClientType, BTreeMap<String, String>, ConnectionStage, i32, bool,
        String)
    system::snapshots::Row(String, String, i64, i64, Timestamp)
    system::compaction_history::Row(i64, i64, String, Timestamp, BTreeMap<String, String>, String)
    system::load_per_node::Row(String, bool, bool, String, i64, f64, bool)
    system::index_info::Row(String)
    system::views_builds_in_progress::Row(String, i32)
    system_auth::role_permissions::Row(String)
    system_schema::keyspaces::Row(bool, BTreeMap<String, String>)
    system_schema::scylla_tables::Row(String)
    system_schema::dropped_columns::Row(String, String, Timestamp, String)
    system_schema::aggregates::Row(String, Vec<String>, String, String, String)
    system_schema::scylla_aggregates::Row(String, Vec<String>)
    system_traces::sessions::Row(IpAddr, String, IpAddr, i32, i32, String, Timestamp)
    system_traces::node_slow_query_log::Row(IpAddr, i32, String, Timestamp, i32, Uuid, IpAddr)
    system_views::clients::Row(i32, BTreeMap<String, String>, String, bool, String, i64)
    system_views::caches::Row(i64)
    system_views::sstable_tasks::Row(String, Uuid, String, i64, String, String)
}

enums! {
    WorkloadType { Interactive, Batch }
    BootstrapState { NeedsBootstrap, InProgress, Completed, Decommissioned }
    Disposition { Current, Previous }
    ClusteringOrder { None, Asc, Desc }
    ColumnRole { PartitionKey, Clustering, Static, Regular }
    IndexKind { Composites, Keys, Custom }
    BatchStage { Initial, FailedReplay }
    SpaceState { Live, Dead }
    NodeState { None, Bootstrapping, Replacing, Normal, Decommissioning, Removing, Rebuilding, Left
        }
    NodeRequest { Join, Leave, Remove, Replace, Rebuild }
    GlobalRequest { NewCdcGeneration, Cleanup, KeyspaceRfChange, TruncateTable, SnapshotTables,
        NoopRequest, FinalizeMigration, Quiesce, RestoreTablets }
    TransitionState { JoinGroup0, CommitCdcGeneration, TabletDraining, WriteBothReadOld,
        WriteBothReadNew, TabletMigration, TabletResizeFinalization, LeftTokenRing,
        RollbackToNormal, TruncateTable, SnapshotTables, Lock }
    CleanupStatus { Clean, Needed, Running }
    UpgradeState { NotUpgraded, BuildCoordinatorState, Done }
    TabletStage { AllowWriteBothReadOld, WriteBothReadOld, RebuildRepair, Streaming,
        WriteBothReadNew, UseNew, Cleanup, EndMigration, WriteBothReadOldFallbackCleanup,
        CleanupTarget, RevertMigration, Repair, EndRepair, Restore }
    TabletTransition { Migration, IntranodeMigration, Rebuild, RebuildV2, Repair, Restore }
    ResizeKind { None, Split, Merge }
    RepairMode { Incremental, Full, Disabled }
    ClientType { Cql }
    ConnectionStage { Establishing, Authenticating, Ready }
    ViewBuildStatus { Started, Success }
}
