//! Replay on several threads: the same rows, memory and errors as on one.

use std::path::Path;

use backend_memory::EngineKind;
use node_env::files::Access;
use node_env::simulation::run;
use rstest::rstest;

use crate::model::{Batch, Col, Write};
use crate::world::{Instance, World, write_batch};

const PARTITIONS: i32 = 1_200;

/// Four logs, of which nothing is flushed.
async fn written(engine: EngineKind, seed: u64, partitions: i32) -> (World, Instance) {
    let mut world = World::on(engine, seed);
    world.memtable_bytes = 64 << 20;
    let instance = world.boot(4).await.unwrap();
    for pk in 0..partitions {
        let cells = vec![(Col::V, Some(pk.to_string()))];
        let writes = vec![(pk, Write::Insert { ck: 1, cells })];
        let time = pk.into();
        let batch = write_batch(&instance.table, &Batch { time, writes }, 0);
        let store = &instance.shards[instance.owner(pk)];
        store.admit(batch.encoded_len()).await.unwrap();
        store.durable(store.apply(batch).unwrap()).await.unwrap();
    }
    (world, instance)
}

#[rstest]
fn a_replay_for_any_shards_finds_all_rows_within_its_memory(
    #[values(EngineKind::Memory, EngineKind::Sstable)] engine: EngineKind,
    #[values(3, 7)] shards: u32,
) {
    run(async {
        let (mut world, instance) = written(engine, 1, PARTITIONS).await;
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

#[test]
fn of_two_damaged_logs_the_first_is_named() {
    for seed in 0..8 {
        run(async {
            let (mut world, instance) = written(EngineKind::Memory, seed, 80).await;
            let (files, folder) = (&instance.env.files, Path::new("/node/log"));
            for entry in files.list(folder).unwrap() {
                let is_of = |log: &&str| entry.name.starts_with(log);
                if ["0000000001-0001", "0000000001-0003"].iter().any(is_of) {
                    let file = files
                        .open(&folder.join(&entry.name), Access::ReadWrite)
                        .unwrap();
                    file.write_at(0, &[7; 600]).unwrap();
                    file.sync_data(node_storage::SYNC_LOG_FRAMES).unwrap();
                }
            }
            world.cut_power(Some(instance));
            let error = world.boot(4).await.err().unwrap().to_string();
            assert!(error.contains("log 0000000001-0001"), "{error}");
        });
    }
}
