//! Nodes of different versions in one cluster.

use std::sync::Arc;

use cql_mutation::{ColumnRef, Mutation, RowBuilder};
use cql_schema::{Change, ColumnNumber, SchemaErrorKind};
use cql_types::{TableId, Uuid, WriteTime, timeuuid_from, timeuuid_micros};
use node_cluster::{ClusterFeature, ClusterState, topology_key};
use node_topology::TopologyStep;
use rstest::rstest;
use system_tables::types::NodeState;
use system_tables::{Group0Rows, system};

use super::scripts::{add_field, create_keyspace, create_table, create_type};
use super::world::{Fate, World, host};
use crate::command::{Command, Format};
use crate::error::Group0Error;
use crate::features::require;
use crate::request::ChangeKind;
use crate::rows::history;
use crate::rows::join::step_rows;

const OLD: &[&str] = &["one"];
const NEW: &[&str] = &["added_fields", ClusterFeature::CommandFormat2.name(), "one"];
const MIGRATING: &[&str] = &[ClusterFeature::TabletMigration.name(), "one"];
const FINALIZING: &[&str] = &["one", ClusterFeature::FINALIZED.name(), "later"];

/// Long enough for an election, and for a snapshot.
pub(super) const SETTLE: u64 = 500;

pub(super) fn cluster(features: &[&'static [&'static str]]) -> World {
    let mut world = World::new(1);
    for (id, features) in (1..).zip(features) {
        world.features.insert(id, features);
        world.add(id, 0);
        world.run(SETTLE);
    }
    assert!(world.agree());
    assert_eq!(change(&mut world, 1, create_keyspace("k")), Fate::Done);
    world
}

pub(super) fn change(world: &mut World, id: u64, change: Change) -> Fate {
    let asked = world.change(id, change, 60).unwrap();
    world.run(SETTLE);
    world.fates[asked].clone()
}

pub(super) fn state(world: &World, id: u64) -> &ClusterState {
    world.nodes[&id].state.as_ref().unwrap()
}

pub(super) fn restart(world: &mut World, id: u64, features: &'static [&'static str]) {
    world.features.insert(id, features);
    world.crash(id, 1);
    world.run(SETTLE);
    world.introduce(id);
    world.run(SETTLE);
}

/// Creates a table while a node is down, and truncates the logs of the others.
pub(super) fn leave_behind(world: &mut World, id: u64) {
    world.crash(id, u64::MAX / 2);
    world.run(SETTLE);
    let up = world.up();
    assert_eq!(change(world, up[0], create_table("k.t", "int")), Fate::Done);
    for id in up {
        world.ask(id, ChangeKind::Snapshot, 60).unwrap();
    }
    world.run(SETTLE);
}

#[test]
fn an_upgraded_node_gets_a_snapshot_from_nodes_that_lack_a_table() {
    let mut world = cluster(&[OLD; 3]);
    leave_behind(&mut world, 3);
    restart(&mut world, 3, NEW);
    assert!(world.agree() && world.has(3, "t"));
}

#[test]
fn a_new_version_joins_through_nodes_that_lack_a_table() {
    let world = cluster(&[OLD, NEW, NEW]);
    assert!(state(&world, 3).schema.keyspace("k").is_some());
    assert!(!state(&world, 3).feature_enabled(ClusterFeature::AddedFields));
}

/// Starts a node whose request needs the feature `tablet_migration`.
fn join_with_token(world: &mut World, id: u64) {
    world.features.insert(id, MIGRATING);
    world.join.initial_token = Some("7".to_owned());
    world.add(id, 0);
    world.run(2 * SETTLE);
}

#[test]
fn a_join_that_needs_a_feature_waits_for_the_cluster_to_be_founded() {
    let mut world = World::new(1);
    world.features.insert(1, MIGRATING);
    world.add(1, 0);
    world.postpone(1, SETTLE / 5);
    join_with_token(&mut world, 2);
    assert!(world.ended.is_empty(), "{:?}", world.ended);
    assert!(world.agree());
}

#[test]
fn a_join_that_needs_a_feature_is_rejected_while_a_node_lacks_it() {
    let mut world = cluster(&[OLD, MIGRATING]);
    join_with_token(&mut world, 3);
    assert!(world.ended[&3].contains("upgrade them first"));
}

#[test]
fn a_snapshot_has_the_tables_of_enabled_features() {
    let mut world = cluster(&[NEW; 3]);
    world.crash(3, u64::MAX / 2);
    assert_eq!(change(&mut world, 1, create_type("k.u")), Fate::Done);
    assert_eq!(change(&mut world, 1, add_field("k.u", "b")), Fate::Done);
    leave_behind(&mut world, 3);
    restart(&mut world, 3, NEW);
    let types = system::messina_types::scan(&*state(&world, 3).system_cache).unwrap();
    assert_eq!(types.len(), 1);
}

#[test]
fn a_snapshot_makes_shards_compare_their_tablets() {
    let mut world = cluster(&[OLD; 3]);
    let before = state(&world, 3).tablets.moves();
    world.cut.extend([(1, 3), (2, 3), (3, 1), (3, 2)]);
    assert_eq!(
        change(&mut world, 1, create_table("k.t", "int")),
        Fate::Done
    );
    world.ask(1, ChangeKind::Snapshot, 60).unwrap();
    world.run(SETTLE);
    world.cut.clear();
    world.run(SETTLE);
    assert!(world.has(3, "t"));
    assert!(state(&world, 3).tablets.moves() > before);
}

#[test]
fn features_and_format_2_come_with_the_last_upgrade() {
    let mut world = cluster(&[OLD; 3]);
    for id in 1..=3 {
        let Err(Group0Error::Schema(refused)) =
            require(ClusterFeature::AddedFields, state(&world, 3))
        else {
            panic!("node {id} is old")
        };
        assert_eq!(refused.kind, SchemaErrorKind::Invalid);
        assert!(refused.to_string().contains("127.0.0.3 first"), "{refused}");
        let keyspace = create_keyspace(&format!("k{id}"));
        assert_eq!(change(&mut world, 1, keyspace), Fate::Done);
        assert_eq!(world.commands(1).pop().unwrap().format, Format::One);
        restart(&mut world, id, NEW);
    }
    require(ClusterFeature::AddedFields, state(&world, 1)).unwrap();
    // The command that enables them.
    assert_eq!(world.commands(1).pop().unwrap().format, Format::Two);
}

#[test]
fn a_single_node_enables_its_features_when_it_starts() {
    let mut world = cluster(&[OLD]);
    assert!(!state(&world, 1).feature_enabled(ClusterFeature::AddedFields));
    restart(&mut world, 1, NEW);
    let enabled = &state(&world, 1).topology.features;
    assert!(enabled.iter().eq(NEW), "{enabled:?}");
    world.features.insert(2, OLD);
    world.add(2, 0);
    world.run(SETTLE);
    assert!(world.ended[&2].contains("added_fields"));
}

#[rstest]
fn a_node_that_is_downgraded_before_it_learns_of_a_feature_stops(
    #[values(false, true)] by_snapshot: bool,
) {
    let mut world = cluster(&[OLD, NEW, NEW]);
    world.crash(3, u64::MAX / 2);
    restart(&mut world, 1, NEW);
    assert!(state(&world, 1).feature_enabled(ClusterFeature::AddedFields));
    if by_snapshot {
        leave_behind(&mut world, 3);
    }
    world.features.insert(3, OLD);
    world.start(3);
    world.run(SETTLE);
    assert!(world.ended[&3].contains("does not support"));
    restart(&mut world, 3, NEW);
    assert!(world.agree());
}

#[test]
fn only_a_feature_of_this_release_asks_for_finalization() {
    let world = cluster(&[OLD]);
    let refusal = |feature| require(feature, state(&world, 1)).unwrap_err().to_string();
    let [new, old] = [ClusterFeature::FINALIZED, ClusterFeature::AddedFields].map(refusal);
    assert!(new.contains("`messina nodetool upgrade finalize`"), "{new}");
    assert!(!old.contains("finalize"), "{old}");
}

fn finalization(confirmed: &[u64]) -> TopologyStep {
    TopologyStep::FinalizeUpgrade(confirmed.iter().copied().map(host).collect())
}

#[test]
fn finalization_needs_every_node_and_later_features_wait_for_every_row() {
    let mut world = cluster(&[OLD; 3]);
    // They do not describe themselves anew, so their rows keep the old features, as during a held upgrade.
    for id in 1..=3 {
        world.features.insert(id, FINALIZING);
        world.crash(id, 1);
        world.run(SETTLE);
    }
    let mut enables = |confirmed: &[u64]| {
        let step = ChangeKind::Step(finalization(confirmed));
        let asked = world.ask(1, step, 60).unwrap();
        world.run(SETTLE);
        assert_eq!(world.fates[asked], Fate::Done);
        state(&world, 3).feature_enabled(ClusterFeature::FINALIZED)
    };
    assert!(!enables(&[1, 2]));
    assert!(!enables(&[1, 2, 4]));
    assert!(enables(&[1, 2, 3]));
    assert!(step_rows(state(&world, 1), &finalization(&[1, 2, 3]), WriteTime(1)).is_empty());
    for id in 1..=3 {
        assert!(!state(&world, 1).topology.features.contains("later"));
        world.introduce(id);
        world.run(SETTLE);
    }
    assert!(state(&world, 1).topology.features.contains("later"));
}

#[test]
fn a_node_that_joins_or_leaves_blocks_finalization_although_it_has_confirmed() {
    let world = cluster(&[OLD; 2]);
    let finalizes = |second: NodeState, confirmed: &[u64]| {
        let mut state = state(&world, 1).clone();
        let nodes = &mut Arc::make_mut(&mut state.topology).nodes;
        nodes.get_mut(&host(2)).unwrap().state = second;
        !step_rows(&state, &finalization(confirmed), WriteTime(1)).is_empty()
    };
    assert!(finalizes(NodeState::Normal, &[1, 2]));
    assert!(finalizes(NodeState::Left, &[1]));
    for second in [
        NodeState::None,
        NodeState::Bootstrapping,
        NodeState::Decommissioning,
    ] {
        assert!(!finalizes(second, &[1, 2]), "{second:?}");
    }
}

/// A command of a newer version, with one mutation that this one cannot understand.
fn foreign_command(newest: Uuid, unknown: &str) -> Vec<u8> {
    let at = WriteTime(timeuuid_micros(&newest).unwrap() + 1);
    let place = system::topology::Clustering { host_id: host(1).0 };
    let rows = system::topology::set_rack(&topology_key(), &place, "marker", at);
    let mut mutation: Mutation = rows.into_mutations().unwrap().remove(0);
    let table = system::topology::TABLE.schema();
    let number = match unknown {
        "column" => ColumnNumber(999),
        _ => table.column("node_state").unwrap().number,
    };
    let (_, row) = &mut mutation.update.rows[0];
    let Some((_, ColumnRef::Simple(cell))) = row.as_ref().cells().next() else {
        panic!("a rack is one cell")
    };
    let mut changed = RowBuilder::new();
    changed.cell(number, cell);
    *row = changed.finish();
    let command = Command {
        format: Format::Two,
        prev_state_id: Some(newest),
        new_state_id: timeuuid_from(at.0, [1; 6], 0),
        creator: host(1),
        description: String::new(),
        rows: Group0Rows::decoded(vec![mutation]).unwrap(),
        spaces: Vec::new(),
    };
    let mut bytes = command.encode();
    if unknown == "table" {
        let TableId(id) = table.id;
        let at = bytes.windows(16).position(|part| part == id.as_bytes());
        bytes[at.unwrap()] ^= 1;
    }
    bytes
}

#[rstest]
#[case("table", "unknown table")]
#[case("column", "unknown column 999")]
#[case("value", "marker")]
fn a_command_that_a_node_cannot_read_stops_it(#[case] unknown: &str, #[case] said: &str) {
    let mut world = cluster(&[NEW]);
    let newest = history::newest(&state(&world, 1).system_cache)
        .unwrap()
        .unwrap();
    let group0 = world.nodes.get_mut(&1).unwrap().group0.as_mut().unwrap();
    group0.add_command(foreign_command(newest, unknown).into());
    world.ask(1, ChangeKind::Barrier, 60).unwrap();
    world.run(SETTLE);
    let why = &world.ended[&1];
    assert!(
        why.contains("cannot be applied") && why.contains(said),
        "{why}"
    );
}
