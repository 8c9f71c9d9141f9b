//! Brings back the row of a materialized view that a lost write shadows.
//!
//! Only a later write time wins against what that write has left in the view. The base row must have that time too, or the view
//! would ignore the updates that are derived from it. So the shadowed cells are written again in the base table, with their
//! values and expiry, just after the lost write. Whatever a client has written since then still wins.

use std::collections::BTreeMap;

use cql_schema::{Table, View};
use cql_types::{Seconds, WriteTime};

use super::liveness::{LIVENESS, generation};
use crate::large::cells;
use crate::row::{CellRef, Deletion, Liveness, RowBuf, RowBuilder, RowRef};

/// The writes that let a base row win in its view again.
#[derive(Debug)]
pub struct BaseRewrite {
    /// For the base row: its shadowed cells and marker, at later times. It is empty if nothing is shadowed.
    pub base: RowBuf,
    /// For the view row, with what the rewritten base row derives: it deletes a row marker that the base row lacks.
    pub view: RowBuf,
}

/// The check of an index on the same column may have put its entry one microsecond after the lost write.
fn after(shadow: WriteTime) -> WriteTime {
    WriteTime(shadow.0.saturating_add(2))
}

impl BaseRewrite {
    /// For a `base` row that derives the live row `derived` of a materialized view, whose replicas have the rows `seen`.
    /// All rows are [flat](super::flat_row).
    #[must_use]
    pub fn new(
        view: &Table,
        base: RowRef<'_>,
        derived: &RowBuf,
        seen: &[RowBuf],
        now: Seconds,
    ) -> Self {
        let stored = seen
            .iter()
            .fold(derived.clone(), |all, row| all.merged(row));
        let (wanted, stored) = (derived.as_ref(), stored.as_ref());
        let marker = wanted.liveness().filter(|one| one.is_live(now));
        let surplus = stored
            .liveness()
            .filter(|one| one.is_live(now) && marker.is_none())
            .map(|one| Deletion {
                timestamp: one.timestamp,
                deleted_at: now,
            });
        let deletions = seen.iter().filter_map(|row| row.as_ref().deletion());
        let deleted = deletions.chain(surplus).map(|one| one.timestamp).max();

        let kept =
            BTreeMap::from_iter(cells(stored).map(|(number, path, cell)| ((number, path), cell)));
        let cleared = BTreeMap::from_iter(stored.collection_deletions());
        let live = || cells(wanted).filter(|(_, _, cell)| cell.is_live(now));
        // A new generation then replaces the stored cells, so only a deletion of the row can shadow the others.
        let is_outdated = live().any(|(number, path, cell)| {
            number == LIVENESS && kept.get(&(number, path)) != Some(&cell)
        });
        let mut shadows = BTreeMap::new();
        if is_outdated && let Some(number) = view.view.as_deref().and_then(View::key_cell) {
            let shadow = generation(stored).max(generation(wanted)).max(deleted);
            if let Some(time) = shadow {
                shadows.insert((number, None), time);
            }
        }
        for (number, path, cell) in live().filter(|(number, _, _)| *number != LIVENESS) {
            let rival = kept.get(&(number, path)).filter(|other| **other != cell);
            let rival = rival.map(|other| other.timestamp);
            let in_row = rival.max(cleared.get(&number).map(|one| one.timestamp));
            let shadow = in_row.filter(|_| !is_outdated).max(deleted);
            if let Some(time) = shadow.filter(|time| *time >= cell.timestamp) {
                shadows.insert((number, path), time);
            }
        }

        let mut row = RowBuilder::new();
        if let Some(marker) = marker {
            let rival = stored.liveness().filter(|other| *other != marker);
            let shadow = rival.map(|other| other.timestamp).max(deleted);
            if let Some(time) = shadow.filter(|time| *time >= marker.timestamp) {
                row.liveness(Liveness {
                    timestamp: after(time),
                    ..marker
                });
            }
        }
        for (number, path, cell) in cells(base) {
            if let Some(time) = shadows.get(&(number, path)) {
                let timestamp = after(*time);
                match path {
                    None => row.cell(number, CellRef { timestamp, ..cell }),
                    Some(path) => row.element(number, path, CellRef { timestamp, ..cell }),
                };
            }
        }
        let mut deletion = RowBuilder::new();
        if let Some(surplus) = surplus {
            deletion.delete_row(surplus);
        }
        Self {
            base: with_spelling_of(base, row.finish()),
            view: deletion.finish(),
        }
    }
}

/// The clustering key as it was written must be as new as the cells, or a deletion between the two would take it away.
fn with_spelling_of(base: RowRef<'_>, row: RowBuf) -> RowBuf {
    let Some((written, time)) = base.written_clustering().zip(row.as_ref().max_timestamp()) else {
        return row;
    };
    let mut spelling = RowBuilder::new();
    spelling.written_clustering(time, written.bytes);
    row.merged(&spelling.finish())
}
