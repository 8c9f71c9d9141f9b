//! Gives saved rows the column numbers of the table that they are restored into.

use std::collections::BTreeMap;

use cql_mutation::{Purged, Row, RowBuf, RowRef, purge_dropped};
use cql_schema::ColumnNumber;
use cql_types::WriteTime;
use node_storage::ExportChunk;
use serde::{Deserialize, Serialize};

use crate::catalog::SavedTable;
use crate::cell_expiry::CellExpiry;

/// From the columns of a saved table to those that [stand for them](SavedTable::column_in) in another.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ColumnMap {
    /// Columns that are not here are left out.
    pub(crate) numbers: BTreeMap<u16, u16>,
    /// By saved number, the write time up to which values are left out.
    pub(crate) void: Vec<(u16, i64)>,
    /// Whether rows can be copied without decoding.
    pub(crate) is_identity: bool,
    /// What becomes of cells with a TTL. A node of release 0.5 ignores it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) expiry: Option<CellExpiry>,
}

fn key_definitions(table: &SavedTable) -> impl Iterator<Item = &String> {
    table
        .columns
        .iter()
        .filter(|column| column.number.is_none())
        .map(|column| &column.definition)
}

impl ColumnMap {
    /// Leaves out what either table has dropped.
    ///
    /// # Errors
    /// The keys differ, or a column is missing or has another type or no mask.
    pub fn new(saved: &SavedTable, target: &SavedTable) -> Result<Self, String> {
        let [saved_key, key] = [saved, target].map(|table| {
            let columns = table
                .columns
                .iter()
                .filter(|column| column.number.is_none());
            Vec::from_iter(columns.map(|column| format!("{} {}", column.name, column.definition)))
                .join(", ")
        });
        // In the saved table itself, keys may have been renamed and masks dropped on purpose.
        let is_other = saved.id != target.id;
        let mut masked = saved
            .columns
            .iter()
            .filter(|column| is_other && column.is_masked);
        if let Some(column) = masked.find(|column| {
            target
                .columns
                .iter()
                .any(|other| other.name == column.name && !other.is_masked)
        }) {
            return Err(format!(
                "column `{}` was saved with a mask, and has none",
                column.name
            ));
        }
        let is_renamed = !is_other && key_definitions(saved).eq(key_definitions(target));
        if saved_key != key && !is_renamed {
            return Err(format!(
                "its primary key is ({key}), but was saved as ({saved_key})"
            ));
        }
        let mut map = Self {
            is_identity: saved.dropped.is_empty(),
            ..Self::default()
        };
        for column in &saved.columns {
            let (Some(from), name) = (column.number, &column.name) else {
                continue;
            };
            let to = match saved.column_in(column, target) {
                Some(other) if other.definition == column.definition => other.number,
                Some(other) => {
                    return Err(format!(
                        "column `{name}` is `{}`, but was saved as `{}`",
                        other.definition, column.definition
                    ));
                }
                None if saved.is_renamed_in(target) || target.dropped.contains(name) => None,
                None => return Err(format!("it lacks the saved column `{name}`")),
            };
            map.is_identity &= to == Some(from);
            map.numbers.extend(to.map(|to| (from, to)));
            map.void
                .extend(column.void_until.map(|until| (from, until)));
        }
        Ok(map)
    }

    /// The same for rows of another version of the saved table, which may have columns that it lacks.
    #[must_use]
    pub fn for_other_versions(self) -> Self {
        Self {
            is_identity: false,
            ..self
        }
    }

    /// The same with a rule for cells with a TTL.
    #[must_use]
    pub fn with_expiry(self, expiry: CellExpiry) -> Self {
        Self {
            expiry: Some(expiry),
            ..self
        }
    }

    pub(crate) fn apply(&self, chunk: &mut ExportChunk) {
        if self.is_identity {
            return;
        }
        let void = Vec::from_iter(
            self.void
                .iter()
                .map(|(number, until)| (ColumnNumber(*number), WriteTime(*until))),
        );
        let renumber = |row: RowRef<'_>| {
            let mut row = match purge_dropped(row, &void) {
                Purged::Unchanged => Row::from(row),
                Purged::Changed(row) => Row::from(row.as_ref()),
                Purged::Nothing => return None,
            };
            row.columns = row
                .columns
                .into_iter()
                .filter_map(|(from, column)| Some((*self.numbers.get(&from)?, column)))
                .collect();
            Some(RowBuf::from(&row)).filter(|row| !row.as_ref().is_empty())
        };
        chunk.rows = chunk.rows.filter_map(&renumber);
        chunk.mutations.retain_mut(|mutation| {
            let update = &mut mutation.update;
            update.static_row = update
                .static_row
                .take()
                .and_then(|row| renumber(row.as_ref()));
            update
                .rows
                .retain_mut(|(_, row)| renumber(row.as_ref()).map(|new| *row = new).is_some());
            !update.is_empty()
        });
    }
}
