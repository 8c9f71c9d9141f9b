//! The bugs that a simulation can inject into this crate.

node_env::declare_bugs! {
    /// A backup takes its snapshots while transactions are in flight.
    BackupWithoutDraining,
    /// The TRUNCATE of a follower keeps a snapshot only if the options say so.
    CopyWithoutSnapshot,
    /// The snapshot of a standby's old rows expires while they are being copied again.
    ExpireSnapshotDuringCopy,
}
