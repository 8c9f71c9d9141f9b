//! What a command does to the tables of this node. Pure.
//!
//! ```text
//! command ─► rows of group 0 tables, the same on every node ─┐
//!        └─► its row in the history, the same too           ├─► one frame, one cache, one state
//!        └─► rows of this node: spaces, schema version      ┘
//! ```
//!
//! Nothing here asks a disk, a clock or an RNG, so all nodes of one version come to the same result.
//!
//! A command names the spaces of its creator. The others have their own, with numbers that they have got before.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_types::{HostId, Space, TableId, Token, Uuid, WriteTime};
use node_cluster::{ClusterState, Reloaded, SCHEMA_VERSION_KEY, SystemTableCache, reload};
use node_local::LocalFrame;
use system_tables::types::SpaceState;
use system_tables::{
    Change, Group0Rows, Local, TableError, Timestamp, catalog, system, system_schema,
};

use crate::command::{Command, SpaceChange};
use crate::error::ApplyError;
use crate::rows::history;
use crate::rows::peers::peer_rows;
use crate::state_id::write_time;

/// A space that no state names any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DeadSpace {
    pub(crate) table: TableId,
    pub(crate) space: Space,
}

/// The result of applying a command.
#[derive(Debug)]
pub(crate) struct Applied {
    /// The state after it.
    pub(crate) state: ClusterState,
    /// Tables whose options or spaces may have changed.
    pub(crate) tables: BTreeSet<TableId>,
    /// To be discarded once the state is published.
    pub(crate) dead: Vec<DeadSpace>,
    /// How many space numbers of this node it uses.
    pub(crate) spaces_used: usize,
}

/// Adds everything that a command does to a frame, and makes the state after it.
///
/// `state_id` is the id of the state `before`, and `free_spaces` are those that no space ever had. The rows are in `frame` whatever
/// the result: drop it if that is an error.
///
/// `local_time` is a time behind all rows that this node has written for itself; the command may be older than its start.
pub(crate) fn apply(
    command: &Command,
    state_id: Option<Uuid>,
    before: &ClusterState,
    free_spaces: &[Space],
    local_time: WriteTime,
    frame: &mut LocalFrame,
) -> Result<Applied, ApplyError> {
    if command.prev_state_id != state_id {
        return Err(ApplyError::StaleState);
    }
    let at = write_time(command.new_state_id);
    let first = frame.mutations().len();
    frame.apply(&command.rows);
    let history = history::rows(
        frame.system_cache(),
        command.new_state_id,
        &command.description,
    )?;
    frame.apply(&Group0Rows::try_from(history)?);
    let is_local = command.creator == before.local.host_id;
    let local = if is_local {
        command.spaces.clone()
    } else {
        local_space_changes(command, before, free_spaces, frame.system_cache())?
    };
    for change in &local {
        frame.write(space_rows(change, at))?;
        // A table that is created WITH ID begins with a truncation, which a snapshot must not repeat.
        if change.live.is_some() && was_truncated(frame.system_cache(), change.table)? {
            frame.write(truncated_rows(change.table, at))?;
        }
    }
    if changes_schema(&command.rows) {
        frame.write(version_rows(command.new_state_id, local_time))?;
    }
    // A node alone has nobody to show.
    if command
        .rows
        .mutations()
        .iter()
        .any(|row| row.table == system::topology::TABLE.schema().id)
        || before.topology.present().nth(1).is_some()
    {
        frame.write(peer_rows(frame.system_cache(), &before.local, local_time)?)?;
    }
    let system_cache = Arc::new(frame.system_cache().clone());
    let changed = frame.mutations().iter().skip(first);
    let Reloaded { state, tables } = reload(before, system_cache, changed)?;
    let taken = local.iter().filter(|change| change.live.is_some());
    Ok(Applied {
        state,
        tables,
        dead: dead_spaces_of(&local),
        spaces_used: if is_local { 0 } else { taken.count() },
    })
}

pub(crate) fn dead_spaces_of(changes: &[SpaceChange]) -> Vec<DeadSpace> {
    let dead = changes.iter().flat_map(|change| {
        let table = change.table;
        let spaces = change.dead.iter();
        spaces.map(move |&space| DeadSpace { table, space })
    });
    dead.collect()
}

/// What the command of another node means for the spaces here: where a table is created or truncated, this node has a space for
/// it if it owns some of its tablets.
fn local_space_changes(
    command: &Command,
    before: &ClusterState,
    free_spaces: &[Space],
    system_cache: &SystemTableCache,
) -> Result<Vec<SpaceChange>, ApplyError> {
    let mut free_spaces = free_spaces.iter();
    let changes = command.spaces.iter().map(|SpaceChange { table, .. }| {
        let live = if has_replica(system_cache, *table, before.local.host_id)? {
            Some(*free_spaces.next().ok_or(ApplyError::NeedsSpace)?)
        } else {
            None
        };
        Ok(SpaceChange {
            table: *table,
            live,
            dead: spaces_of(before, *table),
        })
    });
    changes.collect()
}

/// The spaces that a table has on this node.
pub(crate) fn spaces_of(state: &ClusterState, table: TableId) -> Vec<Space> {
    let ranges = state
        .space_assignments(table)
        .into_iter()
        .flat_map(|all| all.iter());
    ranges.map(|place| place.space).collect()
}

fn has_replica(
    system_cache: &SystemTableCache,
    table: TableId,
    host: HostId,
) -> Result<bool, TableError> {
    let key = system::tablets::Key { table_id: table.0 };
    let rows = system::tablets::read(system_cache, &key)?;
    let mut replicas = rows
        .iter()
        .flat_map(|(_, rows)| rows)
        .flat_map(|row| &row.replicas);
    Ok(replicas.any(|replica| replica.host_id == host.0))
}

/// What the spaces of this node have to become after it has installed a snapshot: each table with a local replica has one that is
/// not older than its last truncation, and no other table has any.
pub(crate) fn space_changes_after_snapshot(
    state: &ClusterState,
    free_spaces: &[Space],
) -> Result<Vec<SpaceChange>, ApplyError> {
    let (system_cache, host) = (&*state.system_cache, state.local.host_id);
    let mut free_spaces = free_spaces.iter();
    let mut changes = Vec::new();
    let tables = state.schema.tables().map(|table| table.id);
    for table in tables.filter(|id| catalog::find(*id).is_none()) {
        let dead = spaces_of(state, table);
        let is_replica = has_replica(system_cache, table, host)?;
        let is_settled = if is_replica {
            !dead.is_empty() && !was_truncated(system_cache, table)?
        } else {
            dead.is_empty()
        };
        if is_settled {
            continue;
        }
        let live = if is_replica {
            Some(*free_spaces.next().ok_or(ApplyError::NeedsSpace)?)
        } else {
            None
        };
        changes.push(SpaceChange { table, live, dead });
    }
    for partition in system::messina_spaces::scan(system_cache)? {
        let table = TableId(partition.key.table_id);
        let rows = partition.rows.iter();
        let live = rows.filter(|row| row.state == SpaceState::Live);
        let dead: Vec<Space> = live
            .filter_map(|row| u32::try_from(row.space).map(Space).ok())
            .collect();
        if state.schema.table_by_id(table).is_none() && !dead.is_empty() {
            let live = None;
            changes.push(SpaceChange { table, live, dead });
        }
    }
    Ok(changes)
}

/// Whether a table was truncated after the last truncation that this node has applied.
fn was_truncated(system_cache: &SystemTableCache, table: TableId) -> Result<bool, TableError> {
    let key = system::tablets::Key { table_id: table.0 };
    let statics = system::tablets::read_static(system_cache, &key)?;
    let Some(truncated) = statics.and_then(|statics| statics.truncated_by) else {
        return Ok(false);
    };
    let key = system::truncated::Key {
        table_uuid: table.0,
    };
    let local = system::truncated::read_static(system_cache, &key)?;
    let local = local.and_then(|statics| statics.truncated_at);
    Ok(local.is_none_or(|local| local < Timestamp::from(write_time(truncated))))
}

fn changes_schema(rows: &Group0Rows) -> bool {
    let schema = system_schema::tables::TABLE.declaration().keyspace;
    let mut tables = rows.mutations().iter().map(|mutation| mutation.table);
    tables.any(|id| catalog::find(id).is_some_and(|table| table.declaration().keyspace == schema))
}

/// The version of the schema, where it is looked for and where drivers look.
pub(crate) fn version_rows(version: Uuid, at: WriteTime) -> Change<Local> {
    let key = system::scylla_local::Key {
        key: SCHEMA_VERSION_KEY.to_owned(),
    };
    let mut rows = system::scylla_local::set_value(&key, &version.to_string(), at);
    let key = system::local::Key {
        key: "local".to_owned(),
    };
    rows.add(system::local::set_schema_version(&key, version, at));
    rows
}

fn space_key(table: TableId) -> system::messina_spaces::Key {
    system::messina_spaces::Key { table_id: table.0 }
}

/// A space holds all tokens of its table.
fn space_clustering(space: Space) -> system::messina_spaces::Clustering {
    system::messina_spaces::Clustering {
        first_token: Token::MIN.0,
        space: i64::from(space.0),
    }
}

pub(crate) fn space_rows(change: &SpaceChange, at: WriteTime) -> Change<Local> {
    let key = space_key(change.table);
    let mut rows = Change::new();
    for space in &change.dead {
        let place = space_clustering(*space);
        rows.add(system::messina_spaces::set_state(
            &key,
            &place,
            SpaceState::Dead,
            at,
        ));
    }
    let Some(live) = change.live else { return rows };
    let row = system::messina_spaces::Row {
        first_token: Token::MIN.0,
        space: i64::from(live.0),
        last_token: Token::MAX.0,
        state: SpaceState::Live,
    };
    rows.add(system::messina_spaces::upsert(&key, &row, at));
    if !change.dead.is_empty() {
        rows.add(truncated_rows(change.table, at));
    }
    rows
}

/// The space of a table has nothing from before this time.
pub(crate) fn truncated_rows(table: TableId, at: WriteTime) -> Change<Local> {
    system::truncated::set_truncated_at(
        &system::truncated::Key {
            table_uuid: table.0,
        },
        Timestamp::from(at),
        at,
    )
}

/// The rows of a dead space that is discarded.
pub(crate) fn forget_rows(dead: DeadSpace, at: WriteTime) -> Change<Local> {
    system::messina_spaces::delete_row(&space_key(dead.table), &space_clustering(dead.space), at)
}

/// The spaces that were dead and not discarded when the node went down.
pub(crate) fn dead_spaces(state: &ClusterState) -> Result<Vec<DeadSpace>, TableError> {
    let mut dead = Vec::new();
    for partition in system::messina_spaces::scan(&*state.system_cache)? {
        let table = TableId(partition.key.table_id);
        let rows = partition.rows.iter();
        for row in rows.filter(|row| row.state == SpaceState::Dead) {
            match u32::try_from(row.space).map(Space) {
                Ok(space) => dead.push(DeadSpace { table, space }),
                Err(_) => {
                    tracing::warn!(table = %table.0, space = row.space, "ignoring a dead space with an invalid number");
                }
            }
        }
    }
    Ok(dead)
}
