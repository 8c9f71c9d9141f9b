//! The last time to which a restore of each table would succeed.

use node_backup_format::Backups;
use node_backup_format::restore::Failure;
use node_cluster::ClusterState;

/// What a location can restore. Times are microseconds since 1970.
pub(crate) struct RestorableTimes {
    /// The first time that any table can be restored to.
    pub earliest: Option<i64>,
    /// One for each user table of the cluster.
    pub tables: Vec<TableTime>,
}

pub(crate) struct TableTime {
    pub keyspace: String,
    pub table: String,
    /// The last time that a restore of this table alone has all writes at QUORUM of.
    pub latest: Option<i64>,
    /// Why it has no time, or none as late as the end of the archive.
    pub reason: Option<String>,
}

/// Plans a restore of each table to its latest time.
pub(crate) async fn restorable_times(
    backups: &Backups,
    state: &ClusterState,
) -> Result<RestorableTimes, Failure> {
    Err(Failure::Final(format!(
        "{} was not checked for {}",
        backups.repository.name(),
        state.version
    )))
}
