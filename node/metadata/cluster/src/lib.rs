//! The cluster as a value: schema, nodes, tablets, replicas; immutable and pure.
//!
//! ```text
//! local store ── SystemTableCache ──► load ──► ClusterState ── Arc ──► every shard, every request
//!                    │                        │
//!                    └─ changed rows ─► reload┘    costs what has changed
//! ```
//!
//! A request loads the state once and uses it to its end; nothing here waits, locks or asks a clock.

mod annotation_rows;
pub mod backups;
pub mod bugs;
mod cdc_rows;
mod column_rule_rows;
mod conversion;
mod dependent_rows;
mod drain;
mod feature;
mod former_tables;
mod function_rows;
mod healing;
mod hex_id;
mod identity;
mod incarnation;
mod incomplete_ranges;
mod load;
mod load_error;
mod load_profile;
mod load_table;
mod load_topology;
mod node_load;
mod nodes;
mod purge_holds;
mod raft_group;
mod reload;
mod remedies;
mod repair;
mod requests;
mod restore_marker;
mod ring;
mod row_difference;
mod schema_events;
mod schema_rows;
mod standby_loss;
mod standby_rows;
mod state;
mod system_cache;
mod system_keyspaces;
mod tablet;
mod tablets;
mod token_ranges;
mod topology;
mod transition;
mod view_builds;

pub use cdc_rows::{cdc_generation_rows, cdc_streams_timestamp};
pub use conversion::{Conversion, ConversionStage};
pub use drain::{Drain, VersionHold};
pub use feature::{ClusterFeature, PREVIOUS_RELEASE};
pub use former_tables::{former_table_rows, retyped_columns, was_renamed, wire_type};
pub use healing::Healing;
pub use hex_id::HexId;
pub use identity::StoredIdentity;
pub use incarnation::truncation_id;
pub use incomplete_ranges::{IncompleteChange, IncompleteRange};
pub use load::{SCHEMA_VERSION_KEY, load};
pub use load_error::LoadError;
pub use load_profile::{
    LoadProfile, LoadProfiles, Measure, ProfileChange, RangeLoad, load_profiles,
};
pub use load_topology::{CANCELLED, FORCED};
pub use node_load::NodeLoad;
pub use nodes::{NodeIter, NodeMap};
pub use purge_holds::{PurgeHold, RetainedRange, empty_at};
pub use raft_group::{Founding, MERGE_TASK, Merged, RaftGroup};
pub use reload::{Reloaded, reload, reload_schema};
pub use remedies::{FollowUp, REPLACE_NODE, Remedy, remedies};
pub use repair::RepairRecord;
pub use requests::{LocalProgress, TopologyRequest};
pub use restore_marker::RestoreMarker;
pub use ring::Ring;
pub use schema_events::schema_events;
pub use schema_rows::{ColumnPart, rows_of_delta, rows_of_keyspace};
pub use standby_loss::standby_loss_rows;
pub use state::{ClusterState, JoinOptions, LocalNode, SpaceAssignment, history_key};
pub use system_cache::{RowCursor, SystemTableCache};
pub use system_keyspaces::{
    cached_columns, group0_tables, missing_option_defaults, stored_tables, system_keyspace_rows,
};
pub use tablet::{
    RepairTimes, Tablet, TabletDiff, TabletIter, TabletList, TabletMap, TabletMapError,
    TabletReplica, even_last_tokens, shard_for_tablet,
};
pub use tablets::{TableDiff, Tablets};
pub use token_ranges::TokenRanges;
pub use topology::{ClusterNode, NodeAddresses, ReplicationChange, Topology, topology_key};
pub use transition::{Completeness, ReplicaSets, StreamPlan, Transition};
pub use view_builds::{BuiltTokens, NodeViewBuild, ViewBuild, ViewRebuild};
