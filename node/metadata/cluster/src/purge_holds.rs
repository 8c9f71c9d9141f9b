//! What lets a node deliver its writes after its replicas were rebuilt without it.
//!
//! The new replicas are repaired without that node, and would then purge tombstones that it has
//! never seen. Timestamps cannot tell which of its rows those covered, since clients choose them.
//! So all nodes keep the tombstones ([`PurgeHold`]), and the node keeps the rows
//! ([`RetainedRange`]), until the rows are delivered or the hold is released.

use std::collections::BTreeSet;

use cql_schema::{Table, TombstoneGcMode};
use cql_types::{HostId, Seconds, Space, TableId, Token, Uuid, WriteTime, timeuuid_micros};
use node_env::injected_bug;
use system_tables::system::{messina_purge_holds as holds, messina_retained_ranges as retained};
use system_tables::{Change, Group0, Local, TableError};

use crate::state::ClusterState;
use crate::system_cache::SystemTableCache;

/// Another replica purges by its own clock, which may be ahead by so many seconds.
const CLOCK_SKEW_S: u32 = 60;

/// The least time for which a hold lasts. A table that waits for repair may have a short grace or
/// none, and would lose no write of a node that is down without self-healing.
const HOLD_MIN_S: u32 = 3 * 86_400;

/// The tombstones of a table that are kept for a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PurgeHold {
    /// The table.
    pub table: TableId,
    /// The node that has lost replicas of it.
    pub host: HostId,
    /// When it began, which tells it from an earlier hold for the same node.
    pub held_at: WriteTime,
    /// In the tablets that it has lost, the node has every tombstone from before this second.
    pub since: Seconds,
    /// Whether the tombstones may be purged after all. It stays so until the node has returned.
    pub is_released: bool,
    /// The transitions that brought the node a tablet while it was out. Its space of such a tablet
    /// may still be marked as pending.
    pub arrivals: BTreeSet<Uuid>,
}

fn valid<T>(read: Result<T, TableError>) -> T {
    match read {
        Ok(rows) => rows,
        Err(error) => unreachable!("the rows of self-healing are invalid: {error}"),
    }
}

/// When a table was last empty, and its replicas thus equal.
#[must_use]
pub fn empty_at(state: &ClusterState, table: &Table) -> Seconds {
    match state.truncation(table.id) {
        // A table with a given id begins with a truncation.
        WriteTime(0) => WriteTime(timeuuid_micros(&table.id.0).unwrap_or_default()),
        truncation => truncation,
    }
    .seconds()
}

impl PurgeHold {
    fn of_row(table: TableId, row: holds::Row) -> Self {
        Self {
            table,
            host: HostId(row.host_id),
            held_at: WriteTime(row.held_at),
            since: Seconds(row.since),
            is_released: row.is_released,
            arrivals: row.arrivals.unwrap_or_default(),
        }
    }

    /// The holds of a table.
    #[must_use]
    pub fn of_table(system_cache: &SystemTableCache, table: TableId) -> Vec<Self> {
        if !system_cache.has_rows(holds::TABLE.id()) {
            return Vec::new();
        }
        let rows = valid(holds::read(system_cache, &holds::Key { table_id: table.0 }));
        Vec::from_iter(rows.into_iter().map(|row| Self::of_row(table, row)))
    }

    /// The hold of a table for a node.
    #[must_use]
    pub fn find(system_cache: &SystemTableCache, table: TableId, host: HostId) -> Option<Self> {
        let mut all = Self::of_table(system_cache, table).into_iter();
        all.find(|hold| hold.host == host)
    }

    /// Whether any table has a hold.
    #[must_use]
    pub fn any(system_cache: &SystemTableCache) -> bool {
        system_cache.has_rows(holds::TABLE.id())
    }

    /// The holds of all tables, dropped ones among them.
    #[must_use]
    pub fn all(system_cache: &SystemTableCache) -> Vec<Self> {
        let partitions = valid(holds::scan(system_cache)).into_iter();
        Vec::from_iter(partitions.flat_map(|partition| {
            let table = TableId(partition.key.table_id);
            let rows = partition.rows.into_iter();
            rows.map(move |row| Self::of_row(table, row))
        }))
    }

    /// The second from which the tombstones of a table are kept; [`Seconds::MAX`] if none are.
    ///
    /// A released hold counts again once its node is in. That node delivers old deletes, and a
    /// replica that purged one before the others had it would get the row back by a repair.
    #[must_use]
    pub fn kept_since(state: &ClusterState, table: TableId) -> Seconds {
        let is_kept = |hold: &Self| !hold.is_released || !state.topology.is_out(hold.host);
        let all = Self::of_table(&state.system_cache, table).into_iter();
        let times = all.filter(is_kept).map(|hold| hold.since);
        times.min().unwrap_or(Seconds::MAX)
    }

    /// For how many seconds a table whose tombstones wait for repair keeps them for a node that is out.
    #[must_use]
    pub fn duration_s(table: &Table) -> u32 {
        table.options.gc_grace_seconds.max(HOLD_MIN_S)
    }

    /// When it is due to be released. A table that purges by age alone keeps nothing for it, so its
    /// hold only says for how long the node's rows are safe anyway.
    #[must_use]
    pub fn expires_at(&self, state: &ClusterState, table: &Table) -> Seconds {
        let (gc, grace_s) = (table.options.tombstone_gc, table.options.gc_grace_seconds);
        if gc.mode == TombstoneGcMode::Disabled {
            Seconds::MAX
        } else if gc.awaits_repair() {
            if injected_bug!(state.local.bugs, ReleaseHoldEarly) {
                return self.held_at.seconds().after(grace_s);
            }
            self.held_at.seconds().after(Self::duration_s(table))
        } else {
            let equal_at = self.since.max(empty_at(state, table));
            equal_at.after(gc.grace_s(grace_s)).before(CLOCK_SKEW_S)
        }
    }

    /// Whether the replicas still have every tombstone that the node may lack.
    #[must_use]
    pub fn is_intact(&self, state: &ClusterState, table: &Table, now: Seconds) -> bool {
        !self.is_released
            && (table.options.tombstone_gc.awaits_repair() || now < self.expires_at(state, table))
    }

    /// The rows that store it.
    pub fn rows(&self, at: WriteTime) -> Change<Group0> {
        let row = holds::Row {
            host_id: self.host.0,
            arrivals: (!self.arrivals.is_empty()).then(|| self.arrivals.clone()),
            held_at: self.held_at.0,
            is_released: self.is_released,
            since: self.since.0,
        };
        let table_id = self.table.0;
        holds::upsert(&holds::Key { table_id }, &row, at)
    }

    /// The rows that delete it.
    pub fn deletion(&self, at: WriteTime) -> Change<Group0> {
        let (table_id, host_id) = (self.table.0, self.host.0);
        holds::delete_row(&holds::Key { table_id }, &holds::Clustering { host_id }, at)
    }
}

/// Rows of a tablet that this node has lost while it was out, and has yet to deliver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RetainedRange {
    /// Their table.
    pub table: TableId,
    /// The first token.
    pub first: Token,
    /// The last token.
    pub last: Token,
    /// The space that has them; no state names this range of it.
    pub space: Space,
    /// [`PurgeHold::held_at`] of the hold that protects them.
    pub held_at: WriteTime,
    /// The last truncation of the table before the node lost them.
    pub truncation: WriteTime,
}

impl RetainedRange {
    fn of_row(table: TableId, row: &retained::Row) -> Option<Self> {
        Some(Self {
            table,
            first: Token(row.first_token),
            last: Token(row.last_token),
            space: Space(u32::try_from(row.space).ok()?),
            held_at: WriteTime(row.held_at),
            truncation: WriteTime(row.truncation),
        })
    }

    /// Whether this node has any.
    #[must_use]
    pub fn any(system_cache: &SystemTableCache) -> bool {
        system_cache.has_rows(retained::TABLE.id())
    }

    /// Whether a table has any. It reads no row.
    #[must_use]
    pub fn any_of(system_cache: &SystemTableCache, table: TableId) -> bool {
        Self::any(system_cache) && {
            let key = valid(retained::TABLE.key(&retained::Key { table_id: table.0 }));
            system_cache.partition_bytes(retained::TABLE.schema(), &key) > 0
        }
    }

    /// Those of a table, ascending.
    #[must_use]
    pub fn of_table(system_cache: &SystemTableCache, table: TableId) -> Vec<Self> {
        let key = retained::Key { table_id: table.0 };
        let rows = valid(retained::read(system_cache, &key));
        Vec::from_iter(rows.iter().filter_map(|row| Self::of_row(table, row)))
    }

    /// Those of all tables, dropped ones among them.
    #[must_use]
    pub fn all(system_cache: &SystemTableCache) -> Vec<Self> {
        let partitions = valid(retained::scan(system_cache));
        Vec::from_iter(partitions.iter().flat_map(|partition| {
            let table = TableId(partition.key.table_id);
            let rows = partition.rows.iter();
            rows.filter_map(move |row| Self::of_row(table, row))
        }))
    }

    /// The rows that store it.
    pub fn rows(&self, at: WriteTime) -> Change<Local> {
        let row = retained::Row {
            first_token: self.first.0,
            space: i64::from(self.space.0),
            held_at: self.held_at.0,
            last_token: self.last.0,
            truncation: self.truncation.0,
        };
        let table_id = self.table.0;
        retained::upsert(&retained::Key { table_id }, &row, at)
    }

    /// The rows that delete all those of a table.
    pub fn deletion(table: TableId, at: WriteTime) -> Change<Local> {
        retained::delete_partition(&retained::Key { table_id: table.0 }, at)
    }
}
