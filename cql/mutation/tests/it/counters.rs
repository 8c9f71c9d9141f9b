//! Counter updates: the totals of the writers add up to the sum of all increments.

use std::collections::BTreeMap;

use cql_mutation::{
    CellRef, ColumnRef, CounterUpdate, CounterWriter, Mutation, PartitionUpdate,
    PartitionUpdateBuilder, Partitions, ReadCommand, RowBuilder, RowRef, assemble_collection,
};
use cql_schema::{ColumnNumber, Table};
use cql_types::{ComponentOrder, CqlType, Seconds, WriteTime};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use crate::reading::{Copying, Data, read};
use crate::table::{clustering, clustering_value, partition};

const NOW: Seconds = Seconds(0);

/// The row, `None` for the static one, and the column of a counter.
type Counter = (Option<i32>, u16);

#[derive(Debug, Clone)]
struct Request {
    writer: u8,
    /// Of its writer.
    run: u8,
    /// Clocks may go back.
    time: i64,
    increments: Vec<(Counter, i64)>,
}

fn requests() -> impl Strategy<Value = Vec<Request>> {
    let counter = prop_oneof![3 => ((0..2_i32).prop_map(Some), 0..2_u16), 1 => Just((None, 2))];
    let increments = vec((counter, prop_oneof![-3..4_i64, any::<i64>()]), 1..5);
    let request =
        (0..3_u8, 0..2_u8, 0..6_i64, increments).prop_map(|(writer, run, time, increments)| {
            Request {
                writer,
                run,
                time,
                increments,
            }
        });
    vec(request, 1..12)
}

fn table() -> Table {
    Table::builder("ks", "t")
        .partition_key("pk", CqlType::Int)
        .clustering("ck", CqlType::Int, ComponentOrder::Asc)
        .regular("a", CqlType::Counter)
        .regular("b", CqlType::Counter)
        .static_column("s", CqlType::Counter)
        .build()
        .unwrap()
}

impl Request {
    /// What its writer stores and replicates, if it has `stored`.
    fn totals(&self, stored: &[PartitionUpdate], is_only_replica: bool) -> PartitionUpdate {
        let mut builder = PartitionUpdateBuilder::new();
        for (path, ((key, column), increment)) in (0_u8..).zip(&self.increments) {
            let (mut row, value) = (RowBuilder::new(), increment.to_be_bytes());
            row.element(
                ColumnNumber(*column),
                &[path],
                CellRef::live(WriteTime(self.time), &value),
            );
            match key {
                None => builder.static_row(row.finish()),
                Some(key) => builder.row(clustering(*key), row.finish()),
            };
        }
        let table = table();
        let update = CounterUpdate(Mutation::new(&table, partition(1), builder.finish()));
        let data = Data::from([(1, stored.to_vec())]);
        let found = read(&update.read(&table, NOW), &table, &data, Copying::Whole);
        update.totals(
            &found,
            CounterWriter {
                id: std::array::from_fn(|at| if at < 8 { self.run } else { self.writer }),
                is_only_replica,
            },
            NOW,
        )
    }
}

/// The value of each counter, and how many writers have a total in it.
fn stored_counters(stored: &[PartitionUpdate]) -> BTreeMap<Counter, (i64, usize)> {
    let (table, mut counters) = (table(), BTreeMap::new());
    let command = ReadCommand::all_of(&table, Partitions::Keys(vec![partition(1)]), NOW);
    let mut note = |key: Option<i32>, row: Option<RowRef<'_>>| {
        for (number, column) in row.into_iter().flat_map(RowRef::cells) {
            let ColumnRef::Complex(totals) = column else {
                panic!("a counter is a simple cell")
            };
            let mut sum = Vec::new();
            assert!(assemble_collection(
                &CqlType::Counter,
                &totals,
                NOW,
                &mut sum
            ));
            let sum = i64::from_be_bytes(sum.try_into().unwrap());
            counters.insert((key, number.0), (sum, totals.elements().count()));
        }
    };
    for row in &read(
        &command,
        &table,
        &Data::from([(1, stored.to_vec())]),
        Copying::Whole,
    ) {
        note(None, row.partition.static_row);
        note(row.clustering.map(clustering_value), row.row);
    }
    counters
}

fn sums(requests: &[Request]) -> Vec<(Counter, i64)> {
    let mut sums = BTreeMap::<Counter, i64>::new();
    for (counter, increment) in requests.iter().flat_map(|request| &request.increments) {
        let sum = sums.entry(*counter).or_default();
        *sum = sum.wrapping_add(*increment);
    }
    Vec::from_iter(sums)
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(256) })]

    #[test]
    fn totals_add_up_even_if_writers_miss_each_other_and_send_twice(
        requests in requests(), delivered in vec(any::<bool>(), 12),
    ) {
        let (mut replicas, mut all) = (vec![Vec::new(); 3], Vec::new());
        for (request, is_delivered) in requests.iter().zip(delivered) {
            let totals = request.totals(&replicas[usize::from(request.writer)], false);
            for (writer, stored) in (0..).zip(&mut replicas) {
                stored.extend((is_delivered || writer == request.writer).then(|| totals.clone()));
            }
            all.insert(0, totals);
        }
        all.append(&mut replicas[0]);
        let values = stored_counters(&all).into_iter().map(|(counter, (sum, _))| (counter, sum));
        prop_assert_eq!(Vec::from_iter(values), sums(&requests));
    }

    #[test]
    fn the_only_replica_folds_the_totals_of_its_earlier_runs(requests in requests(), replicated in 0..6_usize) {
        let requests = Vec::from_iter(requests.into_iter().map(|request| Request { writer: 0, ..request }));
        let mut stored = Vec::new();
        for (index, request) in requests.iter().enumerate() {
            stored.push(request.totals(&stored, index >= replicated));
        }
        let counters = stored_counters(&stored);
        for (counter, _) in requests.iter().skip(replicated).flat_map(|request| &request.increments) {
            prop_assert_eq!(counters[counter].1, 1);
        }
        let values = counters.into_iter().map(|(counter, (sum, _))| (counter, sum));
        prop_assert_eq!(Vec::from_iter(values), sums(&requests));
    }

    #[test]
    fn a_late_total_of_a_former_replica_counts_once_at_most(before in requests(), late in requests(), after in requests()) {
        let by = |writer, requests: Vec<Request>| Vec::from_iter(requests.into_iter().map(|request| Request { writer, ..request }));
        let (before, after) = (by(0, before), by(1, after));
        // It adds nothing, so the sum is the same whether it counts or not.
        let increments = Vec::from_iter(before.iter().flat_map(|one| &one.increments).map(|(counter, _)| (*counter, 0)));
        let late = Request { writer: 0, time: late[0].time * 10, increments, ..late[0] };
        let mut stored = Vec::new();
        for request in &before {
            stored.push(request.totals(&stored, true));
        }
        let late = late.totals(&stored, false);
        for request in &after {
            stored.push(request.totals(&stored, true));
        }
        stored.push(late);
        let values = stored_counters(&stored).into_iter().map(|(counter, (sum, _))| (counter, sum));
        prop_assert_eq!(Vec::from_iter(values), sums(&[before, after].concat()));
    }

    #[test]
    fn a_new_replica_adds_to_folded_totals_whatever_its_clock_says(before in requests(), after in requests()) {
        let mut stored = Vec::new();
        for request in &before {
            stored.push(request.totals(&stored, true));
        }
        let after = Vec::from_iter(after.into_iter().map(|request| Request { writer: request.writer + 3, ..request }));
        for request in &after {
            stored.push(request.totals(&stored, false));
        }
        let values = stored_counters(&stored).into_iter().map(|(counter, (sum, _))| (counter, sum));
        prop_assert_eq!(Vec::from_iter(values), sums(&[before, after].concat()));
    }
}
