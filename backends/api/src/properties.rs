//! Table properties: the owner's summary of each SSTable, which the engine keeps in memory and cannot interpret (C39).

use std::ops::Range;

/// The most bytes that the properties of one SSTable may have.
pub const MAX_PROPERTIES_BYTES: usize = 4096;

/// Collects properties, and decides by them which SSTables are worth dropping or compacting.
///
/// Its methods must not panic or call the engine. Empty properties mean that nothing is known.
pub trait PropertyHooks: Send + Sync {
    /// An ingest or a compaction begins an SSTable.
    fn collector(&self) -> Box<dyn PropertyCollector>;

    /// Ascending, disjoint ranges outside of which an SSTable has no key. If a block of it is damaged, only keys in them
    /// count as lost. `None`, the default, rules out nothing.
    fn key_ranges(&self, _sstable: Sstable<'_>) -> Option<Vec<Range<Vec<u8>>>> {
        None
    }

    /// The time window of an SSTable in a range that has [`CompactionStrategy::TimeWindow`](crate::CompactionStrategy).
    /// Later windows have higher numbers.
    fn time_window(&self, _sstable: Sstable<'_>, _window_seconds: u64) -> Option<i64> {
        None
    }

    /// Whether an SSTable may be dropped unread. The engine drops it only if no put or delete in it hides an older version.
    fn is_expired(
        &self,
        _sstable: Sstable<'_>,
        _overlapping: &mut dyn OverlappingSstables,
    ) -> bool {
        false
    }

    /// Whether merging these SSTables, which are all that a key range has, would free enough to be worth it. They come
    /// newest first. It must not say so again of the result, or compaction would never end (C19).
    fn is_worth_compacting(&self, _sstables: &[Sstable<'_>]) -> bool {
        false
    }

    /// At most how many bytes the deletions in these SSTables hide in the older ones among them. They are all that a key
    /// range has, newest first. If that is much, the engine reads samples to learn how many it is.
    fn hidden_bytes_max(&self, _sstables: &[Sstable<'_>]) -> u64 {
        0
    }

    /// As [`is_worth_compacting`](Self::is_worth_compacting), where newer versions hide about `hidden_bytes` on disk.
    /// `window_seconds` is given if the SSTables lie in several time windows, which the merge keeps apart.
    fn is_worth_merging(
        &self,
        sstables: &[Sstable<'_>],
        _hidden_bytes: u64,
        window_seconds: Option<u64>,
    ) -> bool {
        window_seconds.is_none() && self.is_worth_compacting(sstables)
    }

    /// Whether an SSTable must now be merged with all that overlap it, however little that frees. It must not say so again
    /// of the result (C19).
    ///
    /// `older` are the older SSTables that overlap it, and `may_hide` says that its puts or deletes may hide entries of
    /// those. `range_start` is the same for all SSTables that the engine compacts together.
    fn is_past_deadline(
        &self,
        _range_start: &[u8],
        _sstable: Sstable<'_>,
        _older: &[Sstable<'_>],
        _may_hide: bool,
    ) -> bool {
        false
    }

    /// Whether an SSTable must now be rewritten so that its file can go, which also has entries that no longer exist.
    /// Their keys lie between `first_key` and `last_key`.
    fn is_file_past_deadline(
        &self,
        _sstable: Sstable<'_>,
        _first_key: &[u8],
        _last_key: &[u8],
    ) -> bool {
        false
    }

    /// Whether the SSTables of one closed time window hold much that should have gone as whole files by now. The engine then
    /// rewrites them by themselves, and stops asking if that frees nothing.
    fn is_overdue(&self, _sstables: &[Sstable<'_>], _window_seconds: u64) -> bool {
        false
    }
}

/// Summarizes the entries of one SSTable.
pub trait PropertyCollector: Send {
    /// Adds a put or an operand, or without a value a delete. Keys ascend.
    fn add(&mut self, key: &[u8], value: Option<&[u8]>);

    /// As [`add`](Self::add) for a key in which the owner's [`PrefixExtractor`](crate::PrefixExtractor)
    /// has found a prefix of this length. An engine may call either.
    fn add_with_prefix(&mut self, key: &[u8], _prefix_len: usize, value: Option<&[u8]>) {
        self.add(key, value);
    }

    /// Returns the properties. The engine takes more than [`MAX_PROPERTIES_BYTES`] for none.
    fn finish(self: Box<Self>) -> Vec<u8>;
}

/// The other SSTables whose key ranges overlap that of one SSTable.
pub trait OverlappingSstables {
    /// Whether `matches` accepts one of them. The answer covers each ingest that finished before this call.
    fn any(&mut self, matches: &mut dyn FnMut(Sstable<'_>) -> bool) -> bool;
}

/// What is known of an SSTable without reading it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sstable<'a> {
    /// No key in it is smaller.
    pub first_key: &'a [u8],
    /// No key in it is larger.
    pub last_key: &'a [u8],
    /// About how many bytes on disk lie between these keys.
    pub disk_bytes: u64,
    /// They describe all that was written, which is more if the engine has narrowed its bounds since.
    pub properties: &'a [u8],
}
