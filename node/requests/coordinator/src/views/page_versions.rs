//! Derives the view updates of a build from what several base replicas have of the same rows.

use cql_mutation::{Mutation, ReplicaRows, ViewUpdater, ViewUpdates};
use cql_schema::Table;
use cql_types::{Seconds, Token};
use smallvec::SmallVec;

/// The different versions that replicas have of one partition.
pub(super) type Versions = SmallVec<Mutation, 1>;

/// Groups the partitions of these pages up to the token `last`, in their order.
pub(super) fn versions_of(
    base: &Table,
    pages: impl Iterator<Item = ReplicaRows>,
    last: Token,
) -> Vec<Versions> {
    let partitions = pages.flat_map(|page| page.partitions);
    let mut partitions = Vec::from_iter(partitions.filter(|one| one.token <= last));
    // Each page is sorted already, so this only merges them.
    partitions.sort_by(|a, b| (a.token, &a.key).cmp(&(b.token, &b.key)));
    let (mut partitions, mut grouped) = (partitions.into_iter().peekable(), Vec::new());
    while let Some(first) = partitions.next() {
        let (key, mut versions) = (first.key, Versions::new());
        versions.push(Mutation::new(base, key.clone(), first.update));
        while let Some(other) = partitions.next_if(|other| other.key == key) {
            if versions.iter().all(|known| known.update != other.update) {
                versions.push(Mutation::new(base, other.key, other.update));
            }
        }
        grouped.push(versions);
    }
    grouped
}

/// Adds the updates that each replica would derive in a build of its own, and asserts a row of the first version only once.
/// Returns the number of base rows that were asserted.
pub(super) fn derive_partition(
    updater: &ViewUpdater,
    versions: &[Mutation],
    now: Seconds,
    derived: &mut ViewUpdates,
) -> usize {
    let Some((first, others)) = versions.split_first() else {
        return 0;
    };
    updater.assert_rows(first, now, derived);
    let known = &first.update.rows;
    let mut count = known.len();
    for other in others {
        let mut rest = other.clone();
        rest.update.rows.retain(|row| {
            let at = known.binary_search_by(|(key, _)| key.as_bytes().cmp(row.0.as_bytes()));
            at.ok().and_then(|at| known.get(at)) != Some(row)
        });
        updater.assert_rows(&rest, now, derived);
        count += rest.update.rows.len();
    }
    if updater.view().is_index() {
        return count;
    }
    for (at, stored) in versions.iter().enumerate() {
        for (_, repair) in versions.iter().enumerate().filter(|(one, _)| *one != at) {
            // This is what one replica would derive from a repair by the other. It retracts the losers of both.
            updater.derive_streamed(repair, &stored.update, now, derived);
        }
    }
    count
}
