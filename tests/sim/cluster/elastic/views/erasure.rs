//! A global index has the erasure deadline of its base table.

use cql_types::Consistency::One;
use node_env::InjectedBugs;
use tokio::time::sleep;

use super::super::{Cluster, SECOND};
use super::INDEX;
use crate::machine::run;

async fn set_interval(cluster: &Cluster, interval_s: Option<u32>) {
    let option = interval_s.map(|seconds| format!(", 'tombstone_compaction_interval': {seconds}"));
    let statement = format!(
        "ALTER TABLE k.t WITH compaction = {{'class': 'SizeTieredCompactionStrategy'{}}}",
        option.unwrap_or_default()
    );
    cluster.node(1).run(One, &statement).await;
    sleep(SECOND).await;
}

fn interval_of_index(cluster: &Cluster) -> Option<u32> {
    let member = cluster.node(1);
    let state = member.state();
    let index = state.views().next().unwrap().id;
    let space = state.space_assignments(index).unwrap()[0].space;
    member.node.shared.storage.erasure_interval_s(space)
}

#[test]
fn a_global_index_follows_the_interval_of_its_table() {
    run(1, async {
        let mut cluster = Cluster::with_views(InjectedBugs::NONE, 1, 1, &[]).await;
        set_interval(&cluster, Some(900)).await;
        cluster.create_views(&[INDEX]).await;
        assert_eq!(interval_of_index(&cluster), Some(900));
        set_interval(&cluster, Some(1_800)).await;
        assert_eq!(interval_of_index(&cluster), Some(1_800));

        let machine = cluster.kill(1).await;
        cluster.start(1, machine).await;
        sleep(3 * SECOND).await;
        assert_eq!(interval_of_index(&cluster), Some(1_800));
        set_interval(&cluster, None).await;
        // The default depends on the engine.
        assert!(interval_of_index(&cluster).is_none_or(|seconds| seconds == 30 * 86_400));
    });
}
