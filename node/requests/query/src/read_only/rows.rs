//! The rows that the console shows: as text, and within bounds.

use cql_protocol::Rows;
use cql_types::{CqlType, to_literal, to_text};
use node_api_types::{QueryCell, QueryColumn, QueryLimit, QueryResult};

pub(super) const ROWS_MAX: usize = 1_000;

/// The text of all rows together.
const BYTES_MAX: usize = 2 << 20;

/// A longer value is not formatted: the time for the digits of a `varint` grows with the square of its length.
const VALUE_BYTES_MAX: usize = 32 << 10;

/// How much of a longer text or blob is shown.
const PREFIX_BYTES: usize = 1 << 10;

/// What a cell counts besides its text, so that nulls are bounded too.
const CELL_BYTES: usize = 8;

/// The rows of the pages so far.
#[derive(Default)]
pub(super) struct KeptRows {
    result: QueryResult,
    bytes: usize,
}

impl KeptRows {
    pub(super) fn count(&self) -> usize {
        self.result.rows.len()
    }

    /// Keeps the rows of a page that fit, and returns whether all did.
    pub(super) fn add(&mut self, page: &Rows) -> bool {
        let columns = &page.metadata.columns;
        // A column can be added between two pages, and the earlier rows would lack it.
        if self.result.rows.is_empty() {
            let described = columns.iter().map(|column| QueryColumn {
                name: column.name.clone(),
                ty: column.ty.to_string(),
            });
            self.result.columns = described.collect();
        }
        let names = self.result.columns.iter().map(|column| &column.name);
        if !names.eq(columns.iter().map(|column| &column.name)) {
            self.result.truncated_by = Some(QueryLimit::SchemaChange);
            return false;
        }
        let mut values = page.cells();
        for _ in 0..page.count {
            if self.count() == ROWS_MAX {
                self.result.truncated_by = Some(QueryLimit::Rows);
                return false;
            }
            let mut row = Vec::with_capacity(columns.len());
            for (column, value) in columns.iter().zip(values.by_ref()) {
                let cell = value.map(|value| cell(&column.ty, value));
                self.bytes += CELL_BYTES + cell.as_ref().map_or(0, text_bytes);
                if self.bytes > BYTES_MAX {
                    self.result.truncated_by = Some(QueryLimit::Bytes);
                    return false;
                }
                row.push(cell);
            }
            self.result.rows.push(row);
        }
        true
    }

    pub(super) fn into_result(self) -> QueryResult {
        self.result
    }
}

fn text_bytes(cell: &QueryCell) -> usize {
    let (QueryCell::Whole(text) | QueryCell::Truncated { prefix: text, .. }) = cell;
    text.len()
}

pub(super) fn cell(ty: &CqlType, value: &[u8]) -> QueryCell {
    let is_text = matches!(ty, CqlType::Ascii | CqlType::Text);
    let is_blob = matches!(ty, CqlType::Blob | CqlType::Custom(_));
    let text = |value: &[u8]| {
        if is_text {
            String::from_utf8_lossy(value).into_owned()
        } else if is_blob {
            to_literal(ty, value)
        } else {
            to_text(ty, value).unwrap_or_else(|| to_literal(ty, value))
        }
    };
    if value.len() <= VALUE_BYTES_MAX {
        return QueryCell::Whole(text(value));
    }
    let prefix = value.get(..PREFIX_BYTES).filter(|_| is_text || is_blob);
    QueryCell::Truncated {
        prefix: prefix.map(text).unwrap_or_default(),
        bytes: value.len(),
    }
}
