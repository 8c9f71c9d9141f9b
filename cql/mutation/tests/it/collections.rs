//! Complex columns become the values that CQL knows.

use std::sync::Arc;

use bytes::Bytes;
use cql_mutation::{
    CellRef, ColumnRef, Deletion, RowBuf, RowBuilder, assemble_collection, element_cells,
    field_path,
};
use cql_schema::ColumnNumber;
use cql_types::{CqlType, Seconds, UdtType, WriteTime, parse_scalar, to_literal};
use rstest::rstest;

const COLUMN: ColumnNumber = ColumnNumber(3);

fn int(number: i32) -> Bytes {
    Bytes::copy_from_slice(&number.to_be_bytes())
}

fn list(element: CqlType) -> CqlType {
    CqlType::List {
        element: Arc::new(element),
        frozen: false,
    }
}

fn set(element: CqlType) -> CqlType {
    CqlType::Set {
        element: Arc::new(element),
        frozen: false,
    }
}

fn map(key: CqlType, value: CqlType) -> CqlType {
    CqlType::Map {
        key: Arc::new(key),
        value: Arc::new(value),
        frozen: false,
    }
}

fn udt() -> CqlType {
    let fields = ["x", "y", "z"].map(|name| (Arc::from(name), CqlType::Int));
    let def = UdtType {
        keyspace: Arc::from("ks"),
        name: Arc::from("u"),
        fields: fields.into(),
        added: 0,
    };
    CqlType::Udt {
        def: Arc::new(def),
        frozen: false,
    }
}

fn value_at(row: &RowBuf, ty: &CqlType, now: i64) -> Option<String> {
    let Some(ColumnRef::Complex(column)) = row.as_ref().cell(COLUMN) else {
        return None;
    };
    let mut value = Vec::new();
    assemble_collection(ty, &column, Seconds(now), &mut value).then(|| to_literal(ty, &value))
}

#[rstest]
#[case::list_in_path_order(list(CqlType::Int), vec![(Bytes::from_static(b"b"), int(2)), (Bytes::from_static(b"a"), int(1))], "[1, 2]")]
#[case::set_in_cql_order(set(CqlType::Int), vec![(int(1), Bytes::new()), (int(-1), Bytes::new())], "{-1, 1}")]
#[case::map_in_cql_order(map(CqlType::Int, CqlType::Int), vec![(int(5), int(6)), (int(-7), int(8))], "{-7: 8, 5: 6}")]
#[case::fields_by_number(udt(), vec![(Bytes::copy_from_slice(&field_path(2)), int(9)), (Bytes::copy_from_slice(&field_path(0)), int(7))], "{x: 7, y: null, z: 9}")]
fn elements_in_any_order(
    #[case] ty: CqlType,
    #[case] elements: Vec<(Bytes, Bytes)>,
    #[case] literal: &str,
) {
    let mut row = RowBuilder::new();
    for (path, value) in &elements {
        row.element(COLUMN, path, CellRef::live(WriteTime(1), value));
    }
    assert_eq!(value_at(&row.finish(), &ty, 0).as_deref(), Some(literal));
}

#[test]
fn a_collection_without_live_elements_is_null() {
    let ty = set(CqlType::Int);
    let mut row = RowBuilder::new();
    row.collection_deletion(
        COLUMN,
        Deletion {
            timestamp: WriteTime(1),
            deleted_at: Seconds(0),
        },
    )
    .element(
        COLUMN,
        &int(1),
        CellRef::expiring(WriteTime(2), 5, Seconds(10), b""),
    )
    .element(
        COLUMN,
        &int(2),
        CellRef::tombstone(WriteTime(2), Seconds(0)),
    );
    let row = row.finish();
    assert_eq!(value_at(&row, &ty, 9).as_deref(), Some("{1}"));
    assert_eq!(value_at(&row, &ty, 10), None);
}

/// A change of one element at a time: the key and value as a client writes them, or a deletion.
fn change(ty: &CqlType, time: i64, key: &str, value: Option<&str>) -> RowBuf {
    let part = |text| parse_scalar(&CqlType::Decimal, text).unwrap();
    let (key, value) = (part(key), value.map(part));
    let mut row = RowBuilder::new();
    for (path, value) in element_cells(ty, &key, value.as_deref()) {
        let cell = match &value {
            Some(value) => CellRef::live(WriteTime(time), value),
            None => CellRef::tombstone(WriteTime(time), Seconds(0)),
        };
        row.element(COLUMN, &path, cell);
    }
    row.finish()
}

#[test]
fn equal_keys_are_one_and_look_as_written_last() {
    let ty = map(CqlType::Decimal, CqlType::Decimal);
    let changes = [
        change(&ty, 1, "1.0", Some("7")),
        change(&ty, 3, "1.000", Some("8")),
        change(&ty, 2, "1", None),
        change(&ty, 1, "20", Some("9")),
    ];
    let merge = |changes: &[RowBuf]| {
        let merged = changes.iter().cloned().reduce(|a, b| a.merged(&b)).unwrap();
        value_at(&merged, &ty, 0)
    };
    assert_eq!(merge(&changes).as_deref(), Some("{1.000: 8, 20: 9}"));
    let back = [&changes[..], &[change(&ty, 4, "1", Some("7"))]].concat();
    assert_eq!(merge(&back).as_deref(), Some("{1: 7, 20: 9}"));
    let gone = [&changes[..], &[change(&ty, 4, "1.00", None)]].concat();
    assert_eq!(merge(&gone).as_deref(), Some("{20: 9}"));
}

#[test]
fn keys_of_earlier_versions_are_read_as_they_are() {
    let ty = map(CqlType::Decimal, CqlType::Int);
    let key = parse_scalar(&CqlType::Decimal, "1.50").unwrap();
    let mut row = RowBuilder::new();
    row.element(COLUMN, &key, CellRef::live(WriteTime(1), &int(7)));
    assert_eq!(
        value_at(&row.finish(), &ty, 0).as_deref(),
        Some("{1.50: 7}")
    );
}
