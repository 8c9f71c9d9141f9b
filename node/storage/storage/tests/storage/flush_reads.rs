//! What the writes of indexed tables and of views read of the stored rows.

use std::collections::BTreeMap;

use backend_memory::EngineKind;
use cql_mutation::{CellRef, ClusteringKey, Deletion, RowBuf, RowBuilder, RowRef, merge};
use cql_schema::{ColumnNumber, Table};
use cql_types::WriteTime;
use node_env::simulation::run;
use node_env::{Rng as _, SeededRng};
use node_layout::key::PartitionPrefix;
use rstest::rstest;

use crate::expiry::rows;
use crate::index_model::{await_builds, postings};
use crate::indexed_table::with_new_indexes;
use crate::model::Col;
use crate::real_engines::Node;
use crate::world::{Instance, SPACE, World, clustering, key, number, token};

const GRACE_S: u32 = 864_000;

/// A node whose table has an attached index on `v`.
async fn indexed(engine: &str) -> Node {
    let add_index = |table: &mut Table| {
        let with_index = with_new_indexes(table, |name| name == "v");
        *table = Table::clone(&with_index);
    };
    let node = Node::start(engine, GRACE_S, add_index).await;
    await_builds(&node.instance).await;
    node
}

/// Writes one row to each partition. Returns how many stored rows their flush has looked up.
async fn flush(node: &Node, rows: impl IntoIterator<Item = (i32, RowBuf)>) -> u64 {
    let lookups = || node.instance.storage.counters().row_lookups.get();
    let before = lookups();
    for (pk, row) in rows {
        node.write(pk, |update| {
            update.row(ClusteringKey::new(&clustering(0)), row);
        })
        .await;
    }
    node.flush().await;
    lookups() - before
}

fn hundred(row: &RowBuf) -> Vec<(i32, RowBuf)> {
    Vec::from_iter((0..100).map(|pk| (pk, row.clone())))
}

fn cell(column: Col, time: i64, value: &[u8]) -> RowBuf {
    RowBuilder::new()
        .set(number(column), WriteTime(time), value)
        .take()
}

fn row_deletion(node: &Node, time: i64) -> RowBuf {
    let deletion = Deletion {
        timestamp: WriteTime(time),
        ..node.deletion()
    };
    RowBuilder::new().delete_row(deletion).take()
}

fn view_row(generation: i64, column: Col) -> RowBuf {
    let (mut row, time) = (RowBuilder::new(), WriteTime(generation));
    row.set(number(column), time, &generation.to_be_bytes());
    row.element(ColumnNumber::VIEW_LIVENESS, b"k", CellRef::live(time, b""));
    row.take()
}

fn stored(instance: &Instance, pk: i32) -> Option<Vec<u8>> {
    let key = PartitionPrefix::new(SPACE, token(pk), &key(pk)).row(&clustering(0));
    let value = instance.storage.engine().get(&key).unwrap();
    value.map(|value| value.to_vec())
}

/// The data blocks that reads have visited since the last call.
fn blocks_read(instance: &Instance) -> u64 {
    let lookups = instance.storage.engine().take_cache_lookups().unwrap();
    lookups.iter().map(|(_, it)| it.hits + it.misses).sum()
}

#[rstest]
#[case("sstable", 0)]
#[case("lsm", 100)]
#[case("fjall", 100)]
#[case("memory", 100)]
fn only_rows_that_can_change_postings_are_read(#[case] engine: &str, #[case] unindexed: u64) {
    run(async {
        let node = indexed(engine).await;
        let all = || postings(&node.instance, node.instance.table.indexes()[0].number);
        assert_eq!(flush(&node, hundred(&cell(Col::V, 1, b"a"))).await, 100);
        let first = all();
        assert_eq!(first.len(), 100);

        let other = cell(Col::W, 2, b"w");
        assert_eq!(flush(&node, hundred(&other)).await, unindexed);
        assert_eq!(all(), first);

        // The old postings are found beneath the operands.
        let changed = cell(Col::V, 3, b"b");
        assert_eq!(flush(&node, hundred(&changed)).await, 100);
        assert!(all().len() == 100 && all().is_disjoint(&first));
        let merged = changed.merged(&other);
        assert_eq!(stored(&node.instance, 7).unwrap(), merged.as_bytes());

        assert_eq!(flush(&node, hundred(&row_deletion(&node, 4))).await, 100);
        assert_eq!(all().len(), 0);
    });
}

#[rstest]
#[case("sstable", 0)]
#[case("lsm", 100)]
#[case("fjall", 100)]
#[case("memory", 100)]
fn view_rows_of_the_latest_generation_are_not_read(#[case] engine: &str, #[case] latest: u64) {
    run(async {
        let node = Node::start(engine, GRACE_S, |_| {}).await;
        assert_eq!(flush(&node, hundred(&view_row(10, Col::V))).await, latest);
        let row = view_row(20, Col::W);
        assert_eq!(flush(&node, hundred(&row)).await, latest);
        assert_eq!(flush(&node, hundred(&view_row(15, Col::V))).await, 100);
        assert_eq!(stored(&node.instance, 7).unwrap(), row.as_bytes());
        assert_eq!(flush(&node, hundred(&view_row(20, Col::V))).await, 100);
    });
}

#[rstest]
fn stored_view_rows_are_the_merge_of_their_writes(
    #[values("sstable", "lsm", "fjall", "memory")] engine: &str,
    #[values(1, 2, 3)] seed: u64,
) {
    run(async {
        let node = Node::start(engine, GRACE_S, |_| {}).await;
        let (mut rng, mut model) = (SeededRng::new(seed), BTreeMap::<i32, Vec<u8>>::new());
        for round in 0..12_i64 {
            let mut writes = Vec::new();
            for pk in 0..30 {
                let time = 100 + 4 * round - rng.below(8).cast_signed();
                let row = match rng.below(8) {
                    0 if round > 7 => row_deletion(&node, time),
                    0..3 => view_row(time, Col::V),
                    3..5 => view_row(time, Col::W),
                    _ => continue,
                };
                let mut merged = Vec::new();
                match model.get(&pk) {
                    Some(older) => merge(RowRef::trusted(older), row.as_ref(), &mut merged),
                    None => merged.extend_from_slice(row.as_bytes()),
                }
                model.insert(pk, merged);
                writes.push((pk, row));
            }
            flush(&node, writes).await;
            if rng.one_in(4) {
                node.flush_and_compact().await;
            }
            for (pk, row) in &model {
                let found = stored(&node.instance, *pk);
                assert_eq!(found.as_ref(), Some(row), "round {round}, partition {pk}");
            }
        }
    });
}

#[test]
fn a_flush_of_new_indexed_rows_reads_few_blocks_without_filters_in_memory() {
    run(async {
        let node = indexed("sstable").await;
        node.instance.storage.pause_compactions(true);
        let row = cell(Col::V, 1, b"a").merged(&cell(Col::W, 1, &[b'w'; 1_000]));
        flush(&node, (100..1_100).map(|pk| (pk, row.clone()))).await;
        let engine = node.instance.storage.engine();
        engine.limit_filter_memory(0);
        blocks_read(&node.instance);
        assert_eq!(flush(&node, hundred(&row)).await, 100);
        let blocks = blocks_read(&node.instance);
        assert!(blocks < 15, "{blocks}");
        assert_eq!(engine.filter_memory().used_bytes, 0);
    });
}

#[rstest]
fn new_rows_cost_few_blocks_with_filters_in_memory(
    #[values("sstable", "lsm", "fjall")] engine: &str,
) {
    run(async {
        let node = indexed(engine).await;
        node.instance.storage.pause_compactions(true);
        let row = cell(Col::V, 1, b"a").merged(&cell(Col::W, 1, &[b'w'; 1_000]));
        flush(&node, (100..1_100).map(|pk| (pk, row.clone()))).await;
        // These reads load the filters.
        assert!((100..1_100).all(|pk| stored(&node.instance, pk).is_some()));
        blocks_read(&node.instance);

        let (store, first) = (&node.instance.shards[0], clustering(0));
        let is_absent = |pk: &i32| {
            let partition = (SPACE, token(*pk), &key(*pk));
            let found = store.read_rows_by_key(partition, std::iter::once(&first[..]), 0, &|| None);
            found.unwrap().is_some()
        };
        assert!((0..100).filter(is_absent).count() > 80);
        let blocks = blocks_read(&node.instance);
        assert!(blocks < 20, "before the writes: {blocks}");

        flush(&node, hundred(&row)).await;
        let blocks = blocks_read(&node.instance);
        assert!(blocks < 20, "in the flush: {blocks}");
    });
}

#[test]
fn the_read_before_a_write_of_a_new_base_row_ends_at_the_filters() {
    run(async {
        let instance = World::on(EngineKind::Sstable, 1).boot(1).await.unwrap();
        instance.storage.pause_compactions(true);
        let all = (0..200).map(|pk| rows(&instance, pk, 0..2, 50, 0));
        instance.storage.import(all.collect()).await.unwrap();
        // These reads load the filters.
        assert!((0..200).all(|pk| stored(&instance, pk).is_some()));
        blocks_read(&instance);
        let row = clustering(0);
        let is_absent = |pk: &i32| {
            let partition = (SPACE, token(*pk), &key(*pk));
            let found = instance.shards[0].read_rows_by_key(
                partition,
                std::iter::once(&row[..]),
                1,
                &|| None,
            );
            found.unwrap().is_some_and(|found| found.rows.is_empty())
        };
        assert!((200..600).filter(is_absent).count() > 360);
        let blocks = blocks_read(&instance);
        assert!(blocks < 40, "{blocks}");
    });
}
