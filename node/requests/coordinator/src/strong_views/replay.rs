//! Finds what the replay of a logged batch would change, so that a transaction can write it.
//!
//! A replay keeps its old write time, and so loses to later writes and tombstones. A transaction gets a new time, and reads
//! only live cells. So the replay is merged here with the stored rows of one replica.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_mutation::{
    ColumnRef, ColumnSet, ConditionalUpdate, Liveness, Mutation, PartitionUpdate,
    PartitionUpdateBuilder, Partitions, ReadCommand, RowBuf, RowBuilder, RowRef, flat_row,
    rewrite_cells,
};
use cql_schema::Table;
use cql_types::{Seconds, length_u32};
use node_replica::{ReadMode, RequestContext, ShardView, WriteCause, WriteError};
use node_strong::{Interrupted, StrongClient, TRANSACTION_WRITE_BYTES_MAX};

use super::changes::{deletion_of_stored, slices_of};
use crate::remote_replicas::RemoteReplicas;

/// The rows that a part of a batch names, dead or alive. The caller holds the lock of their partition.
pub(super) async fn read_stored(
    (client, remote): (&StrongClient, &RemoteReplicas),
    state: &ShardView,
    (table, part): (&Arc<Table>, &Mutation),
    context: RequestContext,
) -> Result<PartitionUpdate, Interrupted> {
    let route = state.route(table.id).ok_or(Interrupted::Retry)?;
    let host = route
        .read_hosts(part.token)
        .find(|host| remote.is_up(state, *host));
    let host = host.ok_or(Interrupted::Retry)?;
    // The lock may have been granted behind writes that are not committed yet.
    let committed = client.commit_earlier_writes(table, part.token, context);
    committed.await.map_err(Interrupted::Failed)?;
    let barrier =
        client
            .handle()
            .passes_barrier(state, (table, part.token), host, context.deadline);
    if !barrier.await {
        return Err(Interrupted::Retry);
    }
    let mut command =
        ReadCommand::all_of(table, Partitions::Keys(vec![part.key.clone()]), Seconds(0));
    command.slices = slices_of(&part.update);
    command.page.bytes = TRANSACTION_WRITE_BYTES_MAX as u64;
    let context = context.at_version(state.topology.version);
    let read = remote.read_mutations(host, table, &command, ReadMode::Paged, context);
    match read.await.map_err(|_| Interrupted::Retry)?.partitions.pop() {
        Some(stored) if stored.complete_to.is_some() => {
            let cause = WriteCause::ViewsTooLarge(
                length_u32(TRANSACTION_WRITE_BYTES_MAX),
                "bytes of writes",
            );
            Err(Interrupted::Failed(WriteError::Rejected(cause)))
        }
        stored => Ok(stored.map(|stored| stored.update).unwrap_or_default()),
    }
}

/// A new write that replaces each row which `replay` would change for a reader.
pub(super) fn missed_part(
    table: &Table,
    stored: &PartitionUpdate,
    replay: &PartitionUpdate,
    now: Seconds,
) -> PartitionUpdate {
    let (merged, deletion) = (
        stored.clone().merge(replay.clone()),
        deletion_of_stored(now),
    );
    let mut missed = PartitionUpdateBuilder::new();
    for key in BTreeSet::from_iter(stored.rows.iter().chain(&replay.rows).map(|(key, _)| key)) {
        let [before, after] =
            [stored, &merged].map(|all| live_part(table, flat_row(all, key).as_ref(), now));
        if before != after {
            missed.row(key.clone(), RowBuilder::new().delete_row(deletion).take());
            missed.row(key.clone(), after);
        }
    }
    let [before, after] = [stored, &merged].map(|all| {
        let row = all
            .static_row
            .as_ref()
            .map_or(RowRef::trusted(&[]), RowBuf::as_ref);
        live_part(table, row, now)
    });
    if before != after {
        // No statement deletes a static row as a whole.
        let mut cleared = RowBuilder::new();
        for (number, column) in before.as_ref().cells() {
            match column {
                ColumnRef::Simple(_) => cleared.tombstone(number, deletion.timestamp, now),
                ColumnRef::Complex(_) => cleared.collection_deletion(number, deletion),
            };
        }
        missed.static_row(cleared.finish()).static_row(after);
    }
    missed.finish()
}

/// What a reader sees of a row, as a new write.
fn live_part(table: &Table, row: RowRef<'_>, now: Seconds) -> RowBuf {
    let (mut live, timestamp) = (RowBuilder::new(), ConditionalUpdate::UNASSIGNED);
    if let Some(marker) = row.liveness().filter(|marker| marker.is_live(now)) {
        live.liveness(Liveness {
            timestamp,
            ..marker
        });
    }
    if let Some(written) = row.written_clustering().filter(|_| row.is_live(now)) {
        live.written_clustering(timestamp, written.bytes);
    }
    rewrite_cells(table, row, &ColumnSet::all_of(table), now, &mut live);
    live.finish()
}
