//! Where a node keeps its data, and what it may use for it.

use std::ops::RangeInclusive;
use std::path::PathBuf;

use backend::{Factory, Feature};
use cql_mutation::PART_BYTES;
use cql_types::length_usize;

use crate::commitlog::{LogId, LogOptions, SyncMode};
use crate::index::catalog::IndexBudget;

/// Length of a segment of the local store's log: half of it takes any group 0 change twice, as an entry and as what it does.
/// A constant, so that what one node agrees to can be written by all.
pub const LOCAL_SEGMENT_BYTES: u64 = 64 << 20;

/// How much a node keeps in reserve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reserve {
    /// Nothing, and writes are accepted until the commit log gets no space. For tests and simulations.
    Off,
    /// So many bytes in each directory. For simulations.
    Fixed(u64),
    /// As much as its data and its memtables call for.
    Automatic,
}

/// Where a node keeps its data, and how much memory it may use for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StorageOptions {
    /// The node's data directory.
    pub directory: PathBuf,
    /// Where the commit logs are; `log` in the data directory unless it is on a device of its own.
    pub log_directory: PathBuf,
    /// The most bytes that the engine's cache may hold.
    pub cache_bytes: u64,
    /// The most bytes that unflushed rows of all shards together may take.
    pub memtable_bytes: u64,
    /// The resident size of the process, which the caches shrink to stay within.
    pub resident_bytes_max: u64,
    /// Shards of this run.
    pub shards: u32,
    /// The logs of the shards.
    pub log: LogOptions,
    /// Length of a segment of the local store's log; less than [`LOCAL_SEGMENT_BYTES`] in simulations only.
    pub local_segment_bytes: u64,
    /// About how long the parts of large rows are; less than [`PART_BYTES`] in simulations only.
    pub part_bytes: usize,
    /// The bytes on disk below which a range is sent as rows, and up to which one part of it is sent
    /// as files. Only simulations change them.
    pub streamed_file_bytes: RangeInclusive<u64>,
    /// The disk space that is kept for getting out of a full disk.
    pub reserve: Reserve,
    /// Logs of earlier runs that are replayed although acknowledged writes are missing in them. Their files stay, under
    /// names that end in `.damaged`.
    pub start_without: Vec<LogId>,
}

impl StorageOptions {
    /// Options for a data directory, with the defaults of a small node.
    #[must_use]
    pub fn new(directory: impl Into<PathBuf>, shards: u32) -> Self {
        let directory = directory.into();
        Self {
            log_directory: directory.join("log"),
            directory,
            cache_bytes: 16 << 20,
            memtable_bytes: 64 << 20,
            resident_bytes_max: u64::MAX,
            shards: shards.max(1),
            log: LogOptions::default(),
            local_segment_bytes: LOCAL_SEGMENT_BYTES,
            part_bytes: PART_BYTES,
            streamed_file_bytes: (256 << 10)..=(256 << 20),
            reserve: Reserve::Off,
            start_without: Vec::new(),
        }
    }

    /// The engine's directory.
    pub(crate) fn engine_directory(&self) -> PathBuf {
        self.directory.join("engine")
    }

    /// The flush workers of the shards; without any, the node's one worker flushes for all.
    pub(crate) fn shard_workers(&self, factory: &dyn Factory) -> usize {
        if Feature::Concurrency.is_supported_by(factory) && Feature::Merge.is_supported_by(factory)
        {
            self.shards as usize
        } else {
            0
        }
    }

    /// The bytes that postings may take in one memtable or merge. A sealed memtable has half as many at most.
    pub(crate) fn postings_bytes(&self) -> usize {
        length_usize((self.memtable_bytes / 2).clamp(1 << 10, 1 << 30))
    }

    /// The bytes of frames that may wait for the archive of writes. It holds as many while it compresses them.
    pub(crate) fn capture_bytes(&self) -> usize {
        length_usize((self.memtable_bytes / 8).clamp(16 << 20, 256 << 20))
    }

    pub(crate) fn index_budget(&self, flush_workers: usize) -> IndexBudget {
        IndexBudget {
            buffer_bytes: self.postings_bytes(),
            flush_workers,
            vector_cache_bytes: self.cache_bytes / 2,
        }
    }

    /// The log of the local store: always synced before responses leave.
    pub(crate) fn local_log(&self) -> LogOptions {
        LogOptions {
            segment_bytes: self.local_segment_bytes,
            spares: 1,
            sync: SyncMode::Batch,
            ..self.log
        }
    }

    /// The most compression dictionaries. Each takes about 100 KB, so all take an eighth as much as the memtables.
    pub(crate) fn dictionaries_max(&self) -> usize {
        usize::try_from(self.memtable_bytes / 800_000).map_or(usize::MAX, |count| count.max(16))
    }
}
