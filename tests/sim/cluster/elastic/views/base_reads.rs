//! What a write to a table with views reads of its base rows.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use backend_memory::{EngineKind, Operation};
use cql_types::Consistency::All;
use node_env::InjectedBugs;

use super::super::Cluster;
use super::{BASE, BY_A, insert};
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
