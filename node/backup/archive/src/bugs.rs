//! The bugs that a simulation can inject into this crate.

node_env::declare_bugs! {
    /// The archive takes the writes of a tablet's Raft entry when it is stored, not when it is applied.
    ArchiveUncommittedEntry,
    /// It takes a Paxos value when it is accepted, not when it is committed.
    ArchiveUndecidedValue,
    /// It dates a write by its timestamp, which a client may have chosen.
    ArchiveByWriteTime,
    /// A node that was killed does not archive the rest of its commit logs.
    ArchiveWithoutOldLogs,
    /// A node that has given writes up continues its chain without a gap.
    IgnoreArchiveGap,
}
