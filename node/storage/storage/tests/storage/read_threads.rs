//! Reads that wait for the disk do so on other threads.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use cql_mutation::{Partitions, ReadCommand};
use cql_types::Seconds;
use node_env::simulation::run;
use node_env::{FailStop, ShardScope, TaskGroup};
use node_storage::LiveRows;

use crate::model::{Batch, Col, Write};
use crate::world::{Instance, SPACE, World, key, write_batch};

/// A node with one flushed row, which no cache keeps.
async fn with_cold_row() -> (World, Instance) {
    let mut world = World::new(1);
    let instance = world.boot(1).await.unwrap();
    let cells = vec![(Col::V, Some("cold".to_owned()))];
    let batch = Batch {
        time: 1,
        writes: vec![(1, Write::Insert { ck: 1, cells })],
    };
    let store = &instance.shards[0];
    store
        .apply(write_batch(&instance.table, &batch, 0))
        .unwrap();
    store.flush().await.unwrap();
    world.disk.miss_cache_every(Some(1));
    (world, instance)
}

#[test]
fn a_blocking_read_on_a_shard_ends_the_node() {
    run(async {
        let (_world, instance) = with_cold_row().await;
        let fail_stop = FailStop::default();
        let sample = || instance.storage.sample(SPACE, 1_024);
        ShardScope::new(&fail_stop).call(sample).unwrap();
        assert!(fail_stop.reason().unwrap().contains("a shard has waited"));
    });
}

#[test]
fn reads_beyond_the_queue_of_the_read_threads_wait_for_their_place() {
    const READS: u64 = 3_000;
    run(async {
        let (_world, instance) = with_cold_row().await;
        let (instance, rows) = (Rc::new(instance), Rc::new(Cell::new(0_u64)));
        let tasks = TaskGroup::new("reads");
        for _ in 0..READS {
            let (instance, rows) = (Rc::clone(&instance), Rc::clone(&rows));
            let read = async move {
                let (_, output) = instance.partition(1).await.unwrap();
                rows.set(rows.get() + output.result.row_count());
            };
            tasks.spawn("read", read).unwrap();
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        let on_threads = instance.shards[0].counters().disk_reads.get();
        assert_eq!((rows.get(), on_threads), (READS, READS));
    });
}

#[test]
fn the_local_store_does_not_wait_behind_the_reads_of_shards() {
    const READS: u64 = 5_000;
    run(async {
        let (_world, instance) = with_cold_row().await;
        let (instance, begun) = (Rc::new(instance), Rc::new(Cell::new(0_u64)));
        let tasks = TaskGroup::new("reads");
        for _ in 0..READS {
            let (instance, begun) = (Rc::clone(&instance), Rc::clone(&begun));
            let read = async move {
                begun.set(begun.get() + 1);
                instance.partition(1).await.unwrap();
            };
            tasks.spawn("read", read).unwrap();
        }
        while begun.get() < READS {
            tokio::task::yield_now().await;
        }
        let (table, ranges) = (&instance.table, instance.owned_ranges(0));
        let command = ReadCommand::all_of(table, Partitions::Keys(vec![key(1)]), Seconds(0));
        let read = instance.local.read(table, &command, &ranges, LiveRows);
        assert_eq!(read.await.unwrap().result.row_count(), 1);
        let on_threads = instance.shards[0].counters().disk_reads.get();
        assert!(on_threads < READS / 2, "{on_threads}");
    });
}
