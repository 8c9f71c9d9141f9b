//! Comparisons that narrow large rows answer as those that do not, and repair nothing wrongly.

use cql_mutation::{CellRef, ColumnRef, ColumnSet, Narrowing, RowRef, reconcile_narrowed};

use super::*;

/// What a comparison took.
#[derive(Debug, Default)]
struct Cost {
    repairs: usize,
    rounds: usize,
    /// Of the longest answer.
    bytes: u64,
}

/// Reads all pages as the coordinator does.
fn read_narrowed(
    replicas: &mut [Replica],
    command: &ReadCommand,
    bytes: u64,
    repairs: bool,
) -> (Vec<ReadResult>, Cost) {
    let mut cost = Cost::default();
    let found = read_all(command, |page| {
        let (mut command, mut next) = (page.clone(), Narrowing::new(bytes));
        for _ in 0..1_000 {
            command.narrowing = Some(next.into());
            let mut sent = Vec::new();
            command.encode(&mut sent);
            assert_eq!(ReadCommand::decode(&sent).as_ref(), Ok(&command));
            let mut answers: Vec<_> = replicas.iter().map(|one| one.rows(&command)).collect();
            cost.rounds += 1;
            cost.bytes = answers
                .iter()
                .map(ReplicaRows::byte_count)
                .fold(cost.bytes, u64::max);
            let (found, undecided) = reconcile_narrowed(&command, &TABLE, &mut answers);
            for (replica, answer) in replicas.iter_mut().zip(&answers).filter(|_| repairs) {
                for missing in found.merged.missing_in(answer, &TABLE, usize::MAX) {
                    cost.repairs += 1;
                    replica.apply(missing);
                }
            }
            match undecided {
                Some(narrowing) => next = narrowing,
                None => return vec![found.result],
            }
        }
        panic!("the rounds do not end: {command:?}")
    });
    (found, cost)
}

/// The rows as a client sees them: a collection of which elements are wanted may come with more of them.
fn shown(results: &[ReadResult], wanted: &ColumnSet) -> Vec<String> {
    let cells = |row: Option<RowRef<'_>>| {
        let mut cells = Vec::new();
        let columns = row.into_iter().flat_map(RowRef::cells);
        for (number, column) in columns.filter(|(number, _)| wanted.contains(*number)) {
            match column {
                ColumnRef::Simple(cell) => cells.push(format!("{number:?} {cell:?}")),
                ColumnRef::Complex(complex) => {
                    let elements = complex.elements();
                    let elements =
                        elements.filter(|(path, _)| wanted.has_cell(number, Some(*path)));
                    cells.extend(elements.map(|element| format!("{number:?} {element:?}")));
                }
            }
        }
        cells
    };
    let rows = results.iter().flatten();
    rows.map(|row| {
        let (statics, cells) = (cells(row.partition.static_row), cells(row.row));
        format!(
            "{:?} {statics:?} {:?} {cells:?}",
            row.partition.key, row.clustering
        )
    })
    .collect()
}

/// Replicas that differ much in the few rows of one partition, which have no markers.
fn differing() -> impl Strategy<Value = Vec<Replica>> {
    let write = write().prop_map(|mut write| {
        match &mut write {
            Write::Marker { row, .. } => *row = 3,
            Write::Cell { row, .. } | Write::DeleteCollection { row, .. } => {
                *row = row.map(|row| row % 2)
            }
            Write::DeleteRow { .. } | Write::DeleteRange { .. } | Write::DeletePartition { .. } => {
            }
        }
        write
    });
    let writes = prop::collection::vec((Just(1), write, any::<u8>()), 0..30);
    holding(writes, prop::collection::vec(copying(), 2..=3))
}

/// Commands that often want few columns, or some elements.
fn narrow_command() -> impl Strategy<Value = ReadCommand> {
    let last = prop::option::weighted(0.8, b'a'..b'd');
    let element =
        prop::option::weighted(0.3, (prop::sample::select(vec![2, 3, 5]), b'a'..b'd', last));
    (command(), any::<u8>(), any::<u8>(), element).prop_map(|(mut command, one, other, element)| {
        if command.filter.is_empty() {
            let columns = command.columns.iter();
            command.columns = columns
                .filter(|column| one & other & 1 << column.0 != 0)
                .collect();
        }
        if let Some((column, first, last)) = element {
            let last = last.as_ref().map(std::slice::from_ref);
            command
                .columns
                .insert_range(ColumnNumber(column), &[first], last);
        }
        command
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(cases() / 3))]

    #[test]
    fn they_answer_as_one_replica_that_has_everything(
        mut replicas in prop_oneof![1 => replicas(1..=4, 30), 3 => differing()], command in narrow_command(),
        bytes in prop_oneof![Just(0), 0..120_u64, Just(u64::MAX)], repairs: bool,
    ) {
        let whole = ReadCommand { page: PageLimit::NONE, ..command.clone() };
        let alone = |data: &Data| [read_result(&whole, &TABLE, data, Copying::Whole)];
        let has_elements = command.columns.iter().any(|column| !command.columns.has_whole(column));
        // With the cell by which a row exists, on which digests rest.
        let seen = |results: &[ReadResult]| if has_elements { shown(results, &command.columns) } else { rows(results) };
        let all = together(&replicas);
        let expected = seen(&alone(&all));
        let (found, _) = read_narrowed(&mut replicas, &command, bytes, repairs);
        prop_assert_eq!(&seen(&found), &expected);
        prop_assert_eq!(together(&replicas), all, "a repair wrote what no replica had");
        for replica in replicas.iter().filter(|_| repairs) {
            prop_assert_eq!(&seen(&alone(&replica.data)), &expected, "a later read may miss what this one saw");
        }
    }

    #[test]
    fn equal_replicas_are_not_repaired_however_they_store_rows(
        mut replicas in differing(), command in narrow_command(), bytes in 0..120_u64,
    ) {
        let all = together(&replicas);
        replicas.iter_mut().for_each(|replica| replica.data.clone_from(&all));
        prop_assert_eq!(read_narrowed(&mut replicas, &command, bytes, true).1.repairs, 0);
    }
}

/// Elements of 100 bytes in the map of a row without a marker, or their tombstones.
fn elements(paths: std::ops::Range<u8>, are_live: bool) -> PartitionUpdate {
    let mut row = RowBuilder::new();
    for path in paths {
        let cell = if are_live {
            CellRef::live(WriteTime(1), &[7; 100])
        } else {
            CellRef::tombstone(WriteTime(2), Seconds(0))
        };
        row.element(ColumnNumber(2), &[path], cell);
    }
    PartitionUpdate::of_row(clustering(1), row.finish())
}

#[test]
fn a_row_is_compared_a_piece_at_a_time_until_it_is_known_to_exist() {
    let mut command = one_partition();
    command.columns = [ColumnNumber(0)].into_iter().collect();
    for (deleted, rows, rounds) in [(0, 1, 1..2), (199, 1, 20..60), (200, 0, 20..60)] {
        let all = elements(0..200, true);
        let mut replicas =
            [vec![all.clone()], vec![all, elements(0..deleted, false)]].map(|updates| Replica {
                data: replica(updates),
                copying: Copying::Whole,
            });
        let (found, cost) = read_narrowed(&mut replicas, &command, 1_000, false);
        assert_eq!(found.iter().flatten().count(), rows);
        assert!(
            rounds.contains(&cost.rounds) && cost.bytes < 1_000,
            "{cost:?}"
        );
    }
}
