//! What attached indexes save, and how they come and go.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use backend::long_blocks::LONG_BYTES;
use backend_memory::EngineKind;
use cql_mutation::{
    CellRef, Comparison, Mutation, Operator, PageLimit, PartitionUpdate, Partitions, Predicate,
    ReadCommand, ReadResult, RowBuilder,
};
use cql_types::{Seconds, Space, Token, WriteTime};
use node_env::files::{Access, read_all as read_file};
use node_env::keep_busy;
use node_env::simulation::run;
use node_env::{InjectedBugs, Stopwatch};
use node_storage::{LiveRows, SpaceRange, WriteBatch};

use crate::directories::format_version;
use crate::index_model::{alter, await_builds, postings};
use crate::indexed_table::{
    clustering, comparison, int, key, number, plain_table, read_all, with_new_indexes,
};
use crate::world::{Instance, SPACE, World};

const ROWS: u64 = 3_000;

/// `v` is the number of the row modulo 100, and `w` modulo 30.
fn row(instance: &Instance, at: u64, partitions: u64) -> Mutation {
    let (table, mut row) = (&instance.table, RowBuilder::new());
    row.set(number(table, "v"), WriteTime(1), &int(at % 100));
    row.set(number(table, "w"), WriteTime(1), &int(at % 30));
    let update = PartitionUpdate::of_row(clustering(table, at, 0), row.take());
    Mutation::new(table, key(at % partitions, 0), update)
}

/// A node with stored rows and no index.
async fn filled(partitions: u64) -> (World, Instance) {
    filled_in(World::new(1), 1, partitions).await
}

async fn filled_in(mut world: World, shards: u32, partitions: u64) -> (World, Instance) {
    world.table = Arc::new(plain_table());
    let instance = world.boot(shards).await.unwrap();
    let rows = (0..ROWS).map(|at| (SPACE, row(&instance, at, partitions)));
    instance.storage.import(rows.collect()).await.unwrap();
    (world, instance)
}

fn create_indexes(world: &mut World, instance: &mut Instance) {
    let table = with_new_indexes(&instance.table, |name| ["v", "w"].contains(&name));
    alter(world, instance, table);
}

async fn indexed(partitions: u64) -> (World, Instance) {
    let (mut world, mut instance) = filled(partitions).await;
    create_indexes(&mut world, &mut instance);
    await_builds(&instance).await;
    (world, instance)
}

fn filter(conditions: &[(&str, Operator, u64)]) -> ReadCommand {
    let table = plain_table();
    let comparisons = conditions.iter().map(|(name, operator, value)| {
        comparison(&table, name, Predicate::Compare(*operator, int(*value)))
    });
    ReadCommand {
        filter: comparisons.collect::<Vec<Comparison>>().into(),
        ..read_all(&table, Seconds(0))
    }
}

async fn read(instance: &Instance, command: &ReadCommand) -> ReadResult {
    instance.read(0, command).await.unwrap().result
}

/// The rows of `v = 7`: how many were found, and how many looked at.
async fn find_seven(instance: &Instance) -> (u64, u64) {
    let result = read(instance, &filter(&[("v", Operator::Eq, 7)])).await;
    (result.row_count(), result.stats.rows_scanned)
}

#[test]
fn only_the_rows_of_the_answer_are_read() {
    use Operator::{Eq, Gt, Lt};
    for partitions in [1, ROWS] {
        run(async {
            let (_world, instance) = indexed(partitions).await;
            let cases: [(&[_], u64); 4] = [
                (&[("v", Eq, 7)], 30),
                (&[("v", Eq, 7), ("w", Eq, 17)], 10),
                (&[("v", Gt, 7), ("v", Lt, 10)], 60),
                (&[("v", Lt, 2), ("w", Eq, 1)], 10),
            ];
            for (conditions, rows) in cases {
                let mut command = filter(conditions);
                if partitions == 1 {
                    command.partitions = Partitions::Keys(vec![key(0, 0)]);
                }
                let result = read(&instance, &command).await;
                assert_eq!(
                    (result.row_count(), result.stats.rows_scanned),
                    (rows, rows),
                    "{conditions:?}"
                );
            }
        });
    }
}

#[test]
fn a_build_that_meets_a_long_block_indexes_every_row() {
    run(async {
        let (mut world, mut instance) = filled_in(World::on(EngineKind::Sstable, 1), 1, ROWS).await;
        let (table, mut row) = (&instance.table, RowBuilder::new());
        let cell = CellRef::live(WriteTime(1), b"");
        row.element(number(table, "set"), &vec![b'a'; LONG_BYTES + 1], cell);
        let update = PartitionUpdate::of_row(clustering(table, 8, 0), row.take());
        let long = Mutation::new(table, key(8, 0), update);
        instance.storage.import(vec![(SPACE, long)]).await.unwrap();
        create_indexes(&mut world, &mut instance);
        await_builds(&instance).await;
        assert_eq!(find_seven(&instance).await, (30, 30));
    });
}

#[test]
fn an_index_search_that_needs_the_disk_leaves_its_shard() {
    use Operator::{Eq, Lt};
    run(async {
        let (world, instance) = indexed(ROWS).await;
        // With the longer period, a search has begun on the shard before it needs the disk.
        for period in [1, 7] {
            world.disk.miss_cache_every(Some(period));
            let result = read(&instance, &filter(&[("v", Lt, 2), ("w", Eq, 1)])).await;
            assert_eq!((result.row_count(), result.stats.rows_scanned), (10, 10));
        }
        assert!(instance.shards[0].counters().disk_reads.get() > 0);
    });
}

#[test]
fn a_search_that_bypasses_the_cache_adds_no_postings_to_it() {
    run(async {
        let (mut world, mut instance) = filled_in(World::on(EngineKind::Sstable, 1), 1, ROWS).await;
        create_indexes(&mut world, &mut instance);
        await_builds(&instance).await;
        // Compactions end meanwhile.
        tokio::time::sleep(Duration::from_secs(60)).await;
        let inserted = || instance.storage.engine().cache_inserted_bytes().unwrap();
        // No row has both values, so these searches read only postings.
        let search_all = async |bypass_cache: bool| {
            for v in 0..100 {
                let w = (v + 1) % 30;
                let mut command = filter(&[("v", Operator::Eq, v), ("w", Operator::Eq, w)]);
                command.bypass_cache = bypass_cache;
                assert_eq!(read(&instance, &command).await.row_count(), 0);
            }
        };
        search_all(true).await;
        search_all(true).await;
        let before = inserted();
        search_all(false).await;
        assert!(inserted() - before > 3 * ROWS, "{before}, {}", inserted());
    });
}

#[test]
fn many_candidates_of_one_partition_are_read_in_both_orders() {
    run(async {
        let (_world, instance) = indexed(1).await;
        for order in [cql_mutation::Order::Forward, cql_mutation::Order::Reverse] {
            let command = ReadCommand {
                order,
                ..filter(&[("v", Operator::Lt, 20)])
            };
            let result = read(&instance, &command).await;
            let scan = instance.shards[0]
                .read(
                    &Arc::new(plain_table()),
                    &command,
                    &instance.owned_ranges(0),
                    LiveRows,
                )
                .await
                .unwrap();
            assert!(result.iter().eq(scan.result.iter()));
            assert_eq!(result.stats.rows_scanned, ROWS / 5);
        }
    });
}

#[test]
fn a_range_that_most_rows_satisfy_is_scanned() {
    run(async {
        let (_world, instance) = indexed(ROWS).await;
        let page = PageLimit {
            rows: 10,
            ..PageLimit::NONE
        };
        let result = read(
            &instance,
            &ReadCommand {
                page,
                ..filter(&[("v", Operator::Gt, 0)])
            },
        )
        .await;
        let counters = instance.shards[0].counters();
        assert_eq!((result.row_count(), counters.index_scans.get()), (10, 1));
        assert!(counters.postings_visited.get() < ROWS / 2);
    });
}

#[test]
fn a_range_beside_another_lookup_is_read_while_it_costs_less_than_the_rows() {
    use Operator::{Eq, Lt};
    run(async {
        let (_world, instance) = indexed(ROWS).await;
        // 1,500 postings spare half of 1,000 rows, whether a range or some values name those.
        let mut conditions = filter(&[("v", Lt, 50)]).filter.comparisons().to_vec();
        let some = Predicate::In((0..10).map(int).collect());
        conditions.push(comparison(&instance.table, "w", some));
        let of_values = ReadCommand {
            filter: conditions.into(),
            ..filter(&[])
        };
        for command in [of_values, filter(&[("v", Lt, 50), ("w", Lt, 10)])] {
            let result = read(&instance, &command).await;
            assert_eq!((result.row_count(), result.stats.rows_scanned), (500, 500));
        }
        // 2,700 postings cost more than 100 rows.
        let postings = || instance.shards[0].counters().postings_visited.get();
        let before = postings();
        let result = read(&instance, &filter(&[("v", Lt, 90), ("w", Eq, 1)])).await;
        assert_eq!((result.row_count(), result.stats.rows_scanned), (90, 100));
        assert!(postings() - before < 2_000, "{}", postings() - before);
    });
}

#[test]
fn a_search_ends_with_the_visits_of_its_page() {
    run(async {
        let (_world, instance) = indexed(ROWS).await;
        let page = PageLimit {
            visits: 20,
            ..PageLimit::NONE
        };
        let result = read(
            &instance,
            &ReadCommand {
                page,
                ..filter(&[("v", Operator::Eq, 7), ("w", Operator::Eq, 8)])
            },
        )
        .await;
        assert!(result.row_count() == 0 && result.more.is_some());
    });
}

#[test]
fn a_build_resumes_after_a_crash_and_reads_scan_until_it_ends() {
    run(async {
        let (mut world, mut instance) = filled(ROWS).await;
        create_indexes(&mut world, &mut instance);
        let result = read(&instance, &filter(&[("w", Operator::Eq, 7)])).await;
        assert_eq!(
            (result.row_count(), result.stats.is_index_building),
            (100, true)
        );
        let mut bytes = Vec::new();
        result.encode(&mut bytes);
        assert_eq!(ReadResult::decode(&bytes.into()).unwrap(), result);
        while instance.storage.index_status(instance.table.id, 1).permille < 500 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        world.cut_power(Some(instance));
        let instance = world.boot(1).await.unwrap();
        await_builds(&instance).await;
        assert!((1..ROWS * 6 / 10).contains(&instance.storage.counters().index_build_rows.get()));
        let result = read(&instance, &filter(&[("w", Operator::Eq, 7)])).await;
        assert_eq!(
            (
                result.row_count(),
                result.stats.rows_scanned,
                result.stats.is_index_building
            ),
            (100, 100, false)
        );
    });
}

/// Builds both indexes on four shards, whose offload threads begin a job after `delay`. Returns
/// whether they have the postings of a build on one shard, the rows read, and those among them that
/// offload threads have read, or with `sstable` further flush workers.
fn build_on_four_shards(
    engine: EngineKind,
    partitions: u64,
    delay: Duration,
    bugs: InjectedBugs,
) -> (bool, u64, u64) {
    let both = |instance: &Instance| [0, 1].map(|number| postings(instance, number));
    let expected = run(async {
        let (_world, instance) = indexed(partitions).await;
        both(&instance)
    });
    run(async {
        let mut world = World::with_compactions_in(1, delay..2 * delay);
        (world.engine, world.bugs) = (engine, bugs);
        let (mut world, mut instance) = filled_in(world, 4, partitions).await;
        create_indexes(&mut world, &mut instance);
        await_builds(&instance).await;
        let counters = instance.storage.counters();
        let by_others = match engine {
            EngineKind::Memory => counters.index_build_offloaded_rows.get(),
            EngineKind::Sstable => counters.index_build_parallel_rows.get(),
        };
        (
            both(&instance) == expected,
            counters.index_build_rows.get(),
            by_others,
        )
    })
}

#[test]
fn offload_threads_share_a_build_and_give_the_same_postings() {
    for partitions in [7, ROWS] {
        let (is_same, rows, offloaded) = build_on_four_shards(
            EngineKind::Memory,
            partitions,
            Duration::from_micros(1),
            InjectedBugs::NONE,
        );
        assert_eq!((is_same, rows), (true, 2 * ROWS), "{partitions}");
        assert!(partitions < ROWS || offloaded > rows / 3, "{offloaded}");
    }
}

#[test]
fn flush_workers_share_a_build_and_give_the_same_postings() {
    for partitions in [1, 7, ROWS] {
        let (is_same, rows, parallel) = build_on_four_shards(
            EngineKind::Sstable,
            partitions,
            Duration::from_micros(1),
            InjectedBugs::NONE,
        );
        assert_eq!((is_same, rows), (true, 2 * ROWS), "{partitions}");
        assert!(partitions < ROWS || parallel > rows / 3, "{parallel}");
    }
}

#[test]
fn the_flush_worker_reads_the_parts_that_no_offload_thread_has() {
    let build =
        |bugs| build_on_four_shards(EngineKind::Memory, ROWS, Duration::from_millis(200), bugs);
    assert_eq!(build(InjectedBugs::NONE), (true, 2 * ROWS, 0));
    let (is_same, ..) = build(InjectedBugs::only(node_storage::bugs::IndexSkipsUnreadPart));
    assert!(!is_same);
}

#[test]
fn a_build_keeps_to_the_budget_of_a_busy_node() {
    run(async {
        let (mut world, mut instance) = filled(ROWS).await;
        keep_busy(&instance.env.background, 2).await;
        let watch = Stopwatch::start();
        create_indexes(&mut world, &mut instance);
        await_builds(&instance).await;
        let counters = instance.env.background.counters();
        let (work, elapsed) = (counters.work_micros.get(), watch.elapsed().as_micros());
        // The pause after the last slice is not part of the build.
        assert!(
            work > 0 && 25 * u128::from(work) <= elapsed,
            "{work} µs in {elapsed}"
        );
    });
}

#[test]
fn a_memtable_that_is_older_than_an_index_is_flushed() {
    run(async {
        let (mut world, mut instance) = filled(ROWS).await;
        instance.shards[0]
            .apply(WriteBatch::of(SPACE, row(&instance, ROWS + 7, ROWS)))
            .unwrap();
        create_indexes(&mut world, &mut instance);
        assert_eq!(find_seven(&instance).await, (31, ROWS + 1));
        await_builds(&instance).await;
        assert_eq!(find_seven(&instance).await, (31, 31));
    });
}

#[test]
fn an_index_that_missed_a_flush_is_built_again() {
    run(async {
        let (mut world, instance) = indexed(ROWS).await;
        world.cut_power(Some(instance));
        let table = std::mem::replace(&mut world.table, Arc::new(plain_table()));
        let mut instance = world.boot(1).await.unwrap();
        instance
            .storage
            .import(vec![(SPACE, row(&instance, ROWS + 7, ROWS))])
            .await
            .unwrap();
        alter(&mut world, &mut instance, table);
        await_builds(&instance).await;
        assert_eq!(find_seven(&instance).await, (31, 31));
    });
}

#[test]
fn a_damaged_posting_makes_a_read_scan_and_is_rebuilt() {
    run(async {
        let (_world, instance) = indexed(ROWS).await;
        let before = postings(&instance, 0);
        let (key, _) = before.iter().nth(7 * 30).unwrap();
        let mut ingest = instance.storage.engine().ingest().unwrap();
        ingest
            .put(
                &[
                    &[Space::POSTINGS.0, SPACE.0, 0]
                        .map(u32::to_be_bytes)
                        .concat(),
                    &key[..],
                ]
                .concat(),
                b"?",
            )
            .unwrap();
        ingest.finish().unwrap();
        assert_eq!(find_seven(&instance).await, (30, ROWS));
        await_builds(&instance).await;
        assert_eq!(
            (find_seven(&instance).await, postings(&instance, 0)),
            ((30, 30), before)
        );
    });
}

#[test]
fn lost_postings_are_rebuilt_and_searched_again() {
    run(async {
        let (world, instance) = indexed(ROWS).await;
        let before = postings(&instance, 0);
        let key = |numbers: [u32; 3]| numbers.map(u32::to_be_bytes).concat();
        let (marks, second) = (
            key([Space::POSTINGS.0, 0, 0]),
            key([Space::POSTINGS.0, SPACE.0, 1]),
        );
        for start in [key([Space::POSTINGS.0, SPACE.0, 0]), marks] {
            world
                .disk
                .lose(Path::new("/node/engine"), start..second.clone());
            assert_eq!(find_seven(&instance).await, (30, ROWS));
            tokio::time::sleep(Duration::from_secs(10)).await;
            assert!(instance.storage.engine().damage().lost.is_empty());
            await_builds(&instance).await;
            assert_eq!(find_seven(&instance).await, (30, 30));
            assert_eq!(postings(&instance, 0), before);
        }
    });
}

#[test]
fn a_loss_of_postings_wakes_an_idle_flush_worker() {
    run(async {
        let (world, instance) = indexed(ROWS).await;
        tokio::time::sleep(Duration::from_secs(10)).await;
        let key = |index: u32| {
            [Space::POSTINGS.0, SPACE.0, index]
                .map(u32::to_be_bytes)
                .concat()
        };
        world.disk.lose(Path::new("/node/engine"), key(0)..key(1));
        assert_eq!(instance.storage.for_repair().lost_ranges().len(), 1);
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert!(instance.storage.engine().damage().lost.is_empty());
    });
}

#[test]
fn a_build_waits_until_lost_rows_are_restored() {
    run(async {
        let (mut world, mut instance) = filled(ROWS).await;
        let lost = SPACE.0.to_be_bytes().to_vec()..[&SPACE.0.to_be_bytes()[..], &[1]].concat();
        world.disk.lose(Path::new("/node/engine"), lost.clone());
        create_indexes(&mut world, &mut instance);
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert!(!instance.storage.index_status(instance.table.id, 0).is_built);
        instance
            .storage
            .engine()
            .mark_restored(&lost, &lost)
            .unwrap();
        await_builds(&instance).await;
    });
}

#[test]
fn postings_go_with_their_tablet_and_their_table() {
    run(async {
        let (_world, instance) = indexed(ROWS).await;
        let storage = &instance.storage;
        storage
            .drop_range(SpaceRange {
                last: Token(0),
                ..SpaceRange::whole(SPACE)
            })
            .await
            .unwrap();
        storage.compact().await.unwrap();
        assert!((ROWS * 4 / 10..ROWS * 6 / 10).contains(&(postings(&instance, 0).len() as u64)));
        storage.drop_range(SpaceRange::whole(SPACE)).await.unwrap();
        storage.compact().await.unwrap();
        tokio::time::sleep(Duration::from_secs(200)).await;
        assert!(postings(&instance, 0).is_empty());
        assert_eq!(
            storage.dead_ranges(),
            [],
            "the space is forgotten only after its marks"
        );
    });
}

#[test]
fn the_first_index_raises_the_format() {
    run(async {
        let versions = |instance: &Instance| {
            ["/node/FORMAT", "/node/log/FORMAT"].map(|path| {
                let file = instance
                    .env
                    .files
                    .open(Path::new(path), Access::Read)
                    .unwrap();
                String::from_utf8_lossy(&read_file(&*file, 1_024).unwrap())
                    .lines()
                    .next()
                    .unwrap()
                    .to_owned()
            })
        };
        let (mut world, mut instance) = filled(1).await;
        assert_eq!(versions(&instance), ["messina data 3"; 2]);
        create_indexes(&mut world, &mut instance);
        await_builds(&instance).await;
        world.cut_power(Some(instance));
        assert_eq!(
            versions(&world.boot(1).await.unwrap()),
            ["messina data 4"; 2]
        );
    });
}

#[test]
fn an_index_does_not_lower_a_finalized_format() {
    run(async {
        let (mut world, mut instance) = filled(1).await;
        instance.storage.finalize().await.unwrap();
        create_indexes(&mut world, &mut instance);
        await_builds(&instance).await;
        assert!(instance.storage.is_finalized());
        assert_eq!(format_version(&world), "messina data 6");
    });
}

also_on_sstable!(
    only_the_rows_of_the_answer_are_read,
    an_index_search_that_needs_the_disk_leaves_its_shard,
    many_candidates_of_one_partition_are_read_in_both_orders,
    a_range_that_most_rows_satisfy_is_scanned,
    a_search_ends_with_the_visits_of_its_page,
    a_build_resumes_after_a_crash_and_reads_scan_until_it_ends,
    a_memtable_that_is_older_than_an_index_is_flushed,
    an_index_that_missed_a_flush_is_built_again,
    a_damaged_posting_makes_a_read_scan_and_is_rebuilt,
    postings_go_with_their_tablet_and_their_table,
    the_first_index_raises_the_format,
);
