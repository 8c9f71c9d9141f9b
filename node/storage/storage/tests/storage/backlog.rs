//! Compactions that do not keep up: writers slow down long before flushes have to wait, and background jobs wait only for
//! compactions that are due in the keys that they write.

use std::sync::Arc;
use std::time::Duration;

use backend::{CompactionGoal, Progress};
use backend_memory::{EngineKind, Fault, Operation};
use cql_schema::Table;
use cql_types::Space;
use node_env::simulation::run;
use node_storage::{SpaceOptions, SpaceRange};
use rstest::rstest;
use tokio::time::{sleep, timeout};

use crate::index_model::{alter, await_builds};
use crate::indexed_table::{plain_table, with_new_indexes};
use crate::model::{Batch, Col, Write};
use crate::world::{Instance, SPACE, World, table, write_batch};

const COMPACTION_WAIT: Duration = Duration::from_secs(3_600);

/// Writes a row and flushes it. Says how long the write was held up.
async fn write_and_flush(instance: &Instance, ck: i32) -> Duration {
    let cells = vec![(Col::V, Some("x".to_owned()))];
    let batch = Batch {
        time: i64::from(ck),
        writes: vec![(1, Write::Insert { ck, cells })],
    };
    let batch = write_batch(&instance.table, &batch, 0);
    let store = &instance.shards[0];
    let before = tokio::time::Instant::now();
    store.admit(batch.encoded_len()).await.unwrap();
    let held_up = before.elapsed();
    store.apply(batch).unwrap();
    store.flush().await.unwrap();
    held_up
}

#[test]
fn writes_are_delayed_more_and_more_while_runs_pile_up() {
    run(async {
        let mut world = World::with_compactions_in(1, COMPACTION_WAIT..COMPACTION_WAIT * 2);
        let instance = world.boot(1).await.unwrap();
        let engine = instance.storage.engine();
        let limit = engine.stats().runs_limit.unwrap();
        let mut held_up = Vec::new();
        // The last one would find the limit reached, and its flush would compact by itself.
        for ck in 1.. {
            if engine.stats().runs + 1 >= limit {
                break;
            }
            held_up.push(write_and_flush(&instance, ck).await);
        }
        assert_eq!(engine.stats().compactions, 0, "nothing was compacted");
        assert!(held_up.is_sorted(), "{held_up:?}");
        assert_eq!(held_up[held_up.len() / 3], Duration::ZERO);
        assert!(held_up[held_up.len() * 2 / 3] > Duration::from_millis(1));
        assert!(held_up[held_up.len() - 1] > Duration::from_millis(30));

        sleep(COMPACTION_WAIT * 3).await;
        assert!(engine.stats().compactions > 0, "it is compacted by now");
        let after = write_and_flush(&instance, 1_000).await;
        assert_eq!(after, Duration::ZERO);
    });
}

#[test]
fn compactions_that_fail_are_tried_less_and_less_whatever_is_flushed() {
    run(async {
        let mut world = World::new(2);
        let instance = world.boot(1).await.unwrap();
        let failures = || instance.storage.counters().compaction_failures.get();
        for step in 0..1_000 {
            world.disk.inject(Operation::Compact, step, Fault::NoSpace);
        }
        // Fewer than the engine takes without any compaction.
        for ck in 0..60 {
            write_and_flush(&instance, ck).await;
            sleep(Duration::from_secs(5)).await;
        }
        // After 5, 10, 20 and 40 seconds, and then every 80.
        assert!((5..=8).contains(&failures()), "{} failures", failures());
        assert_eq!(instance.storage.engine().stats().compactions, 0);
    });
}

/// The tables before and behind that of the world.
const OTHER: Space = Space(SPACE.0 - 1);
const LAST: Space = Space(SPACE.0 + 1);

const MINUTE: Duration = Duration::from_secs(60);

/// Adds a run to the group of a space.
async fn import(instance: &Instance, space: Space, time: i64, write: Write) {
    let writes = vec![(1, write)];
    let mut rows = write_batch(&instance.table, &Batch { time, writes }, 0).mutations;
    rows.iter_mut().for_each(|row| row.0 = space);
    instance.storage.import(rows).await.unwrap();
}

fn insert() -> Write {
    let cells = vec![(Col::V, Some("x".to_owned()))];
    Write::Insert { ck: 1, cells }
}

/// A node on which [`OTHER`] has these options of compaction, and so a group of its own.
async fn beside_a_table(
    mut world: World,
    shards: u32,
    options: &[(&str, &str)],
) -> (World, Instance) {
    (world.engine, world.gc_grace_s) = (EngineKind::Sstable, 0);
    let instance = world.boot(shards).await.unwrap();
    let mut other = Table::clone(&table());
    for (name, value) in options {
        (other.options.compaction).insert((*name).to_owned(), (*value).to_owned());
    }
    let storage = &instance.storage;
    storage.set_indexes([(OTHER, Arc::new(other)), (LAST, table())]);
    storage.set_space_options([(OTHER, SpaceOptions::with_grace(0))]);
    for space in [OTHER, SPACE, LAST] {
        import(&instance, space, 1, insert()).await;
    }
    while storage.engine().compact(CompactionGoal::Due).unwrap() != Progress::Idle {}
    (world, instance)
}

/// Builds an index of the world's table, and has tombstone GC visit one of its partitions, within minutes.
async fn assert_jobs_end(world: &mut World, instance: &mut Instance) {
    import(instance, SPACE, 2, Write::DeletePartition).await;
    let mut indexed = Table::clone(&instance.table);
    let mut index = with_new_indexes(&plain_table(), |name| name == "v").indexes()[0].clone();
    index.column = indexed.column("v").unwrap().id();
    indexed.dependents.next_index = index.number + 1;
    indexed.dependents.indexes.push(index);
    alter(world, instance, Arc::new(indexed));
    let built = timeout(MINUTE, await_builds(instance)).await;
    assert!(built.is_ok(), "the index is not built");
    sleep(2 * MINUTE).await;
    assert_eq!(instance.storage.counters().tombstone_gc_rows.get(), 1);
}

#[rstest]
#[case::disabled(&[("enabled", "false")], false, 36)]
#[case::disabled_until_a_merge_is_due(&[("enabled", "false")], false, 46)]
#[case::paused(&[("min_threshold", "2")], true, 55)]
fn no_job_waits_for_a_compaction_that_is_not_due(
    #[case] options: &[(&str, &str)],
    #[case] is_paused: bool,
    #[case] runs: i64,
) {
    run(async {
        let (mut world, mut instance) = beside_a_table(World::new(1), 1, options).await;
        instance.storage.pause_compactions(is_paused);
        // Paused compactions leave the runs of the job's own keys too.
        let space = if is_paused { SPACE } else { OTHER };
        for _ in 0..runs {
            import(&instance, space, 1, insert()).await;
        }
        assert!(instance.storage.engine().stats().runs > runs.cast_unsigned());
        assert_jobs_end(&mut world, &mut instance).await;
    });
}

/// Each flush of each shard adds a run to the group of the log positions.
#[test]
fn a_flush_of_32_shards_pauses_no_job() {
    run(async {
        let mut world = World::with_compactions_in(1, COMPACTION_WAIT..COMPACTION_WAIT * 2);
        world.memtable_bytes = 32 << 20;
        let (mut world, mut instance) = beside_a_table(world, 32, &[("min_threshold", "2")]).await;
        for (shard, store) in instance.shards.iter().enumerate() {
            let pk = (2..).find(|pk| instance.owner(*pk) == shard).unwrap();
            let writes = vec![(pk, insert())];
            let batch = write_batch(&instance.table, &Batch { time: 1, writes }, 0);
            store.apply(batch).unwrap();
            store.flush().await.unwrap();
        }
        assert!(instance.storage.engine().stats().runs >= 32);
        assert_jobs_end(&mut world, &mut instance).await;
    });
}

#[test]
fn jobs_wait_only_for_the_keys_that_they_write() {
    run(async {
        let world = World::with_compactions_in(1, COMPACTION_WAIT..COMPACTION_WAIT * 2);
        let (mut world, mut instance) = beside_a_table(world, 1, &[("min_threshold", "2")]).await;
        for _ in 0..70 {
            import(&instance, OTHER, 1, insert()).await;
        }
        import(&instance, OTHER, 2, Write::DeletePartition).await;
        let is_behind = |instance: &Instance| {
            [OTHER, SPACE].map(|it| {
                instance
                    .storage
                    .is_compaction_behind([SpaceRange::whole(it)])
            })
        };
        assert_eq!(is_behind(&instance), [true, false]);
        assert_jobs_end(&mut world, &mut instance).await;

        sleep(COMPACTION_WAIT * 20).await;
        assert_eq!(is_behind(&instance), [false; 2]);
        assert_eq!(instance.storage.counters().tombstone_gc_rows.get(), 2);
    });
}

/// The engine `fjall` compacts on threads of its own.
#[test]
fn the_backlog_follows_compactions_that_the_node_has_not_run() {
    run(async {
        let mut world = World::with_compactions_in(1, COMPACTION_WAIT..COMPACTION_WAIT * 2);
        world.engine = EngineKind::Memory;
        let instance = world.boot(1).await.unwrap();
        let storage = &instance.storage;
        while !storage.is_compaction_behind([SpaceRange::whole(SPACE)]) {
            write_and_flush(&instance, 1).await;
        }
        storage
            .engine()
            .compact(CompactionGoal::Everything)
            .unwrap();
        sleep(COMPACTION_WAIT * 3).await;
        assert!(!storage.is_compaction_behind([SpaceRange::whole(SPACE)]));
    });
}
