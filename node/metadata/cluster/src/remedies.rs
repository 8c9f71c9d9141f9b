//! What a node does when a damaged block has taken rows of a system table. Each stored table has one remedy.

use cql_types::Space;
use node_env::ColdSort as _;
use system_tables::{AnyTable, HomeKind, catalog, system, system_traces};

/// What the operator must do for a node that has lost what it cannot start without.
pub const REPLACE_NODE: &str = "replace this node: start a node with an empty workdir, and --replace-node-first-boot with the \
     host ID that `messina nodetool status` shows for this one. If this is the only node, restore a backup into a new \
     cluster instead; see docs/operations/troubleshooting.md#damaged-system-tables";

/// How a table gets over a loss. A running node has all rows of the first three kinds in memory, and writes them again.
/// Their names say what a start does, which has no such copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// No other node has these rows, so the start is refused.
    RewriteOrReplace,
    /// The start fetches a snapshot of group 0 from another member, and is refused if there is none.
    RewriteOrFetch,
    /// The start suspends the node's replicas of strongly consistent tablets, which are then rebuilt.
    RewriteOrRebuild,
    /// The node does without the lost rows.
    GiveUp {
        /// Whether a row does harm if it returns because its deletion was lost. Otherwise all intact rows stay.
        erases_outdated: bool,
        /// What makes up for the lost rows.
        then: FollowUp,
    },
}

/// The work that makes up for rows that are given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FollowUp {
    /// None is needed, or possible.
    Nothing,
    /// A repair of all tables, which begins after the loss.
    Repair,
    /// A check of all views and global indexes.
    CheckViews,
}

const fn give_up(erases_outdated: bool, then: FollowUp) -> Remedy {
    Remedy::GiveUp {
        erases_outdated,
        then,
    }
}

/// The remedies of the tables that group 0 does not replicate.
static DECLARED: [(Remedy, &[&dyn AnyTable]); 8] = [
    // The identity of the node, its votes, and where its rows are. A snapshot would empty each table whose truncation
    // the node has forgotten.
    (
        Remedy::RewriteOrReplace,
        &[
            &system::local::TABLE,
            &system::scylla_local::TABLE,
            &system::truncated::TABLE,
            &system::raft::TABLE,
            &system::raft_snapshots::TABLE,
            &system::raft_snapshot_config::TABLE,
            &system::messina_spaces::TABLE,
            &system::messina_pending_spaces::TABLE,
            &system::messina_retained_ranges::TABLE,
        ],
    ),
    // The install of a snapshot derives them from the topology.
    (
        Remedy::RewriteOrFetch,
        &[&system::peers::TABLE, &system::peers_v2::TABLE],
    ),
    (
        Remedy::RewriteOrRebuild,
        &[
            &system::raft_groups::TABLE,
            &system::raft_groups_snapshots::TABLE,
            &system::raft_groups_snapshot_config::TABLE,
            &system::messina_raft_groups::TABLE,
        ],
    ),
    // A hint that is sent twice changes nothing, and its replay checks its age. It may be the only copy of a write at ANY.
    (
        give_up(false, FollowUp::Repair),
        &[&system::messina_hints::TABLE],
    ),
    // Later tombstones are kept only while an entry exists, so one that returns could bring deleted rows back.
    (
        give_up(true, FollowUp::Repair),
        &[&system::batchlog_v2::TABLE],
    ),
    (
        give_up(true, FollowUp::CheckViews),
        &[&system::messina_view_updates::TABLE],
    ),
    (
        give_up(false, FollowUp::CheckViews),
        &[&system::messina_view_checks::TABLE],
    ),
    // Records for people, and progress that is found again.
    (
        give_up(false, FollowUp::Nothing),
        &[
            &system::audit_log::TABLE,
            &system::discovery::TABLE,
            &system::large_cells::TABLE,
            &system::large_partitions::TABLE,
            &system::large_rows::TABLE,
            &system::messina_row_ttl_scans::TABLE,
            &system_traces::events::TABLE,
            &system_traces::node_slow_query_log::TABLE,
            &system_traces::sessions::TABLE,
        ],
    ),
];

fn remedy_of(table: &dyn AnyTable) -> Remedy {
    if table.home() == HomeKind::Group0 {
        return Remedy::RewriteOrFetch;
    }
    let has_it = |tables: &[&dyn AnyTable]| tables.iter().any(|one| one.id() == table.id());
    match DECLARED.iter().find(|(_, tables)| has_it(tables)) {
        Some((remedy, _)) => *remedy,
        None => unreachable!("{table:?} has no remedy for a loss; add it to `DECLARED`"),
    }
}

/// All stored system tables, by ascending space.
#[must_use]
pub fn remedies() -> Vec<(Space, &'static dyn AnyTable, Remedy)> {
    let stored = catalog::tables().iter().filter_map(|table| {
        let space = Space(table.declaration().space?);
        Some((space, *table, remedy_of(*table)))
    });
    let mut all = Vec::from_iter(stored);
    all.cold_sort_by_key(|(space, ..)| *space);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_stored_table_has_one_remedy_that_fits_its_home() {
        let all = remedies();
        for (_, table, remedy) in &all {
            let is_cached = table.home() != HomeKind::ShardLocal;
            match remedy {
                Remedy::RewriteOrReplace | Remedy::RewriteOrFetch => {
                    assert!(is_cached, "{table:?} is not in the cache");
                }
                Remedy::RewriteOrRebuild => assert!(!is_cached, "{table:?} is in the cache"),
                Remedy::GiveUp { .. } => {}
            }
        }
        let own = all.iter().filter(|one| one.1.home() != HomeKind::Group0);
        let declared: usize = DECLARED.iter().map(|(_, tables)| tables.len()).sum();
        assert_eq!(
            declared,
            own.count(),
            "a table is listed twice, or is not stored"
        );
    }
}
