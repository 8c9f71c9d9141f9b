//! Renames in upgrades, in snapshots, and against statements that were planned before them.

use std::collections::BTreeSet;

use cql_mutation::{Filter, RowSelection, Slices};
use cql_schema::{AlterTable, AlterTableAction, Change, CreateView, Schema};
use node_cluster::{ClusterFeature, schema_events};

use super::scripts::create_table;
use super::upgrades::{SETTLE, change, cluster, leave_behind, restart, state};
use super::world::{Fate, World};
use crate::request::ChangeKind;

const OLD: &[&str] = &["one"];
const NEW: &[&str] = &[
    "one",
    ClusterFeature::FINALIZED.name(),
    ClusterFeature::IndexesAndViews.name(),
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

/// The events for the tables of `k`.
fn events(before: &Schema, after: &Schema) -> Vec<String> {
    let tables = after.keyspace("k").unwrap().tables.values();
    let events = schema_events(
        before,
        after,
        &BTreeSet::from_iter(tables.map(|table| table.id)),
    );
    let events = events.iter();
    Vec::from_iter(events.map(|one| format!("{:?} {}", one.change, one.name.as_ref().unwrap())))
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
    // `leave_behind` has created `t`.
    assert_eq!(
        events(&before, after),
        [
            "Dropped a",
            "Dropped b",
            "Created a",
            "Created b",
            "Created t"
        ]
    );
}

#[test]
fn a_view_is_reported_after_its_renamed_table_with_an_event_that_is_not_pending() {
    let mut world = with_tables(&[NEW]);
    let base = state(&world, 1).schema.table("k", "a").unwrap();
    let restricted = ["v", "p"].map(|name| (name.into(), base.column(name).unwrap().id()));
    let selection = RowSelection {
        slices: Slices::all(),
        filter: Filter::default(),
    };
    let create = Change::CreateView(CreateView {
        keyspace: "k".into(),
        name: "by_v".into(),
        base: base.id,
        base_name: "a".into(),
        columns: None,
        partition_key: vec!["v".into()],
        clustering: vec!["p".into()],
        clustering_order: Vec::new(),
        restricted: restricted.into(),
        where_clause: "v IS NOT NULL AND p IS NOT NULL".into(),
        selection: selection.encode(),
        properties: Vec::new(),
        if_not_exists: false,
    });
    for (statement, expected) in [
        (create, "Updated a, Created by_v"),
        (rename_column("a", "v", "w"), "Updated a, Updated by_v"),
        (
            rename_table("a", "c"),
            "Dropped a, Created c, Updated c, Dropped by_v, Created by_v, Updated by_v",
        ),
    ] {
        let before = state(&world, 1).schema.clone();
        assert_eq!(change(&mut world, 1, statement), Fate::Done);
        let after = &state(&world, 1).schema;
        assert_eq!(events(&before, after).join(", "), expected);
    }
}

#[test]
fn a_truncation_that_was_planned_before_a_rename_is_refused() {
    let mut world = with_tables(&[NEW]);
    let id = state(&world, 1).schema.table("k", "a").unwrap().id;
    assert_eq!(change(&mut world, 1, rename_table("a", "c")), Fate::Done);
    for (name, is_done) in [("a", false), ("c", true)] {
        let statement = crate::TruncateStatement {
            name: name.into(),
            follower: None,
        };
        let truncate = ChangeKind::Truncate(id, Some(statement));
        let asked = world.ask(1, truncate, 60).unwrap();
        world.run(SETTLE);
        assert_eq!(world.fates[asked] == Fate::Done, is_done, "{name}");
        assert_eq!(state(&world, 1).truncation(id).0 > 0, is_done, "{name}");
    }
}
