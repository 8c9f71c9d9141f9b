//! Who belongs to the cluster and where, as nodes and their clients come to know it.

use std::time::Duration;

use cql_protocol::EventType;
use cql_types::Consistency::{All, One};
use futures_util::future::join_all;
use messina::boot::Phase;
use node_config::{Host, Seed, Seeds};
use node_env::files::Crash;
use node_env::injection::{Action, Parameters, Times};
use tokio::time::{sleep, timeout};

use super::{HEAL_TIMEOUT, Member, address, cluster, isolate};
use crate::machine::{Machine, run};

pub(super) async fn start_at(number: u8, mut machine: Machine) -> Member {
    let identity = &mut machine.options.identity;
    (identity.listen_address, identity.rpc_address) = (address(number), address(number));
    Member::start(number, machine).await
}

pub(super) async fn kill(mut member: Member) -> Machine {
    member
        .machine
        .crash(Some(member.node), Crash::Process, 1)
        .await;
    member.machine
}

#[test]
fn a_node_that_is_down_is_known_after_all_have_started_again() {
    run(1, async {
        let (network, members) = cluster(1, &[]).await;
        let mut machines = join_all(members.into_iter().map(kill)).await;
        let _most = tokio::join!(
            Member::start(1, machines.remove(0)),
            Member::start(2, machines.remove(0))
        );
        let new = Member::start(4, Machine::in_network(&network, 4, 1)).await;
        sleep(HEAL_TIMEOUT).await;
        let down = "SELECT CAST(count(*) AS int) FROM system.cluster_status WHERE peer = '127.0.0.3' AND dc = 'datacenter1' AND up = false ALLOW FILTERING";
        assert_eq!(new.request(One, down).await.unwrap(), [1]);
    });
}

#[test]
fn a_node_that_asks_a_minority_is_told_so() {
    run(1, async {
        let (network, _members) = cluster(1, &[]).await;
        isolate(&network, 2);
        isolate(&network, 3);
        let mut machine = Machine::in_network(&network, 4, 1);
        let refused = timeout(3 * HEAL_TIMEOUT, machine.boot(1))
            .await
            .unwrap()
            .err()
            .unwrap();
        assert!(
            refused.to_string().contains("there is no raft quorum"),
            "{refused}"
        );
    });
}

#[test]
fn clients_of_every_node_hear_of_one_that_has_moved() {
    run(1, async {
        let (_network, mut members) = cluster(1, &[]).await;
        let machine = kill(members.pop().unwrap()).await;
        let mut clients = Vec::new();
        for member in &members {
            let mut client = member.node.connect(1).await.unwrap();
            client
                .register(&[
                    EventType::TopologyChange,
                    EventType::StatusChange,
                    EventType::SchemaChange,
                ])
                .await
                .unwrap();
            clients.push(client);
        }
        let moved = start_at(9, machine).await;
        sleep(HEAL_TIMEOUT).await;
        moved
            .request(One, "CREATE TABLE k.t (p int PRIMARY KEY)")
            .await
            .unwrap();
        moved.node.shared.liveness.phase.publish(Phase::Serving);
        members[0].insert(All, "k.t", 1).await.unwrap();
        for client in &mut clients {
            for expected in [
                "NewNode, node: 127.0.0.9",
                "RemovedNode, node: 127.0.0.3",
                "Created",
                "Up, node: 127.0.0.9",
            ] {
                let event = format!("{:?}", timeout(HEAL_TIMEOUT, client.event()).await);
                assert!(event.contains(expected), "{event} instead of {expected}");
            }
        }
    });
}

#[test]
fn nodes_that_have_all_moved_find_each_other_by_their_seed() {
    for numbers in [[2, 3, 1], [7, 1, 8]] {
        run(1, async {
            let (_network, members) = cluster(1, &["CREATE TABLE k.t (p int PRIMARY KEY)"]).await;
            let machines = join_all(members.into_iter().map(kill)).await;
            let members = join_all(
                numbers
                    .into_iter()
                    .zip(machines)
                    .map(|(number, machine)| start_at(number, machine)),
            )
            .await;
            sleep(2 * HEAL_TIMEOUT).await;
            for member in &members {
                member.insert(All, "k.t", 1).await.unwrap();
            }
        });
    }
}

#[test]
fn nobody_founds_a_cluster_while_the_name_of_a_seed_is_unknown() {
    run(1, async {
        let mut machine = Machine::new(1);
        machine.options.config.options.seeds = Seeds(vec![Seed {
            host: Host::Name("later".to_owned()),
            port: None,
        }]);
        assert!(timeout(HEAL_TIMEOUT, machine.boot(1)).await.is_err());
    });
}

#[test]
fn a_node_that_loses_the_majority_while_it_joins_says_so() {
    run(1, async {
        let (network, members) = cluster(1, &[]).await;
        let mut machine = Machine::in_network(&network, 4, 1);
        let lose = async {
            let mut states = members[0].node.shared.published.subscribe();
            while states.load().topology.present().count() < 4 {
                states.changed().await;
            }
            isolate(&network, 2);
            isolate(&network, 3);
        };
        let (started, ()) = tokio::join!(timeout(6 * HEAL_TIMEOUT, machine.boot(1)), lose);
        let why = started.unwrap().err().unwrap().to_string();
        assert!(why.contains("timed out, there is no raft quorum"), "{why}");
        network.heal();
        machine.crash(None, Crash::Process, 1).await;
        machine.boot(1).await.unwrap();
    });
}

#[test]
fn a_first_node_does_not_wait_for_its_disk_for_ever() {
    run(1, async {
        let mut machine = Machine::new(1);
        machine.injections.enable_early(
            "group0_keep_after",
            Action::AwaitMessage,
            Times::Always,
            Parameters::new(),
        );
        let why = machine.boot(1).await.err().unwrap().to_string();
        assert!(
            why.contains("raft operation [add_entry] timed out"),
            "{why}"
        );
    });
}

#[test]
fn an_injection_says_when_a_voter_is_dead() {
    for (millis, is_named) in [("600", true), ("5000", false)] {
        run(1, async {
            let (network, members) = cluster(1, &[]).await;
            let node = &members[0].node.shared;
            let value = Parameters::from([("value".to_owned(), millis.to_owned())]);
            node.env
                .injections
                .enable(
                    "raft-group-registry-fd-threshold-in-ms",
                    Action::Custom,
                    Times::Always,
                    value,
                )
                .unwrap();
            isolate(&network, 1);
            let why = node
                .group0
                .read_barrier(Duration::from_millis(1_400))
                .await
                .unwrap_err()
                .to_string();
            assert_eq!(why.contains("dead voters"), is_named, "{why}");
        });
    }
}

#[test]
fn clients_hear_of_a_silent_node_later_than_coordinators() {
    run(1, async {
        let (network, members) = cluster(1, &[]).await;
        members[2]
            .node
            .shared
            .liveness
            .phase
            .publish(Phase::Serving);
        sleep(HEAL_TIMEOUT).await;
        let mut client = members[0].node.connect(0).await.unwrap();
        client.register(&[EventType::StatusChange]).await.unwrap();
        isolate(&network, 3);
        assert!(
            timeout(Duration::from_secs(19), client.event())
                .await
                .is_err()
        );
        assert_eq!(members[0].node.shared.liveness.down.load().len(), 1);
        let event = format!(
            "{:?}",
            timeout(Duration::from_secs(2), client.event()).await
        );
        assert!(event.contains("Down, node: 127.0.0.3"), "{event}");
    });
}
