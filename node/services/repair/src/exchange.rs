//! Which replica gets which of the fragments that differ. Pure.

use std::collections::{BTreeMap, BTreeSet};

use cql_mutation::{
    ClusteringKey, CounterFold, DecodeError, Mutation, PartitionUpdate, PartitionUpdateBuilder,
};
use cql_types::{PartitionKey, Token};
use serde_bytes::ByteBuf;

use crate::message::{Fragments, encode_mutation};

/// A fold must fit into a frame of the smallest commit log. One that is imported instead is not archived, and a restore that has
/// only the next fold would count its totals twice.
const FOLD_BYTES_MAX: usize = 384 << 10;

/// How the replicas differ in a chunk. The first one is the reference.
pub(crate) struct Differences {
    /// For each replica, the hashes that either it or the reference has, but not both.
    pub(crate) by_replica: Vec<BTreeSet<u64>>,
    /// What the reference has of all those.
    pub(crate) of_reference: Fragments,
    /// The rest of them.
    pub(crate) of_others: Fragments,
    /// The rows of the reference whose counters are to be folded.
    pub(crate) counters: Option<(CounterFold, Fragments)>,
}

/// A mutation for some replicas.
pub(crate) struct Write {
    pub(crate) mutation: ByteBuf,
    /// The hash under which all other replicas have it; `None` if no replica has it.
    pub(crate) hash: Option<u64>,
    /// The positions of the replicas that lack it, ascending.
    pub(crate) lacking: Vec<usize>,
}

struct Version {
    hash: u64,
    is_on_reference: bool,
    mutation: Mutation,
}

/// Without a clustering key: the tombstones and the static row of the partition, which are thus written before its rows.
type RowKey = (Token, PartitionKey, Option<ClusteringKey>);

impl Differences {
    /// The writes in their order, and the last token so far with a partition or range tombstone that some lacked.
    /// The next chunk needs that as `last_deleted`, since the tombstone is not in the engine yet.
    pub(crate) fn into_writes(
        mut self,
        last_deleted: Option<Token>,
    ) -> Result<(Vec<Write>, Option<Token>), DecodeError> {
        let (fold, counters) = self.counters.unzip();
        let foldable = BTreeSet::from_iter(counters.iter().flatten().map(|(hash, _)| *hash));
        self.of_reference
            .retain(|(hash, _)| !foldable.contains(hash));
        self.of_reference.extend(counters.into_iter().flatten());
        // A deletion that only some replicas have may cover a part of the totals.
        let mut deleted = BTreeSet::from_iter(last_deleted);
        let mut rows = BTreeMap::<RowKey, Vec<Version>>::new();
        for (is_on_reference, fragments) in [(true, self.of_reference), (false, self.of_others)] {
            for (hash, bytes) in fragments {
                let mutation = Mutation::decode(&bytes)?;
                if mutation.update.deletion.is_some() || !mutation.update.tombstones.is_empty() {
                    deleted.insert(mutation.token);
                }
                let clustering = mutation.update.rows.first().map(|(key, _)| key.clone());
                rows.entry((mutation.token, mutation.key.clone(), clustering))
                    .or_default()
                    .push(Version {
                        hash,
                        is_on_reference,
                        mutation,
                    });
            }
        }
        let (mut writes, replicas) = (Vec::new(), self.by_replica.len());
        for ((token, ..), mut versions) in rows {
            let fold = fold.as_ref().filter(|_| {
                !deleted.contains(&token) && versions.iter().any(|one| foldable.contains(&one.hash))
            });
            let mut folded = None;
            if versions.len() > 1 || fold.is_some() {
                let merged = merge(&versions);
                // As a rule one version has it all, and the outdated ones need not travel.
                if let Some(newest) = versions
                    .iter()
                    .position(|one| one.mutation.update == merged)
                {
                    versions = vec![versions.swap_remove(newest)];
                }
                let change = fold
                    .and_then(|fold| fold_counters(fold, &merged))
                    .zip(versions.first());
                folded = change.map(|(update, any)| {
                    encode_mutation(&Mutation {
                        update,
                        key: any.mutation.key.clone(),
                        ..any.mutation
                    })
                });
            }
            for one in versions {
                let lacks = |differing: &BTreeSet<u64>| {
                    differing.contains(&one.hash) == one.is_on_reference
                };
                let lacking = self.by_replica.iter().enumerate();
                let lacking = lacking.filter_map(|(at, differing)| lacks(differing).then_some(at));
                let lacking = Vec::from_iter(lacking);
                if !lacking.is_empty() {
                    writes.push(Write {
                        mutation: encode_mutation(&one.mutation),
                        hash: Some(one.hash),
                        lacking,
                    });
                }
            }
            writes.extend(folded.map(|mutation| Write {
                mutation,
                hash: None,
                lacking: Vec::from_iter(0..replicas),
            }));
        }
        Ok((writes, deleted.pop_last()))
    }
}

fn merge(versions: &[Version]) -> PartitionUpdate {
    let mut merged = PartitionUpdateBuilder::new();
    for version in versions {
        merged.add(version.mutation.update.clone());
    }
    merged.finish()
}

fn fold_counters(fold: &CounterFold, merged: &PartitionUpdate) -> Option<PartitionUpdate> {
    let change = PartitionUpdate {
        static_row: merged
            .static_row
            .as_ref()
            .and_then(|row| fold.of_row(row.as_ref())),
        rows: merged
            .rows
            .iter()
            .filter_map(|(key, row)| Some((key.clone(), fold.of_row(row.as_ref())?)))
            .collect(),
        ..PartitionUpdate::default()
    };
    (!change.is_empty() && change.encoded_len() <= FOLD_BYTES_MAX).then_some(change)
}

#[cfg(test)]
mod tests {
    use cql_mutation::{CellRef, RowBuilder};
    use cql_schema::ColumnNumber;
    use cql_types::{Seconds, WriteTime};

    use super::*;

    #[test]
    fn a_fold_that_a_commit_log_may_refuse_is_left_out() {
        let fold = CounterFold {
            running: Vec::new(),
            before: Seconds::MAX,
            now: WriteTime(2),
        };
        for (writers, is_folded) in [(2_u64, true), (40_000, false)] {
            let (mut row, total) = (RowBuilder::new(), 1_i64.to_be_bytes());
            for writer in 1..=writers {
                let id = [&writer.to_be_bytes()[..], &[0; 4][..]].concat();
                row.element(ColumnNumber(0), &id, CellRef::live(WriteTime(1), &total));
            }
            let merged = PartitionUpdate::of_row(ClusteringKey::new(b"a"), row.take());
            assert_eq!(fold_counters(&fold, &merged).is_some(), is_folded);
        }
    }
}
