//! How one row differs between the clusters.

use std::cmp::Ordering;
use std::hash::{DefaultHasher, Hash, Hasher};

use cql_types::{CqlType, compare};

use crate::source::{Cell, Marker, Row};
use crate::table::{Column, Table, is_list};

/// Seconds by which a copy may expire later: its TTL ran on between reading and writing.
const TTL_SLACK: i64 = 120;

/// What differs, with the gravest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Aspect {
    MissingRow,
    ExtraRow,
    Value,
    Ttl,
    WriteTime,
}

/// A difference in one cell, in a whole list, or in whether the row exists.
#[derive(Clone, Copy)]
pub(super) struct Difference<'a> {
    pub(super) aspect: Aspect,
    /// `None` for the row itself.
    pub(super) column: Option<&'a Column>,
    pub(super) source: &'a [Cell],
    pub(super) target: &'a [Cell],
}

impl Difference<'_> {
    /// It stays the same until either cluster takes a write to these cells.
    pub(super) fn fingerprint(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.aspect, self.source.len()).hash(&mut hasher);
        for cell in self.source.iter().chain(self.target) {
            (cell.column, &cell.path, &cell.value, cell.time).hash(&mut hasher);
        }
        self.column.is_some().hash(&mut hasher);
        hasher.finish()
    }

    /// Whether removing it may undo a write to the target. Write times cannot tell for lists and counters.
    pub(super) fn needs_overwrite(&self) -> bool {
        match (self.column, self.source, self.target) {
            (None, ..) => self.aspect == Aspect::ExtraRow,
            (Some(column), [ours], theirs) if !is_list(column) && ours.time.is_some() => {
                (theirs.iter()).any(|cell| cell.time.is_none() || cell.time >= ours.time)
            }
            _ => true,
        }
    }
}

pub(super) fn newest(cells: &[Cell]) -> Option<i64> {
    cells.iter().filter_map(|cell| cell.time).max()
}

/// Names the gravest of a row's differences.
pub(super) fn describe(differences: &[Difference<'_>]) -> String {
    let Some(gravest) = differences.iter().min_by_key(|one| one.aspect) else {
        return String::new();
    };
    let what = match gravest.aspect {
        Aspect::MissingRow => return "missing on the target".to_owned(),
        Aspect::ExtraRow => return "only on the target".to_owned(),
        Aspect::Value => "value",
        Aspect::Ttl => "TTL",
        Aspect::WriteTime => "write time",
    };
    let column = gravest.column.map(Column::quoted).unwrap_or_default();
    format!("the {what} of {column} differs")
}

/// Whether the other side may have dropped it already.
fn is_expiring(cell: &Cell) -> bool {
    (1..=TTL_SLACK).contains(&i64::from(cell.ttl))
}

/// All differences between the source's row and the target's.
pub(super) fn differences<'a>(
    table: &'a Table,
    rows: [Option<&'a Row>; 2],
    has_times: bool,
) -> Vec<Difference<'a>> {
    let (mut all, mut age) = (Vec::new(), 0);
    let is_lasting = |row: &Row| row.cells.is_empty() || !row.cells.iter().all(is_expiring);
    let mut push = |aspect, column, source, target| {
        all.push(Difference {
            aspect,
            column,
            source,
            target,
        });
    };
    match rows {
        [Some(ours), Some(theirs)] => age = theirs.read_at - ours.read_at,
        [Some(row), None] if is_lasting(row) => {
            push(Aspect::MissingRow, None, &row.cells[..], &[][..])
        }
        [None, Some(row)] if is_lasting(row) => push(Aspect::ExtraRow, None, &[], &row.cells),
        _ => {}
    }
    for (at, column) in table.columns.iter().enumerate() {
        let [mut ours, mut theirs] = rows.map(|row| row.map_or(&[][..], |row| row.cells_of(at)));
        while let Some((a, b)) = next_lengths(column, ours, theirs) {
            let (source, target);
            ((source, ours), (target, theirs)) = (ours.split_at(a), theirs.split_at(b));
            let counts = |cell: &&Cell| a == b || !is_expiring(cell);
            let [a, b] = [source, target].map(|cells| cells.iter().filter(counts));
            let aspect = if a.clone().count() == b.clone().count() {
                a.zip(b)
                    .filter_map(|(a, b)| cell_difference(column, a, b, age))
                    .min()
            } else {
                Some(Aspect::Value)
            };
            if let Some(aspect) = aspect.filter(|one| has_times || *one != Aspect::WriteTime) {
                push(aspect, Some(column), source, target);
            }
        }
    }
    all
}

/// How many cells of each side are compared next. A list goes whole, since its elements have no key that both share.
fn next_lengths(column: &Column, ours: &[Cell], theirs: &[Cell]) -> Option<(usize, usize)> {
    let order = match (ours.first(), theirs.first()) {
        (None, None) => return None,
        _ if is_list(column) => return Some((ours.len(), theirs.len())),
        (Some(_), None) => Ordering::Less,
        (None, Some(_)) => Ordering::Greater,
        (Some(a), Some(b)) => match &column.ty {
            CqlType::Set { element: ty, .. } | CqlType::Map { key: ty, .. } if a.path != b.path => {
                compare(ty, &a.path, &b.path)
            }
            _ => a.path.cmp(&b.path),
        },
    };
    Some((order.is_le().into(), order.is_ge().into()))
}

/// `age` is how many seconds later the second was read.
fn is_same_ttl(a: i32, b: i32, age: i64) -> bool {
    let gap = i64::from(b) + age - i64::from(a);
    (a == 0) == (b == 0) && (a == 0 || gap.abs() <= TTL_SLACK)
}

/// Whether both clusters tell that the markers of a row last equally long. Other markers are no difference, because
/// release 0.5 has guessed those of its copies.
pub(super) fn has_same_marker(ours: &Row, theirs: &Row) -> bool {
    match (ours.marker, theirs.marker) {
        (Marker::Absent, Marker::Absent) => true,
        (Marker::Live(_, a), Marker::Live(_, b)) => {
            is_same_ttl(a, b, theirs.read_at - ours.read_at)
        }
        _ => false,
    }
}

/// `age` is how many seconds later the second was read.
fn cell_difference(column: &Column, a: &Cell, b: &Cell, age: i64) -> Option<Aspect> {
    // A user type may or may not end with its null fields.
    let has_udt = || column.ty.any(&|ty| matches!(ty, CqlType::Udt { .. }));
    let is_equal =
        |ty: &CqlType, a: &[u8], b: &[u8]| a == b || has_udt() && compare(ty, a, b).is_eq();
    let has_same_value = match &column.ty {
        ty if !column.is_multi_cell => is_equal(ty, &a.value, &b.value),
        CqlType::List { element, .. } => is_equal(element, &a.value, &b.value),
        CqlType::Set { element, .. } => is_equal(element, &a.path, &b.path),
        CqlType::Map { key, value, .. } => {
            is_equal(key, &a.path, &b.path) && is_equal(value, &a.value, &b.value)
        }
        _ => a.path == b.path && a.value == b.value,
    };
    if !has_same_value {
        return Some(Aspect::Value);
    }
    let (a_time, b_time) = a.time.zip(b.time)?;
    if !is_same_ttl(a.ttl, b.ttl, age) {
        return Some(Aspect::Ttl);
    }
    (a_time != b_time).then_some(Aspect::WriteTime)
}
