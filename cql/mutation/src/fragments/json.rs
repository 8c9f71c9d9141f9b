//! The `metadata` and `value` of a fragment. Their length is bounded, so that a large row keeps no shard busy.

use cql_schema::{Column, Table};
use cql_types::json::to_json;
use cql_types::{CqlType, Seconds, WriteTime};

use crate::collection::is_key_as_written;
use crate::row::{CellRef, CellValue, ColumnRef, ComplexRef, Deletion, RowRef};

/// Of a longer value only the length is shown.
const VALUE_BYTES_MAX: usize = 16 << 10;

/// Once the text of a row is so long, values and elements are only counted.
const TEXT_BYTES_MAX: usize = 128 << 10;

pub(super) fn tombstone(deletion: Option<Deletion>) -> String {
    format!("{{{}}}", tombstone_field(deletion))
}

fn tombstone_field(deletion: Option<Deletion>) -> String {
    let fields = deletion.map(|one| {
        format!(
            r#""timestamp":{},"deletion_time":{}"#,
            one.timestamp.0, one.deleted_at.0
        )
    });
    format!(r#""tombstone":{{{}}}"#, fields.unwrap_or_default())
}

fn time_fields(timestamp: WriteTime, ttl: u32, expiry: Seconds) -> String {
    match ttl {
        0 => format!(r#""timestamp":{}"#, timestamp.0),
        _ => format!(
            r#""timestamp":{},"ttl":{ttl},"expiry":{}"#,
            timestamp.0, expiry.0
        ),
    }
}

pub(super) fn metadata(table: &Table, row: RowRef<'_>, now: Seconds) -> String {
    let of_cell = |_: Option<&CqlType>, cell: CellRef<'_>| {
        let deleted = match cell.value {
            CellValue::Tombstone { deleted_at } => format!(r#","deletion_time":{}"#, deleted_at.0),
            CellValue::Live(_) | CellValue::Expired => String::new(),
        };
        let times = time_fields(cell.timestamp, cell.ttl, cell.expires_at);
        format!(r#"{{"is_live":{},{times}{deleted}}}"#, cell.is_live(now))
    };
    let columns = columns(table, row, |column, cells, room| match cells {
        ColumnRef::Simple(cell) => of_cell(None, cell),
        ColumnRef::Complex(complex) => {
            let cells = elements(column, complex, room, of_cell);
            format!(
                r#"{{{},"cells":{cells}}}"#,
                tombstone_field(complex.deletion)
            )
        }
    });
    let marker = row
        .liveness()
        .map(|one| time_fields(one.timestamp, one.ttl, one.expires_at));
    let fields = [
        row.deletion().map(Some).map(tombstone_field),
        marker.map(|times| format!(r#""marker":{{{times}}}"#)),
        Some(format!(r#""columns":{columns}"#)),
    ];
    format!(
        "{{{}}}",
        Vec::from_iter(fields.into_iter().flatten()).join(",")
    )
}

/// An expired value is null, as for any other read.
pub(super) fn values(table: &Table, row: RowRef<'_>, now: Seconds) -> String {
    columns(table, row, |column, cells, room| match cells {
        ColumnRef::Simple(cell) => value(&column.ty, cell.live_value(now), room),
        ColumnRef::Complex(complex) => elements(column, complex, room, |ty, cell| match ty {
            Some(ty) => value(ty, cell.live_value(now), room),
            None => cell.is_live(now).to_string(),
        }),
    })
}

/// Whether a cell was written before its column was dropped and added again.
fn is_void(column: &Column, cell: &CellRef<'_>) -> bool {
    column
        .void_until
        .is_some_and(|until| cell.timestamp <= until)
}

fn columns(
    table: &Table,
    row: RowRef<'_>,
    show: impl Fn(&Column, ColumnRef<'_>, usize) -> String,
) -> String {
    let (mut fields, mut room) = (Vec::new(), TEXT_BYTES_MAX);
    for (number, cells) in row.cells() {
        let column = table.column_by_number(number);
        let Some(column) = column
            .filter(|column| !matches!(&cells, ColumnRef::Simple(cell) if is_void(column, cell)))
        else {
            continue;
        };
        let name = to_json(&CqlType::Text, Some(column.name.as_bytes())).unwrap_or_default();
        let field = format!("{name}:{}", show(column, cells, room));
        room = room.saturating_sub(field.len());
        fields.push(field);
    }
    format!("{{{}}}", fields.join(","))
}

/// `show` gets no type for the element of a set, which has no value.
fn elements(
    column: &Column,
    complex: ComplexRef<'_>,
    mut room: usize,
    show: impl Fn(Option<&CqlType>, CellRef<'_>) -> String,
) -> String {
    let mut cells = complex
        .elements()
        .filter(|(path, cell)| !is_void(column, cell) && !is_key_as_written(&column.ty, path));
    let mut items = Vec::new();
    while room > 0
        && let Some((path, cell)) = cells.next()
    {
        let (key_type, key, ty) = match (&column.ty, path) {
            (CqlType::Map { key, value, .. }, _) => (&**key, path, Some(&**value)),
            (CqlType::Set { element, .. }, _) => (&**element, path, None),
            (CqlType::List { element, .. }, _) => (&CqlType::Blob, path, Some(&**element)),
            (CqlType::Counter, _) => (&CqlType::Blob, path, Some(&CqlType::BigInt)),
            (CqlType::Udt { def, .. }, &[high, low])
                if let Some((name, ty)) =
                    def.fields.get(usize::from(u16::from_be_bytes([high, low]))) =>
            {
                (&CqlType::Text, name.as_bytes(), Some(ty))
            }
            _ => (&CqlType::Blob, path, Some(&CqlType::Blob)),
        };
        let item = format!(
            r#"{{"key":{},"value":{}}}"#,
            value(key_type, Some(key), room),
            show(ty, cell)
        );
        room = room.saturating_sub(item.len());
        items.push(item);
    }
    if let omitted @ 1.. = cells.count() {
        items.push(format!(r#"{{"omitted_cells":{omitted}}}"#));
    }
    format!("[{}]", items.join(","))
}

fn value(ty: &CqlType, bytes: Option<&[u8]>, room: usize) -> String {
    let length = bytes.map_or(0, <[u8]>::len);
    let shown = (length <= room.min(VALUE_BYTES_MAX)).then(|| to_json(ty, bytes).ok());
    shown
        .flatten()
        .unwrap_or_else(|| format!(r#"{{"omitted_bytes":{length}}}"#))
}
