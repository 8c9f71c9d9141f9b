//! What equal digests of two replicas prove, and what they cannot.

use bytes::Bytes;
use cql_mutation::{
    ColumnSet, Comparison, FilterColumn, Operator, PartitionUpdate, Partitions, Predicate,
    ReadCommand, ReadResult, RowBuilder,
};
use cql_schema::ColumnNumber;
use cql_types::{Seconds, WriteTime};

use crate::reading::{Copying, Data, read};
use crate::table::{clustering, partition, table};

fn command() -> ReadCommand {
    ReadCommand::all_of(&table(), Partitions::Keys(vec![partition(1)]), Seconds(0))
}

fn answer(command: &ReadCommand, updates: &[PartitionUpdate], copying: Copying) -> ReadResult {
    let data = Data::from([(1, updates.to_vec())]);
    read(command, &table(), &data, copying)
}

/// An UPDATE of one column.
fn written(ck: i32, column: u16, at: i64, value: &[u8]) -> PartitionUpdate {
    let mut row = RowBuilder::new();
    row.set(ColumnNumber(column), WriteTime(at), value);
    PartitionUpdate::of_row(clustering(ck), row.finish())
}

/// Both stop after a page of rows, but only one of them knows that there are no more.
#[test]
fn answers_with_other_ends_have_other_digests() {
    let two = [written(1, 0, 1, b"v"), written(2, 0, 1, b"v")];
    let three = [&two[..], &[written(3, 0, 1, b"v")]].concat();
    let mut command = command();
    command.page.rows = 2;
    let [a, b] = [&two[..], &three].map(|updates| answer(&command, updates, Copying::Whole));
    assert!(a.iter().eq(b.iter()));
    assert_ne!(a.digest(), b.digest());
}

/// Each replica has missed the deletion of another column, and neither is wanted.
#[test]
fn rows_that_exist_for_other_reasons_have_other_digests() {
    let deleted = |column| {
        let mut row = RowBuilder::new();
        row.tombstone(ColumnNumber(column), WriteTime(2), Seconds(0));
        PartitionUpdate::of_row(clustering(1), row.finish())
    };
    let [a, b] = [0, 1].map(|column| {
        [
            written(1, 0, 1, b"v"),
            written(1, 1, 1, b"v"),
            deleted(column),
        ]
    });
    let mut command = command();
    command.columns = ColumnSet::from_iter([ColumnNumber(2)]);
    let [one, other] = [&a, &b].map(|updates| answer(&command, updates, Copying::Whole));
    assert_eq!((one.row_count(), other.row_count()), (1, 1));
    assert_ne!(one.digest(), other.digest());
    let in_parts = answer(&command, &a, Copying::RowParts(1));
    assert_eq!(in_parts.digest(), one.digest());
    let together = answer(&command, &[a, b].concat(), Copying::Whole);
    assert_eq!(together.row_count(), 0);
}

/// Each replica has missed one of two updates, and only both together make a row that matches.
#[test]
fn digests_do_not_suffice_for_what_columns_leave_out() {
    let old = || vec![written(1, 0, 1, &[0]), written(1, 1, 1, &[0])];
    let [mut a, mut b] = [old(), old()];
    a.push(written(1, 0, 2, &[1]));
    b.push(written(1, 1, 2, &[1]));
    let mut command = command();
    assert!(command.digests_suffice());
    let is_one = |column| Comparison {
        column: FilterColumn::Cell(ColumnNumber(column)),
        predicate: Predicate::Compare(Operator::Eq, Bytes::from_static(&[1])),
    };
    command.filter = vec![is_one(0), is_one(1)].into();
    assert!(!command.digests_suffice());
    let [one, other] = [&a, &b].map(|updates| answer(&command, updates, Copying::Whole));
    assert_eq!(one.digest(), other.digest());
    let together = answer(&command, &[a, b].concat(), Copying::Whole);
    assert_eq!(together.row_count(), 1);
}

/// One replica has asked all of its shards, and the other one has stopped at the full page.
#[test]
fn the_same_rows_match_whether_or_not_their_replica_knows_that_nothing_follows() {
    let mut command = command();
    (command.page.rows, command.row_limit) = (1, Some(5));
    let [complete, newer] =
        [1, 2].map(|at| answer(&command, &[written(1, 0, at, b"v")], Copying::Whole));
    let mut stopped = complete.clone();
    stopped.more = complete.behind_last_partition(Some(4));
    assert!(complete.more.is_none() && stopped.more.is_some());
    for own in [&complete, &stopped] {
        let mut rows = own.clone();
        assert!(!rows.match_digests(&[stopped.digest(), newer.digest()], &command));
        assert!(rows.match_digests(&[complete.digest(), stopped.digest()], &command));
        assert_eq!(rows, stopped);
    }
    let two = [written(1, 0, 1, b"v"), written(2, 0, 1, b"v")];
    let mut longer = answer(&command, &two, Copying::Whole);
    assert!(!longer.match_digests(&[complete.digest()], &command));
}
