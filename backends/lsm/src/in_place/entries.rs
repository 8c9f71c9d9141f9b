//! The entries of some runs in key order, with at most one long block in memory.
//!
//! An entry that waits for its turn has the place of a long value instead of that value. Key-value
//! separation is off, so the type `Indirection` is free to say so.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufReader, Seek as _, SeekFrom};

use backend::long_blocks::LONG_BYTES;
use lsm_tree::coding::Decode as _;
use lsm_tree::merge::Merger;
use lsm_tree::table::block::decoder::ParsedItem as _;
use lsm_tree::table::block::{BlockType, Header};
use lsm_tree::table::{Block, DataBlock};
use lsm_tree::{InternalValue, Slice, Table, ValueType};
use parking_lot::MutexGuard;

use crate::long_values::LongValues;

const BUFFER_BYTES: usize = 32 << 10;

/// The versions of a key come newest first.
pub(super) struct Entries<'a> {
    merger: Merger<RunEntries<'a>>,
    tables: Vec<Table>,
    long_values: &'a LongValues,
}

impl<'a> Entries<'a> {
    /// The tables of each run ascend. It reads nothing yet.
    pub(super) fn new(runs: Vec<Vec<Table>>, long_values: &'a LongValues) -> Self {
        let tables = runs.concat();
        let runs = runs.into_iter().map(|tables| RunEntries {
            tables: tables.into_iter(),
            open: None,
            ready: VecDeque::new(),
            long_values,
        });
        Self {
            merger: Merger::new(runs.collect()),
            tables,
            long_values,
        }
    }

    /// The next entry, whose value may be used only after [`Self::load`].
    pub(super) fn next_entry(&mut self) -> lsm_tree::Result<Option<InternalValue>> {
        self.merger.next().transpose()
    }

    /// Gives an entry its long value, if it has one, and returns the turn to write that. The turn must
    /// end before the next entry is taken.
    pub(super) fn load(
        &self,
        entry: &mut InternalValue,
    ) -> lsm_tree::Result<Option<MutexGuard<'a, ()>>> {
        if entry.key.value_type != ValueType::Indirection {
            return Ok(None);
        }
        let malformed = || lsm_tree::Error::InvalidHeader("DataBlock");
        let (&[id, offset, index], _) = entry.value.as_chunks::<8>() else {
            return Err(malformed());
        };
        let [id, offset, index] = [id, offset, index].map(u64::from_le_bytes);
        let table = self.tables.iter().find(|table| table.id() == id);
        let table = table.ok_or_else(malformed)?;
        let turn = self.long_values.turn_for(usize::MAX);
        let mut file = File::open(&*table.path)?;
        file.seek(SeekFrom::Start(offset))?;
        let block = read_block(&mut file, table)?;
        let found = (0_u64..).zip(block.iter()).find(|(at, _)| *at == index);
        let (_, found) = found.ok_or_else(malformed)?;
        entry.value = found.materialize(block.as_slice()).value;
        entry.key.value_type = ValueType::Value;
        Ok(turn)
    }
}

struct RunEntries<'a> {
    tables: std::vec::IntoIter<Table>,
    open: Option<OpenTable>,
    /// What is left of the last block.
    ready: VecDeque<InternalValue>,
    long_values: &'a LongValues,
}

/// The data blocks of a table lie one behind the other at the start of its file.
struct OpenTable {
    table: Table,
    file: BufReader<File>,
    /// Where the next block begins.
    offset: u64,
    blocks_left: u64,
}

impl RunEntries<'_> {
    fn next_entry(&mut self) -> lsm_tree::Result<Option<InternalValue>> {
        while self.ready.is_empty() {
            if let Some(open) = self.open.as_mut().filter(|open| open.blocks_left > 0) {
                open.read_into(&mut self.ready, self.long_values)?;
                continue;
            }
            let Some(table) = self.tables.next() else {
                return Ok(None);
            };
            self.open = Some(OpenTable {
                file: BufReader::with_capacity(BUFFER_BYTES, File::open(&*table.path)?),
                offset: 0,
                blocks_left: table.metadata.data_block_count,
                table,
            });
        }
        Ok(self.ready.pop_front())
    }
}

impl Iterator for RunEntries<'_> {
    type Item = lsm_tree::Result<InternalValue>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_entry().transpose()
    }
}

impl OpenTable {
    /// Reads the next block. Nothing that it takes from a long one keeps that alive.
    fn read_into(
        &mut self,
        ready: &mut VecDeque<InternalValue>,
        long_values: &LongValues,
    ) -> lsm_tree::Result<()> {
        let header = Header::decode_from(&mut self.file)?;
        let header_bytes = Header::serialized_len() as u64;
        self.file.seek_relative(-header_bytes.cast_signed())?;
        let turn = long_values.turn_for(header.uncompressed_length as usize);
        let block = read_block(&mut self.file, &self.table)?;
        for (index, parsed) in (0_u64..).zip(block.iter()) {
            let mut entry = parsed.materialize(block.as_slice());
            entry.key.seqno += self.table.global_seqno();
            if entry.value.len() > LONG_BYTES {
                let place = [self.table.id(), self.offset, index].map(u64::to_le_bytes);
                entry.value = Slice::new(place.as_flattened());
                entry.key.value_type = ValueType::Indirection;
            }
            if turn.is_some() {
                entry.key.user_key = Slice::new(&entry.key.user_key);
                entry.value = Slice::new(&entry.value);
            }
            ready.push_back(entry);
        }
        self.offset += header_bytes + u64::from(header.data_length);
        self.blocks_left -= 1;
        Ok(())
    }
}

fn read_block(file: &mut impl io::Read, table: &Table) -> lsm_tree::Result<DataBlock> {
    let block = Block::from_reader(file, table.metadata.data_block_compression)?;
    if block.header.block_type != BlockType::Data {
        return Err(lsm_tree::Error::InvalidHeader("DataBlock"));
    }
    Ok(DataBlock::new(block))
}
