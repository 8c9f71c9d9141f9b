//! Which table and truncation each space of this node stands for. A frame names only the space, which may be dead when it is read.

use std::collections::{BTreeMap, BTreeSet};

use cql_schema::KeyspaceKind;
use cql_types::{Space, TableId};
use node_cluster::{ClusterState, HexId};
use serde::{Deserialize, Serialize};

/// A dead space is forgotten once the chain is so far beyond its end.
const DEAD_MICROS: i64 = 600_000_000;

/// A base table of a user keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UserTable {
    pub(crate) truncation: i64,
    /// Its writes after this time have come through Raft logs; `i64::MAX` if it is eventually consistent.
    pub(crate) strong_since: i64,
}

impl UserTable {
    pub(crate) const fn is_strongly_consistent(self) -> bool {
        self.strong_since < i64::MAX
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct KnownSpace {
    /// `None` if its rows are not archived.
    pub(crate) truncation: Option<i64>,
    dead_since: Option<i64>,
}

/// A table from one truncation until the next, or until its DROP.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct KnownTruncation {
    time: i64,
    dead_since: Option<i64>,
}

/// Notes when something has died, and returns whether frames may still name it.
fn is_remembered(dead_since: &mut Option<i64>, now: i64, archived_until: i64) -> bool {
    dead_since.get_or_insert(now).saturating_add(DEAD_MICROS) > archived_until
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Spaces {
    by_number: BTreeMap<u32, KnownSpace>,
    /// The recent truncations of each eventually consistent user table, because a batchlog entry names no space.
    #[serde(default)]
    truncations: BTreeMap<HexId, Vec<KnownTruncation>>,
    /// All tables of the newest state; `None` for views, indexes, CDC logs and system tables.
    #[serde(skip)]
    pub(crate) tables: BTreeMap<TableId, Option<UserTable>>,
    /// Whether a space or a truncation has come since these were stored.
    #[serde(skip)]
    pub(crate) has_unstored: bool,
}

impl Spaces {
    pub(crate) fn get(&self, space: Space) -> Option<KnownSpace> {
        self.by_number.get(&space.0).copied()
    }

    /// A space is never reused, so what is known of one stays true.
    pub(crate) fn add(&mut self, space: Space, truncation: Option<i64>) {
        let known = KnownSpace {
            truncation,
            dead_since: None,
        };
        self.has_unstored |= !self.by_number.contains_key(&space.0);
        self.by_number.entry(space.0).or_insert(known);
    }

    /// Follows a state, and returns whether a table has come, has gone or was truncated.
    pub(crate) fn observe(&mut self, state: &ClusterState, now: i64, archived_until: i64) -> bool {
        let mut tables = BTreeMap::new();
        for keyspace in state.schema.keyspaces() {
            for table in keyspace.tables.values() {
                let is_saved = keyspace.kind == KeyspaceKind::User
                    && table.view.is_none()
                    && !table.is_cdc_log()
                    && !table.is_standby_positions()
                    && !cql_schema::is_staging_name(&table.name);
                let user = is_saved.then(|| UserTable {
                    truncation: state.truncation(table.id).0,
                    strong_since: match state.conversion(table.id).and_then(|one| one.last_time) {
                        Some(time) => time.0,
                        None if table.is_strongly_consistent => i64::MIN,
                        None => i64::MAX,
                    },
                });
                tables.insert(table.id, user);
            }
        }
        let mut alive = BTreeSet::new();
        for (table, assignments) in state.spaces.iter() {
            let user = tables.get(table).copied().flatten();
            for assignment in assignments.iter() {
                self.add(assignment.space, user.map(|user| user.truncation));
                alive.insert(assignment.space.0);
            }
        }
        self.by_number.retain(|number, known| {
            alive.contains(number) || is_remembered(&mut known.dead_since, now, archived_until)
        });
        self.follow_tables(tables, now, archived_until)
    }

    /// Takes the tables of a newer state, and returns whether they differ.
    pub(crate) fn follow_tables(
        &mut self,
        tables: BTreeMap<TableId, Option<UserTable>>,
        now: i64,
        archived_until: i64,
    ) -> bool {
        for (id, table) in &tables {
            // The writes of a strongly consistent table count only once they are committed.
            let Some(table) = table.filter(|table| !table.is_strongly_consistent()) else {
                continue;
            };
            let known = self.truncations.entry(HexId::from(id.0)).or_default();
            if known.iter().all(|one| one.time != table.truncation) {
                known.push(KnownTruncation {
                    time: table.truncation,
                    dead_since: None,
                });
                self.has_unstored = true;
            }
        }
        self.truncations.retain(|id, known| {
            let table = tables.get(&TableId(id.uuid())).copied().flatten();
            known.retain_mut(|one| {
                table.is_some_and(|table| table.truncation == one.time)
                    || is_remembered(&mut one.dead_since, now, archived_until)
            });
            !known.is_empty()
        });
        let has_changed = self.tables != tables;
        self.tables = tables;
        has_changed
    }

    /// The truncation of a table for a logged batch whose tables were last truncated at `last`; `None` if that part is not archived.
    pub(crate) fn truncation_in_batch(&self, table: TableId, last: i64) -> Option<i64> {
        let known = self.truncations.get(&HexId::from(table.0))?;
        let times = known.iter().map(|one| one.time);
        times.filter(|time| *time <= last).max()
    }
}
