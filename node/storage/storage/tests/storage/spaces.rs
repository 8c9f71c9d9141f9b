//! Spaces: numbers that never come back, dead ranges, reclaim; imports and tombstone GC of tombstones.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::time::Duration;

use backend::Direction;
use cql_types::{ShardId, Space, Token, WriteTime};
use node_env::simulation::run;
use node_env::{Deadline, TaskGroup};
use node_storage::{Owner, SpaceOptions, SpaceRange, Storage, WriteBatch, WriteError};

use crate::model::{Batch, Col, Write};
use crate::world::{Instance, SPACE, World, token, write_batch};

fn insert(pk: i32, ck: i32, time: i64) -> Batch {
    Batch {
        time,
        writes: vec![(
            pk,
            Write::Insert {
                ck,
                cells: vec![(Col::V, Some("v".to_owned()))],
            },
        )],
    }
}

async fn apply(instance: &Instance, batch: &Batch) {
    let pk = batch.writes[0].0;
    let store = &instance.shards[instance.owner(pk)];
    let bytes = write_batch(
        &instance.table,
        batch,
        instance.env.clock.expiry_seconds().0,
    );
    store.admit(bytes.encoded_len()).await.unwrap();
    let position = store.apply(bytes).unwrap();
    store.durable(position).await.unwrap();
}

async fn settle() {
    tokio::time::sleep(Duration::from_secs(3)).await;
}

/// Keys of the engine that belong to a space.
fn stored(instance: &Instance, space: Space) -> usize {
    let (start, end) = (space.0.to_be_bytes(), (space.0 + 1).to_be_bytes());
    let snapshot = instance.storage.engine().snapshot();
    let mut scan = snapshot
        .scan(
            Bound::Included(&start[..]),
            Bound::Excluded(&end[..]),
            Direction::Forward,
        )
        .unwrap();
    std::iter::from_fn(|| scan.next().unwrap()).count()
}

#[test]
fn numbers_are_never_given_twice() {
    run(async {
        let mut world = World::new(1);
        let mut given = BTreeSet::new();
        for _ in 0..4 {
            let instance = world.boot(1).await.unwrap();
            for _ in 0..100 {
                let space = instance.storage.new_space().await.unwrap();
                assert!(space >= Space::FIRST_DYNAMIC && space.is_for_data());
                assert!(given.insert(space), "{space} twice");
            }
            world.cut_power(Some(instance));
        }
    });
}

#[test]
fn the_spaces_of_the_store_take_no_rows() {
    run(async {
        let mut world = World::new(2);
        let instance = world.boot(1).await.unwrap();
        let batch = write_batch(&instance.table, &insert(1, 1, 1), 0);
        for space in [Space::STORE, Space::CLEANUP] {
            let (_, mutation) = batch.mutations[0].clone();
            let refused = instance.shards[0]
                .apply(WriteBatch::of(space, mutation))
                .unwrap_err();
            assert_eq!(refused, WriteError::NotForData { space });
        }
    });
}

#[test]
fn a_dead_space_is_reclaimed_and_its_frames_are_skipped() {
    run(async {
        let mut world = World::new(3);
        let instance = world.boot(2).await.unwrap();
        for pk in 0..50 {
            apply(&instance, &insert(pk, 1, 1)).await;
        }
        for store in &instance.shards {
            store.flush().await.unwrap();
        }
        assert_eq!(stored(&instance, SPACE), 50);
        // These stay in the logs.
        for pk in 50..70 {
            apply(&instance, &insert(pk, 1, 2)).await;
        }
        instance
            .storage
            .drop_range(SpaceRange::whole(SPACE))
            .await
            .unwrap();
        settle().await;
        assert_eq!(stored(&instance, SPACE), 0);
        instance.storage.purge_tombstones().await.unwrap();
        assert_eq!(
            instance.storage.dead_ranges(),
            [SpaceRange::whole(SPACE)],
            "memtables still have rows of it"
        );
        world.cut_power(Some(instance));

        let instance = world.boot(3).await.unwrap();
        assert!(instance.storage.is_dead(SPACE, Token(0)));
        assert_eq!(
            (instance.report.skipped, instance.report.mutations),
            (20, 0)
        );
        settle().await;
        assert_eq!(stored(&instance, SPACE), 0);
        instance.storage.purge_tombstones().await.unwrap();
        assert!(instance.storage.dead_ranges().is_empty());
        world.cut_power(Some(instance));

        let instance = world.boot(1).await.unwrap();
        assert!(
            instance.storage.dead_ranges().is_empty(),
            "the mark is back"
        );
    });
}

/// Without the mark nobody could say of the frames whether their table was dropped, or its definition lost.
#[test]
fn a_dead_space_is_known_as_long_as_a_log_names_it() {
    run(async {
        let mut world = World::new(5);
        let instance = world.boot(1).await.unwrap();
        let dropped = Space(1_030);
        for space in [SPACE, dropped] {
            let batch = write_batch(&instance.table, &insert(1, 1, 1), 0);
            let (_, mutation) = batch.mutations[0].clone();
            let batch = WriteBatch::of(space, mutation);
            let position = instance.shards[0].apply(batch).unwrap();
            instance.shards[0].durable(position).await.unwrap();
        }
        instance
            .storage
            .drop_range(SpaceRange::whole(dropped))
            .await
            .unwrap();
        world.cut_power(Some(instance));

        let env = world.machine.boot();
        let factory = world.factory();
        let storage = Storage::open(&env, world.options(1), &*factory).unwrap();
        let tasks = TaskGroup::new("storage");
        let (local, _) = storage.open_local().await.unwrap();
        tasks.spawn("local", local.run()).unwrap();
        let (mut replayed, report) = storage
            .replay(|_, _, _| Owner::Shard(ShardId(0)))
            .await
            .unwrap();
        assert_eq!((report.skipped, report.mutations), (1, 1));
        storage.purge_tombstones().await.unwrap();
        assert!(storage.is_dead(dropped, Token(0)), "the log is still there");
        let shard = storage.open_shard(ShardId(0), replayed.remove(0));
        tasks.spawn("shard", shard.run()).unwrap();
        shard.flush().await.unwrap();
        settle().await;
        storage.purge_tombstones().await.unwrap();
        assert!(!storage.is_dead(dropped, Token(0)));
    });
}

#[test]
fn a_flush_leaves_dead_rows_out() {
    run(async {
        let mut world = World::new(4);
        let instance = world.boot(1).await.unwrap();
        let mut keys: Vec<i32> = (0..20).collect();
        keys.sort_by_key(|pk| token(*pk));
        for pk in &keys {
            apply(&instance, &insert(*pk, 1, 1)).await;
        }
        // The lower half of the tokens has moved away.
        let last = token(keys[9]);
        instance
            .storage
            .drop_range(SpaceRange {
                space: SPACE,
                first: Token::MIN,
                last,
            })
            .await
            .unwrap();
        instance.shards[0].flush().await.unwrap();
        assert_eq!(stored(&instance, SPACE), 10);
        assert_eq!(instance.storage.counters().flush_skipped_dead.get(), 10);
    });
}

#[test]
fn imports_merge_with_what_is_there() {
    run(async {
        let mut world = World::new(5);
        let instance = world.boot(1).await.unwrap();
        apply(&instance, &insert(1, 1, 10)).await;
        instance.shards[0].flush().await.unwrap();
        let delete = Batch {
            time: 5,
            writes: vec![
                (1, Write::DeleteRow { ck: 1 }),
                (
                    1,
                    Write::Insert {
                        ck: 2,
                        cells: Vec::new(),
                    },
                ),
            ],
        };
        instance
            .storage
            .import(write_batch(&instance.table, &delete, 0).mutations)
            .await
            .unwrap();
        let (seen, _) = instance.partition(1).await.unwrap();
        assert_eq!(seen.rows.into_keys().collect::<Vec<_>>(), [1, 2]);
    });
}

#[test]
fn range_and_partition_tombstones_go_after_their_grace_and_what_they_shadow_before() {
    run(async {
        let mut world = World::new(6);
        world.gc_grace_s = 100;
        world.memtable_bytes = 16 << 20;
        let instance = world.boot(1).await.unwrap();
        for ck in 0..300 {
            apply(&instance, &insert(1, ck, 1)).await;
        }
        apply(&instance, &insert(2, 1, 1)).await;
        instance.shards[0].flush().await.unwrap();
        assert_eq!(stored(&instance, SPACE), 301);
        let delete = Batch {
            time: 5,
            writes: vec![
                (
                    1,
                    Write::DeleteRange {
                        from: 10,
                        to: 1_000,
                    },
                ),
                (2, Write::DeletePartition),
            ],
        };
        apply(&instance, &delete).await;
        instance.shards[0].flush().await.unwrap();
        // Ten rows, a header and a chunk; the header of the other partition.
        assert_eq!(stored(&instance, SPACE), 10 + 2 + 1);
        instance.storage.purge_tombstones().await.unwrap();
        assert_eq!(instance.storage.counters().tombstones_purged.get(), 0);
        tokio::time::sleep(Duration::from_secs(200)).await;
        instance.storage.purge_tombstones().await.unwrap();
        assert_eq!(instance.storage.counters().tombstones_purged.get(), 2);
        assert_eq!(stored(&instance, SPACE), 10);
        assert_eq!(stored(&instance, Space(u32::MAX - 1)), 0);
        let (seen, _) = instance.partition(1).await.unwrap();
        assert_eq!(
            seen.rows.into_keys().collect::<Vec<_>>(),
            (0..10).collect::<Vec<_>>()
        );
    });
}

#[test]
fn a_range_tombstone_waits_for_older_writes_in_memory() {
    run(async {
        let mut world = World::new(7);
        world.gc_grace_s = 0;
        let instance = world.boot(1).await.unwrap();
        apply(
            &instance,
            &Batch {
                time: 10,
                writes: vec![(1, Write::DeleteRange { from: 0, to: 9 })],
            },
        )
        .await;
        instance.shards[0].flush().await.unwrap();
        apply(&instance, &insert(1, 5, 3)).await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        instance.storage.purge_tombstones().await.unwrap();
        assert_eq!(instance.storage.counters().tombstones_purged.get(), 0);
        assert!(instance.partition(1).await.unwrap().0.is_empty());
        instance.shards[0].flush().await.unwrap();
        assert!(instance.partition(1).await.unwrap().0.is_empty());
        tokio::time::sleep(Duration::from_secs(200)).await;
        assert_eq!(
            instance.storage.counters().tombstones_purged.get(),
            1,
            "the clean-up comes by itself"
        );
        assert_eq!(stored(&instance, SPACE), 0);
    });
}

#[test]
fn large_deletes_are_carried_out_in_parts() {
    run(async {
        let mut world = World::new(8);
        world.memtable_bytes = 64 << 20;
        let instance = world.boot(1).await.unwrap();
        for chunk in 0..120 {
            let writes = (0..100)
                .map(|ck| {
                    (
                        1,
                        Write::Insert {
                            ck: chunk * 100 + ck,
                            cells: Vec::new(),
                        },
                    )
                })
                .collect();
            apply(&instance, &Batch { time: 1, writes }).await;
        }
        instance.shards[0].flush().await.unwrap();
        apply(
            &instance,
            &Batch {
                time: 5,
                writes: vec![(1, Write::DeletePartition)],
            },
        )
        .await;
        instance.shards[0].flush().await.unwrap();
        let left = stored(&instance, SPACE);
        assert!(
            left > 1_000,
            "{left} rows: the flush did everything at once"
        );
        assert!(instance.partition(1).await.unwrap().0.is_empty());
        instance.storage.purge_tombstones().await.unwrap();
        assert_eq!(stored(&instance, SPACE), 1, "only the header is left");
    });
}

#[test]
fn a_row_that_lives_and_dies_in_memory_costs_nothing_at_flush() {
    run(async {
        let mut world = World::new(9);
        world.gc_grace_s = 0;
        let instance = world.boot(1).await.unwrap();
        for ck in 0..100 {
            apply(&instance, &insert(1, ck, 1)).await;
            apply(
                &instance,
                &Batch {
                    time: 2,
                    writes: vec![(1, Write::DeleteRow { ck })],
                },
            )
            .await;
        }
        instance.shards[0].flush().await.unwrap();
        assert_eq!(stored(&instance, SPACE), 0);
        assert_eq!(instance.storage.counters().rows_dropped.get(), 100);
    });
}

#[test]
fn compactions_purge_what_flushes_could_not() {
    run(async {
        let mut world = World::new(10);
        world.gc_grace_s = 100;
        let instance = world.boot(1).await.unwrap();
        apply(
            &instance,
            &Batch {
                time: 2,
                writes: vec![(1, Write::DeleteRow { ck: 1 })],
            },
        )
        .await;
        instance.shards[0].flush().await.unwrap();
        assert_eq!(stored(&instance, SPACE), 1);
        tokio::time::sleep(Duration::from_secs(300)).await;
        instance
            .storage
            .engine()
            .compact(backend::CompactionGoal::Everything)
            .unwrap();
        assert_eq!(stored(&instance, SPACE), 0);
        assert_eq!(
            instance.storage.counters().rows_purged_by_compaction.get(),
            1
        );
    });
}

#[test]
fn the_owner_may_say_that_a_table_is_gone() {
    run(async {
        let mut world = World::new(11);
        let instance = world.boot(1).await.unwrap();
        apply(&instance, &insert(1, 1, 77)).await;
        world.cut_power(Some(instance));
        let env = world.machine.boot();
        let factory = world.factory();
        let storage = Storage::open(&env, world.options(1), &*factory).unwrap();
        storage.set_space_options([(SPACE, SpaceOptions::with_grace(1))]);
        drop(storage.open_local().await.unwrap());
        let (_, report) = storage.replay(|_, _, _| Owner::Gone).await.unwrap();
        assert_eq!((report.skipped, report.mutations), (1, 0));
        assert_eq!(
            storage.largest_assigned(),
            Some(WriteTime(77)),
            "the clock must start above it all the same"
        );
    });
}

#[test]
fn everything_closes_in_order() {
    run(async {
        let mut world = World::new(12);
        let soon = || Deadline::after(Duration::from_secs(10));
        let instance = world.boot(2).await.unwrap();
        apply(&instance, &insert(1, 1, 5)).await;
        for store in instance.shards.iter().chain([&instance.local]) {
            store.close(soon()).await.unwrap();
        }
        instance.storage.close(soon()).await.unwrap();
        drop(instance);
        world.machine.crash(node_env::files::Crash::Process);
        let instance = world.boot(1).await.unwrap();
        assert_eq!(instance.report.frames, 0, "everything was flushed");
        assert_eq!(instance.storage.largest_assigned(), Some(WriteTime(5)));
        assert_eq!(instance.partition(1).await.unwrap().0.rows.len(), 1);
    });
}

also_on_sstable!(
    numbers_are_never_given_twice,
    the_spaces_of_the_store_take_no_rows,
    a_dead_space_is_reclaimed_and_its_frames_are_skipped,
    a_dead_space_is_known_as_long_as_a_log_names_it,
    a_flush_leaves_dead_rows_out,
    imports_merge_with_what_is_there,
    range_and_partition_tombstones_go_after_their_grace_and_what_they_shadow_before,
    a_range_tombstone_waits_for_older_writes_in_memory,
    large_deletes_are_carried_out_in_parts,
    compactions_purge_what_flushes_could_not,
    the_owner_may_say_that_a_table_is_gone,
    everything_closes_in_order,
);

#[test]
fn a_flush_of_the_system_tables_leaves_no_row_under_a_tombstone() {
    run(async {
        let mut world = World::new(7);
        world.memtable_bytes = 16 << 20;
        let env = world.machine.boot();
        let storage = Storage::open(&env, world.options(1), &*world.factory()).unwrap();
        let tasks = TaskGroup::new("storage");
        let (local, _) = storage.open_local().await.unwrap();
        tasks.spawn("local", local.run()).unwrap();
        let (space, table) = (Space(20), crate::world::table());
        let delete = Batch {
            time: 5,
            writes: vec![(1, Write::DeletePartition)],
        };
        let inserts = Vec::from_iter((0..10_100).map(|ck| insert(1, ck, 1)));
        for batches in [inserts, vec![delete]] {
            for batch in &batches {
                let mut batch = write_batch(&table, batch, env.clock.expiry_seconds().0);
                batch.mutations[0].0 = space;
                local.admit(batch.encoded_len()).await.unwrap();
                local.apply(batch).unwrap();
            }
            local.flush().await.unwrap();
        }
        let (start, end) = (space.0.to_be_bytes(), (space.0 + 1).to_be_bytes());
        let (start, end) = (Bound::Included(&start[..]), Bound::Excluded(&end[..]));
        let snapshot = storage.engine().snapshot();
        let mut scan = snapshot.scan(start, end, Direction::Forward).unwrap();
        let entries = std::iter::from_fn(|| scan.next().unwrap());
        assert_eq!(entries.count(), 1, "only the header is left");
    });
}
