//! Conditional updates: their bytes, and their write time.

use bytes::Bytes;
use cql_mutation::{
    Calculation, ColumnCondition, Condition, ConditionalResult, ConditionalUpdate, ListChange,
    ListOperation, Operator, Partitions, ReadCommand, RowName, RowTest, Sign, ValueTest,
};
use cql_schema::ColumnNumber;
use cql_types::{Seconds, WriteTime};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;

use crate::generate::{row, update, writes};
use crate::model::{ModelCell, Write};
use crate::reading::{Copying, Data, read};
use crate::table::{clustering, partition, table};

fn value() -> impl Strategy<Value = Bytes> {
    vec(any::<u8>(), 0..10).prop_map(Bytes::from)
}

fn row_name() -> impl Strategy<Value = RowName> {
    option::of((0..4_i32).prop_map(clustering))
}

fn column() -> impl Strategy<Value = ColumnNumber> {
    (0..8_u16).prop_map(ColumnNumber)
}

fn condition() -> impl Strategy<Value = Condition> {
    use Operator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
    let test = prop_oneof![
        (
            select(vec![Eq, NotEq, Lt, LtEq, Gt, GtEq]),
            option::of(value())
        )
            .prop_map(|(operator, operand)| ValueTest::Compare(operator, operand)),
        vec(option::of(value()), 0..4).prop_map(ValueTest::In),
        value().prop_map(ValueTest::Contains),
        value().prop_map(ValueTest::ContainsKey),
    ];
    let test = (option::weighted(0.2, value()), test).prop_map(|(default, test)| match default {
        Some(default) => ValueTest::WithDefault(default, Box::new(test)),
        None => test,
    });
    let test = prop_oneof![
        1 => Just(RowTest::Exists),
        1 => Just(RowTest::NotExists),
        1 => Just(RowTest::Missing),
        6 => (column(), option::of(value()), test)
            .prop_map(|(column, part, test)| RowTest::Column(ColumnCondition { column, part, test })),
    ];
    (row_name(), test).prop_map(|(row, test)| Condition { row, test })
}

fn list_change() -> impl Strategy<Value = ListChange> {
    let operation = prop_oneof![
        (any::<i32>(), option::of(value()))
            .prop_map(|(index, value)| ListOperation::Set(index, value)),
        any::<i32>().prop_map(ListOperation::Delete),
        value().prop_map(ListOperation::Remove),
    ];
    (
        any::<u16>(),
        row_name(),
        column(),
        option::of(row()),
        any::<u32>(),
        operation,
    )
        .prop_map(
            |(statement, row, column, preceding, ttl, operation)| ListChange {
                statement,
                row,
                column,
                preceding,
                ttl,
                operation,
            },
        )
}

fn calculation() -> impl Strategy<Value = Calculation> {
    (
        row_name(),
        column(),
        any::<u32>(),
        select(vec![Sign::Plus, Sign::Minus]),
        value(),
        option::of(value()),
    )
        .prop_map(|(row, column, ttl, sign, operand, default)| Calculation {
            row,
            column,
            ttl,
            sign,
            operand,
            default,
        })
}

fn without_conditions(writes: &[Write]) -> ConditionalUpdate {
    ConditionalUpdate {
        read: ReadCommand::all_of(&table(), Partitions::Keys(vec![partition(1)]), Seconds(0)),
        key: partition(1),
        conditions: Vec::new(),
        lists: Vec::new(),
        calculations: Vec::new(),
        update: update(writes),
        is_transaction: false,
        returns_rows: false,
        tests_not_null: false,
    }
}

fn conditional() -> impl Strategy<Value = ConditionalUpdate> {
    (
        writes(6),
        vec(condition(), 0..4),
        vec(list_change(), 0..3),
        vec(calculation(), 0..3),
        proptest::bool::ANY,
    )
        .prop_map(
            |(writes, conditions, lists, calculations, is_transaction)| ConditionalUpdate {
                is_transaction,
                returns_rows: is_transaction && lists.is_empty(),
                tests_not_null: conditions.len() % 2 == 1,
                conditions,
                lists,
                calculations,
                ..without_conditions(&writes)
            },
        )
}

fn encoded(update: &ConditionalUpdate) -> Vec<u8> {
    let mut bytes = Vec::new();
    update.encode(&mut bytes);
    bytes
}

/// The writes as a statement binds them at `time`: at that time, or just before it.
fn bound_at(writes: &[Write], time: i64) -> Vec<Write> {
    let mut writes = writes.to_vec();
    for write in &mut writes {
        let (Write::Marker { at, .. }
        | Write::Cell {
            cell: ModelCell { at, .. },
            ..
        }
        | Write::DeleteCollection { at, .. }
        | Write::DeleteRow { at, .. }
        | Write::DeleteRange { at, .. }
        | Write::DeletePartition { at, .. }) = write;
        *at = time - at.rem_euclid(2);
    }
    writes
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(256) })]

    #[test]
    fn an_update_is_decoded_as_it_was_encoded(update in conditional()) {
        prop_assert_eq!(ConditionalUpdate::decode(&encoded(&update)), Ok(update));
    }

    #[test]
    fn a_truncated_update_is_refused(update in conditional(), cut in any::<Index>()) {
        let bytes = encoded(&update);
        prop_assert!(ConditionalUpdate::decode(&bytes[..cut.index(bytes.len())]).is_err());
    }

    #[test]
    fn a_damaged_update_does_not_panic(
        update in conditional(), damage in vec((any::<Index>(), any::<u8>()), 16), stored in writes(8),
    ) {
        let (table, data) = (table(), Data::from([(1, vec![crate::generate::update(&stored)])]));
        let found = read(&update.read, &table, &data, Copying::Whole);
        for (at, byte) in damage {
            let mut bytes = encoded(&update);
            *at.get_mut(&mut bytes) = byte;
            if let Ok(damaged) = ConditionalUpdate::decode(&bytes) {
                let _ = damaged.evaluate(&table, found.clone(), WriteTime(9));
                prop_assert_eq!(ConditionalUpdate::decode(&encoded(&damaged)), Ok(damaged));
            }
        }
    }

    #[test]
    fn an_update_with_its_write_time_equals_one_bound_at_that_time(writes in writes(12), time in 1..1_i64 << 60) {
        let (table, unassigned) = (table(), without_conditions(&bound_at(&writes, ConditionalUpdate::UNASSIGNED.0)));
        let found = read(&unassigned.read, &table, &Data::new(), Copying::Whole);
        let applied = ConditionalResult::Applied { has_newer_cells: false };
        prop_assert_eq!(
            unassigned.evaluate(&table, found, WriteTime(time)),
            Ok((applied, Some(update(&bound_at(&writes, time)))))
        );
    }
}

/// Nodes of 0.4 send and expect these bytes during an upgrade.
#[test]
fn an_update_without_calculations_keeps_its_released_bytes() {
    let released = b"\
        \x01\x2c\x01\x00\x06\xe3\x36\x58\x7b\x90\x34\xe8\xa5\xaa\xe7\xcc\x19\xbd\x9b\x6a\x00\x01\x01\x70\x01\x00\
        \x01\xff\x0f\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x09\x63\x09\x09\x63\x0a\x01\x01\x03\x40\x81\x38\
        \x02\x00\x00\x00\x00\x00\x00\x01\x00\x00\x01\x03\x40\x81\x38\x01\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\
        \x00\x00\x01\x03\x40\x81\x38\x29\x01\x00\x00\x00\x00\x00\x00\x00\x00\x41\x1b\x00\x00\x00\x00\x10\x80\x80\
        \x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x08\x00\x00\x00\x00\x00\x00\x00\x03";
    let update = ConditionalUpdate::decode(released).unwrap();
    assert_eq!((update.conditions.len(), update.lists.len()), (1, 1));
    let mut encoded = Vec::new();
    update.encode(&mut encoded);
    assert_eq!(encoded, released);
}
