//! Tests `NOT NULL` on the rows that result from a write which leaves such a column out.
//!
//! Only a row that gets a value or a marker is tested, because deletions cannot create one. A static column belongs to each row
//! of its partition, but the static row needs no regular column.

use cql_schema::{Column, Table};
use cql_types::Seconds;

use super::condition::{ConditionError, reads_as_null};
use super::found_rows::FoundRows;
use crate::read::{ReadCommand, ReadResult, Statics};
use crate::row::{ColumnRef, RowBuf, RowRef};
use crate::update::PartitionUpdate;
use crate::view::{NOTHING, flat_row, under};

fn required(columns: &[Column]) -> impl Iterator<Item = &Column> {
    columns.iter().filter(|column| column.is_not_null())
}

/// Has a read also fetch the `NOT NULL` columns of its rows and of its partition.
pub fn read_not_null(table: &Table, read: &mut ReadCommand) {
    for column in required(table.regulars()) {
        read.columns.insert(column.number);
    }
    for column in required(table.statics()) {
        read.columns.insert(column.number);
        read.statics = Statics::StandAlone;
    }
}

/// Whether a written row may lack one of those columns. Any other needs no test, and so no read.
pub(super) fn may_lack_value(table: &Table, written: RowRef<'_>) -> bool {
    let is_left_out = |column: &Column| written.cell(column.number).is_none();
    written.is_live(Seconds::MIN) && required(table.regulars()).any(is_left_out)
}

/// Tests what results from all that is written to a partition at once. It tests the rows and columns that `read` names, and
/// `found` is the result of that.
///
/// # Errors
/// A row would have a null in a `NOT NULL` column.
pub fn check_not_null(
    table: &Table,
    update: &PartitionUpdate,
    read: &ReadCommand,
    found: &ReadResult,
) -> Result<(), ConditionError> {
    check_rows(table, update, read, &FoundRows::new(found))
}

pub(super) fn check_rows(
    table: &Table,
    update: &PartitionUpdate,
    read: &ReadCommand,
    found: &FoundRows<'_>,
) -> Result<(), ConditionError> {
    let check = |columns, written: RowRef<'_>, stored: Option<RowRef<'_>>| {
        let stored = stored.filter(|_| written.deletion().is_none());
        let mut tested = required(columns).filter(|column| read.columns.contains(column.number));
        let null = tested.find(|column| {
            let cell = written.cell(column.number);
            !has_value(
                column,
                cell.or_else(|| stored?.cell(column.number)),
                read.now,
            )
        });
        null.map_or(Ok(()), |column| Err(violation(column)))
    };
    let statics = under(update.static_row.as_ref(), update.deletion);
    let statics = statics.as_deref().map_or(NOTHING, RowBuf::as_ref);
    let mut adds_data = statics.is_live(read.now);
    for (key, _) in &update.rows {
        let is_tested = read.slices.contains(key);
        if adds_data && !is_tested {
            continue;
        }
        let written = flat_row(update, key);
        if !written.as_ref().is_live(read.now) {
            continue;
        }
        adds_data = true;
        if is_tested {
            check(table.regulars(), written.as_ref(), found.row(key))?;
        }
    }
    if adds_data {
        check(table.statics(), statics, found.get(&None))?;
    }
    Ok(())
}

fn has_value(column: &Column, cell: Option<ColumnRef<'_>>, now: Seconds) -> bool {
    let Some(ColumnRef::Simple(cell)) = cell else {
        return false;
    };
    cell.live_value(now)
        .is_some_and(|value| !reads_as_null(&column.ty, value))
}

#[cold]
fn violation(column: &Column) -> ConditionError {
    let message = format!(
        "Column '{}' is NOT NULL, and the row would have no value for it; set it in this write",
        column.name
    );
    ConditionError::Constraint(message.into())
}
