//! Makes an answer of rows of other answers.

use cql_types::Token;

use super::result::{ITEM_STATIC_ONLY, ReadResult, ResultRow, put_partition, put_row};
use crate::row::RowRef;

/// Rows of an answer in the making.
#[derive(Default)]
pub(super) struct Items<'a> {
    pub(super) bytes: Vec<u8>,
    pub(super) rows: u64,
    partition: Option<&'a [u8]>,
}

impl<'a> Items<'a> {
    pub(super) fn push(&mut self, row: &ResultRow<'a>) {
        let items = &mut self.bytes;
        self.rows += 1;
        if self.partition != Some(row.partition.key) {
            self.partition = Some(row.partition.key);
            let static_row = row.partition.static_row;
            let static_row = static_row.map_or(&[][..], |row| row.as_bytes());
            put_partition(items, row.partition.token, row.partition.key, static_row);
        }
        let Some((clustering, cells)) = row.clustering.zip(row.row) else {
            items.push(ITEM_STATIC_ONLY);
            return;
        };
        put_row(items, clustering, cells.as_bytes());
    }

    pub(super) fn finish(self) -> ReadResult {
        ReadResult {
            items: self.bytes.into(),
            rows: self.rows,
            ..ReadResult::default()
        }
    }
}

/// As [`Items`], for rows that do not outlive their call, and have no static row.
#[derive(Default)]
pub(crate) struct OwnedItems {
    items: Items<'static>,
    partition: Vec<u8>,
}

impl OwnedItems {
    pub(crate) const fn rows(&self) -> u64 {
        self.items.rows
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.items.bytes.len() as u64
    }

    /// Adds a row with its clustering, or a partition that stands alone.
    pub(crate) fn push(&mut self, token: Token, key: &[u8], row: Option<(&[u8], RowRef<'_>)>) {
        let out = &mut self.items.bytes;
        self.items.rows += 1;
        if self.partition != key {
            key.clone_into(&mut self.partition);
            put_partition(out, token, key, &[]);
        }
        match row {
            Some((clustering, row)) => put_row(out, clustering, row.as_bytes()),
            None => out.push(ITEM_STATIC_ONLY),
        }
    }

    pub(crate) fn finish(self) -> ReadResult {
        self.items.finish()
    }
}
