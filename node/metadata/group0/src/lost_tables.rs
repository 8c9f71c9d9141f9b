//! A node that finds rows of the group 0 tables lost at its start fetches a snapshot, as after an interrupted install.
//!
//! Its Raft log and its vote are intact, and the snapshot has at least the entries that it had applied.

use cql_types::WriteTime;
use node_cluster::SystemTableCache;
use node_local::LocalFrame;
use system_tables::system::raft_snapshot_config;

use crate::error::StartError;
use crate::rows::markers::{incomplete_rows, required_snapshot_index, stored_clock, stored_group};

/// Whether the group 0 tables are marked as incomplete. Their rows may then lack cells.
///
/// # Errors
/// The local tables are damaged.
pub fn awaits_snapshot(system_cache: &SystemTableCache) -> Result<bool, StartError> {
    Ok(required_snapshot_index(system_cache)?.is_some())
}

/// The frame that marks them so; `None` if no other member could send a snapshot. `own` needs only `system.scylla_local`
/// and `system.raft_snapshot_config`, and `assigned` is the largest write time that the node has assigned.
///
/// # Errors
/// The local tables are damaged.
pub fn snapshot_request(
    own: &SystemTableCache,
    assigned: Option<WriteTime>,
) -> Result<Option<LocalFrame>, StartError> {
    let required = required_snapshot_index(own)?;
    if required.is_none() {
        let Some(group) = stored_group(own)? else {
            return Ok(None);
        };
        let group_id = cql_types::Uuid::from_u128(group.0);
        let members = raft_snapshot_config::read(own, &raft_snapshot_config::Key { group_id })?;
        let first = members.first().map(|row| row.server_id);
        if members.iter().all(|row| Some(row.server_id) == first) {
            return Ok(None);
        }
    }
    // The clock has not resumed yet. The last such mark was deleted by that of group 0, which may be ahead.
    let assigned = assigned.map_or(0, |time| time.0) + 1;
    let at = WriteTime(assigned.max(stored_clock(own)?.map_or(0, |last| last + 1)));
    let mut frame = LocalFrame::on(own);
    frame.write(incomplete_rows(required.unwrap_or(0), at))?;
    frame.assigned = Some(WriteTime(assigned));
    Ok(Some(frame))
}
