//! A replica's side of a delivery: says which rows it lacks, and writes them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cql_mutation::{Mutation, PurgePolicy};
use cql_schema::Table;
use cql_types::{HostId, Seconds, WriteTime, length_usize};
use node_cluster::{ClusterState, PurgeHold};
use node_env::{Deadline, InjectedBugs, injected_bug};
use node_replica::{Fence, LossCause, WriteBatch, WriteError};
use node_rpc::body;
use node_storage::{ExportCursor, RepairRead, SpaceRange, StorageError};
use serde::Serialize;
use serde_bytes::ByteBuf;

use super::context::DeliveryContext;
use super::message::{Comparison, Request, Standing, Target};
use crate::context::CHUNK_BYTES_MAX;
use crate::error::NodeError;
use crate::local_session::stored_ranges;
use crate::message::{decode_hashes, encode_hashes};

/// A replica with far more rows than the sender stops looking after so many chunks. What it has
/// not found by then is sent again, which does no harm.
const READS_MAX: usize = 4;

/// The throttle delays a response by at most this, which is far below the sender's timeout.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// What a chunk leaves out: nothing but what has expired, so that the sender's deletes travel too.
pub(super) const fn policy(now: Seconds) -> PurgePolicy {
    PurgePolicy {
        gc_before: Seconds::MIN,
        floor: WriteTime::MAX,
        now,
    }
}

fn respond(outcome: &Result<impl Serialize, NodeError>) -> Bytes {
    body::to_bytes(outcome).into()
}

/// Serves a sender, which may be this node.
pub(super) async fn serve(node: &DeliveryContext, from: HostId, request: &[u8]) -> Bytes {
    match body::from_bytes::<Request>(request) {
        Ok(Request::Standing) => {
            let state = node.states.load();
            respond(&Ok(Standing {
                version: state.topology.version,
                is_out: state.topology.is_out(from),
            }))
        }
        Ok(Request::Compare(target, comparison)) => {
            respond(&Box::pin(compare(node, from, &target, comparison)).await)
        }
        Ok(Request::Write(target, mutations)) => {
            respond(&Box::pin(write(node, from, &target, &mutations)).await)
        }
        Err(error) => respond(&Err::<(), _>(error.into())),
    }
}

/// A target, as this replica has it.
struct Checked {
    state: Arc<ClusterState>,
    table: Arc<Table>,
    hold: PurgeHold,
    ranges: Vec<SpaceRange>,
}

fn check(node: &DeliveryContext, from: HostId, target: &Target) -> Result<Checked, NodeError> {
    let (state, id) = (node.states.load(), target.table());
    let table = state.schema.table_by_id(id).cloned();
    let hold = PurgeHold::find(&state.system_cache, state.tablets.base_of(id), from);
    // The hold of a node that is out may be released at any moment.
    let hold = hold.filter(|hold| hold.held_at.0 == target.held_at && !state.topology.is_out(from));
    let is_current =
        target.is_current(&state) && target.replicas.contains(&state.local.host_id.0.as_u128());
    let (Some(table), Some(hold), Some(spaces), true) =
        (table, hold, state.space_assignments(id), is_current)
    else {
        return Err(NodeError::TabletChanged);
    };
    if state.restore_of(&table).is_some() {
        return Err(NodeError::Restoring);
    }
    let ranges = stored_ranges(spaces, target.tokens).collect();
    Ok(Checked {
        state,
        table,
        hold,
        ranges,
    })
}

async fn compare(
    node: &DeliveryContext,
    sender: HostId,
    target: &Target,
    comparison: Comparison,
) -> Result<ByteBuf, NodeError> {
    let (ranges, table) = (check(node, sender, target)?.ranges, target.table());
    let snapshot = node.storage.for_repair().snapshot(false);
    let search = move || {
        let mut lacking = BTreeSet::from_iter(decode_hashes(&comparison.hashes));
        let (start, mut reads) = (ExportCursor::from(comparison.from), 0);
        for range in ranges {
            let is_first = range.contains(range.space, start.token);
            let mut next = Some(if is_first {
                start.clone()
            } else {
                ExportCursor::before(range.first)
            });
            while let Some(from) = next.filter(|_| reads < READS_MAX && !lacking.is_empty()) {
                let chunk = snapshot.read_chunk(&RepairRead {
                    table,
                    range,
                    from,
                    bytes: length_usize(comparison.bytes.min(CHUNK_BYTES_MAX)),
                    policy: policy(Seconds(comparison.now)),
                    seed: comparison.seed,
                })?;
                for hash in chunk.hashes(None) {
                    lacking.remove(&hash);
                }
                (next, reads) = (chunk.next, reads + 1);
            }
        }
        Ok::<_, StorageError>(encode_hashes(lacking.into_iter()))
    };
    let throttle = node.throttle();
    let searching =
        throttle.offload_within(PAUSE_MAX, &node.env.spawn, "compare retained rows", search);
    Ok(searching.await??)
}

/// Leaves of rows that are too old only their tombstones, which bring nothing back. Returns how
/// many had more than that.
fn keep_deletions(table: &Table, mutations: &mut Vec<Mutation>, bugs: InjectedBugs) -> u64 {
    // The tombstones of a fold would delete the totals of a counter, and their sum would not come.
    // A view follows its base.
    let takes_deletions = table.view.is_none()
        && (!table.is_counter() || injected_bug!(bugs, DeliverOldCounterTombstones));
    let mut too_old = 0;
    mutations.retain_mut(|mutation| {
        let deletions = mutation.update.deletions();
        too_old += u64::from(deletions != mutation.update || !takes_deletions);
        mutation.update = deletions;
        takes_deletions && !mutation.update.is_empty()
    });
    too_old
}

/// Rows take the write path, so that views and indexes follow.
async fn write(
    node: &DeliveryContext,
    sender: HostId,
    target: &Target,
    encoded: &[ByteBuf],
) -> Result<u64, NodeError> {
    let decoded = encoded.iter().map(|bytes| Mutation::decode(bytes));
    let mut mutations = decoded.collect::<Result<Vec<_>, _>>()?;
    let (first, last) = target.tokens;
    if (mutations.iter())
        .any(|one| one.table != target.table() || !(first..=last).contains(&one.token.0))
    {
        let why = "a mutation lies outside of the tablet";
        return Err(NodeError::Failed(why.to_owned()));
    }
    let (shards, storage) = (node.coordinator.local_shards(), node.storage.for_repair());
    let known = shards.replica().await_columns(&mutations).await;
    known.map_err(WriteError::from)?;
    let Checked {
        state,
        table,
        hold,
        ranges,
    } = check(node, sender, target)?;
    // A tombstone that is there when the hold is judged must stay until the rows are written.
    let spaces = BTreeSet::from_iter(ranges.iter().map(|range| range.space));
    let _holds = Vec::from_iter(spaces.into_iter().map(|one| storage.hold_tombstones(one)));
    // A CDC log has no deletes that an old row could undo.
    let is_intact = table.is_cdc_log()
        || hold.is_intact(&state, &table, node.env.clock.newest_time().seconds())
        || injected_bug!(node.env.bugs, DeliverAfterHold);
    let too_old = if is_intact {
        0
    } else {
        keep_deletions(&table, &mut mutations, node.env.bugs)
    };
    if (mutations.iter()).any(|one| WriteBatch::bytes_of([one]) > shards.batch_max()) {
        // No frame of the commit log holds such a row.
        let placed = mutations.into_iter();
        let placed = placed.map(|one| Some((state.space(one.table, one.token)?, one)));
        let placed = placed.collect::<Option<_>>();
        node.storage
            .import(placed.ok_or(NodeError::TabletChanged)?)
            .await?;
        if !table.views().is_empty() {
            let backlog = node.coordinator.view_backlog();
            backlog.losses.note(Some(table.id), LossCause::TooLarge);
        }
    } else if !mutations.is_empty() {
        let fence = Fence {
            version: state.topology.version,
            truncation: Some(WriteTime(target.truncation)),
        };
        shards
            .write_in_frames(mutations, fence.into(), Deadline::never())
            .await?;
    }
    // A move that begins after this streams the rows.
    check(node, sender, target)?;
    Ok(too_old)
}

#[cfg(test)]
mod tests {
    use cql_mutation::{CellRef, PartitionUpdate, RowBuilder};
    use cql_schema::ColumnNumber;
    use cql_types::{ComponentOrder, CqlType, PartitionKey};

    use super::*;

    #[test]
    fn a_fold_that_is_too_old_deletes_no_totals() {
        let table = Table::builder("k", "t")
            .partition_key("p", CqlType::Int)
            .clustering("c", CqlType::Int, ComponentOrder::Asc)
            .static_column("n", CqlType::Counter)
            .build()
            .unwrap();
        let key = PartitionKey::from_components(&[&[0_u8; 4][..]]).unwrap();
        let (column, sum) = (ColumnNumber(0), 3_i64.to_be_bytes());
        let fold = |has_sum: bool| {
            let mut row = RowBuilder::new();
            if has_sum {
                row.element(column, &[0; 12], CellRef::live(WriteTime(1), &sum));
            }
            let folded = CellRef::tombstone(WriteTime(2), Seconds(0));
            row.element(column, &[1; 12], folded);
            let update = PartitionUpdate {
                static_row: Some(row.finish()),
                ..PartitionUpdate::default()
            };
            Mutation::new(&table, key.clone(), update)
        };
        let written = |bugs| {
            let mut mutations = vec![fold(true)];
            assert_eq!(keep_deletions(&table, &mut mutations, bugs), 1);
            mutations
        };
        assert_eq!(written(InjectedBugs::NONE), Vec::<Mutation>::new());
        let bug = InjectedBugs::only(crate::bugs::DeliverOldCounterTombstones);
        assert_eq!(written(bug), [fold(false)]);
    }
}
