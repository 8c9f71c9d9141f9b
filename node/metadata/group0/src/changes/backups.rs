//! The commands of scheduled backups. Pure.

use cql_schema::SchemaError;
use cql_types::{Uuid, WriteTime};
use node_cluster::backups::BackupChange;
use node_cluster::{ClusterFeature, ClusterState};
use system_tables::{Change, Group0};

use crate::error::Group0Error;
use crate::features::require;

/// The rows of a change; none if it changes nothing.
pub(super) fn backup_rows(
    change: &BackupChange,
    now: WriteTime,
    state: &ClusterState,
    state_id: Uuid,
) -> Result<Change<Group0>, Group0Error> {
    require(ClusterFeature::BackupSchedule, state)?;
    let rows = change.command_rows(state, state_id, now.into());
    rows.map_err(|error| SchemaError::invalid(error.to_string()).into())
}
