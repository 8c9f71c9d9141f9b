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
//! | where | what |
//! |---|---|
//! | `store` | the store of one shard: applies writes, serves reads, seals memtables and starts their flush |
//! | `replay` | applies what the commit logs hold at startup |
//! | `log_capture` | the frames of the commit logs, for the archive of writes |
//! | `memtable`, `backpressure` | rows in memory, and their memory budget |
//! | `flush` | the flush workers, which write memtables to the engine (`flush/memtable.rs`) and run tombstone GC; their range locks |
//! | `compaction`, `purge` | the compaction threads, and the rules for dropping tombstones and expired data |
//! | `operands`, `properties` | rows that are flushed without a read, and the summaries of SSTables that make it safe |
//! | `export`, `passed_deletions`, `import`, `file_stream` | ranges that leave or arrive, as rows or as the engine's files |
//! | `range_options`, `tablets` | the table options and tablet boundaries that an engine follows |
//! | `disk` | free space, the reserve, and which writes a full node refuses |
//! | `cpu_priority` | how much of a busy CPU flushes and compactions take |
//! | `statistics`, `large_data`, `expiry` | what is large and what expires when; compactions for expired data |
//! | `compression` | Zstandard for rows, and its dictionaries |
//! | `repair`, `repair_marks` | rows and changes in a form that replicas can compare, and what earlier repairs have covered |
//! | `row_cache`, `cache_sizing` | flushed rows that were read singly; how the caches share their memory |
//! | `read` | merging memtables with the engine |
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
//! * A tombstone is purged only if it is older than the gc grace of its table and below the purge watermark of its space
//!   ([`watermark`]); range and partition tombstones also need a scan that finds nothing older. In an operand it must also be
//!   older than all that other SSTables have for its key.
//!
//! The bytes on disk are in `docs/internals/storage-format.md`.

mod backpressure;
mod batch;
mod blocking_guard;
mod cache_lines;
mod cache_sizing;
mod compaction;
mod compaction_log;
mod compression;
mod conversion;
mod cpu_priority;
mod directories;
mod disk;
mod estimate;
mod expiry;
mod export;
mod file_stream;
mod flush;
mod flush_hold;
mod import;
mod incomplete_rows;
mod keyring_file;
mod large_data;
mod last_error;
mod log_capture;
mod memtable;
mod node;
mod operands;
mod options;
mod panic_safe;
mod passed_deletions;
mod pieces;
mod properties;
mod purge;
mod range_options;
mod read;
mod repair;
mod repair_marks;
mod replay;
mod request_samples;
mod row_cache;
mod statistics;
mod stats;
mod storage;
mod store;
mod stored_rows;
mod table_activity;
mod tablets;

// The modules of this crate reach the crates below as `crate::commitlog`, `crate::index` and so on.
use node_commitlog as commitlog;
use node_index as index;
use node_layout::{self as layout, error, space, yield_now};

pub use batch::{ArchiveTime, WriteBatch};
pub use commitlog::reader::ReplayError;
pub use commitlog::segment::LogId;
pub use commitlog::{
    CapturedFrames, LogError, LogOptions, LogPosition, Positions, SYNC_LOG_DIRECTORY,
    SYNC_LOG_FRAMES, SYNC_LOG_REMOVALS, SYNC_LOG_REPLAY, SYNC_LOG_SEGMENT, SyncMode,
};
pub use compaction_log::{CompactionLog, FinishedCompaction, RunningCompaction};
pub use compression::codec::fuzz_compression;
pub use compression::engine::with_decompression;
pub use conversion::files::{SNAPSHOT_ENGINE_EXTENSION, SNAPSHOTS_DIRECTORY, read_engine_name};
pub use conversion::{ConversionError, ConversionProgress, ConversionStage, Converted, convert};
pub use cql_mutation::PART_BYTES;
pub use directories::{SYNC_DIRECTORY, SYNC_FORMAT, SYNC_FORMAT_NAME};
pub use disk::{DiskSpace, DiskState, DiskStatus, Reserve};
pub use error::{StorageError, WriteError};
pub use estimate::{Estimate, FirstTokens, Sample};
pub use export::{ExportChunk, ExportCursor, SmallRows, export_snapshot};
pub use file_stream::{FileExport, FileImport, FileStorage};
pub use flush::FileImportError;
pub use flush_hold::FlushHold;
pub use import::ImportBatch;
pub use index::catalog::IndexStatus;
pub use keyring_file::{KeyringError, KeyringFile};
pub use large_data::record::{LARGE_DATA_LOGGER, LargeKind, LargeRecord, LargeThresholds};
pub use log_capture::{ShardLogs, dated_mutations, has_assigned_time};
pub use options::{LOCAL_SEGMENT_BYTES, StorageOptions};
pub use pieces::{Pieces, import_pieces, imported_rows, list_pieces, piece_format};
pub use properties::format::fuzz_properties;
pub use purge::compaction_filter::offline_hooks;
pub use purge::rules::{SpaceOptions, TombstoneHold};
pub use purge::watermark;
pub use read::{BareRow, ReadOutput, keys_of_single_rows};
pub use repair::{
    LostRange, RepairChanges, RepairChunk, RepairRead, RepairSnapshot, RepairStorage, sketch,
};
pub use repair_marks::{RepairMark, fuzz_repair_marks};
pub use replay::{Owner, ReplayReport, Replayed};
pub use request_samples::{RequestRates, RequestSamples};
pub use space::SpaceRange;
pub use statistics::file::fuzz_statistics;
pub use stats::{LogCounters, NodeCounters, ShardCounters};
pub use storage::Storage;
pub use store::{
    LiveRows, Prefetcher, ShardStore, StoreStatus, TombstoneMode, UnflushedRows, UnflushedSize,
    WithTombstones,
};
pub use stored_rows::{StoredRows, StoredRowsError};
pub use table_activity::{LocalOperations, TableActivity};
pub use tablets::TabletLookup;
