//! The bugs that a simulation can inject into this crate.

node_env::declare_bugs! {
    /// Requests are authorized with the permissions at login, not with the current ones.
    KeepStalePermissions,
    /// A connection polls none of its requests while its socket is blocked.
    BlockedSocketStopsRequests,
    /// A statement keeps its plan when its table or a column of it is renamed.
    KeepPlanAfterRename,
    /// A paging state does not name its table, so a read goes on in one that has taken the name.
    PageWithoutTable,
    /// A request that has waited is authorized by the grants on the former name of its table.
    ReadmitByFormerName,
    /// A statement keeps its ID when a rename gives a bind marker another type.
    KeepIdOfRetypedStatement,
    /// A write is admitted whatever the standby state of its table is.
    AdmitAnyWriter,
    /// Whoever sends the ID of the follower may write as it.
    TrustFollowerId,
    /// A role with ALTER on one followed table may read and write the positions of all tables of its keyspace.
    AdmitAnyPosition,
    /// A table is stopped without closing its position.
    StopWithoutClosing,
    /// Somebody else writes to a followed table, and its follower is not told.
    WriteWithoutNote,
    /// A write to a strongly consistent table goes on although its follower could not be told.
    WriteAfterFailedNote,
}
