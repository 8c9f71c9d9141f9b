//! The bugs that a simulation can inject into this crate.

node_env::declare_bugs! {
    /// Requests are authorized with the permissions at login, not with the current ones.
    KeepStalePermissions,
    /// A connection polls none of its requests while its socket is blocked.
    BlockedSocketStopsRequests,
}
