//! Every kind of backup that is taken amid transactions has each of them wholly or not at all, and so has a restore to a time.

use messina_tests::node::Node;
use messina_tests::program;
use rstest::rstest;

use super::point_in_time::{ALLOWED, ONE_REPLICA, folder, now};
use super::schedule::says;
use super::{cql, messina, single};
use crate::cluster::OPTIONS;
use crate::cluster::transactions::{Driver, Load, until_built};

#[rstest]
#[tokio::test]
async fn every_restore_keeps_the_sum(#[values("sstable", "lsm", "fjall")] engine: &str) {
    let ((_folder, scheduled), (_other, manual)) = (folder(), folder());
    let more = ["--backend", engine, ALLOWED, &scheduled];
    let options = [&OPTIONS[..], &more, &["--num-tokens", "1"]].concat();
    let nodes = Node::start_cluster(program(), &[1, 2, 1], &options).await;
    let load = Load::on_cluster(&nodes).await;
    // Each source comes with a time before which it has all acknowledged writes.
    let mut sources = Vec::new();
    load.check_during(async {
        sources.push((load.workload.now(), scheduled.clone()));
        let set = format!("backup schedule set {scheduled} --point-in-time");
        says(&nodes[0], &set, "active").await;
        says(&nodes[0], "backup schedule run", "Saved backup").await;
        for (number, node) in nodes.iter().enumerate().skip(1) {
            let (since, location) = (load.workload.now(), format!("{manual}{number}"));
            messina(node, &format!("backup {location}")).await.unwrap();
            sources.insert(0, (since, location));
            sources.push((since, format!("{scheduled} --at {}", now().await)));
        }
    })
    .await;

    let target = single(&more).await;
    let driver = Driver::connect(target.address()).await;
    for (since, source) in sources {
        let restore = format!("restore {source} --only k,other {ONE_REPLICA}");
        println!("{}", says(&target, &restore, "Restored").await);
        until_built(&driver).await;
        load.workload.check_copy(&driver, since).await;
        cql(&target, "DROP KEYSPACE k\nDROP KEYSPACE other").await;
    }
}
