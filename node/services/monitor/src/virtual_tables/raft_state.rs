//! `system.raft_state`: the members of the Raft log, as this node has stored them in `system.raft_snapshot_config`.

use system_tables::system;

use super::view::{NodeView, Rows, RowsResult};

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    for group in system::raft_snapshot_config::scan(&*view.state.system_cache)? {
        let key = system::raft_state::Key {
            group_id: group.key.group_id,
        };
        for member in group.rows {
            let row = system::raft_state::Row {
                disposition: member.disposition,
                server_id: member.server_id,
                can_vote: member.can_vote,
            };
            rows.add(system::raft_state::insert(&key, &row, view.now))?;
        }
    }
    Ok(())
}
