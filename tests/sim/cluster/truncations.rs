//! What was written before TRUNCATE never comes back, and what is written after it stays: beside slow writes, hints and repairs.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use cql_types::Consistency::{All, One, Quorum};
use futures_util::future::join_all;
use node_env::injection::Action;
use node_env::{Rng as _, SeededRng};
use node_rpc::simulation::SimLink;
use tokio::time::sleep;

use super::{HEAL_TIMEOUT, Member, address, cluster, cluster_of, disturb, nodes_of};
use crate::machine::{Machine, run};

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY)";

#[test]
fn a_write_that_reaches_a_replica_late_does_not_outlive_a_truncation() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        members[2].inject(
            "rpc_receive_write",
            Action::Delay(Duration::from_millis(1_500)),
        );
        members[0].insert(Quorum, "k.t", 1).await.unwrap();
        // The client of this one still waits, and is not failed.
        let (slow, truncated) = tokio::join!(
            members[0].request(All, "INSERT INTO k.t (p) VALUES (2) USING TIMEOUT 9s"),
            members[1].request(One, "TRUNCATE k.t")
        );
        slow.and(truncated).unwrap();
        sleep(HEAL_TIMEOUT).await;
        for member in &members {
            assert_eq!(member.keys("k.t").await, [2]);
        }
    });
}

#[test]
fn a_sole_voter_waits_until_the_other_replica_has_truncated() {
    run(1, async {
        let (_network, members) = cluster_of(2, 1, &[TABLE]).await;
        for (truncating, other) in [(&members[0], &members[1]), (&members[1], &members[0])] {
            truncating.insert(All, "k.t", 1).await.unwrap();
            let delay = Action::Delay(Duration::from_millis(300));
            other.inject("rpc_receive_group0", delay);
            truncating.request(One, "TRUNCATE k.t").await.unwrap();
            assert_eq!(other.keys("k.t").await, [0; 0]);
            other.end_injections();
        }
    });
}

#[test]
fn a_replica_that_hears_of_a_truncation_late_repairs_nobody() {
    run(1, async {
        let (network, members) = cluster(1, &[TABLE]).await;
        members[0].insert(All, "k.t", 1).await.unwrap();
        let delay = Duration::from_millis(600)..Duration::from_millis(601);
        network.set_link(
            address(1),
            address(3),
            SimLink {
                is_cut: false,
                delay,
            },
        );
        let readers = members[1..].iter().map(async |member| {
            for _ in 0..10 {
                member
                    .request(Quorum, "SELECT p FROM k.t WHERE p = 1")
                    .await
                    .unwrap();
                sleep(Duration::from_millis(50)).await;
            }
        });
        tokio::join!(members[0].request(One, "TRUNCATE k.t"), join_all(readers))
            .0
            .unwrap();
        assert_eq!(
            members[0].request(All, "SELECT p FROM k.t").await.unwrap(),
            [0; 0]
        );
    });
}

async fn run_scenario(seed: u64) {
    let mut rng = SeededRng::new(seed).fork("truncations");
    let (network, members) = cluster_of(nodes_of(seed), seed, &[TABLE]).await;
    let written = RefCell::new(BTreeSet::new());
    let clients = members.iter().map(async |member| {
        let mut rng = SeededRng::new(seed).fork(&format!("client {}", member.number));
        for key in i32::from(member.number) << 20..=i32::MAX {
            if member.insert(One, "k.t", key).await.is_ok() {
                written.borrow_mut().insert(key);
            }
            sleep(Duration::from_millis(rng.below(500))).await;
            let _only_repairs = member
                .request(Quorum, &format!("SELECT p FROM k.t WHERE p = {key}"))
                .await;
        }
    });
    let (mut gone, mut kept) = (BTreeSet::new(), BTreeSet::new());
    let operator = async {
        for round in 0..3 {
            network.heal();
            disturb(&network, nodes_of(seed), &mut rng);
            sleep(Duration::from_millis(rng.below(1_500))).await;
            let before = written.borrow().clone();
            let member = &members[rng.index(members.len())];
            let healing = async {
                sleep(Duration::from_millis(rng.below(3_000))).await;
                network.heal();
            };
            kept.clear();
            if tokio::join!(member.request(One, "TRUNCATE k.t"), healing)
                .0
                .is_err()
            {
                continue;
            }
            gone = before;
            for (key, member) in (round * 10..).zip(&members) {
                kept.extend(member.insert(Quorum, "k.t", key).await.map(|()| key));
            }
        }
    };
    tokio::select! {
        _ = join_all(clients) => unreachable!(),
        () = operator => sleep(HEAL_TIMEOUT).await,
    }
    let left = BTreeSet::from_iter(members[0].request(All, "SELECT p FROM k.t").await.unwrap());
    assert!(
        left.is_disjoint(&gone),
        "seed {seed}: {:?} are back",
        &left & &gone
    );
    assert!(
        left.is_superset(&kept),
        "seed {seed}: {:?} are lost",
        &kept - &left
    );
}

#[test]
fn truncations_take_what_was_before_and_nothing_else() {
    for seed in crate::seeds(4) {
        run(seed, run_scenario(seed));
    }
}

#[test]
fn a_truncation_waits_for_coordinators_that_are_heard_and_fences_off_the_others() {
    run(1, async {
        let (network, members) =
            cluster(1, &[TABLE, "CREATE TABLE k.other (p int PRIMARY KEY)"]).await;
        let deaf = Member::start(4, Machine::in_network(&network, 4, 1)).await;
        deaf.inject("rpc_receive_group0", Action::Fail);
        deaf.inject("rpc_send_group0", Action::Fail);
        sleep(HEAL_TIMEOUT).await;
        deaf.insert(Quorum, "k.other", 1).await.unwrap();

        let began = tokio::time::Instant::now();
        members[2].inject("rpc_send_write", Action::Delay(Duration::from_secs(1)));
        members[2].insert(One, "k.other", 2).await.unwrap();
        members[1].request(One, "TRUNCATE k.t").await.unwrap();
        assert!(
            (1_000..1_200).contains(&began.elapsed().as_millis()),
            "{:?}",
            began.elapsed()
        );
        let done = "SELECT CAST(count(*) AS int) FROM system.topology_requests WHERE request_type = 'truncate_table' AND done = true ALLOW FILTERING";
        assert_eq!(members[1].request(One, done).await.unwrap(), [1]);

        sleep(HEAL_TIMEOUT).await;
        deaf.insert(One, "k.other", 3).await.unwrap_err();
        deaf.end_injections();
        deaf.request(All, "INSERT INTO k.other (p) VALUES (4) USING TIMEOUT 30s")
            .await
            .unwrap();
        assert_eq!(members[0].keys("k.other").await, [1, 2, 4]);
    });
}

#[test]
fn tables_that_are_given_twice_empty_a_table_once() {
    run(1, async {
        let (_network, members) = cluster(1, &[]).await;
        let misses = async |statements: &[&str]| {
            members[2].inject("rpc_receive_group0", Action::Fail);
            for statement in statements {
                let _may_wait_for_it = members[0].request(One, statement).await;
            }
            members[0]
                .node
                .shared
                .group0
                .snapshot(HEAL_TIMEOUT)
                .await
                .unwrap();
            members[2].end_injections();
            sleep(2 * HEAL_TIMEOUT).await;
        };
        misses(&[TABLE, "TRUNCATE k.t"]).await;
        members[0].insert(All, "k.t", 1).await.unwrap();
        misses(&["ALTER TABLE k.t ADD v int"]).await;
        assert_eq!(
            members[2]
                .request(One, "SELECT p, v FROM k.t")
                .await
                .unwrap(),
            [1]
        );
    });
}

#[test]
fn a_session_lasts_as_long_as_its_request() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        let replica = &members[1].node.shards[0].replica;
        members[1].insert(All, "k.t", 1).await.unwrap();
        let (undrained, _holds_nothing_up) = (replica.hold_version(), replica.state());
        let meanwhile = async {
            sleep(HEAL_TIMEOUT).await;
            let session = replica.state().topology.session.unwrap();
            // The next leader ends it.
            members[0]
                .node
                .shared
                .group0
                .step_down(HEAL_TIMEOUT)
                .await
                .unwrap();
            drop(undrained);
            session
        };
        let (truncated, session) = tokio::join!(members[1].request(One, "TRUNCATE k.t"), meanwhile);
        truncated.unwrap();
        assert_ne!(replica.state().topology.session, Some(session));
    });
}
