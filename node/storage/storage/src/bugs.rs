//! The bugs that a simulation can inject into this crate.

node_env::declare_bugs! {
    /// The flush worker runs two jobs at a time, so the second misses the rows of the first.
    ConcurrentFlushes,
    /// Tombstones above the purge watermark are purged, so a replay resurrects deleted data.
    IgnorePurgeWatermark,
    /// A compaction purges a tombstone without regard to older SSTables that have its row.
    PurgeWithoutOlderSstables,
    /// A compaction purges a tombstone without regard to newer SSTables that have its row.
    PurgeWithoutNewerSstables,
    /// An expired SSTable is dropped although it shadows data in another one.
    ExpireWithoutOverlaps,
    /// A flush of merge operands takes no range lock, so a concurrent put hides them.
    OperandWithoutRangeLock,
    /// Metadata that all flushes write is put, not merged by maximum, so it can go backwards.
    SharedKeysWithoutMaximum,
    /// A merge operand is written over the head of a large row.
    OperandOnLargeRow,
    /// The row cache keeps its entry when a flush writes an operand for it.
    RowCacheWithoutOperand,
    /// An index build does not wait for the flushes that began before its index existed.
    IndexWithoutFlushWait,
    /// An index build moves its mark over a part that the offload threads have not read to its end.
    IndexSkipsUnreadPart,
    /// The postings of a flush are ingested after its rows, not with them.
    PostingsInSecondIngest,
    /// The rows that an index proposes are returned without being filtered.
    TrustPostings,
    /// A vector search misses the memtables that wait for their flush.
    SearchWithoutSealedMemtables,
    /// A chunk that begins within a partition lacks the deletions that lie before its cursor.
    SkipPassedDeletions,
    /// A loss in the system tables stays, and so does one that a start finds in the metadata.
    LocalLossWithoutRemedy,
    /// Streamed files replace the rows that their receiver has of the range.
    FilesReplaceOwnRows,
    /// Streamed files are installed without a range lock, so a concurrent flush is replaced too.
    FilesWithoutRangeLock,
    /// The partition and range tombstones of streamed files get no entry in the tombstone GC index.
    FilesWithoutTombstoneIndex,
    /// A table with an attached index takes streamed files, which have no postings.
    FilesWithoutPostings,
    /// Tombstones are purged while files are on their way in that may have the deleted rows.
    PurgeBeforeFiles,
    /// The install of files leaves the row cache as it is.
    FilesKeepCachedRows,
    /// It leaves those rows in the row cache that a deletion in the files shadows.
    FilesKeepShadowedRows,
    /// The scans of a flush show the versions that a lost block may have superseded.
    FlushReadsSupersededVersions,
    /// A loss covers all keys between two separators, also those of spaces that the SSTable lacks.
    LossSpansOtherSpaces,
    /// Lost metadata is not written again.
    MetadataLossStays,
    /// A replica keeps the repair marks of a range that it has lost.
    KeepRepairMarkAfterLoss,
    /// A conversion copies the repair marks, whose sequence numbers are those of the former engine.
    ConversionKeepsRepairMarks,
}
