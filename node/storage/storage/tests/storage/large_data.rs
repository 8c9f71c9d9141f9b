//! Records of large data come and go with the data. All time is simulated.

use std::ops::Range;

use cql_types::Token;
use node_env::files::SyncPoint;
use node_env::simulation::run;
use node_storage::{
    ExportCursor, LargeKind, LargeThresholds, PART_BYTES, SmallRows, SpaceRange, WriteBatch,
};
use rstest::rstest;

use crate::expiry::{pass, rows};
use crate::model::{Batch, Write};
use crate::world::{Instance, SPACE, World, token, write_batch};

const THRESHOLDS: LargeThresholds = LargeThresholds {
    partition_bytes: 100_000,
    rows: 1_000,
    row_bytes: 10_000,
    cell_bytes: 5_000,
    elements: 100,
};

async fn boot(world: &mut World) -> Instance {
    let instance = world.boot(1).await.unwrap();
    instance.storage.set_large_thresholds(THRESHOLDS);
    instance
}

async fn store(instance: &Instance, pk: i32, range: Range<i32>, value_bytes: usize) {
    instance
        .storage
        .import(vec![rows(instance, pk, range, value_bytes, 0)])
        .await
        .unwrap();
}

async fn change(instance: &Instance, pk: i32, write: Write) {
    let clock = &instance.env.clock;
    let batch = Batch {
        time: clock.write_time().0,
        writes: vec![(pk, write)],
    };
    let batch = write_batch(&instance.table, &batch, clock.expiry_seconds().0);
    instance.storage.import(batch.mutations).await.unwrap();
}

/// Kind, keys and column of each record, once the background work is done.
async fn records(instance: &Instance) -> Vec<String> {
    pass(5).await;
    let records = instance.storage.large_records().into_iter();
    let mut lines = Vec::from_iter(records.map(|one| {
        format!(
            "{} {}/{}/{}",
            one.kind.name(),
            one.partition_key,
            one.clustering_key,
            one.column
        )
    }));
    lines.sort();
    lines
}

#[test]
fn a_partition_is_found_in_the_flush_that_takes_it_over_the_threshold() {
    for seed in 0..5 {
        run(async {
            let mut world = World::new(seed);
            let mut instance = boot(&mut world).await;
            for flush in 0..50 {
                store(&instance, 7, flush * 20..flush * 20 + 20, 1).await;
                if flush == 20 {
                    world.cut_power(Some(instance));
                    instance = boot(&mut world).await;
                }
                assert!(records(&instance).await.is_empty());
            }
            store(&instance, 7, 1_000..1_001, 1).await;
            assert_eq!(records(&instance).await, ["partition 7//"]);
            assert_eq!(instance.storage.large_records()[0].rows, 1_001);
            assert!(instance.storage.counters().large_data_scans.get() <= 3);
        });
    }
}

#[test]
fn only_the_size_threshold_counts_and_only_once() {
    run(async {
        let mut world = World::new(1);
        let instance = boot(&mut world).await;
        let counted = || instance.storage.counters().large_partitions.get();
        store(&instance, 1, 0..1_001, 1).await;
        assert_eq!((records(&instance).await.len(), counted()), (1, 0));
        store(&instance, 2, 0..101, 1_000).await;
        assert_eq!((records(&instance).await.len(), counted()), (2, 1));
        store(&instance, 2, 101..300, 1_000).await;
        instance.storage.compact().await.unwrap();
        assert_eq!((records(&instance).await.len(), counted()), (2, 1));
        store(&instance, 1, 0..101, 1_000).await;
        assert_eq!((records(&instance).await.len(), counted()), (2, 2));
    });
}

#[test]
fn small_partitions_are_only_sampled() {
    run(async {
        let mut world = World::new(1);
        let instance = boot(&mut world).await;
        let partitions = (0..5_000).map(|pk| rows(&instance, pk, 0..1, 1, 0));
        instance.storage.import(partitions.collect()).await.unwrap();
        instance.storage.compact().await.unwrap();
        assert!((50..200).contains(&instance.storage.counters().large_data_scans.get()));
        assert!(
            !world
                .machine
                .files
                .sync_counts()
                .contains_key("storage.statistics")
        );
    });
}

#[rstest]
fn records_go_with_each_kind_of_deletion(#[values(256, PART_BYTES)] part_bytes: usize) {
    run(async {
        let mut world = World::new(1);
        world.part_bytes = part_bytes;
        let instance = boot(&mut world).await;
        store(&instance, 1, 0..1, 5_000).await;
        store(&instance, 1, 1..2, 5_001).await;
        store(&instance, 1, 2..3, 100_000).await;
        change(
            &instance,
            1,
            Write::Static {
                value: Some("s".repeat(6_000)),
            },
        )
        .await;
        assert_eq!(
            records(&instance).await,
            [
                "cell 1//s",
                "cell 1/1/v",
                "cell 1/2/v",
                "partition 1//",
                "row 1/2/"
            ]
        );
        let cells = instance
            .storage
            .large_records()
            .into_iter()
            .filter(|one| one.kind == LargeKind::Cell);
        assert_eq!(
            Vec::from_iter(cells.map(|one| one.bytes)),
            [100_000, 6_000, 5_001]
        );
        change(&instance, 1, Write::DeleteRow { ck: 2 }).await;
        assert_eq!(records(&instance).await, ["cell 1//s", "cell 1/1/v"]);
        change(&instance, 1, Write::DeleteRange { from: 0, to: 1 }).await;
        assert_eq!(records(&instance).await, ["cell 1//s"]);
        change(&instance, 1, Write::DeletePartition).await;
        assert!(records(&instance).await.is_empty());
    });
}

#[test]
fn expired_rows_count_as_dead_until_their_grace_has_passed() {
    run(async {
        let mut world = World::new(1);
        world.gc_grace_s = 500;
        let instance = boot(&mut world).await;
        let mutations = vec![
            rows(&instance, 1, 0..1_001, 1, 100),
            rows(&instance, 2, 0..1, 6_000, 100),
        ];
        instance.storage.import(mutations).await.unwrap();
        assert_eq!(records(&instance).await, ["cell 2/0/v", "partition 1//"]);
        pass(100).await;
        assert_eq!(records(&instance).await, ["partition 1//"]);
        assert_eq!(instance.storage.large_records()[0].dead_rows, 1_001);
        pass(500).await;
        assert!(records(&instance).await.is_empty());
    });
}

#[test]
fn records_move_with_their_rows() {
    run(async {
        let (mut one, mut other) = (World::new(1), World::new(2));
        let (source, target) = (boot(&mut one).await, boot(&mut other).await);
        store(&source, 1, 0..1_001, 1).await;
        store(&source, 2, 0..1, 6_000).await;
        let mut next = Some(ExportCursor::before(Token::MIN));
        while let Some(cursor) = next {
            let chunk = source
                .storage
                .export(
                    source.table.id,
                    SpaceRange::whole(SPACE),
                    &cursor,
                    10_000,
                    SmallRows::Stored,
                )
                .unwrap();
            assert!(chunk.mutations.is_empty());
            let mut batch = target.storage.import_batch();
            batch.add_stored(SPACE, chunk.rows);
            target.storage.install(batch).await.unwrap();
            next = chunk.next;
        }
        assert_eq!(records(&target).await, ["cell 2/0/v", "partition 1//"]);
        source
            .storage
            .drop_range(SpaceRange {
                space: SPACE,
                first: token(1),
                last: token(1),
            })
            .await
            .unwrap();
        assert_eq!(records(&source).await, ["cell 2/0/v"]);
        target
            .storage
            .drop_range(SpaceRange::whole(SPACE))
            .await
            .unwrap();
        other.cut_power(Some(target));
        assert_eq!(boot(&mut other).await.storage.large_records(), []);
    });
}

#[rstest]
fn records_survive_a_power_loss_or_compaction_finds_them_again(
    #[values(true, false)] is_synced: bool,
) {
    let survivors = (0..8).filter(|seed| {
        run(async {
            let mut world = World::new(*seed);
            if !is_synced {
                world
                    .machine
                    .files
                    .ignore_sync(SyncPoint("storage.statistics"));
            }
            let instance = boot(&mut world).await;
            store(&instance, 1, 0..1, 200_000).await;
            let before = records(&instance).await;
            world.cut_power(Some(instance));
            let instance = boot(&mut world).await;
            let has_survived = instance.storage.large_records().len() == 3;
            instance.storage.compact().await.unwrap();
            assert_eq!(records(&instance).await, before);
            has_survived
        })
    });
    assert_eq!(survivors.count() == 8, is_synced);
}

#[test]
fn thresholds_are_live() {
    run(async {
        let mut world = World::new(1);
        let instance = boot(&mut world).await;
        store(&instance, 1, 0..500, 1).await;
        assert!(records(&instance).await.is_empty());
        instance.storage.set_large_thresholds(LargeThresholds {
            rows: 499,
            ..THRESHOLDS
        });
        assert_eq!(records(&instance).await, ["partition 1//"]);
        instance.storage.set_large_thresholds(LargeThresholds {
            rows: u64::MAX,
            ..THRESHOLDS
        });
        assert!(records(&instance).await.is_empty());
    });
}

#[test]
fn records_are_bounded_and_the_largest_partition_stays() {
    run(async {
        let mut world = World::new(1);
        let instance = boot(&mut world).await;
        store(&instance, -1, 0..100, 5_001).await;
        assert_eq!(records(&instance).await.len(), 33);
        let partitions = (0..1_100).map(|pk| rows(&instance, pk, 0..1, 5_001, 0));
        instance.storage.import(partitions.collect()).await.unwrap();
        let records = records(&instance).await;
        assert_eq!(
            (records.len(), &records[999][..]),
            (1_000, "partition -1//")
        );
        let reported = instance.storage.counters().large_cells.get();
        instance.storage.compact().await.unwrap();
        pass(60).await;
        assert_eq!(instance.storage.counters().large_cells.get(), reported);
    });
}

#[rstest]
#[case::one_partition(1, 1)]
#[case::many(31, 0)]
fn a_large_partition_does_not_hide_in_a_larger_memtable(
    #[case] partitions: i32,
    #[case] seals: u64,
) {
    run(async {
        let mut world = World::new(1);
        (world.memtable_bytes, world.segment_bytes) = (1 << 30, 1 << 20);
        let instance = boot(&mut world).await;
        let store = &instance.shards[0];
        for ck in 0..280 {
            let batch = WriteBatch {
                mutations: vec![rows(&instance, ck % partitions, ck..ck + 1, 200_000, 0)],
                assigned: None,
            };
            store.admit(batch.encoded_len()).await.unwrap();
            store.apply(batch).unwrap();
        }
        assert_eq!(store.counters().seals.get(), seals);
        assert_eq!(records(&instance).await.is_empty(), seals == 0);
    });
}

#[test]
fn range_tombstones_alone_make_a_large_partition() {
    run(async {
        let mut world = World::new(1);
        let instance = boot(&mut world).await;
        instance.storage.set_large_thresholds(LargeThresholds {
            rows: 10,
            ..THRESHOLDS
        });
        let clock = &instance.env.clock;
        let writes = (0..30)
            .map(|at| {
                (
                    1,
                    Write::DeleteRange {
                        from: at * 10,
                        to: at * 10 + 3,
                    },
                )
            })
            .collect();
        let batch = Batch {
            time: clock.write_time().0,
            writes,
        };
        let batch = write_batch(&instance.table, &batch, clock.expiry_seconds().0);
        instance.storage.import(batch.mutations).await.unwrap();
        assert_eq!(records(&instance).await, ["partition 1//"]);
    });
}

also_on_sstable!(
    a_partition_is_found_in_the_flush_that_takes_it_over_the_threshold,
    records_go_with_deletions = records_go_with_each_kind_of_deletion(super::PART_BYTES),
    expired_rows_count_as_dead_until_their_grace_has_passed,
    thresholds_are_live,
);
