//! Answers of the reconciler, compared with the naive model, and the rules of limits and pages.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use cql_mutation::{
    CellRef, CellValue, ColumnRef, ColumnSet, Comparison, CrossPartitionMerge, CrossPartitionOrder,
    Deletion, Filter, FilterColumn, FirstRanges, LargeRow, Liveness, Nearest, Operator, Order,
    PageLimit, PartitionAction, PartitionHead, PartitionUpdate, Partitions, Position, Predicate,
    Progress, RangeChunks, RangeTombstones, ReadCommand, ReadResult, Reconciler, Rounds,
    RowBuilder, RowCopies, RowPart, RowRef, RowSource, Slice, Slices, SortedRows, SourceEnd,
    Statics,
};
use cql_schema::{ColumnNumber, Table};
use cql_types::{PartitionKey, Seconds, Token, WriteTime};
use cql_vector::Similarity;
use proptest::prelude::*;

use crate::generate::{update, writes};
use crate::model::{Cells, Visible, Write, visible};
use crate::table::{clustering, clustering_value, partition, table, token};

/// Partitions by key, each as the updates of several sources.
pub(crate) type Data = BTreeMap<i32, Vec<PartitionUpdate>>;

/// How sources give their rows.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Copying {
    Whole,
    /// Each source is cut after so many rows.
    Cut(usize),
    /// About half of the rows, static ones too, come as large ones, in parts of so many bytes.
    RowParts(usize),
    /// The range tombstones are known to the sources only.
    Ranges,
}

/// Reads one page.
pub(crate) fn read(
    command: &ReadCommand,
    table: &Table,
    data: &Data,
    copying: Copying,
) -> ReadResult {
    let resumed = command.resume.as_ref().map(|position| position.key.clone());
    let mut keys: Vec<_> = data.iter().map(|(pk, of)| (partition(*pk), of)).collect();
    if let Some(resumed) = resumed {
        let at = keys.iter().position(|(key, _)| *key == resumed).unwrap();
        keys.drain(..at);
    }
    let keys = keys.into_iter();
    read_partitions(
        Reconciler::new(command, table),
        command,
        table,
        keys,
        copying,
    )
    .finish()
}

/// Reads partitions, given as their updates, until the page is full.
pub(crate) fn read_partitions<'c, 'd>(
    mut reconciler: Reconciler<'c>,
    command: &ReadCommand,
    table: &Table,
    partitions: impl Iterator<Item = (PartitionKey, &'d Vec<PartitionUpdate>)>,
    copying: Copying,
) -> Reconciler<'c> {
    for (key, updates) in partitions {
        let mut head = PartitionHead::default();
        // One large static row is stored elsewhere.
        let mut stored: Option<LargeRow> = None;
        for update in updates {
            let static_row = update.static_row.as_ref().map(|row| row.as_ref());
            match (copying, static_row) {
                (Copying::RowParts(bytes), Some(row)) if row.as_bytes().len() % 2 == 0 => {
                    let row = LargeRow::new(row, bytes);
                    head.add(update.deletion, Some(row.head().as_ref()));
                    match &stored {
                        None => stored = Some(row),
                        Some(_) => head.static_parts.push(Arc::clone(row.parts())),
                    }
                }
                _ => head.add(update.deletion, static_row),
            }
            if matches!(copying, Copying::Ranges) {
                head.stored_ranges = RangeChunks::Present;
            } else {
                head.tombstones.add(update.tombstones.clone());
            }
        }
        let part = |place: &[u8]| -> Result<_, Infallible> {
            Ok(stored.as_ref().and_then(|row| row.parts().part(place)))
        };
        while reconciler.read_static(&key, &head, part, 1) == Ok(Progress::Budget) {}
        let token = table.token(&key);
        if reconciler.begin_partition(Cow::Owned(key), token, head) == PartitionAction::Stop {
            break;
        }
        let slices = reconciler.slices().to_vec();
        let sources = updates.iter().map(|update| Source {
            rows: source(update, &slices, command.order, copying),
            ranges: match copying {
                Copying::Ranges => Some(update.tombstones.clone()),
                _ => None,
            },
        });
        let mut sources: Vec<Source> = sources.collect();
        let progress = loop {
            let Ok(progress) = reconciler.run(&mut sources, 2);
            if progress != Progress::Budget {
                break progress;
            }
        };
        if progress == Progress::Stop {
            break;
        }
    }
    reconciler
}

/// Rows, and perhaps range tombstones that nobody else knows.
struct Source {
    rows: SortedRows,
    ranges: Option<RangeTombstones>,
}

impl RowSource for Source {
    type Error = Infallible;

    fn current(&self) -> Option<(&[u8], RowRef<'_>)> {
        self.rows.current()
    }

    fn advance(&mut self) -> Result<(), Infallible> {
        self.rows.advance()
    }

    fn part(&mut self, place: &[u8]) -> Result<Option<RowPart>, Infallible> {
        self.rows.part(place)
    }

    fn end(&self) -> SourceEnd<'_> {
        self.rows.end()
    }

    fn range_deletion(&mut self, key: &[u8]) -> Result<Option<Deletion>, Infallible> {
        Ok(self.ranges.as_ref().and_then(|ranges| ranges.covering(key)))
    }

    fn ranges(
        &mut self,
        slice: &Slice,
        order: Order,
        bytes: usize,
    ) -> Result<Option<FirstRanges>, Infallible> {
        let ranges = self.ranges.as_ref();
        Ok(ranges.map(|ranges| FirstRanges::of(ranges, slice, order, bytes)))
    }
}

/// The rows of an update that a source copies: from the first slice to the last.
fn source(
    update: &PartitionUpdate,
    slices: &[Slice],
    order: Order,
    copying: Copying,
) -> SortedRows {
    let start = slices.first().map_or(&[][..], |slice| &slice.start);
    let end = slices.last().map_or(&[][..], |slice| &slice.end);
    let inside = |key: &[u8]| start <= key && key < end;
    let mut rows: Vec<_> = update.rows.iter().filter(|(key, _)| inside(key)).collect();
    if order == Order::Reverse {
        rows.reverse();
    }
    let is_cut = matches!(copying, Copying::Cut(count) if rows.len() > count);
    if let Copying::Cut(count) = copying {
        rows.truncate(count);
    }
    let mut copies = RowCopies::default();
    for (key, row) in rows {
        match copying {
            Copying::RowParts(bytes) if row.as_bytes().len() % 2 == 0 => {
                let large = LargeRow::new(row.as_ref(), bytes);
                copies.push_large(key.as_bytes(), large.head().as_ref(), large.parts());
            }
            _ => copies.push(key.as_bytes(), row.as_ref()),
        }
    }
    if is_cut {
        SortedRows::cut(copies)
    } else {
        SortedRows::complete(copies)
    }
}

/// Reads all pages. Checks that each makes progress.
fn read_all(command: &ReadCommand, table: &Table, data: &Data, copying: Copying) -> ReadResult {
    let mut whole = read(command, table, data, copying);
    let mut pages = 1;
    while let Some(position) = whole.more.take() {
        let position = Box::new(Position::decode(&position.encode()).unwrap());
        let resumed = ReadCommand {
            resume: Some(position),
            ..command.clone()
        };
        let next = read(&resumed, table, data, copying);
        whole = ReadResult::whole(vec![whole, next]);
        pages += 1;
        assert!(pages < 200, "paging does not end");
    }
    whole
}

fn cells(row: RowRef<'_>) -> Cells {
    let mut cells = Cells::new();
    let mut add = |column: ColumnNumber, path: &[u8], cell: CellRef<'_>| {
        let CellValue::Live(value) = cell.value else {
            panic!("a dead cell in an answer")
        };
        cells.insert(
            (column.0, path.to_vec()),
            (cell.timestamp.0, value.to_vec()),
        );
    };
    for (number, column) in row.cells() {
        match column {
            ColumnRef::Simple(cell) => add(number, &[], cell),
            ColumnRef::Complex(complex) => {
                assert_eq!(complex.deletion, None);
                complex
                    .elements()
                    .for_each(|(path, cell)| add(number, path, cell));
            }
        }
    }
    cells
}

/// An answer about one partition in the model's words.
fn answered(result: &ReadResult) -> Visible {
    let mut visible = Visible::default();
    for found in result {
        visible.static_cells = found.partition.static_row.map(cells).unwrap_or_default();
        let Some((key, row)) = found.clustering.zip(found.row) else {
            continue;
        };
        RowRef::parse(row.as_bytes()).unwrap();
        let row = (row.liveness().is_some(), cells(row));
        visible.rows.insert(clustering_value(key), row);
    }
    visible
}

/// What the model expects, as far as an answer can show it: a partition without anything has no row.
fn all_columns(now: i64) -> ReadCommand {
    ReadCommand::all_of(&table(), Partitions::Keys(vec![partition(1)]), Seconds(now))
}

fn sources(writes: &[Write], cuts: &[usize]) -> Vec<PartitionUpdate> {
    let mut parts: Vec<Vec<Write>> = vec![Vec::new(); 3];
    for (write, part) in writes.iter().zip(cuts.iter().cycle()) {
        parts[part % 3].push(write.clone());
    }
    parts.iter().map(|part| update(part)).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn answers_are_those_of_the_model(
        writes in writes(24), parts in prop::collection::vec(0..3_usize, 1..8), now in 0..8_i64,
        reverse in any::<bool>(), columns in any::<u64>(), part_bytes in 1..60_usize,
    ) {
        let table = table();
        let expected = visible(&writes, now);
        let mut command = all_columns(now);
        if reverse {
            command.order = Order::Reverse;
        }
        let data = Data::from([(1, sources(&writes, &parts))]);
        let result = read(&command, &table, &data, Copying::Whole);
        prop_assert_eq!(answered(&result), expected.clone());
        let one = Data::from([(1, vec![update(&writes)])]);
        let merged = read(&command, &table, &one, Copying::Whole);
        prop_assert_eq!(merged.digest(), result.digest());
        // Large rows look as others do, also with some columns only.
        for columns in [u64::MAX, columns] {
            command.columns = (0..6).filter(|column| columns & 1 << column != 0).map(ColumnNumber).collect();
            let whole = read(&command, &table, &data, Copying::Whole);
            let parts = read(&command, &table, &data, Copying::RowParts(part_bytes));
            prop_assert_eq!(parts.iter().collect::<Vec<_>>(), whole.iter().collect::<Vec<_>>());
            prop_assert_eq!(parts.digest(), whole.digest());
        }
        // In the order asked for.
        let order: Vec<_> = result.iter().filter_map(|row| row.clustering.map(clustering_value)).collect();
        let mut sorted: Vec<_> = expected.rows.keys().copied().collect();
        if reverse {
            sorted.reverse();
        }
        prop_assert_eq!(order, sorted);
        let mut encoded = Vec::new();
        result.encode(&mut encoded);
        prop_assert_eq!(ReadResult::decode(&Bytes::from(encoded)), Ok(result));
    }

    /// Replicas cut their memtables at different rows.
    #[test]
    fn a_page_is_the_same_in_any_number_of_rounds(
        written in writes(24), cut in 1..3_usize, reverse in any::<bool>(),
        rows in 1..6_u64, bytes in 1..400_u64, visits in 1..7_u64,
    ) {
        let (table, data) = (table(), Data::from([(1, vec![update(&written)])]));
        let mut command = all_columns(4);
        command.order = if reverse { Order::Reverse } else { Order::Forward };
        command.page = PageLimit { rows, bytes, visits, ..PageLimit::NONE };
        let at_once = read(&command, &table, &data, Copying::Whole);
        let mut rounds = Rounds::new(command.page);
        while let Some((position, limit)) =
            rounds.push(read(&command, &table, &data, Copying::Cut(cut)), Some)
        {
            (command.resume, command.page) = (Some(position), limit);
        }
        let in_rounds = rounds.finish();
        prop_assert!(in_rounds.has_same_rows(&at_once), "{:?} != {:?}", in_rounds, at_once);
        prop_assert_eq!(in_rounds.stats.visits(), at_once.stats.visits());
    }

    #[test]
    fn pages_of_any_size_add_up(
        first in writes(16), second in writes(16), parts in prop::collection::vec(0..3_usize, 1..8),
        rows in 1..4_u64, bytes in 1..300_u64, tombstones in 1..6_u64, visits in 1..9_u64, cut in 1..3_usize,
        limit in prop::option::of(1..6_u64), per_partition in prop::option::of(1..3_u64),
        reverse in any::<bool>(), distinct in any::<bool>(), slices in 0..3_u8,
    ) {
        let table = table();
        let data = Data::from([(1, sources(&first, &parts)), (2, sources(&second, &parts))]);
        let mut command = all_columns(4);
        command.partitions = Partitions::Keys(vec![partition(1), partition(2)]);
        command.row_limit = limit;
        command.per_partition_limit = per_partition;
        command.distinct = distinct;
        if reverse {
            command.order = Order::Reverse;
        }
        command.slices = match slices {
            0 => Slices::all(),
            1 => Slices::new([Slice::row(&clustering(0)), Slice::row(&clustering(2))]),
            _ => Slices::new([Slice { start: clustering(1), end: clustering(3) }]),
        };
        let whole = read(&command, &table, &data, Copying::Whole);
        prop_assert_eq!(&whole.more, &None);
        command.page = PageLimit { rows, bytes, tombstones, visits, ..PageLimit::NONE };
        for copying in [Copying::Whole, Copying::Cut(cut), Copying::RowParts(cut * 15), Copying::Ranges] {
            let pages = read_all(&command, &table, &data, copying);
            let rows = |result: &ReadResult| -> Vec<_> {
                result.iter().map(|row| {
                    (row.partition.key.to_vec(), row.clustering.map(<[u8]>::to_vec), row.row.map(cells))
                }).collect()
            };
            prop_assert_eq!(rows(&pages), rows(&whole));
            prop_assert_eq!(pages.row_count(), whole.row_count());
        }
    }

    #[test]
    fn commands_come_back_from_their_bytes(
        reverse in any::<bool>(), distinct in any::<bool>(), limit in prop::option::of(any::<u64>()),
        per_partition in prop::option::of(any::<u64>()), now in any::<i64>(), tokens in any::<bool>(),
        position in prop::option::of((any::<i32>(), prop::option::of(any::<i32>()), any::<bool>())),
    ) {
        let mut command = all_columns(now);
        command.order = if reverse { Order::Reverse } else { Order::Forward };
        command.distinct = distinct;
        command.row_limit = limit;
        command.per_partition_limit = per_partition;
        command.slices = Slices::new([Slice::row(&clustering(1)), Slice::row(&clustering(5))]);
        if tokens {
            command.partitions = Partitions::Range {
                start: std::ops::Bound::Excluded(token(7)),
                end: std::ops::Bound::Unbounded,
            };
        }
        command.resume = position.map(|(pk, ck, partition_has_rows)| Box::new(Position {
            token: token(pk),
            key: partition(pk),
            clustering: ck.map(clustering),
            partition_has_rows,
            remaining_rows: limit,
            remaining_in_partition: per_partition,
        }));
        let operand = || Bytes::from_static(b"x");
        command.filter = [
            Predicate::Compare(Operator::GtEq, operand()),
            Predicate::In(vec![operand(), Bytes::new()].into()),
            Predicate::Contains(operand()),
            Predicate::ContainsKey(operand()),
            Predicate::Entry { key: operand(), value: operand() },
            Predicate::IsNull,
            Predicate::IsNotNull,
        ]
        .map(|predicate| Comparison { column: FilterColumn::Clustering(3), predicate })
        .to_vec().into();
        command.filter = Filter::new(command.filter.comparisons().to_vec(), Vec::from_iter(reverse.then_some(7)));
        command.nearest = command.row_limit.map(|limit| Nearest {
            column: FilterColumn::Clustering(3),
            similarity: Similarity::ALL[usize::from(limit.to_le_bytes()[0]) % 3].1,
            vector: operand(),
            ranges: vec![(Token::MIN, Token(-1)), (Token(0), Token(0))],
        }.into());
        let mut bytes = Vec::new();
        command.encode(&mut bytes);
        prop_assert_eq!(ReadCommand::decode(&bytes), Ok(command));
        for cut in 0..bytes.len() {
            prop_assert!(ReadCommand::decode(&bytes[..cut]).is_err());
        }
    }
}

fn inserted(ck: i32, a: &[u8]) -> PartitionUpdate {
    let mut row = RowBuilder::new();
    row.liveness(Liveness::non_expiring(WriteTime(1)))
        .set(ColumnNumber(0), WriteTime(1), a);
    PartitionUpdate::of_row(clustering(ck), row.finish())
}

fn count(command: &ReadCommand, data: &Data) -> u64 {
    read(command, &table(), data, Copying::Whole).row_count()
}

/// Partition 1 has rows 1, 2, 3 with a = 0x01, 0x02, 0x03 and sa = 0x09, partition 2 has only sa.
fn some_data() -> Data {
    let mut statics = RowBuilder::new();
    statics.set(ColumnNumber(4), WriteTime(1), &[9]);
    let static_row = statics.finish();
    let only_static = PartitionUpdate {
        static_row: Some(static_row.clone()),
        ..PartitionUpdate::default()
    };
    let rows = [1, 2, 3].map(|n| inserted(n, &[n as u8]));
    let [a, b, c] = rows;
    let first = a.merge(b).merge(c).merge(only_static.clone());
    Data::from([(1, vec![first]), (2, vec![only_static])])
}

#[test]
fn a_partition_of_static_columns_is_a_row_only_if_it_stands_alone() {
    let mut command = all_columns(0);
    assert_eq!(count(&command, &some_data()), 4);
    command.statics = Statics::Fetch;
    assert_eq!(count(&command, &some_data()), 3);
    command.statics = Statics::StandAlone;
    command.row_limit = Some(3);
    assert_eq!(count(&command, &some_data()), 3);
    command.row_limit = None;
    command.distinct = true;
    assert_eq!(count(&command, &some_data()), 2);
}

#[test]
fn rows_exist_by_columns_that_are_not_wanted_but_not_by_dropped_ones() {
    let mut command = all_columns(0);
    command.statics = Statics::Skip;
    command.columns = [ColumnNumber(1)].into_iter().collect();
    let mut updated = RowBuilder::new();
    updated.set(ColumnNumber(0), WriteTime(1), b"v");
    let mut dropped = RowBuilder::new();
    dropped.set(ColumnNumber(77), WriteTime(1), b"v");
    let data = Data::from([(
        1,
        vec![
            PartitionUpdate::of_row(clustering(1), updated.finish()),
            PartitionUpdate::of_row(clustering(2), dropped.finish()),
        ],
    )]);
    let result = read(&command, &table(), &data, Copying::Whole);
    let rows: Vec<_> = result
        .iter()
        .map(|row| (row.clustering, row.row.unwrap()))
        .collect();
    assert_eq!(rows.len(), 1);
    assert_eq!(rows[0].0, Some(clustering(1).as_bytes()));
    assert_eq!(format!("{:?}", rows[0].1), "0=0x@1");
}

#[test]
fn limits_count_rows_that_pass_the_filter() {
    let mut command = all_columns(0);
    command.statics = Statics::Fetch;
    command.filter = Filter::from(vec![
        Comparison {
            column: FilterColumn::Cell(ColumnNumber(0)),
            predicate: Predicate::Compare(Operator::Gt, Bytes::from_static(&[1])),
        },
        Comparison {
            column: FilterColumn::Clustering(0),
            predicate: Predicate::In(
                vec![
                    Bytes::from_static(&[0, 0, 0, 3]),
                    Bytes::from_static(&[0, 0, 0, 1]),
                ]
                .into(),
            ),
        },
        Comparison {
            column: FilterColumn::PartitionKey(0),
            predicate: Predicate::Compare(Operator::Eq, Bytes::from_static(&[0, 0, 0, 1])),
        },
        Comparison {
            column: FilterColumn::Cell(ColumnNumber(4)),
            predicate: Predicate::IsNotNull,
        },
    ]);
    command.row_limit = Some(1);
    let result = read(&command, &table(), &some_data(), Copying::Whole);
    let found: Vec<_> = result
        .iter()
        .filter_map(|row| row.clustering.map(clustering_value))
        .collect();
    assert_eq!(found, [3]);
    assert_eq!(result.stats.rows_scanned, 3);
}

#[test]
fn filters_look_into_collections() {
    let mut row = RowBuilder::new();
    row.element(ColumnNumber(2), b"k", CellRef::live(WriteTime(1), b"v"))
        .element(
            ColumnNumber(3),
            &7_i32.to_be_bytes(),
            CellRef::live(WriteTime(1), b""),
        );
    let data = Data::from([(
        1,
        vec![PartitionUpdate::of_row(clustering(1), row.finish())],
    )]);
    let bytes = |bytes: &'static [u8]| Bytes::from_static(bytes);
    let passes = |column: u16, predicate: Predicate| {
        let mut command = all_columns(0);
        let column = FilterColumn::Cell(ColumnNumber(column));
        command.filter = vec![Comparison { column, predicate }].into();
        count(&command, &data) == 1
    };
    assert!(passes(2, Predicate::Contains(bytes(b"v"))));
    assert!(!passes(2, Predicate::Contains(bytes(b"k"))));
    assert!(passes(2, Predicate::ContainsKey(bytes(b"k"))));
    assert!(passes(
        2,
        Predicate::Entry {
            key: bytes(b"k"),
            value: bytes(b"v")
        }
    ));
    assert!(!passes(
        2,
        Predicate::Entry {
            key: bytes(b"k"),
            value: bytes(b"w")
        }
    ));
    assert!(passes(3, Predicate::Contains(bytes(&[0, 0, 0, 7]))));
    assert!(!passes(3, Predicate::Contains(bytes(&[0, 0, 0, 8]))));
    assert!(!passes(1, Predicate::IsNotNull));
}

#[test]
fn a_row_can_be_offered_without_a_source() {
    let (table, command) = (table(), all_columns(0));
    let data = some_data();
    let expected = read(&command, &table, &data, Copying::Whole);
    let mut reconciler = Reconciler::new(&command, &table);
    for (pk, updates) in &data {
        let mut head = PartitionHead::default();
        head.add(None, updates[0].static_row.as_ref().map(|row| row.as_ref()));
        let key = partition(*pk);
        let token = table.token(&key);
        reconciler.begin_partition(Cow::Owned(key), token, head);
        for (key, row) in &updates[0].rows {
            assert_eq!(reconciler.offer(key, row.as_ref()), Progress::Budget);
        }
        assert_eq!(reconciler.close_partition(), Progress::Partition);
    }
    let result = reconciler.finish();
    assert_eq!(result, expected);
    let first = result.iter().next().unwrap().partition;
    assert_eq!(result.partition_key(&first), Some(partition(1)));
}

#[test]
fn only_wanted_columns_are_copied() {
    let mut row = RowBuilder::new();
    row.liveness(Liveness::non_expiring(WriteTime(1)))
        .set(ColumnNumber(0), WriteTime(1), b"a")
        .set(ColumnNumber(1), WriteTime(1), b"b");
    let data = Data::from([(
        1,
        vec![PartitionUpdate::of_row(clustering(1), row.finish())],
    )]);
    let mut command = all_columns(0);
    command.columns = ColumnSet::from_iter([ColumnNumber(1)]);
    let result = read(&command, &table(), &data, Copying::Whole);
    let row = result.iter().next().unwrap().row.unwrap();
    assert!(row.cell(ColumnNumber(0)).is_none());
    assert!(row.cell(ColumnNumber(1)).is_some());
    assert_eq!(format!("{row:?}"), "marker@1 1=0x62@1");
}

#[test]
fn the_clustering_as_written_is_shown_until_it_is_deleted() {
    let mut row = RowBuilder::new();
    row.liveness(Liveness::expiring(WriteTime(5), 1, Seconds(10)))
        .written_clustering(WriteTime(5), b"1.00");
    let mut newer = RowBuilder::new();
    newer
        .set(ColumnNumber(0), WriteTime(7), b"v")
        .written_clustering(WriteTime(7), b"1.0");
    let mut data = Data::from([(
        1,
        vec![PartitionUpdate::of_row(clustering(1), row.finish())],
    )]);
    let shown = |data: &Data| {
        let result = read(&all_columns(0), &table(), data, Copying::Whole);
        let row = result.iter().next().and_then(|found| found.row);
        row.and_then(|row| row.written_clustering())
            .map(|written| written.bytes.to_vec())
    };
    assert_eq!(shown(&data), Some(b"1.00".to_vec()));
    data.get_mut(&1)
        .unwrap()
        .push(PartitionUpdate::of_row(clustering(1), newer.finish()));
    assert_eq!(shown(&data), Some(b"1.0".to_vec()));
}

/// ORDER BY over several partitions comes to the same in one piece and in parts.
#[test]
fn parts_in_one_order_merge_into_one() {
    let table = table();
    let rows = |pk: i32| (0..8).map(move |ck| vec![inserted(ck * 3 % 8, &[pk as u8])]);
    let data: Data = (1..6)
        .map(|pk| (pk, rows(pk).flatten().take(pk as usize + 2).collect()))
        .collect();
    let mut command = all_columns(0);
    command.partitions = Partitions::Keys((1..6).map(partition).collect());
    let whole = read(&command, &table, &data, Copying::Whole);
    command.page.rows = 3;
    let mut parts = vec![read(&command, &table, &data, Copying::Whole)];
    while let Some(more) = parts.last_mut().unwrap().more.take() {
        command.resume = Some(more);
        parts.push(read(&command, &table, &data, Copying::Whole));
    }
    assert!(parts.len() > 5);
    let shown = |answer: &ReadResult| -> Vec<_> {
        let rows = answer.iter();
        rows.map(|row| {
            let key = row.partition.key.to_vec();
            (
                key,
                row.clustering.map(clustering_value),
                row.row.map(cells),
            )
        })
        .collect()
    };
    for (order, limit) in [
        (Order::Forward, None),
        (Order::Reverse, None),
        (Order::Forward, Some(7)),
        (Order::Reverse, Some(0)),
    ] {
        let across = CrossPartitionOrder {
            columns: 1,
            order,
            limit,
        };
        let expected = whole.sort_across_partitions(&table, across);
        let sorted: Vec<_> = parts
            .iter()
            .map(|part| part.sort_across_partitions(&table, across))
            .collect();
        for bytes in [1, 100, usize::MAX] {
            let mut merging = CrossPartitionMerge::new(&sorted, &table, across);
            let merged: Vec<_> = std::iter::from_fn(|| merging.next_part(bytes)).collect();
            assert_eq!(merged.len() > 1, bytes < 200 && expected.row_count() > 0);
            let merged = ReadResult::whole(merged);
            assert_eq!(merged.row_count(), expected.row_count());
            assert_eq!(shown(&merged), shown(&expected));
        }
    }
}
