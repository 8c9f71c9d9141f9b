//! The ranges whose loss was ended or passed by without some replica, and `system.messina_incomplete_ranges`.
//!
//! A write that only that replica and the damaged node had may be missing there. The damaged node, the *reporter*, keeps each
//! range in a file, and reports it to group 0 whenever that lacks it. So the row of a range that has ended must stay until the
//! file no longer has the range, or the reporter is excluded.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::{HostId, Seconds, TableId, Token, Uuid, WriteTime};
use serde::{Deserialize, Serialize};
use system_tables::system::messina_incomplete_ranges as ranges;
use system_tables::{Change, Group0};

use crate::feature::ClusterFeature;
use crate::purge_holds::PurgeHold;
use crate::state::ClusterState;

/// Further ranges stay with their reporters until others have ended.
const ROWS_MAX: usize = 4_096;

/// The most bytes that a row and each of its repair times take in a frame, as entry and as rows.
const ROW_BYTES: usize = 1_024;
const TIME_BYTES: usize = 32;

/// The tokens of a table that may lack the writes of one replica. The field names are the format of the reporter's file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IncompleteRange {
    /// Random, and new with each loss that is added. So the end of a notice does not end a later one.
    pub id: i64,
    /// The node that had the damaged block.
    pub reporter: u128,
    pub table: u128,
    /// The last truncation of the table before the loss.
    pub truncation: i64,
    /// The node that was left out; `None` for replicas that had lost the same tokens.
    pub host: Option<u128>,
    pub first: i64,
    pub last: i64,
    /// The second at which it was last left out.
    pub since: i64,
    /// The later repair times that its tablets had by then. They are from clocks that were ahead, and prove nothing.
    pub times_ahead: BTreeSet<i64>,
    /// Whether the node's purge hold was released, so that it cannot deliver its rows any more. The hold ends when it returns.
    pub is_too_old: bool,
}

/// A row of the table.
struct Stored {
    range: IncompleteRange,
    is_ended: bool,
}

impl Stored {
    fn of_row(table: Uuid, row: ranges::Row) -> Self {
        let range = IncompleteRange {
            id: row.notice_id,
            reporter: row.reporter.as_u128(),
            table: table.as_u128(),
            truncation: row.truncation,
            host: (!row.absent.is_nil()).then_some(row.absent.as_u128()),
            first: row.first_token,
            last: row.last_token,
            since: row.since,
            times_ahead: row.times_ahead.unwrap_or_default(),
            is_too_old: row.is_too_old,
        };
        let is_ended = row.is_ended;
        Self { range, is_ended }
    }

    /// Rows lack cells only while a node awaits a Raft snapshot, which brings them back.
    fn all(state: &ClusterState) -> Vec<Self> {
        let partitions = ranges::scan(&*state.system_cache).unwrap_or_default();
        Vec::from_iter(partitions.into_iter().flat_map(|partition| {
            let table = partition.key.table_id;
            let rows = partition.rows.into_iter();
            rows.map(move |row| Self::of_row(table, row))
        }))
    }

    /// The row with the table, the reporter and the absent node of a range.
    fn find(state: &ClusterState, range: &IncompleteRange) -> Option<Self> {
        let (key, place) = range.place();
        let row = ranges::read_row(&*state.system_cache, &key, &place).ok()??;
        Some(Self::of_row(key.table_id, row))
    }

    fn open_range(&self, state: &ClusterState) -> Option<IncompleteRange> {
        self.range.reviewed(state).filter(|_| !self.is_ended)
    }
}

impl IncompleteRange {
    #[must_use]
    pub const fn reporter(&self) -> HostId {
        HostId(Uuid::from_u128(self.reporter))
    }

    #[must_use]
    pub const fn table(&self) -> TableId {
        TableId(Uuid::from_u128(self.table))
    }

    #[must_use]
    pub fn host(&self) -> Option<HostId> {
        self.host.map(|host| HostId(Uuid::from_u128(host)))
    }

    #[must_use]
    pub const fn tokens(&self) -> (Token, Token) {
        (Token(self.first), Token(self.last))
    }

    #[must_use]
    pub const fn since(&self) -> Seconds {
        Seconds(self.since)
    }

    /// The node that may yet bring the missing writes.
    #[must_use]
    pub fn awaited(&self, state: &ClusterState) -> Option<HostId> {
        self.host()
            .filter(|host| !self.is_too_old && !state.topology.is_excluded(*host))
    }

    /// Whether group 0 has any row, also one that has ended.
    #[must_use]
    pub fn any(state: &ClusterState) -> bool {
        state.system_cache.has_rows(ranges::TABLE.id())
    }

    /// All that have not ended: those of group 0, and the `own` ones of this node.
    #[must_use]
    pub fn all_open(state: &ClusterState, own: &[Self]) -> Vec<Self> {
        let stored = Stored::all(state);
        let shared = stored.iter().filter_map(|row| row.open_range(state));
        let mut open = BTreeMap::new();
        for range in shared.chain(own.iter().filter_map(|one| one.merged(state))) {
            open.insert(range.key(), range);
        }
        open.into_values().collect()
    }

    /// Whether group 0 has this notice.
    #[must_use]
    pub fn is_shared(&self, state: &ClusterState) -> bool {
        Stored::find(state, self).is_some_and(|row| row.range.id == self.id)
    }

    /// Whether group 0 says that this notice has ended.
    #[must_use]
    pub fn is_ended_in_group0(&self, state: &ClusterState) -> bool {
        Stored::find(state, self).is_some_and(|row| row.is_ended && row.range.id == self.id)
    }

    /// What is left of it in a state; `None` if its rows are gone anyway, or all replicas have the absent node's writes.
    #[must_use]
    pub fn reviewed(&self, state: &ClusterState) -> Option<Self> {
        let range = Self {
            is_too_old: self.is_too_old || self.has_released_hold(state),
            ..self.clone()
        };
        (!range.has_ended(state)).then_some(range)
    }

    /// Takes in an earlier range of the same table and nodes.
    pub fn widen(&mut self, old: &Self) {
        (self.first, self.last) = (self.first.min(old.first), self.last.max(old.last));
        self.since = self.since.max(old.since);
        self.times_ahead.extend(old.times_ahead.iter().copied());
        self.is_too_old |= old.is_too_old;
    }

    /// The range that its row should have. That row can be wider, if the reporter has lost its file.
    fn merged(&self, state: &ClusterState) -> Option<Self> {
        if self.is_ended_in_group0(state) {
            return None;
        }
        let mut range = self.reviewed(state)?;
        if let Some(old) = Stored::find(state, self).and_then(|row| row.open_range(state)) {
            range.widen(&old);
        }
        Some(range)
    }

    const fn key(&self) -> (u128, u128, Option<u128>) {
        (self.table, self.reporter, self.host)
    }

    fn place(&self) -> (ranges::Key, ranges::Clustering) {
        let table_id = self.table().0;
        let place = ranges::Clustering {
            reporter: self.reporter().0,
            absent: Uuid::from_u128(self.host.unwrap_or_default()),
        };
        (ranges::Key { table_id }, place)
    }

    /// Whether a replica of the node was rebuilt without it, under a hold that is released.
    fn has_released_hold(&self, state: &ClusterState) -> bool {
        let (table, (first, last)) = (self.table(), self.tokens());
        let (Some(host), Some(map)) = (self.host(), state.tablets.get(table)) else {
            return false;
        };
        PurgeHold::find(&state.system_cache, table, host).is_some_and(|hold| hold.is_released)
            && map
                .overlapping_ranges(first, last)
                .any(|(_, tablet)| tablet.storage_on(host).is_none())
    }

    fn has_ended(&self, state: &ClusterState) -> bool {
        let (table, (first, last)) = (self.table(), self.tokens());
        let map = state.tablets.get(table);
        let Some(map) = map.filter(|_| state.truncation(table).0 == self.truncation) else {
            return true;
        };
        // A node that has lost its replica has a hold until it has delivered the rows. One that has
        // kept it takes part in each repair that gives the tablet a time.
        self.awaited(state).is_some_and(|host| {
            PurgeHold::find(&state.system_cache, table, host).is_none()
                && map.overlapping_ranges(first, last).all(|(first, tablet)| {
                    let repaired = map.repair_times(first).compared();
                    tablet.replicas.len() == 1
                        || repaired.is_some_and(|time| {
                            time.0 > self.since && !self.times_ahead.contains(&time.0)
                        })
                })
        })
    }
}

/// A change of `system.messina_incomplete_ranges`. Each can be repeated, and does nothing before the cluster has the feature.
#[derive(Debug, Clone)]
pub enum IncompleteChange {
    /// Brings the rows of the requesting node up to date.
    Report {
        /// All ranges that it keeps.
        own: Vec<IncompleteRange>,
        /// Whether its file has no earlier ones, which a restart would report again.
        is_saved: bool,
    },
    /// Ends notices of which an operator has taken note, unless a loss was added since.
    Accept(Vec<IncompleteRange>),
    /// Records what the state says of each range now, because a later state may no longer say so.
    Review,
}

/// What happens to the row of a range.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Edit {
    Write,
    End,
    Delete,
}

impl Edit {
    /// An excluded node reports nothing again, so its rows need not stay.
    fn ending(range: IncompleteRange, state: &ClusterState) -> (Self, IncompleteRange) {
        if state.topology.is_excluded(range.reporter()) {
            (Self::Delete, range)
        } else {
            (Self::End, range)
        }
    }

    fn rows(self, range: IncompleteRange, at: WriteTime) -> Change<Group0> {
        let (key, place) = range.place();
        if self == Self::Delete {
            return ranges::delete_row(&key, &place, at);
        }
        let row = ranges::Row {
            reporter: place.reporter,
            absent: place.absent,
            first_token: range.first,
            is_ended: self == Self::End,
            is_too_old: range.is_too_old,
            last_token: range.last,
            notice_id: range.id,
            since: range.since,
            times_ahead: Some(range.times_ahead).filter(|times| !times.is_empty()),
            truncation: range.truncation,
        };
        ranges::upsert(&key, &row, at)
    }
}

impl IncompleteChange {
    /// Whether it would change a row.
    #[must_use]
    pub fn is_needed(&self, state: &ClusterState) -> bool {
        !self.edits(state).is_empty()
    }

    /// The rows that fit into about `bytes_max`, and whether more are left.
    pub fn rows(
        &self,
        state: &ClusterState,
        bytes_max: usize,
        at: WriteTime,
    ) -> (Change<Group0>, bool) {
        let (mut rows, mut bytes) = (Change::new(), 0);
        for (edit, range) in self.edits(state) {
            bytes += ROW_BYTES + range.times_ahead.len() * TIME_BYTES;
            if bytes > bytes_max && !rows.is_empty() {
                return (rows, true);
            }
            rows.add(edit.rows(range, at));
        }
        (rows, false)
    }

    fn edits(&self, state: &ClusterState) -> Vec<(Edit, IncompleteRange)> {
        if !state.feature_enabled(ClusterFeature::IncompleteRanges) {
            return Vec::new();
        }
        match self {
            Self::Report { own, is_saved } => report(state, own, *is_saved),
            Self::Accept(known) => Vec::from_iter(known.iter().filter_map(|range| {
                let row = Stored::find(state, range)?;
                let is_same = !row.is_ended && row.range.id == range.id;
                is_same.then(|| Edit::ending(row.range, state))
            })),
            Self::Review => Vec::from_iter(Stored::all(state).into_iter().filter_map(|row| {
                let Some(range) = row.open_range(state) else {
                    let (edit, range) = Edit::ending(row.range, state);
                    return (edit == Edit::Delete || !row.is_ended).then_some((edit, range));
                };
                (range != row.range).then_some((Edit::Write, range))
            })),
        }
    }
}

fn report(
    state: &ClusterState,
    own: &[IncompleteRange],
    is_saved: bool,
) -> Vec<(Edit, IncompleteRange)> {
    let stored = Stored::all(state);
    let (mut edits, mut count) = (Vec::new(), stored.len());
    for range in own.iter().filter_map(|one| one.merged(state)) {
        match Stored::find(state, &range) {
            Some(row) if row.range == range => continue,
            Some(_) => {}
            None if count >= ROWS_MAX => continue,
            None => count += 1,
        }
        edits.push((Edit::Write, range));
    }
    let forgotten = stored.into_iter().filter(|row| {
        is_saved
            && row.is_ended
            && row.range.reporter() == state.local.host_id
            && own.iter().all(|one| one.key() != row.range.key())
    });
    edits.extend(forgotten.map(|row| (Edit::Delete, row.range)));
    edits
}
