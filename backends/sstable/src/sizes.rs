//! The sizes at which the engine splits groups and cuts files.

/// From this many runs in a group on, an ingest does a compaction step first.
///
/// The node delays writes from half of it. That is above the 15 runs that lazy leveling keeps at most,
/// together with a flush of each of 32 shards.
pub(crate) const RUNS_LIMIT: u64 = 128;

/// The sizes that shape a database. Tests and benchmarks shrink them, so that little data behaves like much.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Sizes {
    /// A compaction group above this is split, if its keys allow it.
    pub group_bytes: u64,
    /// A compaction step writes about this much.
    pub file_bytes: u64,
}

impl Default for Sizes {
    fn default() -> Self {
        Self::divided_by(1)
    }
}

impl Sizes {
    /// The default sizes, each divided by `factor`.
    #[must_use]
    pub fn divided_by(factor: u64) -> Self {
        let divide = |bytes: u64| (bytes / factor.max(1)).max(1);
        Self {
            group_bytes: divide(256 << 20),
            file_bytes: divide(256 << 20),
        }
    }
}
