//! Rows in parts, compared with the same rows in one piece.

use bytes::Bytes;
use cql_mutation::{
    CellPacker, CellPosition, CellRef, ClusteringKey, LargeRow, Liveness, LongCell, LongValue,
    PartitionUpdate, PurgePolicy, RowBuf, RowBuilder, RowPart, RowParts, RowRef, head_of,
    merge_heads, merge_window, row_of_head, shadow_part,
};
use cql_schema::ColumnNumber;
use cql_types::{Seconds, WriteTime};
use proptest::prelude::*;

use crate::algebra::{purged, shadowed};
use crate::generate::{deletion, row};

fn empty() -> RowBuf {
    RowBuilder::new().finish()
}

/// All cells of some versions, window by window.
fn windows(versions: &[&RowParts]) -> Vec<Bytes> {
    let mut at = CellPosition::default();
    let mut found = Vec::new();
    loop {
        let parts: Vec<RowPart> = versions
            .iter()
            .filter_map(|parts| parts.part(&at))
            .collect();
        let (cells, end) = merge_window(&at, None, parts);
        if !cells.is_empty() {
            RowRef::parse(&cells).unwrap();
            found.push(cells);
        }
        match end {
            Some(end) => {
                assert!(at < end, "no progress");
                at = end;
            }
            None => return found,
        }
    }
}

/// The row that a head and some cells are together.
fn whole(head: RowRef<'_>, cells: &[Bytes]) -> RowBuf {
    let cells = cells.iter().map(|cells| RowRef::trusted(cells).to_buf());
    plain(&cells.fold(row_of_head(head), |row, cells| row.merged(&cells)))
}

fn large(row: &RowBuf, part_bytes: usize) -> LargeRow {
    LargeRow::new(row.as_ref(), part_bytes)
}

/// A cell of an element or of a simple column, its time to live, and the length of its value.
fn long() -> impl Strategy<Value = (bool, u32, usize)> {
    (any::<bool>(), 0..2_u32, 0..200_usize)
}

fn with(row: &RowBuf, (is_element, ttl, bytes): (bool, u32, usize)) -> RowBuf {
    let value = vec![7; bytes];
    let cell = CellRef::expiring(WriteTime(5), ttl, Seconds(9), &value);
    let mut long = RowBuilder::new();
    if is_element {
        long.element(ColumnNumber(2), b"b", cell);
    } else {
        long.cell(ColumnNumber(60), cell);
    }
    row.merged(&long.finish())
}

fn packed(row: &RowBuf, part_bytes: usize) -> Vec<(CellPosition, Bytes)> {
    let mut packer = CellPacker::new(CellPosition::default(), part_bytes);
    packer.push(row.as_ref());
    packer.finish()
}

/// Without the clustering as written, if there is nothing else: such a row is not stored.
fn plain(row: &RowBuf) -> RowBuf {
    if row.as_ref().is_empty() {
        empty()
    } else {
        row.clone()
    }
}

/// What a head says beside its cells.
fn front(head: &RowBuf) -> RowBuf {
    plain(&row_of_head(head.as_ref()))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn rows_in_parts_merge_as_rows_do(a in row(), b in row(), c in row(), part_bytes in 1..60_usize) {
        let expected = plain(&a.merged(&b).merged(&c));
        let mut one = large(&a, part_bytes);
        one.merge(b.as_ref());
        one.merge(c.as_ref());
        let again = large(&expected, part_bytes);
        prop_assert_eq!(&whole(one.head().as_ref(), &windows(&[one.parts()])), &expected);
        prop_assert_eq!(front(one.head()), front(again.head()));
        // Versions that are divided differently.
        let (mut left, right) = (large(&a, part_bytes), large(&b, 2 * part_bytes));
        left.merge(c.as_ref());
        let head = merge_heads(left.head().as_ref(), right.head().as_ref());
        prop_assert_eq!(&whole(head.as_ref(), &windows(&[left.parts(), right.parts()])), &expected);
        prop_assert_eq!(front(&head), front(&head_of(expected.as_ref())));
    }

    #[test]
    fn deletions_and_purges_of_parts_are_those_of_the_row(
        row in row(), other in row(), deletion in deletion(), part_bytes in 1..60_usize,
        gc_before in 0..8_i64, floor in 0..8_i64, now in 0..8_i64,
    ) {
        let mut parts = large(&row, part_bytes);
        parts.merge(other.as_ref());
        let merged = row.merged(&other);
        let head = shadowed(parts.head(), deletion);
        prop_assert!(head.as_ref().is_head());
        // A deletion around the row acts on its parts as one of the row.
        let mut outer = RowBuilder::new();
        let around = merge_heads(parts.head().as_ref(), outer.delete_row(deletion).take().as_ref());
        let policy = PurgePolicy { gc_before: Seconds(gc_before), floor: WriteTime(floor), now: Seconds(now) };
        let (mut left, mut purged_left) = (Vec::new(), Vec::new());
        for cells in windows(&[parts.parts()]) {
            let cells = RowRef::trusted(&cells).to_buf();
            let cells = match shadow_part(cells.as_ref(), around.as_ref()) {
                cql_mutation::Shadowed::Untouched => cells,
                cql_mutation::Shadowed::Partly(rest) => rest,
                cql_mutation::Shadowed::Gone => continue,
            };
            purged_left.push(Bytes::from(purged(&cells, &policy).into_bytes()));
            left.push(Bytes::from(cells.into_bytes()));
        }
        let expected = shadowed(&merged, deletion);
        prop_assert_eq!(whole(head.as_ref(), &left), plain(&expected));
        let head = purged(&head, &policy);
        prop_assert!(head.as_ref().is_head());
        prop_assert_eq!(whole(head.as_ref(), &purged_left), plain(&purged(&expected, &policy)));
    }

    #[test]
    fn a_long_value_leaves_its_row_and_comes_back(
        row in row(), long in long(), part_bytes in 1..60_usize, row_bytes in 0..40_usize,
    ) {
        let row = with(&row, long);
        let mut update = PartitionUpdate::of_row(ClusteringKey::new(b"k"), row.clone());
        let (mut bytes, mut left_out) = (Vec::new(), Vec::new());
        update.encode_without_long(row_bytes, &mut bytes, &mut left_out);
        let long = update.take_long(row_bytes);
        prop_assert_eq!(left_out.len(), long.len());
        for (left_out, long) in left_out.iter().zip(&long).rev() {
            prop_assert_eq!(left_out.bytes, long.value().len());
            bytes.splice(left_out.at..left_out.at, long.value());
        }
        let mut expected = Vec::new();
        PartitionUpdate::of_row(ClusteringKey::new(b"k"), row.clone()).encode(&mut expected);
        prop_assert_eq!(bytes, expected);
        let (_, rest) = update.rows.remove(0);
        let mut parts = large(&rest, part_bytes);
        for LongCell { cell, .. } in long {
            RowRef::parse(&cell).unwrap();
            parts.put(cell);
        }
        prop_assert_eq!(whole(parts.head().as_ref(), &windows(&[parts.parts()])), plain(&row));
    }

    #[test]
    fn a_value_in_pieces_comes_back(
        row in row(), long in long(), piece_bytes in 1..9_usize, lost in 0..40_u32,
    ) {
        let row = with(&row, long);
        for (_, part) in packed(&row, 1) {
            let Some(long) = LongValue::of(&part, piece_bytes) else {
                continue;
            };
            let stored = LongValue::parse(long.reference()).unwrap().unwrap();
            prop_assert_eq!(stored.position(), long.position());
            prop_assert!(stored.pieces() > 2);
            let piece = |number| Ok::<_, ()>(Some(long.piece(&part, number)));
            prop_assert_eq!(stored.part(piece).unwrap().unwrap(), part.clone());
            // Without one of them only its expiry is left.
            let piece = |number| if number == lost { Ok(None) } else { piece(number) };
            let rest = stored.part(piece).unwrap().unwrap();
            let rest = RowRef::trusted(&rest);
            if lost >= stored.pieces() {
                prop_assert_eq!(rest.as_bytes(), &part[..]);
            } else {
                prop_assert!(!rest.is_live(Seconds::MIN));
                prop_assert!(rest.is_empty() || rest.max_timestamp() == RowRef::trusted(&part).max_timestamp());
            }
        }
    }

    #[test]
    fn packed_parts_have_all_cells(row in row(), part_bytes in 1..60_usize) {
        let parts = packed(&row, part_bytes);
        prop_assert!(parts.is_sorted_by(|a, b| a.0 < b.0));
        let cells: Vec<Bytes> = parts.into_iter().map(|(_, cells)| cells).collect();
        prop_assert_eq!(whole(head_of(row.as_ref()).as_ref(), &cells), plain(&row));
    }
}

#[test]
fn an_update_leaves_the_other_parts_as_they_are() {
    let map = ColumnNumber(2);
    let element = |path: &[u8], value: &[u8]| {
        let mut row = RowBuilder::new();
        row.element(map, path, CellRef::live(WriteTime(1), value));
        row.finish()
    };
    let mut row = large(&element(b"a", &[1; 3000]), 1000);
    for path in [b"c", b"b", b"e", b"d"] {
        let new = Bytes::from(element(path, &[1; 3000]).into_bytes());
        let place = new.as_ptr();
        row.put(new);
        let parts = windows(&[row.parts()]);
        assert!(
            parts.iter().any(|part| part.as_ptr() == place),
            "it was copied"
        );
    }
    let before = windows(&[row.parts()]);
    assert_eq!(before.len(), 5);
    row.merge(element(b"c1", b"small").as_ref());
    let after = windows(&[row.parts()]);
    let kept = |part: &&Bytes| after.iter().any(|new| new.as_ptr() == part.as_ptr());
    assert_eq!(before.iter().filter(kept).count(), 5);
    assert_eq!(after.len(), 6);
}

/// A row with a marker, a long value and a short one: in memory, the value stays where it is.
#[test]
fn a_long_value_is_never_copied() {
    let mut row = RowBuilder::new();
    row.liveness(Liveness::non_expiring(WriteTime(5)));
    row.set(ColumnNumber(1), WriteTime(5), b"before");
    row.set(ColumnNumber(2), WriteTime(5), &[7; 300_000]);
    row.set(ColumnNumber(3), WriteTime(5), b"behind");
    let row = row.finish();
    let mut update = PartitionUpdate::of_row(ClusteringKey::new(b"k"), row.clone());
    let long = update.take_long(100_000).remove(0);
    let value = long.value().as_ptr();
    let mut parts = large(&update.rows[0].1, 64 << 10);
    parts.put(long.cell);
    let is_there = |windows: Vec<Bytes>| {
        let mut ends = windows.iter().map(|part| part.as_ptr_range().end);
        ends.any(|end| end == value.wrapping_add(300_000))
    };
    assert!(is_there(windows(&[parts.parts()])));
    // Neither does it move when others are read, merged or packed beside it.
    let mut other = RowBuilder::new();
    for column in 0..6 {
        other.set(ColumnNumber(column), WriteTime(4), b"older");
    }
    let other = large(&other.finish(), 64 << 10);
    let merged = windows(&[other.parts(), parts.parts()]);
    let mut packer = CellPacker::new(CellPosition::default(), 64 << 10);
    merged.iter().for_each(|window| packer.push_part(window));
    assert!(is_there(merged));
    let packed: Vec<Bytes> = packer.finish().into_iter().map(|(_, part)| part).collect();
    assert_eq!(packed.len(), 3);
    assert!(is_there(packed));
    parts.merge(
        RowBuilder::new()
            .set(ColumnNumber(0), WriteTime(9), b"new")
            .take()
            .as_ref(),
    );
    assert!(is_there(windows(&[parts.parts()])));
}

/// The paths differ only behind the bytes by which a part is searched first.
#[test]
fn log_and_memtable_share_a_long_path() {
    let mut parts = large(&RowBuilder::new().finish(), 64 << 10);
    let mut all = RowBuilder::new();
    for at in [2, 0, 3, 1, 2_u8] {
        let path = [vec![7; 5_000], vec![at; 300_000]].concat();
        let cell = CellRef::live(WriteTime(5), b"v");
        all.element(ColumnNumber(1), &path, cell);
        let row = RowBuilder::new()
            .element(ColumnNumber(1), &path, cell)
            .take();
        let mut update = PartitionUpdate::of_row(ClusteringKey::new(b"k"), row);
        let (mut expected, mut bytes, mut left_out) = (Vec::new(), Vec::new(), Vec::new());
        update.encode(&mut expected);
        update.encode_without_long(100_000, &mut bytes, &mut left_out);
        let long = update.take_long(100_000).remove(0);
        assert!(long.cell.as_ptr_range().contains(&long.value().as_ptr()));
        bytes.splice(left_out[0].at..left_out[0].at, long.value());
        assert!(bytes == expected);
        parts.put(long.cell);
    }
    assert!(whole(parts.head().as_ref(), &windows(&[parts.parts()])) == plain(&all.finish()));
}
