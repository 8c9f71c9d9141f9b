//! Schema batches: one command, with the effect of their statements one after the other.

use std::sync::Arc;

use cql_schema::{
    AlterTable, AlterTableAction, Annotate, AnnotationKind, AnnotationTarget, Change,
    ColumnDefinition, CreateIndex, DropIndex, DropKeyspace, DropType, IndexedColumn, Internals,
    PropertyValue, Schema, SchemaError, describe_keyspace,
};
use cql_types::Uuid;
use node_cluster::{ClusterFeature, ClusterState};
use node_env::{Rng as _, SeededRng};
use rstest::rstest;
use system_tables::system;

use super::scripts::{add_field, check, create_keyspace, create_table, create_type, drop_table};
use super::upgrades::{SETTLE, change, cluster, leave_behind, restart, state};
use super::world::{Fate, World};
use crate::request::{Author, BatchStatement, ChangeKind, SchemaBatch};
use crate::state_machine::apply::spaces_of;

const FEATURES: &[&str] = &[
    "one",
    ClusterFeature::FINALIZED.name(),
    ClusterFeature::AddedFields.name(),
    ClusterFeature::Annotations.name(),
    ClusterFeature::ChangeDataCapture.name(),
    ClusterFeature::IndexesAndViews.name(),
    ClusterFeature::Repair.name(),
    ClusterFeature::SchemaBatches.name(),
];

impl BatchStatement for Change {
    fn compile(&self, _: &Schema) -> Result<Change, SchemaError> {
        Ok(self.clone())
    }
}

fn ask(world: &mut World, id: u64, version: Option<Uuid>, changes: Vec<Change>) -> usize {
    let boxed = |change| -> Box<dyn BatchStatement> { Box::new(change) };
    let batch = SchemaBatch {
        version,
        statements: changes.into_iter().map(boxed).collect(),
    };
    let kind = ChangeKind::SchemaBatch(Arc::new(batch), Author::default());
    world.ask(id, kind, 60).unwrap()
}

fn batch(world: &mut World, id: u64, changes: Vec<Change>) -> Fate {
    let asked = ask(world, id, None, changes);
    world.run(SETTLE);
    world.fates[asked].clone()
}

fn is_refused(fate: &Fate, words: &str) -> bool {
    matches!(fate, Fate::Refused(why) if why.contains(words))
}

fn alter(table: &str, action: AlterTableAction) -> Change {
    Change::AlterTable(AlterTable {
        keyspace: "k".to_owned(),
        name: table.to_owned(),
        if_exists: false,
        action,
    })
}

fn set(table: &str, option: &str, value: &str) -> Change {
    let properties = vec![(option.to_owned(), PropertyValue::Literal(value.to_owned()))];
    alter(table, AlterTableAction::With { properties })
}

fn comment_on_keyspace(text: &str) -> Change {
    Change::Annotate(Annotate {
        keyspace: "k".to_owned(),
        target: AnnotationTarget::Keyspace,
        kind: AnnotationKind::Comment,
        text: Some(text.to_owned()),
        provider: None,
    })
}

/// A statement about few names, so that a sequence often uses one again. It may be invalid.
fn random_change(rng: &mut SeededRng) -> Change {
    let table = if rng.one_in(2) { "a" } else { "b" };
    let (full, index) = (format!("k.{table}"), format!("{table}_index"));
    let keyspace = "k".to_owned();
    match rng.below(32) {
        0 => Change::DropKeyspace(DropKeyspace {
            name: keyspace,
            if_exists: false,
        }),
        1..4 => create_keyspace("k"),
        4..6 => create_type("k.u"),
        6 => add_field("k.u", "g"),
        7 => Change::DropType(DropType {
            keyspace,
            name: "u".to_owned(),
            if_exists: false,
        }),
        8..12 => create_table(&full, if rng.one_in(2) { "int" } else { "frozen<u>" }),
        12..14 => drop_table(&full),
        14..16 => drop_table(&format!("{full}_scylla_cdc_log")),
        16..20 => set(table, "cdc", &rng.one_in(2).to_string()),
        20..22 => {
            let action = AlterTableAction::Drop {
                columns: vec!["v".to_owned()],
                if_exists: false,
                timestamp: None,
            };
            alter(table, action)
        }
        22..25 => {
            let column = ColumnDefinition {
                name: "v".to_owned(),
                ty: "int".to_owned(),
                ..ColumnDefinition::default()
            };
            let action = AlterTableAction::Add {
                columns: vec![column],
                if_not_exists: false,
            };
            alter(table, action)
        }
        25..28 => Change::CreateIndex(CreateIndex {
            keyspace,
            table: table.to_owned(),
            name: Some(index),
            partition_key: rng.one_in(2).then(|| vec!["p".to_owned()]),
            column: IndexedColumn {
                name: "v".to_owned(),
                target: None,
            },
            unique: Vec::new(),
            is_custom: false,
            class: None,
            properties: Vec::new(),
            if_not_exists: false,
        }),
        28..31 => Change::DropIndex(DropIndex {
            keyspace,
            name: index,
            if_exists: false,
            failed_build: None,
        }),
        _ => comment_on_keyspace(&rng.below(3).to_string()),
    }
}

/// All that a history leaves of keyspace `k`, without ids and times. `before` is the schema at its beginning.
fn summary(state: &ClusterState, before: &Schema) -> Vec<String> {
    check(state);
    let tablets = system::tablets::scan(&*state.system_cache).unwrap();
    let mut lines = vec![format!("{} tablet maps", tablets.len())];
    let Some(keyspace) = state.schema.keyspace("k") else {
        return lines;
    };
    lines.push(describe_keyspace(keyspace, Internals::Hide));
    for table in keyspace.tables.values() {
        let old = before.table_by_id(table.id);
        let is_voided = table.column("v").map(|one| one.void_until.is_some());
        let keeps_feed = old.map(|old| old.active_cdc_log() == table.active_cdc_log());
        let indexes = Vec::from_iter(table.indexes().iter().map(|index| index.number));
        let spaces = spaces_of(state, table.id).len();
        lines.push(format!(
            "{} {is_voided:?} {keeps_feed:?} {indexes:?} {spaces}",
            table.name
        ));
    }
    lines
}

#[rstest]
fn a_batch_does_what_its_statements_do_one_by_one(#[values(1, 3)] nodes: usize) {
    for seed in 0..4 {
        let mut rng = SeededRng::new(seed);
        let [mut single, mut batched] = [(); 2].map(|()| cluster(&vec![FEATURES; nodes]));
        for round in 0..5 {
            let before = [&single, &batched].map(|world| state(world, 1).schema.clone());
            let mut valid = Vec::new();
            while valid.len() < 10 {
                let next = random_change(&mut rng);
                let asked = single.change(1, next.clone(), 60).unwrap();
                while single.fates[asked] == Fate::Open {
                    single.step();
                }
                valid.extend((single.fates[asked] == Fate::Done).then_some(next));
            }
            single.run(SETTLE);
            let story = format!("seed {seed}, round {round}: {valid:#?}");
            assert_eq!(batch(&mut batched, 1, valid), Fate::Done, "{story}");
            for id in batched.up() {
                assert_eq!(
                    summary(state(&batched, id), &before[1]),
                    summary(state(&single, id), &before[0]),
                    "{story}"
                );
            }
        }
    }
}

#[test]
fn it_is_one_command_and_survives_a_snapshot() {
    let mut world = cluster(&[FEATURES; 3]);
    assert_eq!(
        change(&mut world, 1, create_table("k.a", "int")),
        Fate::Done
    );
    let old = state(&world, 1).schema.table("k", "a").unwrap().id;
    world.crash(3, u64::MAX / 2);
    world.run(SETTLE);
    let commands = world.commands(1).len();
    let changes = vec![
        drop_table("k.a"),
        create_type("k.u"),
        create_table("k.a", "frozen<u>"),
        create_table("k.gone", "int"),
        drop_table("k.gone"),
    ];
    assert_eq!(batch(&mut world, 2, changes), Fate::Done);
    assert_eq!(world.commands(1).len(), commands + 1);
    leave_behind(&mut world, 3);
    restart(&mut world, 3, FEATURES);
    assert!(world.agree());
    for id in world.up() {
        let state = state(&world, id);
        assert_ne!(state.schema.table("k", "a").unwrap().id, old);
        assert!(spaces_of(state, old).is_empty() && !world.has(id, "gone"));
    }
}

#[test]
fn drivers_hear_twice_of_a_new_keyspace_before_its_objects() {
    let mut world = cluster(&[FEATURES]);
    world.told.clear();
    let changes = vec![create_keyspace("n"), create_type("n.u")];
    assert_eq!(batch(&mut world, 1, changes), Fate::Done);
    let events = world
        .told
        .iter()
        .filter_map(|line| line.strip_prefix("1 tells "));
    assert_eq!(
        Vec::from_iter(events),
        [
            "CREATED KEYSPACE n",
            "UPDATED KEYSPACE n",
            "CREATED TYPE n u"
        ]
    );
}

#[test]
fn a_failing_statement_is_named_and_nothing_changes() {
    let mut world = cluster(&[FEATURES; 2]);
    assert_eq!(
        change(&mut world, 1, create_table("k.a", "int")),
        Fate::Done
    );
    let newest = state(&world, 1).newest_change();
    let unsaved = set("a", "allow_auto_snapshot", "false");
    for (changes, words) in [
        (vec![drop_table("k.a"), drop_table("k.a")], "statement 2 "),
        (vec![unsaved, drop_table("k.a")], "allow_auto_snapshot"),
    ] {
        let fate = batch(&mut world, 2, changes);
        assert!(is_refused(&fate, words), "{fate:?}");
        assert_eq!(state(&world, 1).newest_change(), newest);
    }
}

#[test]
fn rows_that_are_written_again_count_towards_the_limit() {
    let mut world = cluster(&[FEATURES]);
    let comments = (0..200).map(|number| set("a", "comment", &format!("{number:50000}")));
    let changes = [create_table("k.a", "int")].into_iter().chain(comments);
    let fate = batch(&mut world, 1, changes.collect());
    assert!(is_refused(&fate, "split the batch"), "{fate:?}");
}

#[test]
fn of_batches_for_one_version_exactly_one_commits() {
    let mut world = cluster(&[FEATURES; 3]);
    (world.loss, world.delay) = (10, 5);
    for round in 0..8 {
        let version = Some(state(&world, 1).schema.version());
        let names = |id| ["a", "b"].map(|letter| format!("{letter}{round}_{id}"));
        let asked = [1, 2, 3].map(|id| {
            let changes = names(id).map(|name| create_table(&format!("k.{name}"), "int"));
            (id, ask(&mut world, id, version, changes.into()))
        });
        world.run(4 * SETTLE);
        let mut done = 0;
        for (id, asked) in asked {
            let (fate, exist) = (
                &world.fates[asked],
                names(id).map(|name| world.has(1, &name)),
            );
            assert!(
                *fate == Fate::Done || is_refused(fate, "has changed"),
                "{fate:?}"
            );
            assert_eq!(exist, [*fate == Fate::Done; 2]);
            done += usize::from(*fate == Fate::Done);
        }
        assert_eq!(done, 1, "round {round}");
    }
}

#[test]
fn a_comment_on_a_keyspace_changes_the_version() {
    let mut world = cluster(&[FEATURES; 2]);
    let version = Some(state(&world, 2).schema.version());
    assert_eq!(
        change(&mut world, 1, comment_on_keyspace("new")),
        Fate::Done
    );
    let asked = ask(&mut world, 2, version, vec![comment_on_keyspace("old")]);
    world.run(SETTLE);
    assert!(is_refused(&world.fates[asked], "has changed"));
}

#[test]
fn tables_that_begin_to_capture_share_one_fence() {
    let mut world = cluster(&[FEATURES; 3]);
    let tables = vec![create_table("k.a", "int"), create_table("k.b", "int")];
    assert_eq!(batch(&mut world, 1, tables), Fate::Done);
    let version = state(&world, 1).topology.version;
    let enable = || vec![set("a", "cdc", "true"), set("b", "cdc", "true")];
    assert_eq!(batch(&mut world, 1, enable()), Fate::Done);
    assert_eq!(state(&world, 3).topology.fence_version, version + 1);
    world.crash(3, u64::MAX / 2);
    world.run(SETTLE);
    assert!(is_refused(&batch(&mut world, 1, enable()), "without CDC"));
}

#[test]
fn an_old_node_holds_batches_back() {
    let mut world = cluster(&[&["one"], FEATURES]);
    let fate = batch(&mut world, 2, vec![create_table("k.a", "int")]);
    assert!(is_refused(&fate, "schema_batches"), "{fate:?}");
}
