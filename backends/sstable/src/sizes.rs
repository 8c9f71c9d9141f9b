//! The sizes at which the engine splits groups and cuts files.

/// From this many runs in a group on, an ingest does a compaction step first.
///
/// The node's background jobs wait from three eighths of it, and writes are delayed from half. Both are
/// above the 15 runs that lazy leveling keeps at most, together with a flush of each of 32 shards.
pub(crate) const RUNS_LIMIT: u64 = 128;

/// An ingest removes about this many unused files of others when it begins, and again when it ends. Compaction calls remove the rest.
pub(crate) const INGEST_REMOVALS: usize = 2;

/// The sizes that shape a database. Tests and benchmarks shrink them, so that little data behaves like much.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Sizes {
    /// A compaction group above this is split, if its keys allow it.
    pub group_bytes: u64,
    /// Files have about this size. Those that compact a small database have down to a quarter of it.
    pub file_bytes: u64,
}

impl Default for Sizes {
    fn default() -> Self {
        Self::divided_by(1)
    }
}

impl Sizes {
    /// About how much a compaction step writes in a database of `live_bytes`. A full disk can free
    /// space only by whole files, and what a node keeps in reserve for that grows with its data.
    pub(crate) fn step_bytes(self, live_bytes: u64) -> u64 {
        (live_bytes / 1024).clamp(self.file_bytes.div_ceil(4), self.file_bytes)
    }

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
