//! Refuses a start with fewer shards than the strongly consistent tablets of the node use.

use node_cluster::{LocalNode, SystemTableCache};
use system_tables::{TableError, system, system_schema};

use super::error::{BootContext as _, BootError};

const ACTION: &str = "start the strongly consistent tables";

/// The highest shard of this node with such a tablet, and its table.
fn highest_shard(
    tables: &SystemTableCache,
    local: &LocalNode,
) -> Result<Option<(u32, String)>, TableError> {
    if system_schema::scylla_keyspaces::scan(tables)?
        .iter()
        .all(|(_, row)| row.consistency.is_none())
    {
        return Ok(None);
    }
    let highest = system::tablets::scan(tables)?
        .into_iter()
        .filter_map(|table| {
            let tablets = table.rows.iter().filter(|row| row.raft_group_id.is_some());
            let replicas = tablets
                .flat_map(|row| row.replicas.iter().chain(row.new_replicas.iter().flatten()));
            let shard = replicas
                .filter(|one| one.host_id == local.host_id.0)
                .map(|one| one.shard.unsigned_abs())
                .max()?;
            Some((
                shard,
                format!(
                    "{}.{}",
                    table.statics.keyspace_name, table.statics.table_name
                ),
            ))
        });
    Ok(highest.max())
}

/// The votes and log of a replica are stored under the number of its shard, and another shard would start without them.
pub(super) fn check(tables: &SystemTableCache, local: &LocalNode) -> Result<(), BootError> {
    // A start in recovery mode must get past damaged rows.
    match highest_shard(tables, local) {
        Ok(Some((shard, table))) if shard >= local.shards => Err(format!(
            "table {table} keeps Raft state on shard {shard}, and this node now has {} shards; start it with --smp {} or more. \
             To run with fewer, add a node that has fewer, and decommission this one",
            local.shards,
            shard + 1
        ))
        .context(ACTION),
        Ok(_) | Err(_) => Ok(()),
    }
}
