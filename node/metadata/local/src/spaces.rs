//! Spaces of user tables: created before a state names them, discarded after no state does.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use cql_types::{Seconds, Space, TableId, Token};
use node_cluster::{ClusterState, PurgeHold, TabletMap};
use node_env::{InjectedBugs, Published, injected_bug};
use node_storage::{SpaceRange, Storage, StorageError, TabletLookup};

use crate::space_options::{Placed, SpaceFacts};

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
}

/// What storage knows of the spaces of user tables, so that it is told only what changes.
pub struct ConfiguredSpaces {
    tables: BTreeMap<TableId, (SpaceFacts, Published<TabletMap>)>,
    bugs: InjectedBugs,
}

impl ConfiguredSpaces {
    /// Storage knows nothing yet.
    #[must_use]
    pub fn new(bugs: InjectedBugs) -> Self {
        Self {
            tables: BTreeMap::new(),
            bugs,
        }
    }

    /// Tells storage which indexes and tablets some tables have, how long their tombstones are
    /// kept, and which columns they have dropped. No other table may have changed.
    ///
    /// Of a pending space it learns only the indexes and tablets, so it purges nothing there: the
    /// stream may yet bring what a tombstone covers.
    pub fn follow(
        &mut self,
        SpaceAllocator { storage }: &SpaceAllocator,
        state: &ClusterState,
        tables: &BTreeSet<TableId>,
    ) {
        let (mut indexed, mut lookups, mut options) = (Vec::new(), Vec::new(), Vec::new());
        // A global index follows the erasure deadline of its base table.
        let bases = tables.iter().filter_map(|id| state.schema.table_by_id(*id));
        let indexes = bases.flat_map(|base| base.indexes().iter().filter_map(|index| index.table));
        for id in BTreeSet::from_iter(indexes.chain(tables.iter().copied())) {
            let Some(placed) = placed(state, id, self.bugs) else {
                self.tables.remove(&id);
                continue;
            };
            let (facts, tablets) = self.tables.entry(id).or_insert_with(|| {
                let facts = SpaceFacts::new(&placed, state.local.host_id, self.bugs);
                (facts, Published::new(placed.map.clone()))
            });
            tablets.publish(placed.map.clone());
            let changes = facts.update(&placed);
            if state.checks_derivations() {
                facts.assert_current();
            }
            for space in changes.defined {
                indexed.push((space, placed.table_for_storage()));
                lookups.push((space, lookup(tablets.clone())));
            }
            options.extend(changes.options);
        }
        // Most commands change nothing here, and these calls may copy a map of all spaces.
        if indexed.is_empty() && options.is_empty() {
            return;
        }
        // This also wakes the thread that looks for what has become purgeable.
        storage.set_indexes(indexed);
        storage.set_tablet_lookups(lookups);
        storage.set_space_options(options);
    }
}

fn placed(state: &ClusterState, id: TableId, bugs: InjectedBugs) -> Option<Placed> {
    let table = Arc::clone(state.schema.table_by_id(id)?);
    let places = Arc::clone(state.space_assignments(id)?);
    let Some(map) = state.tablets.get(id).cloned() else {
        unreachable!("table {} has spaces and no tablets", table.name)
    };
    let ignores_holds = injected_bug!(bugs, PurgeLateDeletes)
        && (PurgeHold::all(&state.system_cache).iter()).all(|hold| hold.is_released);
    let base = table.is_index().then(|| state.schema.base_of(&table));
    let base_interval_s = base.and_then(|base| base.options.tombstone_compaction_interval_s());
    Some(Placed {
        base_interval_s,
        table,
        map,
        places,
        held_since: if ignores_holds {
            Seconds::MAX
        } else {
            PurgeHold::kept_since(state, id)
        },
    })
}

/// It reads the newest tablets of a table, so that no space need be told of a split or merge.
fn lookup(tablets: Published<TabletMap>) -> TabletLookup {
    Arc::new(move |token: Token| {
        let map = tablets.load();
        Some((map.first_token(token), map.tablet(token)?.last_token))
    })
}
