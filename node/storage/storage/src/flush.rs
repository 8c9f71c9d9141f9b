//! Memtable flush, and what all jobs of the flush workers share. The flush workers are the only writers of the engine.
//!
//! ```text
//!  shard N, oldest sealed memtable first ─► worker N ──────────┐                       Ingest: rows, headers, chunks,
//!  imports (streams, repair) ─────────────► least busy worker ─┤─► lock ─► merge ─►    index and flushed position
//!  tombstone GC, index builds ────────────► any worker ────────┤                       in one atomic, durable batch
//!  local store, metadata ─────────────────► the node's worker ─┘
//! ```
//!
//! A put hides all older versions of its key, also an operand that was installed after the put's job read the row. So each job
//! **locks the tokens that it writes** before it takes its snapshot, and until its ingest is installed ([`range_locks`]). A test
//! that takes the locks away shows the loss. For an engine without concurrent ingests and operands, a node has one worker and
//! each job locks everything.
//!
//! Three things are shared by jobs with different tokens. The largest assigned write time and the position of the local store's
//! log are merged by maximum. Changes of index marks are merged at the end of a job. The lists of a vector index mix all
//! tokens, so a flush locks them for its last step and reads them from a new snapshot; [`offload`] threads share that work.
//!
//! What is merged goes into the ingest at once, row by row, and a large row part by part, so a merge holds little in memory,
//! whatever the size of rows and memtables.
//! However large it gets, it stays one ingest: the flushed position of the log is true with the last row and not before.
//!
//! A flush costs one write for each row, and a sorted read for those that need their stored version (a filter lookup if new).
//! A step handles a few hundred rows, so that other work gets its share.

pub(crate) mod chunk_merge;
pub(crate) mod completion;
pub(crate) mod copy;
pub(crate) mod dictionaries;
pub(crate) mod erase;
pub(crate) mod file_install;
pub(crate) mod gc_cursor;
pub(crate) mod gc_notes;
mod hidden;
mod index_host;
mod large_row;
pub(crate) mod list_time;
mod lookahead;
pub(crate) mod lost_metadata;
pub(crate) mod memtable;
pub(crate) mod metadata;
pub(crate) mod offload;
pub(crate) mod partition;
mod range_cursor;
pub(crate) mod range_locks;
pub(crate) mod received_files;
pub(crate) mod shadow;
pub(crate) mod sink;
pub(crate) mod stored_metadata;
mod turn;

pub(crate) use copy::CopiedRows;
use gc_notes::GcNotes;
pub(crate) use metadata::MetadataChange;
pub use received_files::FileImportError;
pub(crate) use received_files::{FileEntries, ReceivedFiles};

use std::sync::{Arc, OnceLock};

use backend::Engine;
use cql_types::{Space, WriteTime};
use node_env::{BackgroundBudget, InjectedBugs, MemoryBudget, NodeClock};
use parking_lot::Mutex;

use crate::catalogs::Catalogs;
use crate::commitlog::{LogPosition, SharedLog};
use crate::disk::DiskSpace;
use crate::disk::directories::FormatVersion;
use crate::error::StorageError;
use crate::flush::offload::{OffloadThreads, OffloadedTime};
use crate::flush::stored_metadata::StoredMetadata;
use crate::layout::metadata_keys::MetadataKey;
use crate::metrics::compaction_log::CompactionLog;
use crate::metrics::stats::NodeCounters;
use crate::read::row_cache::RowCache;
use crate::scheduling::backpressure::CompactionBacklog;
use crate::scheduling::compaction_threads::CompactionThreads;
use crate::scheduling::cpu_priority::CpuPriority;
use crate::space::SpaceRange;

/// How many older rows, and bytes of them, may still be looked at.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WorkBudget {
    pub(crate) rows: usize,
    pub(crate) bytes: usize,
}

impl WorkBudget {
    /// Of one step.
    pub(crate) const STEP: Self = Self {
        rows: 256,
        bytes: 4 << 20,
    };

    /// Of one flush, for what its range and partition tombstones shadow; the rest is left to tombstone GC.
    const SHADOW: Self = Self {
        rows: 10_000,
        bytes: 64 << 20,
    };

    /// For tables that fit in memory.
    const UNLIMITED: Self = Self {
        rows: usize::MAX,
        bytes: usize::MAX,
    };

    /// Of one batch of tombstone GC: some tens of milliseconds, for which a flush may have to wait.
    pub(crate) const GC_BATCH: Self = Self {
        rows: 16_384,
        bytes: 32 << 20,
    };

    /// Charges one row. Saturates on purpose: the last row may exceed what is left, and ends the work.
    pub(crate) fn spend(&mut self, bytes: usize) {
        self.rows = self.rows.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes);
    }

    pub(crate) fn is_spent(self) -> bool {
        self.rows == 0 || self.bytes == 0
    }
}

/// The log that the schema is in, once it is open.
pub(crate) type LocalLog = Arc<OnceLock<Arc<SharedLog>>>;

/// The parts of a node that jobs need. Each worker has a copy.
#[derive(Clone)]
pub(crate) struct FlushContext {
    /// Whether each shard has a worker.
    pub(crate) is_concurrent: bool,
    pub(crate) engine: Arc<dyn Engine>,
    pub(crate) row_cache: Arc<RowCache>,
    pub(crate) backlog: Arc<CompactionBacklog>,
    pub(crate) compaction_log: Arc<CompactionLog>,
    pub(crate) cpu_priority: Arc<CpuPriority>,
    pub(crate) catalogs: Catalogs,
    /// Of all spaces together.
    pub(crate) dictionaries_max: usize,
    pub(crate) format: Arc<FormatVersion>,
    pub(crate) clock: Arc<NodeClock>,
    pub(crate) counters: Arc<NodeCounters>,
    pub(crate) background: BackgroundBudget,
    pub(crate) memory: MemoryBudget,
    /// Compaction is due after every ingest.
    pub(crate) compactor: CompactionThreads,
    pub(crate) disk: Arc<DiskSpace>,
    /// The largest assigned write time that this worker knows to be stored.
    pub(crate) assigned: WriteTime,
    pub(crate) local_log: LocalLog,
    pub(crate) metadata: Arc<StoredMetadata>,
    /// How long the parts of large rows are.
    pub(crate) part_bytes: usize,
    pub(crate) bugs: InjectedBugs,
    pub(crate) tombstone_gc: Arc<GcNotes>,
    /// A job that changes index marks holds it while it installs them.
    pub(crate) marks: Arc<Mutex<()>>,
    pub(crate) vector_threads: Arc<OffloadThreads>,
    /// What those threads have done for this worker.
    pub(crate) offloaded: OffloadedTime,
}

impl FlushContext {
    /// Whether background work that writes these keys lets compactions go first. It waits for none that is paused.
    pub(crate) fn is_compaction_behind(&self, keys: SpaceRange) -> bool {
        if self.compaction_log.is_paused() {
            self.backlog.delays_writes_to(keys)
        } else {
            self.backlog.holds_up_jobs_in(keys)
        }
    }

    /// Up to where the log of the local store is durable, as an entry of the store. It goes into the engine with everything
    /// that may depend on a definition in that log, so that the end of the log cannot be lost unnoticed.
    fn schema_log_position(&self) -> Option<(Vec<u8>, u64)> {
        let log = self.local_log.get()?;
        let durable = log.durable();
        // A log that was never written has no files.
        (durable != LogPosition::NONE).then(|| (MetadataKey::Durable(log.id()).encode(), durable.0))
    }
}

/// The outcome of a job's step.
#[derive(Debug)]
pub(crate) enum Step {
    More,
    Finished,
}

/// A job in progress.
pub(crate) trait FlushJob: Send {
    fn step(&mut self, context: &mut FlushContext) -> Result<Step, StorageError>;

    /// The spaces whose vector lists its next step changes. A job that has locked those spaces whole need not name them.
    fn list_spaces(&self) -> Vec<Space> {
        Vec::new()
    }
}
