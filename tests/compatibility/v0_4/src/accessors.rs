//! Writes and reads of a few system tables through their generated accessors.

use std::collections::BTreeSet;

use cql_types::{Uuid, WriteTime};
use system_tables::memory::MemoryTables;
use system_tables::system::{raft, role_attributes, roles, service_levels_v2};
use system_tables::types::WorkloadType;
use system_tables::{Change, Group0, Partition, catalog};

#[test]
fn a_partition_of_one_row() {
    let mut store = MemoryTables::new();
    let key = roles::Key { role: "ann".to_owned() };
    let row = roles::Row {
        can_login: Some(true),
        is_superuser: None,
        member_of: BTreeSet::from(["staff".to_owned()]),
        salted_hash: Some("hash".to_owned()),
    };
    let change: Change<Group0> = roles::insert(&key, &row, WriteTime(1));
    store.apply(change).unwrap();
    assert_eq!(roles::scan(&store).unwrap(), [(key.clone(), row)]);

    let change = roles::set_is_superuser(&key, true, WriteTime(2))
        .and(roles::clear_salted_hash(&key, WriteTime(2)))
        .and(roles::add_member_of(&key, "admins", WriteTime(2)))
        .and(roles::remove_member_of(&key, "staff", WriteTime(2)));
    store.apply(change).unwrap();
    let roles::Row { can_login, is_superuser, member_of, salted_hash } =
        roles::read(&store, &key).unwrap().unwrap();
    assert_eq!((can_login, is_superuser, salted_hash), (Some(true), Some(true), None));
    assert_eq!(member_of, BTreeSet::from(["admins".to_owned()]));

    store.apply(roles::upsert(&key, &roles::Row::default(), WriteTime(3))).unwrap();
    assert_eq!(roles::read(&store, &key).unwrap(), Some(roles::Row::default()));
    store.apply(roles::delete_partition(&key, WriteTime(4))).unwrap();
    assert_eq!(roles::read(&store, &key).unwrap(), None);
}

#[test]
fn a_partition_of_many_rows() {
    let mut store = MemoryTables::new();
    let key = role_attributes::Key { role: "ann".to_owned() };
    let rows = ["a", "b"].map(|name| role_attributes::Row {
        name: name.to_owned(),
        value: name.repeat(2),
    });
    for row in &rows {
        store.apply(role_attributes::insert(&key, row, WriteTime(1))).unwrap();
    }
    let read: Vec<role_attributes::Row> = role_attributes::read(&store, &key).unwrap();
    assert_eq!(read, rows);

    store.apply(role_attributes::delete_row(&key, &rows[0].clustering(), WriteTime(2))).unwrap();
    let left = Partition { key, statics: (), rows: vec![rows[1].clone()] };
    assert_eq!(role_attributes::scan(&store).unwrap(), [left]);
}

#[test]
fn static_columns_and_ranges() {
    let mut store = MemoryTables::new();
    let key = raft::Key { group_id: Uuid::from_u128(0x8e14e760_7fa8_11eb_bc66_000000000001) };
    let statics = raft::Static {
        commit_idx: Some(1),
        snapshot_id: None,
        vote: None,
        vote_term: Some(2),
        committed_idx: Some(3),
    };
    store.apply(raft::upsert_static(&key, &statics, WriteTime(1))).unwrap();
    let entry = |index| raft::Row { index, data: vec![7], term: 2 };
    for index in 1..=4 {
        store.apply(raft::insert(&key, &entry(index), WriteTime(1))).unwrap();
    }
    let third = raft::Clustering { index: 3 };
    let tail: Result<Vec<_>, _> = raft::rows(&store, &key, third..).collect();
    assert_eq!(tail.unwrap(), [entry(3), entry(4)]);

    store.apply(raft::delete_range(&key, ..=third, WriteTime(2))).unwrap();
    assert_eq!(raft::read_row(&store, &key, &third).unwrap(), None);
    assert_eq!(raft::read_static(&store, &key).unwrap(), Some(statics));
    assert_eq!(raft::read(&store, &key).unwrap(), Some((statics, vec![entry(4)])));
}

#[test]
fn an_enum() {
    let mut store = MemoryTables::new();
    let key = service_levels_v2::Key { service_level: "reports".to_owned() };
    let change = service_levels_v2::set_workload_type(&key, WorkloadType::Batch, WriteTime(1));
    store.apply(change).unwrap();
    let row = service_levels_v2::read(&store, &key).unwrap().unwrap();
    assert_eq!(row.workload_type.map(WorkloadType::stored), Some("batch"));
    assert_eq!(WorkloadType::of_stored("batch"), row.workload_type);
}

#[test]
fn the_catalog() {
    let found = catalog::find_by_name("system", "roles").unwrap();
    assert_eq!(found.id(), roles::TABLE.id());
    assert!(catalog::TABLES.iter().any(|table| table.id() == found.id()));
    assert!(catalog::KEYSPACES.iter().any(|keyspace| keyspace.name == "system"));
    assert!(catalog::USER_TYPES.iter().any(|ty| ty.name == "tablet_task_info"));
}
