//! What each node says of its health, and of that of its cluster.

use cql_types::Consistency::One;
use messina::health::HealthMonitor;
use node_env::SeededRng;
use node_env::injection::Action;
use node_rpc::simulation::SimNetwork;
use tokio::time::sleep;

use super::{HEAL_TIMEOUT, Member, address, cluster, cluster_of, isolate};
use crate::machine::{Machine, run};

fn monitor(member: &Member) -> HealthMonitor {
    HealthMonitor::new(member.node.shared.clone())
}

#[test]
fn a_node_that_sheds_says_so_and_stays_in_service() {
    run(1, async {
        let (_network, members) = cluster(1, &[]).await;
        let monitor = monitor(&members[0]);
        assert_eq!(monitor.now().problems(), [""; 0]);
        members[0].node.shared.counters[0].shed.add(3);
        let health = monitor.now();
        let problems = health.problems().concat();
        assert!(problems.contains("shed 3 client requests"), "{problems}");
        assert!(!health.is_impaired() && !health.is_isolated());
        sleep(std::time::Duration::from_secs(31)).await;
        assert_eq!(monitor.now().problems(), [""; 0]);
    });
}

#[test]
fn a_node_that_is_cut_off_knows_it_and_the_others_name_it() {
    run(1, async {
        let (network, members) = cluster(1, &[]).await;
        let assert_all_well = || {
            for health in members.iter().map(|member| monitor(member).now()) {
                assert_eq!(health.problems(), [""; 0]);
                assert!(health.has_leader() && !health.is_isolated());
            }
        };
        assert_all_well();
        // The founder leads.
        isolate(&network, 1);
        sleep(HEAL_TIMEOUT).await;
        let [alone, other] = [0, 1].map(|index| monitor(&members[index]).now());
        assert!(alone.is_isolated() && alone.is_impaired() && !alone.has_leader());
        let problems = alone.problems().concat();
        assert!(problems.contains("2 of 3 voters are down"), "{problems}");
        assert!(other.has_leader() && !other.is_isolated() && !other.is_impaired());
        let problems = other.problems();
        assert!(
            matches!(&problems[..], [one] if one.starts_with("Node 127.0.0.1 is down")),
            "{problems:?}"
        );
        for other in [2, 3] {
            network.set_cut(address(1), address(other), false);
        }
        sleep(HEAL_TIMEOUT).await;
        assert_all_well();
    });
}

#[test]
fn a_leader_whose_raft_log_is_stalled_says_so_and_so_does_its_learner() {
    run(1, async {
        let (_network, members) = cluster_of(2, 1, &[]).await;
        let [leader, learner] = [0, 1].map(|index| monitor(&members[index]));
        members[0].inject("group0_keep_after", Action::Delay(3 * HEAL_TIMEOUT));
        let create = members[0].request(One, "CREATE TYPE k.u (a int)");
        let looking = async {
            sleep(HEAL_TIMEOUT).await;
            let health = leader.now();
            assert!(health.is_impaired() && health.problems().concat().contains("stalled"));
            assert!(!learner.now().has_leader());
            members[0].end_injections();
        };
        tokio::join!(create, looking).0.unwrap();
        sleep(HEAL_TIMEOUT).await;
        assert!(learner.now().has_leader() && !leader.now().is_impaired());
    });
}

#[test]
fn nodes_that_hear_each_other_and_elect_nobody_say_so() {
    run(1, async {
        let (_network, members) = cluster(1, &[]).await;
        let monitor = monitor(&members[1]);
        let scenario = async {
            for member in &members {
                member.inject("rpc_send_group0", Action::Fail);
            }
            sleep(HEAL_TIMEOUT).await;
            let health = monitor.now();
            assert!(
                health.problems().concat().contains("no leader"),
                "{health:?}"
            );
            assert!(health.has_quorum() && health.is_impaired() && !health.is_isolated());
            members.iter().for_each(Member::end_injections);
            sleep(HEAL_TIMEOUT).await;
            assert_eq!(monitor.now().problems(), [""; 0]);
        };
        tokio::select! {
            biased;
            () = monitor.clone().watch() => unreachable!("the node does not stop"),
            () = scenario => {}
        }
    });
}

#[test]
fn one_death_leaves_the_other_of_two_nodes_in_service() {
    run(1, async {
        let network = SimNetwork::new(SeededRng::new(1));
        let mut members = Vec::new();
        for number in [1, 2] {
            let machine = Machine::in_network(&network, number, 1);
            members.push(Member::start(number, machine).await);
        }
        sleep(HEAL_TIMEOUT).await;
        isolate(&network, 1);
        sleep(HEAL_TIMEOUT).await;
        // The founder has the only vote.
        let health = monitor(&members[1]).now();
        assert!(!health.has_quorum() && !health.has_leader() && !health.is_isolated());
    });
}

#[test]
fn a_shard_says_that_it_refuses_writes_until_there_is_space_again() {
    run(1, async {
        let member = Member::start(2, Machine::new(1)).await;
        for definition in [
            "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
            "CREATE TABLE k.t (p int PRIMARY KEY, v text)",
        ] {
            member.request(One, definition).await.unwrap();
        }
        let rejection = || member.node.shards[0].replica.store().status().refusal;
        let insert = format!(
            "INSERT INTO k.t (p, v) VALUES (1, '{}')",
            "v".repeat(10_000)
        );
        let files = &member.machine.sim.files;
        files.set_quota(Some(files.used()));
        assert_eq!(rejection(), None);
        for _ in 0..100 {
            if member.request(One, &insert).await.is_err() {
                break;
            }
        }
        assert!(rejection().is_some());
        files.set_quota(None);
        sleep(HEAL_TIMEOUT).await;
        assert_eq!(rejection(), None);
    });
}
