//! The bugs that a simulation can inject into this crate.

pub(crate) use node_membership::bugs::ServeBeforeCatchUp;
pub(crate) use node_storage::bugs::LocalLossWithoutRemedy;

node_env::declare_bugs! {
    /// A starting node is content with the first member that accepts it, although only the relays
    /// hear a node of which it may be a copy.
    StartAfterFirstPing,
    /// The commit log replay drops the writes of a tablet that is still arriving.
    ReplayDropsPendingWrites,
    /// A member tells new nodes that it has no cluster until it has loaded its tables.
    DenyClusterWhileStarting,
    /// A new node serves clients before it has the tables of group 0.
    ServeBeforeJoin,
    /// A starting node that is marked out takes recovery mode for having caught up.
    ServeDuringRecovery,
    /// A node that starts without a leader gives up its quorums for a peer that says that it is marked out.
    IgnorePeerThatSaysOut,
}
