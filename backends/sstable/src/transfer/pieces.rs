//! The pieces of a range (C47): each is an export of what one SSTable has of it.

use std::sync::Arc;

use backend::{Error, FileRange, Piece, PieceChunk};
use xxhash_rust::xxh3::xxh3_128;

use super::chunk::put_bytes;
use super::export::{Slice, SstableExport, slices};
use crate::state::estimate;
use crate::version::Version;

struct SstablePiece {
    id: u128,
    slice: Slice,
}

/// The pieces of a range, from the oldest run on.
pub(crate) fn list_pieces(
    version: &Version,
    range: &FileRange,
) -> Result<Vec<Arc<dyn Piece>>, Error> {
    let mut pieces: Vec<Arc<dyn Piece>> = Vec::new();
    for slice in slices(version, range)? {
        // A copied directory gives the same file numbers and salts to other content, so only the digest will do.
        let mut named = slice.sstable.physical.table.digest()?.to_vec();
        put_bytes(&mut named, &slice.start);
        put_bytes(&mut named, &slice.end);
        let id = xxh3_128(&named);
        pieces.push(Arc::new(SstablePiece { id, slice }));
    }
    Ok(pieces)
}

impl Piece for SstablePiece {
    fn id(&self) -> u128 {
        self.id
    }

    fn bytes(&self) -> u64 {
        let Slice {
            sstable,
            start,
            end,
            ..
        } = &self.slice;
        if (start, end) == (&sstable.start, &sstable.end) {
            return sstable.bytes;
        }
        estimate(sstable, start, end)
    }

    fn read(&self, cursor: &[u8], bytes: usize) -> Result<PieceChunk, Error> {
        // Most pieces are small, and a chunk is allocated for what is asked.
        let length = self.slice.sstable.physical.table.descriptor().length;
        let bytes = usize::try_from(length).map_or(bytes, |length| length.min(bytes));
        SstableExport::of_piece(self.id, self.slice.clone()).chunk(cursor, bytes)
    }
}
