//! The storage of a node: commit log, memtables, flush, compaction, reads and tombstone purging.
//!
//! ```text
//!        apply                 read                                  one thread per shard
//!          │                     │
//!          ▼                     ▼
//!   commit log ─► memtable ──seal──► sealed memtables
//!    │                                  │ oldest first
//!    ▼                                  ▼
//!   sync thread: write, fdatasync      flush worker: older row + new row ─► ingest     one per shard
//!                                       │
//!                                       ▼
//!                                 backend: one engine per node ◄── compaction, with a filter that drops garbage
//! ```
//!
//! Each module needs only those that follow it in this table.
//!
//! | where | what |
//! |---|---|
//! | `storage` | the storage of a node: opens, replays, hands out stores, and looks after spaces |
//! | `verification` | verifies the data files, in the background and on request |
//! | `transfer` | data that leaves or arrives in bulk: imports, files, repair, and the frames for the archive of writes |
//! | `store` | the store of one shard: applies writes, serves reads, seals memtables; replay of the commit logs |
//! | `node` | what the stores of a node share, and its wiring |
//! | `conversion` | converts the data directory of a stopped node to another engine |
//! | `workers` | the background threads: flush workers, the compaction pool, and the `statistics` thread |
//! | `index_build` | builds, sweeps and removes attached indexes |
//! | `garbage` | removes tombstones and expired data: the compaction filter, tombstone GC, and what is worth a compaction |
//! | `flush` | writes memtables, copied rows and metadata to the engine, under range locks |
//! | `catalogs` | one handle for what stores, flushes and compactions all look up about a space |
//! | `read` | merges memtables with the engine; the row cache, the sizes of the caches, and exports of ranges |
//! | `engine` | what lies between the node and its engine: compression, merge operands, table properties, caught panics |
//! | `statistics` | what is large, what expires when, and estimates of sizes |
//! | `memtable` | rows in memory |
//! | `disk` | the directories and their keyring; free space, the reserve, and which writes a full node refuses |
//! | `metrics` | counters, samples of requests, and the log of compactions |
//! | `scheduling` | the memory budget of memtables, and how much of a busy CPU flushes and compactions take |
//! | `spaces` | for each space: purge rules, the purge watermark, table options, tablets and repair marks |
//! | `options` | where a node keeps its data, and what it may use for it |
//!
//! Three crates lie below this one: [`node_commitlog`] (segments and the sync thread), [`node_layout`] (keys
//! and values in the engine) and [`node_index`] (attached indexes).
//!
//! The engine is never written on the path of a request: a write costs a copy into the commit log's buffer and a search in a map.
//! A read finds at most one stored version of a row: the engine merges its operands, or else a flush merges it with the older row.
//!
//! A *space* is not a keyspace. It is the number that prefixes all engine keys of one incarnation of a table. Numbers are never
//! reused, so `DROP` and `TRUNCATE` only mark a space dead, and compaction reclaims it.
//!
//! # Invariants
//! * A response leaves when the highest log position it depends on is durable ([`ShardStore::durable`]).
//! * Positions never go back, and durable <= written <= accepted.
//! * A batch is one frame of the commit log and becomes visible atomically.
//! * The bytes charged to a shard's memory budget equal those of its active and sealed memtables.
//! * Only the flush workers write the engine, and no two of their jobs write the same token at a time.
//! * Rows and the flushed position of their log are ingested together.
//! * A tombstone is purged only if it is older than the gc grace of its table and below the purge watermark of its partition
//!   ([`watermark`]); range and partition tombstones also need a scan that finds nothing older. In an operand it must also be
//!   older than all that other SSTables have for its key.
//!
//! The bytes on disk are in `docs/internals/storage-format.md`.

pub mod bugs;
mod catalogs;
mod conversion;
mod damage_at_start;
mod disk;
mod engine;
mod flush;
mod garbage;
mod index_build;
mod losses;
mod memtable;
mod metrics;
mod node;
mod options;
mod read;
mod scheduling;
mod spaces;
mod statistics;
mod storage;
mod store;
mod system_losses;
mod transfer;
mod verification;
mod workers;

// The modules of this crate reach the crates below as `crate::commitlog`, `crate::index` and so on.
use node_commitlog as commitlog;
use node_index as index;
use node_layout::{self as layout, error, space, yield_now};

pub use commitlog::reader::ReplayError;
pub use commitlog::segment::LogId;
pub use commitlog::{
    CapturedFrames, LogError, LogOptions, LogPosition, Positions, SYNC_LOG_DIRECTORY,
    SYNC_LOG_FRAMES, SYNC_LOG_REMOVALS, SYNC_LOG_REPLAY, SYNC_LOG_SEGMENT, SyncMode,
};
pub use conversion::files::{SNAPSHOT_ENGINE_EXTENSION, read_known_engine_name};
pub use conversion::{ConversionError, ConversionProgress, ConversionStage, Converted, convert};
pub use cql_mutation::PART_BYTES;
pub use disk::directories::copies::fuzz_format_files;
pub use disk::directories::{SNAPSHOTS_DIRECTORY, SYNC_DIRECTORY, SYNC_FORMAT, SYNC_FORMAT_NAME};
pub use disk::keyring_file::{KeyringError, KeyringFile};
pub use disk::{DiskSpace, DiskState, DiskStatus};
pub use engine::compression::codec::fuzz_compression;
pub use engine::compression::engine::with_decompression;
pub use engine::properties::format::fuzz_properties;
pub use engine::stored_rows::{StoredRows, StoredRowsError};
pub use error::{StorageError, WriteError};
pub use flush::FileImportError;
pub use garbage::compaction_filter::offline_hooks;
pub use index::catalog::IndexStatus;
pub use metrics::compaction_log::{CompactionLog, FinishedCompaction, RunningCompaction};
pub use metrics::request_samples::{RequestRates, RequestSamples};
pub use metrics::stats::{LogCounters, NodeCounters, ShardCounters};
pub use metrics::table_activity::{LocalOperations, TableActivity};
pub use options::{LOCAL_SEGMENT_BYTES, Reserve, StorageOptions};
pub use read::export::{ExportChunk, ExportCursor, SmallRows};
pub use read::{BareRow, ReadOutput, keys_of_single_rows};
pub use space::SpaceRange;
pub use spaces::repair_marks::{RepairMark, fuzz_repair_marks};
pub use spaces::rules::{SpaceOptions, TombstoneHold};
pub use spaces::tablets::TabletLookup;
pub use spaces::watermark;
pub use statistics::estimate::{Estimate, FirstTokens, Sample};
pub use statistics::file::fuzz_statistics;
pub use statistics::large_data::record::{
    LARGE_DATA_LOGGER, LargeKind, LargeRecord, LargeThresholds,
};
pub use storage::Storage;
pub use store::batch::{ArchiveTime, WriteBatch};
pub use store::flush_hold::FlushHold;
pub use store::replay::{Owner, ReplayReport, Replayed};
pub use store::{
    LiveRows, Prefetcher, ShardStore, StoreStatus, TombstoneMode, UnflushedRows, UnflushedSize,
    WithTombstones,
};
pub use system_losses::SystemLosses;
pub use transfer::file_stream::{FileExport, FileImport, FileStorage};
pub use transfer::import::ImportBatch;
pub use transfer::log_capture::{ShardLogs, dated_mutations, has_assigned_time};
pub use transfer::pieces::{Pieces, import_pieces, imported_rows, list_pieces, piece_format};
pub use transfer::repair::{
    LostRange, RepairChanges, RepairChunk, RepairRead, RepairSnapshot, RepairStorage, sketch,
};
pub use verification::{
    Findings, Verifier, VerifyCounters, VerifyError, VerifyProblem, fuzz_verified,
};
