//! Groups that answer for a voter which has left for good.

use node_env::Rng;

use super::cluster::World;
use super::*;

const FOR_GOOD: u64 = 1 << 40;

/// The members 1 and 2 are left of so many, and answer for the last.
fn two_of(voters: u64) -> World {
    let mut world = World::new(1, &Vec::from_iter(1..=voters));
    world.run(400);
    for id in 3..=voters {
        world.crash(id, FOR_GOOD);
    }
    world.retired.extend([(1, voters), (2, voters)]);
    world.run(1_000);
    world
}

#[test]
fn two_of_four_voters_serve_and_remove_the_retired_one() {
    let mut world = two_of(4);
    let leader = world.leader().unwrap();
    world.propose(leader);
    world.read(3 - leader);
    world.run(200);
    assert_eq!((world.acknowledged(), world.reads_done), (1, 1));
    let removal = vec![MemberStep::Remove(member(4))];
    world.change(leader, removal).unwrap();
    world.run(200);
    assert_eq!(world.status(leader).members, voters([1, 2, 3]));
}

#[test]
fn an_odd_set_spares_no_voter() {
    assert_eq!(two_of(5).leader(), None);
}

#[test]
fn a_change_to_an_odd_set_ends_the_answers() {
    let mut world = two_of(4);
    let leader = world.leader().unwrap();
    let addition = vec![MemberStep::AddVoter(member(5))];
    world.change(leader, addition).unwrap();
    let (follower, index) = (3 - leader, world.status(leader).last_index);
    while world.status(follower).last_index < index {
        world.step();
    }
    // The retired voter agrees to this command before the change is committed, and the follower after that.
    world.blocked.insert((leader, follower));
    world.propose(leader);
    world.run(20);
    world.blocked.clear();
    world.run(1_000);
    assert!(world.status(leader).members.is_joint());
    assert_eq!(world.acknowledged(), 0);
}

#[test]
fn a_new_leader_commits_the_removal_that_a_dead_one_has_proposed() {
    let mut world = World::new(1, &[1, 2, 3, 4]);
    world.run(400);
    let dead = world.leader().unwrap();
    let [retired, one, other] = [0, 1, 2].map(|ahead| 1 + (dead + ahead) % 4);
    world.crash(retired, FOR_GOOD);
    world.blocked.extend([(one, dead), (other, dead)]);
    let removal = vec![MemberStep::Remove(member(retired))];
    world.change(dead, removal).unwrap();
    world.run(20);
    assert_eq!(world.status(one).last_index, world.status(dead).last_index);
    world.crash(dead, FOR_GOOD);
    world.retired.extend([(one, retired), (other, retired)]);
    world.run(2_000);
    let leader = world.leader().unwrap();
    world.propose(leader);
    world.run(200);
    assert_eq!(world.acknowledged(), 1);
    assert_eq!(world.status(leader).members, voters([dead, one, other]));
}

/// The world checks all the time for two leaders in a term, two entries in one place, and stale reads.
#[test]
fn members_that_learn_of_the_retirement_at_different_times_agree() {
    for seed in 0..40 {
        let mut world = World::new(seed, &[1, 2, 3, 4]);
        world.loss = 10;
        for _ in 0..40 {
            let (one, other) = (world.rng.between(1, 5), world.rng.between(1, 5));
            let is_apart = |id: u64| id == one || id == other;
            let links = (1..=4).flat_map(|from| (1..=4).map(move |to| (from, to)));
            let cut = links.filter(|(from, to)| is_apart(*from) != is_apart(*to));
            world.blocked = cut.collect();
            if one < 4 && world.rng.one_in(8) {
                world.retired.insert((one, 4));
            }
            if world.rng.one_in(4) {
                world.crash(other, 50);
            }
            for _ in 0..4 {
                for id in world.up() {
                    world.propose(id);
                    world.read(id);
                }
                world.run(100);
            }
        }
        world.retired.extend([(1, 4), (2, 4), (3, 4)]);
        world.blocked.clear();
        world.loss = 0;
        world.crash(4, FOR_GOOD);
        world.run(2_000);
        let (leader, before) = (world.leader().unwrap(), world.acknowledged());
        world.propose(leader);
        world.run(200);
        assert!(world.acknowledged() > before, "seed {seed}");
    }
}
