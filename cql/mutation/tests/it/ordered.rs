//! Writes that are merged by their order and get one time, against the model that applies them one by one.

use std::collections::BTreeMap;

use cql_mutation::{ColumnRef, Mutation, PartitionUpdate, RowRef, merge_in_order};
use cql_types::{Seconds, WriteTime};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::generate::{update, write, writes};
use crate::model::{Cells, Visible, Write, visible};
use crate::table::{clustering_value, partition, table};

/// The time of the last stored write. The commit follows as closely as it can.
const STORED: i64 = 7;

fn at(mut write: Write, time: impl FnOnce(i64) -> i64) -> Write {
    let old = match &mut write {
        Write::Cell { cell, .. } => &mut cell.at,
        Write::Marker { at, .. }
        | Write::DeleteCollection { at, .. }
        | Write::DeleteRow { at, .. }
        | Write::DeleteRange { at, .. }
        | Write::DeletePartition { at, .. } => at,
    };
    *old = time(*old);
    write
}

/// A write as a statement binds it. The assignment of a collection deletes that one microsecond earlier.
fn bound() -> impl Strategy<Value = Write> {
    (write(), any::<bool>()).prop_map(|(write, assigns)| {
        let is_earlier = assigns && matches!(write, Write::DeleteCollection { .. });
        at(write, |_| -i64::from(is_earlier))
    })
}

fn live_cells(row: RowRef<'_>, now: Seconds) -> Cells {
    let mut cells = Cells::new();
    for (number, column) in row.cells() {
        let elements = match column {
            ColumnRef::Simple(cell) => vec![(&[][..], cell)],
            ColumnRef::Complex(complex) => complex.elements().collect(),
        };
        for (path, cell) in elements {
            if let Some(value) = cell.live_value(now) {
                cells.insert((number.0, path.to_vec()), (0, value.to_vec()));
            }
        }
    }
    cells
}

/// What a reader sees of a normal update, without write times.
fn seen(update: &PartitionUpdate, now: Seconds) -> Visible {
    let rows = update.rows.iter().map(|(key, row)| {
        let marker = row.as_ref().liveness();
        let is_live = marker.is_some_and(|marker| marker.is_live(now));
        let cells = live_cells(row.as_ref(), now);
        (clustering_value(key), (is_live, cells))
    });
    let statics = update.static_row.as_ref();
    Visible {
        static_cells: statics.map_or_else(Cells::new, |row| live_cells(row.as_ref(), now)),
        rows: rows
            .filter(|(_, (marker, cells))| *marker || !cells.is_empty())
            .collect(),
    }
}

fn without_times(mut visible: Visible) -> Visible {
    let rows = visible.rows.values_mut().map(|(_, cells)| cells);
    for cells in rows.chain([&mut visible.static_cells]) {
        cells.values_mut().for_each(|(time, _)| *time = 0);
    }
    visible
}

fn merged(batch: &[(i32, i64, Write)]) -> Vec<Mutation> {
    let table = table();
    let writes = batch.iter().map(|(key, time, write)| {
        let update = update(std::slice::from_ref(write));
        let mutation = Mutation::new(&table, partition(*key), update);
        (WriteTime(*time), mutation)
    });
    merge_in_order(writes.collect())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn the_merge_does_what_the_writes_do_one_by_one(
        stored in writes(16),
        batch in prop::collection::vec((0..2_i32, 0..6_i64, bound()), 0..24),
        first in prop::sample::select(vec![-1_000, 0, 1_700_000_000_000_000_i64]),
        now in 0..8_i64,
    ) {
        let stored = Vec::from_iter(stored.into_iter().map(|one| at(one, |time| time.clamp(0, STORED))));
        let sent = Vec::from_iter(batch.iter().map(|(key, time, one)| (*key, first + time, one.clone())));
        let mut updates = BTreeMap::new();
        for Mutation { key, update, .. } in merged(&sent) {
            prop_assert!(update.min_timestamp() >= Some(WriteTime(-1)));
            prop_assert!(update.max_timestamp() <= Some(WriteTime(0)));
            prop_assert!(updates.insert(key, update).is_none());
        }
        for key in 0..2 {
            let own = batch.iter().filter(|(one, ..)| *one == key);
            let later = own.map(|(_, time, one)| at(one.clone(), |offset| STORED + 1 + time + offset));
            let expected = visible(&Vec::from_iter(stored.iter().cloned().chain(later)), now);
            let written = updates.remove(&partition(key)).unwrap_or_default();
            let actual = update(&stored).merge(written.delayed(STORED + 1));
            prop_assert_eq!(seen(&actual, Seconds(now)), without_times(expected));
        }
    }
}

#[test]
fn a_deletion_gets_an_earlier_time_only_beside_writes_of_another_time() {
    let (row, at, second) = (1, 0, 0);
    let deletion = Write::DeleteRow { row, at, second };
    let marker = Write::Marker {
        row: 2,
        at,
        ttl: 0,
        expires: 0,
    };
    for (time, expected) in [(5, 0), (6, -1)] {
        let merged = merged(&[(0, 5, deletion.clone()), (0, time, marker.clone())]);
        assert_eq!(merged[0].update.min_timestamp(), Some(WriteTime(expected)));
    }
}
