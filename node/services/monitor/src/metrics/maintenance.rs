//! What the status says of switches that an operator has set, and of data that needs attention.

use node_cluster::ClusterState;
use node_env::Published;
use node_repair::local_damage::{has_lost_paxos_state, lost_tables};
use node_storage::Storage;

use crate::context::MonitorContext;

/// What an operator has switched off, or has to look after.
pub(super) fn notices(node: &MonitorContext) -> impl Iterator<Item = String> {
    let switches = [
        (
            *node.clients.is_transport_disabled.load(),
            "The CQL ports are closed; run `messina nodetool enablebinary`",
        ),
        (
            node.storage.compaction_log().is_paused(),
            "Compactions are paused; run `messina nodetool enableautocompaction`",
        ),
    ];
    switches
        .into_iter()
        .filter(|(applies, _)| *applies)
        .map(|(_, text)| text.to_owned())
        .chain(damage_notice(&node.published, &node.storage))
        .chain(damaged_snapshots_notice(node))
        .chain(medusa_notice(node))
        .chain(node.encryption.keys.problems())
        .chain(node.encryption.clear_data_notice())
}

/// Medusa takes a snapshot, finds no SSTables in it, and reports a good backup.
fn medusa_notice(node: &MonitorContext) -> Option<String> {
    let tags = node.snapshots.tags_with_prefix("medusa-");
    let (first, more) = tags.split_first()?;
    let more = match more.len() {
        0 => String::new(),
        count => format!(" and {count} more like it"),
    };
    Some(format!(
        "Medusa cannot read Messina's files, so its backups hold no data although it reports success: use `messina backup` instead, \
         and remove its snapshot {first}{more} with `messina nodetool clearsnapshot -t TAG`"
    ))
}

/// No repair restores an automatic snapshot, and only the operator knows whether its other rows are still needed.
fn damaged_snapshots_notice(node: &MonitorContext) -> Option<String> {
    let losses = node.storage.for_repair().lost_ranges();
    losses.first()?;
    let tags = node.snapshots.damaged_tags(&losses);
    let (first, more) = tags.split_first()?;
    let more = match more.len() {
        0 => String::new(),
        count => format!(", as have {count} more"),
    };
    Some(format!(
        "The automatic snapshot {first} has lost rows with a damaged block{more}, so a restore from it needs the snapshots of other \
         replicas; once you do not need it, run `messina nodetool clearsnapshot -t {first}` on this node"
    ))
}

/// What the health check says of damage.
fn damage_notice(states: &Published<ClusterState>, storage: &Storage) -> Option<String> {
    let damage = storage.engine().damage();
    let what = if !damage.lost.is_empty() {
        let tables = lost_tables(states, storage).map(|names| format!(" (in {names})"));
        let paxos = if has_lost_paxos_state(states, storage) {
            ". It may include Paxos state of lightweight transactions: its tablets cannot move from this node until repair has \
             settled it, which takes a little over the table's propagation_delay_in_seconds"
        } else {
            ""
        };
        format!(
            "Data was lost with a damaged block, and is not restored yet{}{paxos}",
            tables.unwrap_or_default()
        )
    } else if damage.awaits_compaction {
        "A data file may have a damaged block, which the next compaction looks for".to_owned()
    } else {
        return None;
    };
    Some(format!(
        "{what}; see docs/operations/repair.md#damaged-blocks"
    ))
}
