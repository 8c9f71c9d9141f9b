//! View updates commute: whatever the order of writes and updates, each view replica reads as the view of the base.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cql_mutation::{
    CellRef, ClusteringKey, Column, ColumnSet, Deletion, Filter, IndexEntry, Liveness, Mutation,
    PartitionRows, PartitionUpdate, PartitionUpdateBuilder, Partitions, PurgePolicy, Purged,
    RangeTombstone, RangeTombstones, ReadCommand, ReplicaRows, Row, RowBuf, RowBuilder,
    RowSelection, Slices, Value, ViewUpdater, ViewUpdates, index_partition, merge_wanted, purge,
    reconcile, retraction_of,
};
use cql_schema::{
    ColumnNumber, Index, IndexParts, IndexTarget, Table, TableOptions, ViewKind, ViewParts,
    index_table,
};
use cql_types::{
    ComponentOrder, PartitionKey, Seconds, TableId, Token, Uuid, WriteTime, decode_clustering,
};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::table::{clustering, clustering_value, partition, table};

const A: u16 = 0;
const B: u16 = 1;
const M: u16 = 2;
const REPLICAS: usize = 3;

fn id(number: u128) -> TableId {
    TableId(Uuid::from_u128(number))
}

fn view(base: &Table, number: u128, key: &[&str], regulars: &[&str]) -> Table {
    let selection = RowSelection {
        slices: Slices::all(),
        filter: Filter::default(),
    };
    let parts = ViewParts {
        id: id(number),
        name: "v".into(),
        version: Uuid::nil(),
        options: TableOptions::default(),
        partition_key: vec![key[0].into()],
        clustering: Vec::from_iter(
            key[1..]
                .iter()
                .map(|name| ((*name).into(), ComponentOrder::Asc)),
        ),
        regulars: Vec::from_iter(regulars.iter().map(|name| (*name).into())),
        synchronous_updates: true,
        includes_all_columns: false,
        where_clause: String::new(),
        selection: selection.encode(),
    };
    parts.into_table(base).unwrap()
}

fn index(base: &Table, number: u128, target: &str) -> Table {
    let parts = IndexParts {
        name: "i".into(),
        number: 0,
        is_local: false,
        options: [("target".into(), target.into())].into(),
        table: Some(id(number)),
    };
    let index = Index::from_parts(parts, base.columns(), &mut Vec::new()).unwrap();
    index_table(base, &index).unwrap()
}

fn updaters() -> Vec<ViewUpdater> {
    let base = Arc::new(table());
    let views = [
        view(&base, 1, &["a", "pk", "ck"], &["b", "m"]),
        view(&base, 2, &["ck", "pk"], &["b"]),
        index(&base, 3, "a"),
        index(&base, 4, "keys(m)"),
        index(&base, 5, "values(m)"),
        index(&base, 6, "entries(m)"),
    ];
    Vec::from_iter(views.map(|view| ViewUpdater::new(Arc::clone(&base), Arc::new(view)).unwrap()))
}

/// A write of one of three times and values. `kind` picks the statement, and `ttl` one of three lifetimes or none.
#[derive(Debug, Clone, Copy)]
struct Write {
    kind: u8,
    row: i32,
    time: i64,
    value: u8,
    ttl: usize,
}

impl Write {
    fn update(self, round: i64) -> PartitionUpdate {
        let (at, now) = (WriteTime(10 * round + self.time), Seconds(100 * round));
        let ttl = [0, 0, 10, 20, 1_000][self.ttl];
        let value = vec![self.value; usize::from(self.value % 3)];
        // With this a row is so long that only its changes are sent.
        let long = vec![self.value; 600];
        let cell = |value| CellRef::expiring(at, ttl, now.after(ttl), value);
        let deletion = Deletion {
            timestamp: at,
            deleted_at: now,
        };
        let (mut update, mut row) = (PartitionUpdateBuilder::new(), RowBuilder::new());
        let [a, b, m] = [A, B, M].map(ColumnNumber);
        let path = [b'x' + self.value % 2];
        match self.kind {
            0..=3 => row.cell(a, cell(&value)),
            4 => row
                .liveness(Liveness::expiring(at, ttl, now.after(ttl)))
                .cell(a, cell(&value))
                .cell(b, cell(&value)),
            5 => row.cell(b, cell(&value)),
            6 => row.cell(b, cell(&long)),
            7 => row.tombstone(a, at, now),
            8 | 9 => row.tombstone(b, at, now),
            10 => row.element(m, b"x", cell(&value)),
            11 => row.element(m, b"y", cell(&value)),
            12 => row.element(m, &path, CellRef::tombstone(at, now)),
            13 => row
                .collection_deletion(
                    m,
                    Deletion {
                        timestamp: at.previous(),
                        ..deletion
                    },
                )
                .element(m, &path, cell(&value)),
            14 => row.delete_row(deletion),
            15 => {
                update.delete_range(RangeTombstone {
                    start: clustering(self.row),
                    end: clustering(9),
                    deletion,
                });
                &mut row
            }
            _ => {
                update.delete_partition(deletion);
                &mut row
            }
        };
        update.row(clustering(self.row), row.finish());
        update.finish()
    }
}

fn write() -> impl Strategy<Value = Write> {
    (
        0..17_u8,
        prop_oneof![4 => Just(0), 1 => Just(1)],
        1..4_i64,
        0..3_u8,
        0..5_usize,
    )
        .prop_map(|(kind, row, time, value, ttl)| Write {
            kind,
            row,
            time,
            value,
            ttl,
        })
}

type Store = BTreeMap<(Token, PartitionKey), PartitionUpdate>;

fn apply(store: &mut Store, mutation: &Mutation) {
    let stored = store
        .entry((mutation.token, mutation.key.clone()))
        .or_default();
    *stored = std::mem::take(stored).merge(mutation.update.clone());
}

fn purge_all(store: &mut Store, now: Seconds) {
    let policy = PurgePolicy {
        gc_before: now,
        floor: WriteTime::MAX,
        now,
    };
    for update in store.values_mut() {
        (update.deletion, update.tombstones) = (None, RangeTombstones::new());
        update
            .rows
            .retain_mut(|(_, row)| match purge(row.as_ref(), &policy) {
                Purged::Unchanged => true,
                Purged::Changed(less) => {
                    *row = less;
                    true
                }
                Purged::Nothing => false,
            });
    }
}

fn replica_rows(store: &Store) -> ReplicaRows {
    let partitions = store.iter().map(|((token, key), update)| PartitionRows {
        token: *token,
        key: key.clone(),
        update: update.clone(),
        narrowed: BTreeMap::new(),
        complete_to: None,
    });
    ReplicaRows {
        partitions: partitions.collect(),
        complete_to: None,
    }
}

fn whole(table: &Table, now: Seconds) -> ReadCommand {
    let (start, end) = (std::ops::Bound::Unbounded, std::ops::Bound::Unbounded);
    ReadCommand::all_of(table, Partitions::Range { start, end }, now)
}

/// The view's partition key, the base row, and the selected cells.
type Seen = BTreeSet<(Vec<u8>, i32, String)>;

fn read(table: &Table, store: &Store, now: Seconds) -> Vec<(Vec<u8>, ClusteringKey, Row)> {
    let result = reconcile(&whole(table, now), table, &[replica_rows(store)]).result;
    let rows = result.iter().map(|row| {
        (
            row.partition.key.to_vec(),
            row.clustering.unwrap().into(),
            row.row.unwrap().into(),
        )
    });
    rows.collect()
}

fn selected(view: &Table, row: &Row) -> String {
    format!(
        "{:?}",
        Vec::from_iter(
            view.regulars()
                .iter()
                .map(|column| row.columns.get(&column.number.0))
        )
    )
}

fn read_view(view: &Table, store: &Store, now: Seconds) -> Seen {
    let rows = read(view, store, now).into_iter().map(|(key, place, row)| {
        let int = |bytes: &[u8]| i32::from_be_bytes(bytes.try_into().unwrap());
        let base_row = match view.clustering().len() {
            1 => int(&key),
            2 => int(&decode_clustering(view.clustering_types(), &place).unwrap()[1]),
            _ => clustering_value(&IndexEntry::decode(view, &place).unwrap().clustering),
        };
        (key, base_row, selected(view, &row))
    });
    rows.collect()
}

/// The view by its definition, from what a client reads of the base.
fn expected(updater: &ViewUpdater, base: &Store, now: Seconds) -> Seen {
    let (view, mut seen) = (updater.view(), Seen::new());
    let bytes = |value: &Value| match value {
        Value::Live(bytes) => bytes.clone(),
        other => panic!("a reader sees {other:?}"),
    };
    for (_, place, row) in read(updater.base(), base, now) {
        let (number, definition) = (clustering_value(&place), view.view.as_ref().unwrap());
        let column = definition
            .key_cell()
            .map(|number| (number, row.columns.get(&number.0)));
        let term = |column, target, values: &[&[u8]]| {
            let ty = &updater.base().column_by_number(column).unwrap().ty;
            index_partition(ty, target, values)
                .unwrap()
                .as_bytes()
                .to_vec()
        };
        let keys = match (&definition.kind, column) {
            (_, None) => vec![number.to_be_bytes().to_vec()],
            (_, Some((_, None))) => vec![],
            (ViewKind::Materialized(_), Some((_, Some(Column::Simple(cell))))) => {
                vec![bytes(&cell.value)]
            }
            (ViewKind::Index { target, .. }, Some((column, Some(Column::Simple(cell))))) => {
                vec![term(column, *target, &[&bytes(&cell.value)])]
            }
            (
                ViewKind::Index { target, .. },
                Some((column, Some(Column::Complex { elements, .. }))),
            ) => Vec::from_iter(elements.iter().map(|(path, cell)| match target {
                IndexTarget::Keys => term(column, *target, &[path]),
                IndexTarget::Entries => term(column, *target, &[path, &bytes(&cell.value)]),
                IndexTarget::Values | IndexTarget::Whole => {
                    term(column, *target, &[&bytes(&cell.value)])
                }
            })),
            (ViewKind::Materialized(_), Some(_)) => panic!("a collection in the key of a view"),
            (ViewKind::Unique { .. }, _) => panic!("replicas derive no unique index"),
        };
        seen.extend(
            keys.into_iter()
                .map(|key| (key, number, selected(view, &row))),
        );
    }
    seen
}

/// Makes the choices of a run.
struct Dice(u64);

impl Dice {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (self.0 >> 33) as usize % bound
    }

    /// In any order, and some twice.
    fn deal<T: Clone>(&mut self, items: &[T]) -> Vec<T> {
        let mut dealt = Vec::new();
        for item in items {
            for _ in 0..=usize::from(self.below(5) == 0) {
                dealt.insert(self.below(dealt.len() + 1), item.clone());
            }
        }
        dealt
    }
}

/// The replicas of the base and of one view.
#[derive(Default)]
struct Replicas {
    bases: [Store; REPLICAS],
    views: [Store; REPLICAS],
}

impl Replicas {
    /// Assertions go to the partner alone, or now and then to all.
    fn write(&mut self, updater: &ViewUpdater, writes: &[Mutation], now: Seconds, dice: &mut Dice) {
        let mut inboxes: [Vec<Mutation>; REPLICAS] = Default::default();
        for (partner, base) in self.bases.iter_mut().enumerate() {
            for write in dice.deal(writes) {
                let (stored, mut derived) = (
                    base.values().next().cloned().unwrap_or_default(),
                    ViewUpdates::default(),
                );
                if updater.is_affected_by(&write.update) {
                    updater.derive(&write, &stored, now, &mut derived);
                }
                assert!(derived.skipped.is_empty());
                apply(base, &write);
                for update in derived.updates {
                    let is_for_all = update.is_retraction || dice.below(4) == 0;
                    let targets = (0..REPLICAS).filter(|target| is_for_all || *target == partner);
                    targets.for_each(|target| inboxes[target].push(update.mutation.clone()));
                }
            }
        }
        for (view, inbox) in self.views.iter_mut().zip(inboxes) {
            // Memtables merge some of them before they meet the stored rows.
            let mut memtables: [Store; 2] = Default::default();
            for mutation in dice.deal(&inbox) {
                apply(&mut memtables[dice.below(2)], &mutation);
            }
            for ((_, key), update) in memtables.into_iter().flatten() {
                apply(view, &Mutation::new(updater.view(), key, update));
            }
        }
    }
}

proptest! {
    #[test]
    fn each_view_replica_equals_the_view_of_the_base(rounds in vec(vec(write(), 1..6), 1..5), seed: u64) {
        let mut dice = Dice(seed);
        for updater in updaters() {
            let mut replicas = Replicas::default();
            for (writes, round) in rounds.iter().zip(0..) {
                let now = Seconds(100 * round);
                let writes = writes.iter().map(|write| Mutation::new(updater.base(), partition(1), write.update(round)));
                replicas.write(&updater, &Vec::from_iter(writes), now, &mut dice);
                for now in [now, now.after(10), now.after(20)] {
                    let expected = expected(&updater, &replicas.bases[0], now);
                    for view in &replicas.views {
                        prop_assert_eq!(&read_view(updater.view(), view, now), &expected, "{:?}", updater.view().view);
                    }
                }
                for store in replicas.bases.iter_mut().chain(&mut replicas.views) {
                    if dice.below(3) > 0 {
                        purge_all(store, now.after(50));
                    }
                }
            }
        }
    }

    /// Each view replica has what its base replica had at some moment, or was built from it.
    #[test]
    fn read_repair_and_retraction_work_on_what_was_seen(writes in vec(write(), 1..8), seed: u64) {
        let (mut dice, now) = (Dice(seed), Seconds(0));
        for updater in updaters() {
            let view = updater.view();
            let (mut base, mut stale, mut built) = (Store::new(), Store::new(), Store::new());
            let missed_from = dice.below(writes.len());
            for (at, write) in writes.iter().enumerate() {
                let (write, mut derived) = (Mutation::new(updater.base(), partition(1), write.update(0)), ViewUpdates::default());
                updater.derive(&write, &base.values().next().cloned().unwrap_or_default(), now, &mut derived);
                apply(&mut base, &write);
                for update in &derived.updates {
                    if at < missed_from {
                        apply(&mut stale, &update.mutation);
                    }
                    if update.is_retraction {
                        apply(&mut built, &update.mutation);
                    }
                }
            }
            let mut derived = ViewUpdates::default();
            let rows = Mutation::new(updater.base(), partition(1), base.values().next().unwrap().clone());
            updater.assert_rows(&rows, now, &mut derived);
            derived.updates.iter().for_each(|update| apply(&mut built, &update.mutation));
            let expected = expected(&updater, &base, now);
            prop_assert_eq!(&read_view(view, &built, now), &expected);

            let responses = [replica_rows(&stale), replica_rows(&built)];
            let merged = reconcile(&whole(view, now), view, &responses).merged;
            for repair in dice.deal(&merged.missing_in(&responses[0], view, 64)) {
                apply(&mut stale, &repair);
            }
            prop_assert_eq!(&read_view(view, &stale, now), &expected);

            for ((_, key), update) in stale.clone() {
                for (place, row) in update.rows {
                    let retraction = PartitionUpdate::of_row(place, retraction_of(row.as_ref(), now));
                    apply(&mut stale, &Mutation::new(view, key.clone(), retraction));
                }
            }
            prop_assert_eq!(read_view(view, &stale, now), Seen::new());
        }
    }
}

#[test]
fn a_cell_that_was_deleted_under_another_key_does_not_return_with_its_own() {
    let write = |kind, time, value| Write {
        kind,
        row: 0,
        time,
        value,
        ttl: 0,
    };
    let (updater, mut replicas) = (&updaters()[0], Replicas::default());
    // One by one: an insert, another key, the deletion of `b`, and the first key again.
    for (write, round) in [
        write(4, 1, 1),
        write(0, 1, 2),
        write(8, 1, 0),
        write(0, 1, 1),
    ]
    .iter()
    .zip(0..)
    {
        let (now, write) = (
            Seconds(100 * round),
            Mutation::new(updater.base(), partition(1), write.update(round)),
        );
        replicas.write(updater, &[write], now, &mut Dice(1));
        replicas
            .bases
            .iter_mut()
            .for_each(|base| purge_all(base, now.after(50)));
    }
    let rows = read(updater.view(), &replicas.views[0], Seconds(400));
    assert!(
        matches!(&rows[..], [(_, _, row)] if row.columns.is_empty()),
        "{rows:?}"
    );
}

#[test]
fn a_write_retracts_elements_that_it_does_not_name_only_by_a_deletion() {
    let updater = &updaters()[5];
    let write = |kind, time, value| Write {
        kind,
        row: 0,
        time,
        value,
        ttl: 0,
    };
    let (x, y) = (write(10, 1, 1), write(11, 1, 1));
    let mut store = Store::new();
    for one in [x, y] {
        apply(
            &mut store,
            &Mutation::new(updater.base(), partition(1), one.update(0)),
        );
    }
    let stored = store.values().next().unwrap();
    // Each new value, and the deleted element, is that of `x`.
    for (what, kind, retracted, asserted) in [
        ("a new value", 10, 1, 1),
        ("a deleted element", 12, 1, 0),
        ("a new collection", 13, 2, 1),
        ("a deleted row", 14, 2, 0),
        ("a deleted range", 15, 2, 0),
        ("a deleted partition", 16, 2, 0),
    ] {
        let update = write(kind, 3, 2).update(0);
        let mut derived = ViewUpdates::default();
        updater.derive(
            &Mutation::new(updater.base(), partition(1), update),
            stored,
            Seconds(0),
            &mut derived,
        );
        let retractions = derived.updates.iter().filter(|one| one.is_retraction);
        assert_eq!(
            (retractions.count(), derived.updates.len()),
            (retracted, retracted + asserted),
            "{what}"
        );
    }
}

#[test]
fn a_write_of_dropped_columns_derives_nothing() {
    let mut row = RowBuilder::new();
    row.set(ColumnNumber(40), WriteTime(1), b"x");
    for row in [row.finish(), RowBuilder::new().finish()] {
        for updater in updaters() {
            let write = Mutation::new(
                updater.base(),
                partition(1),
                PartitionUpdate::of_row(clustering(1), row.clone()),
            );
            let mut derived = ViewUpdates::default();
            updater.assert_rows(&write, Seconds(0), &mut derived);
            assert!(derived.updates.is_empty() && derived.skipped.is_empty());
        }
    }
}

/// A replica that has missed the other write derives nothing or less, so no partner may rely on it.
#[test]
fn a_row_that_is_joined_from_two_writes_goes_to_all_replicas() {
    let updater = &updaters()[0];
    let write = |kind, time| {
        Write {
            kind,
            row: 1,
            time,
            value: 1,
            ttl: 0,
        }
        .update(0)
    };
    let goes_to_all = |stored: PartitionUpdate, update| {
        let mut derived = ViewUpdates::default();
        updater.derive(
            &Mutation::new(updater.base(), partition(1), update),
            &stored,
            Seconds(0),
            &mut derived,
        );
        Vec::from_iter(derived.updates.iter().map(|one| one.is_retraction))
    };
    let (key_cell, other_cell, both) = (0, 5, 4);
    assert_eq!(
        goes_to_all(write(key_cell, 1), write(other_cell, 2)),
        [true]
    );
    assert_eq!(
        goes_to_all(write(other_cell, 1), write(key_cell, 2)),
        [true]
    );
    assert_eq!(
        goes_to_all(PartitionUpdate::default(), write(both, 1)),
        [false]
    );
    assert_eq!(goes_to_all(write(both, 1), write(both, 2)), [false]);
}

#[test]
fn a_budget_bounds_the_updates_and_keeps_a_row_deletable() {
    const BUDGET: usize = 2_000;
    let updater = &updaters()[4];
    let mut row = RowBuilder::new();
    for number in 0..1_000_u16 {
        row.element(
            ColumnNumber(M),
            &number.to_be_bytes(),
            CellRef::expiring(WriteTime(1), 0, Seconds(0).after(0), &number.to_be_bytes()),
        );
    }
    let many = PartitionUpdate::of_row(clustering(1), row.finish());
    let bytes = |stored: &PartitionUpdate, update| {
        let mut derived = ViewUpdates {
            budget: Some(cql_mutation::ViewBudget::new(BUDGET)),
            ..ViewUpdates::default()
        };
        updater.derive(
            &Mutation::new(updater.base(), partition(1), update),
            stored,
            Seconds(0),
            &mut derived,
        );
        derived
            .updates
            .iter()
            .map(|one| one.mutation.encoded_len())
            .sum::<usize>()
    };
    let inserted = bytes(&PartitionUpdate::default(), many.clone());
    assert!((BUDGET + 1..BUDGET + 200).contains(&inserted), "{inserted}");
    let deleted = bytes(
        &many,
        Write {
            kind: 14,
            row: 1,
            time: 2,
            value: 0,
            ttl: 0,
        }
        .update(0),
    );
    assert!((1..=BUDGET / 4).contains(&deleted), "{deleted}");
}

proptest! {
    #[test]
    fn the_needed_cells_of_a_row_give_the_same_index_updates(before in vec(write(), 0..4), last in write()) {
        let mut long = RowBuilder::new();
        for key in 0..128_u8 {
            long.element(ColumnNumber(M), &[key], CellRef::live(WriteTime(1), b"abcdef"));
        }
        let long = PartitionUpdate::of_row(clustering(0), long.finish());
        let stored = before.iter().fold(long, |all, write| all.merge(write.update(0)));
        for updater in updaters().iter().filter(|updater| updater.view().is_index()) {
            let write = Mutation::new(updater.base(), partition(1), last.update(0));
            let (mut cells, mut narrowed) = (ColumnSet::new(), stored.clone());
            updater.add_needed_cells(&write.update, &mut cells);
            for (_, row) in &mut narrowed.rows {
                if let Some(less) = merge_wanted(&[RowBuf::as_ref(row).into()], &cells) {
                    *row = less;
                }
            }
            if (10..=12).contains(&last.kind) {
                prop_assert!(narrowed.rows.iter().all(|(_, row)| row.as_bytes().len() < 1_100));
            }
            let [found, expected] = [&narrowed, &stored].map(|stored| {
                let mut out = ViewUpdates::default();
                updater.derive(&write, stored, Seconds(0), &mut out);
                out.updates
            });
            prop_assert_eq!(found, expected);
        }
    }

    #[test]
    fn the_needed_cells_of_a_row_give_the_same_view(before in vec(write(), 0..4), last in write()) {
        let mut long = RowBuilder::new();
        long.cell(ColumnNumber(A), CellRef::live(WriteTime(1), b"a"));
        for key in 0..128_u8 {
            long.element(ColumnNumber(M), &[key], CellRef::live(WriteTime(1), b"abcdef"));
        }
        let long = PartitionUpdate::of_row(clustering(0), long.finish());
        let stored = before.iter().fold(long, |all, write| all.merge(write.update(0)));
        for updater in updaters().iter().filter(|updater| !updater.view().is_index()) {
            let write = Mutation::new(updater.base(), partition(1), last.update(0));
            let (mut cells, mut narrowed) = (ColumnSet::new(), stored.clone());
            updater.add_needed_cells(&write.update, &mut cells);
            for (_, row) in &mut narrowed.rows {
                if let Some(less) = merge_wanted(&[RowBuf::as_ref(row).into()], &cells) {
                    *row = less;
                }
            }
            if matches!(last.kind, 5 | 6 | 8..=12) {
                prop_assert!(narrowed.rows.iter().all(|(_, row)| row.as_bytes().len() < 1_100));
            }
            let built = Mutation::new(updater.base(), partition(1), stored.clone());
            let [found, expected] = [&narrowed, &stored].map(|old| {
                let (mut out, mut view) = (ViewUpdates::default(), Store::new());
                updater.assert_rows(&built, Seconds(0), &mut out);
                updater.derive(&write, old, Seconds(0), &mut out);
                for update in &out.updates {
                    apply(&mut view, &update.mutation);
                }
                [0, 15, 500].map(|now| read_view(updater.view(), &view, Seconds(now)))
            });
            prop_assert_eq!(found, expected);
        }
    }
}
