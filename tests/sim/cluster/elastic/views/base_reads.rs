//! What a write to a table with views reads of its base rows.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use backend_memory::{EngineKind, Operation};
use cql_types::Consistency::All;
use node_env::InjectedBugs;
use rstest::rstest;

use super::super::Cluster;
use super::{BASE, BY_A, INDEX, Member, VALUES, insert};
use crate::machine::run;

/// Each node has all rows. Their engine misses its cache only when it is told to.
async fn two_nodes(view: &str) -> Cluster {
    let empty = Cluster {
        engine: Some(EngineKind::Memory),
        ..Cluster::empty(InjectedBugs::NONE)
    };
    let cluster = Cluster::found(empty, 2, 2, BASE).await;
    cluster.stop_balancer().await;
    cluster.create_views(&[view]).await;
    cluster
}

/// Runs a batch, and returns how many general reads of the base table it took on this node.
async fn general_reads(member: &Member, statements: impl Iterator<Item = String>) -> u64 {
    let table = member.table_id("t").unwrap();
    let reads = || member.node.shared.storage.table_activity().of(table)[0].count;
    let (before, statements) = (reads(), Vec::from_iter(statements).join("; "));
    let batch = format!("BEGIN UNLOGGED BATCH {statements}; APPLY BATCH");
    member.run(All, &batch).await;
    reads() - before
}

#[rstest]
fn new_rows_of_a_batch_are_looked_up_by_key(#[values(BY_A, INDEX)] view: &str) {
    run(1, async {
        let cluster = two_nodes(view).await;
        let member = cluster.node(1);
        let rows = |first: i32, a: i32| (first..first + 20).map(move |c| insert(0, c, a));
        assert_eq!(general_reads(member, rows(10, 1)).await, 0);
        assert_eq!(general_reads(member, rows(30, 2)).await, 0);
        // The last ten are stored, and their view rows must go.
        assert_eq!(general_reads(member, rows(0, 3)).await, 1);

        let deletion = "DELETE FROM k.t WHERE p = 0 AND c > 45".to_owned();
        let new = (1..12).flat_map(|p| [0, 1].map(|c| insert(p, c, p % VALUES)));
        assert_eq!(general_reads(member, new.chain([deletion])).await, 1);
        cluster.assert_views_equal_base().await;
    });
}

#[rstest]
fn new_rows_under_a_later_deletion_get_no_view_rows(
    #[values("", "AND c > 5")] range: &str,
    #[values(false, true)] is_flushed: bool,
) {
    run(1, async {
        let cluster = two_nodes(BY_A).await;
        let member = cluster.node(1);
        let deletion = format!("DELETE FROM k.t USING TIMESTAMP 20 WHERE p = 0 {range}");
        member.run(All, &deletion).await;
        for shard in member.node.shards.iter().filter(|_| is_flushed) {
            shard.replica.store().flush().await.unwrap();
        }
        let rows = (0..20).map(|c| format!("{} USING TIMESTAMP 10", insert(0, c, 1)));
        // One scan finds the flushed ranges of all rows.
        let scans = u64::from(is_flushed && !range.is_empty());
        assert_eq!(general_reads(member, rows).await, scans);
        cluster.assert_views_equal_base().await;
    });
}

#[test]
fn a_row_that_needs_the_disk_is_not_tried_again_for_its_lock() {
    run(1, async {
        let cluster = two_nodes(BY_A).await;
        let (member, lookups) = (cluster.node(1), Arc::new(AtomicU64::new(0)));
        let counted = Arc::clone(&lookups);
        member.machine.disk.observe(move |operation| {
            counted.fetch_add(
                u64::from(matches!(operation, Operation::Read)),
                Ordering::Relaxed,
            );
        });
        member.machine.disk.miss_cache_every(Some(1));
        // Background work may read during some of the writes.
        let mut fewest = u64::MAX;
        for p in 0..10 {
            lookups.store(0, Ordering::Relaxed);
            member.run(All, &insert(p, 0, 1)).await;
            fewest = fewest.min(lookups.load(Ordering::Relaxed));
        }
        // The read by key and the general read miss the header. A read thread then gets the header and the row.
        assert_eq!(fewest, 4);
        member.machine.disk.miss_cache_every(None);
        cluster.assert_views_equal_base().await;
    });
}
