//! Reads pass by what deletions shadow, and give the rows of a model all the same.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;

use backend::{Direction, KeepAll, OpenOptions, ReadOptions, Snapshot};
use cql_mutation::{
    ClusteringKey, Deletion, Mutation, Order, PageLimit, PartitionUpdate, Partitions,
    RangeTombstone, ReadCommand, RowBuilder, reconcile,
};
use cql_types::{BoundKind, Seconds, WriteTime};
use node_env::simulation::run;
use node_env::{Rng as _, SeededRng};
use node_storage::WithTombstones;
use rstest::rstest;

use crate::model::Col;
use crate::real_engines::Node;
use crate::world::{SPACE, bound, clustering, key, number, seen};

const ROWS: i32 = 3_000;

async fn start(engine: &str) -> Node {
    Node::start(engine, 864_000, |_| {}).await
}

async fn insert(node: &Node, rows: Range<i32>, time: i64) {
    let set = |row: &mut RowBuilder| _ = row.set(number(Col::V), WriteTime(time), b"v");
    node.write_rows(0, rows, set).await;
}

/// Deletes some rows, or the whole partition.
async fn delete(node: &Node, rows: Option<Range<i32>>, time: i64) {
    let deletion = Deletion {
        timestamp: WriteTime(time),
        ..node.deletion()
    };
    let range = rows.map(|rows| RangeTombstone {
        start: bound(rows.start, BoundKind::StartInclusive),
        end: bound(rows.end - 1, BoundKind::EndInclusive),
        deletion,
    });
    node.write(0, |update| match range {
        Some(range) => _ = update.delete_range(range),
        None => _ = update.delete_partition(deletion),
    })
    .await;
}

fn read_all(node: &Node, order: Order) -> ReadCommand {
    let partitions = Partitions::Keys(vec![key(0)]);
    ReadCommand {
        order,
        ..ReadCommand::all_of(&node.instance.table, partitions, Seconds(0))
    }
}

/// The live rows, and how many were looked at.
async fn read(node: &Node, order: Order) -> (Vec<i32>, u64) {
    let output = node.instance.read(0, &read_all(node, order)).await.unwrap();
    let found = seen(&output.result).remove(&0).unwrap_or_default();
    let rows = found.rows.into_keys().collect();
    (rows, output.result.stats.rows_scanned)
}

/// The rows that a coordinator makes of what the replica has, dead or alive.
async fn reconciled(node: &Node, order: Order) -> Vec<i32> {
    let (instance, command) = (&node.instance, read_all(node, order));
    let (table, ranges) = (&instance.table, instance.owned_ranges(0));
    let (mut command, mut rows) = (command, Vec::new());
    loop {
        let response = instance.shards[0].read(table, &command, &ranges, WithTombstones);
        let result = reconcile(&command, table, &[response.await.unwrap().0]).result;
        let found = seen(&result).remove(&0).unwrap_or_default();
        rows.extend(found.rows.into_keys());
        if result.more.is_none() {
            rows.sort_unstable();
            return rows;
        }
        command.resume = result.more;
    }
}

#[rstest]
fn shadowed_rows_are_passed_once_at_most(
    #[values("sstable", "lsm", "fjall", "memory")] engine: &str,
    #[values(Order::Forward, Order::Reverse)] order: Order,
    #[values(None, Some(0..ROWS))] deleted: Option<Range<i32>>,
    #[values(false, true)] is_flushed: bool,
) {
    run(async {
        let node = start(engine).await;
        insert(&node, 0..ROWS, 1).await;
        if is_flushed {
            node.flush().await;
        }
        delete(&node, deleted, 2).await;
        insert(&node, 7..8, 3).await;
        let (rows, first) = read(&node, order).await;
        assert_eq!(rows, [7]);
        assert!(first < 50 || engine != "sstable" || !is_flushed, "{first}");
        let (rows, again) = read(&node, order).await;
        assert_eq!(rows, [7]);
        assert!(again < 50, "{again}");
    });
}

/// The keys that an engine has in a range, ascending.
fn stored_keys(snapshot: &dyn Snapshot, keys: Range<u16>, direction: Direction) -> Vec<u16> {
    let (start, end) = (keys.start.to_be_bytes(), keys.end.to_be_bytes());
    let (start, end) = (Bound::Included(&start[..]), Bound::Excluded(&end[..]));
    let (mut scan, mut found) = (snapshot.scan(start, end, direction).unwrap(), Vec::new());
    while let Some((key, _)) = scan.next().unwrap() {
        found.push(u16::from_be_bytes(key[..].try_into().unwrap()));
    }
    found.sort_unstable();
    found
}

/// Flushes and tombstone GC replace shadowed rows by deletes, which no read counts. A nonblocking scan does: it fails after
/// 8,192 of them.
#[rstest]
fn the_deletes_of_an_engine_are_passed_once_at_most(
    #[values("sstable", "lsm", "fjall")] engine: &str,
    #[values(Direction::Forward, Direction::Reverse)] direction: Direction,
) {
    const KEYS: u16 = 20_000;
    let folder = tempfile::tempdir().unwrap();
    let factory = (backend_engines::engines().into_iter()).find(|it| it.name() == engine);
    let options = OpenOptions::new(folder.path().join("engine"));
    let engine = factory.unwrap().open(&options, Arc::new(KeepAll)).unwrap();
    let put = |keys: Range<u16>| {
        let mut ingest = engine.ingest().unwrap();
        keys.for_each(|key| ingest.put(&key.to_be_bytes(), b"v").unwrap());
        ingest.finish().unwrap();
    };
    put(0..KEYS);
    let (live, mut ingest) = ([3, 10_000, 19_990], engine.ingest().unwrap());
    for key in (0..KEYS).filter(|key| !live.contains(key)) {
        ingest.delete(&key.to_be_bytes()).unwrap();
    }
    ingest.finish().unwrap();
    let before = engine.snapshot();
    // Only the blocks of a scan that is repeated are cached.
    for _ in 0..30 {
        assert_eq!(stored_keys(&*before, 0..KEYS, direction), live);
    }
    let nonblocking = engine.snapshot_with(ReadOptions {
        nonblocking: true,
        bypass_cache: false,
    });
    assert_eq!(stored_keys(&*nonblocking, 0..KEYS, direction), live);
    put(5_000..5_001);
    for direction in [Direction::Forward, Direction::Reverse] {
        assert_eq!(stored_keys(&*before, 0..KEYS, direction), live);
        assert_eq!(stored_keys(&*before, 2_000..12_000, direction), [10_000]);
        assert!(stored_keys(&*before, 2_000..8_000, direction).is_empty());
        let found = stored_keys(&*engine.snapshot(), 0..KEYS, direction);
        assert_eq!(found, [3, 5_000, 10_000, 19_990]);
    }
}

#[rstest]
fn a_newer_row_that_is_imported_amid_shadowed_ones_is_found(
    #[values("sstable", "lsm")] engine: &str,
    #[values(Order::Forward, Order::Reverse)] order: Order,
    #[values(1, 1 << 19)] value_bytes: usize,
) {
    run(async {
        let node = start(engine).await;
        insert(&node, 0..ROWS, 1).await;
        node.flush().await;
        delete(&node, None, 2).await;
        assert!(read(&node, order).await.0.is_empty());
        let mut row = RowBuilder::new();
        row.set(number(Col::V), WriteTime(3), &vec![b'v'; value_bytes]);
        let update = PartitionUpdate::of_row(ClusteringKey::new(&clustering(1_500)), row.take());
        let mutation = Mutation::new(&node.instance.table, key(0), update);
        let imported = vec![(SPACE, mutation)];
        node.instance.storage.import(imported).await.unwrap();
        assert_eq!(read(&node, order).await.0, [1_500]);
        let (rows, again) = read(&node, order).await;
        assert_eq!(rows, [1_500]);
        assert!(again < 100, "{again}");
    });
}

#[rstest]
fn the_limit_of_a_partition_is_reached_behind_dead_rows(
    #[values(0, 15, 16, 17, 18, 150)] dead: i32,
) {
    run(async {
        let node = start("memory").await;
        let (instance, deletion) = (&node.instance, node.deletion());
        for pk in 0..10 {
            node.write_rows(pk, 0..dead, |row| _ = row.delete_row(deletion))
                .await;
            node.fill(pk, dead..200, 1).await;
        }
        let keys = Partitions::Keys((0..10).map(key).collect());
        let mut command = ReadCommand {
            per_partition_limit: Some(2),
            ..ReadCommand::all_of(&instance.table, keys, Seconds(0))
        };
        let found = seen(&instance.read(0, &command).await.unwrap().result);
        assert_eq!(found.len(), 10);
        for partition in found.into_values() {
            assert!(partition.rows.into_keys().eq(dead..dead + 2));
        }
        (command.distinct, command.per_partition_limit) = (true, None);
        let result = instance.read(0, &command).await.unwrap().result;
        assert_eq!(result.row_count(), 10);
    });
}

#[rstest]
fn reads_under_deletions_agree_with_a_model(
    #[values("sstable", "memory")] engine: &str,
    #[values(1, 2, 3, 4)] seed: u64,
) {
    run(async {
        let (node, mut rng) = (start(engine).await, SeededRng::new(seed));
        // The latest write and the latest deletion of each row.
        let mut model: BTreeMap<i32, (i64, i64)> = (0..600).map(|ck| (ck, (0, 0))).collect();
        for step in 0..60 {
            let first = rng.below(300) as i32;
            let rows = first..first + 1 + rng.below(300) as i32;
            let time = 1 + step + rng.below(8).cast_signed();
            match rng.below(8) {
                0..4 => {
                    insert(&node, rows.clone(), time).await;
                    for (_, (written, _)) in model.range_mut(rows) {
                        *written = time.max(*written);
                    }
                }
                kind @ 4..7 => {
                    let rows = (kind > 4).then_some(rows);
                    delete(&node, rows.clone(), time).await;
                    for (_, (_, deleted)) in model.range_mut(rows.unwrap_or(0..600)) {
                        *deleted = time.max(*deleted);
                    }
                }
                _ => node.flush().await,
            }
            let live = model.iter().filter(|(_, times)| times.0 > times.1);
            let live = Vec::from_iter(live.map(|(ck, _)| *ck));
            for order in [Order::Forward, Order::Reverse] {
                let page = PageLimit {
                    visits: 2 + rng.below(100),
                    ..PageLimit::NONE
                };
                let paged = node.instance.partition_in_pages(0, order, page).await;
                let paged = Vec::from_iter(paged.unwrap().0.rows.into_keys());
                assert_eq!(paged, live, "step {step}");
                assert_eq!(reconciled(&node, order).await, live, "step {step}");
                assert_eq!(read(&node, order).await.0, live, "step {step}");
            }
        }
    });
}
