//! Rewrites what lives of an SSTable that has discarded keys or is to be encrypted. Copying its blocks
//! takes a fraction of the CPU time of a merge. The hooks see none of its entries.

use std::sync::Arc;

use backend::Error;
use bytes::Bytes;

use super::cut::Cut;
use crate::output::Output;
use crate::table::BlockReader;
use crate::version::VirtualSstable;

/// Smaller parts are merged, since their edges would be much of them.
const PART_BYTES_MIN: u64 = 64 << 10;

/// So much is read at a time, and a step must have room for more.
const READ_BYTES: usize = 256 << 10;

/// Whether SSTables of one run are better copied than merged, in a step of `bytes_max`.
pub(super) fn is_worthwhile(sstables: &[VirtualSstable], bytes_max: u64) -> bool {
    // A dictionary has pieces of rows, which must not outlive the DROP of their table.
    let keeps_other_spaces = |sstable: &VirtualSstable| {
        let written = sstable.physical.table.descriptor();
        written.dictionaries.is_some()
            && written.first_key.first_chunk::<4>() != written.last_key.first_chunk::<4>()
    };
    let bytes: u64 = sstables.iter().map(|sstable| sstable.bytes).sum();
    bytes_max > READ_BYTES as u64
        && bytes >= PART_BYTES_MIN * sstables.len() as u64
        && !sstables.iter().any(keeps_other_spaces)
}

/// Copies the blocks of SSTables that ascend, and returns the first key that it has not reached.
pub(super) fn copy(
    sstables: &[VirtualSstable],
    mut cut: Cut<'_>,
    output: &mut Output,
) -> Result<Option<Bytes>, Error> {
    let mut frames = Vec::new();
    for parts in sstables.chunk_by(|a, b| Arc::ptr_eq(&a.physical, &b.physical)) {
        for part in parts {
            let mut rest = Some(part.start.to_vec());
            while let Some(start) = rest {
                let reader = BlockReader {
                    table: &part.physical.table,
                    start: &start,
                    end: &part.end,
                };
                frames.clear();
                let (blocks, dictionary) =
                    (reader.read(READ_BYTES, &mut frames)?, reader.dictionary()?);
                let mut unchecked = frames.as_slice();
                for stored in blocks.stored {
                    let (frame, later) = unchecked.split_at(stored.length);
                    unchecked = later;
                    let block = reader.check((frame, stored.seed), dictionary.as_deref())?;
                    if cut.is_before(frame.len(), output.total_bytes()) {
                        return Ok(Some(block.first_key.into()));
                    }
                    output.add_block(&block, |_, _, _| Ok(()))?;
                }
                rest = blocks.rest;
                // In a merge, the hooks make way for requests.
                std::thread::yield_now();
            }
        }
        output.end_file()?;
    }
    Ok(None)
}
