//! What a start costs, and that starts and stops end whatever the disk says.

use std::collections::BTreeMap;
use std::time::Duration;

use backend_memory::{Fault, MemoryFactory};
use cql_types::ShardId;
use node_env::Deadline;
use node_env::files::Crash;
use node_env::simulation::run;
use node_storage::{LogOptions, Owner, Storage, StorageError, StorageOptions};

use crate::model::{Batch, Col, Write};
use crate::world::{Instance, World, write_batch};

fn insert(instance: &Instance, ck: i32, bytes: usize) -> node_storage::WriteBatch {
    let cells = vec![(Col::V, Some("x".repeat(bytes)))];
    let batch = Batch {
        time: i64::from(ck),
        writes: vec![(1, Write::Insert { ck, cells })],
    };
    write_batch(&instance.table, &batch, 0)
}

async fn write(instance: &Instance, ck: i32, bytes: usize) {
    let batch = insert(instance, ck, bytes);
    let store = &instance.shards[0];
    store.admit(batch.encoded_len()).await.unwrap();
    store.durable(store.apply(batch).unwrap()).await.unwrap();
}

#[test]
fn a_first_start_syncs_little_and_takes_nothing_of_the_disk() {
    run(async {
        let mut world = World::new(1);
        let env = world.machine.boot();
        let factory = MemoryFactory::new(world.disk.clone());
        let options = StorageOptions {
            directory: "/messina/data".into(),
            log_directory: "/messina/log".into(),
            log: LogOptions::default(),
            ..StorageOptions::new("/messina/data", 2)
        };
        let storage = Storage::open(&env, options, &factory).unwrap();
        let (local, _) = storage.open_local().await.unwrap();
        let (replayed, _) = storage.replay(|_, _, _| Owner::Gone).await.unwrap();
        let shards: Vec<_> = (0..)
            .zip(replayed)
            .map(|(number, replayed)| storage.open_shard(ShardId(number), replayed))
            .collect();
        tokio::time::sleep(Duration::from_secs(1)).await;
        let files = &world.machine.files;
        let syncs = BTreeMap::from([
            // Of the root and of `/work`, which got the names of both.
            ("storage.directory", 2),
            // Making an empty file counts as one and syncs nothing; then its content.
            ("storage.format", 4),
            ("storage.format-name", 2),
        ]);
        assert_eq!(files.sync_counts(), syncs);
        assert!(files.used() < 1_000, "{} bytes", files.used());
        // The first frame of the node's own tables takes one short segment.
        let admitted = local.admit(100);
        admitted.await.unwrap();
        let mut with_local = syncs;
        with_local.extend([("log.segment", 1), ("log.directory", 1)]);
        assert_eq!(files.sync_counts(), with_local);
        assert!(files.used() < 2 << 20, "{} bytes", files.used());
        // A frame of the largest size finds space all the same.
        let largest = LogOptions::default().body_max();
        shards[0].admit(largest).await.unwrap();
        assert!(files.used() < 40 << 20, "{} bytes", files.used());
    });
}

#[test]
fn a_full_disk_does_not_keep_a_node_from_stopping() {
    run(async {
        let mut world = World::new(2);
        let instance = world.boot(1).await.unwrap();
        write(&instance, 1, 100).await;
        world.disk.refuse_writes(Some(Fault::NoSpace));
        let files = world.machine.files.clone();
        files.set_quota(Some(files.used()));
        let timeout = Duration::from_secs(10);
        let begun = tokio::time::Instant::now();
        let late = instance.shards[0].close(Deadline::after(timeout)).await;
        assert!(
            matches!(late, Err(StorageError::Timeout { .. })),
            "{late:?}"
        );
        instance
            .storage
            .close(Deadline::after(timeout))
            .await
            .unwrap();
        assert!(begun.elapsed() <= 2 * timeout, "{:?}", begun.elapsed());
        drop(instance);
        world.machine.crash(Crash::Process);
        world.disk.refuse_writes(None);
        files.set_quota(None);
        let instance = world.boot(1).await.unwrap();
        assert_eq!(instance.partition(1).await.unwrap().0.rows.len(), 1);
    });
}

#[test]
fn an_engine_that_refuses_writes_does_not_keep_a_node_from_starting() {
    run(async {
        let mut world = World::new(3);
        world.memtable_bytes = 1 << 20;
        let instance = world.boot(1).await.unwrap();
        for ck in 0..600 {
            write(&instance, ck, 100).await;
        }
        world.cut_power(Some(instance));
        // So little memory that replay must flush on its way.
        world.memtable_bytes = 16 << 10;
        world.disk.refuse_writes(Some(Fault::Io));
        let instance = world.boot(1).await.unwrap();
        assert_eq!(instance.report.frames, 600);
        assert_eq!(instance.partition(1).await.unwrap().0.rows.len(), 600);
        world.disk.refuse_writes(None);
        tokio::time::sleep(Duration::from_secs(1)).await;
        write(&instance, 600, 100).await;
        assert_eq!(instance.partition(1).await.unwrap().0.rows.len(), 601);
    });
}

#[test]
fn compactions_that_operators_ask_for_share_a_run() {
    run(async {
        let mut world = World::new(4);
        let instance = world.boot(1).await.unwrap();
        write(&instance, 1, 100).await;
        instance.shards[0].flush().await.unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
        let before = instance.storage.engine().stats().compactions;
        let tasks = node_env::TaskGroup::new("operators");
        let (done, mut finished) = tokio::sync::mpsc::unbounded_channel();
        for _ in 0..5 {
            let (storage, done) = (instance.storage.clone(), done.clone());
            let request = async move { done.send(storage.compact().await.is_ok()).unwrap() };
            tasks.spawn("compact", request).unwrap();
        }
        drop(done);
        let mut answers = 0;
        while let Some(worked) = finished.recv().await {
            assert!(worked);
            answers += 1;
        }
        let runs = instance.storage.engine().stats().compactions - before;
        assert!(answers == 5 && (1..=2).contains(&runs), "{runs} runs");
    });
}
