//! Storage counters since the process started, and the engine's statistics.

use backend::{Engine, Health};
pub use node_commitlog::LogCounters;
use node_env::{Counter, Metric, counters, metrics};

counters! {
    /// Counts of one shard's store.
    pub struct ShardCounters {
        /// Writes accepted; a batch counts once per shard.
        writes: Counter = "messina_writes_total",
        /// Partition mutations applied, counted once per batch.
        mutations: Counter = "messina_mutations_total",
        /// Writes of several rows, applied from their encoded bytes without decoding them first.
        direct_batches: Counter = "messina_batches_direct_total",
        /// Writes rejected: too large, no space, or the commit log has stopped.
        rejected: Counter = "messina_writes_refused_total",
        /// Writes throttled because flushes or compactions were behind.
        delayed: Counter = "messina_writes_delayed_total",
        /// Reads started.
        reads: Counter = "messina_reads_total",
        /// Single-row reads completed inline, without yielding.
        inline_reads: Counter = "messina_reads_at_once_total",
        /// Reads of one row or one short slice, completed inline without copying their rows first.
        direct_reads: Counter = "messina_reads_direct_total",
        /// Single-row reads that found their flushed row in the row cache.
        row_cache_hits: Counter = "messina_row_cache_hits_total",
        /// Single-row reads that found their flushed row in the engine instead.
        row_cache_misses: Counter = "messina_row_cache_misses_total",
        /// Reads that needed the disk, and continued on another thread.
        disk_reads: Counter = "messina_reads_from_disk_total",
        /// Rows scanned by reads, live or dead.
        rows_visited: Counter = "messina_rows_visited_total",
        /// Searches of attached indexes for the next candidates of a read.
        index_searches: Counter = "messina_index_searches_total",
        /// Postings read by searches; a seek counts as 32.
        postings_visited: Counter = "messina_index_postings_visited_total",
        /// Reads that scanned although an attached index covers a condition: it was not built yet, or a scan was cheaper.
        index_scans: Counter = "messina_index_scans_total",
        /// Vector searches, counted once for each shard.
        vector_searches: Counter = "messina_vector_searches_total",
        /// Vector searches that scored all rows: few passed the filter, or the index was not built yet.
        vector_scans: Counter = "messina_vector_scans_total",
        /// Codes of vectors that searches compared.
        vector_codes: Counter = "messina_vector_codes_scanned_total",
        /// Candidate rows that vector searches read to score them exactly.
        vector_rows: Counter = "messina_vector_rows_scored_total",
        /// Lists of vector indexes that searches did not find in the cache.
        vector_list_misses: Counter = "messina_vector_cache_misses_total",
        /// Memtables sealed for flushing.
        seals: Counter = "messina_memtable_seals_total",
        /// Memtables flushed.
        flushes: Counter = "messina_memtable_flushes_total",
        /// Memtable flushes that failed and were retried.
        flush_failures: Counter = "messina_memtable_flush_failures_total",
    }
}

counters! {
    /// Counts of the flush workers, of compactions and of the replay.
    pub struct NodeCounters {
        /// Flushes and imports merged into the engine.
        merges: Counter = "messina_merger_jobs_total",
        /// Rows merged into the engine.
        rows_merged: Counter = "messina_merger_rows_total",
        /// Flushed rows that were written as merge operands, without reading an older version.
        operands: Counter = "messina_flush_operands_total",
        /// Rows whose stored version a flush has looked up, whether or not there was one.
        row_lookups: Counter = "messina_flush_row_lookups_total",
        /// Flushed rows that were merged with an older version.
        rows_with_older: Counter = "messina_merger_rows_with_older_total",
        /// Rows that flushes dropped because they were entirely deleted or expired.
        rows_dropped: Counter = "messina_merger_rows_dropped_total",
        /// Older rows that a range or partition tombstone removed or trimmed.
        rows_shadowed: Counter = "messina_merger_rows_shadowed_total",
        /// Partition and range tombstones purged.
        tombstones_purged: Counter = "messina_merger_tombstones_purged_total",
        /// Rows and partitions scanned by tombstone GC.
        tombstone_gc_rows: Counter = "messina_merger_cleanup_rows_total",
        /// Stored values that flushes or tombstone GC found corrupt; the log names their keys.
        damaged: Counter = "messina_merger_damaged_total",
        /// Bytes of keys and values written to the engine.
        bytes_written: Counter = "messina_merger_written_bytes_total",
        /// Partitions not flushed because their table was dropped or truncated.
        flush_skipped_dead: Counter = "messina_merger_skipped_dead_total",
        /// Jobs of flush workers that had to wait for another job that writes the same partitions.
        lock_waits: Counter = "messina_flush_lock_waits_total",
        /// Postings of attached indexes written.
        postings_written: Counter = "messina_index_postings_written_total",
        /// Postings deleted because their cells were overwritten or deleted.
        postings_deleted: Counter = "messina_index_postings_deleted_total",
        /// Stored rows read by builds of attached indexes.
        index_build_rows: Counter = "messina_index_build_rows_total",
        /// Stored rows that offload threads have read for builds of attached indexes, beside the flush workers.
        index_build_offloaded_rows: Counter = "messina_index_build_offloaded_rows_total",
        /// Stored rows that a flush worker has read and indexed while another one was building the same attached index.
        index_build_parallel_rows: Counter = "messina_index_build_parallel_rows_total",
        /// Stored vectors left out of an index because they cannot be ranked: NaN, infinite, or zero under cosine.
        vectors_skipped: Counter = "messina_vector_skipped_total",
        /// Time in which jobs changed and installed the lists of a vector index, or read rows to build it. One job at a time does so for a table.
        list_lock_micros: Counter = "messina_vector_lock_microseconds_total",
        /// The part of the time under the lock of vector lists that more cores cannot shorten: CPU time that offload threads cannot take, and the waits of installs.
        list_serial_micros: Counter = "messina_vector_serial_microseconds_total",
        /// Compaction steps.
        compactions: Counter = "messina_compaction_steps_total",
        /// Compaction steps that failed and were retried.
        compaction_failures: Counter = "messina_compaction_failures_total",
        /// Rows that compactions purged, whole or in part.
        rows_purged_by_compaction: Counter = "messina_compaction_rows_purged_total",
        /// Entries that compactions removed because their table was dropped or truncated.
        reclaimed_entries: Counter = "messina_compaction_reclaimed_entries_total",
        /// Partitions that crossed the size threshold; the row count threshold does not count.
        large_partitions: Counter = "scylla_database_large_partition_exceeding_threshold",
        /// Rows that crossed the size threshold.
        large_rows: Counter = "scylla_database_large_rows_exceeding_threshold",
        /// Cells and collections that crossed the size threshold.
        large_cells: Counter = "scylla_database_large_cell_exceeding_threshold",
        /// Collections that crossed the element count threshold.
        large_collections: Counter = "scylla_database_large_collection_exceeding_threshold",
        /// Partitions scanned in search of large data.
        large_data_scans: Counter = "messina_large_data_scans_total",
        /// Commit log records replayed at startup.
        replayed_frames: Counter = "messina_replay_frames_total",
        /// Commit log bytes replayed at startup.
        replayed_bytes: Counter = "messina_replay_bytes_total",
        /// Mutations skipped by commit log replay because their table was dropped or truncated.
        replay_skipped_dead: Counter = "messina_replay_skipped_dead_total",
    }
}

/// The engine's own metrics.
pub(crate) fn engine_metrics(engine: &dyn Engine) -> Vec<Metric> {
    let stats = engine.cached_stats();
    metrics! {
        /// 1 if the engine works, 0 if it cannot write.
        Gauge "messina_engine_writable" = engine.health() == Health::Ok,
        /// Bytes of the engine's files.
        Gauge "messina_engine_disk_bytes" = stats.disk_bytes,
        /// Number of engine files.
        Gauge "messina_engine_files" = stats.files,
        /// Entries in the engine, including old versions and tombstones.
        Gauge "messina_engine_entries" = stats.entries,
        /// Sorted runs that a lookup may have to visit. With `sstable`, those of the compaction group that has most, without closed time windows.
        Gauge "messina_engine_runs" = stats.runs,
        /// Bytes in the block cache.
        Gauge "messina_engine_cache_bytes" = stats.cache_bytes,
        /// Bytes of filters and indexes outside of the cache.
        Gauge "messina_engine_pinned_bytes" = stats.pinned_bytes,
        /// Bytes of the Bloom filters in use, which are loaded on demand; 0 if the engine does not tell.
        Gauge "scylla_sstables_bloom_filter_memory_size" = engine.filter_memory().used_bytes,
        /// Discarded ranges that may still take space.
        Gauge "messina_engine_pending_discards" = stats.pending_discards,
        /// Ingests completed.
        Counter "messina_engine_ingests_total" = stats.ingests,
        /// Compactions completed.
        Counter "messina_engine_compactions_total" = stats.compactions,
        /// Bytes written by compactions.
        Counter "messina_engine_compaction_written_bytes_total" = stats.compaction_written_bytes,
    }
}
