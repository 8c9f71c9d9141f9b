//! Intra-node migration: the tablets that a shard owns, but does not serve until their former owner has released them.
//!
//! A tablet that comes to another shard of the same node moves no data: the engine is the node's, and what it does not
//! have yet stays readable where it is.
//!
//! ```text
//!  a new state: the tablet belongs to shard B
//!  B  requests for it wait; asks all other shards to release it ─┐
//!  A  sees that state too, so it takes no more writes;           │
//!     seals its memtable if that has something of it, ───────────┴─► B reads A's memtables beside its own; requests go on
//!     and waits until its log is durable
//! ```
//!
//! All shards are asked, not the one before: states can follow each other so quickly that nobody saw who owned the tablet
//! in between. A shard that has seen a later move than the one that asks makes it ask again.
//!
//! Cost: a round of requests whenever tablets move, and a sync and a flush of each shard that has unflushed rows of them;
//! nothing while they stay.

use std::collections::BTreeMap;

use cql_mutation::Partitions;
use cql_schema::Table;
use cql_types::{HostId, ShardId, TableId, Token};
use node_cluster::{ClusterState, Tablet, TabletMap, Tablets, TokenRanges};
use node_storage::SpaceRange;

/// The tablets that a shard owns but does not serve yet.
#[derive(Debug)]
pub(crate) struct PendingTablets {
    /// The tablets that this shard saw last.
    seen: Tablets,
    /// Tables with tablets that are on their way, and where their tablets were when they set out: what was here is
    /// here still. `None` if they moved again meanwhile.
    pending: BTreeMap<TableId, Option<TabletMap>>,
}

/// A shard of a node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ShardAddress {
    pub(crate) host: HostId,
    pub(crate) shard: ShardId,
    /// How many shards the node has.
    pub(crate) shards: u32,
}

impl ShardAddress {
    fn owns(self, map: &TabletMap, token: Token) -> bool {
        map.shard_on(self.host, self.shards, token) == Some(self.shard)
    }

    /// The ranges of tokens, both ends included, that are this shard's in `new` and were not in `old`.
    fn gained(self, old: Option<&TabletMap>, new: &TabletMap) -> Vec<(Token, Token)> {
        let is_own = |tablet: &Tablet| tablet.shard_on(self.host, self.shards) == Some(self.shard);
        let gained: TokenRanges = match old {
            Some(old) => new
                .changes_since(old)
                .filter(|change| is_own(change.after) && !is_own(change.before))
                .map(|change| (change.first, change.last))
                .collect(),
            None => new
                .ranges()
                .filter(|(_, tablet)| is_own(tablet))
                .map(|(first, tablet)| (first, tablet.last_token))
                .collect(),
        };
        gained.iter().collect()
    }
}

impl PendingTablets {
    /// A shard that holds everything that it owns.
    pub(crate) fn all(state: &ClusterState) -> Self {
        Self {
            seen: state.tablets.clone(),
            pending: BTreeMap::new(),
        }
    }

    /// Whether this shard has seen these tablets.
    pub(crate) fn is_current(&self, tablets: &Tablets) -> bool {
        self.seen.is(tablets)
    }

    /// Notes which tablets come to this shard with a new state.
    pub(crate) fn update(&mut self, tablets: &Tablets, address: ShardAddress) {
        let before = std::mem::replace(&mut self.seen, tablets.clone());
        self.pending
            .retain(|table, _| tablets.get(*table).is_some());
        if before.moves() == tablets.moves() {
            return;
        }
        for change in tablets.changes_since(&before) {
            let (table, old, Some(new)) = (change.table, change.before, change.after) else {
                continue;
            };
            // A table that came with these moves may have been elsewhere in a state that nobody here saw.
            if old.is_some_and(|old| address.gained(Some(old), new).is_empty()) {
                continue;
            }
            let held = if self.pending.contains_key(&table) {
                None
            } else {
                old.cloned()
            };
            self.pending.insert(table, held);
        }
    }

    /// Whether tablets are on their way.
    pub(crate) fn any_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// The ranges that are on their way, in their spaces, those of their CDC logs, and the companions of these.
    pub(crate) fn pending_ranges(
        &self,
        state: &ClusterState,
        address: ShardAddress,
    ) -> Vec<SpaceRange> {
        let mut pending_ranges = Vec::new();
        let tables = self.pending.iter();
        let tables =
            tables.flat_map(|(base, held)| state.with_log(*base).map(move |id| (id, held)));
        for (table, held) in tables {
            let (Some(map), Some(spaces)) = (self.seen.get(table), state.space_assignments(table))
            else {
                continue;
            };
            for (first, last) in address.gained(held.as_ref(), map) {
                let from = spaces.partition_point(|part| part.last < first);
                let parts = spaces.iter().skip(from);
                let parts = parts.take_while(|part| part.first <= last);
                pending_ranges.extend(parts.map(|part| SpaceRange {
                    space: part.space,
                    first: first.max(part.first),
                    last: last.min(part.last),
                }));
            }
        }
        pending_ranges
            .into_iter()
            .flat_map(|range| [range, range.companion()])
            .collect()
    }

    /// Everything has arrived.
    pub(crate) fn clear(&mut self) {
        self.pending.clear();
    }

    /// The entry in `pending` that concerns a table.
    #[inline]
    fn held(&self, table: TableId) -> Option<&Option<TabletMap>> {
        if self.pending.is_empty() {
            return None;
        }
        self.pending.get(&self.seen.base_of(table))
    }

    /// Whether this shard, which owns a token, serves it.
    pub(crate) fn holds(&self, table: TableId, token: Token, address: ShardAddress) -> bool {
        match self.held(table) {
            None => true,
            Some(held) => held.as_ref().is_some_and(|held| address.owns(held, token)),
        }
    }

    /// The same of all partitions of a read.
    pub(crate) fn holds_all(
        &self,
        table: &Table,
        partitions: &Partitions,
        address: ShardAddress,
    ) -> bool {
        match partitions {
            Partitions::Keys(keys) => {
                let mut tokens = keys.iter().map(|key| table.token(key));
                tokens.all(|token| self.holds(table.id, token, address))
            }
            Partitions::Range { .. } => self.held(table.id).is_none(),
        }
    }
}
