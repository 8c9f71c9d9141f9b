//! The bugs that a simulation can inject into this crate.

node_env::declare_bugs! {
    /// Tombstones are purged in the space of a tablet that is still arriving.
    PurgePendingSpace,
    /// Hints, logged batches and view updates are replayed although a repair has let later tombstones go.
    ReplayAfterRepair,
    /// A node that has reported the build of a view ignores the base ranges that come to it later.
    BuildForgetsRange,
    /// A new replica takes the member id of the one that it replaces.
    ReuseMemberId,
    /// The child of a split that no replica has applied is recovered on any survivor.
    RecoverChildOnAnySurvivor,
    /// A sole replica reports its clock as the ballot floor, not the times that it has used.
    BallotFloorFromClock,
    /// A purge hold lasts only as long as the grace of its table, however short that is.
    ReleaseHoldEarly,
    /// A write that was admitted before a change of its table's standby state is carried out after it.
    IgnoreStandbyFence,
    /// The views of a standby's table count as built during its copy, and its CDC generation outlasts that.
    CopyKeepsViewsBuilt,
}
