//! The digest of one cached row. Nodes of all releases compare these, so it must never change.

use cql_mutation::{CellRef, CellValue, ClusteringKey, ColumnRef, RowBuf, RowRef, digest_128};

/// Room for the numbers and lengths of about ten cells and for a place, so that most rows need one
/// allocation.
const FRAMING_BYTES: usize = 224;

/// The share of a row in the digest of its partition; a static row has no place.
pub(super) fn row_digest(place: Option<&ClusteringKey>, row: &RowBuf) -> u128 {
    let mut bytes = values(row.as_ref());
    if let Some(place) = place {
        bytes.push(0);
        bytes.extend_from_slice(place);
    }
    digest_128(&bytes)
}

/// The values of a row without their times: columns by number, each with its length.
pub(super) fn values(row: RowRef<'_>) -> Vec<u8> {
    let mut out = Vec::with_capacity(row.as_bytes().len() + FRAMING_BYTES);
    let mut put = |number: u16, path: &[u8], cell: CellRef<'_>| {
        if let CellValue::Live(value) = cell.value {
            out.extend(number.to_be_bytes());
            for part in [path, value] {
                out.extend((part.len() as u64).to_be_bytes());
                out.extend_from_slice(part);
            }
        }
    };
    for (number, column) in row.cells() {
        match column {
            ColumnRef::Simple(cell) => put(number.0, &[], cell),
            ColumnRef::Complex(complex) => {
                for (path, cell) in complex.elements() {
                    put(number.0, path, cell);
                }
            }
        }
    }
    out
}
