//! One row from its stored form to what a reader sees of it.

use cql_schema::{ColumnNumber, Table, TombstoneGcMode};
use cql_types::{Seconds, WriteTime};

use super::ColumnSet;
use crate::large::cells;
use crate::row::{CellRef, CellValue, ColumnRef, Front, Header, RowRef, RowWriter, WantedCells};
use crate::view::liveness;

/// The columns, time and filter through which a reader looks at rows.
#[derive(Debug, Clone, Copy)]
pub(super) struct RowFilterView<'a> {
    /// The second at which expiry is judged.
    pub(super) now: Seconds,
    /// Tombstones from before this second do not count for the thresholds; see [`gc_before`].
    pub(super) gc_before: Seconds,
    /// The columns that exist; others were dropped, or are newer than the reader's schema.
    pub(super) known: &'a ColumnSet,
    /// The columns wanted.
    pub(super) wanted: &'a ColumnSet,
    /// Whether all known columns are wanted.
    pub(super) wants_all: bool,
    /// Columns of which older values are void, because they were dropped with it.
    pub(super) void: &'a [(ColumnNumber, WriteTime)],
    /// The deletion around the row: what is not younger is gone.
    pub(super) bound: Option<WriteTime>,
    /// Whether a row exists only by the [liveness] column of a view.
    pub(super) needs_liveness: bool,
}

impl RowFilterView<'_> {
    /// Whether nothing outside of a row can hide a part of it.
    #[inline]
    pub(super) const fn hides_nothing(&self) -> bool {
        self.bound.is_none() && self.void.is_empty() && !self.needs_liveness
    }

    /// The write time up to which values of a column are void.
    pub(super) fn void_until(&self, column: ColumnNumber) -> Option<WriteTime> {
        let void = self.void.iter().find(|(void, _)| *void == column);
        void.map(|(_, until)| *until)
    }

    /// Whether a reader could see a cell, if its column was wanted.
    pub(super) fn is_visible(&self, column: ColumnNumber, cell: &CellRef<'_>) -> bool {
        let gone_until = self.bound.max(self.void_until(column));
        self.known.contains(column)
            && gone_until.is_none_or(|until| cell.timestamp > until)
            && cell.is_live(self.now)
    }
}

/// The outcome of looking at a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct RowVisibility {
    /// It exists: by its marker, or by any live cell of a known column, wanted or not.
    pub(super) live: bool,
    /// Its deleted and expired cells, as Cassandra counts them for its thresholds. What a deletion around the row shadows
    /// is not counted, and neither is the deletion that comes before every whole collection that is written.
    pub(super) tombstones: u64,
    /// Those that are left out of `tombstones`, because they are old enough to be purged.
    pub(super) purgeable: u64,
    /// The latest expiry among the cells and markers that have expired, or 0.
    pub(super) last_expiry: Seconds,
}

impl RowVisibility {
    /// A row that exists, and has no tombstone.
    pub(super) const LIVE: Self = Self {
        live: true,
        tombstones: 0,
        purgeable: 0,
        last_expiry: Seconds(0),
    };

    /// Counts a cell, and returns whether it is live.
    #[inline]
    pub(super) fn count(&mut self, cell: &CellRef<'_>, view: &RowFilterView<'_>) -> bool {
        let is_live = cell.is_live(view.now);
        if is_live {
            self.live = true;
        } else {
            self.count_tombstone(Some(deleted_at(cell)), view);
            self.note_expiry(cell.expires_at, view);
        }
        is_live
    }

    /// What has no TTL has the expiry 0, and changes nothing.
    fn note_expiry(&mut self, expires_at: Seconds, view: &RowFilterView<'_>) {
        if expires_at <= view.now {
            self.last_expiry = self.last_expiry.max(expires_at);
        }
    }

    /// Notes when the marker or the [liveness] column of a row has expired.
    pub(super) fn note_liveness(&mut self, row: RowRef<'_>, view: &RowFilterView<'_>) {
        if let Some(marker) = row.liveness() {
            self.note_expiry(marker.expires_at, view);
        }
        if view.needs_liveness {
            for (_, cell) in liveness::elements(row).into_iter().flatten() {
                self.note_expiry(cell.expires_at, view);
            }
        }
    }

    fn count_tombstone(&mut self, deleted_at: Option<Seconds>, view: &RowFilterView<'_>) {
        if deleted_at.is_some_and(|second| second < view.gc_before) {
            self.purgeable += 1;
        } else {
            self.tombstones += 1;
        }
    }

    /// All cells of `row` were counted. A row that is gone without a dead cell counts as one.
    #[inline]
    pub(super) fn end(
        mut self,
        is_deleted: bool,
        row: RowRef<'_>,
        view: &RowFilterView<'_>,
    ) -> Self {
        if is_deleted && !self.live {
            if self.tombstones == 0 && self.purgeable == 0 {
                self.count_tombstone(latest_deletion(row, view.now), view);
            }
            self.note_liveness(row, view);
        }
        self
    }
}

/// The second before which the tombstones of a table are old enough to be purged. As in Cassandra, reads go by age alone, so
/// that all replicas and the coordinator count alike.
#[inline]
pub(super) const fn gc_before(table: &Table, now: Seconds) -> Seconds {
    let gc = table.options.tombstone_gc;
    let age_s = match gc.mode {
        TombstoneGcMode::Disabled => return Seconds::MIN,
        TombstoneGcMode::Immediate => 0,
        TombstoneGcMode::Repair => gc.propagation_delay_s,
        TombstoneGcMode::Timeout | TombstoneGcMode::TimeoutAndRepair => {
            table.options.gc_grace_seconds
        }
    };
    if age_s == 0 {
        Seconds::MAX
    } else {
        now.before(age_s)
    }
}

/// The second from which the grace of a dead cell counts.
fn deleted_at(cell: &CellRef<'_>) -> Seconds {
    match cell.value {
        CellValue::Tombstone { deleted_at } => deleted_at,
        CellValue::Live(_) | CellValue::Expired => cell.expires_at.before(cell.ttl),
    }
}

/// The latest such second of all that is dead in a row.
fn latest_deletion(row: RowRef<'_>, now: Seconds) -> Option<Seconds> {
    let of_cell = |cell: CellRef<'_>| (!cell.is_live(now)).then(|| deleted_at(&cell));
    let of_columns = row.cells().filter_map(|(_, column)| match column {
        ColumnRef::Simple(cell) => of_cell(cell),
        ColumnRef::Complex(complex) => {
            let elements = complex.elements().filter_map(|(_, cell)| of_cell(cell));
            elements
                .chain(complex.deletion.map(|it| it.deleted_at))
                .max()
        }
    });
    let marker = row.liveness().filter(|marker| !marker.is_live(now));
    let of_marker = marker.map(|marker| marker.expires_at.before(marker.ttl));
    of_columns
        .chain(of_marker)
        .chain(row.deletion().map(|it| it.deleted_at))
        .max()
}

/// Appends what a reader sees of `row`. If the row does not exist, what was appended is to be cut off.
///
/// Where all columns are wanted, a row without deletions and expiry is copied as it is.
#[inline]
pub(super) fn write_visible(
    row: RowRef<'_>,
    view: &RowFilterView<'_>,
    out: &mut Vec<u8>,
) -> RowVisibility {
    let is_wanted = |number| view.wanted.contains(number);
    let prefix = || WantedCells::of(row, view.now, is_wanted)?.prefix(row);
    let mut write_plain = || match prefix() {
        Some(prefix) => {
            out.extend_from_slice(prefix);
            true
        }
        None => row.write_plain(is_wanted, out),
    };
    if view.hides_nothing() && write_plain() {
        return RowVisibility::LIVE;
    }
    write_cell_by_cell(row, view, out)
}

fn write_cell_by_cell(
    row: RowRef<'_>,
    view: &RowFilterView<'_>,
    out: &mut Vec<u8>,
) -> RowVisibility {
    let Some(mut front) = row.front() else {
        return RowVisibility::default();
    };
    if view.needs_liveness {
        front.liveness = liveness::marker(row, view.now);
        if front.liveness.is_none() {
            return RowVisibility::default().end(true, row, view);
        }
    }
    if view.wants_all
        && view.bound.is_none()
        && view.void.is_empty()
        && is_plain(&front, view.wanted)
    {
        out.extend_from_slice(row.as_bytes());
        let live = front.liveness.is_some() || !front.columns.is_empty();
        return RowVisibility {
            live,
            ..RowVisibility::LIVE
        };
    }
    let is_newer = |timestamp: WriteTime| view.bound.is_none_or(|bound| timestamp > bound);
    let marker = front.liveness;
    let liveness = marker.filter(|marker| is_newer(marker.timestamp) && marker.is_live(view.now));
    let mut seen = RowVisibility {
        live: liveness.is_some(),
        ..RowVisibility::LIVE
    };
    let own = front.deletion.map(|deletion| deletion.timestamp);
    let expired = marker.filter(|_| liveness.is_none());
    let expired = expired.map(|marker| marker.timestamp);
    let mut is_deleted = [own, expired].into_iter().flatten().any(is_newer);
    let clustering = front
        .clustering
        .filter(|written| is_newer(written.timestamp));
    let mut writer = RowWriter::new(Header {
        liveness,
        deletion: None,
        clustering,
    });
    for column in front.raw_columns() {
        let number = column.number;
        if !view.known.contains(number) {
            continue;
        }
        let void_until = view.void_until(number);
        let is_newer = |timestamp: WriteTime| {
            is_newer(timestamp) && void_until.is_none_or(|until| timestamp > until)
        };
        let wanted = view.wanted.contains(number);
        if !column.is_complex() {
            if !is_newer(column.timestamp) {
                continue;
            }
            let live = column.is_non_expiring()
                || column.cell().is_some_and(|cell| seen.count(&cell, view));
            seen.live |= live;
            if live && wanted {
                writer.copy(&column, out);
            }
            continue;
        }
        let Some(complex) = column.complex() else {
            continue;
        };
        is_deleted |= complex
            .deletion
            .is_some_and(|deletion| is_newer(deletion.timestamp));
        let is_whole = view.wanted.has_whole(number);
        for (path, cell) in complex.elements() {
            if !is_newer(cell.timestamp) {
                continue;
            }
            let live = seen.count(&cell, view);
            if live && (is_whole || view.wanted.has_cell(number, Some(path))) {
                if !writer.is_open() {
                    writer.open_complex(number, None, cell.timestamp, out);
                }
                writer.element(path, &cell, out);
            }
        }
        writer.close_complex(out);
    }
    if seen.live && writer.known_base().is_none() {
        write_reason(row, view, &mut writer, out);
    }
    writer.finish(out);
    seen.end(is_deleted, row, view)
}

/// A row that exists only by columns that are not wanted has the first live cell of them, without its value.
///
/// Otherwise two replicas that each know one such cell, and each missed the deletion of the other's, would agree that the
/// row exists.
fn write_reason(
    row: RowRef<'_>,
    view: &RowFilterView<'_>,
    writer: &mut RowWriter<'_>,
    out: &mut Vec<u8>,
) {
    let mut cells = cells(row);
    let Some((number, path, cell)) = cells.find(|(number, _, cell)| view.is_visible(*number, cell))
    else {
        // Only bytes of a disk that are damaged.
        return;
    };
    let cell = without_value(cell);
    match path {
        None => writer.cell(number, &cell, out),
        Some(path) => {
            writer.open_complex(number, None, cell.timestamp, out);
            writer.element(path, &cell, out);
            writer.close_complex(out);
        }
    }
}

/// A live cell as the reason why its row exists.
pub(super) fn without_value(cell: CellRef<'_>) -> CellRef<'_> {
    CellRef {
        value: CellValue::Live(&[]),
        ..cell
    }
}

fn is_plain(front: &Front<'_>, wanted: &ColumnSet) -> bool {
    front.deletion.is_none()
        && front.liveness.is_none_or(|marker| marker.ttl == 0)
        && front
            .raw_columns()
            .all(|column| column.is_non_expiring() && wanted.contains(column.number))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::row::{ColumnRef, Liveness, RowBuilder};

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        /// Digests of replicas are compared, whichever way their releases take.
        #[test]
        fn a_plain_row_gives_the_same_bytes_either_way(
            cells in prop_oneof![
                proptest::collection::btree_map(0_u16..80, (5_i64..7, 0_usize..200, any::<bool>()), 0..8),
                proptest::collection::btree_map(0_u16..9, (5_i64..6, 0_usize..130, any::<bool>()), 0..5),
            ],
        ) {
            let mut row = RowBuilder::new();
            row.liveness(Liveness::non_expiring(WriteTime(5)));
            for (number, (time, bytes, _)) in &cells {
                row.set(ColumnNumber(*number), WriteTime(*time), &vec![7; *bytes]);
            }
            let row = row.finish();
            let wanted = cells.iter().filter(|(_, cell)| cell.2).map(|(number, _)| ColumnNumber(*number));
            let view = RowFilterView {
                now: Seconds(0),
                gc_before: Seconds::MIN,
                known: &(0..80).map(ColumnNumber).collect(),
                wanted: &wanted.collect(),
                wants_all: false,
                void: &[],
                bound: None,
                needs_liveness: false,
            };
            let (mut plain, mut by_cell) = (Vec::new(), Vec::new());
            prop_assert!(row.as_ref().write_plain(|number| view.wanted.contains(number), &mut plain));
            prop_assert!(write_cell_by_cell(row.as_ref(), &view, &mut by_cell).live);
            prop_assert_eq!(plain, by_cell);
        }

        #[test]
        fn the_wanted_cells_of_a_plain_row_are_those_that_a_reader_sees(
            cells in proptest::collection::vec((1_u16..8, 0_usize..300, any::<bool>()), 0..8),
            (has_marker, ttl, now) in (any::<bool>(), 0_u32..3, 0_i64..3),
            longer_lived in 0_usize..30,
        ) {
            let (mut row, mut wanted, mut number) = (RowBuilder::new(), ColumnSet::new(), 0_u16);
            if has_marker {
                row.liveness(Liveness::expiring(WriteTime(5), ttl, Seconds(ttl.into())));
            }
            for (at, (step, bytes, is_wanted)) in cells.iter().enumerate() {
                number += step;
                let (ttl, value) = (ttl + u32::from(at == longer_lived), vec![7; *bytes]);
                let cell = CellRef::expiring(WriteTime(5), ttl, Seconds(ttl.into()), &value);
                row.cell(ColumnNumber(number - 1), cell);
                if *is_wanted {
                    wanted.insert(ColumnNumber(number - 1));
                }
            }
            let row = row.finish();
            let view = RowFilterView {
                now: Seconds(now),
                gc_before: Seconds::MIN,
                known: &(0..80).map(ColumnNumber).collect(),
                wanted: &wanted,
                wants_all: false,
                void: &[],
                bound: None,
                needs_liveness: false,
            };
            let found = WantedCells::of(row.as_ref(), view.now, |number| wanted.contains(number));
            let is_live = ttl == 0 || i64::from(ttl) > now;
            if has_marker && longer_lived >= cells.len() {
                prop_assert_eq!(found.is_some(), is_live);
            }
            if let Some(found) = found {
                let mut by_cell = Vec::new();
                let seen = write_cell_by_cell(row.as_ref(), &view, &mut by_cell);
                prop_assert_eq!(seen, RowVisibility::LIVE);
                prop_assert_eq!(found.bytes, by_cell.len());
                prop_assert!(found.prefix(row.as_ref()).is_none_or(|prefix| prefix == by_cell));
                let mut values = found.row.values();
                for number in (0..60).chain((0..60).rev()).map(ColumnNumber) {
                    let expected = match row.as_ref().cell(number) {
                        Some(ColumnRef::Simple(cell)) => cell.live_value(view.now),
                        Some(ColumnRef::Complex(_)) | None => None,
                    };
                    prop_assert_eq!(values.find(number), expected);
                }
            }
        }
    }
}
