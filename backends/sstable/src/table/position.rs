//! The position of a data block in the index.

use std::ops::Range;

use backend::{Bytes, Direction, Error};

use crate::block::frame::Handle;
use crate::table::descriptor::Descriptor;
use crate::table::indexes::{Access, parse_index, parse_top};
use crate::table::reader::Table;

/// A data block, with both levels of the index that lead to it.
#[derive(Clone)]
pub(super) struct Position {
    top: Bytes,
    partition: usize,
    index: Bytes,
    block: usize,
}

impl Position {
    /// The last block whose separator is below `key`, or equal to it if `is_inclusive`. It reuses the indexes of `near`.
    pub(super) fn find(
        table: &Table,
        near: Option<&Self>,
        (key, is_inclusive): (&[u8], bool),
        access: Access,
    ) -> Result<Self, Error> {
        let top = match near {
            Some(near) => near.top.clone(),
            None => table.indexes.top(&table.source, access)?.into_owned(),
        };
        let partitions = parse_top(&top).partitions;
        let partition = partitions.find_last(key, is_inclusive);
        let index = match near.filter(|near| near.partition == partition) {
            Some(near) => near.index.clone(),
            None => table
                .indexes
                .partition(&table.source, &partitions, partition, access)?
                .into_owned(),
        };
        let block = parse_index(&index).find_last(key, is_inclusive);
        Ok(Self {
            top,
            partition,
            index,
            block,
        })
    }

    /// The next block in a direction; `None` at the end of the SSTable.
    pub(super) fn neighbour(
        &self,
        table: &Table,
        direction: Direction,
        access: Access,
    ) -> Result<Option<Self>, Error> {
        let step = |number: usize, count: usize| match direction {
            Direction::Forward => Some(number + 1).filter(|next| *next < count),
            Direction::Reverse => number.checked_sub(1),
        };
        if let Some(block) = step(self.block, parse_index(&self.index).blocks()) {
            return Ok(Some(Self {
                block,
                ..self.clone()
            }));
        }
        let partitions = parse_top(&self.top).partitions;
        let Some(partition) = step(self.partition, partitions.blocks()) else {
            return Ok(None);
        };
        let index = table
            .indexes
            .partition(&table.source, &partitions, partition, access)?
            .into_owned();
        let block = match direction {
            Direction::Forward => 0,
            Direction::Reverse => parse_index(&index).blocks() - 1,
        };
        Ok(Some(Self {
            top: self.top.clone(),
            partition,
            index,
            block,
        }))
    }

    pub(super) fn handle(&self) -> Handle {
        parse_index(&self.index).handle(self.block)
    }

    /// The keys that the block may have, and that no other has.
    pub(super) fn keys(&self, table: &Descriptor) -> Range<Vec<u8>> {
        let (partitions, index) = (parse_top(&self.top).partitions, parse_index(&self.index));
        let start = index
            .separator(self.block)
            .or_else(|| partitions.separator(self.partition));
        let end = index
            .separator(self.block + 1)
            .or_else(|| partitions.separator(self.partition + 1));
        start.unwrap_or_else(|| table.first_key.to_vec())
            ..end.unwrap_or_else(|| [&table.last_key, &[0][..]].concat())
    }
}
