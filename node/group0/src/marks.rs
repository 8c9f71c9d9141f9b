//! Markers that a node keeps outside its agreed log: the id of the group, and whether the agreed tables are whole.

use cql_types::{Uuid, WriteTime};
use node_cluster::LocalImage;
use node_raft::GroupId;
use system_tables::types::BootstrapState;
use system_tables::{Change, Local, system};

use crate::raft_rows::Broken;

/// The key of the group's id.
const GROUP_KEY: &str = "raft_group0_id";

/// The key of a row that is there while the agreed tables are not, or not whole: the entry that they must have at least.
const MISSING_KEY: &str = "group0_tables_missing";

fn key(name: &str) -> system::scylla_local::Key {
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
pub(crate) fn kept_group(image: &LocalImage) -> Result<Option<GroupId>, Broken> {
    let Some(row) = system::scylla_local::read(image, &key(GROUP_KEY))? else {
        return Ok(None);
    };
    let id = Uuid::parse_str(&row.value).map_err(|error| {
        Broken(format!(
            "the id of group 0 is kept as {:?}: {error}",
            row.value
        ))
    })?;
    Ok(Some(GroupId(id.as_u128())))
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
pub(crate) fn missing(image: &LocalImage) -> Result<Option<u64>, Broken> {
    let Some(row) = system::scylla_local::read(image, &key(MISSING_KEY))? else {
        return Ok(None);
    };
    let index = row.value.parse().map_err(|error| {
        Broken(format!(
            "the entry that the agreed tables need is kept as {:?}: {error}",
            row.value
        ))
    })?;
    Ok(Some(index))
}
