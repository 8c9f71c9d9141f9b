//! Merges only the wanted cells of a long row, so that reading a column or an element does not cost a whole collection.
//!
//! A row without a live marker exists by its first live cell, wanted or not, and that cell may go into the digest. So all
//! cells are merged until one is found that the reader could see, and only the wanted ones from there on. The reader gets
//! the same bytes as from the whole row, however a replica's versions divide it. As in a large row, tombstones that are
//! passed over are not counted.

use cql_schema::ColumnNumber;
use smallvec::SmallVec;

use super::ColumnSet;
use super::emit::{RowFilterView, RowVisibility, without_value, write_visible};
use crate::merge::{COSTLY_WORK, SHORT_ROW_BYTES, merge_work};
use crate::row::{
    CellRef, CellValue, Deletion, Elements, Header, RawColumn, RowBuf, RowRef, RowWriter,
    VersionRef,
};
use crate::view::liveness::LIVENESS;

/// A column, and the version of the row in which it lies.
type ColumnVersion<'a> = (RawColumn<'a>, VersionRef<'a>);

/// The elements of a column that are still to be merged, and the version of the row in which they lie.
type ElementSource<'a> = (Elements<'a>, VersionRef<'a>);

/// The merge of the versions of a row, with its marker, its deletions and the wanted cells, dead or alive.
///
/// Returns `None` if that saves little, if the row is large, or if it has a generation. Merge the versions whole then.
#[must_use]
pub fn merge_wanted(versions: &[VersionRef<'_>], wanted: &ColumnSet) -> Option<RowBuf> {
    merge_cells_of(versions, wanted, None)
}

/// As [`merge_wanted`], and with the cells that tell a reader whether the row exists.
pub(super) fn merge_for_reader(
    versions: &[VersionRef<'_>],
    view: &RowFilterView<'_>,
) -> Option<RowBuf> {
    if view.needs_liveness {
        return None;
    }
    merge_cells_of(versions, view.wanted, Some(view))
}

/// As [`write_visible`], but it passes over the unwanted elements of a long row.
#[inline]
pub(super) fn write_wanted(
    row: RowRef<'_>,
    view: &RowFilterView<'_>,
    out: &mut Vec<u8>,
) -> RowVisibility {
    if row.as_bytes().len() > SHORT_ROW_BYTES {
        return write_long(row, view, out);
    }
    write_visible(row, view, out)
}

#[inline(never)]
fn write_long(row: RowRef<'_>, view: &RowFilterView<'_>, out: &mut Vec<u8>) -> RowVisibility {
    let wanted = merge_for_reader(&[VersionRef::from(row)], view);
    write_visible(wanted.as_ref().map_or(row, RowBuf::as_ref), view, out)
}

/// Whether the columns that are not wanted whole are much work, and more than the others.
fn is_worth_narrowing(versions: &[VersionRef<'_>], wanted: &ColumnSet) -> bool {
    let (mut kept, mut saved) = (0, 0);
    for column in versions.iter().flat_map(|one| one.row().raw_columns()) {
        if column.number == LIVENESS {
            return false;
        }
        if wanted.has_whole(column.number) {
            kept += merge_work(&column);
        } else if column.is_complex() || versions.len() > 1 {
            // A reader of one version passes over a simple column for nothing.
            saved += merge_work(&column);
        }
    }
    saved >= COSTLY_WORK.max(kept) && !versions.iter().any(|one| one.row().is_head())
}

fn merge_cells_of(
    versions: &[VersionRef<'_>],
    wanted: &ColumnSet,
    reader: Option<&RowFilterView<'_>>,
) -> Option<RowBuf> {
    if !is_worth_narrowing(versions, wanted) {
        return None;
    }
    let (mut header, mut columns) = (Header::default(), Vec::<ColumnVersion<'_>>::new());
    for version in versions {
        let Some(front) = version.row().front() else {
            continue;
        };
        header.liveness = header.liveness.max(front.liveness);
        header.deletion = header.deletion.max(front.deletion);
        header.clustering = header.clustering.max(front.clustering);
        columns.extend(front.raw_columns().map(|column| (column, *version)));
    }
    let header = header.normalized();
    let sees_marker = |view: &RowFilterView<'_>| {
        header.liveness.is_some_and(|marker| {
            marker.is_live(view.now) && view.bound.is_none_or(|bound| marker.timestamp > bound)
        })
    };
    let mut merge = WantedMerge {
        wanted,
        search: reader.filter(|view| !sees_marker(view)),
        deletion: header.deletion,
        writer: RowWriter::new(header),
        out: Vec::new(),
    };
    columns.sort_by_key(|(column, _)| column.number);
    for same in columns.chunk_by(|(a, _), (b, _)| a.number == b.number) {
        merge.add_column(same);
    }
    merge.writer.finish(&mut merge.out);
    Some(RowBuf::from_written(merge.out))
}

struct WantedMerge<'a> {
    wanted: &'a ColumnSet,
    /// The reader, until something is found by which the row exists for it.
    search: Option<&'a RowFilterView<'a>>,
    /// The deletion of the row.
    deletion: Option<Deletion>,
    writer: RowWriter<'a>,
    out: Vec<u8>,
}

impl WantedMerge<'_> {
    /// Merges the versions of one column.
    fn add_column(&mut self, versions: &[ColumnVersion<'_>]) {
        let Some(number) = versions.first().map(|(column, _)| column.number) else {
            return;
        };
        let is_searched = self.search.is_some_and(|view| view.known.contains(number));
        if !is_searched && !self.wanted.contains(number) {
            return;
        }
        if versions.iter().any(|(column, _)| column.is_complex()) {
            return self.add_elements(number, versions);
        }
        let cells = versions.iter().filter_map(|(column, _)| column.cell());
        if let Some(cell) = self.winner_of(cells, (number, None), self.deletion) {
            self.writer.cell(number, &cell, &mut self.out);
        }
    }

    fn add_elements(&mut self, number: ColumnNumber, versions: &[ColumnVersion<'_>]) {
        let mut sources = SmallVec::<ElementSource<'_>, 8>::new();
        let mut own = None::<Deletion>;
        for (column, version) in versions.iter().filter(|(column, _)| column.is_complex()) {
            if let Some(complex) = column.complex() {
                own = own.max(complex.deletion);
                sources.push((complex.elements(), *version));
            }
        }
        let own = own.filter(|own| self.deletion.is_none_or(|row| !row.shadows(own.timestamp)));
        if let Some(own) = own {
            self.writer
                .open_complex(number, Some(own), own.timestamp, &mut self.out);
        }
        let (deletion, wanted) = (own.or(self.deletion), self.wanted);
        let is_whole = wanted.has_whole(number);
        while (is_whole || self.search.is_some())
            && let Some(path) = first_path(&sources)
        {
            self.add_element((number, path), &mut sources, deletion);
        }
        // What the search has passed is in no source any more.
        for (first, last) in wanted.ranges(number) {
            for (elements, version) in &mut sources {
                version.seek_near(number, elements, first);
                elements.pass_before(Some(first));
            }
            while let Some(path) = first_path(&sources)
                && last.is_none_or(|last| path <= last)
            {
                self.add_element((number, path), &mut sources, deletion);
            }
        }
        self.writer.close_complex(&mut self.out);
    }

    /// Merges the versions of the element that is first in the sources.
    fn add_element(
        &mut self,
        (number, path): (ColumnNumber, &[u8]),
        sources: &mut [ElementSource<'_>],
        deletion: Option<Deletion>,
    ) {
        let cells = sources.iter_mut().filter_map(|(one, _)| take_at(one, path));
        if let Some(cell) = self.winner_of(cells, (number, Some(path)), deletion) {
            if !self.writer.is_open() {
                self.writer
                    .open_complex(number, None, cell.timestamp, &mut self.out);
            }
            self.writer.element(path, &cell, &mut self.out);
        }
    }

    /// The version of a cell that wins, unless it is shadowed. It keeps its value only if it is wanted.
    fn winner_of<'c>(
        &mut self,
        versions: impl Iterator<Item = CellRef<'c>>,
        (number, path): (ColumnNumber, Option<&[u8]>),
        deletion: Option<Deletion>,
    ) -> Option<CellRef<'c>> {
        let cell = versions.reduce(CellRef::winner)?;
        if deletion.is_some_and(|deletion| deletion.shadows(cell.timestamp)) {
            return None;
        }
        self.search = self.search.filter(|view| !view.is_visible(number, &cell));
        match cell.value {
            CellValue::Live(_) if !self.wanted.has_cell(number, path) => Some(without_value(cell)),
            CellValue::Live(_) | CellValue::Expired | CellValue::Tombstone { .. } => Some(cell),
        }
    }
}

fn first_path<'a>(sources: &[ElementSource<'a>]) -> Option<&'a [u8]> {
    let firsts = sources.iter().filter_map(|(one, _)| one.clone().next());
    firsts.map(|(path, _)| path).min()
}

/// Takes the next element if it has this path.
fn take_at<'a>(elements: &mut Elements<'a>, path: &[u8]) -> Option<CellRef<'a>> {
    let mut behind = elements.clone();
    let (_, cell) = behind.next().filter(|(found, _)| *found == path)?;
    *elements = behind;
    Some(cell)
}

#[cfg(test)]
mod tests {
    use cql_types::{Seconds, WriteTime};
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::large::cells;
    use crate::row::{Liveness, RowBuilder, VersionBuf};

    /// Columns 1 and 3 are collections.
    const COLUMNS: u16 = 5;
    const MAP: ColumnNumber = ColumnNumber(1);

    fn view_of<'a>(known: &'a ColumnSet, wanted: &'a ColumnSet) -> RowFilterView<'a> {
        RowFilterView {
            now: Seconds(5),
            gc_before: Seconds::MIN,
            known,
            wanted,
            wants_all: wanted.has_columns_of(known),
            void: &[],
            bound: None,
            needs_liveness: false,
        }
    }

    fn long_map(elements: u16, time: i64) -> RowBuf {
        let mut row = RowBuilder::new();
        for key in 0..elements {
            row.element(
                MAP,
                &key.to_be_bytes(),
                CellRef::live(WriteTime(time), b"v"),
            );
        }
        row.finish()
    }

    fn version() -> impl Strategy<Value = RowBuf> {
        let write = (0..16_u8, 0..COLUMNS, 0..4_u16, 0..8_i64);
        vec(write, 0..8).prop_map(|writes| {
            let mut row = RowBuilder::new();
            for (kind, column, key, time) in writes {
                let (number, at) = (ColumnNumber(column), WriteTime(time));
                let deletion = Deletion {
                    timestamp: at,
                    deleted_at: Seconds(1),
                };
                let (value, expiry) = ([kind], Seconds(4 + i64::from(kind % 2) * 2));
                let cell = match kind {
                    4..=7 => CellRef::tombstone(at, Seconds(1)),
                    8..=11 => CellRef::expiring(at, 3, expiry, &value),
                    _ => CellRef::live(at, &value),
                };
                match (kind, column % 2) {
                    (0 | 1, 0) => row.liveness(Liveness::expiring(at, 3, expiry)),
                    (2, 0) => row.delete_row(deletion),
                    (3, 1) => row.collection_deletion(number, deletion),
                    (_, 0) => row.cell(number, cell),
                    _ => row.element(number, &key.to_be_bytes(), cell),
                };
            }
            row.finish()
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2_000, failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        /// Replicas compare digests, whichever versions they have a row in.
        #[test]
        fn the_wanted_cells_read_as_the_whole_row(
            mut versions in vec(version(), 0..4),
            (time, whole, dropped) in (0..8_i64, any::<u8>(), 0..3 * COLUMNS),
            keys in vec((prop_oneof![0..4_u16, 0..320_u16], proptest::option::weighted(0.9, 0..3_u16)), 0..3),
            (bound, void) in (proptest::option::of(0..8_i64), proptest::option::of(0..8_i64)),
        ) {
            versions.push(long_map(300, time));
            let known: ColumnSet = (0..COLUMNS).filter(|column| *column != dropped).map(ColumnNumber).collect();
            let mut wanted: ColumnSet = known.iter().filter(|column| *column != MAP && (whole >> column.0) & 1 == 1).collect();
            for (key, more) in keys.iter().filter(|_| known.contains(MAP)) {
                let last = more.map(|more| (key + more).to_be_bytes());
                wanted.insert_range(MAP, &key.to_be_bytes(), last.as_ref().map(<[u8; 2]>::as_slice));
            }
            let void = Vec::from_iter(void.map(|until| (MAP, WriteTime(until))));
            let view = RowFilterView { bound: bound.map(WriteTime), void: &void, ..view_of(&known, &wanted) };
            let all = RowBuf::merged_all(versions.clone());
            let versions = Vec::from_iter(versions.into_iter().map(VersionBuf::new));
            let versions = Vec::from_iter(versions.iter().map(VersionBuf::as_ref));

            let narrowed = merge_for_reader(&versions, &view).unwrap();
            prop_assert!(RowRef::parse(narrowed.as_bytes()).is_ok());
            let [found, expected] = [&narrowed, &all].map(|row| {
                let mut out = Vec::new();
                let seen = write_visible(row.as_ref(), &view, &mut out);
                if seen.live { Ok(out) } else { Err(seen) }
            });
            prop_assert_eq!(found, expected);

            let bare = merge_wanted(&versions, &wanted).unwrap();
            let expected = cells(all.as_ref()).filter(|(number, path, _)| wanted.has_cell(*number, *path));
            prop_assert_eq!(Vec::from_iter(cells(bare.as_ref())), Vec::from_iter(expected));
            prop_assert_eq!(bare.as_ref().deletion(), all.as_ref().deletion());
        }
    }

    #[test]
    fn what_is_merged_does_not_grow_with_the_collection() {
        let known: ColumnSet = (0..COLUMNS).map(ColumnNumber).collect();
        let mut wanted: ColumnSet = [ColumnNumber(2)].into_iter().collect();
        wanted.insert_element(MAP, &700_u16.to_be_bytes());
        let [first, last] = [800_u16, 802].map(u16::to_be_bytes);
        wanted.insert_range(MAP, &first, Some(last.as_slice()));
        for elements in [1_000, 30_000] {
            let [old, new] = [long_map(elements, 1), long_map(2, 2)].map(VersionBuf::new);
            let versions = [new.as_ref(), old.as_ref()];
            let row = merge_for_reader(&versions, &view_of(&known, &wanted)).unwrap();
            // The first element shows that the row exists.
            assert_eq!(cells(row.as_ref()).count(), 5);
            assert!(old.is_indexed() && !new.is_indexed());
            assert!(merge_wanted(&versions, &known).is_none());
        }
    }
}
