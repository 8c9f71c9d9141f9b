//! Single cells, read through the constants of a table's module `cell`.

use cql_mutation::{CellRef, RowBuilder};
use cql_types::{Seconds, WriteTime};
use system_tables::system::messina_hints::cell::{MUTATION, TRUNCATION};
use system_tables::system::paxos::cell::RECOVERED;

#[test]
fn a_cell_has_its_value_write_time_and_ttl() {
    let mut row = RowBuilder::new();
    row.cell(
        MUTATION.number(),
        CellRef::expiring(WriteTime(5), 60, Seconds(60), b"ab"),
    );
    row.set(TRUNCATION.number(), WriteTime(6), &7_i64.to_be_bytes());
    let row = row.finish();

    let cell = MUTATION.get(row.as_ref()).unwrap();
    assert_eq!(
        (cell.bytes, cell.write_time, cell.ttl_s),
        (&b"ab"[..], WriteTime(5), Some(60))
    );
    let cell = TRUNCATION.get(row.as_ref()).unwrap();
    assert_eq!(
        (cell.value().unwrap(), cell.write_time, cell.ttl_s),
        (7, WriteTime(6), None)
    );
}

#[test]
fn a_deleted_or_absent_column_has_no_cell() {
    let mut row = RowBuilder::new();
    row.tombstone(MUTATION.number(), WriteTime(5), Seconds(0));
    let row = row.finish();
    assert!(MUTATION.get(row.as_ref()).is_none());
    assert!(TRUNCATION.get(row.as_ref()).is_none());
    assert_eq!(RECOVERED.elements(row.as_ref()).count(), 0);
}

#[test]
fn bytes_of_another_type_are_an_error() {
    let mut row = RowBuilder::new();
    row.set(TRUNCATION.number(), WriteTime(5), b"short");
    let row = row.finish();
    assert!(TRUNCATION.get(row.as_ref()).unwrap().value().is_err());
}

#[test]
fn each_element_has_a_cell() {
    let (path, cell) = (&[0, 1][..], CellRef::live(WriteTime(5), &[]));
    let mut row = RowBuilder::new();
    row.element(RECOVERED.number(), path, cell);
    let row = row.finish();
    assert_eq!(
        Vec::from_iter(RECOVERED.elements(row.as_ref())),
        [(path, cell)]
    );
}
