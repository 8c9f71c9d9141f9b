//! The spaces of this node follow from the tablets: which to create, promote or give up, and their rows. Pure.
//!
//! A new or truncated table gets one space for all tokens, which is narrowed when a tablet first comes or goes. An arriving
//! tablet gets a fresh pending space, so nothing of an earlier stay comes back. A departure marks its range dead in the frame that
//! applies it, so cleanup needs no call and survives a restart.
//!
//! Spaces that are in line with their tablets stay so by [`follow_changes`], which reads only the
//! rows of the tokens that come or go.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::{HostId, Space, TableId, Token, Uuid, WriteTime};
use node_cluster::{
    ClusterState, Completeness, SpaceAssignment, SystemTableCache, Tablet, TabletMap,
};
use node_env::injected_bug;
use node_local::SpaceRange;
use system_tables::system::{messina_pending_spaces, messina_spaces};
use system_tables::types::SpaceState;
use system_tables::{Change, Local, TableError};

/// Tokens of a space that no state names any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DeadSpace {
    pub(crate) table: TableId,
    pub(crate) range: SpaceRange,
}

/// Tokens of a space that are in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Stored {
    pub(super) range: SpaceRange,
    /// The transition that fills it.
    pub(super) pending: Option<Uuid>,
}

/// Hands out unused space numbers, and counts how many were wanted, also beyond those that there are.
#[derive(Debug)]
pub(crate) struct FreshSpaces {
    free: Vec<Space>,
    taken: usize,
}

impl FreshSpaces {
    pub(crate) fn new(free: impl IntoIterator<Item = Space>) -> Self {
        Self {
            free: free.into_iter().collect(),
            taken: 0,
        }
    }

    /// A placeholder once there are none left; the caller must then drop its result.
    pub(crate) fn take(&mut self) -> Space {
        self.taken += 1;
        let next = self.free.get(self.taken - 1).copied();
        next.unwrap_or_else(|| Space(Space::DYNAMIC_END.0 - u32::try_from(self.taken).unwrap_or(0)))
    }

    pub(crate) fn taken(&self) -> usize {
        self.taken
    }

    pub(crate) fn missing(&self) -> usize {
        self.taken.saturating_sub(self.free.len())
    }
}

/// New rows for the spaces of a table.
#[derive(Debug, Default)]
pub(crate) struct SpaceRows {
    pub(crate) rows: Change<Local>,
    pub(crate) dead: Vec<DeadSpace>,
}

fn key(table: TableId) -> messina_spaces::Key {
    messina_spaces::Key { table_id: table.0 }
}

fn clustering(range: SpaceRange) -> messina_spaces::Clustering {
    messina_spaces::Clustering {
        first_token: range.first.0,
        space: i64::from(range.space.0),
    }
}

fn range_of(row: &messina_spaces::Row) -> Option<SpaceRange> {
    let space = u32::try_from(row.space).map(Space).ok()?;
    Some(SpaceRange {
        space,
        first: Token(row.first_token),
        last: Token(row.last_token),
    })
}

fn upsert(table: TableId, range: SpaceRange, state: SpaceState, at: WriteTime) -> Change<Local> {
    let messina_spaces::Clustering { first_token, space } = clustering(range);
    let row = messina_spaces::Row {
        first_token,
        space,
        last_token: range.last.0,
        state,
    };
    messina_spaces::upsert(&key(table), &row, at)
}

fn pending_key(table: TableId) -> messina_pending_spaces::Key {
    messina_pending_spaces::Key { table_id: table.0 }
}

/// The rows that turn the pending spaces of `old` into those of `new`.
fn pending_difference(
    table: TableId,
    old: &[Stored],
    new: &[Stored],
    at: WriteTime,
) -> Vec<Change<Local>> {
    let [old, new] = [old, new].map(|spaces| {
        BTreeMap::from_iter(spaces.iter().filter_map(|Stored { range, pending }| {
            Some(((range.first.0, i64::from(range.space.0)), (*pending)?))
        }))
    });
    let (key, mut rows) = (pending_key(table), Vec::new());
    for &(first_token, space) in old.keys().filter(|place| !new.contains_key(place)) {
        let clustering = messina_pending_spaces::Clustering { first_token, space };
        rows.push(messina_pending_spaces::delete_row(&key, &clustering, at));
    }
    for (place, transition) in new {
        if old.get(&place) != Some(&transition) {
            let row = messina_pending_spaces::Row {
                first_token: place.0,
                space: place.1,
                transition,
            };
            rows.push(messina_pending_spaces::upsert(&key, &row, at));
        }
    }
    rows
}

/// Ascending.
pub(super) fn stored(tables: &SystemTableCache, table: TableId) -> Result<Vec<Stored>, TableError> {
    let pending = messina_pending_spaces::read(tables, &pending_key(table))?.into_iter();
    let pending =
        BTreeMap::from_iter(pending.map(|row| ((row.first_token, row.space), row.transition)));
    let rows = messina_spaces::read(tables, &key(table))?.into_iter();
    let used = rows
        .filter(|row| row.state != SpaceState::Dead)
        .filter_map(|row| {
            let pending = pending.get(&(row.first_token, row.space)).copied();
            Some(Stored {
                range: range_of(&row)?,
                pending,
            })
        });
    Ok(used.collect())
}

/// The tables that have spaces in use.
pub(crate) fn tables_with_spaces(tables: &SystemTableCache) -> Result<Vec<TableId>, TableError> {
    let all = messina_spaces::scan(tables)?.into_iter();
    let used = all.filter(|one| one.rows.iter().any(|row| row.state != SpaceState::Dead));
    Ok(used.map(|one| TableId(one.key.table_id)).collect())
}

/// Gives up all spaces of a table, and gives it `live` for all tokens.
pub(crate) fn replace_spaces(
    tables: &SystemTableCache,
    table: TableId,
    live: Option<Space>,
    at: WriteTime,
) -> Result<SpaceRows, TableError> {
    let new = live.map(|space| Stored {
        range: SpaceRange::whole(space),
        pending: None,
    });
    Ok(difference(
        table,
        &stored(tables, table)?,
        new.as_slice(),
        |_| false,
        at,
    ))
}

/// Tokens from the first to the last that a node must store.
type Wanted = (Token, Token, Completeness);

/// Whether a tablet of a table is on its way to this node or away from it.
fn comes_or_goes(state: &ClusterState, table: TableId) -> bool {
    let (host, table) = (state.local.host_id, state.tablets.base_of(table));
    let own = state.tablets.transitions_on(host);
    own.filter(|(id, ..)| *id == table)
        .any(|(_, _, tablet, _)| {
            let changed = [tablet.pending_replica(), tablet.leaving_replica()];
            changed.iter().flatten().any(|one| one.host == host)
        })
}

/// Whether a table still has one space for all tokens, whichever of them this node stores.
fn is_whole(state: &ClusterState, table: TableId) -> bool {
    let places = state.space_assignments(table).map(|places| &places[..]);
    matches!(places, Some([one]) if *one == SpaceAssignment::whole(one.space))
}

/// Brings the spaces of a table in line with what its tablets in `state` have on this node.
/// `may_have_lost` says that tablets may have left without this node seeing their transitions.
pub(crate) fn follow_tablets(
    tables: &SystemTableCache,
    (table, map): (TableId, &TabletMap),
    state: &ClusterState,
    may_have_lost: bool,
    fresh: &mut FreshSpaces,
    at: WriteTime,
) -> Result<SpaceRows, TableError> {
    let (old, host) = (stored(tables, table)?, state.local.host_id);
    let is_whole = matches!(&old[..], [one] if one.range == SpaceRange::whole(one.range.space) && one.pending.is_none());
    let stays_whole = is_whole && !may_have_lost && !comes_or_goes(state, table);
    if stays_whole || old.is_empty() && !map.has_host(host) {
        return Ok(SpaceRows::default());
    }
    let wanted = map.ranges().filter_map(|(first, tablet)| {
        Some((first, tablet.last_token, completeness(tablet, host)?))
    });
    let mut new = assign(&old, &joined(wanted), fresh);
    if let Some(used) = old
        .first()
        .filter(|_| injected_bug!(state.local.bugs, ReuseOldSpace))
    {
        new.iter_mut()
            .for_each(|one| one.range.space = used.range.space);
    }
    Ok(difference(table, &old, &new, |_| false, at))
}

/// As [`follow_tablets`], for a table whose spaces in `state` are still those of `before`.
pub(crate) fn follow_changes(
    tables: &SystemTableCache,
    (table, map): (TableId, &TabletMap),
    (before, state): (&ClusterState, &ClusterState),
    fresh: &mut FreshSpaces,
    at: WriteTime,
) -> Result<SpaceRows, TableError> {
    // Tablets that were read at the start may have been edited while the node was stopped.
    let old_map = before.tablets.get(table).filter(|old| old.is_derived());
    let is_in_line =
        !is_whole(state, table) || comes_or_goes(before, table) && comes_or_goes(state, table);
    let is_in_line = is_in_line && !injected_bug!(state.local.bugs, ReuseOldSpace);
    let places = state.space_assignments(table).filter(|_| is_in_line);
    let Some((old_map, places)) = old_map.zip(places) else {
        return follow_tablets(tables, (table, map), state, false, fresh, at);
    };
    let host = state.local.host_id;
    let changes = Vec::from_iter(map.changes_since(old_map).filter_map(|change| {
        let new = completeness(change.after, host);
        (new != completeness(change.before, host)).then_some((change.first, change.last, new))
    }));
    let mut indexes = BTreeSet::new();
    for (first, last, _) in &changes {
        let start = places.partition_point(|one| one.last < *first);
        indexes.extend(start..places.partition_point(|one| one.first <= *last));
    }
    let mut old = Vec::new();
    for place in indexes.iter().filter_map(|index| places.get(*index)) {
        let clustering = messina_pending_spaces::Clustering {
            first_token: place.first.0,
            space: i64::from(place.space.0),
        };
        let pending = messina_pending_spaces::read_row(tables, &pending_key(table), &clustering)?;
        old.push(Stored {
            range: SpaceRange {
                space: place.space,
                first: place.first,
                last: place.last,
            },
            pending: pending.map(|row| row.transition),
        });
    }
    let new = assign(&old, &wanted_after(&old, &changes), fresh);
    let is_used_elsewhere = |space| {
        let mut all = places.iter().enumerate();
        all.any(|(index, one)| one.space == space && !indexes.contains(&index))
            && !injected_bug!(state.local.bugs, DiscardSharedSpace)
    };
    Ok(difference(table, &old, &new, is_used_elsewhere, at))
}

fn completeness(tablet: &Tablet, host: HostId) -> Option<Completeness> {
    tablet.storage_on(host).map(|(_, how)| how)
}

/// Joins the neighbours among ascending ranges that are stored alike.
fn joined(ranges: impl IntoIterator<Item = Wanted>) -> Vec<Wanted> {
    let mut all: Vec<Wanted> = Vec::new();
    for (first, last, new) in ranges {
        match all.last_mut() {
            Some((_, end, old)) if new == *old && end.next() == Some(first) => *end = last,
            Some(_) | None => all.push((first, last, new)),
        }
    }
    all
}

/// What must be stored of the tokens of `old` and `changes`, which both ascend. The tokens that
/// have not changed stay as they are.
fn wanted_after(old: &[Stored], changes: &[(Token, Token, Option<Completeness>)]) -> Vec<Wanted> {
    let changed = changes.iter();
    let mut wanted =
        Vec::from_iter(changed.filter_map(|(first, last, how)| Some((*first, *last, (*how)?))));
    for Stored { range, pending } in old {
        let how = pending.map_or(Completeness::Complete, Completeness::Pending);
        let from = changes.partition_point(|(_, last, _)| *last < range.first);
        let within = changes.iter().skip(from);
        let mut next = Some(range.first);
        for (first, last, _) in within.take_while(|(first, ..)| *first <= range.last) {
            if let Some(start) = next.filter(|start| start < first) {
                wanted.push((start, Token(first.0 - 1), how));
            }
            next = last.next().filter(|next| *next <= range.last);
        }
        wanted.extend(next.map(|start| (start, range.last, how)));
    }
    wanted.sort_by_key(|(first, ..)| *first);
    joined(wanted)
}

fn assign(old: &[Stored], wanted: &[Wanted], fresh: &mut FreshSpaces) -> Vec<Stored> {
    let (mut new, mut for_gaps) = (Vec::new(), None);
    for &(first, last, completeness) in wanted {
        let from = old.partition_point(|one| one.range.last < first);
        let mut overlapping = old
            .iter()
            .skip(from)
            .take_while(|one| one.range.first <= last);
        if let Completeness::Pending(id) = completeness {
            let kept = overlapping.find(|one| one.pending == Some(id));
            let space = kept.map_or_else(|| fresh.take(), |one| one.range.space);
            new.push(Stored {
                range: SpaceRange { space, first, last },
                pending: Some(id),
            });
            continue;
        }
        let mut add = |space, first, last| {
            new.push(Stored {
                range: SpaceRange { space, first, last },
                pending: None,
            })
        };
        // A gap is a tablet that has lost all its replicas, and begins empty here.
        let mut gap = || *for_gaps.get_or_insert_with(|| fresh.take());
        let mut next = Some(first);
        for Stored { range, .. } in overlapping {
            if let Some(start) = next.filter(|start| *start < range.first) {
                add(gap(), start, Token(range.first.0 - 1));
            }
            add(range.space, range.first.max(first), range.last.min(last));
            next = range.last.next().filter(|next| *next <= last);
        }
        if let Some(start) = next {
            add(gap(), start, last);
        }
    }
    new
}

/// The rows that turn `old` into `new`. A space of which nothing stays dies whole, so that storage can forget it.
/// `is_used_elsewhere` says whether a space has other ranges than those of `old`.
fn difference(
    table: TableId,
    old: &[Stored],
    new: &[Stored],
    is_used_elsewhere: impl Fn(Space) -> bool,
    at: WriteTime,
) -> SpaceRows {
    let (mut rows, mut dead) = (pending_difference(table, old, new, at), BTreeSet::new());
    let kept = BTreeSet::from_iter(new.iter().map(|one| one.range.space));
    for Stored { range, .. } in old {
        if !kept.contains(&range.space) && !is_used_elsewhere(range.space) {
            dead.insert(SpaceRange::whole(range.space));
            if range.first != Token::MIN {
                rows.push(messina_spaces::delete_row(
                    &key(table),
                    &clustering(*range),
                    at,
                ));
            }
            continue;
        }
        // The first piece, dead or not, overwrites the row.
        let from = new.partition_point(|one| one.range.last < range.first);
        let pieces = new
            .iter()
            .skip(from)
            .take_while(|one| one.range.first <= range.last);
        let mut next = Some(range.first);
        for piece in pieces.filter(|one| one.range.space == range.space) {
            if let Some(first) = next.filter(|first| *first < piece.range.first) {
                dead.insert(SpaceRange {
                    first,
                    last: Token(piece.range.first.0 - 1),
                    ..*range
                });
            }
            next = piece.range.last.next().filter(|next| *next <= range.last);
        }
        dead.extend(next.map(|first| SpaceRange { first, ..*range }));
    }
    for range in &dead {
        rows.push(upsert(table, *range, SpaceState::Dead, at));
    }
    let is_unchanged = |one: &Stored| {
        old.get(old.partition_point(|other| other.range.first < one.range.first)) == Some(one)
    };
    // Also when only its pending row changes: the state is reloaded for these rows.
    for one in new.iter().filter(|one| !is_unchanged(one)) {
        rows.push(upsert(table, one.range, SpaceState::Live, at));
    }
    let dead = dead.into_iter().map(|range| DeadSpace { table, range });
    SpaceRows {
        rows: rows.into_iter().collect(),
        dead: dead.collect(),
    }
}

/// Removes the row of a range that is discarded, unless it has since become that of the whole space.
pub(crate) fn forget_rows(
    tables: &SystemTableCache,
    dead: DeadSpace,
    at: WriteTime,
) -> Result<Change<Local>, TableError> {
    let (key, clustering) = (key(dead.table), clustering(dead.range));
    let row = messina_spaces::read_row(tables, &key, &clustering)?;
    Ok(match row {
        Some(row) if range_of(&row) != Some(dead.range) => Change::new(),
        Some(_) | None => messina_spaces::delete_row(&key, &clustering, at),
    })
}

/// The ranges that were dead and not discarded when the node went down.
pub(crate) fn dead_spaces(tables: &SystemTableCache) -> Result<Vec<DeadSpace>, TableError> {
    let mut dead = Vec::new();
    for partition in messina_spaces::scan(tables)? {
        let table = TableId(partition.key.table_id);
        for row in partition
            .rows
            .iter()
            .filter(|row| row.state == SpaceState::Dead)
        {
            match range_of(row) {
                Some(range) => dead.push(DeadSpace { table, range }),
                None => {
                    tracing::warn!(table = %table.0, space = row.space, "ignoring a dead space with an invalid number")
                }
            }
        }
    }
    Ok(dead)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: TableId = TableId(Uuid::nil());

    fn stored(space: u32, first: i64, last: i64, pending: Option<u128>) -> Stored {
        let range = SpaceRange {
            space: Space(space),
            first: Token(first),
            last: Token(last),
        };
        Stored {
            range,
            pending: pending.map(Uuid::from_u128),
        }
    }

    fn follow(
        old: &[Stored],
        wanted: &[(i64, i64, Option<u128>)],
    ) -> (Vec<Stored>, Vec<SpaceRange>) {
        let completeness = |id: Option<u128>| {
            id.map_or(Completeness::Complete, |id| {
                Completeness::Pending(Uuid::from_u128(id))
            })
        };
        let wanted = Vec::from_iter(
            wanted
                .iter()
                .map(|(first, last, id)| (Token(*first), Token(*last), completeness(*id))),
        );
        let new = assign(old, &wanted, &mut FreshSpaces::new([Space(8), Space(9)]));
        let dead = difference(TABLE, old, &new, |_| false, WriteTime(1)).dead;
        (new, dead.into_iter().map(|dead| dead.range).collect())
    }

    #[test]
    fn an_arriving_tablet_narrows_the_whole_space_and_gets_its_own() {
        let (new, dead) = follow(
            &[stored(1, i64::MIN, i64::MAX, None)],
            &[(0, 9, None), (10, 19, Some(5))],
        );
        assert_eq!(new, [stored(1, 0, 9, None), stored(8, 10, 19, Some(5))]);
        assert_eq!(
            dead,
            [
                stored(1, i64::MIN, -1, None).range,
                stored(1, 10, i64::MAX, None).range
            ]
        );
    }

    #[test]
    fn changes_leave_the_other_tokens_of_their_ranges_as_they_are() {
        let (complete, pending) = (Completeness::Complete, Completeness::Pending(Uuid::nil()));
        let changes = [
            (0, 9, None),
            (20, 29, None),
            (40, 49, Some(complete)),
            (50, 59, Some(pending)),
        ];
        let changes = changes.map(|(first, last, how)| (Token(first), Token(last), how));
        let old = [stored(1, 0, 39, None), stored(2, 40, 49, Some(5))];
        let expected = [(10, 19, complete), (30, 49, complete), (50, 59, pending)];
        assert_eq!(
            wanted_after(&old, &changes),
            expected.map(|(first, last, how)| (Token(first), Token(last), how))
        );
    }

    #[test]
    fn a_space_with_ranges_elsewhere_does_not_die_whole() {
        let old = [stored(1, 10, 19, None)];
        for (is_used, expected) in [(true, old[0].range), (false, SpaceRange::whole(Space(1)))] {
            let dead = difference(TABLE, &old, &[], |_| is_used, WriteTime(1)).dead;
            assert!(matches!(dead[..], [only] if only.range == expected));
        }
    }

    #[test]
    fn a_pending_space_serves_one_transition() {
        let old = [stored(1, 10, 19, Some(5))];
        assert_eq!(follow(&old, &[(10, 19, Some(5))]), (old.to_vec(), vec![]));
        assert_eq!(
            follow(&old, &[(10, 19, None)]),
            (vec![stored(1, 10, 19, None)], vec![])
        );
        let again = (
            vec![stored(8, 10, 19, Some(6))],
            vec![SpaceRange::whole(Space(1))],
        );
        assert_eq!(follow(&old, &[(10, 19, Some(6))]), again);
    }

    #[test]
    fn a_departure_cuts_its_range_out_and_a_lost_tablet_begins_empty() {
        let (new, dead) = follow(&[stored(1, 0, 29, None)], &[(0, 9, None), (20, 39, None)]);
        assert_eq!(
            new,
            [
                stored(1, 0, 9, None),
                stored(1, 20, 29, None),
                stored(8, 30, 39, None)
            ]
        );
        assert_eq!(dead, [stored(1, 10, 19, None).range]);
    }
}
