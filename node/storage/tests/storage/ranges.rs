//! Range tombstones cost what they touch: reads find them by position, whatever else is in the partition.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use backend_memory::Operation;
use cql_mutation::{Order, PageLimit, Partitions, ReadCommand, Slice, Slices, Statics};
use cql_types::Seconds;
use node_env::simulation::run;

use crate::model::{Batch, Write};
use crate::world::{Life, World, clustering, key, write_batch};

/// Enough for dozens of stored chunks.
const RANGES: i32 = 3_000;

async fn apply(life: &Life, time: i64, writes: impl Iterator<Item = Write>) {
    let mut writes = writes.map(|write| (1, write)).peekable();
    while writes.peek().is_some() {
        let writes = writes.by_ref().take(50).collect();
        let batch = write_batch(&life.table, &Batch { time, writes }, 0);
        life.shards[0].admit(batch.encoded_len()).await.unwrap();
        life.shards[0].apply(batch).unwrap();
    }
}

/// Deletes every third row.
async fn delete_ranges(life: &Life, time: i64) {
    let range = |n| Write::DeleteRange {
        from: n * 3,
        to: n * 3,
    };
    apply(life, time, (0..RANGES).map(range)).await;
}

async fn insert(life: &Life, time: i64, rows: impl Iterator<Item = i32>) {
    let row = |ck| Write::Insert {
        ck,
        cells: Vec::new(),
    };
    apply(life, time, rows.map(row)).await;
}

async fn boot() -> (World, Life) {
    let mut world = World::new(1);
    world.memtable_bytes = 64 << 20;
    let life = world.boot(1).await.unwrap();
    (world, life)
}

fn row(life: &Life, ck: i32) -> ReadCommand {
    ReadCommand {
        slices: Slices::new(vec![Slice::row(&clustering(ck))]),
        statics: Statics::Skip,
        ..partition(life)
    }
}

fn partition(life: &Life) -> ReadCommand {
    ReadCommand::all_of(&life.table, Partitions::Keys(vec![key(1)]), Seconds(0))
}

#[test]
fn a_point_read_does_not_pay_for_tombstones_elsewhere() {
    run(async {
        let (world, life) = boot().await;
        insert(&life, 1, -1..0).await;
        delete_ranges(&life, 2).await;
        life.shards[0].flush().await.unwrap();
        // More of them in the memtable.
        delete_ranges(&life, 3).await;
        let reads = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&reads);
        world.disk.observe(move |operation| {
            counter.fetch_add(u64::from(operation == Operation::Read), Ordering::Relaxed);
        });
        let answer = life.read(0, &row(&life, -1)).await.unwrap();
        assert_eq!(answer.result.row_count(), 1);
        assert_eq!(answer.result.stats.tombstones, 0);
        let reads = reads.load(Ordering::Relaxed);
        assert!(reads <= 4, "{reads} reads of the engine");
    });
}

#[test]
fn stored_ranges_shadow_older_rows_wherever_their_chunk_is() {
    run(async {
        let (_world, life) = boot().await;
        delete_ranges(&life, 100).await;
        life.shards[0].flush().await.unwrap();
        // They come late, so that only the stored ranges can hide them.
        insert(&life, 50, 0..RANGES * 3).await;
        let left = |ck: &i32| ck % 3 != 0;
        for ck in (0..RANGES * 3).step_by(97) {
            let answer = life.read(0, &row(&life, ck)).await.unwrap();
            assert_eq!(answer.result.row_count(), u64::from(left(&ck)), "row {ck}");
        }
        for (order, rows) in [(Order::Forward, 1_000), (Order::Reverse, 700)] {
            let mut command = ReadCommand {
                order,
                page: PageLimit {
                    rows,
                    ..PageLimit::NONE
                },
                ..partition(&life)
            };
            let mut found = Vec::new();
            let mut pages = 0;
            loop {
                let answer = life.read(0, &command).await.unwrap();
                let keys = answer.result.iter().filter_map(|row| row.clustering);
                found.extend(keys.map(<[u8]>::to_vec));
                pages += 1;
                match answer.result.more {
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
