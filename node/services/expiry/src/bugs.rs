//! The bugs that a simulation can inject into this crate.

node_env::declare_bugs! {
    /// An expired row is deleted at the current time and without a condition, which undoes a renewal.
    ExpireAtCurrentTime,
    /// A row is deleted because one replica has it as expired.
    ExpireByOneReplica,
    /// Rows expire by a clock that has not proved stable.
    ExpireByUnprovenClock,
    /// The rows of a standby expire by its own clock, although the follower may yet bring their renewal.
    ExpireOnStandby,
}
