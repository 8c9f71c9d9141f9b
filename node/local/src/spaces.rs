//! Spaces of user tables: created before a state names them, discarded after no state does.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use cql_types::{Space, TableId, Token};
use node_cluster::ClusterState;
use node_env::{InjectedBugs, injected_bug};
use node_storage::{SpaceOptions, SpaceRange, Storage, StorageError};

/// Creates and discards spaces.
#[derive(Clone)]
pub struct SpaceAllocator {
    storage: Storage,
}

impl fmt::Debug for SpaceAllocator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SpaceAllocator").finish_non_exhaustive()
    }
}

impl SpaceAllocator {
    /// The spaces of a node's storage.
    #[must_use]
    pub fn new(storage: Storage) -> Self {
        Self { storage }
    }

    /// A number that no space ever had, durably.
    ///
    /// # Errors
    /// The engine's error if the number cannot be reserved durably.
    ///
    /// # Cancel safety
    /// Safe; a number may be lost.
    pub async fn create(&self) -> Result<Space, StorageError> {
        self.storage.new_space().await
    }

    /// Discards everything in ranges of spaces: constant time; its bytes come back by compaction.
    ///
    /// # Errors
    /// The engine's; asking again is right.
    ///
    /// # Cancel safety
    /// Safe; the space may or may not be dead.
    pub async fn discard(&self, ranges: &[SpaceRange]) -> Result<(), StorageError> {
        self.storage.drop_ranges(ranges).await
    }

    /// Whether a token of a space was discarded.
    #[must_use]
    pub fn is_dead(&self, space: Space, token: Token) -> bool {
        self.storage.is_dead(space, token)
    }

    /// Tells storage which indexes some tables have, how long their tombstones are kept, and which columns they have dropped.
    ///
    /// Of a pending space it learns only the indexes, so it purges nothing there: the stream may yet bring what a tombstone covers.
    pub fn configure(&self, state: &ClusterState, tables: &BTreeSet<TableId>, bugs: InjectedBugs) {
        let tables = tables.iter().filter_map(|id| {
            let table = state.schema.table_by_id(*id)?;
            Some((state.space_assignments(*id)?, table))
        });
        let indexed = tables.clone().flat_map(|(places, table)| {
            places.iter().map(|place| (place.space, Arc::clone(table)))
        });
        self.storage.set_indexes(indexed);
        let options = tables.flat_map(|(places, table)| {
            let dropped = table
                .dropped
                .iter()
                .map(|column| (column.number, column.dropped_at));
            let options = SpaceOptions {
                gc_grace_s: table.options.gc_grace_seconds,
                dropped: dropped.collect(),
            };
            let complete = places
                .iter()
                .filter(move |place| !place.is_pending || injected_bug!(bugs, PurgePendingSpace));
            let spaces = complete.map(|place| place.space);
            spaces.map(move |space| (space, options.clone()))
        });
        self.storage.set_space_options(options);
    }
}
