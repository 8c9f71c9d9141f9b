//! Where a restore to a time begins, and which tables it has.

use std::collections::BTreeSet;

use node_cluster::HexId;
use node_env::ColdFromIter as _;

use crate::names::SKEW_MICROS;

/// A backup whose snapshots can be the start of a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Base {
    /// The timeline in which it began.
    pub timeline: HexId,
    /// No snapshot was begun earlier.
    pub begin: i64,
    /// All snapshots were taken by then.
    pub end: i64,
    /// When its job began, on the clock of group 0. Each node archives the schema and the members again when it sees that.
    pub group0_time: i64,
    /// Whether it has all replicas, and the undelivered writes of all nodes.
    pub is_whole: bool,
    /// Whether its transactions did not drain.
    pub lacks_cut: bool,
}

impl Base {
    /// The time from which on archived writes are needed. The clock of a node may be behind the one that dated the backup.
    #[must_use]
    pub const fn replays_from(&self) -> i64 {
        self.begin.saturating_sub(SKEW_MICROS)
    }

    /// Whether the snapshots have all of a chain before a document of the state `change`, with no write after `newest`.
    ///
    /// The node had sealed those objects before it learned of the backup, so no skew of the clocks matters.
    pub(crate) const fn replaces(&self, change: i64, newest: i64) -> bool {
        change <= self.group0_time && newest < self.begin
    }

    /// The time from which on the members must be known.
    #[must_use]
    pub fn members_from(&self) -> i64 {
        self.group0_time.min(self.end).max(self.replays_from())
    }

    /// The first time that counts for strongly consistent tables in the objects that are replayed. A transaction that was
    /// blocked during the backup is in a later object, but has the time of its locks.
    #[must_use]
    pub const fn loads_from(&self) -> i64 {
        if self.lacks_cut {
            i64::MIN
        } else {
            self.replays_from()
        }
    }
}

/// What is to be restored. An empty set stands for all.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    /// The keyspaces of the tables.
    pub keyspaces: BTreeSet<String>,
    /// The IDs of the tables. Their replicas decide which nodes may be missing, and an import needs a new base backup.
    pub tables: BTreeSet<HexId>,
    /// Whether the span goes on where writes at QUORUM may be missing.
    pub allows_missing_writes: bool,
    /// The positions of the base backups that lack one of the tables.
    pub unusable_bases: BTreeSet<usize>,
}

impl Scope {
    /// The scope without any table, whose span no import ends.
    #[must_use]
    pub fn of_no_table() -> Self {
        // An empty set would stand for all tables, and no table has this ID.
        Self {
            tables: BTreeSet::cold_from_iter([HexId(0)]),
            ..Self::default()
        }
    }
}
