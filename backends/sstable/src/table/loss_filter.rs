//! What the filter of a damaged SSTable tells of the keys that it has lost.

use std::borrow::Cow;
use std::sync::Arc;

use backend::{Bytes, Error};
use encryption::KeyHeader;

use crate::block::filter::Filter;
use crate::block::frame::{HEADER_BYTES, Handle, Part};
use crate::table::descriptor::{Descriptor, TRAILER_BYTES};
use crate::table::file::TableFile;
use crate::table::indexes::parse_top;
use crate::table::lookup::Lookup;
use crate::table::reader::Table;
use crate::table::source::Source;

/// A footer has two keys, and little else.
const FOOTER_BYTES_MAX: u64 = 256 << 10;

/// The filter partitions that cover some lost keys. They are in memory, so no read waits for the damaged file.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct LossFilter {
    descriptor: Descriptor,
    top_index: Bytes,
    /// The number of the first partition.
    first: usize,
    /// One that is missing or cannot be read rules out nothing.
    partitions: Vec<Option<Bytes>>,
    /// No partition has failed to be read.
    pub(crate) is_complete: bool,
}

impl LossFilter {
    /// Reads the filter of the keys `start..end`; `None` if the top index cannot be read.
    pub(crate) fn read(table: &Table, start: &[u8], end: &[u8]) -> Option<Self> {
        let (source, descriptor) = (&table.source, table.descriptor().clone());
        let top_index = source.read(Part::TopIndex, descriptor.top_index, false);
        let top_index = top_index.ok()?;
        let filters = parse_top(&top_index).filters;
        let first = filters.find(start);
        let mut is_complete = true;
        let partitions = (first..=filters.find(end)).map(|number| {
            let handle = Some(filters.handle(number)).filter(|handle| handle.length > 0)?;
            let partition = source.read(Part::Filter, handle, false).ok();
            is_complete &= partition.is_some();
            partition
        });
        let partitions = partitions.collect();
        Some(Self {
            descriptor,
            top_index,
            first,
            partitions,
            is_complete,
        })
    }

    /// False if the SSTable did not have the key.
    pub(crate) fn may_contain(&self, lookup: &Lookup<'_>) -> bool {
        let hash = lookup.hash_in(&self.descriptor);
        !lookup.is_absent_header(&self.descriptor)
            && hash.is_none_or(|hash| self.passes(lookup.key, lookup.key, hash))
            && self.may_contain_prefix(lookup, lookup.key, lookup.key)
    }

    /// False if it had no key in `first..=last` with the prefix of the lookup's key.
    pub(crate) fn may_contain_prefix(
        &self,
        lookup: &Lookup<'_>,
        first: &[u8],
        last: &[u8],
    ) -> bool {
        let hash = lookup.prefix_in(&self.descriptor).and_then(|it| it.1);
        hash.is_none_or(|hash| self.passes(first, last, hash))
    }

    fn passes(&self, first: &[u8], last: &[u8], hash: u64) -> bool {
        let filters = parse_top(&self.top_index).filters;
        (filters.find(first)..=filters.find(last)).any(|number| {
            let bytes = number
                .checked_sub(self.first)
                .and_then(|at| self.partitions.get(at)?.as_deref());
            let filter = bytes.and_then(|bytes| Filter::parse(bytes).ok());
            filter.is_none_or(|filter| filter.may_contain(hash))
        })
    }
}

impl Table {
    /// The SSTables of a file that no manifest lists, or none unless a key is sure to belong to only one of them.
    ///
    /// An import puts several runs into one file, and a damaged footer hides the SSTables before it. The filter of
    /// another SSTable would rule out keys that are lost.
    pub(crate) fn list_by_footers(file: &Arc<TableFile>, file_bytes: u64) -> Vec<Arc<Self>> {
        let (mut tables, mut end) = (Vec::<Arc<Self>>::new(), file_bytes);
        while let Ok(Some(descriptor)) = read_footer(file, end) {
            end = descriptor.offset;
            tables.push(Self::new(Arc::clone(file), descriptor));
        }
        let are_disjoint = tables.is_sorted_by(|later, earlier| {
            earlier.descriptor().last_key < later.descriptor().first_key
        });
        if end > 0 || !are_disjoint {
            tables.clear();
        }
        tables
    }
}

/// The descriptor of the SSTable that ends at an offset of its file.
fn read_footer(file: &Arc<TableFile>, end: u64) -> Result<Option<Descriptor>, Error> {
    let read = |start: u64, bytes: &mut [u8]| {
        let read = file.read_at(start, bytes, false);
        read.map_err(|error| Error::io("read the footer of an SSTable", error))
    };
    let mut tail = [0; KeyHeader::LEN + TRAILER_BYTES];
    let Some(start) = end.checked_sub(tail.len() as u64) else {
        return Ok(None);
    };
    read(start, &mut tail)?;
    let Some((key, length)) = Descriptor::parse_trailer(&tail) else {
        return Ok(None);
    };
    let trailer_bytes = TRAILER_BYTES + key.map_or(0, |_| KeyHeader::LEN);
    let offset = end.checked_sub(trailer_bytes as u64 + length);
    let Some(offset) = offset.filter(|_| length <= FOOTER_BYTES_MAX) else {
        return Ok(None);
    };
    let mut frame = vec![0; usize::try_from(length).unwrap_or(0)];
    read(offset, &mut frame)?;
    // The checksum depends on the descriptor, so a plain footer is verified only after it is parsed.
    let unverified = if key.is_some() {
        let whole_file = Descriptor {
            key,
            ..Descriptor::default()
        };
        let source = Source::new(Arc::clone(file), whole_file);
        source.decode(Part::Footer, offset, Cow::Owned(frame), false)?
    } else {
        Bytes::copy_from_slice(frame.get(HEADER_BYTES..).unwrap_or_default())
    };
    let Some(mut descriptor) = Descriptor::decode(&mut &*unverified) else {
        return Ok(None);
    };
    let Some(start) = offset.checked_sub(descriptor.length) else {
        return Ok(None);
    };
    let footer = Handle {
        offset: descriptor.length,
        length,
    };
    (descriptor.offset, descriptor.length) = (start, end - start);
    Source::new(Arc::clone(file), descriptor.clone()).read(Part::Footer, footer, false)?;
    Ok(Some(descriptor))
}
