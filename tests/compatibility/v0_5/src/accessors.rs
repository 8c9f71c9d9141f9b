//! Writes and reads of extension columns, and of tables and types that release 0.5 added.

use std::collections::BTreeSet;

use cql_types::WriteTime;
use system_tables::memory::MemoryTables;
use system_tables::system::messina_backup_outcomes as outcomes;
use system_tables::system_auth::cidr_groups;
use system_tables::system_schema::scylla_keyspaces::{self as keyspaces, extended};
use system_tables::types::{BackupJob, Cidr};
use system_tables::{Change, Group0, Timestamp};

#[test]
fn an_extension_column() {
    let mut store = MemoryTables::new();
    let key = keyspaces::Key { keyspace_name: "shop".to_owned() };
    let frozen = keyspaces::Row { initial_tablets: Some(4), ..keyspaces::Row::default() };
    let mut row = extended::Row::from(frozen.clone());
    assert_eq!(row.leader_data_center, None);
    row.leader_data_center = Some("east".to_owned());
    let change: Change<Group0> = extended::insert(&key, &row, WriteTime(1));
    store.apply(change).unwrap();
    assert_eq!(keyspaces::read(&store, &key).unwrap(), Some(frozen.clone()));

    store.apply(keyspaces::upsert(&key, &frozen, WriteTime(2))).unwrap();
    assert_eq!(extended::scan(&store).unwrap(), [(key.clone(), row)]);
    store.apply(keyspaces::set_leader_data_center(&key, "west", WriteTime(3))).unwrap();
    let read = extended::read(&store, &key).unwrap().unwrap();
    assert_eq!(read.leader_data_center.as_deref(), Some("west"));

    let without = extended::Row::from(frozen);
    store.apply(extended::upsert(&key, &without, WriteTime(4))).unwrap();
    assert_eq!(extended::read(&store, &key).unwrap(), Some(without));
}

#[test]
fn an_enum_as_a_clustering_key() {
    let mut store = MemoryTables::new();
    let key = outcomes::Key { key: "outcomes".to_owned() };
    let row = outcomes::Row::new(BackupJob::Prune, Timestamp(2), 0, Timestamp(1));
    store.apply(outcomes::insert(&key, &row, WriteTime(1))).unwrap();
    store.apply(outcomes::set_failures(&key, &row.clustering(), 3, WriteTime(2))).unwrap();
    assert_eq!(outcomes::read(&store, &key).unwrap(), [outcomes::Row { failures: 3, ..row }]);
    assert_eq!(BackupJob::Prune.stored(), "prune");
}

#[test]
fn a_set_of_tuples() {
    let mut store = MemoryTables::new();
    let key = cidr_groups::Key { cidr_group: "office".to_owned() };
    let cidrs = BTreeSet::from([Cidr { address: [10, 0, 0, 0].into(), prefix_length: 8 }]);
    store.apply(cidr_groups::set_cidrs(&key, &cidrs, WriteTime(1))).unwrap();
    let row = cidr_groups::Row { cidrs: Some(cidrs) };
    assert_eq!(cidr_groups::read(&store, &key).unwrap(), Some(row));
}
