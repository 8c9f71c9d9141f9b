//! The bugs that a simulation can inject into this crate.

pub(crate) use node_strong::bugs::KeepMemberIdsAfterLoss;

node_env::declare_bugs! {
    /// After a recovery, the members of the former group are still accepted.
    AcceptFormerGroup,
    /// A node that the relays hear counts as up, although this node cannot reach it.
    TrustRelaysOverLinks,
    /// The clock of a relay is taken for that of every other node.
    TakeRelayClockForAll,
    /// Strongly consistent tablets are merged as soon as a majority of their replicas agrees.
    MergeWithMajority,
    /// The group of a merged tablet begins without the last write time of its parts.
    MergeWithoutWriteTime,
    /// A node that may have lost Raft state founds the group of a merge that it had agreed to.
    MergeAfterLoss,
    /// A node serves after a restart with the tablets that it knew, although a peer says that it is out.
    ServeBeforeCatchUp,
    /// A node that returns is decommissioned before it has delivered its retained rows.
    LeaveWithRetainedRows,
    /// A node that is cut off goes on answering alone, although it may have been marked out.
    ServeAloneWhileCutOff,
    /// A node that starts without a leader judges its absence by a clock that is known to be wrong.
    TrustWrongClockAtStart,
    /// The replicas of a node are rebuilt while it may still have its lease.
    SkipLeaseWait,
}
