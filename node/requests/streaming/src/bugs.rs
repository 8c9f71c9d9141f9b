//! The bugs that a simulation can inject into this crate.

pub(crate) use node_cluster::bugs::PurgePendingSpace;
pub(crate) use node_replica::bugs::{IgnoreClosedSession, StoreAheadOfGroup0};

node_env::declare_bugs! {
    /// A tablet's Paxos state is not streamed.
    SkipPaxosStream,
    /// A tablet's Paxos state is streamed after its rows.
    StreamPaxosLast,
    /// A rebuild copies one of the old replicas.
    RebuildFromOneSource,
    /// A source that has read less than the receiver has hashed goes on from the receiver's end.
    CompareToEndOfReceiver,
    /// A stream that compares replicas leaves out their tombstones.
    CompareWithoutTombstones,
    /// A replica is dropped without streaming its data to those that stay.
    DropWithoutStreaming,
    /// A stream begins without a flush of its source.
    ExportWithoutFlush,
    /// The base of a view takes streamed files, from which no view updates are derived.
    FilesWithoutViewUpdates,
    /// A strongly consistent replica installs files without raising its last write time to theirs.
    FilesWithoutWriteTime,
    /// The files of another replica stand in for the rows of the source whose files were refused.
    SkipSourceOfRefusedFiles,
    /// Streamed rows derive no view updates where they meet the rows of their pending replica.
    StreamWithoutViewUpdates,
    /// A stream leaves out the sources that are marked out, although they are a quorum.
    StreamWithoutQuorums,
    /// A tablet moves without its CDC log.
    CdcMoveWithoutLog,
    /// A rebuild waits until its source has settled its lost Paxos state, which needs the dead replica.
    RebuildWaitsForPaxosState,
}
