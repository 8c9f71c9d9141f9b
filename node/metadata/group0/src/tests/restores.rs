//! The records of restores: who begins and ends one, and what they outlast.

use cql_schema::{AlterTable, AlterTableAction, Change, PropertyValue};
use node_cluster::{ClusterFeature, HexId, RestoreMarker};
use system_tables::system::messina_restores;

use super::scripts::{create_table, drop_table};
use super::upgrades::{SETTLE, change, cluster, leave_behind, restart, state};
use super::world::{Fate, World};
use crate::request::{Author, ChangeKind};

const OLD: &[&str] = &["one"];
const NEW: &[&str] = &["one", ClusterFeature::RestoreRecords.name()];

const fn marker(id: u128, done: usize) -> RestoreMarker {
    let id = HexId(id);
    RestoreMarker { id, done }
}

/// Three nodes with the table `k.r`.
fn with_table(features: &'static [&'static str]) -> World {
    let mut world = cluster(&[OLD; 3]);
    for id in 1..=3 {
        restart(&mut world, id, features);
    }
    let created = change(&mut world, 1, create_table("k.r", "int"));
    assert_eq!(created, Fate::Done);
    world
}

fn alter(world: &mut World, option: &str, value: String, is_restore: bool) {
    let properties = vec![(option.to_owned(), PropertyValue::Literal(value))];
    let alter = Change::AlterTable(AlterTable {
        keyspace: "k".to_owned(),
        name: "r".to_owned(),
        if_exists: false,
        action: AlterTableAction::With { properties },
    });
    let author = Author {
        is_restore,
        ..Author::default()
    };
    let kind = ChangeKind::Schema(Box::new(alter), author);
    let asked = world.ask(1, kind, 60).unwrap();
    world.run(SETTLE);
    assert_eq!(world.fates[asked], Fate::Done);
}

fn by_restore(world: &mut World, comment: String) {
    alter(world, "comment", comment, true);
}

fn by_user(world: &mut World, comment: String) {
    alter(world, "comment", comment, false);
}

/// The whole comment of `k.r`, and its marker, on the last node.
fn seen(world: &World) -> (String, Option<RestoreMarker>) {
    let state = state(world, 3);
    let table = state.schema.table("k", "r").unwrap();
    (table.options.comment.clone(), state.restore_of(table))
}

fn shown(own: &str) -> String {
    format!("{own}{}", RestoreMarker::SUFFIX)
}

fn records(world: &World) -> usize {
    let tables = &*state(world, 3).system_cache;
    messina_restores::scan(tables).unwrap().len()
}

#[test]
fn progress_is_no_schema_change_and_a_snapshot_has_it() {
    let mut world = with_table(NEW);
    by_restore(&mut world, format!("own{}", marker(1, 0)));
    assert_eq!(seen(&world), (shown("own"), Some(marker(1, 0))));
    let version = state(&world, 1).schema.version();
    world.crash(3, u64::MAX / 2);
    world.run(SETTLE);
    by_restore(&mut world, format!("own{}", marker(2, 0)));
    by_restore(&mut world, format!("own{}", marker(2, 5)));
    assert_eq!(state(&world, 1).schema.version(), version);
    leave_behind(&mut world, 3);
    restart(&mut world, 3, NEW);
    assert_eq!(seen(&world), (shown("own"), Some(marker(2, 5))));
    assert_eq!(change(&mut world, 1, drop_table("k.r")), Fate::Done);
    assert_eq!(records(&world), 0);
}

#[test]
fn only_a_new_comment_abandons_a_restore() {
    let mut world = with_table(NEW);
    by_restore(&mut world, marker(1, 0).to_string());
    alter(&mut world, "gc_grace_seconds", "7".to_owned(), false);
    assert_eq!(seen(&world).1, Some(marker(1, 0)));
    by_user(&mut world, String::new());
    assert_eq!((seen(&world), records(&world)), ((String::new(), None), 0));
    by_user(&mut world, shown(""));
    assert_eq!(seen(&world).1, None);
}

#[test]
fn a_comment_that_looks_like_a_marker_is_text_before_and_after_a_restore() {
    let (mut world, own) = (with_table(NEW), marker(9, 9).to_string());
    by_user(&mut world, own.clone());
    assert_eq!(seen(&world), (own.clone(), None));
    by_restore(&mut world, format!("{own}{}", marker(1, 0)));
    assert_eq!(seen(&world), (shown(&own), Some(marker(1, 0))));
    for _also_when_repeated in 0..2 {
        by_restore(&mut world, own.clone());
        assert_eq!(seen(&world), (own.clone(), None));
    }
    by_user(&mut world, String::new());
    assert_eq!(records(&world), 0);
}

#[test]
fn a_restore_that_began_before_the_feature_stays_and_resumes() {
    let (mut world, comment) = (with_table(OLD), format!("own{}", marker(1, 3)));
    by_restore(&mut world, comment.clone());
    assert_eq!(records(&world), 0);
    for id in 1..=3 {
        restart(&mut world, id, NEW);
    }
    assert!(state(&world, 1).feature_enabled(ClusterFeature::RestoreRecords));
    alter(&mut world, "gc_grace_seconds", "7".to_owned(), false);
    assert_eq!(seen(&world), (comment, Some(marker(1, 3))));
    by_restore(&mut world, format!("own{}", marker(1, 4)));
    assert_eq!(seen(&world), (shown("own"), Some(marker(1, 4))));
    by_restore(&mut world, "own".to_owned());
    assert_eq!(seen(&world), ("own".to_owned(), None));
    assert_eq!(records(&world), 0);
}
