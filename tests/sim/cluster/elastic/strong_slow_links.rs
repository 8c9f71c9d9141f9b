//! Strongly consistent tables beside a node whose messages are late or lost.

use std::time::Duration;

use cql_types::Consistency::Quorum;
use node_env::InjectedBugs;
use node_rpc::simulation::SimLink;
use tokio::time::{Instant, sleep};

use super::super::Member;
use super::strong::{answer, leader_and_followers, strong_with};
use super::{Cluster, SECOND};
use crate::machine::run;

const SELECT: &str = "SELECT v FROM k.t WHERE p = 0";
const WRITE: &str = "INSERT INTO k.t (p, v) VALUES (0, 1)";

/// Delays all that a node sends.
fn delay(cluster: &Cluster, sender: &Member, millis: u64) {
    let address = |member: &Member| member.state().local.listen_address;
    let link = SimLink {
        is_cut: false,
        delay: Duration::from_millis(millis)..Duration::from_millis(millis + 1),
    };
    for other in cluster
        .members
        .iter()
        .filter(|one| one.host() != sender.host())
    {
        let (from, to) = (address(sender), address(other));
        cluster.network.set_link(from, to, link.clone());
    }
}

#[test]
fn reads_pass_a_leader_whose_writes_are_slow() {
    run(1, async {
        let cluster = strong_with(InjectedBugs::NONE, 3, 3, 1).await;
        let (leader, followers) = leader_and_followers(&cluster);
        // The delay grows slowly and the writes go on, so that no heartbeat is missed and the leader stays.
        for millis in (100..=700).step_by(100) {
            delay(&cluster, leader, millis);
            leader.run(Quorum, WRITE).await;
        }
        for member in [leader].into_iter().chain(followers) {
            let write = async {
                for _ in 0..15 {
                    leader.run(Quorum, WRITE).await;
                }
            };
            let read = async {
                // The first read may spend its time on the handshake of a connection.
                let _may_time_out = answer(member, SELECT).await;
                answer(member, SELECT).await
            };
            let (rows, ()) = tokio::join!(read, write);
            assert_eq!(rows, Ok(vec![vec![Some(1_i32.to_be_bytes().to_vec())]]));
        }
    });
}

#[test]
fn a_preferred_leader_that_is_too_slow_to_lead_is_tried_ever_more_rarely() {
    run(1, async {
        let cluster = strong_with(InjectedBugs::NONE, 3, 3, 1).await;
        let (leader, followers) = leader_and_followers(&cluster);
        delay(&cluster, leader, 900);
        let (end, mut stalled) = (Instant::now() + 300 * SECOND, Duration::ZERO);
        while Instant::now() < end {
            let start = Instant::now();
            let _may_time_out = answer(followers[0], WRITE).await;
            stalled += start.elapsed();
            sleep(SECOND / 2).await;
        }
        assert!(stalled < 30 * SECOND, "writes took {stalled:?} of 300 s");
    });
}

#[test]
fn a_group_whose_leaders_step_down_before_they_commit_counts_as_leaderless() {
    run(1, async {
        let cluster = strong_with(InjectedBugs::NONE, 3, 3, 1).await;
        // The first delay deposes the leader. With the second, a candidate can win, but hears no quorum within 0.6 s.
        for millis in [1_000, 400] {
            for member in &cluster.members {
                delay(&cluster, member, millis);
            }
            let _may_time_out = answer(&cluster.members[0], WRITE).await;
        }
        let mut reports = 0;
        for _ in 0..60 {
            let _may_time_out = answer(&cluster.members[0], WRITE).await;
            let mut groups = cluster.members.iter().map(|one| &one.node.shared.strong);
            reports += usize::from(groups.any(|one| one.leaderless_groups() > 0));
            sleep(SECOND / 2).await;
        }
        assert!(reports > 45, "only {reports} of 60 checks have reported it");
    });
}

#[test]
fn an_idle_leader_that_is_cut_off_steps_down() {
    run(1, async {
        let cluster = strong_with(InjectedBugs::NONE, 3, 3, 1).await;
        let (leader, _) = leader_and_followers(&cluster);
        leader.run(Quorum, WRITE).await;
        sleep(10 * SECOND).await;
        assert!(leader.node.shared.strong.led_groups() > 0);
        for member in &cluster.members {
            delay(&cluster, member, 60_000);
        }
        sleep(10 * SECOND).await;
        assert_eq!(leader.node.shared.strong.led_groups(), 0);
    });
}
