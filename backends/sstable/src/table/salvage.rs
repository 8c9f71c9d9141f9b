//! Reads what is left of a damaged SSTable.

use std::ops::Range;
use std::sync::Arc;

use backend::{Bytes, Direction, Error};

use crate::block::data::{DataBlock, DataCursor, Kind};
use crate::block::frame::{Fault, Handle, Part};
use crate::table::indexes::Access;
use crate::table::position::Position;
use crate::table::read_ahead::ReadAhead;
use crate::table::reader::Table;
use crate::table::source::Source;

/// A forward cursor that goes on behind damage.
pub(crate) struct Salvage {
    table: Arc<Table>,
    start: Vec<u8>,
    read_ahead: ReadAhead,
    /// The last block that was read or reported.
    position: Option<Position>,
    entries: DataCursor,
    is_in_block: bool,
}

/// What a [`Salvage`] finds, in the order of keys.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Salvaged<'a> {
    Entry {
        key: &'a [u8],
        kind: Kind,
        value: &'a [u8],
    },
    /// Whatever the SSTable had of these keys is gone. No entry that it yields is among them.
    Lost { keys: Range<Vec<u8>>, what: String },
}

impl Table {
    /// Reads what can be read from the key `start` on, past the cache.
    pub(crate) fn salvage(self: &Arc<Self>, start: &[u8]) -> Salvage {
        Salvage {
            table: Arc::clone(self),
            start: start.to_vec(),
            read_ahead: ReadAhead::sequential(),
            position: None,
            entries: DataCursor::default(),
            is_in_block: false,
        }
    }
}

impl Salvage {
    /// # Errors
    /// [`Error::Io`] and [`Error::Format`], which say nothing about the stored bytes. The call may be repeated.
    pub(crate) fn next(&mut self) -> Result<Option<Salvaged<'_>>, Error> {
        let table = &*self.table;
        // Each block has been checked, so its moves cannot fail.
        self.is_in_block = self.is_in_block && self.entries.next() == Ok(true);
        while !self.is_in_block {
            let next = match &self.position {
                Some(position) => position.neighbour(table, Direction::Forward, Access::ONCE)?,
                None => Some(Position::find(
                    table,
                    None,
                    (&self.start, true),
                    Access::ONCE,
                )?),
            };
            let Some(position) = next else {
                return Ok(None);
            };
            let mut keys = position.keys(table.descriptor());
            match read_checked(
                &table.source,
                &mut self.read_ahead,
                position.handle(),
                &keys,
            ) {
                Ok(block) => {
                    let found = self
                        .entries
                        .load(block)
                        .and_then(|()| self.entries.seek(&self.start));
                    (self.position, self.is_in_block) = (Some(position), found == Ok(true));
                }
                Err(Error::Corrupt { what }) => {
                    self.position = Some(position);
                    keys.start = keys.start.max(self.start.clone());
                    if !keys.is_empty() {
                        return Ok(Some(Salvaged::Lost { keys, what }));
                    }
                }
                Err(error) => return Err(error),
            }
        }
        let entries = &self.entries;
        Ok(Some(Salvaged::Entry {
            key: entries.key(),
            kind: entries.kind(),
            value: entries.value(),
        }))
    }
}

/// Reads a data block from the file, and checks its entries and that they are among `keys`.
pub(super) fn read_checked(
    source: &Source,
    read_ahead: &mut ReadAhead,
    handle: Handle,
    keys: &Range<Vec<u8>>,
) -> Result<Bytes, Error> {
    let block = read_ahead.read(source, handle, false)?;
    let fault = match DataBlock::parse(&block).and_then(|block| block.check()) {
        Ok((first, last)) if keys.contains(&first) && keys.contains(&last) => return Ok(block),
        Ok(_) => Fault::Damaged("has keys that its index does not give it"),
        Err(malformed) => malformed.into(),
    };
    Err(source.fault(Part::Data, handle.offset, fault))
}
