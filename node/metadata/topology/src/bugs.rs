//! The bugs that a simulation can inject into this crate.

pub(crate) use node_cluster::bugs::RecoverChildOnAnySurvivor;

node_env::declare_bugs! {
    /// The balancer sends a tablet home to a shard that it makes hot.
    GoHomeToHotShard,
    /// Self-healing rebuilds a replica of a tablet that has no live majority.
    HealWithoutMajority,
    /// It goes on while nodes are down in several racks.
    HealSeveralRacks,
    /// It puts a replica into the rack of another one, which leaves the tablet in fewer racks.
    HealIntoUsedRack,
    /// It ignores an announced maintenance.
    HealDuringMaintenance,
    /// A transition goes on although its new replica is marked out.
    MoveToNodeThatIsOut,
}
