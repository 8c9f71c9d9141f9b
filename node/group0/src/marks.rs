//! Markers that a node keeps outside its agreed log: the id of the group, and whether the agreed tables are whole.

use std::fmt::Display;
use std::str::FromStr;

use cql_types::{Uuid, WriteTime};
use node_cluster::SystemTableCache;
use node_raft::GroupId;
use system_tables::types::BootstrapState;
use system_tables::{Change, Local, system};

use crate::raft_rows::Broken;

/// The key of the group's id.
const GROUP_KEY: &str = "raft_group0_id";

/// The key of a row that is there while the agreed tables are not, or not whole: the entry that they must have at least.
const MISSING_KEY: &str = "group0_tables_missing";

const CLOCK_KEY: &str = "group0_clock";

pub(crate) fn key(name: &str) -> system::scylla_local::Key {
    system::scylla_local::Key {
        key: name.to_owned(),
    }
}

/// The node belongs to the group, and has its tables.
pub(crate) fn group_rows(group: GroupId, at: WriteTime) -> Change<Local> {
    let id = Uuid::from_u128(group.0).to_string();
    let mut rows = system::scylla_local::set_value(&key(GROUP_KEY), &id, at);
    let local = system::local::Key {
        key: "local".to_owned(),
    };
    let state = BootstrapState::Completed;
    rows.add(system::local::set_bootstrapped(&local, state, at));
    rows
}

/// The group of a node; `None` if it has none yet.
pub(crate) fn kept_group(system_cache: &SystemTableCache) -> Result<Option<GroupId>, Broken> {
    Ok(read(system_cache, GROUP_KEY)?.map(|id: Uuid| GroupId(id.as_u128())))
}

/// From now on the agreed tables are missing, or half there.
pub(crate) fn mark_rows(at_least: u64, at: WriteTime) -> Change<Local> {
    system::scylla_local::set_value(&key(MISSING_KEY), &at_least.to_string(), at)
}

/// They are whole again.
pub(crate) fn unmark_rows(at: WriteTime) -> Change<Local> {
    system::scylla_local::delete_partition(&key(MISSING_KEY), at)
}

/// The entry that tables must have that take the place of missing ones; `None` if none are missing.
pub(crate) fn missing(system_cache: &SystemTableCache) -> Result<Option<u64>, Broken> {
    read(system_cache, MISSING_KEY)
}

/// The clock of the agreed log is ahead of the node's, at this time.
pub(crate) fn clock_rows(at: WriteTime) -> Change<Local> {
    system::scylla_local::set_value(&key(CLOCK_KEY), &at.0.to_string(), at)
}

/// The last time of [`clock_rows`], in µs.
pub(crate) fn kept_clock(system_cache: &SystemTableCache) -> Result<Option<i64>, Broken> {
    read(system_cache, CLOCK_KEY)
}

pub(crate) fn read<T: FromStr<Err: Display>>(
    system_cache: &SystemTableCache,
    name: &str,
) -> Result<Option<T>, Broken> {
    let row = system::scylla_local::read(system_cache, &key(name))?;
    row.map(|row| {
        row.value
            .parse()
            .map_err(|error| Broken(format!("{name} is kept as {:?}: {error}", row.value)))
    })
    .transpose()
}
