//! SSTables: their writer and their reader. `docs/internals/sstable-format.md` specifies the bytes.
//!
//! A [`TableWriter`] appends SSTables to a file, and returns a [`Descriptor`] of each for the manifest. A [`Table`] reads one
//! of them through its [`TableFile`], and all share a [`TableCache`].

mod blocks;
mod cursor;
mod descriptor;
mod file;
mod indexes;
mod lookup;
mod loss_filter;
mod output;
mod position;
mod prefetch;
mod read_ahead;
mod reader;
mod salvage;
mod source;
#[cfg(test)]
mod tests;
mod verify;
mod walk;
mod writer;

pub(crate) use self::blocks::BlockReader;
pub(crate) use self::cursor::Cursor;
pub(crate) use self::descriptor::Descriptor;
pub(crate) use self::file::TableFile;
pub(crate) use self::lookup::Lookup;
pub(crate) use self::loss_filter::LossFilter;
pub(crate) use self::prefetch::prefetch_blocks;
pub(crate) use self::reader::Table;
pub(crate) use self::salvage::Salvaged;
pub(crate) use self::writer::{Purpose, TableWriter};
pub(crate) use crate::block::data::Kind;
pub(crate) use crate::cache::TableCache;

/// Decodes any bytes as each part of an SSTable, for the fuzzer.
#[doc(hidden)]
pub fn fuzz_table(bytes: &[u8]) {
    crate::block::fuzz::blocks(bytes);
    _ = Descriptor::parse_trailer(bytes);
    if let Some(descriptor) = Descriptor::decode(&mut &*bytes) {
        let mut encoded = Vec::new();
        descriptor.encode(&mut encoded);
        assert_eq!(Descriptor::decode(&mut &*encoded), Some(descriptor));
    }
}
