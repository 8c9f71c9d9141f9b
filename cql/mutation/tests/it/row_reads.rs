//! The read of one row has the result of its command, and its digest tells replicas apart exactly
//! when a reader could.

use cql_mutation::{
    ColumnSet, DirectRead, PartitionUpdate, Position, ReadResult, RowRead, RowRef, Slices, Statics,
    merge,
};
use cql_schema::ColumnNumber;
use cql_types::Seconds;
use proptest::prelude::*;
use rstest::rstest;

use crate::generate::{update, writes};
use crate::model::{Kind, ModelCell, Write};
use crate::reading::{Copying, Data};
use crate::table::{clustering, partition, table, token};

fn row_read(row: i32, columns: &[u16], statics: Statics, now: i64) -> RowRead {
    RowRead {
        table: table().id,
        key: partition(1),
        clustering: clustering(row),
        columns: ColumnSet::from_iter(columns.iter().copied().map(ColumnNumber)),
        statics,
        now: Seconds(now),
        tombstones: 1_000,
        bypass_cache: false,
    }
}

fn any_read() -> impl Strategy<Value = RowRead> {
    let columns = prop::sample::subsequence(vec![0_u16, 1, 2, 3, 4, 5], 0..=6);
    let statics = prop::sample::select(vec![Statics::Skip, Statics::Fetch, Statics::StandAlone]);
    (0..4_i32, columns, statics, 0..8_i64)
        .prop_map(|(row, columns, statics, now)| row_read(row, &columns, statics, now))
}

fn reconciled(read: &RowRead, sources: Vec<PartitionUpdate>) -> ReadResult {
    let (command, data) = (read.clone().into_command(), Data::from([(1, sources)]));
    crate::reading::read(&command, &table(), &data, Copying::Whole)
}

fn result_of(read: &RowRead, writes: &[Write]) -> ReadResult {
    reconciled(read, vec![update(writes)])
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    /// One replica may read its row inline, and another one on the general path.
    #[test]
    fn a_direct_read_has_the_result_of_the_reconciler(
        sources in prop::collection::vec(writes(16), 1..5), read in any_read(),
    ) {
        let sources = Vec::from_iter(sources.iter().map(|writes| update(writes)));
        let read = RowRead { statics: Statics::Skip, ..read };
        let (command, table) = (read.clone().into_command(), table());
        let mut direct = DirectRead::new(&command, &table, None).unwrap();
        let mut merged = None::<Vec<u8>>;
        for source in &sources {
            direct.add_deletion(source.deletion);
            direct.add_ranges(source.tombstones.clone());
            if let Some((_, row)) = source.rows.iter().find(|(key, _)| *key == read.clustering) {
                let mut both = Vec::new();
                match &merged {
                    None => both.extend_from_slice(row.as_bytes()),
                    Some(earlier) => merge(RowRef::trusted(earlier), row.as_ref(), &mut both),
                }
                merged = Some(both);
            }
        }
        if let Some(row) = &merged {
            let _ = direct.offer(&read.clustering, RowRef::trusted(row));
        }
        prop_assert_eq!(direct.finish(), reconciled(&read, sources));
    }

    #[test]
    fn equal_digests_prove_that_no_replica_has_missed_anything_visible(
        shared in writes(12), only_here in writes(4), only_there in writes(4), read in any_read(),
    ) {
        let [here, there] = [&only_here, &only_there]
            .map(|own| result_of(&read, &[&shared[..], &own[..]].concat()));
        let is_match = here.row_digest() == there.row_digest();
        prop_assert_eq!(is_match, here.has_same_rows(&there));
        if is_match {
            let merged = result_of(&read, &[shared, only_here, only_there].concat());
            prop_assert!(merged.has_same_rows(&here));
        }
    }

    #[test]
    fn a_damaged_read_is_rejected_or_valid(
        read in any_read(), at in any::<prop::sample::Index>(), byte in any::<u8>(),
    ) {
        let mut bytes = Vec::new();
        read.encode(&mut bytes);
        prop_assert_eq!(RowRead::decode(&bytes), Ok(read));
        *at.get_mut(&mut bytes) = byte;
        if let Ok(other) = RowRead::decode(&bytes) {
            prop_assert_eq!(RowRead::of(&other.clone().into_command()), Some(other));
        }
    }
}

fn cell(row: Option<i32>, column: u16, at: i64, kind: Kind) -> Write {
    let (path, cell) = (Vec::new(), ModelCell { at, kind });
    Write::Cell {
        row,
        column,
        path,
        cell,
    }
}

fn live(column: u16, at: i64, value: u8) -> Write {
    cell(Some(1), column, at, Kind::Live(vec![value]))
}

fn expiring(column: u16, at: i64, expires: i64) -> Write {
    let (ttl, value) = (1, vec![1]);
    cell(
        Some(1),
        column,
        at,
        Kind::Expiring {
            ttl,
            expires,
            value,
        },
    )
}

/// Both replicas have column 0 from time 5. Columns 0 and 1 are read at second 4.
#[rstest]
#[case::a_tombstone(vec![cell(Some(1), 1, 6, Kind::Deleted { second: 0 })], true)]
#[case::an_expired_cell(vec![expiring(1, 6, 3)], true)]
#[case::an_overwritten_cell(vec![live(0, 4, 9)], true)]
#[case::a_shadowed_cell(vec![live(1, 2, 9), Write::DeleteRow { row: 1, at: 3, second: 0 }], true)]
#[case::an_old_range(vec![Write::DeleteRange { start: 0, end: 3, at: 3, second: 0 }], true)]
#[case::an_old_partition(vec![Write::DeletePartition { at: 3, second: 0 }], true)]
#[case::a_static_cell_that_is_not_read(vec![cell(None, 4, 6, Kind::Live(vec![9]))], true)]
#[case::a_dropped_column(vec![live(9, 6, 9)], true)]
#[case::another_row(vec![cell(Some(2), 0, 6, Kind::Live(vec![9]))], true)]
#[case::a_newer_value(vec![live(0, 6, 9)], false)]
#[case::a_newer_write_time(vec![live(0, 6, 1)], false)]
#[case::a_cell_that_has_yet_to_expire(vec![expiring(1, 6, 7)], false)]
#[case::a_newer_range(vec![Write::DeleteRange { start: 0, end: 3, at: 6, second: 0 }], false)]
#[case::a_newer_partition(vec![Write::DeletePartition { at: 6, second: 0 }], false)]
fn digests_differ_only_in_what_a_reader_sees(#[case] missed: Vec<Write>, #[case] is_match: bool) {
    let read = row_read(1, &[0, 1], Statics::Skip, 4);
    let behind = result_of(&read, &[live(0, 5, 1)]);
    let ahead = result_of(&read, &[vec![live(0, 5, 1)], missed].concat());
    assert_eq!(behind.row_digest() == ahead.row_digest(), is_match);
}

#[test]
fn a_deleted_row_is_as_an_absent_one_but_a_result_that_is_cut_short_is_not() {
    /// The published XXH3-128 of no bytes. All releases must agree on the function.
    const ABSENT: u128 = 0x99aa_06d3_0147_98d8_6001_c324_468d_497f;
    let read = row_read(1, &[0], Statics::StandAlone, 0);
    let deleted = [live(0, 5, 1), Write::DeletePartition { at: 6, second: 0 }];
    assert_eq!(result_of(&read, &[]).row_digest(), ABSENT);
    assert_eq!(result_of(&read, &deleted).row_digest(), ABSENT);
    let mut cut_short = ReadResult::default();
    assert_eq!(cut_short.row_digest(), ABSENT);
    cut_short.more = Some(Box::new(Position {
        token: token(1),
        key: partition(1),
        clustering: None,
        partition_has_rows: false,
        remaining_rows: None,
        remaining_in_partition: None,
    }));
    assert_ne!(cut_short.row_digest(), ABSENT);
}

#[test]
fn only_the_command_of_one_row_is_a_row_read() {
    let command = row_read(1, &[0], Statics::Skip, 0).into_command();
    let [mut slice, mut distinct] = [command.clone(), command];
    slice.slices = Slices::all();
    distinct.distinct = true;
    assert!(!RowRead::can_replace(&slice) && !RowRead::can_replace(&distinct));
}
