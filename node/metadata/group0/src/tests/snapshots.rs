//! A node that was down catches up, by a snapshot or by the log.

use cql_schema::{Change, DropKeyspace, PropertyValue};
use cql_types::WriteTime;
use node_env::InjectedBugs;
use node_local::LocalFrame;

use super::scripts::{create_keyspace, create_table};
use super::world::{Fate, TICK, World};
use crate::request::ChangeKind;
use crate::rows::markers::required_snapshot_index;
use crate::state_id::write_time;
use crate::state_machine::apply::spaces_of;
use crate::state_machine::spaces::tables_with_spaces;

const FRAME_MAX: usize = 128 << 10;

/// The comments of the tables share one partition, which is larger than a frame.
const TABLES: usize = 24;
const COMMENT_BYTES: usize = 8 << 10;

const LEADER: u64 = 1;
const LAGGARD: u64 = 3;

const SECOND: i64 = 1_000_000;

fn commented_table(number: usize) -> Change {
    let Change::CreateTable(mut table) = create_table(&format!("k.t{number}"), "int") else {
        unreachable!("the change creates a table")
    };
    let comment = PropertyValue::Literal("x".repeat(COMMENT_BYTES));
    table.properties.push(("comment".to_owned(), comment));
    Change::CreateTable(table)
}

fn keyspace_on_all_nodes() -> Change {
    let Change::CreateKeyspace(mut keyspace) = create_keyspace("k") else {
        unreachable!("the change creates a keyspace")
    };
    let replication = [("class", "SimpleStrategy"), ("replication_factor", "3")];
    let replication = replication.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let replication = PropertyValue::Map(replication.into());
    keyspace.properties = vec![("replication".to_owned(), replication)];
    Change::CreateKeyspace(keyspace)
}

fn commit(world: &mut World, change: Change) {
    let asked = world.change(LEADER, change, 60).unwrap();
    world.run(10 * TICK);
    assert_eq!(world.fates[asked], Fate::Done);
}

fn cluster(keyspace: Change, bugs: InjectedBugs) -> World {
    let mut world = World::new(1);
    (world.frame_max, world.bugs) = (FRAME_MAX, bugs);
    for id in 1..=3 {
        world.add(id, 0);
        world.run(50 * TICK);
    }
    commit(&mut world, keyspace);
    assert!(world.agree());
    world
}

/// A node is down while a leader whose clock is `skew` µs ahead creates the tables.
fn miss_tables(skew: i64, bugs: InjectedBugs) -> World {
    let mut world = cluster(create_keyspace("k"), bugs);
    world.crash(LAGGARD, u64::MAX / 2);
    world.nodes.get_mut(&LEADER).unwrap().skew = skew;
    for number in 0..TABLES {
        commit(&mut world, commented_table(number));
    }
    world
}

fn compact_logs(world: &mut World) {
    for id in world.up() {
        world.ask(id, ChangeKind::Snapshot, 60).unwrap();
    }
    world.run(50 * TICK);
}

/// Starts the node that is down. Returns the frames by which it catches up, each with its clock at that moment.
fn restart(world: &mut World) -> Vec<(LocalFrame, WriteTime)> {
    world.start(LAGGARD);
    let mut frames = Vec::new();
    let has_caught_up = (0..300 * TICK).any(|_| {
        world.step();
        if let Some((_, frame)) = &world.nodes[&LAGGARD].keeping {
            frames.push((frame.clone(), world.clock(LAGGARD)));
        }
        world.agree()
    });
    assert!(has_caught_up, "{:?}", world.ended);
    frames
}

/// As [`restart`], for a node that gets the tables in a snapshot.
fn catch_up(skew: i64, bugs: InjectedBugs) -> Vec<(LocalFrame, WriteTime)> {
    let mut world = miss_tables(skew, bugs);
    compact_logs(&mut world);
    let frames = restart(&mut world);
    let was_partial = frames.iter().any(|(frame, _)| {
        let required = required_snapshot_index(frame.system_cache()).unwrap();
        required.is_some()
    });
    assert!(was_partial, "no snapshot was installed in several frames");
    frames
}

#[test]
fn entries_that_arrive_at_once_are_persisted_in_frames_that_fit() {
    let mut world = miss_tables(0, InjectedBugs::NONE);
    for (frame, _) in restart(&mut world) {
        let bytes = frame.bytes();
        assert!(bytes <= FRAME_MAX, "a frame has {bytes} bytes");
    }
    let bytes = world.nodes[&LAGGARD].received_max;
    assert!(bytes > FRAME_MAX, "only {bytes} bytes arrived at once");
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

#[test]
fn the_spaces_of_very_many_dropped_tables_are_given_up_in_frames_that_fit() {
    const SMALL_FRAME_MAX: usize = 16 << 10;
    const DROPPED: usize = 256;
    let mut world = World::new(1);
    for id in 1..=3 {
        world.add(id, 0);
        world.run(50 * TICK);
    }
    commit(&mut world, keyspace_on_all_nodes());
    for number in 0..DROPPED {
        commit(&mut world, create_table(&format!("k.t{number}"), "int"));
    }
    let stored_tables = |world: &World| {
        let state = world.nodes[&LAGGARD].state.clone().unwrap();
        tables_with_spaces(&state.system_cache).unwrap().len()
    };
    let before = stored_tables(&world);
    world.crash(LAGGARD, u64::MAX / 2);
    let keyspace = DropKeyspace {
        name: "k".into(),
        if_exists: false,
    };
    commit(&mut world, Change::DropKeyspace(keyspace));
    compact_logs(&mut world);

    world.frame_max = SMALL_FRAME_MAX;
    let mut sizes = Vec::from_iter(restart(&mut world).iter().map(|(frame, _)| frame.bytes()));
    assert_eq!(stored_tables(&world), before - DROPPED);
    // Each discard leaves a tombstone too, which the frame of the next change would have to take.
    for tick in 0..100 * TICK {
        if tick == 50 * TICK {
            world.change(LEADER, create_keyspace("next"), 60).unwrap();
        }
        world.step();
        let keeping = world.nodes[&LAGGARD].keeping.iter();
        sizes.extend(keeping.map(|(_, frame)| frame.bytes()));
    }
    let bytes = sizes.into_iter().max().unwrap();
    assert!(bytes <= SMALL_FRAME_MAX, "a frame has {bytes} bytes");
}

/// The time that the local store records for a frame. The node's next start continues after it.
fn assigned_time(frame: &LocalFrame) -> Option<WriteTime> {
    let mutations = frame.mutations().iter();
    let times = mutations.filter_map(|mutation| mutation.update.max_timestamp());
    frame.assigned.or_else(|| times.max())
}

#[test]
fn no_frame_of_a_snapshot_from_a_clock_that_is_ahead_moves_the_local_clock() {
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

/// The node's clock is ahead, so by that clock each truncation is older than the snapshot before it.
#[test]
fn a_truncation_that_is_older_than_the_installation_of_a_snapshot_empties_the_table() {
    let mut world = cluster(keyspace_on_all_nodes(), InjectedBugs::NONE);
    commit(&mut world, create_table("k.t", "int"));
    world.nodes.get_mut(&LAGGARD).unwrap().skew = 600 * SECOND;
    let state = |world: &World| world.nodes[&LAGGARD].state.clone().unwrap();
    let table = state(&world).schema.table("k", "t").unwrap().id;

    for (round, is_in_snapshot) in [true, true, false].into_iter().enumerate() {
        let before = state(&world);
        // The leader takes the node for up a little longer, and so commits the truncation.
        world.crash(LAGGARD, u64::MAX / 2);
        world
            .ask(LEADER, ChangeKind::Truncate(table, None), 60)
            .unwrap();
        world.run(50 * TICK);
        if is_in_snapshot {
            compact_logs(&mut world);
        }
        restart(&mut world);
        world.run(50 * TICK);

        let after = state(&world);
        let truncation = after.truncation(table);
        assert!(truncation > before.truncation(table), "round {round}");
        let mut commands = world.commands(LAGGARD).into_iter();
        let is_in_log = commands.any(|command| write_time(command.new_state_id) == truncation);
        assert_eq!(is_in_log, !is_in_snapshot, "round {round}");
        let (old, new) = (spaces_of(&before, table), spaces_of(&after, table));
        assert_eq!(new.len(), 1, "round {round}: {new:?}");
        assert_ne!(old, new, "round {round}: the table has kept its rows");
    }
}
