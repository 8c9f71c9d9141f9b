//! The bugs that a simulation can inject into this crate.

node_env::declare_bugs! {
    /// A flush changes no postings ahead of the mark, where parallel slices may have written some.
    IndexFlushStopsAtMark,
    /// A mark passes rows that were built ahead of it, although a flush has left out their new postings.
    IndexMarkPassesSkippedRows,
    /// The postings of equal elements of a collection share one key.
    PostingWithoutPath,
    /// The conditions of a read are intersected in memtables and in the engine separately.
    IntersectBeforeUnion,
}
