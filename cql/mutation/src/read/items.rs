//! Makes an answer of rows of other answers.

use super::result::{ITEM_STATIC_ONLY, ReadResult, ResultRow, put_partition, put_row};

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
