//! The merger: the one writer of the engine.
//!
//! ```text
//!  shards, oldest sealed memtable first ─┐
//!  local store ──────────────────────────┤        one job at a time        Ingest: rows, headers, chunks,
//!  imports (streams, repair) ────────────┼─► queue ─► read older, merge ─►  index and flushed position
//!  clean-up of tombstones ───────────────┤            shadow, purge         in one atomic, durable batch
//!  marks: dead spaces, numbers ──────────┘
//! ```
//!
//! The newest version of a key hides the older ones whole. So a merge reads the older row, and nobody may write that row
//! between this reading and the end of the ingest: a merge that began before the last one ended loses rows. The loop
//! below therefore has **one slot**; that slot is the whole mechanism, and a test that gives it two shows the loss.
//!
//! What is merged goes into the ingest at once, row by row, and a large row part by part, so a merge holds little in memory,
//! whatever the size of rows and memtables.
//! However large it gets, it stays one ingest: the flushed position of the log is true with the last row and not before.
//!
//! Cost of a flush: one sorted read for each row that is flushed (a filter lookup if it is new), one write.
//! A turn handles a few hundred rows, so that other work gets its share.

mod cleanup;
mod flush;
mod large;
mod partition;
mod runner;
mod shadow;
mod sink;
mod store_change;

use cleanup::Walks;
pub use runner::Slots;
pub(crate) use runner::{Merger, MergerLoop};
pub(crate) use store_change::StoreChange;

use std::sync::{Arc, OnceLock};

use backend::Engine;
use cql_types::WriteTime;
use node_env::{NodeClock, Waker};

use crate::budget::Backlog;
use crate::error::StorageError;
use crate::layout::store_keys::StoreKey;
use crate::log::{LogPosition, SharedLog};
use crate::purge::floor::Floors;
use crate::purge::rules::PurgeRules;
use crate::stats::NodeCounters;

/// How many older rows, and bytes of them, may still be looked at.
#[derive(Clone, Copy, Debug)]
struct Allowance {
    rows: usize,
    bytes: usize,
}

impl Allowance {
    /// Of one turn.
    const TURN: Self = Self {
        rows: 256,
        bytes: 4 << 20,
    };

    /// Of one flush, for what its range and partition tombstones shadow; the rest is left to the clean-up.
    const SHADOW: Self = Self {
        rows: 10_000,
        bytes: 64 << 20,
    };

    /// Of one slice of the clean-up: some tens of milliseconds, for which a flush may have to wait.
    const SLICE: Self = Self {
        rows: 16_384,
        bytes: 32 << 20,
    };

    /// One row more was looked at.
    fn spend(&mut self, bytes: usize) {
        self.rows = self.rows.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes);
    }

    fn is_spent(self) -> bool {
        self.rows == 0 || self.bytes == 0
    }
}

/// The log that the definitions of tables are in, once it is open.
pub(crate) type LocalLog = Arc<OnceLock<Arc<SharedLog>>>;

/// The parts of a node that merges need.
pub(crate) struct MergeContext {
    pub(crate) engine: Arc<dyn Engine>,
    pub(crate) backlog: Arc<Backlog>,
    pub(crate) floors: Arc<Floors>,
    pub(crate) spaces: Arc<PurgeRules>,
    pub(crate) clock: Arc<NodeClock>,
    pub(crate) counters: Arc<NodeCounters>,
    /// Compaction is due after every ingest.
    pub(crate) compactor: Waker,
    /// The largest assigned write time that is stored.
    pub(crate) assigned: WriteTime,
    pub(crate) local_log: LocalLog,
    /// How long the parts of large rows are.
    pub(crate) part_bytes: usize,
    /// Whether the replay floor is respected; tests switch it off to show what it protects.
    pub(crate) floor_rule: FloorRule,
    /// Notes for the clean-up.
    pub(crate) cleanup: CleanupNotes,
}

impl MergeContext {
    /// Up to where the log of the local store is durable, as an entry of the store. It goes into the engine with everything
    /// that may depend on a definition in that log, so that the end of the log cannot be lost unnoticed.
    fn definitions(&self) -> Option<(Vec<u8>, u64)> {
        let log = self.local_log.get()?;
        let durable = log.durable();
        // A log that was never written has no files.
        (durable != LogPosition::NONE).then(|| (StoreKey::Durable(log.id()).encode(), durable.0))
    }
}

/// Notes that flushes leave for the clean-up.
#[derive(Debug, Default)]
pub(crate) struct CleanupNotes {
    /// How far it is in large partitions, and whether flushes disturbed it there.
    walks: Walks,
    /// A flush left rows to it that should go at once.
    is_due: bool,
    /// Rows that flushes merged and that the clean-up has not matched yet.
    merged_rows: u64,
}

/// Whether tombstones above the replay floor stay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FloorRule {
    /// They stay.
    Respected,
    /// They go, and what a log brings later comes back to life: only to show that.
    Ignored,
}

/// The outcome of a job's step.
#[derive(Debug)]
enum Step {
    More,
    Finished,
}

/// A job under way.
trait MergeJob: Send {
    fn step(&mut self, context: &mut MergeContext) -> Result<Step, StorageError>;
}
