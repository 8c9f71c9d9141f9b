//! Topology decisions: which node may join, who votes, and where tablets go.
//!
//! ```text
//! JoinRequest ─► check_join ─► rows ─► next_step ─► admit ─► add learner ─► select voters ─► complete the join
//! CREATE TABLE ─► tablets_for_new_table      new shard count ─► balance_shards      REST ─► plan_move
//! ```
//!
//! Everything here is a pure function of the cluster state and of what the leader observes: no I/O, clock or async. Group 0
//! commits the results, so a new leader continues where the last one stopped.

mod admission;
mod alignment;
mod balance;
mod balancer;
pub mod bugs;
mod cancellation;
mod completion;
mod cut_off;
mod data_at_risk;
mod features;
mod healing;
mod join_request;
mod member;
mod names;
mod new_table;
mod operations;
mod placement;
mod plan;
mod removal;
mod replica_loss;
mod resize;
mod shard_spread;
mod stakes;
mod step;
mod tablet_load;
mod tablet_merge;
mod tablet_move;
mod tablet_recovery;
mod tokens;
mod transitions;
mod voters;

#[cfg(test)]
mod fixtures;

pub use admission::{JoinRejection, JoinStatus, check_join};
pub use balance::{balance_shards, moves_between_shards};
pub use balancer::{
    AlignmentPlan, BalancerInput, Blocker, plan, plan_alignment, unhealed_replicas,
};
pub use cancellation::{Cancellation, cancellation};
pub use completion::{node_request_step, request_steps, tablets_to_rebuild};
pub use cut_off::healable_keyspaces;
pub use data_at_risk::{EmptiedRange, TableRisk, WriteLevel, data_at_risk, emptied_ranges};
pub use features::common_features;
pub use healing::{Expiries, HealingChange, Suspension, may_mark_out, suspension};
pub use join_request::JoinRequest;
pub use member::member_id;
pub use names::{NameConflict, name_owner};
pub use new_table::{
    PlacementLimits, TABLET_BYTES, check_replication_change, tablet_count_warning,
    tablets_for_new_table,
};
pub use operations::{Accepted, Force, NodeOperation, OperationError, check_operation, find_node};
pub use placement::PlacementError;
pub use plan::{Action, Plan, ReplicaChange, TabletChange, describe_actions};
pub use removal::{
    RemovalError, check_data_loss, check_removal, missing_replicas, replication_reached,
    unreachable_factors,
};
pub use replica_loss::{ReplicaLoss, ReplicaReport};
pub use resize::{Resize, ResizeError, ResizePlan};
pub use shard_spread::spread_over_shards;
pub use stakes::{ReplicationStakes, removal_stakes, replication_stakes};
pub use step::{LeaderView, Step, TopologyStep, next_step};
pub use tablet_load::{
    LoadHistory, LoadLimits, LoadNote, LoadReport, Meter, load_notes, load_report,
};
pub use tablet_merge::{MergeEnd, TabletMerge, can_merge, pending_merges};
pub use tablet_move::{TabletMove, TabletMoveError, plan_migration, plan_move};
pub use tablet_recovery::{TabletRecovery, survivors};
pub use tokens::{TokenError, allocate_tokens, parse_tokens};
pub use transitions::{
    NodeReport, Obstacle, StageChange, TabletStep, TransitionView, abandons_last_copy,
    next_tablet_step, obstacles,
};
