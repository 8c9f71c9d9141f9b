//! The backup schedule in a cluster.

use cql_types::WriteTime;
use node_cluster::backups::{
    BackupChange, BackupState, Location, Schedule, recovery_rows, restored_table_rows,
};
use node_cluster::{ClusterFeature, ClusterState};
use system_tables::{Change, Group0};

use super::scripts::{create_keyspace, create_table};
use super::world::{Fate, World};
use crate::request::ChangeKind;
use crate::state_id::{state_id, write_time};

const OLD: &[&str] = &["one"];
const NEW: &[&str] = &[ClusterFeature::BackupSchedule.name(), "one"];

/// Long enough for an election, and for a snapshot.
const SETTLE: u64 = 500;

fn add(world: &mut World, id: u64, features: &'static [&'static str]) {
    world.features.insert(id, features);
    world.add(id, 0);
    world.run(SETTLE);
}

fn ask(world: &mut World, id: u64, change: BackupChange) -> Fate {
    let kind = ChangeKind::Backups(Box::new(change), world.clock(id));
    let asked = world.ask(id, kind, 60).unwrap();
    world.run(SETTLE);
    world.fates[asked].clone()
}

fn set() -> BackupChange {
    BackupChange::Set(Schedule {
        location: Location {
            url: "/backups".to_owned(),
            ..Location::default()
        },
        interval_seconds: 3_600,
        keep_count: None,
        keep_seconds: None,
        verify_seconds: None,
        archives_writes: true,
    })
}

fn state(world: &World, id: u64) -> &ClusterState {
    world.nodes[&id].state.as_ref().unwrap()
}

fn backups(world: &World, id: u64) -> Option<BackupState> {
    BackupState::from_tables(&state(world, id).system_cache).unwrap()
}

#[test]
fn a_schedule_needs_the_feature() {
    let mut world = World::new(1);
    add(&mut world, 1, OLD);
    let fate = ask(&mut world, 1, set());
    assert!(
        matches!(&fate, Fate::Refused(why) if why.contains("backup_schedule")),
        "{fate:?}"
    );
}

#[test]
fn a_snapshot_has_the_schedule_and_only_the_leader_claims_it() {
    let mut world = World::new(1);
    add(&mut world, 1, NEW);
    assert_eq!(ask(&mut world, 1, set()), Fate::Done);
    world.ask(1, ChangeKind::Snapshot, 60).unwrap();
    world.run(SETTLE);
    add(&mut world, 2, NEW);
    assert!(backups(&world, 2).is_some());
    let fates = [1, 2].map(|id| ask(&mut world, id, BackupChange::Claim));
    assert_eq!(fates.iter().filter(|fate| **fate == Fate::Done).count(), 1);
    assert_eq!(ask(&mut world, 2, BackupChange::Clear), Fate::Done);
    assert_eq!(backups(&world, 1), None);
}

#[test]
fn the_end_of_a_restore_and_a_recovery_need_a_base_backup() {
    let mut world = World::new(1);
    add(&mut world, 1, NEW);
    for change in [create_keyspace("k"), create_table("k.t", "int")] {
        world.change(1, change, 60).unwrap();
        world.run(SETTLE);
    }
    assert_eq!(ask(&mut world, 1, set()), Fate::Done);
    let later = WriteTime(write_time(state(&world, 1).newest_change()).0 + 1_000_000);
    let id = state_id(later, &mut world.rng);
    let (state, before) = (state(&world, 1), backups(&world, 1).unwrap());
    let with = |rows: Change<Group0>| {
        let tables = state.system_cache.with(&rows.into_mutations().unwrap());
        BackupState::from_tables(&tables).unwrap().unwrap()
    };
    let (table, _) = state.user_tablets().next().unwrap();
    let plain = state.schema.table_by_id(table).unwrap();
    assert!(before.imports.is_empty());
    let restored = with(restored_table_rows(state, plain, later));
    assert_eq!(restored.imports.get(&table), Some(&later));
    let recovered = with(recovery_rows(state, id));
    assert_eq!(recovered.timeline, Some(id));
    assert_eq!(recovered.base_needed_since, Some(later));
}
