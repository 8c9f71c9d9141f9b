//! A write that no replica has, as a hint at ANY or a part of a logged batch, does not expire while it can do no harm.

use cql_types::Consistency::{All, Any, One};
use cql_types::Token;
use node_env::InjectedBugs;
use node_env::injection::Action;
use rstest::rstest;
use tokio::time::{sleep, timeout};

use super::super::super::{Member, address, isolate};
use super::super::{Cluster, SECOND, TABLE, begin_move, end_move};
use crate::machine::run;

const INSERT: &str = "INSERT INTO k.t (p) VALUES (0)";
const SELECT: &str = "SELECT p FROM k.t";

/// With one node more than replicas, and a hint window of 10 s.
async fn with_spare_node(factor: u8, options: &str) -> Cluster {
    let table = format!("{TABLE} WITH {options}");
    let cluster =
        Cluster::with_bugs(InjectedBugs::NONE, 3.max(factor + 1), factor.into(), &table).await;
    cluster.stop_balancer().await;
    cluster.set_hint_window(10);
    cluster
}

/// What health says if repairs are due every second.
fn problems(member: &Member) -> String {
    let (node, state) = (&member.node.shared, member.state());
    let now = node.env.clock.expiry_seconds();
    node_repair::purge_problems(&state, &node.repairs, 1, now).join("\n")
}

#[track_caller]
fn assert_waits_for(member: &Member, cause: &str) {
    let problems = problems(member);
    let expected = format!("The purging of tombstones in k.t waits for {cause}");
    assert!(problems.contains(&expected), "{problems}");
}

#[rstest]
#[case::beyond_the_window(1, "gc_grace_seconds = 900")]
#[case::beyond_the_grace(2, "gc_grace_seconds = 5")]
#[case::without_a_grace(2, "gc_grace_seconds = 0")]
fn a_write_at_any_outlasts_an_outage(#[case] factor: u8, #[case] options: &str) {
    run(1, async {
        let mut cluster = with_spare_node(factor, options).await;
        let number = cluster.replicas(0).1[0].number;
        isolate(&cluster.network, number);
        cluster.node(number).run(Any, INSERT).await;
        let hints = cluster.node(number).node.shards[0]
            .service
            .executor
            .coordinator()
            .hints();
        assert!(!hints.find_only_copies().await.unwrap().is_empty());
        let machine = cluster.kill(number).await;
        sleep(20 * SECOND).await;
        cluster.network.heal();
        cluster.start(number, machine).await;
        sleep(15 * SECOND).await;
        assert_eq!(cluster.node(number).run(All, SELECT).await, [0]);
        assert_eq!(cluster.node(number).own_rows("messina_hints").await, 0);
    });
}

/// By default the tombstone waits for the write. In the mode `timeout` the write is given up.
#[rstest]
fn a_late_write_at_any_undoes_no_purged_delete_and_still_deletes(
    #[values("", "'mode': 'timeout', ")] mode: &str,
) {
    run(1, async {
        let options = format!(
            "gc_grace_seconds = 5 AND tombstone_gc = {{{mode}'propagation_delay_in_seconds': 0}}"
        );
        let cluster = with_spare_node(2, &options).await;
        let (replicas, others) = cluster.replicas(0);
        let (replica, holder) = (replicas[0], others[0]);
        let token = |key| messina_sim::tablets::token(&holder.state(), key);
        let other = (1..)
            .find(|key| {
                !cluster
                    .replicas(*key)
                    .0
                    .iter()
                    .any(|one| one.number == holder.number)
            })
            .unwrap();
        replica.insert(All, "k.t", other).await.unwrap();
        let tablets = node_api::RepairTablets::Owning(vec![token(0), token(other)]);
        sleep(SECOND).await;
        isolate(&cluster.network, holder.number);
        // A write that is sent would time out too late for a hint, since the grace is so short.
        holder.inject("rpc_send_write", Action::Fail);
        holder.run(Any, INSERT).await;
        holder
            .run(Any, &format!("DELETE FROM k.t WHERE p = {other}"))
            .await;
        sleep(SECOND).await;
        replica.run(All, "DELETE FROM k.t WHERE p = 0").await;
        sleep(10 * SECOND).await;
        let request = node_api::RepairRequest {
            tablets,
            ..super::whole()
        };
        replica.try_repair(request).await.unwrap();
        cluster.purge_all().await;
        // A cut link keeps what was sent, and would delay it for longer than the grace.
        for member in &cluster.members {
            cluster
                .network
                .reset(address(holder.number), address(member.number));
        }
        holder.inject("rpc_receive_group0", Action::Fail);
        cluster.network.heal();
        sleep(5 * SECOND).await;
        holder.end_injections();
        sleep(20 * SECOND).await;
        assert_eq!(replica.run(All, SELECT).await, [0; 0]);
    });
}

/// The replicas are back, but their hints are slow to come.
#[rstest]
fn no_repair_covers_a_write_at_any_that_is_still_being_delivered(
    #[values(false, true)] restarts: bool,
) {
    run(1, async {
        let options = "gc_grace_seconds = 5 AND tombstone_gc = {'propagation_delay_in_seconds': 0}";
        let mut cluster = with_spare_node(2, options).await;
        let (replicas, others) = cluster.replicas(0);
        let (replica, holder) = (replicas[0].number, others[0].number);
        for replica in replicas {
            replica.inject("rpc_receive_hints", Action::Fail);
        }
        cluster.node(holder).inject("rpc_send_write", Action::Fail);
        cluster.node(holder).run(Any, INSERT).await;
        if restarts {
            let machine = cluster.kill(holder).await;
            cluster.start(holder, machine).await;
        }
        sleep(15 * SECOND).await;
        let replica = cluster.node(replica);
        replica.repair_all().await;
        assert_eq!(replica.run(All, SELECT).await, [0; 0]);
        sleep(15 * SECOND).await;
        cluster.members.iter().for_each(Member::end_injections);
        sleep(15 * SECOND).await;
        assert_eq!(replica.run(All, SELECT).await, [0]);
        let held = replica.repair_times().into_iter().max();
        replica.repair_all().await;
        assert!(replica.repair_times().into_iter().min() > held);
    });
}

/// After a restart, a hint may be older than its place in its queue, because it came from another.
#[test]
fn the_hints_of_an_earlier_run_leave_each_tablet_its_repair_time() {
    run(1, async {
        let options = "gc_grace_seconds = 5 AND tombstone_gc = {'propagation_delay_in_seconds': 0}";
        let table = format!("{TABLE} WITH {options}");
        // Both tablets have the same replicas, so one session repairs them.
        let mut cluster = Cluster::with_bugs(InjectedBugs::NONE, 3, 3, &table).await;
        cluster.stop_balancer().await;
        cluster.join(4).await;
        sleep(2 * SECOND).await;
        for number in 1..=3 {
            cluster
                .node(number)
                .inject("rpc_receive_hints", Action::Fail);
        }
        let mut upper_tablet = super::whole();
        upper_tablet.ranges = vec![(Token(-1), Token::MAX)];
        cluster.node(1).try_repair(upper_tablet).await.unwrap();
        let times = cluster.node(1).repair_times();
        assert!(matches!(times[..], [None, Some(_)]), "{times:?}");
        sleep(15 * SECOND).await;
        cluster.node(4).inject("rpc_send_write", Action::Fail);
        cluster.node(4).run(Any, INSERT).await;
        let machine = cluster.kill(4).await;
        cluster.start(4, machine).await;
        sleep(15 * SECOND).await;
        cluster.node(1).repair_all().await;
        assert_eq!(cluster.node(1).repair_times(), times);
        assert_waits_for(
            cluster.node(1),
            &format!("the hints that node {} keeps", address(4)),
        );
        cluster.members.iter().for_each(Member::end_injections);
        sleep(15 * SECOND).await;
        assert_eq!(cluster.node(1).run(All, SELECT).await, [0]);
    });
}

#[rstest]
fn a_decommission_names_the_node_for_which_it_has_the_only_copy(
    #[values("start", "remove", "accept")] remedy: &str,
) {
    run(1, async {
        let mut cluster = with_spare_node(1, "gc_grace_seconds = 900").await;
        // It gets no replica, so no move delays its last step.
        cluster.join(4).await;
        cluster.set_hint_window(900);
        sleep(2 * SECOND).await;
        let target = cluster.replicas(0).0[0].number;
        let (host, machine) = cluster.lose(target).await;
        cluster.node(4).run(Any, INSERT).await;
        let holder = cluster.node(4).node.shared.clone();
        let early = messina::decommission_with_loss(&holder).await.unwrap_err();
        assert!(early.to_string().contains("no loss to accept"), "{early}");
        let forced = messina::decommission(&holder, true);
        timeout(330 * SECOND, forced).await.unwrap_err();
        // A script may repeat the command, and nobody may have read what it waits for.
        let mut leaving = Box::pin(messina::decommission(&holder, true));
        timeout(15 * SECOND, &mut leaving).await.unwrap_err();
        let obstacle = holder.handover.obstacle().unwrap();
        assert!(
            obstacle.contains(&format!("at ANY for node {}", address(target))),
            "{obstacle}"
        );
        let other = target % 3 + 1;
        match remedy {
            "start" => cluster.start(target, machine).await,
            "remove" => {
                let other = cluster.node(other);
                other.complete(other.removal(host, true)).await.unwrap();
            }
            _ => messina::decommission_with_loss(&holder).await.unwrap(),
        }
        timeout(60 * SECOND, leaving).await.unwrap().unwrap();
        if remedy != "accept" {
            assert_eq!(cluster.node(other).run(All, SELECT).await, [0]);
        }
    });
}

#[test]
fn a_write_at_any_survives_only_the_truncation_that_came_before_it() {
    run(1, async {
        let mut cluster = with_spare_node(1, "gc_grace_seconds = 900").await;
        // It gets no replica, so the TRUNCATE does not need it.
        cluster.join(4).await;
        cluster.set_hint_window(900);
        sleep(2 * SECOND).await;
        let holder = cluster.node(4);
        let replica = cluster.replicas(0).0[0];
        isolate(&cluster.network, holder.number);
        sleep(10 * SECOND).await;
        holder.insert(Any, "k.t", 0).await.unwrap();
        replica.run(One, "TRUNCATE k.t").await;
        holder.insert(Any, "k.t", 1).await.unwrap();
        cluster.network.heal();
        sleep(20 * SECOND).await;
        assert_eq!(replica.run(All, SELECT).await, [1]);
    });
}

#[rstest]
#[case("", vec![0, 1])]
#[case("'mode': 'timeout'", vec![])]
fn a_logged_batch_outlasts_the_grace_where_tombstones_wait_for_repair(
    #[case] mode: &str,
    #[case] expected: Vec<i32>,
) {
    run(1, async {
        let options = format!("gc_grace_seconds = 1 AND tombstone_gc = {{{mode}}}");
        let cluster = with_spare_node(2, &options).await;
        let node = cluster.node(1);
        node.inject("batch_logged", Action::Fail);
        let batch = format!("BEGIN BATCH {INSERT}; INSERT INTO k.t (p) VALUES (1); APPLY BATCH");
        node.request(One, &batch).await.unwrap_err();
        sleep(70 * SECOND).await;
        assert_eq!(node.run(All, SELECT).await, expected);
        assert_eq!(cluster.node(2).own_rows("batchlog_v2").await, 0);
    });
}

/// The hints are queued for nodes that are no replicas any more, and go to those that have taken their place.
#[test]
fn no_repair_covers_a_write_at_any_for_a_removed_node() {
    run(1, async {
        let options = "gc_grace_seconds = 5 AND tombstone_gc = {'propagation_delay_in_seconds': 0}";
        let mut cluster = with_spare_node(2, options).await;
        cluster.join(4).await;
        sleep(2 * SECOND).await;
        let (replicas, others) = cluster.replicas(0);
        let [removed, former] = [0, 1].map(|at| replicas[at].number);
        let holder = others[0].number;
        for point in ["rpc_send_write", "rpc_send_hints", "rpc_receive_hints"] {
            cluster.node(holder).inject(point, Action::Fail);
        }
        cluster.node(holder).run(Any, INSERT).await;
        // The holder is to be no replica, or it would apply its own hints.
        cluster.join(5).await;
        let spare = |cluster: &Cluster| {
            let others = cluster.replicas(0).1.into_iter().map(|one| one.number);
            others
                .filter(|one| ![holder, former].contains(one))
                .max()
                .unwrap()
        };
        for from in [removed, former] {
            let to = cluster.node(spare(&cluster));
            begin_move(0, cluster.node(from), to).await;
            end_move(0, to).await;
            if from == removed {
                let (host, _machine) = cluster.lose(removed).await;
                let node = cluster.node(former);
                node.complete(node.removal(host, true)).await.unwrap();
            }
        }
        sleep(15 * SECOND).await;
        let node = cluster.node(former);
        node.repair_all().await;
        assert_eq!(node.run(All, SELECT).await, [0; 0]);
        cluster.members.iter().for_each(Member::end_injections);
        sleep(15 * SECOND).await;
        assert_eq!(node.run(All, SELECT).await, [0]);
    });
}

#[test]
fn the_sessions_of_a_run_ask_a_node_once_and_cover_no_later_write() {
    run(1, async {
        let mut cluster = Cluster::for_repair(InjectedBugs::NONE, 3, TABLE).await;
        // The tables are repaired in the order of their names.
        for name in ["k.a", "k.b"] {
            cluster.node(1).run(One, &TABLE.replace("k.t", name)).await;
        }
        cluster.join(4).await;
        sleep(2 * SECOND).await;
        let (node, bystander) = (cluster.node(1), cluster.node(4));
        bystander.inject("rpc_receive_repair", Action::Delay(SECOND / 1_000));
        node.inject("repair_before_close", Action::Delay(10 * SECOND));
        let injections = &bystander.node.shared.env.injections;
        for run in 1..=2 {
            let began = node.node.shared.env.clock.expiry_seconds();
            node.repair_all().await;
            assert_eq!(injections.state("rpc_receive_repair").unwrap().hits, run);
            for time in node.repair_times() {
                assert!(time.unwrap().0.abs_diff(began.0) <= 3, "{time:?} {began:?}");
            }
        }
    });
}

#[rstest]
fn no_repair_covers_a_write_at_any_whose_holder_does_not_respond(
    #[values(false, true)] is_down: bool,
) {
    run(1, async {
        let options = "gc_grace_seconds = 5 AND tombstone_gc = {'propagation_delay_in_seconds': 0}";
        let mut cluster = with_spare_node(2, options).await;
        let (replicas, others) = cluster.replicas(0);
        let (replica, holder) = (replicas[0].number, others[0].number);
        for point in ["rpc_send_write", "rpc_send_hints", "rpc_receive_repair"] {
            cluster.node(holder).inject(point, Action::Fail);
        }
        cluster.node(holder).run(Any, INSERT).await;
        let stopped = if is_down {
            Some(cluster.lose(holder).await.1)
        } else {
            None
        };
        sleep(15 * SECOND).await;
        let node = cluster.node(replica);
        let token = messina_sim::tablets::token(&node.state(), 0);
        let request = node_api::RepairRequest {
            tablets: node_api::RepairTablets::Owning(vec![token]),
            ..super::whole()
        };
        node.try_repair(request).await.unwrap();
        assert!(node.repair_times().iter().all(Option::is_none));
        assert_waits_for(node, &format!("node {}", address(holder)));
        // The Paxos state does not wait for hints.
        let state = node.state();
        let table = state.schema.table("k", "t").unwrap().id;
        assert!(state.tablets.get(table).unwrap().ballot_floor().0 > 0);

        if let Some(machine) = stopped {
            cluster.start(holder, machine).await;
        }
        cluster.members.iter().for_each(Member::end_injections);
        sleep(15 * SECOND).await;
        let node = cluster.node(replica);
        assert_eq!(node.run(All, SELECT).await, [0]);
        node.repair_all().await;
        assert!(node.repair_times().iter().all(Option::is_some));
        assert_eq!(problems(node), "");
    });
}

#[test]
fn no_repair_covers_a_logged_batch_that_is_not_replayed() {
    run(1, async {
        let options = "gc_grace_seconds = 5 AND tombstone_gc = {'propagation_delay_in_seconds': 0}";
        let cluster = with_spare_node(2, options).await;
        for member in &cluster.members {
            member.inject("skip_batch_replay", Action::Fail);
        }
        let node = cluster.node(1);
        node.inject("batch_logged", Action::Fail);
        let batch = format!("BEGIN BATCH {INSERT}; INSERT INTO k.t (p) VALUES (1); APPLY BATCH");
        node.request(One, &batch).await.unwrap_err();
        sleep(15 * SECOND).await;
        node.repair_all().await;
        assert_waits_for(node, "a logged batch");
        cluster.members.iter().for_each(Member::end_injections);
        sleep(70 * SECOND).await;
        assert_eq!(node.run(All, SELECT).await, [0, 1]);
        node.repair_all().await;
        assert_eq!(problems(node), "");
    });
}

#[test]
fn repair_times_advance_although_some_node_is_always_down() {
    run(1, async {
        let mut cluster = Cluster::with_bugs(InjectedBugs::NONE, 4, 2, TABLE).await;
        cluster.stop_balancer().await;
        let (replicas, others) = cluster.replicas(0);
        let (replica, first, second) = (replicas[0].number, others[0].number, others[1].number);
        let repair = async |node: &Member| {
            let token = messina_sim::tablets::token(&node.state(), 0);
            let request = node_api::RepairRequest {
                tablets: node_api::RepairTablets::Owning(vec![token]),
                ..super::whole()
            };
            node.try_repair(request).await.unwrap();
            let state = node.state();
            let table = state.schema.table("k", "t").unwrap().id;
            state.tablets.get(table).unwrap().repair_times(token)
        };
        let (_, machine) = cluster.lose(first).await;
        sleep(10 * SECOND).await;
        let earlier = repair(cluster.node(replica)).await;
        assert!(earlier.repaired.is_none() && earlier.compared().is_some());

        cluster.start(first, machine).await;
        sleep(15 * SECOND).await;
        let _stopped = cluster.lose(second).await;
        sleep(10 * SECOND).await;
        let later = repair(cluster.node(replica)).await;
        // The second node may have taken a write after its report.
        assert!(
            later.repaired.is_some() && later.repaired <= earlier.compared().map(|at| at.after(1))
        );
        assert!(later.compared() > earlier.compared());
    });
}
