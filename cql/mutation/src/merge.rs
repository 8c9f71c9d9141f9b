//! Merging two versions of a row, and applying a deletion from outside to a row.
//!
//! One walk over both rows side by side; the result is appended to a buffer of the caller.
//! Nothing here reads a clock: expired cells merge as expiring cells do, so replaying a log or
//! flushing twice gives the same bytes.
//!
//! Merging is a maximum in each cell (see [`CellRef::compare`](crate::CellRef::compare)), in the marker and in each deletion,
//! after which everything is removed that is not younger than a deletion around it.
//! Removal keeps what is younger than a bound and the maximum looks at the time first,
//! so the two steps commute and the whole is commutative, associative and idempotent.
//!
//! A row of a view may also be replaced whole by a later [generation](crate::view::liveness).

use std::cmp::Ordering;

use cql_schema::ColumnNumber;
use cql_types::WriteTime;

use crate::row::{ComplexRef, Deletion, Elements, Header, RawColumn, RowBuf, RowRef, RowWriter};
use crate::view::liveness::{self, LIVENESS};

/// Appends the row that `a` and `b` are together.
///
/// About 20 ns a column. A column that is simple in one and complex in the other, which no
/// schema makes, is taken as complex.
pub fn merge(a: RowRef<'_>, b: RowRef<'_>, out: &mut Vec<u8>) {
    let start = out.len();
    // Found out on the way, so that rows of other tables pay nothing.
    if merge_cells(a, b, out)
        && let Some(newer) = liveness::newer(a, b)
    {
        out.truncate(start);
        out.extend_from_slice(newer.as_bytes());
    }
}

/// As [`merge`], whatever the generations are. Returns whether it has merged or shadowed the liveness column of a view.
pub(crate) fn merge_cells(a: RowRef<'_>, b: RowRef<'_>, out: &mut Vec<u8>) -> bool {
    let (Some(first), Some(second)) = (a.front(), b.front()) else {
        // Bytes that are no row: the other one stays.
        let row = if a.front().is_none() { b } else { a };
        out.extend_from_slice(row.as_bytes());
        return false;
    };
    out.reserve(a.as_bytes().len() + b.as_bytes().len());
    let header = Header {
        liveness: first.liveness.max(second.liveness),
        deletion: first.deletion.max(second.deletion),
        clustering: first.clustering.max(second.clustering),
    }
    .normalized();
    let bound = Bound::of(header.deletion);
    let mut sink = Sink {
        writer: RowWriter::new(header),
        bound,
        has_liveness: false,
        out,
    };
    let (mut left, mut right) = (first.raw_columns(), second.raw_columns());
    let (mut x, mut y) = (left.next(), right.next());
    loop {
        match (&x, &y) {
            (None, None) => break,
            (Some(column), None) => {
                sink.one(column);
                x = left.next();
            }
            (None, Some(column)) => {
                sink.one(column);
                y = right.next();
            }
            (Some(column), Some(other)) => match column.number.cmp(&other.number) {
                Ordering::Less => {
                    sink.one(column);
                    x = left.next();
                }
                Ordering::Greater => {
                    sink.one(other);
                    y = right.next();
                }
                Ordering::Equal => {
                    sink.both(column, other);
                    x = left.next();
                    y = right.next();
                }
            },
        }
    }
    sink.writer.finish(sink.out);
    sink.has_liveness
}

impl RowBuf {
    /// This row merged with `other`.
    #[must_use]
    pub fn merged(&self, other: &Self) -> Self {
        if replaces(other.as_ref(), self.as_ref()) {
            return other.clone();
        }
        Self::merged_by_cell(self.as_ref(), other.as_ref())
    }

    /// As [`RowBuf::merged`]; copies nothing if this row overwrites all of `older`.
    #[must_use]
    pub fn into_merged(self, older: &Self) -> Self {
        if replaces(self.as_ref(), older.as_ref()) {
            self
        } else {
            Self::merged_by_cell(older.as_ref(), self.as_ref())
        }
    }

    /// The merge of two rows, for a caller that has found that `b` does not [replace](replaces) `a`.
    #[must_use]
    pub fn merged_by_cell(a: RowRef<'_>, b: RowRef<'_>) -> Self {
        let mut out = Vec::with_capacity(a.as_bytes().len() + b.as_bytes().len());
        merge(a, b, &mut out);
        Self::from_written(out)
    }

    /// All versions or pieces of a row together; neighbours first, so that many small ones cost `n log n`.
    pub(crate) fn merged_all(mut versions: Vec<Self>) -> Self {
        // A part of a large view row says nothing of its generation, and would be lost with an older one that it had joined.
        if versions.len() > 2 {
            let marked =
                versions.extract_if(.., |row| liveness::generation(row.as_ref()).is_some());
            let newest = marked.reduce(|one, other| one.merged(&other));
            versions.extend(newest);
        }
        while versions.len() > 1 {
            let mut pairs = versions.into_iter();
            versions = std::iter::from_fn(|| {
                let one = pairs.next()?;
                Some(match pairs.next() {
                    Some(other) => one.merged(&other),
                    None => one,
                })
            })
            .collect();
        }
        versions.pop().unwrap_or_else(|| Self::copy_of(&[]))
    }
}

/// Whether `new` overwrites everything that `old` has, as an INSERT over a row does: then it is the merge of the two.
#[must_use]
pub fn replaces(new: RowRef<'_>, old: RowRef<'_>) -> bool {
    if let Some(is_replaced) = new.plain_columns().and_then(|new| replaces_plain(new, old)) {
        return is_replaced;
    }
    let (Some(new), Some(old)) = (new.front(), old.front()) else {
        return false;
    };
    let mut columns = new.raw_columns();
    let is_replaced = |old: RawColumn<'_>| {
        let new = columns.find(|new| new.number >= old.number);
        new.is_some_and(|new| {
            let are_simple = !old.is_complex() && !new.is_complex();
            are_simple && new.number == old.number && new.timestamp > old.timestamp
        })
    };
    old.deletion.max(new.deletion).is_none()
        && old.clustering.max(new.clustering).is_none()
        && new.liveness >= old.liveness
        && old.raw_columns().all(is_replaced)
}

/// As [`replaces`], from the [write time and columns](RowRef::plain_columns) of the new row. Returns
/// `None` if those do not decide it.
#[inline]
pub(crate) fn replaces_plain(new: (WriteTime, u64), old: RowRef<'_>) -> Option<bool> {
    let ((new_time, new_columns), (old_time, old_columns)) = (new, old.plain_columns()?);
    (new_time > old_time).then_some(old_columns & !new_columns == 0)
}

/// A row of up to so many bytes is always merged and read whole.
pub const SHORT_ROW_BYTES: usize = 2 << 10;

/// From so much [work](merge_work) on, it pays to leave columns alone.
pub(crate) const COSTLY_WORK: usize = 1 << 10;

/// About what it costs to merge a column, in bytes of elements. Those are decoded, whereas a value is only copied.
pub(crate) const fn merge_work(column: &RawColumn<'_>) -> usize {
    if column.is_complex() {
        column.bytes.len()
    } else {
        8 + column.bytes.len() / 32
    }
}

/// Whether `new` is better kept beside `old` than merged into it: it is far shorter, and leaves much of `old` as it is.
///
/// This never holds for view rows with a generation, which must be merged in their order.
#[must_use]
pub fn is_worth_deferring(new: RowRef<'_>, old: RowRef<'_>) -> bool {
    if 4 * new.as_bytes().len() > old.as_bytes().len() || new.deletion().is_some() {
        return false;
    }
    let (mut written, mut work) = (new.raw_columns().peekable(), 0);
    for column in old.raw_columns() {
        if column.number == LIVENESS {
            return false;
        }
        while written.next_if(|new| new.number < column.number).is_some() {}
        let is_replaced = written.peek().is_some_and(|new| {
            new.number == column.number
                && (!new.is_complex() || new.complex().is_some_and(|new| new.deletion.is_some()))
        });
        if !is_replaced {
            work += merge_work(&column);
        }
    }
    work >= COSTLY_WORK && new.cell(LIVENESS).is_none()
}

/// The rest of a row under a deletion that is not part of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Shadowed {
    /// All of it: everything is younger.
    Untouched,
    /// Some of it.
    Partly(RowBuf),
    /// Nothing.
    Gone,
}

/// As [`shadow`](crate::shadow), for bytes that stand for nothing but themselves.
pub(crate) fn shadow_whole(row: RowRef<'_>, deletion: Deletion) -> Shadowed {
    match (row.min_timestamp(), row.max_timestamp()) {
        (Some(oldest), Some(_)) if !deletion.shadows(oldest) => return Shadowed::Untouched,
        (Some(_), Some(newest)) if !deletion.shadows(newest) => {}
        _ => return Shadowed::Gone,
    }
    let mut out = Vec::with_capacity(row.as_bytes().len());
    let is_newer = |timestamp: WriteTime| !deletion.shadows(timestamp);
    let header = Header {
        liveness: row.liveness().filter(|marker| is_newer(marker.timestamp)),
        deletion: row.deletion().filter(|inner| is_newer(inner.timestamp)),
        clustering: row
            .written_clustering()
            .filter(|written| is_newer(written.timestamp)),
    };
    // Older than an inner deletion that stays is gone already.
    let bound = Bound::of(Some(deletion));
    let mut sink = Sink {
        writer: RowWriter::new(header),
        bound,
        has_liveness: false,
        out: &mut out,
    };
    for column in row.raw_columns() {
        sink.one(&column);
    }
    sink.writer.finish(sink.out);
    Shadowed::Partly(RowBuf::from_written(out))
}

/// The time up to which everything is gone.
#[derive(Clone, Copy)]
struct Bound(Option<WriteTime>);

impl Bound {
    fn of(deletion: Option<Deletion>) -> Self {
        Self(deletion.map(|deletion| deletion.timestamp))
    }

    fn is_newer(self, timestamp: WriteTime) -> bool {
        self.0.is_none_or(|bound| timestamp > bound)
    }

    /// The bound inside of a complex column; the deletion must have passed this one.
    fn inside(self, deletion: Option<Deletion>) -> Self {
        deletion.map_or(self, |deletion| Self(Some(deletion.timestamp)))
    }
}

/// Writes columns that pass a bound.
struct Sink<'a, 'o> {
    writer: RowWriter<'a>,
    bound: Bound,
    /// Whether it has merged or shadowed the liveness column of a view.
    has_liveness: bool,
    out: &'o mut Vec<u8>,
}

impl Sink<'_, '_> {
    #[inline]
    fn one(&mut self, column: &RawColumn<'_>) {
        if !column.is_complex() {
            self.cell(column);
        } else if self.bound.0.is_none() && self.writer.known_base() == Some(column.base) {
            self.writer.raw(column, self.out);
        } else {
            self.complex(column.number, column.complex(), None);
        }
    }

    #[inline]
    fn both(&mut self, a: &RawColumn<'_>, b: &RawColumn<'_>) {
        match (a.is_complex(), b.is_complex()) {
            (false, false) => self.cell(winner(a, b)),
            (true, true) => self.complex(a.number, a.complex(), b.complex()),
            (true, false) => self.one(a),
            (false, true) => self.one(b),
        }
    }

    #[inline]
    fn cell(&mut self, column: &RawColumn<'_>) {
        if self.bound.is_newer(column.timestamp) {
            self.writer.copy(column, self.out);
        }
    }

    /// Elements of the longer side that the other does not touch are copied as they lie, if the base time stays.
    fn complex<'r>(
        &mut self,
        number: ColumnNumber,
        a: Option<ComplexRef<'r>>,
        b: Option<ComplexRef<'r>>,
    ) {
        self.has_liveness |= number == LIVENESS;
        let deletion = a.and_then(|a| a.deletion).max(b.and_then(|b| b.deletion));
        let deletion = deletion.filter(|deletion| self.bound.is_newer(deletion.timestamp));
        let inside = self.bound.inside(deletion);
        if let Some(deletion) = deletion {
            self.writer
                .open_complex(number, Some(deletion), deletion.timestamp, self.out);
        }
        let bytes = |side: Option<ComplexRef<'_>>| side.map_or(0, |side| side.body_bytes());
        let (long, short) = if bytes(a) < bytes(b) { (b, a) } else { (a, b) };
        // All elements of a column are newer than its own deletion.
        let is_unshadowed = inside.0 <= Bound::of(long.and_then(|long| long.deletion)).0;
        let mut left = long.map_or(Elements::NONE, |long| long.elements());
        let mut right = short.map_or(Elements::NONE, |short| short.elements());
        let mut y = right.next();
        loop {
            if is_unshadowed
                && self.writer.is_open()
                && self.writer.known_base() == Some(left.base_time())
            {
                let untouched = left.pass_before(y.map(|(path, _)| path));
                self.out.extend_from_slice(untouched);
            }
            let mut behind = left.clone();
            let x = behind.next();
            let order = match (x, y) {
                (None, None) => break,
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some((one, _)), Some((other, _))) => one.cmp(other),
            };
            let next = match order {
                Ordering::Less => x,
                Ordering::Greater => y,
                Ordering::Equal => x.zip(y).map(|((path, a), (_, b))| (path, a.winner(b))),
            };
            if order.is_le() {
                left = behind;
            }
            if order.is_ge() {
                y = right.next();
            }
            let Some((path, cell)) = next else { break };
            if inside.is_newer(cell.timestamp) {
                if !self.writer.is_open() {
                    self.writer
                        .open_complex(number, None, cell.timestamp, self.out);
                }
                self.writer.element(path, &cell, self.out);
            }
        }
        self.writer.close_complex(self.out);
    }
}

/// The column whose cell wins; looks into the cells only if they have the same time.
#[inline]
fn winner<'c, 'a>(a: &'c RawColumn<'a>, b: &'c RawColumn<'a>) -> &'c RawColumn<'a> {
    match a.timestamp.cmp(&b.timestamp) {
        Ordering::Greater => a,
        Ordering::Less => b,
        Ordering::Equal => match a.cell().zip(b.cell()) {
            Some((x, y)) if x.compare(&y) == Ordering::Less => b,
            _ => a,
        },
    }
}
