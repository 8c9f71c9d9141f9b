//! Functions, constraints, TTL columns and annotations in upgrades and snapshots.

use std::collections::BTreeSet;

use cql_schema::{
    AlterTable, AlterTableAction, Annotate, AnnotationKind, AnnotationTarget, Change, Constraint,
    CreateAggregate, CreateFunction, DropKeyspace,
};
use node_cluster::{ClusterFeature, schema_events};

use super::scripts::{create_table, create_type};
use super::upgrades::{change, cluster, leave_behind, restart, state};
use super::world::{Fate, World};

const OLD: &[&str] = &["one"];
const NEW: &[&str] = &[
    ClusterFeature::Annotations.name(),
    ClusterFeature::Constraints.name(),
    "one",
    ClusterFeature::RowExpiry.name(),
    ClusterFeature::UserFunctions.name(),
];

fn with_objects(features: &[&'static [&'static str]]) -> World {
    let mut world = cluster(features);
    for create in [create_type("k.u"), create_table("k.a", "int")] {
        assert_eq!(change(&mut world, 1, create), Fate::Done);
    }
    world
}

fn additions() -> [Change; 7] {
    let keyspace = || "k".to_owned();
    let alter = |action| {
        Change::AlterTable(AlterTable {
            keyspace: keyspace(),
            name: "a".into(),
            if_exists: false,
            action,
        })
    };
    let label = |target| {
        Change::Annotate(Annotate {
            keyspace: keyspace(),
            target,
            kind: AnnotationKind::SecurityLabel,
            text: Some("secret".into()),
            provider: None,
        })
    };
    [
        Change::CreateFunction(CreateFunction {
            keyspace: keyspace(),
            name: "f".into(),
            arguments: vec![("s".into(), "text".into())],
            return_type: "text".into(),
            body: "a body that this version cannot compile".into(),
            ..CreateFunction::default()
        }),
        Change::CreateAggregate(CreateAggregate {
            keyspace: keyspace(),
            name: "g".into(),
            state_function: "f".into(),
            state_type: "text".into(),
            initial_state: Some(Vec::new()),
            ..CreateAggregate::default()
        }),
        alter(AlterTableAction::Check {
            column: "v".into(),
            if_exists: false,
            constraints: Some(vec![Constraint::NotNull]),
        }),
        alter(AlterTableAction::Ttl {
            column: Some("v".into()),
        }),
        label(AnnotationTarget::Keyspace),
        label(AnnotationTarget::Table("a".into())),
        label(AnnotationTarget::Field("u".into(), "f".into())),
    ]
}

#[test]
fn an_old_node_holds_back_the_additions_but_no_drop() {
    let mut world = with_objects(&[OLD, NEW]);
    let version = state(&world, 2).schema.version();
    for addition in additions() {
        assert_ne!(change(&mut world, 2, addition), Fate::Done);
    }
    assert_eq!(state(&world, 2).schema.version(), version);
    let drop = Change::DropKeyspace(DropKeyspace {
        name: "k".into(),
        if_exists: false,
    });
    assert_eq!(change(&mut world, 2, drop), Fate::Done);
}

#[test]
fn a_snapshot_and_a_restart_bring_the_additions_and_their_events() {
    let mut world = with_objects(&[NEW; 3]);
    let before = state(&world, 3).schema.clone();
    world.crash(3, u64::MAX / 2);
    for addition in additions() {
        assert_eq!(change(&mut world, 1, addition), Fate::Done);
    }
    leave_behind(&mut world, 3);
    // The first start installs a snapshot, and the second one loads its rows.
    for _ in 0..2 {
        restart(&mut world, 3, NEW);
        let [leader, late] = [1, 3].map(|id| &state(&world, id).schema);
        assert_eq!(
            (late.version(), late.keyspace("k")),
            (leader.version(), leader.keyspace("k"))
        );
    }
    let events = schema_events(&before, &state(&world, 3).schema, &BTreeSet::new());
    let events = events
        .iter()
        .map(|one| format!("{:?} {:?} {:?}", one.change, one.target, one.argument_types));
    assert_eq!(
        Vec::from_iter(events),
        [
            "Updated Keyspace []",
            "Updated Type []",
            "Created Function [\"text\"]",
            "Created Aggregate []"
        ]
    );
}
