//! Rules that look like overhead until they are gone: one flush worker, the purge watermark, row locks of a merge.

use cql_mutation::{
    CellRef, ClusteringKey, Mutation, PartitionUpdateBuilder, Partitions, ReadCommand, RowBuilder,
};
use cql_types::{Seconds, ShardId, WriteTime};
use node_env::InjectedBugs;
use node_env::simulation::run;
use node_storage::{LiveRows, Owner, SpaceOptions, SpaceRange, Storage, WriteBatch};

use crate::model::{Batch, Col, Seen, Write};
use crate::world::{Instance, SPACE, World, clustering, key, number, write_batch};

fn insert(time: i64, col: Col, text: &str) -> Batch {
    let cells = vec![(col, Some(text.to_owned()))];
    Batch {
        time,
        writes: vec![(1, Write::Insert { ck: 1, cells })],
    }
}

async fn apply(instance: &Instance, batch: &Batch) {
    let store = &instance.shards[instance.owner(1)];
    let position = store
        .apply(write_batch(
            &instance.table,
            batch,
            instance.env.clock.expiry_seconds().0,
        ))
        .unwrap();
    store.durable(position).await.unwrap();
}

/// A flush and an import of the same row at the same time; what is left in the engine.
async fn merge_at_once(bugs: InjectedBugs) -> Seen {
    let mut world = World::new(1);
    world.bugs = bugs;
    let instance = world.boot(1).await.unwrap();
    apply(&instance, &insert(1, Col::V, "flushed")).await;
    let import = write_batch(&instance.table, &insert(2, Col::W, "imported"), 0).mutations;
    let store = instance.shards[0].clone();
    let (flushed, imported) = both(store.flush(), instance.storage.import(import)).await;
    flushed.unwrap();
    imported.unwrap();
    instance.partition(1).await.unwrap().0
}

/// Two futures at once.
pub(crate) async fn both<A, B>(a: impl Future<Output = A>, b: impl Future<Output = B>) -> (A, B) {
    let (mut a, mut b) = (Box::pin(a), Box::pin(b));
    let (mut left, mut right) = (None, None);
    std::future::poll_fn(|context| {
        use std::task::Poll;
        if left.is_none()
            && let Poll::Ready(value) = a.as_mut().poll(context)
        {
            left = Some(value);
        }
        if right.is_none()
            && let Poll::Ready(value) = b.as_mut().poll(context)
        {
            right = Some(value);
        }
        match (left.take(), right.take()) {
            (Some(left), Some(right)) => Poll::Ready((left, right)),
            (one, two) => {
                (left, right) = (one, two);
                Poll::Pending
            }
        }
    })
    .await
}

#[test]
fn merges_take_turns() {
    let seen = run(merge_at_once(InjectedBugs::NONE));
    assert_eq!(
        seen.rows[&1],
        (Some("flushed".to_owned()), Some("imported".to_owned()))
    );
}

#[test]
fn two_merges_at_once_lose_a_row() {
    let seen = run(merge_at_once(InjectedBugs::only(
        node_storage::bugs::ConcurrentFlushes,
    )));
    let (v, w) = &seen.rows[&1];
    assert!(
        v.is_none() || w.is_none(),
        "both survived: exclusiveness is not what protects them"
    );
}

/// A deletion is flushed while an older write waits in the next memtable, with no gc grace at all.
async fn delete_before_an_older_write(bugs: InjectedBugs) -> Seen {
    let mut world = World::new(2);
    world.gc_grace_s = 0;
    world.bugs = bugs;
    let instance = world.boot(1).await.unwrap();
    apply(
        &instance,
        &Batch {
            time: 10,
            writes: vec![(1, Write::DeleteRow { ck: 1 })],
        },
    )
    .await;
    let store = instance.shards[0].clone();
    // The flush has its memtable; the late write goes into the next one.
    let (flushed, ()) = both(store.flush(), apply(&instance, &insert(5, Col::V, "late"))).await;
    flushed.unwrap();
    instance.shards[0].flush().await.unwrap();
    instance.partition(1).await.unwrap().0
}

#[test]
fn a_tombstone_stays_while_older_writes_wait() {
    assert!(run(delete_before_an_older_write(InjectedBugs::NONE)).is_empty());
}

#[test]
fn without_the_watermark_a_deleted_row_comes_back() {
    assert!(
        !run(delete_before_an_older_write(InjectedBugs::only(
            node_storage::bugs::IgnorePurgeWatermark
        )))
        .is_empty()
    );
}

/// What has expired loses its bytes in a flush, which is no tombstone that must be kept; the flush has to come to its end.
#[test]
fn a_flush_of_what_has_expired_ends_while_older_writes_wait() {
    run(async {
        let mut world = World::new(6);
        let instance = world.boot(1).await.unwrap();
        let store = instance.shards[0].clone();
        let now = instance.env.clock.expiry_seconds();
        let mut row = RowBuilder::new();
        row.cell(
            number(Col::V),
            CellRef::expiring(WriteTime(10), 10, now.before(3_600), b"expired"),
        );
        let mut update = PartitionUpdateBuilder::new();
        update.row(ClusteringKey::new(&clustering(1)), row.take());
        let mutation = Mutation::new(&instance.table, key(1), update.finish());
        let batch = WriteBatch {
            mutations: vec![(SPACE, mutation)],
            assigned: None,
        };
        store.durable(store.apply(batch).unwrap()).await.unwrap();
        let late = insert(5, Col::W, "late");
        let both = both(store.flush(), apply(&instance, &late));
        let minute = std::time::Duration::from_secs(60);
        let (flushed, ()) = tokio::time::timeout(minute, both).await.unwrap();
        flushed.unwrap();
        assert_eq!(instance.storage.counters().merges.get(), 1);
    });
}

/// The flush of deleted static values; at some moment of it older values arrive.
/// `None` if it was over by then.
async fn older_static_value_after(seed: u64, millis: u64) -> Option<Option<String>> {
    let mut world = World::new(seed);
    world.gc_grace_s = 0;
    let instance = world.boot(1).await.unwrap();
    let fixed = |time, value: Option<&str>| {
        let value = value.map(str::to_owned);
        let writes = (0..20).map(|pk| {
            let value = value.clone();
            (pk, Write::Static { value })
        });
        let writes = writes.collect();
        Batch { time, writes }
    };
    let store = instance.shards[0].clone();
    apply(&instance, &fixed(10, None)).await;
    let merges = instance.storage.counters().merges.get();
    let late = async {
        tokio::time::sleep(std::time::Duration::from_millis(millis)).await;
        let is_over = instance.storage.counters().merges.get() > merges;
        apply(&instance, &fixed(5, Some("late"))).await;
        is_over
    };
    let (flushed, is_over) = both(store.flush(), late).await;
    flushed.unwrap();
    store.flush().await.unwrap();
    let seen = instance.scan().await.unwrap();
    let fixed = seen.into_values().find_map(|partition| partition.fixed);
    (!is_over).then_some(fixed)
}

#[test]
fn a_deleted_static_value_stays_deleted_whenever_an_older_one_arrives() {
    let moments = (0..2).flat_map(|seed| (0..20).map(move |millis| (seed, millis)));
    let seen = moments.filter_map(|(seed, millis)| run(older_static_value_after(seed, millis)));
    let seen: Vec<Option<String>> = seen.collect();
    assert!(seen.len() > 4, "{} moments are not enough", seen.len());
    assert!(seen.iter().all(Option::is_none), "{seen:?}");
}

/// The engine has a tombstone, an old log the write that it shadows; the node crashes between flush and retirement.
async fn replay_twice(bugs: InjectedBugs) -> Seen {
    let mut world = World::new(3);
    world.gc_grace_s = 864_000;
    let instance = world.boot(1).await.unwrap();
    apply(
        &instance,
        &Batch {
            time: 10,
            writes: vec![(1, Write::DeleteRow { ck: 1 })],
        },
    )
    .await;
    instance.shards[0].flush().await.unwrap();
    apply(&instance, &insert(5, Col::V, "late")).await;
    world.cut_power(Some(instance));

    world.gc_grace_s = 0;
    world.bugs = bugs;
    // The replayed rows are flushed; then the machine goes down, before the log is retired.
    world.disk.inject(
        backend_memory::Operation::Install,
        1,
        backend_memory::Fault::Crash { seed: 0 },
    );
    let instance = world.boot(1).await.unwrap();
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    assert_eq!(instance.storage.counters().merges.get(), 1);
    world.cut_power(Some(instance));

    let instance = world.boot(1).await.unwrap();
    instance.partition(1).await.unwrap().0
}

#[test]
fn rows_of_old_logs_hold_the_watermark_until_the_logs_are_gone() {
    assert!(run(replay_twice(InjectedBugs::NONE)).is_empty());
}

#[test]
fn without_the_watermark_a_second_replay_brings_a_deleted_row_back() {
    assert!(
        !run(replay_twice(InjectedBugs::only(
            node_storage::bugs::IgnorePurgeWatermark
        )))
        .is_empty()
    );
}

#[test]
fn a_space_that_nobody_described_keeps_its_tombstones() {
    run(async {
        let mut world = World::new(4);
        let instance = world.boot(1).await.unwrap();
        instance.storage.set_space_options([]);
        apply(
            &instance,
            &Batch {
                time: 10,
                writes: vec![(1, Write::DeleteRow { ck: 1 })],
            },
        )
        .await;
        instance.shards[0].flush().await.unwrap();
        assert_eq!(instance.storage.counters().rows_dropped.get(), 0);
        assert!(!instance.storage.is_dead(SPACE, cql_types::Token(0)));
    });
}

/// Compactions run from the first moment on, and a log that is not read yet may hold anything.
#[test]
fn nothing_is_purged_before_the_old_logs_were_read() {
    run(async {
        let mut world = World::new(5);
        let instance = world.boot(1).await.unwrap();
        apply(&instance, &insert(5, Col::V, "in the log")).await;
        let delete = Batch {
            time: 10,
            writes: vec![(1, Write::DeleteRow { ck: 1 })],
        };
        instance
            .storage
            .import(write_batch(&instance.table, &delete, 0).mutations)
            .await
            .unwrap();
        world.cut_power(Some(instance));

        let env = world.machine.boot();
        let factory = world.factory();
        let storage = Storage::open(&env, world.options(1), &*factory).unwrap();
        storage.set_space_options([(SPACE, SpaceOptions::with_grace(0))]);
        storage
            .engine()
            .compact(backend::CompactionGoal::Everything)
            .unwrap();
        let (mut replayed, _) = storage
            .replay(|_, _, _| Owner::Shard(ShardId(0)))
            .await
            .unwrap();
        let store = storage.open_shard(ShardId(0), replayed.remove(0));
        let keys = Partitions::Keys(vec![key(1)]);
        let command = ReadCommand::all_of(&world.table, keys, Seconds(0));
        let owned_ranges = [SpaceRange::whole(SPACE)];
        let output = store
            .read(&world.table, &command, &owned_ranges, LiveRows)
            .await
            .unwrap();
        assert_eq!(output.result.row_count(), 0);
    });
}

#[test]
fn compactions_remove_the_values_of_dropped_columns() {
    run(async {
        let mut world = World::new(1);
        world.part_bytes = node_storage::PART_BYTES;
        let instance = world.boot(1).await.unwrap();
        apply(&instance, &insert(10, Col::V, "dropped")).await;
        apply(&instance, &insert(11, Col::W, "added again")).await;
        instance.shards[0].flush().await.unwrap();
        let options = SpaceOptions {
            dropped: vec![
                (number(Col::V), WriteTime(10)),
                (number(Col::W), WriteTime(10)),
            ],
            ..SpaceOptions::with_grace(864_000)
        };
        instance.storage.set_space_options([(SPACE, options)]);
        instance.storage.compact().await.unwrap();
        // The table of this read has dropped nothing, so it shows all that is stored.
        let command =
            ReadCommand::all_of(&instance.table, Partitions::Keys(vec![key(1)]), Seconds(0));
        let output = instance.read(0, &command).await.unwrap();
        let row = output.result.iter().next().unwrap().row.unwrap();
        let left: Vec<_> = row.cells().map(|(column, _)| column).collect();
        assert_eq!(left, [number(Col::W)]);
    });
}

also_on_sstable!(
    merges_take_turns,
    a_tombstone_stays_while_older_writes_wait,
    a_flush_of_what_has_expired_ends_while_older_writes_wait,
    a_deleted_static_value_stays_deleted_whenever_an_older_one_arrives,
    rows_of_old_logs_hold_the_watermark_until_the_logs_are_gone,
    a_space_that_nobody_described_keeps_its_tombstones,
    nothing_is_purged_before_the_old_logs_were_read,
    compactions_remove_the_values_of_dropped_columns,
);
