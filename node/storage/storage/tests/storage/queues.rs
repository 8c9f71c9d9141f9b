//! Compaction follows what garbage costs readers, and what a merge would really free. All time is simulated.

use cql_mutation::{
    Order, PageLimit, Partitions, RangeTombstone, ReadCommand, ReadStats, RowBuilder,
};
use cql_schema::{Table, TombstoneGcMode};
use cql_types::{BoundKind, Seconds};
use node_env::simulation::run;
use node_storage::SpaceOptions;
use rstest::rstest;

use crate::expiry::pass;
use crate::model::Col;
use crate::real_engines::{Node, WINDOWS, set_compaction};
use crate::world::{SPACE, bound, key, number, token};

const JOBS: i32 = 5_000;

/// The cold data beside a queue, of which its garbage is less than a fiftieth.
const COLD_BYTES: u64 = 8 << 20;

async fn beside_cold_data(engine: &str, gc_grace_s: u32) -> Node {
    let timeout = |table: &mut Table| table.options.tombstone_gc.mode = TombstoneGcMode::Timeout;
    let node = Node::start(engine, gc_grace_s, timeout).await;
    node.fill(-1, 0..(COLD_BYTES / 2_000) as i32, 2_000).await;
    node
}

/// Reads the first row, and fails the test if that passes a thousand tombstones that count.
async fn read_head(node: &Node, partitions: Partitions, order: Order) -> ReadStats {
    let instance = &node.instance;
    let all = ReadCommand::all_of(
        &instance.table,
        partitions,
        instance.env.clock.expiry_seconds(),
    );
    let page = PageLimit {
        tombstones: 1_000,
        ..PageLimit::NONE
    };
    let command = ReadCommand {
        order,
        page,
        row_limit: Some(1),
        ..all
    };
    let result = instance.read(0, &command).await.unwrap().result;
    assert_eq!(result.row_count(), 1);
    result.stats
}

/// Reads the head of the queue so often, with pauses for compaction.
async fn poll(node: &Node, order: Order, rounds: u32, reads: u32) -> ReadStats {
    for _ in 0..rounds {
        for _ in 0..reads {
            read_head(node, Partitions::Keys(vec![key(0)]), order).await;
        }
        pass(12).await;
    }
    read_head(node, Partitions::Keys(vec![key(0)]), order).await
}

/// The row that waits behind the finished jobs.
fn waiting(order: Order) -> std::ops::Range<i32> {
    match order {
        Order::Forward => JOBS..JOBS + 1,
        Order::Reverse => -1..0,
    }
}

#[rstest]
fn purgeable_tombstones_fail_no_read_and_are_merged_by_themselves(
    #[values(Order::Forward, Order::Reverse)] order: Order,
    #[values(false, true)] deletes_cells: bool,
    #[values(false, true)] is_flushed: bool,
) {
    run(async {
        let node = beside_cold_data("sstable", 0).await;
        node.fill(0, waiting(order), 1).await;
        node.fill(0, 0..JOBS, 1).await;
        node.flush_and_compact().await;
        let (before, deletion) = (node.stats(), node.deletion());
        let finish = |row: &mut RowBuilder| {
            if deletes_cells {
                row.tombstone(number(Col::V), deletion.timestamp, deletion.deleted_at);
            } else {
                row.delete_row(deletion);
            }
        };
        node.write_rows(0, 0..JOBS, finish).await;
        if is_flushed {
            node.flush().await;
        }
        pass(30).await;
        assert!(poll(&node, order, 0, 0).await.rows_scanned > JOBS as u64);
        assert!(poll(&node, order, 2, 1).await.rows_scanned < 10);
        let written = node.stats().compaction_written_bytes - before.compaction_written_bytes;
        assert!(written < COLD_BYTES / 100, "{written}");
    });
}

#[test]
fn deleted_rows_of_many_partitions_are_merged_for_a_scan() {
    run(async {
        let node = beside_cold_data("sstable", 0).await;
        node.flush_and_compact().await;
        let (before, deletion) = (node.stats(), node.deletion());
        for pk in 0..2_000 {
            node.write_rows(pk, 0..1, |row| _ = row.delete_row(deletion))
                .await;
        }
        node.flush().await;
        assert!(node.stats().entries >= before.entries + 2_000);
        let instance = &node.instance;
        let (start, end) = (std::ops::Bound::Unbounded, std::ops::Bound::Unbounded);
        let command = ReadCommand::all_of(
            &instance.table,
            Partitions::Range { start, end },
            deletion.deleted_at,
        );
        let scanned = async || {
            instance
                .read(0, &command)
                .await
                .unwrap()
                .result
                .stats
                .rows_scanned
        };
        let with_tombstones = scanned().await;
        pass(12).await;
        assert!(scanned().await < with_tombstones - 1_700);
        let written = node.stats().compaction_written_bytes - before.compaction_written_bytes;
        assert!(written < COLD_BYTES / 100, "{written}");
    });
}

#[rstest]
fn the_deletes_of_a_range_are_merged_once_reads_pass_them(
    #[values("sstable", "lsm", "fjall")] engine: &str,
    #[values(Order::Forward, Order::Reverse)] order: Order,
) {
    run(async {
        let node = beside_cold_data(engine, 0).await;
        node.fill(0, waiting(order), 1).await;
        node.fill(0, 0..JOBS, 1).await;
        node.flush_and_compact().await;
        let before = node.stats().entries;
        let range = RangeTombstone {
            start: bound(0, BoundKind::StartInclusive),
            end: bound(JOBS - 1, BoundKind::EndInclusive),
            deletion: node.deletion(),
        };
        node.write(0, |update| _ = update.delete_range(range)).await;
        node.flush().await;
        pass(30).await;
        assert!(node.stats().entries >= before + JOBS as u64);
        // These engines rewrite whole files, so reads must first have cost as much.
        poll(&node, order, 2, if engine == "sstable" { 1 } else { 50 }).await;
        let (engine, after) = (node.instance.storage.engine(), node.stats().entries);
        // Partition 0 is the only one with its token. The entries of a narrowed SSTable are an estimate.
        let front = |token: u64| [&SPACE.0.to_be_bytes()[..], &token.to_be_bytes()].concat();
        let token = token(0).unsigned();
        let left_bytes = engine.approximate_size(&front(token), &front(token + 1));
        assert!(
            after < before - JOBS as u64 + 50 || left_bytes < Some(10_000),
            "{left_bytes:?}"
        );
    });
}

#[rstest]
fn tombstones_whose_grace_has_passed_since_their_flush_are_merged(
    #[values("lsm", "fjall")] engine: &str,
) {
    run(async {
        let node = beside_cold_data(engine, 100).await;
        node.fill(0, waiting(Order::Forward), 1).await;
        let deletion = node.deletion();
        node.write_rows(0, 0..JOBS, |row| _ = row.delete_row(deletion))
            .await;
        node.flush_and_compact().await;
        pass(110).await;
        assert!(poll(&node, Order::Forward, 0, 0).await.rows_scanned > JOBS as u64);
        assert!(poll(&node, Order::Forward, 2, 50).await.rows_scanned < 10);
    });
}

#[test]
fn tombstones_that_wait_for_a_repair_cause_no_merge() {
    run(async {
        let node = beside_cold_data("sstable", 0).await;
        let unrepaired = SpaceOptions {
            repaired_before: Seconds(0),
            ..SpaceOptions::with_grace(0)
        };
        node.instance
            .storage
            .set_space_options([(SPACE, unrepaired)]);
        node.fill(0, waiting(Order::Forward), 1).await;
        let deletion = node.deletion();
        node.write_rows(0, 0..JOBS, |row| _ = row.delete_row(deletion))
            .await;
        node.flush_and_compact().await;
        node.fill(1, 0..1, 1).await;
        let before = node.stats();
        assert!(poll(&node, Order::Forward, 5, 1).await.rows_scanned > JOBS as u64);
        let work = |stats: backend::Stats| (stats.ingests, stats.compactions);
        assert_eq!(work(node.stats()), work(before));
    });
}

#[rstest]
#[case::small_column(Col::W, false)]
#[case::large_column(Col::V, true)]
fn nulls_rewrite_a_table_only_if_they_free_much(#[case] column: Col, #[case] frees_much: bool) {
    run(async {
        let node = Node::start("sstable", 864_000, |_| {}).await;
        node.fill(0, 0..900, 2_000).await;
        node.flush_and_compact().await;
        let before = node.stats();
        for _ in 0..3 {
            let now = node.deletion();
            let null = |row: &mut RowBuilder| {
                _ = row.tombstone(number(column), now.timestamp, now.deleted_at)
            };
            node.write_rows(0, 0..300, null).await;
            node.flush().await;
            node.instance.partition(0).await.unwrap();
            pass(10).await;
        }
        let (after, bytes) = (node.stats(), before.disk_bytes);
        assert_eq!(after.disk_bytes < bytes * 3 / 4, frees_much);
        let written = after.compaction_written_bytes - before.compaction_written_bytes;
        assert!(
            written < if frees_much { bytes } else { bytes / 20 },
            "{written}"
        );
    });
}

#[test]
fn deleted_time_windows_give_their_space_back_and_the_others_stay_apart() {
    run(async {
        let node = Node::start("sstable", 0, |table| set_compaction(table, &WINDOWS)).await;
        for day in 0..6 {
            node.fill(day, 0..200, 2_000).await;
            node.flush().await;
            pass(60).await;
        }
        let (before, deletion) = (node.stats().disk_bytes, node.deletion());
        for day in [0, 1, 3, 4] {
            node.write(day, |update| _ = update.delete_partition(deletion))
                .await;
        }
        node.fill(6, 0..1, 1).await;
        node.flush().await;
        pass(10).await;
        assert!(
            node.stats().disk_bytes < before * 2 / 5,
            "{:?}",
            node.stats()
        );
        let (mut runs, [start, end]) = (Vec::new(), [SPACE.0, SPACE.0 + 1].map(u32::to_be_bytes));
        let snapshot = node.instance.storage.engine().snapshot();
        snapshot.visit_sstables(&start, &end, &mut |run, sstable| {
            runs.extend((sstable.disk_bytes > before / 12).then_some(run));
        });
        assert!(matches!(runs[..], [one, other] if one != other), "{runs:?}");
        for (day, rows) in [(0, 0), (2, 200), (4, 0), (5, 200)] {
            assert_eq!(
                node.instance.partition(day).await.unwrap().0.rows.len(),
                rows
            );
        }
    });
}
