//! What the log does when the disk is full, fails, tears, or lies.

use std::path::{Path, PathBuf};
use std::time::Duration;

use node_env::Files;
use node_env::files::{Crash, Fault, SyncFault, WriteFault};
use node_env::simulation::run;
use node_storage::{
    LogError, LogPosition, ReplayError, SYNC_LOG_FRAMES, StorageError, WriteBatch, WriteError,
};

use crate::model::{Batch, Col, Write};
use crate::world::{Instance, World, write_batch};

fn insert(ck: i32, bytes: usize) -> Batch {
    let cells = vec![(Col::V, Some("x".repeat(bytes)))];
    Batch {
        time: i64::from(ck),
        writes: vec![(1, Write::Insert { ck, cells })],
    }
}

fn encode(instance: &Instance, ck: i32, bytes: usize) -> WriteBatch {
    write_batch(&instance.table, &insert(ck, bytes), 0)
}

async fn write(instance: &Instance, ck: i32, bytes: usize) -> LogPosition {
    let batch = encode(instance, ck, bytes);
    let store = &instance.shards[0];
    store.admit(batch.encoded_len()).await.unwrap();
    let position = store.apply(batch).unwrap();
    store.durable(position).await.unwrap();
    position
}

async fn keys(instance: &Instance) -> Vec<i32> {
    instance
        .partition(1)
        .await
        .unwrap()
        .0
        .rows
        .into_keys()
        .collect()
}

/// The segments of shard 0 in the first generation, by name.
fn segments(world: &World) -> Vec<PathBuf> {
    let folder = Path::new("/node/log");
    let names = world.machine.files.list(folder).unwrap();
    names
        .iter()
        .filter(|entry| entry.name.starts_with("0000000001-0000-"))
        .map(|entry| folder.join(&entry.name))
        .collect()
}

#[test]
fn a_batch_above_half_a_segment_is_refused_before_anything_changes() {
    run(async {
        let mut world = World::new(1);
        let instance = world.boot(1).await.unwrap();
        let error = instance.shards[0]
            .apply(encode(&instance, 1, 9 << 10))
            .unwrap_err();
        assert!(
            matches!(error, WriteError::Log(LogError::TooLarge { max, .. }) if max == (8 << 10) - 32),
            "{error}"
        );
        assert!(keys(&instance).await.is_empty());
        write(&instance, 2, 7 << 10).await;
        assert_eq!(keys(&instance).await, [2]);
    });
}

#[test]
fn a_full_disk_refuses_serves_reads_and_resumes() {
    run(async {
        let mut world = World::new(2);
        world.memtable_bytes = 64 << 20;
        let instance = world.boot(1).await.unwrap();
        let mut accepted: Vec<i32> = (0..5).collect();
        for ck in &accepted {
            write(&instance, *ck, 1 << 10).await;
        }
        // A log that is used so much gets segments in reserve.
        tokio::time::sleep(Duration::from_millis(100)).await;
        let files = world.machine.files.clone();
        files.set_quota(Some(files.used()));
        let refused = loop {
            let ck = accepted.len() as i32;
            let batch = encode(&instance, ck, 1 << 10);
            let store = &instance.shards[0];
            match store
                .admit(batch.encoded_len())
                .await
                .and_then(|()| store.apply(batch))
            {
                Ok(position) => {
                    store.durable(position).await.unwrap();
                    accepted.push(ck);
                }
                Err(error) => break error,
            }
        };
        assert!(
            matches!(&refused, WriteError::Log(LogError::NoSpace { cause: Some(cause) }) if cause.is_full()),
            "{refused}"
        );
        assert!(!refused.is_unknown());
        assert!(accepted.len() > 20);
        assert_eq!(instance.shards[0].counters().rejected.get(), 1);
        assert_eq!(keys(&instance).await, accepted);
        assert_eq!(instance.shards[0].status().failure, None);
        files.set_quota(None);
        tokio::time::sleep(Duration::from_secs(2)).await;
        write(&instance, 1_000, 1 << 10).await;
        world.cut_power(Some(instance));
        let instance = world.boot(1).await.unwrap();
        accepted.push(1_000);
        assert_eq!(keys(&instance).await, accepted);
    });
}

#[test]
fn a_failed_write_goes_on_in_the_next_segment() {
    for fault in [
        WriteFault::Fail,
        WriteFault::Torn { bytes: 100 },
        WriteFault::Torn { bytes: 700 },
    ] {
        run(async {
            let mut world = World::new(3);
            let instance = world.boot(1).await.unwrap();
            write(&instance, 1, 10).await;
            // Its end is noted by then, so that the next write is one of frames.
            tokio::time::sleep(Duration::from_millis(100)).await;
            world
                .machine
                .files
                .inject(Fault::Write("-0000-".to_owned(), fault), 0);
            let store = &instance.shards[0];
            let positions: Vec<_> = (2..9)
                .map(|ck| store.apply(encode(&instance, ck, 300)).unwrap())
                .collect();
            for position in positions {
                store.durable(position).await.unwrap();
            }
            write(&instance, 9, 10).await;
            world.cut_power(Some(instance));
            let instance = world.boot(1).await.unwrap();
            assert_eq!(
                keys(&instance).await,
                (1..10).collect::<Vec<_>>(),
                "{fault:?}"
            );
        });
    }
}

#[test]
fn a_failed_sync_ends_the_writes_until_a_restart() {
    run(async {
        let mut world = World::new(4);
        let instance = world.boot(1).await.unwrap();
        write(&instance, 1, 10).await;
        world
            .machine
            .files
            .inject(Fault::Sync(Some(SYNC_LOG_FRAMES), SyncFault::Fail), 0);
        let store = &instance.shards[0];
        let position = store.apply(encode(&instance, 2, 10)).unwrap();
        let doubt = store.durable(position).await.unwrap_err();
        assert!(matches!(doubt, LogError::Unknown { .. }), "{doubt}");
        assert!(WriteError::from(doubt).is_unknown());
        let refused = store.apply(encode(&instance, 3, 10)).unwrap_err();
        assert!(
            matches!(&refused, WriteError::Log(LogError::Stopped { .. })) && !refused.is_unknown(),
            "{refused}"
        );
        // Reads go on, and what was in memory is saved by a flush.
        let (seen, output) = instance.partition(1).await.unwrap();
        assert!(seen.rows.contains_key(&1) && !seen.rows.contains_key(&3));
        tokio::time::sleep(Duration::from_secs(1)).await;
        store.durable(output.depends_on).await.unwrap();
        world.cut_power(Some(instance));
        let instance = world.boot(1).await.unwrap();
        assert_eq!(keys(&instance).await, [1, 2]);
        write(&instance, 3, 10).await;
    });
}

#[test]
fn a_damaged_frame_among_good_ones_is_a_hole() {
    run(async {
        let mut world = World::new(5);
        let instance = world.boot(1).await.unwrap();
        for ck in 0..10 {
            write(&instance, ck, 100).await;
        }
        world.cut_power(Some(instance));
        let segment = &segments(&world)[0];
        assert!(world.machine.files.flip(segment, 64 + 5 * 40, 4));
        let Err(StorageError::Replay(error)) = world.boot(1).await else {
            panic!("a hole went unseen")
        };
        assert!(matches!(&error, ReplayError::Hole { .. }), "{error}");
        assert!(
            error.to_string().contains("0000000001-0000-0000000001.log"),
            "{error}"
        );
    });
}

#[test]
fn a_missing_segment_is_a_hole() {
    run(async {
        let mut world = World::new(6);
        world.memtable_bytes = 64 << 20;
        let instance = world.boot(1).await.unwrap();
        for ck in 0..60 {
            write(&instance, ck, 500).await;
        }
        world.cut_power(Some(instance));
        let segments = segments(&world);
        assert!(segments.len() >= 3);
        world.machine.files.remove(&segments[1]).unwrap();
        assert!(matches!(
            world.boot(1).await,
            Err(StorageError::Replay(ReplayError::Hole { .. }))
        ));
    });
}

#[test]
fn the_tail_may_be_torn_anywhere() {
    for seed in 0..60 {
        run(async {
            let mut world = World::new(seed);
            let instance = world.boot(1).await.unwrap();
            for ck in 0..4 {
                write(&instance, ck, 200).await;
            }
            // Written in one go and not synced: any part of it may be on the disk.
            let store = &instance.shards[0];
            for ck in 4..12 {
                store.apply(encode(&instance, ck, 400)).unwrap();
            }
            world.machine.files.ignore_sync(SYNC_LOG_FRAMES);
            tokio::time::sleep(Duration::from_micros(300)).await;
            world.cut_power(Some(instance));
            let instance = world.boot(1).await.unwrap();
            let found = keys(&instance).await;
            assert_eq!(found, (0..found.len() as i32).collect::<Vec<_>>());
            assert!(found.len() >= 4);
        });
    }
}

#[test]
fn a_log_of_another_node_is_refused() {
    run(async {
        let mut world = World::new(7);
        world.memtable_bytes = 64 << 20;
        let instance = world.boot(2).await.unwrap();
        for ck in 0..5 {
            write(&instance, ck, 1 << 10).await;
        }
        // By now there are segments in reserve; nobody misses the last one.
        tokio::time::sleep(Duration::from_millis(100)).await;
        // A power cut could take its header, which is not synced.
        drop(instance);
        world.machine.crash(Crash::Process);
        let from = segments(&world).pop().unwrap();
        world
            .machine
            .files
            .rename(&from, Path::new("/node/log/0000000001-0001-0000000009.log"))
            .unwrap();
        assert!(matches!(
            world.boot(1).await,
            Err(StorageError::Replay(ReplayError::NotASegment { .. }))
        ));
    });
}

#[test]
fn segments_are_recycled_once_their_rows_are_in_the_engine() {
    run(async {
        let mut world = World::new(8);
        let instance = world.boot(1).await.unwrap();
        let mut largest = 0;
        for ck in 0..400 {
            write(&instance, ck, 600).await;
            largest = largest.max(segments(&world).len());
        }
        let counters = instance.shards[0].log_counters();
        assert!(counters.segments_recycled.get() > 3, "{counters:?}");
        assert!(largest < 20, "{largest} segments at once");
        let expected: Vec<i32> = (0..400).collect();
        assert_eq!(keys(&instance).await, expected);
        world.cut_power(Some(instance));
        let instance = world.boot(1).await.unwrap();
        assert_eq!(keys(&instance).await, expected);
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert!(
            segments(&world).is_empty(),
            "old logs go when their rows are in the engine"
        );
    });
}

#[test]
fn overwrites_go_on_in_recycled_segments() {
    run(async {
        let mut world = World::new(9);
        world.memtable_bytes = 64 << 20;
        let instance = world.boot(1).await.unwrap();
        // They fill about 70 segments, and each flush ends before another one is full.
        for _ in 0..2_000 {
            write(&instance, 1, 500).await;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let counters = instance.shards[0].log_counters();
        assert!(counters.segments_created.get() <= 12, "{counters:?}");
        assert!(counters.segments_recycled.get() > 40, "{counters:?}");
        write(&instance, 2, 500).await;
        world.cut_power(Some(instance));
        let instance = world.boot(1).await.unwrap();
        assert_eq!(keys(&instance).await, [1, 2]);
    });
}

#[test]
fn a_long_log_of_new_rows_causes_no_early_flush() {
    run(async {
        let mut world = World::new(9);
        world.memtable_bytes = 64 << 20;
        let instance = world.boot(1).await.unwrap();
        for ck in 0..300 {
            write(&instance, ck, 500).await;
        }
        assert!(segments(&world).len() > 8);
        assert_eq!(instance.shards[0].counters().seals.get(), 0);
    });
}

#[test]
fn many_waiters_are_woken_by_few_syncs() {
    run(async {
        let mut world = World::new(10);
        world.memtable_bytes = 64 << 20;
        let mut options = world.options(1);
        options.log.first_segment_bytes = 64 << 10;
        let instance = world.boot_with(options).await.unwrap();
        let store = &instance.shards[0];
        let positions: Vec<_> = (0..200)
            .map(|ck| store.apply(encode(&instance, ck, 10)).unwrap())
            .collect();
        assert!(positions.is_sorted_by(|a, b| a < b));
        for position in positions.into_iter().rev() {
            store.durable(position).await.unwrap();
        }
        let counters = store.log_counters();
        assert_eq!(counters.frames.get(), 200);
        assert!(counters.syncs.get() <= 4, "{counters:?}");
    });
}

#[test]
fn a_recoverable_batch_shares_a_later_sync() {
    run(async {
        let mut world = World::new(11);
        let instance = world.boot(1).await.unwrap();
        let store = &instance.shards[0];
        let syncs = async || {
            tokio::time::sleep(Duration::from_millis(100)).await;
            store.log_counters().syncs.get()
        };
        let defer = |ck| store.apply_recoverable(encode(&instance, ck, 10)).unwrap();
        write(&instance, 1, 10).await;
        // The sync thread has not gone to sleep yet, and must leave these alone.
        defer(2);
        let last = defer(3);
        assert_eq!(syncs().await, 1);
        let (seen, output) = instance.partition(1).await.unwrap();
        assert!(seen.rows.len() == 3 && output.depends_on == last);

        store.apply(encode(&instance, 4, 10)).unwrap();
        assert_eq!(syncs().await, 2);
        store.durable(defer(5)).await.unwrap();
        assert_eq!(syncs().await, 3);
        defer(6);
        store.sync_deferred();
        assert_eq!(syncs().await, 4);
        world.cut_power(Some(instance));
        let instance = world.boot(1).await.unwrap();
        assert_eq!(keys(&instance).await, [1, 2, 3, 4, 5, 6]);
    });
}

#[test]
fn only_a_full_disk_is_called_full() {
    let cause = Some(node_env::FileError {
        operation: node_env::files::FileOperation::Create,
        path: "a.log".into(),
        kind: node_env::FileErrorKind::TooManyOpen,
        text: "Too many open files".to_owned(),
    });
    let text = LogError::NoSpace { cause }.to_string();
    assert!(!text.contains("full") && !text.contains("space"), "{text}");
}
