//! Finds the tables that a backup cannot restore, from its manifests and from listings of its data objects.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, stream};
use node_repository::{Error, Fault, StorageClass};
use node_snapshot::{Id, SavedRange, covers, may_lose_quorum_writes};

use crate::backup_id::BackupId;
use crate::backups::Backups;
use crate::listing::Window;
use crate::manifest::{Extent, Position, Root, SavedNode};
use crate::names;

/// Each node holds one window of a listing, and so many parts.
const NODES_AT_ONCE: usize = 4;
const PARTS_AT_ONCE: usize = 8;

/// It grows with the tablet replicas of the node, and not with its objects.
#[derive(Default)]
struct Findings {
    /// By their first positions: the last token, and whether all objects are there.
    ranges: BTreeMap<Position, (i64, bool)>,
    /// The first and last positions of what cannot be read.
    bad: Vec<(Position, Position)>,
    /// The first error.
    why: Option<String>,
}

impl Findings {
    fn add_bad(&mut self, first: Position, last: Position, error: Error) -> Result<(), Error> {
        if !error.fault.is_of_object() {
            return Err(error);
        }
        self.bad.push((first, last));
        self.why.get_or_insert(error.message);
        Ok(())
    }
}

fn is_absent(window: &mut Window, extent: &Extent) -> bool {
    window.spans(extent.object)
        && (window.find(extent.object))
            .is_none_or(|one| one.bytes < extent.end() || one.class == StorageClass::Archive)
}

async fn check_node(backups: &Backups, id: BackupId, node: &SavedNode) -> Result<Findings, Error> {
    let (mut found, host, mut after) = (Findings::default(), node.host, None);
    let manifest = match backups.node(id, node).await {
        Ok(manifest) => manifest,
        Err(error) => {
            found.add_bad((Id(0), i64::MIN), (Id(u128::MAX), i64::MAX), error)?;
            return Ok(found);
        }
    };
    loop {
        let mut window = Window::list(backups, host, after).await?;
        let mut parts = stream::iter(manifest.parts.iter().copied())
            .map(|name| async move { (name, backups.part(host, &name).await) })
            .buffered(PARTS_AT_ONCE);
        while let Some((name, part)) = parts.next().await {
            let ranges = match part {
                Ok(part) => part.ranges,
                Err(error) => {
                    found.add_bad(name.first, name.last, error)?;
                    continue;
                }
            };
            for range in ranges {
                let (first, last) = ((range.table, range.first), (range.table, range.last));
                let absent = range.extents().find(|one| is_absent(&mut window, one));
                found.ranges.entry(first).or_insert((range.last, true)).1 &= absent.is_none();
                if let Some(extent) = absent {
                    let (object, why) = (
                        names::data(host, extent.object),
                        "it is missing, too short, or in a storage class that allows no reads",
                    );
                    let error = backups.repository.error(Fault::Missing, &object, why);
                    found.add_bad(first, last, error)?;
                }
            }
        }
        after = window.last;
        if after.is_none() {
            return Ok(found);
        }
    }
}

/// The tables of which a backup has too few replicas that can be read.
#[derive(Default)]
pub struct LostTables {
    /// Those with rows that cannot be read from any replica, each with the first error.
    pub unreadable: BTreeMap<Id, String>,
    /// Those that have all tokens, but some in so few replicas that writes at QUORUM may be missing.
    pub lacking_quorum: BTreeSet<Id>,
}

/// The fewest of these ranges that have any one token.
fn fewest_replicas(ranges: &[SavedRange]) -> usize {
    // How many ranges begin at a token, and how many have ended just before it.
    let mut changes = BTreeMap::from([(i64::MIN, (0_usize, 0_usize))]);
    for range in ranges.iter().filter(|range| range.first <= range.last) {
        changes.entry(range.first).or_default().0 += 1;
        if let Some(next) = range.last.checked_add(1) {
            changes.entry(next).or_default().1 += 1;
        }
    }
    let (mut open, mut fewest) = (0_usize, usize::MAX);
    for (begun, ended) in changes.into_values() {
        open = open + begun - ended;
        fewest = fewest.min(open);
    }
    fewest
}

/// Finds what a restore of a backup would lack. It reads no data object.
///
/// # Errors
/// The location fails, or the schema of the backup cannot be read.
pub async fn lost_tables(backups: &Backups, root: &Root) -> Result<LostTables, Error> {
    let schema = backups.schema(root.id).await?;
    let (tables, replicas) = (schema.catalog.tables, schema.replicas);
    let mut intact = BTreeMap::<Id, Vec<SavedRange>>::new();
    intact.extend(tables.into_iter().map(|table| (table.id, Vec::new())));
    let mut nodes = stream::iter(&root.nodes)
        .map(|node| async move { (node.host, check_node(backups, root.id, node).await) })
        .buffered(NODES_AT_ONCE);
    let mut damage = Vec::new();
    while let Some((host, found)) = nodes.next().await {
        let Findings { ranges, bad, why } = found?;
        damage.extend(why.map(|why| (why, bad)));
        for ((table, first), (last, is_intact)) in ranges {
            if let Some(all) = intact.get_mut(&table).filter(|_| is_intact) {
                all.push(SavedRange {
                    host,
                    first,
                    last,
                    space: 0,
                    chunks: None,
                });
            }
        }
    }
    let mut lost = LostTables::default();
    for (table, ranges) in &mut intact {
        ranges.sort_unstable_by_key(|range| range.first);
        let (left, all) = (
            fewest_replicas(ranges),
            replicas.get(table).copied().unwrap_or(0),
        );
        if left > 0 && may_lose_quorum_writes(all.saturating_sub(left), all) {
            lost.lacking_quorum.insert(*table);
        }
    }
    for (why, bad) in damage {
        for (first, last) in bad.into_iter().filter(|(first, last)| first <= last) {
            for (&table, ranges) in intact.range(first.0..=last.0) {
                let from = first.max((table, i64::MIN)).1;
                if !covers(ranges.iter(), from, last.min((table, i64::MAX)).1) {
                    lost.unreadable.entry(table).or_insert_with(|| why.clone());
                }
            }
        }
    }
    Ok(lost)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_token_with_the_fewest_replicas_counts() {
        let ranges = [(i64::MIN, -1), (0, i64::MAX), (i64::MIN, 5), (6, i64::MAX)];
        let ranges = ranges.map(|(first, last)| SavedRange {
            host: Id(1),
            first,
            last,
            space: 0,
            chunks: None,
        });
        let found = [0, 1, 2, 3, 4].map(|count| fewest_replicas(ranges.split_at(count).0));
        assert_eq!(found, [0, 0, 1, 1, 2]);
    }
}
