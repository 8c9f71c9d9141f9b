//! Tombstone GC of tombstones: beside dropped tables, large partitions, flushes and late writes.
//!
//! What it does is counted in rows, so that no test depends on how fast anything is.

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use backend::{CompactionGoal, Direction};
use cql_types::Space;
use node_env::TaskGroup;
use node_env::simulation::run;
use node_storage::{SpaceRange, WriteBatch};
use rstest::rstest;

use crate::model::{Batch, Col, Write};
use crate::row_cache::row_command;
use crate::world::{Instance, SPACE, World, clustering, write_batch};

/// Rows that one slice of tombstone GC looks at.
const SLICE: u64 = 16_384;

/// A partition that takes several slices.
const LARGE: i32 = 40_000;

async fn apply(instance: &Instance, time: i64, writes: Vec<(i32, Write)>) {
    let batch = Batch { time, writes };
    let store = &instance.shards[0];
    let bytes = write_batch(
        &instance.table,
        &batch,
        instance.env.clock.expiry_seconds().0,
    );
    store.admit(bytes.encoded_len()).await.unwrap();
    store.apply(bytes).unwrap();
}

/// Many writes, in batches that the log takes.
async fn apply_all(instance: &Instance, time: i64, writes: impl Iterator<Item = (i32, Write)>) {
    let writes: Vec<_> = writes.collect();
    for some in writes.chunks(80) {
        apply(instance, time, some.to_vec()).await;
    }
}

/// Rows without values.
async fn insert(instance: &Instance, time: i64, pk: i32, rows: std::ops::Range<i32>) {
    let cells = Vec::new();
    let rows = rows.map(|ck| {
        (
            pk,
            Write::Insert {
                ck,
                cells: cells.clone(),
            },
        )
    });
    apply_all(instance, time, rows).await;
}

async fn boot(seed: u64, gc_grace_s: u32) -> (World, Instance) {
    let mut world = World::new(seed);
    world.gc_grace_s = gc_grace_s;
    world.memtable_bytes = 256 << 20;
    let instance = world.boot(1).await.unwrap();
    (world, instance)
}

/// Keys of the engine from a space on up to the next one.
fn stored(instance: &Instance, space: Space) -> usize {
    let (start, end) = (space.0.to_be_bytes(), (space.0 + 1).to_be_bytes());
    let snapshot = instance.storage.engine().snapshot();
    let bounds = (Bound::Included(&start[..]), Bound::Excluded(&end[..]));
    let mut scan = snapshot
        .scan(bounds.0, bounds.1, Direction::Forward)
        .unwrap();
    std::iter::from_fn(|| scan.next().unwrap()).count()
}

/// Lets time pass until tombstone GC has looked at so many rows.
async fn until_looked_at(instance: &Instance, rows: u64) {
    while instance.storage.counters().tombstone_gc_rows.get() < rows {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[test]
fn one_tombstone_gc_purges_tombstones_and_forgets_dropped_tables() {
    run(async {
        let (_world, instance) = boot(1, 100).await;
        apply(&instance, 5, vec![(1, Write::DeletePartition)]).await;
        instance.shards[0].flush().await.unwrap();
        for dropped in [Space(1_030), Space(1_029)] {
            instance
                .storage
                .drop_range(SpaceRange::whole(dropped))
                .await
                .unwrap();
        }
        tokio::time::sleep(Duration::from_secs(200)).await;
        assert_eq!(instance.storage.counters().tombstones_purged.get(), 1);
        assert!(instance.storage.dead_ranges().is_empty());
        let entries = stored(&instance, Space::STORE);
        assert_eq!(entries, 4, "positions, segment and write time");
        assert_eq!(stored(&instance, SPACE), 0);
    });
}

/// After a restart, nobody describes a dropped table that an automatic snapshot keeps.
#[test]
fn the_tombstones_of_an_unknown_table_are_looked_at_once_a_day() {
    run(async {
        let (_world, instance) = boot(1, 100).await;
        let (time, writes) = (5, vec![(1, Write::DeletePartition)]);
        let now = instance.env.clock.expiry_seconds().0;
        let mut rows = write_batch(&instance.table, &Batch { time, writes }, now).mutations;
        rows[0].0 = Space(1_030);
        instance.storage.import(rows).await.unwrap();
        let ingests = || instance.storage.engine().stats().ingests;
        let before = ingests();
        tokio::time::sleep(Duration::from_secs(6 * 3_600)).await;
        assert_eq!(ingests() - before, 1);
    });
}

#[test]
fn a_large_partition_holds_up_no_other_and_is_cleaned_as_well() {
    run(async {
        let (_world, instance) = boot(2, 100).await;
        let small = 2..202;
        let all = std::iter::once(1).chain(small.clone());
        apply_all(&instance, 5, all.map(|pk| (pk, Write::DeletePartition))).await;
        insert(&instance, 10, 1, 0..LARGE).await;
        instance.shards[0].flush().await.unwrap();
        tokio::time::sleep(Duration::from_secs(101)).await;
        while instance.storage.counters().tombstones_purged.get() < small.len() as u64 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let looked_at = instance.storage.counters().tombstone_gc_rows.get();
        assert!(looked_at <= 2 * SLICE, "{looked_at} rows came first");
        instance.storage.purge_tombstones().await.unwrap();
        assert_eq!(instance.storage.counters().tombstones_purged.get(), 201);
        assert_eq!(stored(&instance, SPACE), LARGE as usize);
        let looked_at = instance.storage.counters().tombstone_gc_rows.get();
        assert!(
            looked_at < LARGE as u64 + 1_000,
            "{looked_at} rows: a walk began again at its first row"
        );
    });
}

#[test]
fn a_flush_waits_for_one_gc_batch_at_most() {
    run(async {
        let (_world, instance) = boot(3, 100).await;
        apply(&instance, 5, vec![(1, Write::DeletePartition)]).await;
        insert(&instance, 10, 1, 0..LARGE).await;
        instance.shards[0].flush().await.unwrap();
        tokio::time::sleep(Duration::from_secs(101)).await;
        for (ck, wanted) in [(1, 1_000), (2, SLICE + 1_000)] {
            until_looked_at(&instance, wanted).await;
            insert(&instance, 20, 2, ck..ck + 1).await;
            let before = instance.storage.counters().tombstone_gc_rows.get();
            instance.shards[0].flush().await.unwrap();
            let meanwhile = instance.storage.counters().tombstone_gc_rows.get() - before;
            assert!(meanwhile <= SLICE, "{meanwhile} rows went first");
        }
        assert_eq!(
            instance.storage.counters().tombstones_purged.get(),
            0,
            "it is not done yet"
        );
    });
}

/// Each partition takes a step of its own, as it takes reads of the disk on a large node.
#[test]
fn a_flush_does_not_wait_for_a_round_over_many_partitions() {
    const PARTITIONS: i32 = 8_000;
    run(async {
        let (_world, instance) = boot(3, 100).await;
        let deletions = (0..PARTITIONS).map(|pk| (pk, Write::DeletePartition));
        apply_all(&instance, 5, deletions).await;
        instance.shards[0].flush().await.unwrap();
        tokio::time::sleep(Duration::from_secs(101)).await;
        // These rows let tombstone GC go before the next flush.
        insert(&instance, 10, -1, 0..LARGE).await;
        instance.shards[0].flush().await.unwrap();
        until_looked_at(&instance, 1).await;
        insert(&instance, 20, -1, 0..1).await;
        instance.shards[0].flush().await.unwrap();
        let purged = || instance.storage.counters().tombstones_purged.get();
        assert!(purged() < PARTITIONS as u64 / 2, "{} went first", purged());
        instance.storage.purge_tombstones().await.unwrap();
        assert_eq!(purged(), PARTITIONS as u64);
    });
}

#[test]
fn the_tombstone_gc_keeps_up_though_merges_never_pause() {
    run(async {
        let (_world, instance) = boot(4, 100).await;
        insert(&instance, 5, 1, 0..LARGE).await;
        instance.shards[0].flush().await.unwrap();
        apply(&instance, 10, vec![(1, Write::DeletePartition)]).await;
        let writers = TaskGroup::new("writers");
        for pk in 2..5 {
            let (storage, table) = (instance.storage.clone(), Arc::clone(&instance.table));
            let write = async move {
                for time in 20..=i64::MAX {
                    let cells = Vec::new();
                    let rows = (0..500).map(|ck| {
                        (
                            pk,
                            Write::Insert {
                                ck,
                                cells: cells.clone(),
                            },
                        )
                    });
                    let batch = Batch {
                        time,
                        writes: rows.collect(),
                    };
                    storage
                        .import(write_batch(&table, &batch, 0).mutations)
                        .await
                        .unwrap();
                }
            };
            writers.spawn(format!("writer {pk}"), write).unwrap();
        }
        instance.shards[0].flush().await.unwrap();
        let counters = instance.storage.counters();
        let merged_before = counters.rows_merged.get();
        let left = (LARGE as u64).saturating_sub(counters.rows_shadowed.get());
        assert!(left > 0, "the flush did it all");
        while counters.rows_shadowed.get() < LARGE as u64 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let merged = counters.rows_merged.get() - merged_before;
        assert!(
            merged < left + 2 * SLICE,
            "{merged} rows were merged while {left} waited to go"
        );
    });
}

#[rstest]
fn a_row_that_a_compaction_drops_does_not_come_back_from_the_row_cache(
    #[values(false, true)] is_read_after_the_deletion: bool,
) {
    run(async {
        let (_world, instance) = boot(6, 100).await;
        let last = row_command(&instance.table, 1, &clustering(LARGE - 1));
        let rows = async || instance.read(0, &last).await.unwrap().result.row_count();
        insert(&instance, 5, 1, 0..LARGE).await;
        instance.shards[0].flush().await.unwrap();
        if !is_read_after_the_deletion {
            // A read that needs the disk fills only the block cache.
            rows().await;
            assert_eq!((rows().await, instance.storage.cached_rows()), (1, 1));
        }
        apply(&instance, 10, vec![(1, Write::DeletePartition)]).await;
        instance.shards[0].flush().await.unwrap();
        if is_read_after_the_deletion {
            assert_eq!(rows().await, 0);
        }
        let counters = instance.storage.counters();
        assert!(counters.rows_shadowed.get() < LARGE as u64);
        instance
            .storage
            .engine()
            .compact(CompactionGoal::Everything)
            .unwrap();
        assert_eq!(instance.storage.cached_rows(), 0);
        tokio::time::sleep(Duration::from_secs(300)).await;
        instance.storage.purge_tombstones().await.unwrap();
        assert_eq!((counters.tombstones_purged.get(), rows().await), (1, 0));
    });
}

#[test]
fn an_older_write_that_is_flushed_behind_a_walk_does_not_come_back() {
    run(async {
        let (_world, instance) = boot(5, 100).await;
        apply(&instance, 1_000, vec![(1, Write::DeletePartition)]).await;
        insert(&instance, 2_000, 1, 10..LARGE).await;
        instance.shards[0].flush().await.unwrap();
        tokio::time::sleep(Duration::from_secs(101)).await;
        until_looked_at(&instance, SLICE / 2).await;
        // The walk has been here.
        insert(&instance, 5, 1, 0..1).await;
        instance.shards[0].flush().await.unwrap();
        assert_eq!(instance.storage.counters().tombstones_purged.get(), 0);
        for _ in 0..3 {
            tokio::time::sleep(Duration::from_secs(200)).await;
            let (seen, _) = instance.partition(1).await.unwrap();
            assert_eq!(seen.rows.keys().next(), Some(&10));
        }
        assert_eq!(instance.storage.counters().tombstones_purged.get(), 1);
        assert_eq!(stored(&instance, SPACE), LARGE as usize - 10);
    });
}

#[test]
fn compactions_take_rows_under_a_partition_deletion_along() {
    run(async {
        let (_world, instance) = boot(6, 864_000).await;
        tokio::time::sleep(Duration::from_secs(100)).await;
        insert(&instance, 5, 1, 0..LARGE).await;
        insert(&instance, 20, 1, LARGE..LARGE + 10).await;
        instance.shards[0].flush().await.unwrap();
        apply(&instance, 10, vec![(1, Write::DeletePartition)]).await;
        instance.shards[0].flush().await.unwrap();
        let before = instance.storage.counters().tombstone_gc_rows.get();
        instance
            .storage
            .engine()
            .compact(CompactionGoal::Everything)
            .unwrap();
        assert_eq!(
            stored(&instance, SPACE),
            1 + 10,
            "the header and younger rows"
        );
        assert_eq!(instance.storage.counters().tombstone_gc_rows.get(), before);
    });
}

#[test]
fn compactions_purge_static_rows_and_headers_without_anything() {
    run(async {
        let (_world, instance) = boot(7, 100).await;
        let delete = |pk| (pk, Write::Static { value: None });
        apply_all(&instance, 5, (0..50).map(delete)).await;
        instance.shards[0].flush().await.unwrap();
        assert_eq!(stored(&instance, SPACE), 50);
        tokio::time::sleep(Duration::from_secs(200)).await;
        instance
            .storage
            .engine()
            .compact(CompactionGoal::Everything)
            .unwrap();
        assert_eq!(stored(&instance, SPACE), 0);
    });
}

#[test]
fn an_idle_node_with_deletions_in_local_tables_writes_nothing() {
    run(async {
        let (_world, instance) = boot(8, 100).await;
        let local = Space(20);
        for pk in 0..20 {
            let batch = Batch {
                time: 5,
                writes: vec![(pk, Write::DeletePartition)],
            };
            let deleted_at = instance.env.clock.expiry_seconds();
            for (_, mutation) in write_batch(&instance.table, &batch, deleted_at.0).mutations {
                let batch = WriteBatch::of(local, mutation);
                instance.local.admit(batch.encoded_len()).await.unwrap();
                instance.local.apply(batch).unwrap();
            }
        }
        instance.local.flush().await.unwrap();
        tokio::time::sleep(Duration::from_secs(200)).await;
        assert_eq!(stored(&instance, local), 0);
        let before = instance.storage.engine().stats().ingests;
        tokio::time::sleep(Duration::from_secs(10_000)).await;
        assert_eq!(instance.storage.engine().stats().ingests, before);
    });
}

#[test]
fn a_damaged_row_costs_itself_and_no_flush() {
    run(async {
        let (world, instance) = boot(9, 100).await;
        insert(&instance, 5, 1, 0..1).await;
        instance.shards[0].flush().await.unwrap();
        let engine = world.options(1).directory.join("engine");
        // One of the entries is the row; the others are read at a start only.
        for seed in 0.. {
            assert!(world.disk.damage(&engine, seed));
            if instance.partition(1).await.is_err() {
                break;
            }
        }
        let cells = vec![(Col::V, Some("new".to_owned()))];
        apply(&instance, 10, vec![(1, Write::Update { ck: 0, cells })]).await;
        instance.shards[0].flush().await.unwrap();
        let (seen, _) = instance.partition(1).await.unwrap();
        assert_eq!(seen.rows[&0].0.as_deref(), Some("new"));
    });
}

#[test]
fn what_makes_no_sense_is_kept_aside_and_holds_up_nobody() {
    run(async {
        let (_world, instance) = boot(10, 100).await;
        apply(
            &instance,
            5,
            (0..20).map(|pk| (pk, Write::DeletePartition)).collect(),
        )
        .await;
        instance.shards[0].flush().await.unwrap();
        let engine = instance.storage.engine();
        let space = SPACE.0.to_be_bytes();
        let mut headers = engine
            .snapshot()
            .scan(
                Bound::Included(&space),
                Bound::Unbounded,
                Direction::Forward,
            )
            .unwrap();
        let (header, _) = headers.next().unwrap().unwrap();
        let mut ingest = engine.ingest().unwrap();
        ingest.put(&header, b"no header").unwrap();
        ingest.finish().unwrap();

        tokio::time::sleep(Duration::from_secs(200)).await;
        assert_eq!(instance.storage.counters().tombstones_purged.get(), 19);
        assert_eq!(instance.storage.counters().damaged.get(), 1);
        assert_eq!(stored(&instance, SPACE), 1);
        assert_eq!(stored(&instance, Space::DAMAGED), 0);

        apply(
            &instance,
            10,
            (0..20).map(|pk| (pk, Write::DeletePartition)).collect(),
        )
        .await;
        instance.shards[0].flush().await.unwrap();
        assert_eq!(instance.storage.counters().damaged.get(), 2);
        let kept = [&Space::DAMAGED.0.to_be_bytes()[..], &header].concat();
        assert_eq!(
            engine.get(&kept).unwrap().as_deref(),
            Some(&b"no header"[..])
        );
        assert!(instance.partition(1).await.unwrap().0.is_empty());
    });
}

also_on_sstable!(
    one_tombstone_gc_purges_tombstones_and_forgets_dropped_tables,
    a_large_partition_holds_up_no_other_and_is_cleaned_as_well,
    a_flush_waits_for_one_gc_batch_at_most,
    the_tombstone_gc_keeps_up_though_merges_never_pause,
    an_older_write_that_is_flushed_behind_a_walk_does_not_come_back,
    compactions_purge_static_rows_and_headers_without_anything,
    an_idle_node_with_deletions_in_local_tables_writes_nothing,
    what_makes_no_sense_is_kept_aside_and_holds_up_nobody,
    a_dropped_row_that_was_read_leaves_the_row_cache =
        a_row_that_a_compaction_drops_does_not_come_back_from_the_row_cache(true),
);
