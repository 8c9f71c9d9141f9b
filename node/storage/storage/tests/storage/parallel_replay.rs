//! Replay on several threads: the same rows, memory and errors as on one.

use backend_memory::EngineKind;
use cql_schema::Table;
use cql_types::CqlType;
use node_env::simulation::run;
use rstest::rstest;

use crate::model::{Batch, Col, Write};
use crate::world::{Instance, World, write_batch};

const PARTITIONS: i32 = 1_200;

async fn write(instance: &Instance, shard: usize, table: &Table, pk: i32) {
    let cells = vec![(Col::V, Some(pk.to_string()))];
    let writes = vec![(pk, Write::Insert { ck: 1, cells })];
    let time = pk.into();
    let batch = write_batch(table, &Batch { time, writes }, 0);
    let store = &instance.shards[shard];
    store.admit(batch.encoded_len()).await.unwrap();
    store.durable(store.apply(batch).unwrap()).await.unwrap();
}

/// Four logs, of which nothing is flushed.
async fn written(engine: EngineKind) -> (World, Instance) {
    let mut world = World::on(engine, 1);
    world.memtable_bytes = 64 << 20;
    let instance = world.boot(4).await.unwrap();
    for pk in 0..PARTITIONS {
        write(&instance, instance.owner(pk), &instance.table, pk).await;
    }
    (world, instance)
}

#[rstest]
fn a_replay_for_any_shards_finds_all_rows_within_its_memory(
    #[values(EngineKind::Memory, EngineKind::Sstable)] engine: EngineKind,
    #[values(3, 7)] shards: u32,
) {
    run(async {
        let (mut world, instance) = written(engine).await;
        let unflushed = |instance: &Instance| -> u64 {
            let stores = instance.shards.iter();
            stores.map(|store| store.status().unflushed_bytes).sum()
        };
        let all_bytes = unflushed(&instance);
        world.cut_power(Some(instance));
        world.memtable_bytes = 128 << 10;
        assert!(all_bytes > 2 * world.memtable_bytes, "{all_bytes}");
        let instance = world.boot(shards).await.unwrap();
        assert!(unflushed(&instance) <= world.memtable_bytes / 2);
        // Each pause flushes every shard at most once.
        let pauses = instance.storage.counters().merges.get() / u64::from(shards);
        assert!(pauses >= all_bytes / world.memtable_bytes, "{pauses}");
        assert_eq!(instance.report.mutations, PARTITIONS as u64);
        let largest = instance.storage.largest_assigned().unwrap();
        assert_eq!(largest.0, i64::from(PARTITIONS) - 1);
        let rows = instance.scan().await.unwrap();
        for pk in 0..PARTITIONS {
            assert_eq!(rows[&pk].rows[&1].0, Some(pk.to_string()));
        }
    });
}

/// The error of log 3 is found first, since that of log 1 lies at its end.
#[test]
fn of_two_logs_that_fail_the_first_is_named() {
    run(async {
        let mut world = World::new(1);
        world.memtable_bytes = 64 << 20;
        let instance = world.boot(4).await.unwrap();
        let foreign = Table::builder("ks", "other").partition_key("pk", CqlType::Int);
        let foreign = foreign.build().unwrap();
        assert_ne!(foreign.id, instance.table.id);
        for pk in 0..PARTITIONS {
            write(&instance, 1, &instance.table, pk).await;
        }
        for shard in [1, 3] {
            write(&instance, shard, &foreign, 0).await;
        }
        world.cut_power(Some(instance));
        let error = world.boot(4).await.err().unwrap().to_string();
        assert!(error.contains("log 0000000001-0001"), "{error}");
    });
}
