//! Merges answers in which large rows are [narrowed](super::narrow).
//!
//! Replicas cut a row in different places, and one that has it in one piece sends all of it. A cell that only some have sent
//! may be deleted on the others, or lack on none: it neither shows that the row exists, nor is it repaired.

use std::collections::BTreeMap;

use cql_schema::{ColumnNumber, Table};
use cql_types::{PartitionKey, Token};

use super::emit::{RowFilterView, gc_before, write_visible};
use super::remaining::RemainingPartitions;
use super::{
    ColumnSet, Narrowing, Order, PartitionRows, ReadCommand, Reconciled, ReplicaRows, RowName,
    reconcile,
};
use crate::large::{
    CellPosition, CellWriter, PositionedCell, cell_position, cells, compare_position,
};
use crate::row::{Header, RowBuf, RowBuilder, RowRef};
use crate::update::PartitionUpdate;

/// The narrowed rows of all answers, each with its earliest cut.
type Cuts = BTreeMap<(Token, PartitionKey), BTreeMap<RowName, Option<CellPosition>>>;

/// As [`reconcile`], for a command that may have a [`Narrowing`]. It leaves in `responses` what all of them cover.
///
/// If it gives a narrowing, it is not known yet whether some row exists: the result does not count, and the replicas have to
/// answer the command with that narrowing. What is merged is true all the same, and may be repaired.
#[must_use]
pub fn reconcile_narrowed(
    command: &ReadCommand,
    table: &Table,
    responses: &mut [ReplicaRows],
) -> (Reconciled, Option<Narrowing>) {
    let cuts = earliest_cuts(responses);
    let Some(narrowing) = command.narrowing.as_deref().filter(|_| !cuts.is_empty()) else {
        return (reconcile(command, table, responses), None);
    };
    let known = ColumnSet::stored_in(table);
    let wanted = known.intersection(&command.columns);
    let view = RowFilterView {
        now: command.now,
        gc_before: gc_before(table, command.now),
        known: &known,
        wanted: &wanted,
        wants_all: false,
        void: table.void(),
        bound: None,
        needs_liveness: false,
    };
    for partition in responses
        .iter_mut()
        .flat_map(|response| &mut response.partitions)
    {
        let rows = cuts.get(&(partition.token, partition.key.clone()));
        for (name, cut) in rows.into_iter().flatten() {
            let cursor = narrowing.cursor(&partition.key, name);
            let cover = Cover {
                view: &view,
                from: cursor.map_or(&[][..], |cursor| cursor),
                cut: cut.as_deref(),
            };
            cover.restrict(&mut partition.update, name);
        }
    }
    let reconciled = reconcile(command, table, responses);
    let mut next = None;
    for (key, name, cut) in undecided(command, &view, &reconciled.merged, cuts) {
        next.get_or_insert_with(|| narrowing.clone())
            .set_cursor(key, name, cut);
    }
    (reconciled, next)
}

fn earliest_cuts(responses: &[ReplicaRows]) -> Cuts {
    let mut cuts = Cuts::new();
    for partition in responses.iter().flat_map(|response| &response.partitions) {
        for (name, cut) in &partition.narrowed {
            let rows = cuts.entry((partition.token, partition.key.clone()));
            let earliest = rows.or_default().entry(name.clone()).or_default();
            *earliest = earliest.take().into_iter().chain(cut.clone()).min();
        }
    }
    cuts
}

/// The rows that the merged answer has come to, and that may exist by a cell behind their cut.
fn undecided(
    command: &ReadCommand,
    view: &RowFilterView<'_>,
    merged: &ReplicaRows,
    cuts: Cuts,
) -> Vec<(PartitionKey, RowName, CellPosition)> {
    let remaining = RemainingPartitions::new(command);
    let end = merged.complete_to.as_ref();
    let end = end.map(|(token, key)| remaining.rank(*token, key));
    let partitions = merged.partitions.iter();
    let partitions: BTreeMap<_, _> = partitions.map(|one| (&one.key, one)).collect();
    let mut found = Vec::new();
    for ((token, key), rows) in cuts {
        if end.is_some_and(|end| remaining.rank(token, &key) > end) {
            continue;
        }
        let partition = partitions.get(&key);
        for (name, cut) in rows {
            let is_open = partition.is_none_or(|partition| {
                partition.has_reached(&name, command.order) && !partition.has_live(&name, view)
            });
            found.extend(cut.filter(|_| is_open).map(|cut| (key.clone(), name, cut)));
        }
    }
    found
}

impl PartitionRows {
    fn has_reached(&self, name: &RowName, order: Order) -> bool {
        let both = name.as_ref().zip(self.complete_to.as_ref());
        both.is_none_or(|(row, last)| match order {
            Order::Forward => row <= last,
            Order::Reverse => row >= last,
        })
    }

    /// Whether a row exists. An update has nothing that its own deletions shadow.
    fn has_live(&self, name: &RowName, view: &RowFilterView<'_>) -> bool {
        let rows = &self.update.rows;
        let row = match name {
            None => self.update.static_row.as_ref(),
            Some(key) => {
                let at = rows.binary_search_by(|(found, _)| found.cmp(key));
                at.ok().and_then(|at| rows.get(at)).map(|(_, row)| row)
            }
        };
        let view = RowFilterView {
            wanted: &ColumnSet::new(),
            ..*view
        };
        row.is_some_and(|row| write_visible(row.as_ref(), &view, &mut Vec::new()).live)
    }
}

/// The cells of a row that every replica has sent if it has them.
struct Cover<'a> {
    view: &'a RowFilterView<'a>,
    from: &'a [u8],
    cut: Option<&'a [u8]>,
}

impl Cover<'_> {
    fn restrict(&self, update: &mut PartitionUpdate, name: &RowName) {
        let Some(key) = name else {
            update.static_row = update.static_row.take().and_then(|row| self.of(row));
            return;
        };
        if let Ok(at) = update.rows.binary_search_by(|(found, _)| found.cmp(key)) {
            let (key, row) = update.rows.remove(at);
            if let Some(row) = self.of(row) {
                update.rows.insert(at, (key, row));
            }
        }
    }

    /// What it covers of a row, if anything.
    fn of(&self, row: RowBuf) -> Option<RowBuf> {
        let all = row.as_ref();
        let has_deletion = |(number, _): (ColumnNumber, _)| self.touches(number);
        if all.collection_deletions().all(has_deletion) && cells(all).all(|cell| self.has(&cell)) {
            return Some(row);
        }
        let mut covered = CellWriter::default();
        for cell in cells(all).filter(|cell| self.has(cell)) {
            covered.put(Header::default(), cell);
        }
        let covered = RowBuf::from_written(covered.finish(Header::default()));
        Some(self.front(all).merged(&covered)).filter(|row| !row.as_ref().is_empty())
    }

    /// All of a row but its cells. A collection that was overwritten is not emptied by a repair that brings none of it.
    fn front(&self, row: RowRef<'_>) -> RowBuf {
        let mut front = RowBuilder::new();
        if let Some(marker) = row.liveness() {
            front.liveness(marker);
        }
        if let Some(deletion) = row.deletion() {
            front.delete_row(deletion);
        }
        if let Some(written) = row.written_clustering() {
            front.written_clustering(written.timestamp, written.bytes);
        }
        for (number, deletion) in row.collection_deletions() {
            if self.touches(number) {
                front.collection_deletion(number, deletion);
            }
        }
        front.finish()
    }

    fn has(&self, (number, path, cell): &PositionedCell<'_>) -> bool {
        let is_before = |place| compare_position(*number, path.unwrap_or_default(), place).is_lt();
        let is_searched = !is_before(self.from) && self.cut.is_none_or(is_before);
        let void_until = self.view.void_until(*number);
        self.view.known.contains(*number)
            && void_until.is_none_or(|until| cell.timestamp > until)
            && (is_searched || self.view.wanted.has_cell(*number, *path))
    }

    /// Whether it may cover cells of a column.
    fn touches(&self, number: ColumnNumber) -> bool {
        let first = cell_position(number, &[]);
        let is_reached = *self.from <= *first || self.from.starts_with(&first);
        self.view.wanted.contains(number) || is_reached && self.cut.is_none_or(|cut| *first < *cut)
    }
}
