//! Which writes a node with a full disk still accepts: those that free space, and those that reads and the cluster need.

use cql_mutation::{Mutation, PARTITION_END, RowBuf};
use cql_types::Seconds;
use node_paxos::state_row;
use node_storage::ShardStore;
use system_tables::catalog;
use system_tables::system::{batchlog_v2, messina_hints};

use crate::error::ApplyError;

/// Whether a mutation stores a value. A Paxos promise does not count, since serial reads need one.
#[must_use]
pub fn adds_data(mutation: &Mutation) -> bool {
    let is_live = |row: &RowBuf| row.as_ref().is_live(Seconds::MIN);
    let update = &mutation.update;
    update.static_row.as_ref().is_some_and(is_live)
        || update.rows.iter().any(|(key, row)| {
            if key.as_bytes() == PARTITION_END {
                state_row::undecided_change(row.as_ref()).is_some_and(|(_, is_added)| is_added)
            } else {
                is_live(row)
            }
        })
}

/// Refuses what a full node does not accept.
#[cold]
pub(crate) fn check(store: &ShardStore, mutations: &[Mutation]) -> Result<(), ApplyError> {
    let with_user_data = [
        messina_hints::TABLE.schema().id,
        batchlog_v2::TABLE.schema().id,
    ];
    let is_system = |one: &Mutation| catalog::find(one.table).is_some();
    // Delivered hints and replayed batches must go, or the node could not leave the cluster.
    if mutations
        .iter()
        .all(|one| is_system(one) && !adds_data(one))
    {
        return Ok(());
    }
    let adds_user_data =
        |one: &Mutation| adds_data(one) && (!is_system(one) || with_user_data.contains(&one.table));
    Ok(store.check_disk(mutations.iter().any(adds_user_data))?)
}
