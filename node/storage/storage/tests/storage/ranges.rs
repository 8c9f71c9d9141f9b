//! Range tombstones cost what they touch: reads find them by position, whatever else is in the partition.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use backend_memory::Operation;
use cql_mutation::{Order, PageLimit, Partitions, ReadCommand, Slice, Slices, Statics};
use cql_types::Seconds;
use node_env::simulation::run;

use crate::model::{Batch, Write};
use crate::world::{Instance, World, clustering, key, write_batch};

/// Enough for dozens of stored chunks.
const RANGES: i32 = 3_000;

async fn apply(instance: &Instance, time: i64, writes: impl Iterator<Item = Write>) {
    let mut writes = writes.map(|write| (1, write)).peekable();
    while writes.peek().is_some() {
        let writes = writes.by_ref().take(50).collect();
        let batch = write_batch(&instance.table, &Batch { time, writes }, 0);
        instance.shards[0].admit(batch.encoded_len()).await.unwrap();
        instance.shards[0].apply(batch).unwrap();
    }
}

/// Deletes every third row.
async fn delete_ranges(instance: &Instance, time: i64) {
    let range = |n| Write::DeleteRange {
        from: n * 3,
        to: n * 3,
    };
    apply(instance, time, (0..RANGES).map(range)).await;
}

async fn insert(instance: &Instance, time: i64, rows: impl Iterator<Item = i32>) {
    let row = |ck| Write::Insert {
        ck,
        cells: Vec::new(),
    };
    apply(instance, time, rows.map(row)).await;
}

async fn boot() -> (World, Instance) {
    let mut world = World::new(1);
    world.memtable_bytes = 64 << 20;
    let instance = world.boot(1).await.unwrap();
    (world, instance)
}

fn row(instance: &Instance, ck: i32) -> ReadCommand {
    ReadCommand {
        slices: Slices::new(vec![Slice::row(&clustering(ck))]),
        statics: Statics::Skip,
        ..partition(instance)
    }
}

fn partition(instance: &Instance) -> ReadCommand {
    ReadCommand::all_of(&instance.table, Partitions::Keys(vec![key(1)]), Seconds(0))
}

#[test]
fn a_point_read_does_not_pay_for_tombstones_elsewhere() {
    run(async {
        let (world, instance) = boot().await;
        insert(&instance, 1, -1..0).await;
        delete_ranges(&instance, 2).await;
        instance.shards[0].flush().await.unwrap();
        // More of them in the memtable.
        delete_ranges(&instance, 3).await;
        let reads = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&reads);
        world.disk.observe(move |operation| {
            counter.fetch_add(u64::from(operation == Operation::Read), Ordering::Relaxed);
        });
        let output = instance.read(0, &row(&instance, -1)).await.unwrap();
        assert_eq!(output.result.row_count(), 1);
        assert_eq!(output.result.stats.tombstones, 0);
        let reads = reads.load(Ordering::Relaxed);
        assert!(reads <= 4, "{reads} reads of the engine");
    });
}

#[test]
fn stored_ranges_shadow_older_rows_wherever_their_chunk_is() {
    run(async {
        let (_world, instance) = boot().await;
        delete_ranges(&instance, 100).await;
        instance.shards[0].flush().await.unwrap();
        // They come late, so that only the stored ranges can hide them.
        insert(&instance, 50, 0..RANGES * 3).await;
        let left = |ck: &i32| ck % 3 != 0;
        for ck in (0..RANGES * 3).step_by(97) {
            let output = instance.read(0, &row(&instance, ck)).await.unwrap();
            assert_eq!(output.result.row_count(), u64::from(left(&ck)), "row {ck}");
        }
        for (order, rows) in [(Order::Forward, 1_000), (Order::Reverse, 700)] {
            let mut command = ReadCommand {
                order,
                page: PageLimit {
                    rows,
                    ..PageLimit::NONE
                },
                ..partition(&instance)
            };
            let mut found = Vec::new();
            let mut pages = 0;
            loop {
                let output = instance.read(0, &command).await.unwrap();
                let keys = output.result.iter().filter_map(|row| row.clustering);
                found.extend(keys.map(<[u8]>::to_vec));
                pages += 1;
                match output.result.more {
                    None => break,
                    more => command.resume = more,
                }
            }
            let mut expected: Vec<_> = (0..RANGES * 3).filter(left).map(clustering).collect();
            if order == Order::Reverse {
                expected.reverse();
            }
            assert_eq!(found, expected, "{order:?}");
            // Tombstones make no page shorter.
            assert_eq!(pages, (found.len() as u64).div_ceil(rows), "{order:?}");
        }
    });
}
