//! Makes an answer of rows of other answers.

use cql_types::length_u32;

use super::result::{ITEM_PARTITION, ITEM_ROW, ITEM_STATIC_ONLY, ReadResult, ResultRow};
use crate::codec::put_bytes;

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
            items.push(ITEM_PARTITION);
            items.extend_from_slice(&row.partition.token.0.to_le_bytes());
            put_bytes(items, row.partition.key);
            let static_row = row.partition.static_row;
            put_bytes(items, static_row.map_or(&[][..], |row| row.as_bytes()));
        }
        let Some((clustering, cells)) = row.clustering.zip(row.row) else {
            items.push(ITEM_STATIC_ONLY);
            return;
        };
        items.push(ITEM_ROW);
        put_bytes(items, clustering);
        items.extend_from_slice(&length_u32(cells.as_bytes().len()).to_le_bytes());
        items.extend_from_slice(cells.as_bytes());
    }

    pub(super) fn finish(self) -> ReadResult {
        ReadResult {
            items: self.bytes.into(),
            rows: self.rows,
            ..ReadResult::default()
        }
    }
}
