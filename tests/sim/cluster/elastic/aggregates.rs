//! Parallel aggregates in several data centers, and while tablets split and merge.

use cql_types::Consistency::{All, LocalQuorum, One, Quorum};
use cql_types::Token;
use messina_sim::tablets::tablets;
use node_topology::TabletChange;
use tokio::time::sleep;

use super::super::Member;
use super::super::aggregates::{count, delay_requests, delayed_requests, served};
use super::strong_merges::resize;
use super::{Cluster, SECOND, TABLE, until};
use crate::machine::run;

/// Three pages.
const ROWS: u16 = 300;

async fn load(member: &Member, table: &str) {
    for key in 0..ROWS {
        member.insert(All, table, key.into()).await.unwrap();
    }
}

#[test]
fn ranges_stay_in_the_data_center_of_the_coordinator() {
    run(1, async {
        let mut cluster = Cluster::new(2, 2, TABLE).await;
        for number in [3, 4] {
            let mut machine = cluster.machine(number);
            machine.options.identity.data_center = "far".to_owned();
            cluster.start(number, machine).await;
        }
        sleep(SECOND).await;
        for statement in [
            "CREATE KEYSPACE two WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 2, 'far': 2} AND tablets = {'initial': 16}",
            "CREATE TABLE two.t (p int PRIMARY KEY)",
        ] {
            cluster.node(1).run(One, statement).await;
        }
        load(cluster.node(1), "two.t").await;
        for level in [One, LocalQuorum, Quorum] {
            let found = count(cluster.node(1), level, "two.t").await;
            assert_eq!(found.unwrap(), u64::from(ROWS));
        }
        let served = served(&cluster.members);
        assert!(served[0] > 0 && served[1] > 0, "{served:?}");
        assert_eq!(served[2..], [0, 0]);
    });
}

#[test]
fn each_row_counts_once_if_tablets_split_and_merge_while_requests_wait() {
    run(1, async {
        let cluster = Cluster::new(3, 3, TABLE).await;
        cluster.stop_balancer().await;
        let (member, others) = (cluster.node(1), &cluster.members[1..]);
        let tokens = |offset: i64| Vec::from_iter((0..4).map(|n| Token(offset + n * (1 << 61))));
        resize(member, TabletChange::Split(tokens(1 << 59))).await;
        load(member, "k.t").await;
        let before = tablets(&member.state()).len();
        delay_requests(others, 3 * SECOND);
        let changes = async {
            until("a request waits", || delayed_requests(others) > 0).await;
            resize(member, TabletChange::Merge(tokens(1 << 59))).await;
            sleep(SECOND / 2).await;
            assert_eq!(tablets(&member.state()).len(), before - 4);
            resize(member, TabletChange::Split(tokens(1 << 60))).await;
            sleep(SECOND / 2).await;
            assert_eq!(tablets(&member.state()).len(), before);
            assert_eq!(served(others), [0, 0]);
        };
        let (found, ()) = tokio::join!(count(member, Quorum, "k.t"), changes);
        assert_eq!(found.unwrap(), u64::from(ROWS));
        assert_ne!(served(others), [0, 0]);
    });
}
