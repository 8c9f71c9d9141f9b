//! The statements that remove a lasting difference from the target.
//!
//! None has the current time. Each has the write time of the source's cell, the least that beats the target's, or one from
//! before the row was first read. So a write that the application makes meanwhile wins, as it does on the source.

use cql_client::quote_identifier;
use cql_types::CqlType;

use super::difference::{Aspect, Difference, newest};
use super::guesses::{KEY_ONLY_TIME, marker};
use super::statements::{Write, using};
use super::{lists, pieces};
use crate::request::{bound_key, push_unset, push_value};
use crate::source::{Cell, Marker, Row, assembled, bigint, key_condition};
use crate::table::{Column, Table, is_list, joined};

const IN_FUTURE: &str = "its write time is in the future; write or delete it on both clusters with a later USING TIMESTAMP";
const LOGICAL: &str = "the write times are not microseconds of a clock, so no safe one is known; write or delete it on both clusters";
const EXTRA_COUNTER: &str = "a deleted counter cannot be used again; add 0 to it on the source and reconcile again, or delete it on both clusters";

/// Whether it can be microseconds since 1970. Applications also use milliseconds and version numbers.
pub(super) const fn is_clock_time(time: i64) -> bool {
    time >= 1_000_000_000_000_000
}

/// Requests to send in order, or why there are none, with the remedy.
pub(super) type Requests = Result<Vec<Vec<Write<'static>>>, &'static str>;

pub(super) struct Corrections<'a> {
    pub(super) table: &'a Table,
    pub(super) row: &'a Row,
    /// The marker of the source's row.
    pub(super) marker: Marker,
    /// When the differences were first read.
    pub(super) since: i64,
    /// A time that every write in flight is newer than, even from a client whose clock is behind.
    pub(super) settled: i64,
    /// It decides for rows that show no write time of their own.
    pub(super) has_logical_times: bool,
}

impl Corrections<'_> {
    /// Removes all of a row's differences. Each comes with whether it is hidden.
    pub(super) fn all(&self, found: &[(Difference<'_>, bool)]) -> Requests {
        let (mut ordered, mut unordered) = (Vec::new(), Vec::new());
        for (difference, is_hidden) in found {
            let requests = self.of(difference, *is_hidden)?;
            if self.table.has_counters() || difference.column.is_some_and(is_list) {
                ordered.extend(requests);
                continue;
            }
            unordered.extend(requests.into_iter().flatten());
            let has_times = difference.target.iter().all(|cell| cell.time.is_some());
            // The row's tombstone covers its cells, whose differences follow.
            if difference.aspect == Aspect::ExtraRow && has_times && !self.row.is_static {
                break;
            }
        }
        let batches = pieces::requests(&unordered).map(<[_]>::to_vec);
        Ok(batches.chain(ordered).collect())
    }

    /// `is_hidden` says that the source's write time was tried in vain, so the target has a newer tombstone.
    fn of(&self, difference: &Difference<'_>, is_hidden: bool) -> Requests {
        let Difference { source, target, .. } = *difference;
        if self.table.has_counters() {
            return self.increment(difference);
        }
        let (ours, theirs) = (newest(source), newest(target));
        if difference.needs_overwrite() && theirs > Some(self.since) {
            return Err(IN_FUTURE);
        }
        let has_clock = ours
            .or(theirs)
            .map_or(!self.has_logical_times, is_clock_time);
        let chosen = |time: i64| has_clock.then_some(time).ok_or(LOGICAL);
        let above_target = theirs.map(|time| time.saturating_add(1));
        let settled = chosen(self.settled.max(above_target.unwrap_or(i64::MIN)));
        let write = match (difference.column, source.first(), target.first()) {
            // Static cells have no row, and deleting their key would delete the partition.
            (None, ..) if self.row.is_static => return Ok(Vec::new()),
            (None, ..) if difference.aspect == Aspect::ExtraRow => {
                self.delete("", theirs.map_or(settled, Ok)?)
            }
            // The cells make the row, and their differences follow.
            (None, ..) if self.marker == Marker::Absent => return Ok(Vec::new()),
            (None, ..) => match self.marker_lifetime(source) {
                None if !is_hidden => self.insert(None, KEY_ONLY_TIME),
                Some((Some(time), ttl)) if !is_hidden => self.insert(Some(ttl), time),
                Some((Some(_), ttl)) => self.insert(Some(ttl), settled?),
                _ => self.insert(None, settled?),
            },
            (Some(column), None, _) if is_list(column) || !column.is_multi_cell => {
                self.delete(&column.quoted(), theirs.map_or(settled, Ok)?)
            }
            (Some(column), ..) if is_list(column) => {
                if is_hidden || ours.is_none() || theirs.is_none() && !target.is_empty() {
                    return Ok(self.replace_list(column, source, settled?));
                }
                return Ok(lists::whole_requests(
                    self.table,
                    column,
                    self.row,
                    [source, target],
                    self.settled,
                ));
            }
            (Some(column), Some(cell), _) => {
                let time = match ours.filter(|_| !is_hidden) {
                    Some(time) if ours > theirs => time,
                    Some(time) => chosen(above_target.unwrap_or(time))?,
                    None => settled?,
                };
                self.set(column, cell, source, time)
            }
            (Some(column), None, Some(cell)) => {
                self.remove(column, cell, theirs.map_or(settled, Ok)?)
            }
            (Some(_), None, None) => return Ok(Vec::new()),
        };
        Ok(vec![vec![write]])
    }

    /// The write time and TTL of the marker, or else of the cell that it is guessed from.
    fn marker_lifetime(&self, cells: &[Cell]) -> Option<(Option<i64>, i32)> {
        let told = self.marker.live().map(|(time, ttl)| (Some(time), ttl));
        told.or_else(|| marker(cells).map(|cell| (cell.time, cell.ttl)))
    }

    /// Ends a statement with the row's key.
    fn keyed(&self, text: &str, mut values: Vec<u8>) -> Write<'static> {
        self.row.push_key(&mut values);
        let key = key_condition(self.table, self.row.is_static);
        (format!("{text} WHERE {key}").into(), values)
    }

    fn delete(&self, column: &str, time: i64) -> Write<'static> {
        let text = format!(
            "DELETE {column} FROM {} USING TIMESTAMP ?",
            self.table.quoted()
        );
        self.keyed(&text, using(None, time))
    }

    fn insert(&self, ttl: Option<i32>, time: i64) -> Write<'static> {
        let (name, key) = (self.table.quoted(), &self.row.key);
        let names = joined(
            self.table.columns.iter().take(key.len()),
            ", ",
            Column::quoted,
        );
        let markers = joined(key, ", ", |_| "?".into());
        let text =
            format!("INSERT INTO {name} ({names}) VALUES ({markers}) USING TTL ? AND TIMESTAMP ?");
        (text.into(), [bound_key(key), lifetime(ttl, time)].concat())
    }

    fn update(&self, set: &str, value: Option<&[u8]>, mut lifetime: Vec<u8>) -> Write<'static> {
        push_value(value, &mut lifetime);
        let name = self.table.quoted();
        self.keyed(
            &format!("UPDATE {name} USING TTL ? AND TIMESTAMP ? SET {set}"),
            lifetime,
        )
    }

    /// Writes a cell, or a run of a list's elements that begins with it.
    fn set(&self, column: &Column, cell: &Cell, run: &[Cell], time: i64) -> Write<'static> {
        let name = column.quoted();
        let (set, value) = match field(column, cell) {
            Some(field) => (format!("{field} = ?"), cell.value.clone()),
            None if column.is_multi_cell => {
                (format!("{name} = {name} + ?"), assembled(column, run))
            }
            None => (format!("{name} = ?"), cell.value.clone()),
        };
        self.update(
            &set,
            Some(&value),
            lifetime(cell.time.and(Some(cell.ttl)), time),
        )
    }

    /// Deletes a field, or an element of a set or a map.
    fn remove(&self, column: &Column, cell: &Cell, time: i64) -> Write<'static> {
        if let Some(field) = field(column, cell) {
            return self.delete(&field, time);
        }
        let mut keys = 1_i32.to_be_bytes().to_vec();
        push_value(Some(&cell.path), &mut keys);
        self.update(
            &format!("{0} = {0} - ?", column.quoted()),
            Some(&keys),
            lifetime(None, time),
        )
    }

    fn replace_list(&self, column: &Column, cells: &[Cell], time: i64) -> Vec<Vec<Write<'static>>> {
        let runs = cells
            .chunk_by(|a, b| a.ttl == b.ttl)
            .flat_map(pieces::statements);
        let mut writes = vec![self.delete(&column.quoted(), time - 1)];
        writes.extend(runs.filter_map(|run| Some(self.set(column, run.first()?, run, time))));
        let requests = pieces::corrections(&writes, pieces::MUTATION_BYTES);
        requests.map(<[_]>::to_vec).collect()
    }

    /// Increments commute, so this one loses none that the application makes meanwhile.
    fn increment(&self, difference: &Difference<'_>) -> Requests {
        let Some(column) = difference.column.map(Column::quoted) else {
            return Ok(Vec::new());
        };
        let count = |cells: &[Cell]| bigint(&cells.first()?.value);
        let wanted = count(difference.source).ok_or(EXTRA_COUNTER)?;
        let step = wanted.wrapping_sub(count(difference.target).unwrap_or(0));
        let text = format!("UPDATE {} SET {column} = {column} + ?", self.table.quoted());
        Ok(vec![vec![
            self.keyed(&text, bound_key(&[step.to_be_bytes().to_vec()])),
        ]])
    }
}

/// The values of `USING TTL ? AND TIMESTAMP ?`. Without a TTL, the table's default applies.
fn lifetime(ttl: Option<i32>, time: i64) -> Vec<u8> {
    let mut out = Vec::new();
    if ttl.is_none() {
        push_unset(&mut out);
    }
    out.extend(using(ttl, time));
    out
}

/// `column.field`, if the cell is a field of a user type that is not frozen.
fn field(column: &Column, cell: &Cell) -> Option<String> {
    let CqlType::Udt { def, .. } = &column.ty else {
        return None;
    };
    let at = u32::from_be_bytes(cell.path.as_slice().try_into().ok()?);
    let (name, _) = def.fields.get(at as usize)?;
    Some(format!("{}.{}", column.quoted(), quote_identifier(name)))
}
