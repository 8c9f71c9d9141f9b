//! The replica side of reads and writes: everything that runs on the node that stores the data.
//!
//! ```text
//! coordinator on another node ─ messages ─► handlers ─┐
//! coordinator on this node ───────────────────────────┴─► LocalShards ─ this shard ──────────────────┐
//!                                                                     └ another shard ─ ShardClient ─┴─► Replica ─► node-storage
//! ```
//!
//! * [`Replica`] applies, reads and [updates](Update) on the shard that owns a tablet.
//! * [`ViewWriter`] derives view updates from its writes, and leaves them in the [`ViewBacklog`] for the coordinator to send.
//! * [`LocalShards`] routes a request to the shards of this node, and retries when a tablet moves between them.
//! * [`ReplicaService`] handles the RPC verbs of coordinators; [`messages`] has their encodings.
//!
//! A request carries the schema that it was bound with. The owner looks up where the data is stored in its own, newest
//! state, so that a write never lands in a space that was dropped.
//!
//! # Cost of a request to another shard
//! One queue entry in each direction, and a poll on each side that many requests share; no task, and no allocation but the
//! box of a read.

mod ballot_floors;
pub mod batchlog_entry;
pub mod bugs;
pub mod cdc;
mod completion;
mod counters;
mod error;
mod fallback;
mod fencing;
mod full_disk;
mod handlers;
mod known_columns;
mod local_shards;
mod mailbox;
pub mod messages;
mod orphans;
mod paging;
mod partition_locks;
mod pending_tablets;
mod prefetch;
mod read_memory;
mod read_routing;
mod replica;
mod request;
mod request_context;
mod search_routing;
mod shard_client;
mod shard_handle;
mod shard_queue;
mod system_pager;
mod trace;
mod traced_call;
pub mod truncation;
mod undecided;
mod undelivered;
mod update;
mod view;
mod view_updates;
mod wave;
mod write_routing;

pub use completion::{Completion, Completions, Promise};
pub use counters::ReplicaCounters;
pub use error::{
    ApplyError, FetchError, MessageError, NoResponse, ReadCause, ReadError, ReplicaBehind,
    ResponseCounts, Unavailable, WriteCause, WriteError,
};
pub use fallback::{ApplyOutcome, Fallback, PointError};
pub use fencing::{Fence, FencingToken, Origin};
pub use full_disk::adds_data;
pub use handlers::{FindShare, PeerLevels, ReplicaService, serve_traced};
pub use known_columns::SCHEMA_TIMEOUT;
pub use local_shards::LocalShards;
pub use mailbox::{Mailbox, ShardResponse, ShardResult};
pub use node_storage::watermark::{AllPinned, WatermarkPin};
pub use node_storage::{
    ArchiveTime, DiskState, FlushHold, LogError, LogPosition, UnflushedRows, WriteBatch,
    keys_of_single_rows,
};
pub use paging::{Pager, ReadDeadline, ReadPage, check_tombstones};
pub use partition_locks::{PartitionGuard, PartitionLocks};
pub use read_memory::{
    CallPermit, LargeResponses, LargeSlot, PART_BYTES_MAX, ReadMemory, ReadMode, ReadPermit,
};
pub use read_routing::{ReadHosts, RoutedParts, Scope, route_read, route_read_by_shards};
pub use replica::{MIGRATION_POINTS, Replica, UpdateResult, ViewWriter, serve_shards};
pub use request::{PointRead, Read, ReplicaRequest, ReplicaResponse, Write};
pub use request_context::RequestContext;
pub use search_routing::{SearchPart, route_search};
pub use shard_client::{RequestId, ShardClient};
pub use shard_handle::{
    ReleasedRows, RequestQueue, ResponseQueue, ShardHandle, ShardInbox, ShardStats,
};
pub use system_pager::SystemTablePager;
pub use trace::{Counts, Recording, Step, Trace, Tracer};
pub use traced_call::TracedCall;
pub use undecided::Undecided;
pub use undelivered::{UndeliveredPage, UndeliveredScan};
pub use update::{Operation, Update, Updated, Vote};
pub use view::{ReplicationFactors, Route, ShardView};
pub use view_updates::{
    Applied, BaseWrite, LossCause, PendingUpdate, PossibleLoss, PossibleLosses, ViewBacklog,
    ViewCounters, ViewMutation, ViewWork,
};
pub use write_routing::{ShardWrite, group_by_shard, local_owner};
