//! The bugs that a simulation can inject into this crate.

pub(crate) use node_cluster::bugs::PurgePendingSpace;

node_env::declare_bugs! {
    /// Tombstones are purged that no repair has covered.
    IgnoreRepairTime,
    /// New replicas purge tombstones that the node which they replace has never seen, before it has delivered.
    PurgeDuringHold,
    /// The deletes that a node delivers after the release of its hold are purged at once.
    PurgeLateDeletes,
}
