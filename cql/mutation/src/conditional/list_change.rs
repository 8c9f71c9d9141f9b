//! Changes of list elements by index or by value, which take their paths from the rows that the conditions have read.

use std::collections::BTreeSet;

use bytes::Bytes;
use cql_schema::{ColumnNumber, Table};
use cql_types::{CqlType, ListIter, Seconds, WriteTime, length_u32};

use super::condition::ConditionError;
use super::retime;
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
        let mut current = changes
            .first()
            .and_then(|first| found(&first.row))
            .map(RowRef::to_buf);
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
            let cells = change.cells(table, current.as_ref().map(RowBuf::as_ref), time, now)?;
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
    fn cells(
        &self,
        table: &Table,
        row: Option<RowRef<'_>>,
        time: WriteTime,
        now: Seconds,
    ) -> Result<RowBuf, ConditionError> {
        let Some(CqlType::List { element, .. }) =
            table.column_by_number(self.column).map(|column| &column.ty)
        else {
            return Err(ConditionError::DroppedColumn);
        };
        let list: Vec<(&[u8], &[u8])> = match row.and_then(|row| row.cell(self.column)) {
            Some(ColumnRef::Complex(list)) => list
                .elements()
                .filter_map(|(path, cell)| Some((path, cell.live_value(now)?)))
                .collect(),
            Some(ColumnRef::Simple(_)) | None => Vec::new(),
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
