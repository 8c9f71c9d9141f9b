//! The memory that changes of postings take until the end of their merge. A memtable predicts it for its flush.

use cql_mutation::{Posting, VECTOR_TERM};

use crate::layout::PREFIX_BYTES;

/// What a change of an index of terms takes beside its key.
pub(crate) const TERM_CHANGE_BYTES: usize = 40;

/// About what a change of a vector index takes beside its position and its vector.
pub(crate) const VECTOR_CHANGE_BYTES: usize = 128;

/// The memory that the puts and the deletes of a merge take.
#[derive(Clone, Copy, Debug, Default)]
pub struct ChangeBytes {
    /// The bytes of the puts.
    pub puts: usize,
    /// The bytes of the deletes.
    pub deletes: usize,
}

impl ChangeBytes {
    /// What does not fit into a share of so many bytes. Deletes have half as many as puts.
    pub(crate) const fn beyond(self, share_bytes: usize) -> Self {
        Self {
            puts: self.puts.saturating_sub(share_bytes),
            deletes: self.deletes.saturating_sub(share_bytes / 2),
        }
    }
}

/// The bytes of the put or the delete of a posting in an index of terms.
pub(crate) const fn term_bytes(posting: &Posting<'_>, position_bytes: usize) -> usize {
    TERM_CHANGE_BYTES + posting.term.len() + position_bytes + posting.path.len()
}

/// The bytes of the put of a vector.
pub(crate) const fn vector_put_bytes(position_bytes: usize, vector: &[u8]) -> usize {
    VECTOR_CHANGE_BYTES + 2 * position_bytes + vector.len()
}

/// The bytes of the delete of a vector, whose key ends with a digest.
pub(crate) const fn vector_delete_bytes(position_bytes: usize) -> usize {
    VECTOR_CHANGE_BYTES + PREFIX_BYTES + VECTOR_TERM.len() + position_bytes + size_of::<u64>()
}
