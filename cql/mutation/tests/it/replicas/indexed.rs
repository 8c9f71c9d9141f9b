//! Reads by an index over stale replicas: equal digests, or else the union of their candidates, give the rows of the merged replicas.

use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use cql_mutation::{
    Candidates, Comparison, FilterColumn, IndexedCondition, Operator, PageLimit, Partitions,
    Predicate, ReadCommand, ReadResult, Statics,
};
use cql_schema::{ColumnId, Index, IndexParts, Table};
use proptest::prelude::*;
use proptest::strategy::ValueTree as _;
use rstest::rstest;

use super::{
    PARTITIONS, Replica, TABLE, cases, command, compare, compare_rows, copying, holding, read_all,
    read_result, replicas, rows, together,
};
use crate::model::{Kind, ModelCell, Write};
use crate::reading::Copying;

static INDEXED: LazyLock<Table> = LazyLock::new(|| {
    let mut table = TABLE.clone();
    for (number, target) in (0..).zip(["a", "b", "values(m)", "sa", "ck"]) {
        let options = [("target", target), ("class_name", "sai")]
            .map(|(name, value)| (name.to_owned(), value.to_owned()));
        let parts = IndexParts {
            name: Arc::from(target),
            number,
            is_local: false,
            options: options.into(),
            table: None,
        };
        table
            .dependents
            .indexes
            .push(Index::from_parts(parts, TABLE.columns(), &mut Vec::new()).unwrap());
    }
    table
});

fn condition() -> impl Strategy<Value = Comparison> {
    let one = || Bytes::from_static(&[1]);
    let of_key = Comparison {
        column: FilterColumn::Clustering(0),
        predicate: Predicate::Compare(Operator::GtEq, Bytes::from_static(&[0, 0, 0, 1])),
    };
    prop::sample::select(vec![
        compare(0, Predicate::Compare(Operator::Eq, one())),
        compare(0, Predicate::Compare(Operator::GtEq, one())),
        compare(
            0,
            Predicate::Compare(Operator::Lt, Bytes::from_static(&[2])),
        ),
        compare(1, Predicate::Compare(Operator::Eq, one())),
        compare(
            1,
            Predicate::Not(Box::new(Predicate::In(vec![one()].into()))),
        ),
        compare(2, Predicate::Contains(one())),
        compare(2, Predicate::Contains(Bytes::from_static(&[2]))),
        compare(2, Predicate::Not(Box::new(Predicate::Contains(one())))),
        compare(4, Predicate::Compare(Operator::Eq, one())),
        compare(1, Predicate::IsNull),
        compare(2, Predicate::IsNull),
        compare(4, Predicate::IsNull),
        of_key,
    ])
}

/// A command as the planner makes it.
fn indexed_command() -> impl Strategy<Value = ReadCommand> {
    (command(), prop::collection::vec(condition(), 1..=3)).prop_map(|(mut command, conditions)| {
        let is_static =
            |one: &Comparison| one.column == ColumnId::Cell(cql_schema::ColumnNumber(4));
        let is_by_partition =
            conditions.iter().all(is_static) && command.slices == cql_mutation::Slices::all();
        command.distinct &= is_by_partition;
        command.statics = if is_by_partition {
            Statics::StandAlone
        } else {
            Statics::Fetch
        };
        for one in &conditions {
            if let ColumnId::Cell(number) = one.column {
                command.columns.insert(number);
            }
        }
        command.filter = conditions.into();
        command
    })
}

/// Few cells of few rows, each on some replicas: rows that match only when they are put together are common.
fn scattered() -> impl Strategy<Value = Vec<Replica>> {
    let cell = (
        0..2_i32,
        prop::sample::select(vec![0_u16, 1, 2, 4]),
        1..=2_u8,
        0..3_i64,
    )
        .prop_map(|(row, column, value, at)| Write::Cell {
            row: (column != 4).then_some(row),
            column,
            path: if column == 2 {
                vec![b'a' + value]
            } else {
                vec![]
            },
            cell: ModelCell {
                at,
                kind: Kind::Live(vec![value]),
            },
        });
    let writes = prop::collection::vec(
        (
            prop::sample::select(PARTITIONS[..2].to_vec()),
            cell,
            1..4_u8,
        ),
        0..8,
    );
    holding(writes, prop::collection::vec(copying(), 2))
}

fn case() -> impl Strategy<Value = (Vec<Replica>, ReadCommand, u64)> {
    (
        prop_oneof![replicas(2..=3, 40), scattered()],
        indexed_command(),
        1..5_u64,
    )
}

/// A rule that the coordinator breaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Broken {
    DigestWithoutRejected,
    ConditionOfEachReplica,
    DigestsAlways,
}

/// What arrives at a replica, and what comes back.
fn answer(command: &ReadCommand, replica: &Replica) -> ReadResult {
    let (mut request, mut response) = (Vec::new(), Vec::new());
    command.encode(&mut request);
    read_result(
        &ReadCommand::decode(&request).unwrap(),
        &INDEXED,
        &replica.data,
        replica.copying,
    )
    .encode(&mut response);
    ReadResult::decode(&response.into()).unwrap()
}

fn read_page(
    replicas: &mut [Replica],
    page: &ReadCommand,
    count: u64,
    broken: Option<Broken>,
) -> Vec<ReadResult> {
    let Some(condition) = IndexedCondition::of(&INDEXED, page, |_| true) else {
        return compare_rows(replicas, page, usize::MAX);
    };
    let driven = ReadCommand {
        driving: Some(condition.position),
        ..page.clone()
    };
    if driven.digests_suffice()
        && (condition.digests_suffice(&INDEXED, page) || broken == Some(Broken::DigestsAlways))
    {
        let mut answers = Vec::from_iter(replicas.iter().map(|replica| answer(&driven, replica)));
        if broken == Some(Broken::DigestWithoutRejected) {
            answers.iter_mut().for_each(|one| one.stats.rejected = 0);
        }
        if answers
            .iter()
            .all(|one| one.digest() == answers[0].digest())
        {
            answers.truncate(1);
            return answers;
        }
    }
    let mut candidates = Candidates::new(&INDEXED, page);
    for (number, replica) in replicas.iter().enumerate() {
        let is_other = |index: &Index| index.number != condition.index.number;
        let own = IndexedCondition::of(&INDEXED, page, is_other)
            .filter(|_| number == 1 && broken == Some(Broken::ConditionOfEachReplica));
        let read = candidates.replica_read(&own.unwrap_or(condition), count);
        candidates.add_replica(&answer(&read, replica));
    }
    let mut parts = candidates.read().map_or_else(
        || vec![ReadResult::default()],
        |named| compare_rows(replicas, &named, usize::MAX),
    );
    parts.last_mut().unwrap().more =
        candidates.continuation(parts.last_mut().unwrap().more.take(), &parts);
    parts
}

/// The rows that are found, and those of the merged replicas.
fn found_and_expected(
    (mut replicas, command, count): (Vec<Replica>, ReadCommand, u64),
    broken: Option<Broken>,
) -> [Vec<String>; 2] {
    let whole = ReadCommand {
        page: PageLimit::NONE,
        ..command.clone()
    };
    let expected = read_result(&whole, &INDEXED, &together(&replicas), Copying::Whole);
    let found = read_all(&command, |page| {
        read_page(&mut replicas, page, count, broken)
    });
    [rows(&found), rows(&[expected])]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(cases()))]

    #[test]
    fn an_index_over_stale_replicas_finds_the_rows_of_their_merge(case in case()) {
        let [found, expected] = found_and_expected(case, None);
        prop_assert_eq!(found, expected);
    }
}

#[rstest]
#[case(Broken::DigestWithoutRejected)]
#[case(Broken::ConditionOfEachReplica)]
#[case(Broken::DigestsAlways)]
fn each_rule_of_reads_by_index_is_needed(#[case] broken: Broken) {
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let cases =
        (scattered(), indexed_command(), 1..5_u64).prop_map(|(replicas, command, count)| {
            let partitions = Partitions::Range {
                start: std::ops::Bound::Unbounded,
                end: std::ops::Bound::Unbounded,
            };
            (
                replicas,
                ReadCommand {
                    partitions,
                    ..command
                },
                count,
            )
        });
    let is_found = (0..20_000).any(|_| {
        let [found, expected] =
            found_and_expected(cases.new_tree(&mut runner).unwrap().current(), Some(broken));
        found != expected
    });
    assert!(is_found);
}
