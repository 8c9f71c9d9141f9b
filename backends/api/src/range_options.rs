//! What the owner of the data knows of its keys: where the key space may be split, and how each range is stored (C40).

/// Describes the key space. Its answers may change at any time, and no read depends on them.
///
/// Its methods must not panic or call the engine.
pub trait RangeHooks: Send + Sync {
    /// The best place to split the keys `first..=last` near the key `middle`: a key above `first` and not above `last`, with
    /// which the upper part begins. `None` if they belong together.
    fn split_key(&self, first: &[u8], middle: &[u8], last: &[u8]) -> Option<Vec<u8>>;

    /// The options of the range that has `key`, and the first key after that range; `None` if it ends with the key space.
    fn options(&self, key: &[u8]) -> (RangeOptions, Option<Vec<u8>>);

    /// Whether the owner has learnt its ranges, which it may first have to read from the engine. Until then the engine merges
    /// and splits nothing by itself, since that cannot be undone, and its runs do not count as a backlog.
    fn is_ready(&self) -> bool {
        true
    }

    /// The lowest [sequence number](crate::Engine::sequence) above `above` for which the owner will
    /// ask for the changes of some keys in `start..end` (C44). `end: None` is the end of the key space.
    fn next_watched_sequence(
        &self,
        _start: &[u8],
        _end: Option<&[u8]>,
        _above: u64,
    ) -> Option<u64> {
        None
    }
}

/// Finds the prefix that the keys of a partition share, so that a filter can rule out a scan within one partition.
///
/// Filters are stored, so its answer for a key must never change. If a key has a prefix, then each key that begins with that
/// prefix must have the same one.
///
/// The prefix with two zero bytes behind it is the key of the partition's header. Reads often look for
/// one in vain, so an engine should be able to rule these keys out without reading a block.
#[derive(Clone, Copy, Debug)]
pub struct PrefixExtractor {
    /// Engines store it, and ignore the prefixes in filters that were built with another one.
    pub id: u8,
    /// The length of the prefix, if the key has one.
    pub prefix_len: fn(&[u8]) -> Option<usize>,
}

/// How the keys of a range are stored from now on.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct RangeOptions {
    /// How its runs are merged.
    pub compaction: CompactionStrategy,
    /// How its blocks are compressed.
    pub compression: Compression,
    /// The bytes of a block before compression; `None` leaves it to the engine.
    pub block_bytes: Option<u32>,
    /// The false positive rate of its filters; from 1 on it has none.
    pub filter_false_positive_rate: f64,
}

impl Default for RangeOptions {
    fn default() -> Self {
        Self {
            compaction: CompactionStrategy::Tiered { fanout: 4 },
            compression: Compression::Lz4,
            block_bytes: None,
            filter_false_positive_rate: 0.01,
        }
    }
}

/// How the runs of a range are merged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompactionStrategy {
    /// Runs of similar size are merged. A low fanout favours reads, and a high one writes.
    Tiered {
        /// How many are merged at a time; at least 2.
        fanout: u8,
    },
    /// Runs are merged only within their [time window](crate::PropertyHooks::time_window).
    TimeWindow {
        /// How many are merged at a time in the newest window; at least 2.
        fanout: u8,
        /// The length of a window.
        window_seconds: u64,
    },
    /// Runs are merged only on request, or when there are so many that writes would be delayed.
    Disabled,
}

/// How blocks are compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// They are stored as they are.
    None,
    /// They are compressed with LZ4.
    Lz4,
    /// They are compressed with Zstandard.
    Zstd {
        /// The level of compactions. An ingest may use a lower one.
        level: i8,
    },
}
