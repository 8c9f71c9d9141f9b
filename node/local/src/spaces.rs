//! Spaces of user tables: created before a state names them, discarded after no state does.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use cql_schema::Table;
use cql_types::{Space, TableId, Token, WriteTime};
use node_cluster::{ClusterState, SpaceAssignment};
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

    /// Tells storage which indexes and tablets some tables have, how long their tombstones are kept, and which columns they have dropped.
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
        let tablets = tables.clone().flat_map(|(places, table)| {
            let map = state.tablets.get(table.id);
            let last_tokens = map.map(|map| {
                let tablets = map.overlapping(Token::MIN, Token::MAX);
                Arc::from_iter(tablets.map(|tablet| tablet.last_token))
            });
            places
                .iter()
                .filter_map(move |place| Some((place.space, last_tokens.clone()?)))
        });
        self.storage.set_tablets(tablets);
        let options = tables.flat_map(|(places, table)| space_options(state, table, places, bugs));
        self.storage.set_space_options(options);
    }
}

/// A space purges what the least recently repaired of its tablets allows.
fn space_options(
    state: &ClusterState,
    table: &Table,
    places: &[SpaceAssignment],
    bugs: InjectedBugs,
) -> BTreeMap<Space, SpaceOptions> {
    let (mut all, gc) = (BTreeMap::new(), table.options.tombstone_gc);
    let awaits_repair = gc.awaits_repair() && !injected_bug!(bugs, IgnoreRepairTime);
    for place in places
        .iter()
        .filter(|place| !place.is_pending || injected_bug!(bugs, PurgePendingSpace))
    {
        let options = all.entry(place.space).or_insert_with(|| SpaceOptions {
            dropped: table
                .dropped
                .iter()
                .map(|column| (column.number, column.dropped_at))
                .collect(),
            paxos_settled_before: WriteTime::MAX,
            is_replicated: true,
            ..SpaceOptions::with_grace(gc.grace_s(table.options.gc_grace_seconds))
        });
        let Some(map) = state.tablets.get(table.id) else {
            unreachable!("table {} has spaces and no tablets", table.name)
        };
        for tablet in map
            .overlapping(place.first, place.last)
            .filter(|tablet| tablet.storage_on(state.local.host_id).is_some())
        {
            options.is_replicated &= tablet.replicas.len() > 1;
            let times = map.repair_times(tablet.last_token);
            options.paxos_settled_before = options
                .paxos_settled_before
                .min(times.paxos_settled_before.unwrap_or(WriteTime::MIN));
            if awaits_repair && !tablet.replica_sets().is_single {
                options.repaired_before = options.repaired_before.min(times.repaired_before(table));
            } else if awaits_repair {
                // One replica is never repaired, so only their age rules out the hints and batches of other nodes.
                options.gc_grace_s = options.gc_grace_s.max(table.options.gc_grace_seconds);
            }
        }
        // Also if the space has no tablet here.
        options.paxos_settled_before = options.paxos_settled_before.min(map.ballot_floor());
    }
    all
}
