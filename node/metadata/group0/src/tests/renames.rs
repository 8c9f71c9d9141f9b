//! Renames in upgrades, in snapshots, and against statements that were planned before them.

use std::collections::BTreeSet;

use cql_schema::{AlterTable, AlterTableAction, Change};
use node_cluster::{ClusterFeature, schema_events};

use super::scripts::create_table;
use super::upgrades::{SETTLE, change, cluster, leave_behind, restart, state};
use super::world::{Fate, World};
use crate::request::ChangeKind;

const OLD: &[&str] = &["one"];
const NEW: &[&str] = &[
    "one",
    ClusterFeature::FINALIZED.name(),
    ClusterFeature::Renames.name(),
];

fn with_tables(features: &[&'static [&'static str]]) -> World {
    let mut world = cluster(features);
    for create in [create_table("k.a", "int"), create_table("k.b", "text")] {
        assert_eq!(change(&mut world, 1, create), Fate::Done);
    }
    world
}

fn alter(table: &str, action: AlterTableAction) -> Change {
    Change::AlterTable(AlterTable {
        keyspace: "k".into(),
        name: table.into(),
        if_exists: false,
        action,
    })
}

fn rename_table(from: &str, to: &str) -> Change {
    alter(from, AlterTableAction::RenameTo { name: to.into() })
}

fn rename_column(table: &str, from: &str, to: &str) -> Change {
    let (columns, if_exists) = (vec![(from.into(), to.into())], false);
    alter(table, AlterTableAction::Rename { columns, if_exists })
}

#[test]
fn an_old_node_holds_back_all_renames_but_that_of_a_key() {
    let mut world = with_tables(&[OLD, NEW]);
    for rename in [rename_table("a", "c"), rename_column("a", "v", "w")] {
        let fate = change(&mut world, 2, rename);
        assert!(
            matches!(&fate, Fate::Refused(why) if why.contains("feature renames")),
            "{fate:?}"
        );
    }
    let of_key = rename_column("a", "p", "q");
    assert_eq!(change(&mut world, 2, of_key), Fate::Done);
}

#[test]
fn a_snapshot_and_a_restart_bring_swapped_tables_and_their_events() {
    let mut world = with_tables(&[NEW; 3]);
    let before = state(&world, 3).schema.clone();
    world.crash(3, u64::MAX / 2);
    for rename in [
        rename_table("a", "swap"),
        rename_table("b", "a"),
        rename_table("swap", "b"),
        rename_column("b", "v", "w"),
    ] {
        assert_eq!(change(&mut world, 1, rename), Fate::Done);
    }
    leave_behind(&mut world, 3);
    // The first start installs a snapshot, and the second one loads its rows.
    for _ in 0..2 {
        restart(&mut world, 3, NEW);
        let [leader, late] = [1, 3].map(|id| state(&world, id).schema.keyspace("k"));
        assert_eq!(late, leader);
    }
    let after = &state(&world, 3).schema;
    let ids = ["a", "b"].map(|name| before.table("k", name).unwrap().id);
    assert_eq!(
        ["b", "a"].map(|name| after.table("k", name).unwrap().id),
        ids
    );
    let events = schema_events(&before, after, &BTreeSet::from(ids));
    let events = events
        .iter()
        .map(|one| format!("{:?} {}", one.change, one.name.as_ref().unwrap()));
    assert_eq!(
        Vec::from_iter(events),
        ["Dropped a", "Dropped b", "Created a", "Created b"]
    );
}

#[test]
fn a_truncation_that_was_planned_before_a_rename_is_refused() {
    let mut world = with_tables(&[NEW]);
    let id = state(&world, 1).schema.table("k", "a").unwrap().id;
    assert_eq!(change(&mut world, 1, rename_table("a", "c")), Fate::Done);
    for (name, is_done) in [("a", false), ("c", true)] {
        let truncate = ChangeKind::Truncate(id, Some(name.into()));
        let asked = world.ask(1, truncate, 60).unwrap();
        world.run(SETTLE);
        assert_eq!(world.fates[asked] == Fate::Done, is_done, "{name}");
        assert_eq!(state(&world, 1).truncation(id).0 > 0, is_done, "{name}");
    }
}
