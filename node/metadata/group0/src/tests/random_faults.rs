//! Nodes that join, agree, crash, lose sight of each other and lag, from seeds; and rules whose absence must be found.

use std::panic::catch_unwind;

use node_env::rng::shuffle;
use node_env::{InjectedBug, InjectedBugs, Rng};
use node_raft::Role;
use rstest::rstest;

use super::scripts::{create_keyspace, create_table, drop_table};
use super::world::{Fate, TICK, World};
use crate::request::ChangeKind;

/// Steps of trouble for one seed.
const STEPS: u64 = 1_200;

const SEEDS_VARIABLE: &str = "MESSINA_GROUP0_SEEDS";

/// What was asked for a table, by places in the list of fates.
#[derive(Default)]
struct Table {
    created: Vec<usize>,
    dropped: Option<usize>,
}

struct FaultRun {
    world: World,
    tables: Vec<Table>,
}

impl FaultRun {
    /// A cluster whose nodes have all joined.
    fn new(seed: u64, bugs: InjectedBugs) -> Self {
        let nodes = if seed.is_multiple_of(4) { 5 } else { 3 };
        Self::of(nodes, 4 + seed % 12, seed, bugs)
    }

    /// The same with so many nodes, which take a snapshot after so many entries.
    fn of(nodes: u64, log_entries: u64, seed: u64, bugs: InjectedBugs) -> Self {
        let mut world = World::new(seed);
        world.bugs = bugs;
        world.log_entries = log_entries;
        // Tables that are given do not always fit into one frame.
        world.frame_max = if seed.is_multiple_of(3) {
            24_000
        } else {
            10 << 20
        };
        (world.delay, world.sync_time) = (1 + seed % 5, 1 + seed % 3);
        for id in 1..=nodes {
            // Their clocks are not the same.
            let skew = world.rng.below(2_000_000).cast_signed();
            world.add(id, skew);
        }
        for _ in 0..100 {
            world.run(20);
            if world.agree() && world.nodes.len() as u64 == nodes {
                break;
            }
        }
        assert!(world.agree(), "seed {seed}: they do not come together");
        let made = world.change(1, create_keyspace("k"), 60).unwrap();
        world.run(100);
        assert_eq!(world.fates[made], Fate::Done, "seed {seed}");
        Self {
            world,
            tables: Vec::new(),
        }
    }

    fn any(&mut self) -> Option<u64> {
        let up = self.world.up();
        up.get(self.world.rng.index(up.len())).copied()
    }

    fn trouble(&mut self) {
        let Some(at) = self.any() else {
            return;
        };
        let world = &mut self.world;
        let seconds = world.rng.between(1, 20);
        match world.rng.below(100) {
            0..35 => self.create(at, seconds),
            35..50 => {
                let place = self.world.rng.index(self.tables.len());
                let world = &mut self.world;
                if let Some(table) = self.tables.get_mut(place)
                    && table.dropped.is_none()
                    && table
                        .created
                        .iter()
                        .any(|made| world.fates[*made] == Fate::Done)
                {
                    table.dropped = world.change(at, drop_table(&format!("k.t{place}")), seconds);
                }
            }
            50..56 => {
                // Some are down for so long that the log goes on without them.
                let steps = world.rng.between(1, 600);
                world.crash(at, steps);
            }
            56..60 => {
                let mut sides: Vec<u64> = world.nodes.keys().copied().collect();
                shuffle(&mut world.rng, &mut sides);
                let (one, other) = sides.split_at(sides.len() / 2);
                let ways = one.iter().flat_map(|a| other.iter().map(move |b| (*a, *b)));
                let one_way = world.rng.one_in(4);
                for (a, b) in ways {
                    world.cut.insert((a, b));
                    if !one_way {
                        world.cut.insert((b, a));
                    }
                }
            }
            60..68 => world.cut.clear(),
            68..71 => {
                (world.loss, world.delay) = (world.rng.between(2, 20), world.rng.between(1, 40));
            }
            71..74 => world.sync_time = world.rng.between(1, 40),
            74..76 => world.refusals = world.rng.below(5),
            76..79 => drop(world.ask(at, ChangeKind::StepDown, 2)),
            79..82 => drop(world.ask(at, ChangeKind::Barrier, seconds)),
            _ => {}
        }
    }

    /// Two nodes may be asked for the same table at once.
    fn create(&mut self, at: u64, seconds: u64) {
        let name = format!("k.t{}", self.tables.len());
        let both = self.world.rng.one_in(3);
        let other = if both { self.any() } else { None };
        let nodes = [Some(at), other.filter(|other| *other != at)];
        let world = &mut self.world;
        let created = nodes.into_iter().flatten();
        let created =
            created.filter_map(|id| world.change(id, create_table(&name, "int"), seconds));
        let created = created.collect();
        self.tables.push(Table {
            created,
            dropped: None,
        });
    }

    /// Faults off: everybody comes back, has the same tables, and these are what was answered.
    fn settle(&mut self) {
        let world = &mut self.world;
        (world.loss, world.delay, world.sync_time, world.refusals) = (0, 2, 1, 0);
        world.cut.clear();
        for node in world.nodes.values_mut() {
            node.up_at = node.up_at.min(world.now);
        }
        let seed = world.seed;
        world.run(400);
        let last = world.up().into_iter().find_map(|id| {
            let made = world.change(id, create_keyspace("last"), 60)?;
            Some((id, made))
        });
        let (id, last) = last.unwrap();
        // A snapshot that got lost is sent again after ten seconds.
        for _ in 0..30 {
            world.run(50);
            if world.agree() && world.fates[last] == Fate::Done {
                break;
            }
        }
        assert_eq!(
            world.fates[last],
            Fate::Done,
            "seed {seed}: {id} does not serve again"
        );
        assert_eq!(world.ended.len(), 0, "seed {seed}: {:?}", world.ended);
        assert!(
            world.agree(),
            "seed {seed}: they do not come together again"
        );
        for (place, table) in self.tables.iter().enumerate() {
            let fates: Vec<&Fate> = table
                .created
                .iter()
                .map(|made| &world.fates[*made])
                .collect();
            let done = fates.iter().filter(|fate| ***fate == Fate::Done).count();
            let open = fates.iter().filter(|fate| ***fate == Fate::Open).count();
            let dropped = table.dropped.map(|dropped| &world.fates[dropped]);
            assert!(done < 2, "seed {seed}: table {place} was made twice");
            let may_exist = done + open > 0 && dropped != Some(&Fate::Done);
            let must_exist = done > 0 && matches!(dropped, None | Some(Fate::Refused(_)));
            for id in world.nodes.keys() {
                let exists = world.has(*id, &format!("t{place}"));
                assert!(
                    exists || !must_exist,
                    "seed {seed}: node {id} lacks table {place}: {fates:?} {dropped:?}"
                );
                assert!(
                    !exists || may_exist,
                    "seed {seed}: node {id} has table {place}: {fates:?} {dropped:?}"
                );
            }
        }
    }

    fn count(&self, wanted: &Fate) -> usize {
        let fates = self.world.fates.iter();
        fates.filter(|fate| *fate == wanted).count()
    }
}

fn survive(mut run: FaultRun) -> FaultRun {
    for _ in 0..STEPS {
        if run.world.rng.one_in(20) {
            run.trouble();
        }
        run.world.step();
    }
    run.settle();
    run
}

#[test]
fn nodes_agree_under_random_faults() {
    let (mut done, mut runs) = (0, 0);
    let is_covered = test_seeds::cover_or_asked(SEEDS_VARIABLE, 0..12, |seed| {
        done += survive(FaultRun::new(seed, InjectedBugs::NONE)).count(&Fate::Done);
        runs += 1;
        // The fire must not be so hot that nothing is tested.
        done > 10 * runs
    });
    assert!(is_covered, "{done}");
}

/// Of two nodes one votes: it decides its own commands alone, and applies those of the other as any leader does.
#[test]
fn a_sole_voter_and_its_learner_change_the_schema_at_once() {
    for seed in test_seeds::asked(SEEDS_VARIABLE).unwrap_or(0..test_seeds::by_length(1, 6)) {
        let mut run = FaultRun::of(2, 4 + seed % 12, seed, InjectedBugs::NONE);
        for _ in 0..STEPS / 4 {
            if run.world.rng.one_in(4) {
                let at = run.world.rng.between(1, 3);
                run.create(at, 20);
            }
            run.world.step();
        }
        run.settle();
        survive(FaultRun::of(2, 4 + seed % 12, seed, InjectedBugs::NONE));
    }
}

/// A voter is replaced while it is down, crashes with both entries of that change persisted and not applied, and then
/// meets a majority of the former voters alone.
fn replace_voter(seed: u64, bugs: InjectedBugs) {
    let mut run = FaultRun::of(4, 1_000, seed, bugs);
    let world = &mut run.world;
    let status = |world: &World, id| world.nodes[&id].group0.as_ref().unwrap().status().unwrap();
    let before = status(world, 1);
    let leader = before.leader.unwrap().get();
    let voters = before.members.voters.iter().map(|voter| voter.get());
    let [replaced, other] = voters.filter(|id| *id != leader).collect::<Vec<_>>()[..] else {
        panic!("seed {seed}: {before:?}")
    };
    world.crash(replaced, 12 * 10 * TICK);
    while world.up().len() < 4 || status(world, replaced).last_index <= before.last_index {
        world.step();
    }
    world.crash(replaced, 1);
    for (a, b) in (1..=4).flat_map(|a| (1..=4).map(move |b| (a, b))) {
        if [replaced, other].contains(&a) != [replaced, other].contains(&b) {
            world.cut.insert((a, b));
        }
    }
    run.create(leader, 20);
    run.world.run(8 * 10 * TICK);
    run.settle();
}

/// The leader has never heard the new node, and has run for longer than a node may be silent while it joins.
#[test]
fn a_node_joins_an_old_cluster_through_a_follower() {
    let mut world = FaultRun::of(2, 1_000, 1, InjectedBugs::NONE).world;
    world.run(9_100 * TICK);
    world.seed_node = Some(2);
    world.add(3, 0);
    world.run(100 * TICK);
    assert!(world.agree(), "{:?}", world.ended);
}

/// The first change after an hour removes the last state from the history.
#[test]
fn changes_that_race_after_an_idle_hour_are_both_made() {
    let mut world = FaultRun::of(3, 1_000, 1, InjectedBugs::NONE).world;
    world.now += 2 * 36_000 * TICK;
    let asked = [2, 3].map(|id| world.change(id, create_keyspace(&format!("k{id}")), 60));
    world.run(50 * TICK);
    for asked in asked {
        assert_eq!(world.fates[asked.unwrap()], Fate::Done);
    }
}

/// Leaders die soon, and so does whoever has just voted, while messages take long.
fn elect(seed: u64, bugs: InjectedBugs) {
    let mut world = FaultRun::new(seed, bugs).world;
    (world.delay, world.sync_time) = (40, 1);
    let mut terms = std::collections::BTreeMap::new();
    for _ in 0..STEPS {
        world.step();
        for id in world.up() {
            let status = world.nodes[&id].group0.as_ref().unwrap().status().unwrap();
            let since = *terms.entry((id, status.term)).or_insert(world.now);
            if status.role == Role::Follower && world.now == since + 2
                || status.role == Role::Leader && world.rng.one_in(50)
            {
                world.crash(id, 1);
            }
        }
    }
}

/// A node comes back with a disk from before some changes: it must end, and say why.
fn restore(seed: u64, bugs: InjectedBugs) {
    let mut run = FaultRun::new(seed, bugs);
    let id = run.any().unwrap();
    let disk = run.world.nodes[&id].disk.clone();
    run.create(1, 20);
    run.world.run(300);
    run.world.crash(id, 1);
    run.world.restore(id, disk);
    run.world.run(300);
    assert!(
        run.world
            .ended
            .get(&id)
            .is_some_and(|why| why.contains("disk is older")),
        "seed {seed}: {:?}",
        run.world.ended
    );
}

/// A member installs a snapshot, and its response is lost. It must get the next change long
/// before the leader would offer a snapshot again.
fn lose_snapshot_response(seed: u64, bugs: InjectedBugs) {
    let mut world = FaultRun::of(3, 4, seed, bugs).world;
    let status = world.nodes[&1].group0.as_ref().unwrap().status().unwrap();
    let leader = status.leader.unwrap().get();
    let laggard = 1 + leader % 3;
    world.crash(laggard, u64::MAX / 2);
    for number in 0..8 {
        world.change(leader, create_keyspace(&format!("k{number}")), 20);
        world.run(10 * TICK);
    }
    world.start(laggard);
    let has = |world: &World, keyspace: &str| {
        let state = world.nodes[&laggard].state.as_ref();
        state.is_some_and(|state| state.schema.keyspace(keyspace).is_some())
    };
    let has_caught_up = (0..300 * TICK).any(|_| {
        world.step();
        has(&world, "k7")
    });
    assert!(has_caught_up, "seed {seed}: it gets no snapshot");
    world.cut.insert((laggard, leader));
    world.run(5 * TICK);
    world.cut.clear();
    world.change(leader, create_keyspace("next"), 20);
    world.run(40 * TICK);
    assert!(has(&world, "next"), "seed {seed}: it gets no entries");
}

/// The other rules are broken in whole nodes, by the program `sim`.
#[rstest]
#[case(crate::bugs::ForgetVote, elect)]
#[case(crate::bugs::ForgetCommitIndex, replace_voter)]
#[case(crate::bugs::AcceptStaleDataDirectory, restore)]
#[case(crate::bugs::AwaitLostSnapshotResponse, lose_snapshot_response)]
fn an_injected_bug_is_detected(#[case] bug: InjectedBug, #[case] scenario: fn(u64, InjectedBugs)) {
    test_seeds::search(&format!("group0 {bug:?}"), |seed| {
        scenario(seed, InjectedBugs::NONE);
        catch_unwind(|| scenario(seed, InjectedBugs::only(bug))).err()
    });
}
