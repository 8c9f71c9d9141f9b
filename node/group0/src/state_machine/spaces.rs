//! The spaces of this node follow from the tablets: which to create, promote or give up, and their rows. Pure.
//!
//! A new or truncated table gets one space for all tokens, which is narrowed when a tablet first comes or goes. An arriving
//! tablet gets a fresh pending space, so nothing of an earlier stay comes back. A departure marks its range dead in the frame that
//! applies it, so cleanup needs no call and survives a restart.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::{HostId, Space, TableId, Token, Uuid, WriteTime};
use node_cluster::{Completeness, LocalNode, SystemTableCache, TabletMap};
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
struct Stored {
    range: SpaceRange,
    /// The transition that fills it.
    pending: Option<Uuid>,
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
) -> Change<Local> {
    let [old, new] = [old, new].map(|spaces| {
        BTreeMap::from_iter(spaces.iter().filter_map(|Stored { range, pending }| {
            Some(((range.first.0, i64::from(range.space.0)), (*pending)?))
        }))
    });
    let (key, mut rows) = (pending_key(table), Change::new());
    for &(first_token, space) in old.keys().filter(|place| !new.contains_key(place)) {
        let clustering = messina_pending_spaces::Clustering { first_token, space };
        rows.add(messina_pending_spaces::delete_row(&key, &clustering, at));
    }
    for (place, transition) in new {
        if old.get(&place) != Some(&transition) {
            let row = messina_pending_spaces::Row {
                first_token: place.0,
                space: place.1,
                transition,
            };
            rows.add(messina_pending_spaces::upsert(&key, &row, at));
        }
    }
    rows
}

/// Ascending.
fn stored(tables: &SystemTableCache, table: TableId) -> Result<Vec<Stored>, TableError> {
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
        at,
    ))
}

/// Brings the spaces of a table in line with what its tablets have on this node.
pub(crate) fn follow_tablets(
    tables: &SystemTableCache,
    (table, map): (TableId, &TabletMap),
    local: &LocalNode,
    fresh: &mut FreshSpaces,
    at: WriteTime,
) -> Result<SpaceRows, TableError> {
    let (old, host) = (stored(tables, table)?, local.host_id);
    let is_whole = matches!(&old[..], [one] if one.range == SpaceRange::whole(one.range.space) && one.pending.is_none());
    let comes_or_goes = |tablet: &node_cluster::Tablet| {
        let mut changed = tablet
            .pending_replica()
            .into_iter()
            .chain(tablet.leaving_replica());
        changed.any(|replica| replica.host == host)
    };
    if is_whole && !map.tablets().iter().any(comes_or_goes) {
        return Ok(SpaceRows::default());
    }
    let mut new = assign(&old, &wanted(map, host), fresh);
    if let Some(used) = old
        .first()
        .filter(|_| injected_bug!(local.bugs, ReuseOldSpace))
    {
        new.iter_mut()
            .for_each(|one| one.range.space = used.range.space);
    }
    Ok(difference(table, &old, &new, at))
}

/// The tokens that `host` must store, ascending, with complete neighbours joined.
fn wanted(map: &TabletMap, host: HostId) -> Vec<(Token, Token, Completeness)> {
    let mut wanted: Vec<(Token, Token, Completeness)> = Vec::new();
    for (first, tablet) in map.ranges() {
        match (tablet.storage_on(host), wanted.last_mut()) {
            (None, _) => {}
            (Some((_, new)), Some((_, last, old))) if new == *old && last.next() == Some(first) => {
                *last = tablet.last_token
            }
            (Some((_, new)), _) => wanted.push((first, tablet.last_token, new)),
        }
    }
    wanted
}

fn assign(
    old: &[Stored],
    wanted: &[(Token, Token, Completeness)],
    fresh: &mut FreshSpaces,
) -> Vec<Stored> {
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
fn difference(table: TableId, old: &[Stored], new: &[Stored], at: WriteTime) -> SpaceRows {
    let (mut rows, mut dead) = (pending_difference(table, old, new, at), BTreeSet::new());
    let kept = BTreeSet::from_iter(new.iter().map(|one| one.range.space));
    for Stored { range, .. } in old {
        if !kept.contains(&range.space) {
            dead.insert(SpaceRange::whole(range.space));
            if range.first != Token::MIN {
                rows.add(messina_spaces::delete_row(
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
        rows.add(upsert(table, *range, SpaceState::Dead, at));
    }
    let is_unchanged = |one: &Stored| {
        old.get(old.partition_point(|other| other.range.first < one.range.first)) == Some(one)
    };
    // Also when only its pending row changes: the state is reloaded for these rows.
    for one in new.iter().filter(|one| !is_unchanged(one)) {
        rows.add(upsert(table, one.range, SpaceState::Live, at));
    }
    let dead = dead.into_iter().map(|range| DeadSpace { table, range });
    SpaceRows {
        rows,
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
        let dead = difference(TABLE, old, &new, WriteTime(1)).dead;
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
