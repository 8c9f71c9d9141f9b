//! Splits a write by the shards of this node that own its partitions. Pure.

use std::collections::BTreeMap;

use cql_mutation::{Mutation, PARTITION_END, PartitionUpdate};
use cql_types::ShardId;
use node_storage::WriteBatch;

use crate::error::WriteError;
use crate::view::ShardView;

/// What one shard is to apply.
pub type ShardWrite = (ShardId, Vec<Mutation>);

/// The shard of this node that owns all of these partitions, whoever else keeps them.
#[inline]
pub fn local_owner(state: &ShardView, mutations: &[Mutation]) -> Option<ShardId> {
    let mut owners = mutations
        .iter()
        .map(|one| state.owner(one.table, one.token));
    let first = owners.next()??;
    owners.all(|owner| owner == Some(first)).then_some(first)
}

/// Gives each mutation to the shard that owns its partition.
///
/// # Errors
/// A table was dropped.
pub fn group_by_shard(
    state: &ShardView,
    mutations: Vec<Mutation>,
) -> Result<Vec<ShardWrite>, WriteError> {
    let mut owners = Vec::with_capacity(mutations.len());
    for mutation in &mutations {
        let owner = state.owner(mutation.table, mutation.token);
        owners.push(owner.ok_or_else(|| state.not_owned(mutation.table))?);
    }
    if let Some(&first) = owners.first()
        && owners.iter().all(|owner| *owner == first)
    {
        return Ok(vec![(first, mutations)]);
    }
    let mut parts: BTreeMap<ShardId, Vec<Mutation>> = BTreeMap::new();
    for (owner, mutation) in owners.into_iter().zip(mutations) {
        parts.entry(owner).or_default().push(mutation);
    }
    Ok(parts.into_iter().collect())
}

/// The most bytes of the frame in which mutations are logged. A Paxos commit is logged as two
/// mutations, its data and its state row, so it has the front of a mutation twice.
pub(crate) fn logged_bytes(mutations: &[Mutation]) -> usize {
    let mut bytes = WriteBatch::bytes_of(mutations);
    for mutation in mutations {
        let rows = &mutation.update.rows;
        if rows
            .last()
            .is_some_and(|(key, _)| key.as_bytes() == PARTITION_END)
        {
            let front = Mutation {
                key: mutation.key.clone(),
                update: PartitionUpdate::default(),
                ..*mutation
            };
            bytes += WriteBatch::bytes_of([&front]) - WriteBatch::bytes_of([]);
        }
    }
    bytes
}

/// Divides what is too large for one frame: tablets may lie otherwise than when the batch came, and logs may be smaller.
pub(crate) fn split_into_frames(parts: Vec<ShardWrite>, max: usize) -> Vec<ShardWrite> {
    let mut frames: Vec<ShardWrite> = Vec::with_capacity(parts.len());
    for (shard, mutations) in parts {
        let mut frame = Vec::new();
        let mut bytes = 0;
        for mutation in mutations {
            let more = logged_bytes(std::slice::from_ref(&mutation));
            if bytes + more > max && !frame.is_empty() {
                frames.push((shard, std::mem::take(&mut frame)));
                bytes = 0;
            }
            bytes += more;
            frame.push(mutation);
        }
        frames.push((shard, frame));
    }
    frames
}

#[cfg(test)]
mod tests {
    use cql_mutation::{ClusteringKey, Liveness, RowBuilder};
    use cql_schema::Table;
    use cql_types::{CqlType, PartitionKey, ShardId, WriteTime};

    use super::*;

    #[test]
    fn what_is_too_large_for_a_frame_is_divided() {
        let table = Table::builder("k", "t").partition_key("p", CqlType::Blob);
        let table = table.build().unwrap();
        let mutation = |key: u8| {
            let mut row = RowBuilder::new();
            row.liveness(Liveness::non_expiring(WriteTime(1)));
            let update = PartitionUpdate::of_row(ClusteringKey::new(&[]), row.take());
            let key = PartitionKey::from_components(&[&[key]]).unwrap();
            Mutation::new(&table, key, update)
        };
        let mutations: Vec<Mutation> = (0..10).map(mutation).collect();
        let all = vec![
            (ShardId(0), mutations.clone()),
            (ShardId(1), vec![mutation(10)]),
        ];
        let whole = WriteBatch::bytes_of(&mutations);
        assert_eq!(split_into_frames(all.clone(), whole * 2), all);
        let frames = split_into_frames(all, whole / 3);
        assert!(frames.len() > 4);
        let fits = |(_, frame): &ShardWrite| WriteBatch::bytes_of(frame) <= whole / 3;
        assert!(frames.iter().all(fits));
        let of_first = frames.into_iter().filter(|(shard, _)| *shard == ShardId(0));
        let again: Vec<Mutation> = of_first.flat_map(|(_, frame)| frame).collect();
        assert_eq!(again, mutations);
        assert_eq!(
            split_into_frames(vec![(ShardId(0), mutations)], 1).len(),
            10
        );
    }

    #[test]
    fn a_frame_leaves_room_for_the_state_rows_of_paxos_commits() {
        let table = Table::builder("k", "t").partition_key("p", CqlType::Blob);
        let mut row = RowBuilder::new();
        row.liveness(Liveness::non_expiring(WriteTime(1)));
        let (table, row) = (table.build().unwrap(), row.take());
        let mutation = |keys: &[&[u8]]| {
            let rows = keys
                .iter()
                .map(|key| (ClusteringKey::new(key), row.clone()));
            let update = PartitionUpdate {
                rows: rows.collect(),
                ..PartitionUpdate::default()
            };
            let key = PartitionKey::from_components(&[&[7; 300]]).unwrap();
            Mutation::new(&table, key, update)
        };
        let commit = mutation(&[b"row", PARTITION_END]);
        let logged = WriteBatch::bytes_of(&[mutation(&[b"row"]), mutation(&[PARTITION_END])]);
        assert_eq!(logged_bytes(std::slice::from_ref(&commit)), logged);
        let frames = split_into_frames(vec![(ShardId(0), vec![commit; 4])], 2 * logged);
        let lengths = Vec::from_iter(frames.iter().map(|(_, frame)| frame.len()));
        assert_eq!(lengths, [2, 2]);
    }
}
