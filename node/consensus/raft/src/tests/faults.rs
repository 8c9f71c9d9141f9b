//! Three and more members under loss, delay, reordering, partitions, crashes and changes of members, from seeds.

use node_env::Rng;
use test_seeds::by_length;

use super::cluster::World;
use super::*;

/// The seeds that `MESSINA_RAFT_SEEDS` asks for, or the first `count`; see [`test_seeds::cover`].
#[must_use]
pub(super) fn cover(count: u64, run: impl FnMut(u64) -> bool) -> bool {
    test_seeds::cover_or_asked("MESSINA_RAFT_SEEDS", 0..count, run)
}

/// Steps with faults for one seed.
const STEPS: u64 = 1_200;

fn inject_fault(world: &mut World) {
    let up = world.up();
    let Some(at) = up.get(world.rng.index(up.len())).copied() else {
        return;
    };
    match world.rng.below(100) {
        0..25 => world.propose(world.leader().filter(|_| at % 4 != 0).unwrap_or(at)),
        25..35 => world.read(at),
        35..37 => {
            let steps = world.rng.between(1, 300);
            world.crash(at, steps);
        }
        37..40 => {
            let all: Vec<u64> = world.nodes.keys().copied().collect();
            let other = all[world.rng.index(all.len())];
            // One direction only, sometimes both.
            world.blocked.insert((at, other));
            if world.rng.one_in(2) {
                world.blocked.insert((other, at));
            }
        }
        40..44 => world.blocked.clear(),
        44..46 => world.snapshot(at),
        46..48 => {
            let all: Vec<u64> = world.nodes.keys().copied().collect();
            let to = member(all[world.rng.index(all.len())]);
            drop(world.with_driver(at, |driver| driver.transfer_leadership(GROUP, to)));
        }
        48..50 => (world.loss, world.delay) = (world.rng.between(2, 20), world.rng.between(1, 60)),
        50..52 => world.sync_time = world.rng.between(1, 40),
        _ => {}
    }
}

fn survive(seed: u64) -> World {
    let mut world = World::new(seed, &[1, 2, 3]);
    (world.refused_snapshots, world.fetch_time) = (4, 60);
    for _ in 0..STEPS {
        if world.rng.one_in(4) {
            inject_fault(&mut world);
        }
        world.step();
    }
    world.must_settle();
    world
}

#[test]
fn three_members_survive() {
    let (mut acknowledged, mut reads) = (0, 0);
    let is_covered = cover(200, |seed| {
        let world = survive(seed);
        acknowledged += world.acknowledged();
        reads += world.reads_done;
        // The fire must not be so hot that nothing is tested.
        acknowledged > by_length(200, 2_000) && reads > by_length(60, 600)
    });
    assert!(is_covered, "{acknowledged} {reads}");
}

#[test]
fn a_seed_is_a_history() {
    for seed in [3, 77] {
        assert_eq!(survive(seed).trace(), survive(seed).trace());
    }
}

#[test]
fn changing_members_survive() {
    let mut done = 0;
    let is_covered = cover(120, |seed| {
        let mut world = World::new(1_000 + seed, &[1, 2, 3]);
        (world.refused_snapshots, world.fetch_time) = (4, 60);
        for id in 4..=5 {
            world.add(id, GroupState::joining());
        }
        for _ in 0..STEPS {
            if world.rng.one_in(4) {
                inject_fault(&mut world);
            }
            if world.rng.one_in(40)
                && let Some(leader) = world.leader()
            {
                let steps = (0..world.rng.between(1, 4)).map(|_| {
                    let id = member(world.rng.between(1, 6));
                    match world.rng.below(3) {
                        0 => MemberStep::AddVoter(id),
                        1 => MemberStep::AddLearner(id),
                        _ => MemberStep::Remove(id),
                    }
                });
                let mut steps: Vec<MemberStep> = steps.collect();
                // Member 1 always votes, so that somebody is left.
                steps.push(MemberStep::AddVoter(member(1)));
                drop(world.change(leader, steps));
            }
            world.step();
        }
        world.must_settle();
        done += world.changes_done;
        done > by_length(10, 100)
    });
    assert!(is_covered, "{done}");
}
