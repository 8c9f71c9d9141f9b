//! The known ways to fall, one test each.

use std::time::Duration;

use bytes::Bytes;
use node_env::SeededRng;
use raft::eraftpb::{Message, MessageType};

use super::cluster::{TIMEOUT, World};
use super::*;

fn settled(ids: &[u64]) -> (World, u64) {
    let mut world = World::new(1, ids);
    world.run(400);
    let leader = world.leader().unwrap();
    for _ in 0..5 {
        world.propose(leader);
        world.run(30);
    }
    assert_eq!(world.acknowledged(), 5);
    (world, leader)
}

fn follower(world: &World, leader: u64) -> u64 {
    world.up().into_iter().find(|id| *id != leader).unwrap()
}

#[test]
fn a_joiner_starts_from_a_snapshot() {
    let (mut world, leader) = settled(&[1, 2, 3]);
    world.add(4, GroupState::joining());
    world
        .change(leader, vec![MemberStep::AddLearner(member(4))])
        .unwrap();
    world.run(600);
    assert_eq!(world.changes_done, 1);
    let status = world.status(4);
    assert!(status.snapshot > 0 && status.applied >= 7, "{status:?}");
    assert_eq!(status.members.learners, [member(4)].into());
    // A learner reads too.
    world.read(4);
    world.run(100);
    assert_eq!(world.reads_done, 1);
    world
        .change(
            leader,
            vec![
                MemberStep::AddVoter(member(4)),
                MemberStep::Remove(member(leader)),
            ],
        )
        .unwrap();
    world.run(600);
    world.must_settle();
}

#[test]
fn a_second_change_is_refused_not_swallowed() {
    let (mut world, leader) = settled(&[1, 2, 3]);
    world.add(4, GroupState::joining());
    world
        .change(leader, vec![MemberStep::AddLearner(member(4))])
        .unwrap();
    let second = world.change(leader, vec![MemberStep::AddLearner(member(5))]);
    assert!(
        matches!(second, Err(RaftError::ChangeRejected { .. })),
        "{second:?}"
    );
    let nothing = world.change(leader, Vec::new());
    assert!(matches!(nothing, Err(RaftError::ChangeRejected { .. })));
    world.run(300);
    let nobody = (1..=3).map(|id| MemberStep::Remove(member(id))).collect();
    assert!(matches!(
        world.change(leader, nobody),
        Err(RaftError::ChangeRejected { .. })
    ));
    let not_leader = world.change(
        follower(&world, leader),
        vec![MemberStep::AddLearner(member(5))],
    );
    assert_eq!(
        not_leader,
        Err(RaftError::NotLeader {
            leader: MemberId::new(leader)
        })
    );
}

#[test]
fn the_joint_phase_is_left_by_the_next_leader() {
    let (mut world, leader) = settled(&[1, 2, 3]);
    world.add(4, GroupState::joining());
    // It crashes at different moments of the change.
    for wait in 0..20 {
        let mut world_at = World::new(wait, &[1, 2, 3]);
        world_at.run(400);
        world_at.add(4, GroupState::joining());
        let leader = world_at.leader().unwrap();
        world_at
            .change(leader, vec![MemberStep::AddVoter(member(4))])
            .unwrap();
        world_at.run(wait);
        world_at.crash(leader, 300);
        world_at.run(500);
        world_at.must_settle();
    }
    world
        .change(leader, vec![MemberStep::AddVoter(member(4))])
        .unwrap();
    world.run(300);
    assert_eq!(world.status(leader).members, voters(1..=4));
}

#[test]
fn reads_are_asked_again_when_nobody_answers() {
    let (mut world, leader) = settled(&[1, 2, 3]);
    let at = follower(&world, leader);
    // The question is lost.
    world.blocked.insert((at, leader));
    world.read(at);
    world.run(5);
    world.blocked.clear();
    world.run(100);
    assert_eq!(world.reads_done, 1);
}

#[test]
fn a_leader_alone_steps_down_and_fails_reads_fast() {
    let (mut world, leader) = settled(&[1, 2, 3]);
    for id in world.up() {
        world.blocked.insert((id, leader));
        world.blocked.insert((leader, id));
    }
    let request_id = world
        .with_driver(leader, |driver| driver.read_barrier(GROUP, TIMEOUT))
        .unwrap();
    assert!(request_id.0 > 0);
    // Two election timeouts of the shortest kind.
    world.run(10 * 10 * 2 + 20);
    assert_ne!(world.status(leader).role, Role::Leader);
    assert_eq!(world.status(leader).waiting, 0, "the read was answered");
    world.must_settle();
}

#[test]
fn one_who_does_not_lead_says_who_does() {
    let (mut world, leader) = settled(&[1, 2, 3]);
    let at = follower(&world, leader);
    let mut driver_answer = None;
    world.with_driver(at, |driver| {
        let request_id = driver
            .add_entry(GROUP, Bytes::from_static(b"x"), Wait::Applied, TIMEOUT)
            .unwrap();
        driver_answer = driver
            .poll()
            .responses
            .into_iter()
            .find(|(on_responses, _)| *on_responses == request_id);
    });
    let (_, response) = driver_answer.unwrap();
    assert_eq!(
        response,
        Err(RaftError::NotLeader {
            leader: MemberId::new(leader)
        })
    );
    // Proposed there, waited for here.
    let (index, term) = (
        world.status(leader).last_index + 1,
        world.status(leader).term,
    );
    let request_id = world
        .with_driver(at, |driver| {
            driver.wait_for(GROUP, index, term, Wait::Applied, TIMEOUT)
        })
        .unwrap();
    assert!(request_id.0 > 0);
    world.propose(leader);
    world.run(60);
    assert_eq!(world.status(at).waiting, 0);
}

#[test]
fn a_lost_snapshot_is_sent_again() {
    let (mut world, leader) = settled(&[1, 2, 3]);
    let behind = follower(&world, leader);
    world.crash(behind, 300);
    for _ in 0..10 {
        world.propose(leader);
        world.run(20);
    }
    world.snapshot(leader);
    assert!(world.status(leader).first_index > 12);
    // It comes back and hears the leader, but the snapshot gets lost for a while, and nobody reports it.
    world.blocked.insert((leader, behind));
    world.run(400);
    world.blocked.clear();
    world.run(2_500);
    assert_eq!(world.status(behind).applied, world.status(leader).applied);
}

#[test]
fn a_large_snapshot_is_sent_again_less_often() {
    let sent_in_300_ticks = |bytes: usize| {
        let settings = Settings {
            snapshot_ticks: 20,
            ..Settings::default()
        };
        let mut driver = Driver::new(settings, SeededRng::new(1));
        let mut state = GroupState::initial(voters([1, 2]));
        state.snapshot.data = vec![0; bytes].into();
        driver.start(GROUP, member(1), state).unwrap();
        driver.campaign_if_voter(GROUP);
        let mut sent = 0;
        for tick in 0..300 {
            driver.tick(Duration::from_millis(50 * tick));
            let out = driver.poll();
            for write in out.writes {
                driver.persisted(GROUP, write.number);
            }
            // The other member has an empty log, and never finishes its copy.
            for PeerMessage(request) in out.messages.into_iter().map(|one| one.message) {
                let (mut response, kind) = (Message::default(), request.get_msg_type());
                sent += u32::from(kind == MessageType::MsgSnapshot);
                response.set_msg_type(match kind {
                    MessageType::MsgRequestPreVote => MessageType::MsgRequestPreVoteResponse,
                    MessageType::MsgRequestVote => MessageType::MsgRequestVoteResponse,
                    MessageType::MsgHeartbeat => MessageType::MsgHeartbeatResponse,
                    MessageType::MsgAppend => MessageType::MsgAppendResponse,
                    _ => continue,
                });
                (response.to, response.from, response.term) = (1, 2, request.term);
                (response.index, response.reject) = (request.index, kind == MessageType::MsgAppend);
                driver.receive(GROUP, PeerMessage(response));
            }
        }
        sent
    };
    assert!(sent_in_300_ticks(16) > 10);
    assert_eq!(sent_in_300_ticks(4 << 20), 3);
}

#[test]
fn the_leader_can_be_moved() {
    let (mut world, leader) = settled(&[1, 2, 3]);
    let next = follower(&world, leader);
    world
        .with_driver(leader, |driver| {
            driver.transfer_leadership(GROUP, member(next))
        })
        .unwrap();
    world.run(60);
    assert_eq!(world.leader(), Some(next));
}

#[test]
fn a_group_that_panics_is_fenced_off_and_the_others_go_on() {
    let mut driver = Driver::new(Settings::default(), SeededRng::new(1));
    let other = GroupId(8);
    driver
        .start(GROUP, member(1), GroupState::initial(voters([1, 2, 3])))
        .unwrap();
    driver
        .start(other, member(1), GroupState::initial(voters([1])))
        .unwrap();
    let waiting = driver
        .add_entry(GROUP, Bytes::from_static(b"x"), Wait::Applied, TIMEOUT)
        .unwrap();
    driver.poll();
    // A heartbeat that says more is committed than there is: the library's storage would be inconsistent.
    let mut message = Message::default();
    message.set_msg_type(MessageType::MsgHeartbeat);
    (message.to, message.from, message.term, message.commit) = (1, 2, 5, 100);
    driver.receive(GROUP, PeerMessage(message));
    let out = driver.poll();
    let [(failed, why)] = out.failed.as_slice() else {
        panic!("{out:?}")
    };
    assert_eq!(*failed, GROUP);
    assert!(why.contains("out of range"), "{why}");
    assert!(
        matches!(out.responses.as_slice(), [(request_id, Err(RaftError::Failed { .. }))] if *request_id == waiting)
    );
    let rejected = driver.read_barrier(GROUP, TIMEOUT);
    assert!(
        matches!(rejected, Err(RaftError::Failed { .. })),
        "{rejected:?}"
    );
    assert!(driver.status(GROUP).unwrap().failed.is_some());
    driver.tick(Duration::from_secs(1));
    assert_eq!(driver.status(other).unwrap().role, Role::Leader);
}

#[test]
fn a_timeout_without_a_quorum_names_the_dead() {
    let mut driver = Driver::new(Settings::default(), SeededRng::new(1));
    driver
        .start(GROUP, member(1), GroupState::initial(voters([1, 2, 3])))
        .unwrap();
    let barrier = |driver: &mut Driver, until: u64| {
        driver.read_barrier(GROUP, Duration::from_secs(1)).unwrap();
        driver.tick(Duration::from_secs(until));
        match driver.poll().responses.remove(0).1 {
            Err(RaftError::Timeout {
                unknown: false,
                text,
            }) => text,
            other => panic!("{other:?}"),
        }
    };
    let plain = format!("group [{GROUP}] raft operation [read_barrier] timed out");
    let dead = |ids: &[u64]| {
        ids.iter()
            .map(|id| (member(*id), format!("host {id}")))
            .collect()
    };
    driver.set_dead(dead(&[2]));
    assert_eq!(barrier(&mut driver, 5), plain);
    driver.set_dead(dead(&[2, 3, 9]));
    let lost = ", there is no raft quorum, total voters count 3, alive voters count 1, dead voters [host 2,host 3]";
    assert_eq!(barrier(&mut driver, 10), format!("{plain}{lost}"));
}

#[test]
fn election_timeouts_come_from_the_seed() {
    let ticks = |seed: u64| {
        let mut driver = Driver::new(Settings::default(), SeededRng::new(seed));
        driver
            .start(GROUP, member(1), GroupState::initial(voters([1, 2, 3])))
            .unwrap();
        (1..100)
            .filter(|tick| {
                driver.tick(Duration::from_millis(100 * tick));
                !driver.poll().messages.is_empty()
            })
            .collect::<Vec<u64>>()
    };
    assert_eq!(ticks(1), ticks(1));
    assert!((2..20).any(|seed| ticks(seed) != ticks(1)));
}

#[test]
fn progress_never_falls_behind_what_is_known() {
    // A rejection that was delayed until its member has long caught up.
    let (mut world, leader) = settled(&[1, 2, 3]);
    let other = follower(&world, leader);
    world.with_driver(leader, |driver| {
        driver.report_unreachable(GROUP, member(other))
    });
    let status = world.status(leader);
    let peer = status
        .peers
        .iter()
        .find(|peer| peer.member == member(other))
        .unwrap();
    let mut message = Message::default();
    message.set_msg_type(MessageType::MsgAppendResponse);
    (message.to, message.from, message.term) = (leader, other, status.term);
    (message.index, message.reject, message.reject_hint) = (peer.matched, true, 1);
    world.with_driver(leader, |driver| driver.receive(GROUP, PeerMessage(message)));
    assert_eq!(world.status(leader).repairs, 1);
    world.propose(leader);
    world.run(100);
    assert_eq!(world.acknowledged(), 6);
    world.must_settle();
}

#[test]
fn nothing_that_depends_on_a_write_leaves_before_it() {
    let mut driver = Driver::new(Settings::default(), SeededRng::new(1));
    driver
        .start(GROUP, member(1), GroupState::initial(voters([1, 2, 3])))
        .unwrap();
    driver.poll();
    let mut message = Message::default();
    message.set_msg_type(MessageType::MsgRequestVote);
    (message.to, message.from, message.term) = (1, 2, 9);
    (message.index, message.log_term) = (1, 1);
    driver.receive(GROUP, PeerMessage(message));
    let out = driver.poll();
    let [write] = out.writes.as_slice() else {
        panic!("{out:?}")
    };
    assert_eq!(write.hard_state.unwrap().vote, Some(member(2)));
    assert!(write.must_sync && out.messages.is_empty());
    driver.persisted(GROUP, write.number);
    let out = driver.poll();
    assert_eq!(out.messages.len(), 1, "{out:?}");
}
