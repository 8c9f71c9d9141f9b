//! The barrier with which change data capture begins.

use cql_schema::{AlterTable, AlterTableAction, Change, CreateKeyspace, PropertyValue};
use node_cluster::ClusterFeature;

use super::scripts::create_table;
use super::upgrades::{SETTLE, change, cluster, leave_behind, restart, state};
use super::world::{Fate, World};

/// These nodes have no shards that could drain, so they lack the feature for that.
const FEATURES: &[&str] = &[
    ClusterFeature::ChangeDataCapture.name(),
    ClusterFeature::Repair.name(),
];

fn with_table(nodes: usize, factor: &str) -> World {
    let mut world = cluster(&vec![FEATURES; nodes]);
    let replication = [("class", "SimpleStrategy"), ("replication_factor", factor)];
    let replication = replication.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let keyspace = Change::CreateKeyspace(CreateKeyspace {
        name: "c".to_owned(),
        properties: vec![(
            "replication".to_owned(),
            PropertyValue::Map(replication.into()),
        )],
        if_not_exists: false,
    });
    assert_eq!(change(&mut world, 1, keyspace), Fate::Done);
    assert_eq!(
        change(&mut world, 1, create_table("c.t", "int")),
        Fate::Done
    );
    world
}

fn enable() -> Change {
    let properties = vec![("cdc".to_owned(), PropertyValue::Literal("true".to_owned()))];
    Change::AlterTable(AlterTable {
        keyspace: "c".to_owned(),
        name: "t".to_owned(),
        if_exists: false,
        action: AlterTableAction::With { properties },
    })
}

fn has_log(world: &World, id: u64) -> bool {
    state(world, id)
        .schema
        .table("c", "t_scylla_cdc_log")
        .is_some()
}

#[rstest::rstest]
fn every_node_has_the_fence_before_the_response(#[values(1, 2, 3)] nodes: usize) {
    let mut world = with_table(nodes, "1");
    for _also_when_repeated in 0..2 {
        let version = state(&world, 1).topology.version;
        let asked = world.change(1, enable(), 60).unwrap();
        for _ in 0..SETTLE {
            if world.fates[asked] == Fate::Open {
                world.step();
            }
        }
        assert_eq!(world.fates[asked], Fate::Done);
        for id in world.up() {
            assert!(has_log(&world, id));
            assert_eq!(state(&world, id).topology.fence_version, version + 1);
        }
    }
}

#[test]
fn a_minority_may_be_down_and_gets_the_log_from_a_snapshot() {
    let mut world = with_table(3, "3");
    world.crash(3, u64::MAX / 2);
    world.run(SETTLE);
    assert_eq!(change(&mut world, 1, enable()), Fate::Done);
    leave_behind(&mut world, 3);
    restart(&mut world, 3, FEATURES);
    assert!(world.agree() && has_log(&world, 3));
}

#[test]
fn it_never_succeeds_while_a_quorum_of_a_tablet_is_cut_off() {
    let mut world = with_table(3, "1");
    world.cut.extend([(1, 3), (2, 3), (3, 1), (3, 2)]);
    // The node is not known to be down yet, so the change is committed.
    assert_eq!(change(&mut world, 1, enable()), Fate::Open);
    assert!(has_log(&world, 1) && !has_log(&world, 3));
    let repeated = change(&mut world, 1, enable());
    assert!(
        matches!(&repeated, Fate::Refused(why) if why.contains("without CDC")),
        "{repeated:?}"
    );
    world.cut.clear();
    world.run(SETTLE);
    assert_eq!(change(&mut world, 1, enable()), Fate::Done);
    assert!(has_log(&world, 3));
}
