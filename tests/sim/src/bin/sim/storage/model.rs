//! What the rows of a table must be, whatever was flushed, compacted or purged.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// The cells of a row. `INSERT` writes the marker, which keeps a row without values alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Column {
    Marker,
    Number,
    Text,
}

/// A partition key and a clustering key.
pub(super) type Key = (i32, i32);

/// A version of a cell.
#[derive(Clone, Debug)]
pub(super) struct Cell {
    pub(super) timestamp: i64,
    /// `None` is a tombstone.
    pub(super) value: Option<Vec<u8>>,
    /// The seconds in one of which it expires.
    pub(super) expiry: Option<RangeInclusive<i64>>,
}

/// The newest version of each cell. Timestamps are unique, and nothing is ever purged.
#[derive(Default)]
pub(super) struct Model(BTreeMap<(Key, Column), Cell>);

impl Model {
    pub(super) fn write(&mut self, key: Key, column: Column, cell: Cell) {
        let known = self.0.get(&(key, column));
        if known.is_none_or(|known| known.timestamp < cell.timestamp) {
            self.0.insert((key, column), cell);
        }
    }

    /// What a read during these seconds may return for a cell.
    pub(super) fn allowed(
        &self,
        key: Key,
        column: Column,
        read: &RangeInclusive<i64>,
    ) -> Vec<Option<&[u8]>> {
        let Some(cell) = self.0.get(&(key, column)) else {
            return vec![None];
        };
        match &cell.expiry {
            Some(expiry) if expiry.end() <= read.start() => vec![None],
            Some(expiry) if expiry.start() <= read.end() => vec![None, cell.value.as_deref()],
            Some(_) | None => vec![cell.value.as_deref()],
        }
    }

    /// Panics unless a read during these seconds may return `row`: its number and its text.
    pub(super) fn check(
        &self,
        table: &str,
        key: Key,
        row: Option<&[Option<Vec<u8>>]>,
        read: &RangeInclusive<i64>,
    ) {
        let values = row.unwrap_or(&[None, None]);
        for (column, value) in [Column::Number, Column::Text].into_iter().zip(values) {
            assert!(
                self.allowed(key, column, read).contains(&value.as_deref()),
                "{table} {key:?} has {column:?} = {:.40} at {read:?}, not {:.200}",
                format!(
                    "{:?}",
                    value.as_ref().map(|bytes| bytes.escape_ascii().to_string())
                ),
                format!(
                    "{:?}",
                    self.0.get(&(key, column)).map(|cell| (
                        cell.timestamp,
                        &cell.expiry,
                        &cell.value
                    ))
                ),
            );
        }
        if values.iter().all(Option::is_none) {
            let markers = self.allowed(key, Column::Marker, read);
            assert!(
                markers
                    .iter()
                    .any(|marker| marker.is_some() == row.is_some()),
                "{table} {key:?} is {row:?} at {read:?}, but its marker is {:?}",
                self.0.get(&(key, Column::Marker))
            );
        }
    }
}
