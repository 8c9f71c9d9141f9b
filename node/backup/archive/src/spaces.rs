//! Which table and truncation each space of this node stands for. A frame names only the space, which may be dead when it is read.

use std::collections::{BTreeMap, BTreeSet};

use cql_schema::KeyspaceKind;
use cql_types::{Space, TableId};
use node_cluster::ClusterState;
use serde::{Deserialize, Serialize};

/// A dead space is forgotten once the chain is so far beyond its end.
const DEAD_MICROS: i64 = 600_000_000;

/// A base table of a user keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UserTable {
    pub(crate) truncation: i64,
    pub(crate) is_strongly_consistent: bool,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct KnownSpace {
    /// `None` if its rows are not archived.
    pub(crate) truncation: Option<i64>,
    dead_since: Option<i64>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Spaces {
    by_number: BTreeMap<u32, KnownSpace>,
    /// All tables of the newest state; `None` for views, indexes, CDC logs and system tables.
    #[serde(skip)]
    pub(crate) tables: BTreeMap<TableId, Option<UserTable>>,
    /// Whether a space has come since these were stored.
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
                    && !table.is_cdc_log();
                let user = is_saved.then(|| UserTable {
                    truncation: state.truncation(table.id).0,
                    is_strongly_consistent: table.is_strongly_consistent,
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
            alive.contains(number)
                || known
                    .dead_since
                    .get_or_insert(now)
                    .saturating_add(DEAD_MICROS)
                    > archived_until
        });
        let has_changed = self.tables != tables;
        self.tables = tables;
        has_changed
    }
}
