//! The bugs that a simulation can inject into this crate.

node_env::declare_bugs! {
    /// A backup takes its snapshots while transactions are in flight.
    BackupWithoutDraining,
}
