//! An unflushed write with an old timestamp keeps the tombstones of its own partition, and not those of its table.

use std::time::Duration;

use backend::CompactionGoal;
use node_env::simulation::run;
use rstest::rstest;

use crate::expiry::{pass, rows};
use crate::model::{Batch, Write};
use crate::world::{Instance, World, write_batch};

const PARTITIONS: i32 = 1_000;
/// Every so many partitions get an old write.
const OLD_EVERY: usize = 50;
const GRACE_S: u32 = 100;

async fn write(instance: &Instance, time: i64, pk: i32, write: Write) {
    let (writes, now) = (vec![(pk, write)], instance.env.clock.expiry_seconds());
    let batch = write_batch(&instance.table, &Batch { time, writes }, now.0);
    let store = &instance.shards[instance.owner(pk)];
    store.admit(batch.encoded_len()).await.unwrap();
    store.apply(batch).unwrap();
}

fn insert(ck: i32) -> Write {
    let cells = Vec::new();
    Write::Insert { ck, cells }
}

async fn flush(instance: &Instance) {
    for store in &instance.shards {
        store.flush().await.unwrap();
    }
}

async fn boot(gc_grace_s: u32) -> (World, Instance) {
    let mut world = World::new(1);
    (world.gc_grace_s, world.memtable_bytes) = (gc_grace_s, 64 << 20);
    world.segment_bytes = 1 << 20;
    let instance = world.boot(2).await.unwrap();
    (world, instance)
}

#[rstest]
#[case::rows(Write::DeleteRow { ck: 0 })]
#[case::ranges(Write::DeleteRange { from: 0, to: 5 })]
#[case::partitions(Write::DeletePartition)]
fn only_the_partitions_of_old_writes_keep_their_tombstones(#[case] deletion: Write) {
    run(async {
        let (_world, instance) = boot(GRACE_S).await;
        for pk in 0..PARTITIONS {
            write(&instance, 10, pk, deletion.clone()).await;
        }
        flush(&instance).await;
        for pk in 0..PARTITIONS {
            write(&instance, 20, pk, insert(9)).await;
        }
        for pk in (0..PARTITIONS).step_by(OLD_EVERY) {
            write(&instance, 5, pk, insert(0)).await;
        }
        let (storage, counters) = (&instance.storage, instance.storage.counters());
        let purge = async || {
            pass(3 * GRACE_S).await;
            storage
                .engine()
                .compact(CompactionGoal::Everything)
                .unwrap();
            counters.tombstones_purged.get() + counters.rows_purged_by_compaction.get()
        };
        let (flushes, held) = (counters.merges.get(), PARTITIONS as u64 / OLD_EVERY as u64);
        assert_eq!(purge().await, PARTITIONS as u64 - held);
        assert_eq!(counters.merges.get(), flushes);
        flush(&instance).await;
        purge().await;
        let seen = instance.scan().await.unwrap();
        assert_eq!(seen.len(), PARTITIONS as usize);
        assert!(seen.values().all(|seen| seen.rows.keys().eq([&9])));
    });
}

/// A flush does not help here, because the next old write follows it at once.
#[test]
fn expired_rows_go_by_themselves_beside_steady_old_writes() {
    run(async {
        let (_world, instance) = boot(0).await;
        write(&instance, 5, -1, insert(0)).await;
        let expiring = (0..PARTITIONS).map(|pk| rows(&instance, pk, 0..20, 1, 10));
        instance.storage.import(expiring.collect()).await.unwrap();
        for _ in 0..12_000 {
            write(&instance, 5, -1, insert(0)).await;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        let entries = instance.storage.engine().stats().entries;
        assert!(entries < 100, "{entries} entries");
    });
}

also_on_sstable!(
    expired_rows_go_by_themselves_beside_steady_old_writes,
    of_rows =
        only_the_partitions_of_old_writes_keep_their_tombstones(crate::model::Write::DeleteRow {
            ck: 0
        }),
    of_partitions = only_the_partitions_of_old_writes_keep_their_tombstones(
        crate::model::Write::DeletePartition
    ),
);
