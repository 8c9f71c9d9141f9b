//! Every generated struct and enum that release 0.5 added, used in the ways that a change would break.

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

/// Reads each field of a struct that may gain more, and requires its traits.
macro_rules! extended {
    ($($($name:ident)::+ [$($traits:tt)+] { $($field:ident: $ty:ty),* })*) => {$(
        const _: () = {
            fn read(value: $($name)::+) -> impl $($traits)+ {
                $(let _: &$ty = &value.$field;)*
                value
            }
        };
    )*};
}

structs! {
    types::Cidr [Copy + Ordered] { address: IpAddr, prefix_length: i16 }
    types::RangeLoad [Copy + Ordered] { first_token: i64, last_token: i64, amount: i64 }
    system::messina_backup_schedule::Key [Ordered] { key: String }
    system::messina_backup_schedule::Row [Ordered] { addresses: BTreeSet<String>, base_needed_since:
        Option<i64>, endpoint: Option<String>, good_backup_id: Option<String>, good_bytes:
        Option<i64>, good_snapshot_time: Option<Timestamp>, good_warning: Option<String>,
        interval_seconds: i64, is_marker_written: bool, is_paused: bool, is_prune_pending: bool,
        is_taking_over: bool, is_virtual_hosted: bool, keep_count: Option<i64>, keep_seconds:
        Option<i64>, location: String, marker_id: Uuid, marker_lineage: Uuid, marker_sequence: i64,
        owner_id: Option<Uuid>, region: Option<String>, requested_at: Option<Timestamp>,
        run_backup_id: Option<String>, run_id: Option<Uuid>, run_job: Option<BackupJob>, run_phase:
        Option<BackupPhase>, run_started_at: Option<Timestamp>, set_at: Timestamp, suspension:
        Option<String>, timeline: Option<Uuid>, verify_seconds: Option<i64> }
    system::messina_backup_outcomes::Key [Ordered] { key: String }
    system::messina_backup_outcomes::Clustering [Copy + Ordered] { job: BackupJob }
    system::messina_backup_outcomes::Row [Ordered] { job: BackupJob, backup_id: Option<String>,
        ended_at: Timestamp, error: Option<String>, failures: i64, started_at: Timestamp }
    system::messina_backup_imports::Key [Ordered] { key: String }
    system::messina_backup_imports::Clustering [Copy + Ordered] { table_id: Uuid }
    system::messina_backup_imports::Row [Copy + Ordered] { table_id: Uuid, since: i64 }
    system::messina_cdc_logs::Key [Ordered] { keyspace_name: String, table_name: String }
    system::messina_cdc_logs::Row [Copy + Ordered] { log_id: Uuid, created_at: i64, generation: i64,
        former_ttl: Option<i32>, ttl_raised_at: Option<i64> }
    system::cdc_timestamps::Key [Ordered] { keyspace_name: String, table_name: String }
    system::cdc_timestamps::Clustering [Copy + Ordered] { timestamp: Timestamp }
    system::cdc_timestamps::Row [Copy + Ordered] { timestamp: Timestamp }
    system::cdc_streams::Key [Ordered] { keyspace_name: String, table_name: String }
    system::cdc_streams::Clustering [Ordered] { timestamp: Timestamp, stream_state: i8, stream_id:
        Vec<u8> }
    system::cdc_streams::Row [Ordered] { timestamp: Timestamp, stream_state: i8, stream_id: Vec<u8>
        }
    system::messina_healing::Key [Ordered] { key: String }
    system::messina_healing::Clustering [Copy + Ordered] { host_id: Uuid }
    system::messina_healing::Static [Copy + Default + Ordered] { is_enabled: Option<bool> }
    system::messina_healing::Row [Copy + Ordered] { host_id: Uuid, maintenance_until:
        Option<Timestamp>, out_since: Option<Timestamp> }
    system::messina_purge_holds::Key [Copy + Ordered] { table_id: Uuid }
    system::messina_purge_holds::Clustering [Copy + Ordered] { host_id: Uuid }
    system::messina_purge_holds::Row [Ordered] { host_id: Uuid, arrivals: Option<BTreeSet<Uuid>>,
        held_at: i64, is_released: bool, since: i64 }
    system::messina_retained_ranges::Key [Copy + Ordered] { table_id: Uuid }
    system::messina_retained_ranges::Clustering [Copy + Ordered] { first_token: i64, space: i64 }
    system::messina_retained_ranges::Row [Copy + Ordered] { first_token: i64, space: i64, held_at:
        i64, last_token: i64, truncation: i64 }
    system::network_permissions::Key [Ordered] { role: String }
    system::network_permissions::Row [Default + Ordered] { dcs: Option<BTreeSet<String>> }
    system::cidr_permissions::Key [Ordered] { role: String }
    system::cidr_permissions::Row [Default + Ordered] { cidr_groups: Option<BTreeSet<String>> }
    system::messina_aggregates::Key [Ordered] { keyspace_name: String }
    system::messina_aggregates::Clustering [Ordered] { aggregate_name: String, argument_types:
        Vec<String> }
    system::messina_aggregates::Row [Ordered] { aggregate_name: String, argument_types: Vec<String>,
        initial_state: Vec<u8> }
    system::messina_constraints::Key [Ordered] { keyspace_name: String, table_name: String }
    system::messina_constraints::Clustering [Ordered] { column_name: String, position: i32 }
    system::messina_constraints::Row [Ordered] { column_name: String, position: i32, kind: String,
        comparison: Option<String>, operand: Option<String>, value: Option<Vec<u8>> }
    system::messina_ttl_columns::Key [Ordered] { keyspace_name: String, table_name: String }
    system::messina_ttl_columns::Row [Ordered] { column_name: String }
    system::messina_keyspace_annotations::Key [Ordered] { keyspace_name: String }
    system::messina_keyspace_annotations::Clustering [Ordered] { type_name: String, field_position:
        i32 }
    system::messina_keyspace_annotations::Row [Ordered] { type_name: String, field_position: i32,
        comment: Option<String>, security_label: Option<String> }
    system::messina_table_annotations::Key [Ordered] { keyspace_name: String, table_name: String }
    system::messina_table_annotations::Clustering [Ordered] { column_name: String }
    system::messina_table_annotations::Row [Ordered] { column_name: String, comment: Option<String>,
        security_label: Option<String> }
    system::messina_row_ttl_scans::Key [Ordered] { key: String }
    system::messina_row_ttl_scans::Clustering [Copy + Ordered] { table_id: Uuid }
    system::messina_row_ttl_scans::Row [Ordered] { table_id: Uuid, ranges: BTreeMap<i64, i64>,
        started_at: Timestamp, ttl_column: String }
    system::messina_load_profiles::Key [Copy + Ordered] { table_id: Uuid }
    system::messina_load_profiles::Clustering [Ordered] { measure: String }
    system::messina_load_profiles::Row [Ordered] { measure: String, base: i64, ranges:
        Vec<RangeLoad> }
    system_auth::network_permissions::Key [Ordered] { role: String }
    system_auth::network_permissions::Row [Default + Ordered] { dcs: Option<BTreeSet<String>> }
    system_auth::cidr_permissions::Key [Ordered] { role: String }
    system_auth::cidr_permissions::Row [Default + Ordered] { cidr_groups: Option<BTreeSet<String>> }
    system_auth::cidr_groups::Key [Ordered] { cidr_group: String }
    system_auth::cidr_groups::Row [Default + Ordered] { cidrs: Option<BTreeSet<Cidr>> }
    system_distributed::cdc_generation_timestamps::Key [Ordered] { key: String }
    system_distributed::cdc_generation_timestamps::Clustering [Copy + Ordered] { time: Timestamp }
    system_distributed::cdc_generation_timestamps::Row [Copy + Ordered] { time: Timestamp, expired:
        Option<Timestamp> }
    system_distributed::cdc_streams_descriptions_v2::Key [Copy + Ordered] { time: Timestamp }
    system_distributed::cdc_streams_descriptions_v2::Clustering [Copy + Ordered] { range_end: i64 }
    system_distributed::cdc_streams_descriptions_v2::Row [Ordered] { range_end: i64, streams:
        BTreeSet<Vec<u8>> }
    system_views::schema_comments::Key [Ordered] { object_type: String, keyspace_name: String }
    system_views::schema_comments::Clustering [Ordered] { table_name: String, column_name: String,
        udt_name: String, field_name: String }
    system_views::schema_comments::Row [Ordered] { table_name: String, column_name: String,
        udt_name: String, field_name: String, comment: String }
    system_views::schema_security_labels::Key [Ordered] { object_type: String, keyspace_name: String
        }
    system_views::schema_security_labels::Clustering [Ordered] { table_name: String, column_name:
        String, udt_name: String, field_name: String }
    system_views::schema_security_labels::Row [Ordered] { table_name: String, column_name: String,
        udt_name: String, field_name: String, security_label: String }
}

extended! {
    system::messina_raft_groups::extended::Row [Plain] { first_token: i64, last_token: i64,
        last_write_time: i64, member_id: i64, table_id: Uuid, transactions: Option<Vec<u8>> }
    system::messina_indexes::extended::Static [Plain] { next_number: i32, build_failure:
        Option<String> }
    system::messina_indexes::extended::Row [Plain] { index_name: String, number: i32, is_local:
        bool, table_id: Option<Uuid> }
    system::topology::extended::Static [Plain] { committed_cdc_generations:
        BTreeSet<CdcGenerationId>, enabled_features: BTreeSet<String>, fence_version: i64,
        global_requests: BTreeSet<Uuid>, global_topology_request: Option<GlobalRequest>,
        global_topology_request_id: Option<Uuid>, ignore_nodes: BTreeSet<Uuid>,
        new_cdc_generation_data_uuid: Option<Uuid>, new_keyspace_rf_change_data:
        Option<BTreeMap<String, String>>, new_keyspace_rf_change_ks_name: Option<String>,
        ongoing_restore_requests: BTreeSet<Uuid>, ongoing_rf_changes: BTreeSet<Uuid>,
        paused_rf_change_requests: BTreeSet<Uuid>, session: Option<Uuid>, tablet_balancing_enabled:
        Option<bool>, transition_state: Option<TransitionState>, unpublished_cdc_generations:
        BTreeSet<CdcGenerationId>, upgrade_state: Option<UpgradeState>, version: i64 }
    system::topology::extended::Row [Plain] { host_id: Uuid, cleanup_status: Option<CleanupStatus>,
        datacenter: String, ignore_msb: i32, intended_storage_mode: Option<String>, node_state:
        NodeState, num_tokens: i32, rack: String, rebuild_option: Option<String>, release_version:
        String, replaced_id: Option<Uuid>, request_id: Option<Uuid>, shard_count: i32,
        supported_features: BTreeSet<String>, tokens: BTreeSet<String>, tokens_string:
        Option<String>, topology_request: Option<NodeRequest>, broadcast_address: Option<IpAddr>,
        rpc_address: Option<IpAddr>, rpc_port: Option<i32>, node_name: Option<String>,
        decommissioned: Option<bool> }
    system::tablets::extended::Static [Plain] { base_table: Option<Uuid>, isolated_tablet_for_merge:
        Option<i64>, keyspace_name: String, repair_scheduler_config: Option<RepairSchedulerConfig>,
        resize_seq_number: Option<i64>, resize_task_info: Option<TabletTaskInfo>, resize_type:
        Option<ResizeKind>, selected_tablets_for_merge: Option<Vec<i64>>, table_name: String,
        tablet_count: i32, target_pow2_tablet_count: Option<i64>, truncated_by: Option<Uuid>,
        ballot_floor: Option<i64> }
    system::tablets::extended::Row [Plain] { last_token: i64, migration_task_info:
        Option<TabletTaskInfo>, new_replicas: Option<Vec<TabletReplica>>, paxos_settled_before:
        Option<i64>, raft_first_token: Option<i64>, raft_founders: Option<i32>, raft_group_id:
        Option<Uuid>, raft_members: Option<BTreeMap<Uuid, i64>>, repair_incremental_mode:
        Option<RepairMode>, repair_task_info: Option<TabletTaskInfo>, repair_time:
        Option<Timestamp>, replicas: Vec<TabletReplica>, session: Option<Uuid>, snapshot_name:
        Option<String>, sstables_repaired_at: Option<i64>, stage: Option<TabletStage>, transition:
        Option<TabletTransition>, raft_first_founder: Option<i64>, raft_founding_time: Option<i64> }
    system_schema::scylla_keyspaces::extended::Row [Default + Plain] { consistency: Option<String>,
        initial_tablets: Option<i32>, storage_options: Option<BTreeMap<String, String>>,
        storage_type: Option<String>, leader_data_center: Option<String> }
}

constructors! {
    system::messina_backup_outcomes::Row(BackupJob, Timestamp, i64, Timestamp)
    system::messina_cdc_logs::Row(Uuid, i64, i64)
    system::messina_healing::Row(Uuid)
    system::messina_purge_holds::Row(Uuid, i64, bool, i64)
    system::messina_constraints::Row(String, i32, String)
    system::messina_keyspace_annotations::Row(String, i32)
    system::messina_table_annotations::Row(String)
    system_distributed::cdc_generation_timestamps::Row(Timestamp)
}

enums! {
    BackupJob { Backup, Verification, Prune }
    BackupPhase { Snapshots, Upload, Manifest, Cleanup }
}
