//! Snapshots, and a node's part in backup and restore.
//!
//! ```text
//! messina backup / restore ─ REST: step ─► any node ─ RPC: step ─► the node that has the snapshot, or all replicas
//! ```
//!
//! The commands drive everything, and only they touch the backup's storage. Every [`Step`] can be repeated, and a node keeps
//! nothing that a later step needs but its snapshots and its [`Journal`], so any process may be killed at any time.
//!
//! # Cost
//! A node works on two to eight exports or imports at a time, on offload threads and the flush worker.

mod archived_schema;
mod automatic;
mod backup_tasks;
pub mod bugs;
mod catalog;
mod cell_expiry;
mod checkpoint;
mod chunk;
mod cluster_snapshot;
mod columns;
mod counters;
mod coverage;
mod cut;
mod cut_rounds;
mod cut_state;
mod cut_step;
mod deleted_replicas;
mod disk_space;
mod down_replicas;
mod error;
mod execute;
mod format;
mod functions;
#[doc(hidden)]
pub mod fuzz;
mod import;
mod journal;
mod location_check;
mod losses;
mod manifest;
mod missing_rows;
mod partition_literal;
mod placement;
mod plan;
mod progress;
mod reader;
mod renames;
mod restore_activity;
mod router;
mod scratch;
mod service;
mod settle;
mod snapshot_service;
mod snapshot_step;
mod stall_timeout;
mod statements;
mod step;
mod step_queue;
mod store;
mod take;
mod usage;

pub use archived_schema::{decode_archived_schema, encode_archived_schema};
pub use automatic::AutoSnapshots;
pub use backup_tasks::{BackupRun, BackupTasks};
pub use catalog::{
    Catalog, Dependent, Names, SavedColumn, SavedKeyspace, SavedRange, SavedTable, SavedType,
    covers,
};
pub use cell_expiry::{CellExpiry, RowCount};
pub use checkpoint::Checkpoint;
pub use chunk::{Chunk, ChunkInfo};
pub use cluster_snapshot::{
    CutMode, NodeSnapshot, NodeSnapshots, SnapshotSender, TakenSnapshots, take_cluster_snapshot,
};
pub use columns::ColumnMap;
pub use counters::BackupCounters;
pub use coverage::{changed_table, changed_tables, may_lose_quorum_writes};
pub use cql_schema::{STAGING_PREFIX, is_staging_name};
pub use cut_state::Cuts;
pub use cut_step::{CutRound, CutScope, CutStep};
pub use deleted_replicas::{describe_missing_tokens, is_of_deleted_replicas};
pub use error::StepError;
pub use format::{FormatError, Id, decode_document, encode_document};
pub use functions::SavedFunction;
pub use journal::{Journal, Loss, LossKind, Phase, RestoreRecord, Statement};
pub use location_check::{CheckPhase, LocationCheck, LocationChecker};
pub use manifest::{Content, Manifest};
pub use missing_rows::{
    MissingRowsStep, QueuedScan, RowComparison, RowScan, RowTally, ScanProgress,
};
pub use node_cluster::RestoreMarker;
pub use placement::watch_moves;
pub use progress::{BackupReport, BackupState, RangeProgress};
pub use reader::read_chunk;
pub use renames::{LiveTables, replace_name, replace_subject};
pub use restore_activity::{RESTORE_HEARTBEAT_INTERVAL, RestoreActivity};
pub use router::{call_node, import_chunks, route};
pub use scratch::Scratch;
pub use service::BackupService;
pub use settle::{Settlement, TabletRun};
pub use snapshot_step::SnapshotStep;
pub use statements::keyspace_statements;
pub use step::{
    Cursor, Description, Exported, FailingBuild, FullReplicas, JobStep, KeptTable, LimitedRequest,
    Limits, Member, Message, NEEDS_ENCRYPTION, Request, RestoreStep, Step, Take,
};
pub use step_queue::{QueuedStep, StepRouter};
pub use store::{SYNC_SNAPSHOT, Snapshots};
pub use usage::{TableUsage, held_bytes, usage};
