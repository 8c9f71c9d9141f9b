//! A strongly consistent keyspace prefers a data center for its leaders.

use cql_types::Consistency::{One, Quorum};
use messina_sim::tablets::tablets;
use node_env::InjectedBugs;
use node_group0::NodeOperation;
use tokio::time::{sleep, timeout};

use super::strong::{answer, strong_with};
use super::strong_loss::{VALUES, all, set_all};
use super::{Cluster, SECOND, TABLE, replication, until};
use crate::machine::run;

const EAST: [u8; 3] = [1, 2, 3];
const WEST: [u8; 2] = [4, 5];

/// Each node has a replica of all tablets, and the smaller data center is preferred.
async fn led_from_the_west() -> Cluster {
    let mut cluster = Cluster::new(3, 3, "DROP KEYSPACE k").await;
    for number in WEST {
        let mut machine = cluster.machine(number);
        machine.options.identity.data_center = "west".to_owned();
        cluster.start(number, machine).await;
    }
    sleep(SECOND).await;
    let keyspace = "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 3, 'west': 2} \
        AND tablets = {'initial': 8} AND consistency = 'global' AND leader_data_center = 'west'";
    for definition in [keyspace, TABLE] {
        cluster.node(1).run(One, definition).await;
    }
    until_led_by(&cluster, &WEST).await;
    cluster
}

fn led(cluster: &Cluster, number: u8) -> u64 {
    cluster.node(number).node.shared.strong.led_groups()
}

/// Waits until these nodes lead all tablets, and each about as many.
async fn until_led_by(cluster: &Cluster, numbers: &[u8]) {
    let count = tablets(&cluster.node(1).state()).len() as u64;
    until("the leaders are spread over their nodes", || {
        let all = Vec::from_iter(numbers.iter().map(|number| led(cluster, *number)));
        let share = count / numbers.len() as u64;
        all.iter().sum::<u64>() == count && all.iter().all(|one| *one >= share)
    })
    .await;
}

async fn description(cluster: &Cluster) -> String {
    let rows = answer(cluster.node(2), "DESCRIBE KEYSPACE k")
        .await
        .unwrap();
    let cells = rows.into_iter().flatten().flatten();
    String::from_utf8(cells.flatten().collect()).unwrap()
}

#[test]
fn leaders_and_coordinators_follow_the_option() {
    run(1, async {
        let cluster = led_from_the_west().await;
        let first = cluster.node(1);
        let option = "AND leader_data_center = 'west' AND consistency = 'global';";
        assert!(description(&cluster).await.contains(option));
        for (name, numbers) in [
            ("datacenter1", &EAST[..]),
            ("", &[1, 2, 3, 4, 5]),
            ("west", &WEST),
        ] {
            // Until the groups are idle.
            sleep(5 * SECOND).await;
            let alter = format!("ALTER KEYSPACE k WITH leader_data_center = '{name}'");
            first.run(One, &alter).await;
            sleep(5 * SECOND).await;
            until_led_by(&cluster, numbers).await;
            let retries = || first.node.shared.strong.counters().retries.get();
            let before = retries();
            set_all(&cluster, 1).await;
            assert_eq!(retries(), before, "'{name}': a write went to a follower");
        }

        let shrink = format!("ALTER KEYSPACE k WITH {}", replication(3));
        let warnings = first.warnings(&shrink).await;
        assert!(warnings.contains("no longer prefers it"), "{warnings}");
        cluster.settle(3).await;
        assert!(!description(&cluster).await.contains("leader_data_center"));
        assert_eq!(first.run(Quorum, VALUES).await, all(1));
    });
}

#[test]
fn leadership_falls_back_and_returns_once_the_data_center_stays_up() {
    run(1, async {
        let mut cluster = led_from_the_west().await;
        let (_, mut fourth) = cluster.lose(4).await;
        until_led_by(&cluster, &[5]).await;
        let (_, fifth) = cluster.lose(5).await;
        sleep(5 * SECOND).await;
        set_all(&cluster, 1).await;

        // A node that comes and goes costs no election.
        let elections = |cluster: &Cluster| {
            let strong = EAST.map(|number| &cluster.node(number).node.shared.strong);
            strong.map(|strong| strong.counters().elections_won.get())
        };
        let before = elections(&cluster);
        for _ in 0..2 {
            cluster.start(4, fourth).await;
            sleep(12 * SECOND).await;
            assert_eq!(led(&cluster, 4), 0);
            fourth = cluster.lose(4).await.1;
        }
        assert_eq!(elections(&cluster), before);

        cluster.start(4, fourth).await;
        cluster.start(5, fifth).await;
        until_led_by(&cluster, &WEST).await;
        assert_eq!(cluster.node(4).run(Quorum, VALUES).await, all(1));
    });
}

#[test]
fn the_option_goes_with_a_data_center_whose_addition_is_cancelled() {
    run(1, async {
        let mut cluster = strong_with(InjectedBugs::NONE, 3, 3, 1).await;
        let mut machine = cluster.machine(4);
        machine.options.identity.data_center = "west".to_owned();
        cluster.start(4, machine).await;
        sleep(5 * SECOND).await;
        // The change waits for this node.
        cluster.lose(4).await;
        sleep(5 * SECOND).await;
        let first = cluster.node(1);
        let grow = "ALTER KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 3, 'west': 1} \
            AND leader_data_center = 'west'";
        // It waits too, or warns that the change has not ended.
        let waited = timeout(2 * SECOND, first.request(One, grow)).await;
        assert!(!matches!(waited, Ok(Err(_))), "{waited:?}");
        let has_option = || {
            let state = first.state();
            let keyspace = state.schema.keyspace("k").unwrap();
            keyspace.leader_data_center.is_some()
        };
        assert!(has_option());
        let request = first.state().topology.replication_changes["k"].request;
        first.operate(NodeOperation::Cancel(request)).await.unwrap();
        let has_ended = || first.state().topology.replication_changes.is_empty();
        until("the change has ended", has_ended).await;
        assert!(!has_option());
    });
}
