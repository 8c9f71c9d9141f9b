//! A flush worker for each shard: what runs side by side, what waits, and what is lost without the rules between them.

use std::cell::Cell;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use backend_memory::EngineKind;
use cql_mutation::{Mutation, PartitionUpdate, RowBuilder};
use cql_types::WriteTime;
use node_env::simulation::run;
use node_env::{Deadline, InjectedBug, InjectedBugs, TaskGroup};
use node_storage::{SpaceRange, WriteBatch};
use rstest::rstest;

use crate::index_model::{alter, await_builds, postings};
use crate::indexed_table::{self, int, plain_table, with_new_indexes};
use crate::injected_bugs::both;
use crate::model::{Batch, Col, Write};
use crate::world::{Instance, SPACE, World, write_batch};

/// Partitions whose flush takes ten steps.
const MANY: Range<i32> = 100..2_700;

/// A world that flushes only when it is asked to.
fn world(bugs: InjectedBugs) -> World {
    let mut world = World::on(EngineKind::Sstable, 1);
    (world.memtable_bytes, world.segment_bytes) = (64 << 20, 1 << 20);
    world.bugs = bugs;
    world
}

fn bug_if(is_injected: bool, bug: InjectedBug) -> InjectedBugs {
    if is_injected {
        InjectedBugs::only(bug)
    } else {
        InjectedBugs::NONE
    }
}

fn insert(col: Col) -> Write {
    let cells = vec![(col, Some("x".to_owned()))];
    Write::Insert { ck: 1, cells }
}

fn batch(instance: &Instance, time: i64, writes: Vec<(i32, Write)>) -> WriteBatch {
    let now = instance.env.clock.expiry_seconds();
    write_batch(&instance.table, &Batch { time, writes }, now.0)
}

/// A store takes any token, as it does before and after a tablet moves.
async fn apply(instance: &Instance, shard: usize, batch: WriteBatch) {
    let store = &instance.shards[shard];
    store.admit(batch.encoded_len()).await.unwrap();
    store.durable(store.apply(batch).unwrap()).await.unwrap();
}

async fn fill(instance: &Instance, shard: usize, time: i64) {
    let writes = MANY.map(|pk| (pk, insert(Col::V))).collect();
    apply(instance, shard, batch(instance, time, writes)).await;
}

/// Starts `other` while shard 0 flushes. Returns whether it ended before that flush did.
async fn overtakes_flush(instance: &Instance, other: impl Future<Output = ()>) -> bool {
    let has_ended = Cell::new(false);
    let flush = async {
        instance.shards[0].flush().await.unwrap();
        has_ended.get()
    };
    let other = async {
        tokio::time::sleep(Duration::from_millis(3)).await;
        other.await;
        has_ended.set(true);
    };
    both(flush, other).await.0
}

fn lock_waits(instance: &Instance) -> u64 {
    instance.storage.counters().lock_waits.get()
}

#[rstest]
#[case(EngineKind::Sstable, true)]
#[case(EngineKind::Memory, false)]
fn other_tokens_and_metadata_pass_a_flush(#[case] engine: EngineKind, #[case] passes: bool) {
    run(async {
        let mut world = world(InjectedBugs::NONE);
        world.engine = engine;
        let instance = world.boot(3).await.unwrap();
        let storage = &instance.storage;
        // Their tokens lie between those of shard 0.
        let few =
            |pks: Range<i32>| batch(&instance, 1, pks.map(|pk| (pk, insert(Col::V))).collect());
        fill(&instance, 0, 1).await;
        apply(&instance, 1, few(0..50)).await;
        let flush = async { instance.shards[1].flush().await.unwrap() };
        assert_eq!(overtakes_flush(&instance, flush).await, passes);
        fill(&instance, 0, 2).await;
        let new_space = async { assert!(storage.new_space().await.is_ok()) };
        assert_eq!(overtakes_flush(&instance, new_space).await, passes);
        fill(&instance, 0, 3).await;
        let import = async { storage.import(few(50..100).mutations).await.unwrap() };
        assert_eq!(overtakes_flush(&instance, import).await, passes);
        assert_eq!(lock_waits(&instance), 0);
        assert_eq!(instance.scan().await.unwrap().len(), MANY.end as usize);
    });
}

#[test]
fn a_range_dies_after_the_flushes_that_write_it() {
    run(async {
        let mut world = world(InjectedBugs::NONE);
        let instance = world.boot(2).await.unwrap();
        let storage = &instance.storage;
        let other = storage.new_space().await.unwrap();
        assert_ne!(other, SPACE);
        for (space, waits) in [(other, 0), (SPACE, 1)] {
            fill(&instance, 0, 1).await;
            let drop = async { storage.drop_range(SpaceRange::whole(space)).await.unwrap() };
            assert_eq!(overtakes_flush(&instance, drop).await, waits == 0);
            assert_eq!(lock_waits(&instance), waits);
        }
    });
}

/// Both shards have the partition. Its range tombstone makes the slow flush read and put the row.
#[rstest]
fn a_put_hides_an_operand_only_without_the_range_lock(#[values(false, true)] has_bug: bool) {
    run(async {
        let mut world = world(bug_if(has_bug, node_storage::bugs::OperandWithoutRangeLock));
        let instance = world.boot(2).await.unwrap();
        for (time, write) in [
            (0, Write::DeleteRange { from: 0, to: 2 }),
            (1, insert(Col::V)),
        ] {
            apply(&instance, 0, batch(&instance, time, vec![(1, write)])).await;
        }
        fill(&instance, 0, 1).await;
        apply(&instance, 1, batch(&instance, 2, vec![(1, insert(Col::W))])).await;
        overtakes_flush(&instance, async {
            instance.shards[1].flush().await.unwrap()
        })
        .await;
        let (v, w) = instance.partition(1).await.unwrap().0.rows[&1].clone();
        assert_eq!((v.is_some(), w.is_some()), (true, !has_bug));
    });
}

#[rstest]
fn the_assigned_time_goes_back_only_without_the_maximum(#[values(false, true)] has_bug: bool) {
    run(async {
        let mut world = world(bug_if(
            has_bug,
            node_storage::bugs::SharedKeysWithoutMaximum,
        ));
        let instance = world.boot(2).await.unwrap();
        fill(&instance, 0, 10).await;
        apply(
            &instance,
            1,
            batch(&instance, 20, vec![(1, insert(Col::V))]),
        )
        .await;
        let flush = async { instance.shards[1].flush().await.unwrap() };
        assert!(overtakes_flush(&instance, flush).await);
        world.cut_power(Some(instance));
        let largest = world.boot(2).await.unwrap().storage.largest_assigned();
        assert_eq!(largest, Some(WriteTime(if has_bug { 10 } else { 20 })));
    });
}

/// Rows of the table with indexes, each in a partition of its own.
fn indexed_rows(instance: &Instance, rows: impl Iterator<Item = u64>, time: u64) -> WriteBatch {
    let table = &instance.table;
    let mutations = rows.map(|at| {
        let mut row = RowBuilder::new();
        let column = indexed_table::number(table, "v");
        row.set(column, WriteTime(time.cast_signed()), &int(at + time));
        let update = PartitionUpdate::of_row(indexed_table::clustering(table, 0, 0), row.take());
        let key = indexed_table::key(at, 0);
        (SPACE, Mutation::new(table, key, update))
    });
    WriteBatch {
        mutations: mutations.collect(),
        assigned: None,
    }
}

fn create_index(world: &mut World, instance: &mut Instance) {
    let table = with_new_indexes(&instance.table, |name| name == "v");
    alter(world, instance, table);
}

#[rstest]
fn an_index_misses_a_running_flush_only_if_it_does_not_wait(#[values(false, true)] has_bug: bool) {
    run(async {
        let mut world = world(bug_if(has_bug, node_storage::bugs::IndexWithoutFlushWait));
        world.table = Arc::new(plain_table());
        let mut instance = world.boot(2).await.unwrap();
        apply(&instance, 0, indexed_rows(&instance, 0..2_600, 1)).await;
        let store = instance.shards[0].clone();
        let create = async {
            tokio::time::sleep(Duration::from_millis(3)).await;
            create_index(&mut world, &mut instance);
        };
        both(store.flush(), create).await.0.unwrap();
        await_builds(&instance).await;
        assert_eq!(
            postings(&instance, 0).len(),
            if has_bug { 0 } else { 2_600 }
        );
    });
}

/// The memory for postings is so short that a build takes many slices, and that imports move its mark back.
#[rstest]
fn a_build_beside_flushes_and_imports_ends_with_the_right_postings(#[values(1, 2, 3)] seed: u64) {
    const ROWS: u64 = 600;
    run(async {
        let mut world = World::on(EngineKind::Sstable, seed);
        world.table = Arc::new(plain_table());
        world.memtable_bytes = 24 << 10;
        let mut instance = world.boot(4).await.unwrap();
        let import = |instance: &Instance, rows: Range<u64>, time| {
            let (storage, batch) = (instance.storage.clone(), indexed_rows(instance, rows, time));
            async move { storage.import(batch.mutations).await.unwrap() }
        };
        import(&instance, 0..ROWS, 1).await;
        create_index(&mut world, &mut instance);
        let tasks = TaskGroup::new("imports");
        for time in 2..60 {
            let rows = (time * 7 % 50..ROWS).step_by(50);
            apply(
                &instance,
                time as usize % 4,
                indexed_rows(&instance, rows, time),
            )
            .await;
            if time % 20 == 0 {
                for half in [0..ROWS / 2, ROWS / 2..ROWS] {
                    tasks
                        .spawn("import", import(&instance, half, time + 100))
                        .unwrap();
                }
            }
        }
        for store in &instance.shards {
            store.flush().await.unwrap();
        }
        tokio::time::sleep(Duration::from_secs(30)).await;
        await_builds(&instance).await;
        let beside_writes = postings(&instance, 0);
        create_index(&mut world, &mut instance);
        await_builds(&instance).await;
        assert_eq!(beside_writes.len(), ROWS as usize);
        assert_eq!(beside_writes, postings(&instance, 1));
    });
}

/// Builds an index on four workers while imports change a few rows all over the ring, with a power
/// cut after the import `cut_after`. Returns whether it has the postings of a build at rest.
fn parallel_build_follows_imports(seed: u64, cut_after: Option<u64>, bugs: InjectedBugs) -> bool {
    const ROWS: u64 = 3_000;
    run(async {
        let mut world = World::on(EngineKind::Sstable, seed);
        (world.table, world.bugs) = (Arc::new(plain_table()), bugs);
        let mut instance = world.boot(4).await.unwrap();
        let rows = indexed_rows(&instance, 0..ROWS, 1).mutations;
        instance.storage.import(rows).await.unwrap();
        create_index(&mut world, &mut instance);
        for time in 2..40 {
            let rows = indexed_rows(&instance, (time..ROWS).step_by(150), time).mutations;
            instance.storage.import(rows).await.unwrap();
            if cut_after == Some(time) {
                world.cut_power(Some(instance));
                instance = world.boot(4).await.unwrap();
            }
        }
        await_builds(&instance).await;
        assert!(instance.storage.counters().index_build_parallel_rows.get() > 0);
        let beside_imports = postings(&instance, 0);
        create_index(&mut world, &mut instance);
        await_builds(&instance).await;
        beside_imports == postings(&instance, 1)
    })
}

#[test]
fn postings_ahead_of_the_mark_follow_their_rows_also_over_a_power_cut() {
    for (seed, cut_after) in [(1, None), (2, Some(3)), (3, Some(5))] {
        assert!(
            parallel_build_follows_imports(seed, cut_after, InjectedBugs::NONE),
            "{seed}"
        );
    }
    let bugs = InjectedBugs::only(node_index::bugs::IndexFlushStopsAtMark);
    assert!((1..10).any(|seed| !parallel_build_follows_imports(seed, None, bugs)));
}

/// Both run out of memory for postings. The one that ends last has the higher tokens, and must not move the mark forward.
#[test]
fn of_two_imports_that_move_a_mark_back_the_lower_position_counts() {
    run(async {
        let mut world = world(InjectedBugs::NONE);
        world.table = with_new_indexes(&plain_table(), |name| name == "v");
        world.memtable_bytes = 8 << 10;
        let instance = world.boot(2).await.unwrap();
        await_builds(&instance).await;
        let rows = indexed_rows(&instance, 0..2_600, 1).mutations;
        let (mut low, high): (Vec<_>, Vec<_>) =
            rows.into_iter().partition(|(_, row)| row.token.0 < 0);
        low.truncate(200);
        let rows = low.len() + high.len();
        let (low, high) = both(instance.storage.import(low), instance.storage.import(high)).await;
        low.and(high).unwrap();
        assert!(!instance.storage.index_status(instance.table.id, 0).is_built);
        await_builds(&instance).await;
        assert_eq!(postings(&instance, 0).len(), rows);
    });
}

#[test]
fn tombstone_gc_divides_its_page_and_waits_only_for_its_partitions() {
    run(async {
        let mut world = world(InjectedBugs::NONE);
        world.gc_grace_s = 100;
        let instance = world.boot(4).await.unwrap();
        let deletes = (0..100).map(|pk| (pk, Write::DeletePartition)).collect();
        apply(&instance, 1, batch(&instance, 5, deletes)).await;
        instance.shards[1].flush().await.unwrap();
        tokio::time::sleep(Duration::from_secs(101)).await;
        fill(&instance, 0, 10).await;
        let again = vec![(1, insert(Col::V))];
        apply(&instance, 0, batch(&instance, 10, again)).await;
        let ingests = || instance.storage.engine().stats().ingests;
        let before = ingests();
        let purge = async { instance.storage.purge_tombstones().await.unwrap() };
        assert!(!overtakes_flush(&instance, purge).await);
        assert_eq!((ingests() - before, lock_waits(&instance)), (1 + 4, 1));
        assert_eq!(instance.storage.counters().tombstones_purged.get(), 100);
        assert_eq!(instance.scan().await.unwrap().len(), MANY.len() + 1);
    });
}

#[test]
fn a_job_that_waits_for_its_lock_is_done_before_the_node_stops() {
    run(async {
        let mut world = world(InjectedBugs::NONE);
        let instance = world.boot(2).await.unwrap();
        let storage = &instance.storage;
        let import = |col| {
            let writes = MANY.map(|pk| (pk, insert(col))).collect();
            storage.import(batch(&instance, 1, writes).mutations)
        };
        let close = async {
            tokio::time::sleep(Duration::from_millis(3)).await;
            assert_eq!(lock_waits(&instance), 1);
            storage
                .close(Deadline::after(Duration::from_secs(60)))
                .await
        };
        let ((first, second), closed) = both(both(import(Col::V), import(Col::W)), close).await;
        assert!(first.and(second).and(closed).is_ok());
        let late = import(Col::V).await;
        assert!(matches!(late, Err(node_storage::StorageError::Stopped)));
    });
}
