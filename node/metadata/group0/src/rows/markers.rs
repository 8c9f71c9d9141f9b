//! Markers that a node stores outside its Raft log: the id of the group, and whether the group 0 tables are complete.

use std::fmt::Display;
use std::str::FromStr;

use cql_types::{Uuid, WriteTime};
use node_cluster::SystemTableCache;
use node_raft::GroupId;
use system_tables::types::BootstrapState;
use system_tables::{Change, Local, system};

use crate::error::StartError;

/// The key of the group's id.
pub(crate) const GROUP_KEY: &str = "raft_group0_id";

/// Has the id once an operator has deleted that: a recovery goes on from the applied index of that group.
pub(crate) const FORMER_GROUP_KEY: &str = "raft_group0_former_id";

/// The key of a row that is there while the group 0 tables are not, or not whole: the entry that they must have at least.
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
pub(crate) fn stored_group(system_cache: &SystemTableCache) -> Result<Option<GroupId>, StartError> {
    let id = read(system_cache, GROUP_KEY)?.or(read(system_cache, FORMER_GROUP_KEY)?);
    Ok(id.map(|id: Uuid| GroupId(id.as_u128())))
}

/// From now on the group 0 tables are missing or incomplete.
pub(crate) fn incomplete_rows(min_index: u64, at: WriteTime) -> Change<Local> {
    system::scylla_local::set_value(&key(MISSING_KEY), &min_index.to_string(), at)
}

/// They are complete again.
pub(crate) fn complete_rows(at: WriteTime) -> Change<Local> {
    system::scylla_local::delete_partition(&key(MISSING_KEY), at)
}

/// The entry that a snapshot must include to replace incomplete tables; `None` if the tables are complete.
pub(crate) fn required_snapshot_index(
    system_cache: &SystemTableCache,
) -> Result<Option<u64>, StartError> {
    read(system_cache, MISSING_KEY)
}

/// The clock of group 0 is ahead of the node's, at this time.
pub(crate) fn clock_rows(at: WriteTime) -> Change<Local> {
    system::scylla_local::set_value(&key(CLOCK_KEY), &at.0.to_string(), at)
}

/// The last time of [`clock_rows`], in µs.
pub(crate) fn stored_clock(system_cache: &SystemTableCache) -> Result<Option<i64>, StartError> {
    read(system_cache, CLOCK_KEY)
}

pub(crate) fn read<T: FromStr<Err: Display>>(
    system_cache: &SystemTableCache,
    name: &str,
) -> Result<Option<T>, StartError> {
    let row = system::scylla_local::read(system_cache, &key(name))?;
    row.map(|row| {
        row.value
            .parse::<T>()
            .map_err(|error| StartError::InvalidMarker {
                key: name.to_owned(),
                value: row.value.clone(),
                detail: error.to_string(),
            })
    })
    .transpose()
}
