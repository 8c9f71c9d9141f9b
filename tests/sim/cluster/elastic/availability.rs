//! What health says of tablets, against what requests get; and which nodes can be stopped.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use cql_types::Consistency::{All, LocalQuorum, One, Quorum};
use messina::boot::Phase;
use messina::health::{HealthMonitor, Response, StopCheck};
use messina_sim::tablets;
use node_api::reports::Selection;
use node_api::{Lack, StopRequest, StopVerdict, TaskState};
use node_env::InjectedBugs;
use node_env::injection::Action;
use node_rpc::simulation::SimLink;
use node_snapshot::{Id, Message, Names, Request, Step};
use tokio::time::sleep;

use super::restore_records::mark_restoring;
use super::strong::strong_with;
use super::strong_loss::restart_without_logs;
use super::{Cluster, SECOND, TABLE, replication, until};
use crate::cluster::{Member, address, isolate};
use crate::machine::run;

const SCAN: &str = "SELECT p FROM k.t";

pub(super) fn monitor(member: &Member) -> HealthMonitor {
    HealthMonitor::new(member.node.shared.clone())
}

fn problems(member: &Member) -> String {
    monitor(member).data().problems().join("\n")
}

#[track_caller]
fn assert_says(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| text.contains(part)), "{text}");
}

/// A real node says so when it opens its ports.
pub(super) async fn serve(cluster: &Cluster) {
    for member in &cluster.members {
        member.node.shared.liveness.phase.publish(Phase::Serving);
    }
    sleep(2 * SECOND).await;
}

async fn serving(nodes: u8, factor: usize) -> Cluster {
    let cluster = Cluster::new(nodes, factor, TABLE).await;
    serve(&cluster).await;
    assert_eq!(problems(cluster.node(1)), "");
    cluster
}

/// Each node's part in `ok-to-stop`, by its number.
struct Checks(BTreeMap<u8, (cql_types::HostId, StopCheck)>);

impl Checks {
    fn of(cluster: &Cluster) -> Self {
        let check = |one: &Member| (one.host(), StopCheck::new(one.node.shared.clone()));
        let members = cluster.members.iter();
        Self(members.map(|one| (one.number, check(one))).collect())
    }

    async fn ask(&self, number: u8, request: &StopRequest) -> StopVerdict {
        let ask = async |host| {
            sleep(SECOND / 100).await;
            let check = self.0.values().find(|(other, _)| *other == host);
            check.map_or(Response::Silent, |(_, one)| {
                Response::Standing(one.standing())
            })
        };
        self.0[&number].1.run(request, ask).await.unwrap()
    }
}

pub(super) async fn ok_to_stop(cluster: &Cluster, number: u8) -> StopVerdict {
    let request = StopRequest::default();
    Checks::of(cluster).ask(number, &request).await
}

#[test]
fn the_tablets_that_lack_something_are_those_whose_requests_fail() {
    for factor in [1, 2, 3] {
        run(1, async {
            let mut cluster = serving(3, factor).await;
            cluster.stop_balancer().await;
            let health = monitor(cluster.node(1));
            let (_, machine) = cluster.lose(3).await;
            let (first, state) = (cluster.node(1), cluster.node(1).state());
            let keys = (0..2_000).map(|key| (tablets::tablet(&state, key).last_token, key));
            let keys = BTreeMap::from_iter(keys);
            assert_eq!(keys.len(), tablets::tablets(&state).len());
            for (level, lack) in [
                (One, Lack::EveryReplica),
                (Quorum, Lack::Quorum),
                (All, Lack::Replica),
            ] {
                let mut failed = 0;
                for key in keys.values() {
                    failed += u64::from(first.insert(level, "k.t", *key).await.is_err());
                }
                assert_eq!(health.data().lacking(lack), failed, "{lack:?} at {factor}");
            }
            sleep(30 * SECOND).await;
            let all = Selection {
                limit: 10,
                ..Selection::default()
            };
            let worst = health.data().report(&all).lacking.remove(0);
            let expected = [Lack::EveryReplica, Lack::Quorum, Lack::Replica][factor - 1];
            assert!(worst.lacks == expected && worst.seconds >= 30, "{worst:?}");
            assert_says(&problems(first), &["of k.t", "127.0.0.3 is down"]);

            cluster.start(3, machine).await;
            sleep(5 * SECOND).await;
            assert_says(&problems(cluster.node(1)), &["127.0.0.3 is starting"]);
            serve(&cluster).await;
            assert_eq!(health.data().problems(), [""; 0]);
        });
    }
}

#[test]
fn a_factor_above_the_nodes_is_a_problem() {
    run(1, async {
        let cluster = serving(3, 3).await;
        let first = cluster.node(1);
        for (factor, effect) in [(4, "under-replicated"), (30, "unavailable at QUORUM")] {
            let alter = format!("ALTER KEYSPACE k WITH {}", replication(factor));
            first.run(One, &alter).await;
            assert_eq!(first.request(Quorum, SCAN).await.is_ok(), factor == 4);
            assert_says(&problems(first), &[effect, "exceeds the nodes"]);
            assert!(!ok_to_stop(&cluster, 1).await.ok);
        }
    });
}

#[test]
fn a_rebuild_is_a_problem_and_holds_up_a_restart() {
    run(1, async {
        let mut cluster = serving(4, 3).await;
        let (dead, _machine) = cluster.lose(4).await;
        for member in &cluster.members {
            member.inject("stream_before_fetch", Action::Delay(30 * SECOND));
        }
        let first = cluster.node(1);
        first.operate(first.removal(dead, false)).await.unwrap();
        until("the node has left", || {
            first.state().topology.present().count() == 3
        })
        .await;
        assert_says(&problems(first), &["under-replicated", "not rebuilt yet"]);
        let verdict = ok_to_stop(&cluster, 2).await;
        assert_says(&verdict.message(), &["not ok", "127.0.0.4 is gone"]);
        assert!(!verdict.is_final);
        cluster.members.iter().for_each(Member::end_injections);
        cluster.settle(3).await;
        assert_eq!(problems(first), "");
        assert!(ok_to_stop(&cluster, 2).await.ok);
    });
}

#[test]
fn a_local_quorum_is_counted_in_its_data_center() {
    run(1, async {
        let mut cluster = serving(3, 3).await;
        for number in [4, 5] {
            let mut machine = cluster.machine(number);
            machine.options.identity.data_center = "far".to_owned();
            cluster.start(number, machine).await;
        }
        for statement in [
            "CREATE KEYSPACE two WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 3, 'far': 2}",
            "CREATE TABLE two.t (p int PRIMARY KEY)",
        ] {
            cluster.node(1).run(One, statement).await;
        }
        serve(&cluster).await;
        let verdict = ok_to_stop(&cluster, 5).await;
        assert_says(
            &verdict.message(),
            &["not ok", "data center far", "below 3"],
        );
        cluster.lose(5).await;
        let (scan, far) = ("SELECT p FROM two.t", cluster.node(4));
        far.request(LocalQuorum, scan).await.unwrap_err();
        far.run(Quorum, scan).await;
        assert_eq!(monitor(far).data().lacking(Lack::Quorum), 0);
        assert_says(
            &problems(cluster.node(1)),
            &["LOCAL_QUORUM in data center far", "two.t"],
        );
        // That loss is not the doing of a stop in the other data center.
        let verdict = ok_to_stop(&cluster, 1).await;
        assert!(!verdict.message().contains("local quorum"), "{verdict:?}");
    });
}

#[test]
fn a_node_knows_of_peers_that_do_not_hear_it() {
    run(1, async {
        let cluster = serving(3, 3).await;
        let first = cluster.node(1);
        first.inject("rpc_send_alive", Action::Fail);
        sleep(4 * SECOND).await;
        assert_says(&problems(first), &["do not hear this node"]);
        first.end_injections();
        for other in [2, 3] {
            let cut = SimLink {
                is_cut: true,
                ..SimLink::default()
            };
            cluster.network.set_link(address(1), address(other), cut);
        }
        sleep(4 * SECOND).await;
        assert_says(&problems(first), &["unavailable at QUORUM"]);
        first.insert(Quorum, "k.t", 1).await.unwrap_err();
    });
}

#[test]
fn a_node_that_is_cut_off_lets_no_other_stop() {
    run(1, async {
        let cluster = serving(3, 3).await;
        isolate(&cluster.network, 1);
        sleep(4 * SECOND).await;
        let request = StopRequest {
            nodes: vec![address(2).to_string()],
            ..StopRequest::default()
        };
        assert!(!Checks::of(&cluster).ask(1, &request).await.ok);
    });
}

#[test]
fn a_suspended_replica_is_no_part_of_a_majority() {
    run(1, async {
        let mut cluster = strong_with(InjectedBugs::NONE, 3, 3, 2).await;
        let _down = cluster.lose(3).await;
        restart_without_logs(&mut cluster, &[2]).await;
        serve(&cluster).await;
        sleep(5 * SECOND).await;
        let first = cluster.node(1);
        first.insert(Quorum, "k.t", 1).await.unwrap_err();
        assert_says(
            &problems(first),
            &["unavailable at QUORUM", "127.0.0.2 has suspended"],
        );
    });
}

#[test]
fn a_restore_has_stopped_when_its_command_is_silent() {
    run(1, async {
        let cluster = serving(1, 1).await;
        let (node, id) = (cluster.node(1), Id(1));
        let health = monitor(node);
        let state = || health.restore_tasks().remove(0).state;
        mark_restoring(node, id).await;
        let request = Request {
            hosts: Vec::new(),
            step: Step::Restoring(Names(vec!["k.t".to_owned()]), Vec::new()),
        };
        for _ in 0..3 {
            assert_eq!(state(), TaskState::Running);
            assert_says(&health.data().problems().concat(), &["k.t is not finished"]);
            let service = node.node.shared.backups();
            service.serve(Message::encode(&request, &[])).await;
            sleep(20 * SECOND).await;
        }
        sleep(10 * SECOND).await;
        assert!(matches!(state(), TaskState::Failed(why) if why.contains("silent for 30 s")));
        assert_says(&health.data().problems().concat(), &["k.t has stopped"]);
        node.run(One, "ALTER TABLE k.t WITH comment = ''").await;
        assert_eq!(state(), TaskState::Done);
        assert_eq!(health.data().problems(), [""; 0]);
    });
}

#[test]
fn a_restart_must_be_over_before_the_next_node_stops() {
    run(1, async {
        let mut cluster = serving(3, 3).await;
        let refuses = async |cluster: &Cluster, why| {
            assert_says(&ok_to_stop(cluster, 2).await.message(), &["not ok", why]);
        };
        for number in 1..=3 {
            assert!(ok_to_stop(&cluster, number).await.ok);
        }
        cluster.stop_hints();
        let machine = cluster.kill(3).await;
        refuses(&cluster, "127.0.0.3 does not respond").await;
        sleep(3 * SECOND).await;
        refuses(&cluster, "The Raft log would lack a quorum").await;
        cluster.fill(Quorum).await;
        cluster.start(3, machine).await;
        sleep(5 * SECOND).await;
        refuses(&cluster, "127.0.0.3 is starting").await;
        serve(&cluster).await;
        refuses(&cluster, "127.0.0.3 has yet to receive hints").await;
        cluster.members.iter().for_each(Member::end_injections);
        until("the hints are delivered", || {
            cluster.node(1).node.shared.hint_backlog.queues() == 0
        })
        .await;
        assert!(ok_to_stop(&cluster, 2).await.ok);
    });
}

#[test]
fn two_operators_never_both_get_a_reservation() {
    run(1, async {
        let cluster = serving(3, 3).await;
        let checks = Checks::of(&cluster);
        let reserve = StopRequest {
            reserves: true,
            ..StopRequest::default()
        };
        let (one, other) = tokio::join!(checks.ask(1, &reserve), checks.ask(2, &reserve));
        assert!(!one.ok || !other.ok);
        sleep(61 * SECOND).await;
        assert!(checks.ask(1, &reserve).await.ok);
        assert_says(
            &checks.ask(1, &reserve).await.message(),
            &["reserved already"],
        );
        let verdict = checks.ask(2, &StopRequest::default()).await;
        assert_says(&verdict.message(), &["not ok", "127.0.0.1 is about to be"]);
        sleep(61 * SECOND).await;
        assert!(checks.ask(2, &reserve).await.ok);
    });
}

#[test]
fn a_low_factor_can_be_accepted_while_all_other_replicas_serve() {
    run(1, async {
        let mut cluster = serving(3, 2).await;
        let verdict = ok_to_stop(&cluster, 1).await;
        assert!(verdict.is_final);
        assert_says(&verdict.message(), &["factor is 2", "--allow-low"]);
        let mut request = StopRequest {
            allows_low_replication: true,
            ..StopRequest::default()
        };
        let verdict = Checks::of(&cluster).ask(1, &request).await;
        assert!(verdict.ok && verdict.warnings.concat().contains("factor is 2"));

        let holders = cluster.replicas(0).0;
        let [kept, lost] = [0, 1].map(|index| holders[index].number);
        request.nodes = vec![address(kept).to_string(), address(lost).to_string()];
        let verdict = Checks::of(&cluster).ask(kept, &request).await;
        assert_says(&verdict.reasons.concat(), &["k.t would lack a quorum ("]);
        cluster.lose(lost).await;
        request.nodes.clear();
        let verdict = Checks::of(&cluster).ask(kept, &request).await;
        assert_says(&verdict.reasons[0], &["k.t would lack a quorum", "is down"]);
    });
}

#[test]
fn a_drained_node_agrees_with_its_peers() {
    run(1, async {
        let cluster = serving(3, 3).await;
        cluster
            .node(3)
            .node
            .shared
            .liveness
            .phase
            .publish(Phase::Stopping);
        sleep(5 * SECOND).await;
        cluster.fill(Quorum).await;
        assert_says(&problems(cluster.node(3)), &["under-replicated"]);
        assert_eq!(problems(cluster.node(3)), problems(cluster.node(1)));
        let of_nodes = monitor(cluster.node(1)).now().problems().concat();
        assert_says(&of_nodes, &["127.0.0.3 is down", "has been drained"]);
    });
}

#[test]
fn a_stalled_commit_log_is_no_part_of_a_quorum() {
    run(1, async {
        let cluster = serving(3, 3).await;
        let (first, third) = (cluster.node(1), cluster.node(3));
        let scenario = async {
            cluster.fill(All).await;
            third.machine.stall.hold(20 * SECOND);
            cluster.fill(Quorum).await;
            sleep(8 * SECOND).await;
            first.insert(All, "k.t", 0).await.unwrap_err();
            let own = monitor(third).now();
            assert_says(&own.problems().concat(), &["commit log is stalled"]);
            assert!(own.is_impaired());
            assert_says(&problems(first), &["127.0.0.3 takes no writes"]);
            let verdict = ok_to_stop(&cluster, 1).await;
            assert_says(&verdict.message(), &["not ok", "takes no writes"]);
            sleep(20 * SECOND).await;
            assert_eq!(monitor(third).now().problems(), [""; 0]);
            assert_eq!(problems(first), "");
        };
        tokio::select! {
            biased;
            () = scenario => {}
            () = monitor(third).watch() => unreachable!("the node runs"),
        }
    });
}

#[test]
fn a_replica_that_must_copy_its_tablet_holds_up_a_restart() {
    run(1, async {
        let mut cluster = strong_with(InjectedBugs::NONE, 3, 3, 1).await;
        let (_, machine) = cluster.lose(3).await;
        let table = "ALTER TABLE k.t ADD text text";
        cluster.node(1).run(One, table).await;
        let large = format!("UPDATE k.t SET text = '{}' WHERE p = 0", "x".repeat(4_000));
        for _ in 0..100 {
            cluster.node(1).run(Quorum, &large).await;
        }
        cluster.start(3, machine).await;
        cluster.node(3).inject("stream_before_fetch", Action::Fail);
        serve(&cluster).await;
        cluster.node(3).hit("stream_before_fetch").await;
        for _ in 0..20 {
            let verdict = ok_to_stop(&cluster, 1).await;
            assert_says(&verdict.message(), &["not ok", "3 has yet to catch up"]);
            sleep(SECOND / 2).await;
        }
        cluster.node(3).end_injections();
        sleep(30 * SECOND).await;
        assert!(ok_to_stop(&cluster, 1).await.ok);
    });
}

#[test]
fn a_factor_that_is_being_raised_is_a_problem_and_worth_a_wait() {
    run(1, async {
        let cluster = serving(3, 1).await;
        let first = cluster.node(1);
        for member in &cluster.members {
            member.inject("stream_before_fetch", Action::Delay(SECOND));
        }
        let alter = format!("ALTER KEYSPACE k WITH {}", replication(3));
        let looking = async {
            first.hit("stream_before_fetch").await;
            assert_says(&problems(first), &["ALTER KEYSPACE of k is not finished"]);
            let verdict = ok_to_stop(&cluster, 1).await;
            assert!(!verdict.ok && !verdict.is_final, "{verdict:?}");
            cluster.members.iter().for_each(Member::end_injections);
        };
        tokio::join!(first.run(One, &alter), looking);
        cluster.settle(3).await;
        assert_eq!(problems(first), "");
    });
}

#[test]
fn a_monitor_that_follows_a_rebuild_counts_as_a_new_one_does() {
    run(1, async {
        let mut cluster = serving(4, 3).await;
        let (dead, _machine) = cluster.lose(4).await;
        for member in &cluster.members {
            let delay = Action::Delay(u32::from(member.number) * SECOND);
            member.inject("stream_before_fetch", delay);
        }
        let first = cluster.node(1);
        let (following, counts) = (monitor(first), RefCell::new(BTreeSet::new()));
        first.operate(first.removal(dead, false)).await.unwrap();
        until("all replicas are rebuilt", || {
            let lacking = following.data().lacking(Lack::Replica);
            assert_eq!(lacking, monitor(first).data().lacking(Lack::Replica));
            counts.borrow_mut().insert(lacking);
            lacking == 0
        })
        .await;
        assert!(counts.borrow().len() > 2, "{counts:?}");
    });
}
