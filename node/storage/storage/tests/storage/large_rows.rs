//! Rows of any size: in memory, in the engine, in answers.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;

use backend::Direction;
use backend::long_blocks::LONG_BYTES;
use backend_memory::{EngineKind, Operation};
use bytes::Bytes;
use cql_mutation::{
    CellRef, ClusteringKey, ColumnRef, ColumnSet, Deletion, Mutation, PARTITION_START,
    PartitionUpdate, PartitionUpdateBuilder, Partitions, RangeTombstone, ReadCommand, RowBuilder,
    RowRef,
};
use cql_schema::{ColumnNumber, Table};
use cql_types::{BoundKind, ComponentOrder, CqlType, Seconds, WriteTime};
use node_env::Rng;
use node_env::simulation::run;
use node_storage::{PART_BYTES, ReadOutput, StorageError, WriteBatch};

use crate::world::{Instance, SPACE, World, bound, clustering, key};

pub(crate) const FIXED: ColumnNumber = ColumnNumber(0);
pub(crate) const MAP: ColumnNumber = ColumnNumber(1);

/// A static map and a map in each row.
fn maps() -> Arc<Table> {
    let map = || CqlType::Map {
        key: Arc::new(CqlType::Int),
        value: Arc::new(CqlType::Blob),
        frozen: false,
    };
    let table = Table::builder("ks", "maps")
        .partition_key("pk", CqlType::Int)
        .clustering("ck", CqlType::Int, ComponentOrder::Asc)
        .static_column("fixed", map())
        .regular("map", map())
        .build()
        .unwrap();
    Arc::new(table)
}

pub(crate) fn world(seed: u64, part_bytes: usize) -> World {
    let mut world = World::new(seed);
    world.table = maps();
    world.part_bytes = part_bytes;
    world.memtable_bytes = 256 << 20;
    world.gc_grace_s = 100;
    world
}

/// Elements of a map, by their keys.
pub(crate) fn elements(
    time: i64,
    column: ColumnNumber,
    elements: &[(i32, &[u8])],
) -> PartitionUpdate {
    let mut row = RowBuilder::new();
    for (key, value) in elements {
        row.element(
            column,
            &key.to_be_bytes(),
            CellRef::live(WriteTime(time), value),
        );
    }
    let mut update = PartitionUpdateBuilder::new();
    if column == FIXED {
        update.static_row(row.take())
    } else {
        update.row(ClusteringKey::new(&clustering(1)), row.take())
    };
    update.finish()
}

fn deletion(instance: &Instance, time: i64) -> Deletion {
    Deletion {
        timestamp: WriteTime(time),
        deleted_at: instance.env.clock.expiry_seconds(),
    }
}

async fn apply(instance: &Instance, update: PartitionUpdate) {
    let batch = WriteBatch::of(SPACE, Mutation::new(&instance.table, key(1), update));
    instance.shards[0].admit(batch.encoded_len()).await.unwrap();
    instance.shards[0].apply(batch).unwrap();
}

/// More than the log of these tests takes at once.
pub(crate) async fn import(instance: &Instance, update: PartitionUpdate) {
    let mutation = Mutation::new(&instance.table, key(1), update);
    instance
        .storage
        .import(vec![(SPACE, mutation)])
        .await
        .unwrap();
}

async fn flush(instance: &Instance) {
    instance.shards[0].flush().await.unwrap();
}

pub(crate) async fn read(
    instance: &Instance,
    columns: Option<ColumnSet>,
) -> Result<ReadOutput, StorageError> {
    let mut command =
        ReadCommand::all_of(&instance.table, Partitions::Keys(vec![key(1)]), Seconds(0));
    command.columns = columns.unwrap_or(command.columns);
    instance.read(0, &command).await
}

pub(crate) fn seen(output: &ReadOutput, column: ColumnNumber) -> BTreeMap<i32, Vec<u8>> {
    let rows = output.result.iter();
    let rows = rows.filter_map(|row| {
        if column == FIXED {
            row.partition.static_row
        } else {
            row.row
        }
    });
    let cells = rows.filter_map(|row: RowRef<'_>| match row.cell(column) {
        Some(ColumnRef::Complex(map)) => Some(map.elements().collect::<Vec<_>>()),
        Some(ColumnRef::Simple(_)) | None => None,
    });
    cells
        .flatten()
        .map(|(path, cell)| {
            let key = i32::from_be_bytes(path.try_into().unwrap());
            (key, cell.live_value(Seconds(0)).unwrap().to_vec())
        })
        .collect()
}

/// What the engine has of the table.
fn stored(instance: &Instance) -> Vec<(Bytes, Bytes)> {
    let (start, end) = (SPACE.0.to_be_bytes(), (SPACE.0 + 1).to_be_bytes());
    let bounds = (Bound::Included(&start[..]), Bound::Excluded(&end[..]));
    let snapshot = instance.storage.engine().snapshot();
    let mut scan = snapshot
        .scan(bounds.0, bounds.1, Direction::Forward)
        .unwrap();
    std::iter::from_fn(|| scan.next().unwrap()).collect()
}

/// Fills both maps with so many elements of 500 bytes.
async fn fill(instance: &Instance, count: i32) -> BTreeMap<i32, Vec<u8>> {
    let mut all = BTreeMap::new();
    for number in 0..count {
        // Neighbours come at different times.
        let element = number * 37 % count;
        let value = vec![u8::try_from(element % 251).unwrap(); 500];
        for column in [FIXED, MAP] {
            apply(instance, elements(1, column, &[(element, &value)])).await;
        }
        all.insert(element, value);
        if number % 50 == 49 {
            flush(instance).await;
        }
    }
    flush(instance).await;
    all
}

async fn assert_maps(instance: &Instance, expected: &BTreeMap<i32, Vec<u8>>) {
    let output = read(instance, None).await.unwrap();
    for column in [FIXED, MAP] {
        assert!(seen(&output, column) == *expected, "{column:?}");
    }
}

#[test]
fn a_row_grows_without_end_and_a_change_costs_its_part() {
    run(async {
        let mut world = world(1, 4_000);
        let instance = world.boot(1).await.unwrap();
        let mut all = fill(&instance, 400).await;
        let longest = stored(&instance).iter().map(|(_, value)| value.len()).max();
        assert!(longest < Some(3 * 4_000), "{longest:?}");
        assert_maps(&instance, &all).await;

        let before = instance.storage.counters().bytes_written.get();
        for column in [FIXED, MAP] {
            apply(&instance, elements(2, column, &[(200, b"new")])).await;
        }
        all.insert(200, b"new".to_vec());
        assert_maps(&instance, &all).await;
        flush(&instance).await;
        let written = instance.storage.counters().bytes_written.get() - before;
        assert!(written < 6 * 4_000, "{written} bytes for two elements");
        assert_maps(&instance, &all).await;
        let kept = stored(&instance).len();
        instance.storage.compact().await.unwrap();
        assert_eq!(stored(&instance).len(), kept);
        assert_maps(&instance, &all).await;
    });
}

#[test]
fn the_log_of_a_process_that_never_flushed_a_large_row_is_replayed() {
    run(async {
        let mut world = world(2, 4_000);
        let instance = world.boot(1).await.unwrap();
        let mut all = BTreeMap::new();
        for number in 0..20 {
            let value = vec![7; 5_000];
            for column in [FIXED, MAP] {
                apply(&instance, elements(1, column, &[(number, &value)])).await;
            }
            all.insert(number, value);
        }
        let last = instance.shards[0].status().accepted;
        instance.shards[0].durable(last).await.unwrap();
        world.cut_power(Some(instance));
        world.memtable_bytes = 40_000;
        let instance = world.boot(2).await.unwrap();
        assert_maps(&instance, &all).await;
        for store in &instance.shards {
            store.flush().await.unwrap();
        }
        assert_maps(&instance, &all).await;
        let longest = stored(&instance).iter().map(|(_, value)| value.len()).max();
        assert!(longest < Some(3 * 4_000), "{longest:?}");
    });
}

#[test]
fn a_row_that_has_become_small_is_whole_again() {
    run(async {
        let mut world = world(3, 1_000);
        let instance = world.boot(1).await.unwrap();
        fill(&instance, 60).await;
        assert!(stored(&instance).len() > 20);
        // A whole map is rewritten: what was in it goes.
        let mut row = RowBuilder::new();
        let older = deletion(&instance, 4);
        row.collection_deletion(MAP, older);
        row.element(MAP, &1_i32.to_be_bytes(), CellRef::live(WriteTime(5), b"x"));
        let mut fixed = RowBuilder::new();
        fixed.collection_deletion(FIXED, older);
        fixed.element(
            FIXED,
            &1_i32.to_be_bytes(),
            CellRef::live(WriteTime(5), b"x"),
        );
        let mut update = PartitionUpdateBuilder::new();
        update
            .row(ClusteringKey::new(&clustering(1)), row.take())
            .static_row(fixed.take());
        apply(&instance, update.finish()).await;
        let all = BTreeMap::from([(1, b"x".to_vec())]);
        assert_maps(&instance, &all).await;
        flush(&instance).await;
        assert_eq!(stored(&instance).len(), 2, "the header and the row");
        assert_maps(&instance, &all).await;
    });
}

#[derive(Clone, Copy, Debug)]
enum Delete {
    Row,
    Range,
    Partition,
}

#[test]
fn deletions_take_every_part_along() {
    for what in [Delete::Row, Delete::Range, Delete::Partition] {
        run(async {
            let mut world = world(4, 1_000);
            let instance = world.boot(1).await.unwrap();
            let mut all = fill(&instance, 60).await;
            // This one lies in pieces.
            let long = vec![1; 5_000];
            for column in [FIXED, MAP] {
                apply(&instance, elements(1, column, &[(100, &long)])).await;
            }
            all.insert(100, long);
            flush(&instance).await;
            assert_maps(&instance, &all).await;
            let mut update = PartitionUpdateBuilder::new();
            let now = deletion(&instance, 5);
            match what {
                Delete::Row => {
                    let row = RowBuilder::new().delete_row(now).take();
                    update.row(ClusteringKey::new(&clustering(1)), row);
                }
                Delete::Range => {
                    update.delete_range(RangeTombstone {
                        start: PARTITION_START.into(),
                        end: bound(9, BoundKind::EndInclusive),
                        deletion: now,
                    });
                }
                Delete::Partition => {
                    update.delete_partition(now);
                    all.clear();
                }
            }
            apply(&instance, update.finish()).await;
            // Younger than the deletion.
            apply(&instance, elements(6, MAP, &[(7, b"new")])).await;
            flush(&instance).await;
            let output = read(&instance, None).await.unwrap();
            let new = BTreeMap::from([(7, b"new".to_vec())]);
            assert_eq!(seen(&output, MAP), new, "{what:?}");
            assert_eq!(seen(&output, FIXED), all, "{what:?}");
            let now = deletion(&instance, 7);
            let mut update = PartitionUpdateBuilder::new();
            update.delete_partition(now);
            apply(&instance, update.finish()).await;
            flush(&instance).await;
            tokio::time::sleep(Duration::from_secs(400)).await;
            assert_eq!(stored(&instance).len(), 0, "{what:?}");
        });
    }
}

#[test]
fn a_large_static_row_is_read_in_turns() {
    run(async {
        let mut world = world(5, PART_BYTES);
        let instance = world.boot(1).await.unwrap();
        let value = vec![1; 100_000];
        let all: Vec<(i32, &[u8])> = (0..50).map(|key| (key, &value[..])).collect();
        import(&instance, elements(1, FIXED, &all)).await;
        let mut read = Box::pin(read(&instance, None));
        let mut turns = 0;
        let output = std::future::poll_fn(|context| match read.as_mut().poll(context) {
            Poll::Ready(output) => Poll::Ready(output.unwrap()),
            Poll::Pending => {
                turns += 1;
                Poll::Pending
            }
        })
        .await;
        assert_eq!(seen(&output, FIXED).len(), 50);
        assert!(turns >= 8, "5 MB in {turns} turns");
    });
}

#[test]
fn a_row_that_outgrows_its_page_is_not_put_together() {
    run(async {
        let mut world = world(8, PART_BYTES);
        let instance = world.boot(1).await.unwrap();
        let value = vec![1; 100_000];
        let all: Vec<(i32, &[u8])> = (0..50).map(|key| (key, &value[..])).collect();
        for column in [FIXED, MAP] {
            let mut command =
                ReadCommand::all_of(&instance.table, Partitions::Keys(vec![key(1)]), Seconds(0));
            command.page.row_bytes = 1 << 20;
            import(&instance, elements(1, column, &all)).await;
            let error = instance.read(0, &command).await.unwrap_err();
            assert!(matches!(error, StorageError::RowOutgrowsPage), "{error}");
            command.page.row_bytes = 6 << 20;
            let output = instance.read(0, &command).await.unwrap();
            assert_eq!(seen(&output, column).len(), 50);
        }
    });
}

#[test]
fn an_element_of_a_long_row_is_read_alone_wherever_its_versions_lie() {
    run(async {
        let mut world = world(12, PART_BYTES);
        world.segment_bytes = 64 << 10;
        let instance = world.boot(1).await.unwrap();
        let mut model: BTreeMap<i32, Vec<u8>> = (0..500).map(|key| (key, vec![0])).collect();
        let all = Vec::from_iter(model.iter().map(|(key, value)| (*key, &value[..])));
        apply(&instance, elements(1, MAP, &all)).await;
        for step in 1..60_u8 {
            let written = i32::from(step) * 13;
            apply(
                &instance,
                elements(1 + i64::from(step), MAP, &[(written, &[step])]),
            )
            .await;
            model.insert(written, vec![step]);
            if step % 25 == 0 {
                flush(&instance).await;
            }
            let mut columns = ColumnSet::new();
            for wanted in [13, 499, written] {
                columns.insert_element(MAP, &wanted.to_be_bytes());
            }
            let mut expected = model.clone();
            expected.retain(|key, _| [13, 499, written].contains(key));
            let output = read(&instance, Some(columns)).await.unwrap();
            assert_eq!(seen(&output, MAP), expected);
            if step % 10 == 0 {
                assert_eq!(seen(&read(&instance, None).await.unwrap(), MAP), model);
            }
        }
    });
}

#[test]
fn a_row_that_no_page_can_hold_is_read_by_its_elements() {
    run(async {
        let mut world = world(6, PART_BYTES);
        let instance = world.boot(1).await.unwrap();
        let value = vec![1; 7 << 20];
        for key in 0..10 {
            for column in [FIXED, MAP] {
                import(&instance, elements(1, column, &[(key, &value)])).await;
            }
        }
        let mut command =
            ReadCommand::all_of(&instance.table, Partitions::Keys(vec![key(1)]), Seconds(0));
        command.page.row_bytes = 64 << 20;
        let error = instance.read(0, &command).await.unwrap_err();
        assert!(matches!(error, StorageError::RowOutgrowsPage), "{error}");
        let mut columns = ColumnSet::new();
        for column in [FIXED, MAP] {
            columns.insert_element(column, &3_i32.to_be_bytes());
        }
        let output = read(&instance, Some(columns)).await.unwrap();
        for column in [FIXED, MAP] {
            let found = seen(&output, column);
            assert_eq!(found.keys().copied().collect::<Vec<_>>(), [3]);
        }
    });
}

#[test]
fn a_cell_that_the_engine_refuses_is_set_aside_and_holds_up_nobody() {
    run(async {
        let mut world = world(7, PART_BYTES);
        let instance = world.boot(1).await.unwrap();
        // Values lie in pieces, but the key of an element does not. No log takes this one, but one of an older version may.
        let mut row = RowBuilder::new();
        row.element(
            MAP,
            &2_i32.to_be_bytes(),
            CellRef::live(WriteTime(1), b"small"),
        );
        row.element(MAP, &vec![1; 256 << 20], CellRef::live(WriteTime(1), b""));
        let row = PartitionUpdate::of_row(ClusteringKey::new(&clustering(1)), row.finish());
        import(&instance, row).await;
        assert_eq!(instance.storage.counters().damaged.get(), 1);
        let output = read(&instance, None).await.unwrap();
        assert_eq!(seen(&output, MAP), BTreeMap::from([(2, b"small".to_vec())]));
    });
}

/// How many entries of the table there are; none is much longer than a part.
fn entries(instance: &Instance) -> usize {
    let stored = stored(instance);
    let longest = stored.iter().map(|(_, value)| value.len()).max();
    assert!(longest < Some(5 * PART_BYTES), "{longest:?}");
    stored.len()
}

#[test]
fn a_value_of_megabytes_lies_in_pieces_that_come_and_go_with_it() {
    run(async {
        let mut world = world(9, PART_BYTES);
        let instance = world.boot(1).await.unwrap();
        let mut all = BTreeMap::new();
        let mut time = 0;
        // Longer, shorter, short, gone, and others beside it.
        for (key, bytes) in [
            (5, 1 << 20),
            (5, 3 << 20),
            (5, 2 << 20),
            (1, 1 << 20),
            (9, 2 << 20),
            (7, 10),
            (5, 10),
            (3, 10),
            (5, 1 << 20),
        ] {
            time += 1;
            let value = vec![time as u8; bytes];
            for column in [FIXED, MAP] {
                import(&instance, elements(time, column, &[(key, &value)])).await;
            }
            all.insert(key, value);
            assert_maps(&instance, &all).await;
            let pieces: usize = all.values().map(|value| value.len() / PART_BYTES).sum();
            let others = entries(&instance) - 2 * pieces;
            assert!(others < 20, "{others} entries beside {pieces} pieces");
        }
        instance.storage.compact().await.unwrap();
        assert_maps(&instance, &all).await;
        // The same once more, as a log that is replayed brings it.
        let value = all[&5].clone();
        let before = entries(&instance);
        for column in [FIXED, MAP] {
            import(&instance, elements(time, column, &[(5, &value)])).await;
        }
        assert_eq!(entries(&instance), before);
        assert_maps(&instance, &all).await;
        for column in [FIXED, MAP] {
            let mut row = RowBuilder::new();
            let older = deletion(&instance, time + 1);
            row.collection_deletion(column, older);
            row.element(
                column,
                &1_i32.to_be_bytes(),
                CellRef::live(WriteTime(time + 2), b"x"),
            );
            let mut update = PartitionUpdateBuilder::new();
            if column == FIXED {
                update.static_row(row.take())
            } else {
                update.row(ClusteringKey::new(&clustering(1)), row.take())
            };
            import(&instance, update.finish()).await;
        }
        assert_maps(&instance, &BTreeMap::from([(1, b"x".to_vec())])).await;
        assert_eq!(entries(&instance), 2, "the header and the row");
    });
}

#[test]
fn a_merge_reads_no_long_value_beside_the_new_one() {
    run(async {
        let mut world = world(10, PART_BYTES);
        let instance = world.boot(1).await.unwrap();
        // Their reads would count too.
        instance.storage.pause_compactions(true);
        let value = vec![1; 2 << 20];
        for key in [10, 20, 30] {
            import(&instance, elements(1, MAP, &[(key, &value)])).await;
        }
        let reads = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&reads);
        world.disk.observe(move |operation| {
            if operation == Operation::Read {
                counted.fetch_add(1, Ordering::Relaxed);
            }
        });
        let written = instance.storage.counters().bytes_written.get();
        for key in [15, 25, 35, 20] {
            import(&instance, elements(2, MAP, &[(key, b"new")])).await;
            let reads = reads.swap(0, Ordering::Relaxed);
            assert!(reads < 32, "{reads} reads, and a value has 32 pieces");
        }
        let written = instance.storage.counters().bytes_written.get() - written;
        assert!(written < 40_000, "{written} bytes for a few short values");
    });
}

#[test]
fn the_pieces_of_an_expired_value_go_with_a_compaction() {
    run(async {
        let mut world = world(11, PART_BYTES);
        let instance = world.boot(1).await.unwrap();
        let now = instance.env.clock.expiry_seconds();
        let mut row = RowBuilder::new();
        let value = vec![1; 2 << 20];
        let cell = CellRef::expiring(WriteTime(now.0 * 1_000_000), 10, now.after(10), &value);
        row.element(MAP, &1_i32.to_be_bytes(), cell);
        let row = PartitionUpdate::of_row(ClusteringKey::new(&clustering(1)), row.finish());
        import(&instance, row).await;
        assert!(entries(&instance) > 32);
        for (seconds, left) in [(100, 34), (1_000, 1)] {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            instance.storage.compact().await.unwrap();
            assert!(entries(&instance) <= left, "{}", entries(&instance));
            let bytes: usize = stored(&instance).iter().map(|(_, value)| value.len()).sum();
            assert!(bytes < 2_000, "{bytes} bytes are left");
            let output = read(&instance, None).await.unwrap();
            assert_eq!(seen(&output, MAP), BTreeMap::new());
        }
    });
}

#[test]
fn a_value_that_an_older_version_stored_whole_is_divided_when_its_part_is_written() {
    run(async {
        // With parts of megabytes nothing is divided.
        let mut world = world(12, 4 << 20);
        let instance = world.boot(1).await.unwrap();
        let value = vec![1; 7 << 20];
        let mut all = BTreeMap::new();
        for key in [1, 3, 5] {
            import(&instance, elements(1, MAP, &[(key, &value)])).await;
            import(&instance, elements(1, FIXED, &[(key, &value)])).await;
            all.insert(key, value.clone());
        }
        assert!(
            stored(&instance)
                .iter()
                .any(|(_, value)| value.len() > 7 << 20)
        );
        world.cut_power(Some(instance));
        world.part_bytes = PART_BYTES;
        let instance = world.boot(1).await.unwrap();
        assert_maps(&instance, &all).await;
        for key in [2, 4, 6] {
            for column in [FIXED, MAP] {
                import(&instance, elements(2, column, &[(key, b"new")])).await;
            }
            all.insert(key, b"new".to_vec());
        }
        assert_maps(&instance, &all).await;
        entries(&instance);
    });
}

#[test]
fn the_removal_of_deleted_rows_goes_on_behind_a_long_block() {
    run(async {
        let mut world = World::on(EngineKind::Sstable, 1);
        (world.table, world.part_bytes) = (maps(), PART_BYTES);
        let instance = world.boot(1).await.unwrap();
        let mut update = PartitionUpdateBuilder::new();
        for ck in 0..600 {
            let bytes = if ck % 200 == 100 { LONG_BYTES + 1 } else { 200 };
            let mut row = RowBuilder::new();
            row.element(MAP, &vec![1; bytes], CellRef::live(WriteTime(1), b""));
            update.row(ClusteringKey::new(&clustering(ck)), row.take());
        }
        import(&instance, update.finish()).await;
        let long_entries = || {
            let entries = stored(&instance).into_iter();
            entries
                .filter(|(_, value)| value.len() > LONG_BYTES)
                .count()
        };
        let before = long_entries();
        assert!(before >= 3);

        let mut update = PartitionUpdateBuilder::new();
        for (first, last) in [(0, 199), (250, 399)] {
            update.delete_range(RangeTombstone {
                start: bound(first, BoundKind::StartInclusive),
                end: bound(last, BoundKind::EndInclusive),
                deletion: deletion(&instance, 2),
            });
        }
        import(&instance, update.finish()).await;
        assert_eq!(long_entries(), before / 3);

        let mut update = PartitionUpdateBuilder::new();
        update.delete_partition(deletion(&instance, 3));
        import(&instance, update.finish()).await;
        // Only tombstones remain.
        let left = (long_entries(), stored(&instance).len());
        assert!(left.0 == 0 && left.1 < 10, "{left:?}");
    });
}

#[test]
fn a_damaged_piece_costs_its_value() {
    let mut damaged_pieces = 0;
    for seed in 0..8 {
        run(async {
            let mut world = world(seed, PART_BYTES);
            let instance = world.boot(1).await.unwrap();
            let value = vec![1; 1 << 20];
            for key in 0..4 {
                import(&instance, elements(1, MAP, &[(key, &value)])).await;
            }
            let before = stored(&instance);
            world.cut_power(Some(instance));
            assert!(world.disk.damage(Path::new("/node/engine"), seed));
            let Ok(instance) = world.boot(1).await else {
                return; // It was an entry of the store itself.
            };
            let engine = instance.storage.engine().snapshot();
            let damaged = before.iter().find(|(key, _)| engine.get(key).is_err());
            if damaged.is_none_or(|(_, value)| value.len() < PART_BYTES) {
                return; // It was no piece.
            }
            // An SSTable knows only the range of a lost block's keys, so older pieces in that range are refused too.
            let mut expected = 1;
            if world.engine == EngineKind::Sstable {
                instance.storage.compact().await.unwrap();
                let engine = instance.storage.engine();
                assert_eq!(engine.damage().lost.len(), 1, "seed {seed}");
                let pieces = Vec::from_iter(before.iter().filter(|it| it.1.len() >= PART_BYTES));
                let is_lost =
                    |value: &&[&(Bytes, Bytes)]| value.iter().any(|it| engine.get(&it.0).is_err());
                expected = pieces.chunks(pieces.len() / 4).filter(is_lost).count();
            }
            let mut failed = 0;
            for key in 0..4_i32 {
                let mut columns = ColumnSet::new();
                columns.insert_element(MAP, &key.to_be_bytes());
                match read(&instance, Some(columns)).await {
                    Ok(output) => assert_eq!(seen(&output, MAP)[&key], value),
                    Err(error) => {
                        assert!(error.is_damage_or_loss(), "{error}");
                        failed += 1;
                    }
                }
            }
            assert_eq!(failed, expected, "seed {seed}");
            damaged_pieces += 1;
        });
    }
    assert!(damaged_pieces > 3, "{damaged_pieces}");
}

/// The newest cell of each element, and the newest deletion of its map.
#[derive(Default)]
struct Model {
    elements: BTreeMap<i32, (i64, Option<Vec<u8>>)>,
    deleted: i64,
}

impl Model {
    fn seen(&self) -> BTreeMap<i32, Vec<u8>> {
        let younger = self
            .elements
            .iter()
            .filter(|(_, (time, _))| *time > self.deleted);
        younger
            .filter_map(|(key, (_, value))| Some((*key, value.clone()?)))
            .collect()
    }
}

#[test]
fn elements_that_change_at_random_are_those_of_the_model() {
    for seed in 0..24 {
        run(async {
            let mut world = world(seed, [9, 40, 200][seed as usize % 3]);
            world.gc_grace_s = [0, 1_000][seed as usize % 2];
            let mut instance = world.boot(1).await.unwrap();
            let mut rng = world.rng.fork("elements");
            let mut models = [Model::default(), Model::default()];
            for time in 1..300 {
                let which = rng.index(2);
                let (column, model) = ([FIXED, MAP][which], &mut models[which]);
                let mut row = RowBuilder::new();
                let now = deletion(&instance, time);
                if rng.one_in(40) {
                    model.deleted = time - 1;
                    row.collection_deletion(
                        column,
                        Deletion {
                            timestamp: WriteTime(time - 1),
                            ..now
                        },
                    );
                }
                let mut keys: Vec<i32> = (0..=rng.below(4)).map(|_| rng.below(40) as i32).collect();
                keys.sort_unstable();
                keys.dedup();
                for key in keys {
                    let value = (!rng.one_in(3)).then(|| vec![key as u8; rng.below(60) as usize]);
                    let cell = match &value {
                        Some(value) => CellRef::live(WriteTime(time), value),
                        None => CellRef::tombstone(WriteTime(time), now.deleted_at),
                    };
                    row.element(column, &key.to_be_bytes(), cell);
                    model.elements.insert(key, (time, value));
                }
                let mut update = PartitionUpdateBuilder::new();
                if column == FIXED {
                    update.static_row(row.take())
                } else {
                    update.row(ClusteringKey::new(&clustering(1)), row.take())
                };
                apply(&instance, update.finish()).await;
                match rng.below(30) {
                    0..4 => flush(&instance).await,
                    4 => instance.storage.compact().await.unwrap(),
                    5 => tokio::time::sleep(Duration::from_secs(1_000)).await,
                    6 => {
                        let last = instance.shards[0].status().accepted;
                        instance.shards[0].durable(last).await.unwrap();
                        world.cut_power(Some(instance));
                        instance = world.boot(1).await.unwrap();
                    }
                    _ => {}
                }
                let output = read(&instance, None).await.unwrap();
                for (column, model) in [FIXED, MAP].into_iter().zip(&models) {
                    assert_eq!(
                        seen(&output, column),
                        model.seen(),
                        "seed {seed}, write {time}, {column:?}"
                    );
                }
            }
        });
    }
}

also_on_sstable!(
    a_row_grows_without_end_and_a_change_costs_its_part,
    the_log_of_a_process_that_never_flushed_a_large_row_is_replayed,
    a_row_that_has_become_small_is_whole_again,
    deletions_take_every_part_along,
    a_row_that_outgrows_its_page_is_not_put_together,
    a_row_that_no_page_can_hold_is_read_by_its_elements,
    a_value_of_megabytes_lies_in_pieces_that_come_and_go_with_it,
    a_merge_reads_no_long_value_beside_the_new_one,
    the_pieces_of_an_expired_value_go_with_a_compaction,
    a_value_that_an_older_version_stored_whole_is_divided_when_its_part_is_written,
    a_damaged_piece_costs_its_value,
    elements_that_change_at_random_are_those_of_the_model,
);
