//! Changes of list elements by index or by value, which take their paths from the rows that the conditions have read.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cql_schema::{ColumnNumber, Table};
use cql_types::{CqlType, ListIter, Seconds, WriteTime, length_u32};

use super::condition::ConditionError;
use super::retime;
use crate::collection::LIST_MIDDLE;
use crate::list_equality::ListEquality;
use crate::read::RowName;
use crate::row::{CellRef, ColumnRef, RowBuf, RowBuilder, RowRef};
use crate::update::PartitionUpdateBuilder;

/// A change of one list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListChange {
    /// The number of its statement in the batch. It sees the earlier changes of that statement, and no others.
    pub statement: u16,
    /// The clustering key; `None` for the static row.
    pub row: RowName,
    /// The list.
    pub column: ColumnNumber,
    /// What its statement has appended or prepended before it, without a write time.
    pub preceding: Option<RowBuf>,
    /// The TTL of an element that it sets, in seconds; 0 for none.
    pub ttl: u32,
    /// The change.
    pub operation: ListOperation,
}

/// The kinds of [`ListChange`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListOperation {
    /// `l[index] = value`; null deletes the element.
    Set(i32, Option<Bytes>),
    /// `DELETE l[index]`
    Delete(i32),
    /// `l = l - values`, with a serialized list.
    Remove(Bytes),
}

/// Adds the cells of `changes` to an update that is written at a time and a second.
pub(super) fn apply<'r>(
    changes: &[ListChange],
    table: &Table,
    found: &dyn Fn(&RowName) -> Option<RowRef<'r>>,
    (time, now): (WriteTime, Seconds),
    update: &mut PartitionUpdateBuilder,
) -> Result<(), ConditionError> {
    let same_list = |a: &ListChange, b: &ListChange| {
        (a.statement, &a.row, a.column) == (b.statement, &b.row, b.column)
    };
    for changes in changes.chunk_by(same_list) {
        let stored = changes.first().and_then(|first| found(&first.row));
        // Cells without a write time would lose a merge with the stored ones.
        let is_unassigned = time.0 == 0;
        let mut current = stored.filter(|_| !is_unassigned).map(RowRef::to_buf);
        let merge = |current: &mut Option<RowBuf>, more: &RowBuf| {
            *current = Some(
                current
                    .take()
                    .map_or_else(|| more.clone(), |row| row.merged(more)),
            );
        };
        for change in changes {
            if let Some(preceding) = &change.preceding {
                merge(
                    &mut current,
                    &retime::row(preceding.as_ref(), Some(table), time),
                );
            }
            let row = current.as_ref().map(RowBuf::as_ref);
            let (stored, unassigned) = if is_unassigned {
                (stored, row)
            } else {
                (row, None)
            };
            let list = ListChange::elements(stored, unassigned, change.column, now);
            let cells = change.cells(table, &list, time, now)?;
            if cells.as_ref().is_empty() {
                continue;
            }
            merge(&mut current, &cells);
            match &change.row {
                None => update.static_row(cells),
                Some(key) => update.row(key.clone(), cells),
            };
        }
    }
    Ok(())
}

impl ListChange {
    /// The path and value of each live element of a list, in order, after changes that have no write time yet.
    #[must_use]
    pub fn elements<'r>(
        stored: Option<RowRef<'r>>,
        unassigned: Option<RowRef<'r>>,
        column: ColumnNumber,
        now: Seconds,
    ) -> Vec<(&'r [u8], &'r [u8])> {
        let list = |row: Option<RowRef<'r>>| match row?.cell(column)? {
            ColumnRef::Complex(list) => Some(list),
            ColumnRef::Simple(_) => None,
        };
        let live = |(path, cell): (&'r [u8], CellRef<'r>)| Some((path, cell.live_value(now)?));
        let stored = list(stored).into_iter().flat_map(|list| list.elements());
        let Some(changes) = list(unassigned) else {
            return stored.filter_map(live).collect();
        };
        let mut elements = BTreeMap::new();
        for (path, cell) in stored
            .filter(|_| changes.deletion.is_none())
            .chain(changes.elements())
        {
            // Their write time will move new elements to the ends.
            let place = match path
                .first_chunk()
                .map(|position| u64::from_be_bytes(*position))
            {
                Some(LIST_MIDDLE) => Ordering::Greater,
                Some(position) if position == LIST_MIDDLE - 1 => Ordering::Less,
                Some(_) | None => Ordering::Equal,
            };
            elements.insert((place, path), (path, cell));
        }
        elements.into_values().filter_map(live).collect()
    }

    fn cells(
        &self,
        table: &Table,
        list: &[(&[u8], &[u8])],
        time: WriteTime,
        now: Seconds,
    ) -> Result<RowBuf, ConditionError> {
        let Some(CqlType::List { element, .. }) =
            table.column_by_number(self.column).map(|column| &column.ty)
        else {
            return Err(ConditionError::DroppedColumn);
        };
        let path_at = |index: i32, if_null: ConditionError| match usize::try_from(index)
            .ok()
            .and_then(|index| list.get(index))
        {
            Some((path, _)) => Ok(*path),
            None if list.is_empty() => Err(if_null),
            None => Err(ConditionError::ListIndex(index, length_u32(list.len()))),
        };
        let (mut cells, tombstone) = (RowBuilder::new(), CellRef::tombstone(time, now));
        match &self.operation {
            ListOperation::Set(index, value) => {
                let cell = match (value, self.ttl) {
                    (None, _) => tombstone,
                    (Some(value), 0) => CellRef::live(time, value),
                    (Some(value), ttl) => CellRef::expiring(time, ttl, now.after(ttl), value),
                };
                cells.element(
                    self.column,
                    path_at(*index, ConditionError::SetInNullList)?,
                    cell,
                );
            }
            ListOperation::Delete(index) => {
                cells.element(
                    self.column,
                    path_at(*index, ConditionError::DeleteFromNullList)?,
                    tombstone,
                );
            }
            ListOperation::Remove(values) => {
                let equality = ListEquality::new(element);
                let removed = BTreeSet::from_iter(
                    ListIter::trusted(values)
                        .flatten()
                        .map(|value| equality.key(value)),
                );
                for (path, _) in list
                    .iter()
                    .filter(|(_, value)| removed.contains(&equality.key(value)))
                {
                    cells.element(self.column, path, tombstone);
                }
            }
        }
        Ok(cells.finish())
    }
}
