//! Mutations that no commit log has, gathered for one flush.

use cql_mutation::Mutation;
use cql_types::Space;

use crate::commitlog::LogPosition;
use crate::memtable::Memtable;

/// Rows of a stream or a repair, for [`Storage::install`](crate::Storage::install). Nothing reads them before.
#[derive(Debug)]
pub struct ImportBatch(pub(crate) Memtable);

impl ImportBatch {
    /// Merges a mutation in.
    pub fn add(
        &mut self,
        space: Space,
        Mutation {
            key, token, update, ..
        }: Mutation,
    ) {
        self.0.apply(space, token, key, update, LogPosition::NONE);
    }

    /// About the bytes of memory that it takes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.bytes()
    }
}
