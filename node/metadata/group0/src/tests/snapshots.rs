//! A node installs a snapshot that needs several frames. Each test also shows its injected bug.

use cql_schema::{Change, PropertyValue};
use cql_types::WriteTime;
use node_env::InjectedBugs;
use node_local::LocalFrame;

use super::scripts::{create_keyspace, create_table};
use super::world::{Fate, TICK, World};
use crate::request::ChangeKind;
use crate::rows::markers::required_snapshot_index;

const FRAME_MAX: usize = 128 << 10;

/// The comments of the tables share one partition, which is larger than a frame.
const TABLES: usize = 24;
const COMMENT_BYTES: usize = 8 << 10;

const LEADER: u64 = 1;
const LAGGARD: u64 = 3;

fn commented_table(number: usize) -> Change {
    let Change::CreateTable(mut table) = create_table(&format!("k.t{number}"), "int") else {
        unreachable!("the change creates a table")
    };
    let comment = PropertyValue::Literal("x".repeat(COMMENT_BYTES));
    table.properties.push(("comment".to_owned(), comment));
    Change::CreateTable(table)
}

fn commit(world: &mut World, change: Change) {
    let asked = world.change(LEADER, change, 60).unwrap();
    world.run(10 * TICK);
    assert_eq!(world.fates[asked], Fate::Done);
}

/// A node is down while a leader whose clock is `skew` µs ahead creates the tables. Returns the
/// frames by which the node catches up, each with the node's clock at that moment.
fn catch_up(skew: i64, bugs: InjectedBugs) -> Vec<(LocalFrame, WriteTime)> {
    let mut world = World::new(1);
    (world.frame_max, world.bugs) = (FRAME_MAX, bugs);
    for id in 1..=3 {
        world.add(id, 0);
        world.run(50 * TICK);
    }
    commit(&mut world, create_keyspace("k"));
    assert!(world.agree());

    world.crash(LAGGARD, u64::MAX / 2);
    world.nodes.get_mut(&LEADER).unwrap().skew = skew;
    for number in 0..TABLES {
        commit(&mut world, commented_table(number));
    }
    for id in world.up() {
        world.ask(id, ChangeKind::Snapshot, 60).unwrap();
    }
    world.run(50 * TICK);

    world.start(LAGGARD);
    let (mut frames, mut was_partial) = (Vec::new(), false);
    let has_caught_up = (0..300 * TICK).any(|_| {
        world.step();
        if let Some((_, frame)) = &world.nodes[&LAGGARD].keeping {
            let required = required_snapshot_index(frame.system_cache()).unwrap();
            was_partial |= required.is_some();
            frames.push((frame.clone(), world.clock(LAGGARD)));
        }
        world.agree()
    });
    assert!(has_caught_up, "{:?}", world.ended);
    assert!(was_partial, "no snapshot was installed in several frames");
    frames
}

#[test]
fn a_partition_that_exceeds_a_frame_is_installed_in_frames_that_fit() {
    let largest_frame = |bugs| {
        let frames = catch_up(0, bugs);
        frames.iter().map(|(frame, _)| frame.bytes()).max().unwrap()
    };
    let bytes = largest_frame(InjectedBugs::NONE);
    assert!(bytes <= FRAME_MAX, "a frame has {bytes} bytes");
    let bug = InjectedBugs::only(crate::bugs::OversizedSnapshotChunks);
    assert!(largest_frame(bug) > FRAME_MAX);
}

/// The time that the local store records for a frame. The node's next start continues after it.
fn assigned_time(frame: &LocalFrame) -> Option<WriteTime> {
    let mutations = frame.mutations().iter();
    let times = mutations.filter_map(|mutation| mutation.update.max_timestamp());
    frame.assigned.or_else(|| times.max())
}

#[test]
fn no_frame_of_a_snapshot_from_a_clock_that_is_ahead_moves_the_local_clock() {
    const SECOND: i64 = 1_000_000;
    let largest_lead = |bugs| {
        let frames = catch_up(600 * SECOND, bugs);
        let leads = frames
            .iter()
            .filter_map(|(frame, clock)| Some(assigned_time(frame)?.0 - clock.0));
        leads.max().unwrap()
    };
    let micros = largest_lead(InjectedBugs::NONE);
    assert!(micros < SECOND, "a frame moves the clock by {micros} µs");
    let bug = InjectedBugs::only(crate::bugs::FollowSnapshotClockLate);
    assert!(largest_lead(bug) > 500 * SECOND);
}
