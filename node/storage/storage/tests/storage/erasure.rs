//! One deleted value among much cold data leaves all files within `tombstone_compaction_interval`. All time is simulated.

use std::ops::Bound::{Excluded, Included, Unbounded};

use backend::Direction;
use cql_mutation::{CellRef, RangeTombstone, RowBuilder};
use cql_schema::{Analysis, Index, IndexClass, IndexTarget, OptionMap, Table};
use cql_types::{BoundKind, WriteTime};
use node_env::simulation::run;
use node_storage::{SpaceOptions, SpaceRange};
use rstest::rstest;

use crate::expiry::pass;
use crate::model::Col;
use crate::real_engines::{Node, WINDOWS, set_compaction};
use crate::world::{SPACE, bound, number};

const INTERVAL_S: u32 = 900;
const GRACE_S: u32 = 1_200;

/// What tombstone GC, the purging of expired values and the compaction itself add.
const SLACK_S: u32 = 130;

/// No part of it repeats, so compression leaves it as it is.
const SECRET: &[u8] = b"q7Zk2Xw9Lp4Vb8Nc1Md6Rf3Tg5Yh0JsA";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Erased {
    Row,
    Cell,
    Range,
    Partition,
    Expired,
    Column,
    Table,
}

fn with_interval(table: &mut Table) {
    set_compaction(
        table,
        &[("tombstone_compaction_interval", &INTERVAL_S.to_string())],
    );
}

/// A node whose one large file has the secret.
async fn with_secret(engine: &str, ttl: u32, alter: impl FnOnce(&mut Table)) -> Node {
    let node = Node::start(engine, GRACE_S, alter).await;
    node.fill(0, 0..1_000, 300).await;
    let now = node.deletion();
    let cell = match ttl {
        0 => CellRef::live(now.timestamp, SECRET),
        _ => CellRef::expiring(now.timestamp, ttl, now.deleted_at.after(ttl), SECRET),
    };
    node.write_rows(1, 5..6, |row| _ = row.cell(number(Col::W), cell))
        .await;
    node.flush_and_compact().await;
    assert!(
        node.files_with(SECRET).len() >= 2,
        "a data file and the log have it"
    );
    node
}

async fn erase(node: &Node, how: Erased) {
    let (deletion, storage) = (node.deletion(), &node.instance.storage);
    let null = |row: &mut RowBuilder| {
        row.tombstone(number(Col::W), deletion.timestamp, deletion.deleted_at);
    };
    let range = RangeTombstone {
        start: bound(3, BoundKind::StartInclusive),
        end: bound(7, BoundKind::EndInclusive),
        deletion,
    };
    let without_column = SpaceOptions {
        dropped: vec![(number(Col::W), deletion.timestamp)],
        ..SpaceOptions::with_grace(GRACE_S)
    };
    match how {
        Erased::Row => {
            node.write_rows(1, 5..6, |row| _ = row.delete_row(deletion))
                .await
        }
        Erased::Cell => node.write_rows(1, 5..6, null).await,
        Erased::Range => node.write(1, |update| _ = update.delete_range(range)).await,
        Erased::Partition => {
            node.write(1, |update| _ = update.delete_partition(deletion))
                .await
        }
        Erased::Expired => {}
        Erased::Column => storage.set_space_options([(SPACE, without_column)]),
        Erased::Table => storage.drop_range(SpaceRange::whole(SPACE)).await.unwrap(),
    }
}

fn stored_rows(node: &Node) -> usize {
    let [start, end] = [SPACE.0, SPACE.0 + 1].map(u32::to_be_bytes);
    let bounds = (Included(&start[..]), Excluded(&end[..]));
    let snapshot = node.instance.storage.engine().snapshot();
    let mut scan = snapshot
        .scan(bounds.0, bounds.1, Direction::Forward)
        .unwrap();
    std::iter::from_fn(|| scan.next().unwrap()).count()
}

async fn assert_erased(node: &Node) {
    assert_eq!(node.files_with(SECRET), Vec::<String>::new());
    assert_eq!(stored_rows(node), 1_000);
    // The last tombstones may have left deletes behind.
    pass(INTERVAL_S).await;
    let idle = node.stats();
    pass(2 * INTERVAL_S).await;
    let written = |stats: backend::Stats| (stats.ingests, stats.compaction_written_bytes);
    assert_eq!(written(node.stats()), written(idle));
}

#[rstest]
fn it_leaves_every_file_in_time(
    #[values("sstable", "lsm", "fjall")] engine: &str,
    #[values(
        Erased::Row,
        Erased::Cell,
        Erased::Range,
        Erased::Partition,
        Erased::Expired,
        Erased::Column
    )]
    how: Erased,
) {
    run(async {
        let ttl = if how == Erased::Expired { GRACE_S } else { 0 };
        let node = with_secret(engine, ttl, with_interval).await;
        erase(&node, how).await;
        pass(GRACE_S - 10).await;
        if how != Erased::Column {
            assert!(stored_rows(&node) > 1_000, "no deadline shortens the grace");
        }
        pass(10 + INTERVAL_S + SLACK_S).await;
        assert_erased(&node).await;
    });
}

/// They hold the purge watermark of the partition below the tombstone.
#[rstest]
fn steady_writes_with_old_timestamps_keep_no_deleted_value(
    #[values("sstable", "lsm")] engine: &str,
    #[values(Erased::Cell, Erased::Range, Erased::Partition, Erased::Expired)] how: Erased,
) {
    run(async {
        let ttl = if how == Erased::Expired { GRACE_S } else { 0 };
        let node = with_secret(engine, ttl, with_interval).await;
        erase(&node, how).await;
        let old = |row: &mut RowBuilder| {
            row.cell(number(Col::V), CellRef::live(WriteTime(1), b"old"));
        };
        for _ in 0..(GRACE_S + INTERVAL_S + SLACK_S) / 10 {
            node.write_rows(1, 5..6, old).await;
            pass(10).await;
        }
        assert_eq!(node.files_with(SECRET), Vec::<String>::new());
    });
}

#[rstest]
fn without_the_option_it_stays_that_long(#[values("sstable", "lsm")] engine: &str) {
    run(async {
        let node = with_secret(engine, 0, |_| {}).await;
        erase(&node, Erased::Row).await;
        node.flush().await;
        pass(GRACE_S + INTERVAL_S + SLACK_S).await;
        assert!(node.files_with(SECRET).len() >= 2);
    });
}

#[rstest]
fn restarts_neither_put_it_off_nor_cause_rewrites(
    #[values("sstable", "lsm", "fjall")] engine: &str,
) {
    run(async {
        let mut node = with_secret(engine, 0, with_interval).await;
        pass(INTERVAL_S).await;
        erase(&node, Erased::Row).await;
        for _ in 0..10 {
            pass((GRACE_S + INTERVAL_S + SLACK_S) / 10).await;
            node = node.restart().await;
        }
        assert_erased(&node).await;
        node = node.restart().await;
        pass(2 * INTERVAL_S).await;
        assert!(
            node.stats().compaction_written_bytes < 10_000,
            "{:?}",
            node.stats()
        );
    });
}

#[rstest]
fn a_dropped_table_leaves_in_time(#[values("sstable", "lsm", "fjall")] engine: &str) {
    run(async {
        let node = with_secret(engine, 0, with_interval).await;
        erase(&node, Erased::Table).await;
        pass(INTERVAL_S + SLACK_S).await;
        assert_eq!(node.files_with(SECRET), Vec::<String>::new());
    });
}

#[rstest]
fn it_holds_for_time_windows_and_without_compaction(
    #[values(&WINDOWS[..], &[("enabled", "false")][..])] options: &[(&str, &str)],
    #[values(Erased::Cell, Erased::Partition)] how: Erased,
) {
    run(async {
        let alter = |table: &mut Table| {
            with_interval(table);
            set_compaction(table, options);
        };
        let node = with_secret("sstable", 0, alter).await;
        pass(120).await;
        node.fill(0, 0..1, 300).await;
        erase(&node, how).await;
        pass(GRACE_S + INTERVAL_S + SLACK_S).await;
        assert_erased(&node).await;
    });
}

#[rstest]
fn the_postings_of_an_index_leave_too(
    #[values("sstable", "lsm")] engine: &str,
    #[values(Erased::Cell, Erased::Expired)] how: Erased,
) {
    run(async {
        let alter = |table: &mut Table| {
            with_interval(table);
            let column = table.column("w").unwrap().id();
            table.dependents.indexes.push(Index {
                name: "by_w".into(),
                number: table.dependents.next_index,
                column,
                unique: Vec::new(),
                target: IndexTarget::Whole,
                class: IndexClass::Sai,
                analysis: Analysis::default(),
                options: OptionMap::default(),
                table: None,
            });
            table.dependents.next_index += 1;
        };
        let ttl = if how == Erased::Expired { GRACE_S } else { 0 };
        let node = with_secret(engine, ttl, alter).await;
        erase(&node, how).await;
        pass(GRACE_S + INTERVAL_S + SLACK_S).await;
        assert_erased(&node).await;
        let postings = node.instance.storage.engine().snapshot();
        let start = cql_types::Space::POSTINGS.0.to_be_bytes();
        let bounds = (Included(&start[..]), Unbounded);
        let mut scan = postings
            .scan(bounds.0, bounds.1, Direction::Forward)
            .unwrap();
        // Only the mark of the index is left.
        assert_eq!(std::iter::from_fn(|| scan.next().unwrap()).count(), 1);
    });
}

/// The merge that a read causes leaves the old file as it is, and only narrows its SSTable.
#[test]
fn dead_bytes_of_a_file_that_lives_on_leave_in_time() {
    run(async {
        let node = with_secret("sstable", 0, with_interval).await;
        node.fill(2, 0..20_000, 100).await;
        node.flush_and_compact().await;
        erase(&node, Erased::Row).await;
        node.flush().await;
        let storage = &node.instance.storage;
        storage.set_space_options([(SPACE, SpaceOptions::with_grace(0))]);
        let token = crate::world::token(1).unsigned();
        let [start, end] =
            [token, token + 1].map(|it| [&SPACE.0.to_be_bytes()[..], &it.to_be_bytes()].concat());
        storage.engine().suggest_compaction(&start, &end, 1);
        pass(10).await;
        assert_eq!(stored_rows(&node), 21_000);
        assert!(
            node.files_with(SECRET)
                .iter()
                .any(|name| name.contains(".sst"))
        );
        pass(INTERVAL_S).await;
        assert_eq!(node.files_with(SECRET), Vec::<String>::new());
    });
}
