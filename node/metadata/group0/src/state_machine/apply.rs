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
//! It names none for a CDC log, whose spaces follow from its base on every node.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_mutation::Mutation;
use cql_types::{HostId, Space, TableId, Uuid, WriteTime};
use node_cluster::{
    ClusterFeature, ClusterState, Reloaded, RetainedRange, SCHEMA_VERSION_KEY, SystemTableCache,
    Tablet, TabletMap, reload,
};
use node_local::LocalFrame;
use system_tables::{
    Change, Group0Rows, Local, TableError, Timestamp, catalog, system, system_schema,
};

use super::retained::{release_rows, retention_rows};
use super::spaces::{
    DeadSpace, FreshSpaces, SpaceRows, follow_changes, follow_tablets, replace_spaces,
    tables_with_spaces,
};
use crate::command::{Command, SpaceChange};
use crate::error::ApplyError;
use crate::rows::history;
use crate::rows::local_node::access_version_rows;
use crate::rows::peers::changed_peer_rows;
use crate::state_id::write_time;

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
    let first = frame.mutations().len();
    frame.apply(&command.rows);
    let history = history::rows(
        frame.system_cache(),
        command.new_state_id,
        &command.description,
    )?;
    frame.apply(&Group0Rows::try_from(history)?);
    let is_local = command.creator == before.local.host_id;
    // While it is prepared, the numbers that the command names are still among the free ones.
    let is_named = |space: &Space| {
        is_local
            && command
                .spaces
                .iter()
                .any(|change| change.live == Some(*space))
    };
    let mut spaces = SpaceUpdate::new(
        free_spaces.iter().copied().filter(|space| !is_named(space)),
        local_time,
    );
    for SpaceChange { table, live, .. } in &command.spaces {
        let live = if before
            .tablets
            .get(*table)
            .is_some_and(TabletMap::has_transitions)
        {
            // It gets its spaces from its tablets. A whole one would be narrowed at the same write time, and tie with that.
            None
        } else if is_local {
            *live
        } else {
            has_replica(frame.system_cache(), before, *table)?.then(|| spaces.fresh.take())
        };
        // The truncations of older versions show only in their spaces.
        if live.is_some() && !spaces_of(before, *table).is_empty() {
            frame.write(truncated_rows(*table, write_time(command.new_state_id)))?;
        }
        spaces.replace(frame, *table, live)?;
    }
    if changes_schema(&command.rows) {
        frame.write(version_rows(command.new_state_id, local_time))?;
    }
    let topology = system::topology::TABLE.schema().id;
    let mutations = command.rows.mutations().iter();
    for mutation in mutations.filter(|mutation| mutation.table == topology) {
        let nodes: Vec<system::topology::Clustering> =
            system::topology::TABLE.places_of(mutation)?;
        let hosts = BTreeSet::from_iter(nodes.iter().map(|node| HostId(node.host_id)));
        let rows = changed_peer_rows(frame.system_cache(), before, &hosts, local_time)?;
        frame.write(rows)?;
        frame.write(access_version_rows(frame.system_cache(), local_time)?)?;
    }
    let system_cache = Arc::new(frame.system_cache().clone());
    let changed = frame.mutations().iter().skip(first);
    let Reloaded { state, tables } = reload(before, system_cache, changed)?;
    let (first, mut state) = (frame.mutations().len(), state);
    for &table in &tables {
        spaces.after_command(frame, command, (before, &state), table)?;
    }
    let (dead, spaces_used) = spaces.finish(free_spaces.len())?;
    if frame.mutations().len() > first {
        let system_cache = Arc::new(frame.system_cache().clone());
        let reloaded = reload(&state, system_cache, frame.mutations().iter().skip(first))?;
        state = ClusterState {
            version: state.version,
            ..reloaded.state
        };
    }
    Ok(Applied {
        state,
        tables,
        dead,
        spaces_used,
    })
}

/// Changes the spaces of this node in a frame.
pub(crate) struct SpaceUpdate {
    fresh: FreshSpaces,
    dead: Vec<DeadSpace>,
    /// The tables of which this node may have lost tablets without seeing their transitions.
    unseen_losses: BTreeSet<TableId>,
    /// Behind all rows that this node has written for itself.
    at: WriteTime,
}

impl SpaceUpdate {
    pub(crate) fn new(free: impl IntoIterator<Item = Space>, at: WriteTime) -> Self {
        Self {
            fresh: FreshSpaces::new(free),
            dead: Vec::new(),
            unseen_losses: BTreeSet::new(),
            at,
        }
    }

    fn write(
        &mut self,
        frame: &mut LocalFrame,
        table: TableId,
        SpaceRows { rows, dead }: SpaceRows,
    ) -> Result<(), TableError> {
        if rows.is_empty() {
            return Ok(());
        }
        frame.write(rows)?;
        self.dead.extend(dead);
        // Its spaces have nothing from before the last truncation now, and a snapshot must not repeat that.
        match missed_truncation(frame.system_cache(), table)? {
            Some(at) => frame.write(truncated_rows(table, at)),
            None => Ok(()),
        }
    }

    /// For a table that is created, truncated or dropped.
    fn replace(
        &mut self,
        frame: &mut LocalFrame,
        table: TableId,
        live: Option<Space>,
    ) -> Result<(), TableError> {
        let rows = replace_spaces(frame.system_cache(), table, live, self.at)?;
        self.write(frame, table, rows)
    }

    /// The same for a CDC log. During transitions it gets its spaces from the tablets of its base.
    fn replace_log(
        &mut self,
        frame: &mut LocalFrame,
        state: &ClusterState,
        log: TableId,
    ) -> Result<(), TableError> {
        let is_whole =
            |map: &&TabletMap| map.has_host(state.local.host_id) && !map.has_transitions();
        let live = state
            .tablets
            .get(log)
            .filter(is_whole)
            .map(|_| self.fresh.take());
        self.replace(frame, log, live)
    }

    /// As [`SpaceUpdate::write`], where tablets have come or gone and their table keeps its rows.
    fn write_moves(
        &mut self,
        frame: &mut LocalFrame,
        state: &ClusterState,
        table: TableId,
        mut spaces: SpaceRows,
    ) -> Result<(), TableError> {
        let retained = retention_rows(frame.system_cache(), state, table, &spaces.dead, self.at)?;
        spaces.rows.add(retained);
        self.write(frame, table, spaces)
    }

    /// Lets the retained ranges of a table go if its hold has ended.
    fn release(
        &self,
        frame: &mut LocalFrame,
        state: &ClusterState,
        table: TableId,
    ) -> Result<(), TableError> {
        let rows = release_rows(frame.system_cache(), state, table, self.at);
        if rows.is_empty() {
            return Ok(());
        }
        frame.write(rows)
    }

    /// Lets the spaces of a table follow its tablets in `state`. `before` is the state before that,
    /// if the table has the same spaces in both.
    fn follow(
        &mut self,
        frame: &mut LocalFrame,
        before: Option<&ClusterState>,
        state: &ClusterState,
        table: TableId,
    ) -> Result<(), TableError> {
        let map = state.tablets.get(table);
        let Some(map) = map.filter(|_| state.feature_enabled(ClusterFeature::TabletMigration))
        else {
            return Ok(());
        };
        let (tables, fresh, at) = (frame.system_cache(), &mut self.fresh, self.at);
        let rows = match before {
            Some(before) => follow_changes(tables, (table, map), (before, state), fresh, at)?,
            None => {
                let may_have_lost = self.unseen_losses.contains(&table);
                follow_tablets(tables, (table, map), state, may_have_lost, fresh, at)?
            }
        };
        self.write_moves(frame, state, table, rows)?;
        if before.is_some() && state.checks_derivations() {
            let (tables, fresh) = (frame.system_cache(), &mut FreshSpaces::new([]));
            let left = follow_tablets(tables, (table, map), state, false, fresh, at)?;
            assert!(left.rows.is_empty(), "table {table} still needs {left:?}");
        }
        Ok(())
    }

    /// After a command that may have changed a table or its tablets.
    fn after_command(
        &mut self,
        frame: &mut LocalFrame,
        command: &Command,
        (before, state): (&ClusterState, &ClusterState),
        table: TableId,
    ) -> Result<(), TableError> {
        self.release(frame, state, table)?;
        let [old_base, base] = [before, state].map(|one| one.tablets.base_of(table));
        // These differ for a CDC log that is created or dropped.
        let is_replaced = || old_base != base || command.spaces.iter().any(|one| one.table == base);
        if [old_base, base] != [table; 2] && is_replaced() {
            self.replace_log(frame, state, table)?;
        }
        // A dropped table has no tablets to follow, and its command may name thousands of tables.
        if state.tablets.get(table).is_none() {
            return Ok(());
        }
        self.follow(frame, (!is_replaced()).then_some(before), state, table)
    }

    /// Gives up the spaces of the tables that `state` lacks, until about `budget` bytes were added to the frame.
    pub(crate) fn give_up_dropped(
        &mut self,
        frame: &mut LocalFrame,
        state: &ClusterState,
        budget: usize,
    ) -> Result<(), TableError> {
        let mut bytes = 0;
        for table in tables_with_spaces(&state.system_cache)? {
            if bytes < budget && state.schema.table_by_id(table).is_none() {
                let first = frame.mutations().len();
                self.replace(frame, table, None)?;
                let added = frame.mutations().iter().skip(first);
                bytes += added.map(Mutation::encoded_len).sum::<usize>();
            }
        }
        Ok(())
    }

    /// After a snapshot: no table keeps a space that is older than its last truncation, and each has those of its tablets.
    pub(crate) fn after_snapshot(
        &mut self,
        frame: &mut LocalFrame,
        state: &ClusterState,
    ) -> Result<(), TableError> {
        self.give_up_dropped(frame, state, usize::MAX)?;
        for range in RetainedRange::all(&state.system_cache) {
            self.release(frame, state, range.table)?;
        }
        for (table, map) in state.user_tablets_with_logs() {
            let stores = |tablet: &Tablet| tablet.storage_on(state.local.host_id).is_some();
            let has_spaces = !spaces_of(state, table).is_empty();
            let stores_any = map.tablets().iter().any(stores);
            if !has_spaces || missed_truncation(&state.system_cache, table)?.is_some() {
                let live = (stores_any && !map.has_transitions()).then(|| self.fresh.take());
                self.replace(frame, table, live)?;
            } else if !stores_any {
                let rows = replace_spaces(frame.system_cache(), table, None, self.at)?;
                self.write_moves(frame, state, table, rows)?;
            } else if state.topology.is_out(state.local.host_id) {
                self.unseen_losses.insert(table);
            }
        }
        let mut tables = state.user_tablets_with_logs();
        tables.try_for_each(|(table, _)| self.follow(frame, None, state, table))
    }

    /// The dead ranges, and how many numbers were taken, unless those were more than there were: then `free` is too few.
    pub(crate) fn finish(self, free: usize) -> Result<(Vec<DeadSpace>, usize), ApplyError> {
        match self.fresh.missing() {
            0 => Ok((self.dead, self.fresh.taken())),
            missing => Err(ApplyError::NeedsSpaces(free + missing)),
        }
    }
}

/// The spaces that a table has on this node.
pub(crate) fn spaces_of(state: &ClusterState, table: TableId) -> Vec<Space> {
    let ranges = state
        .space_assignments(table)
        .into_iter()
        .flat_map(|all| all.iter());
    Vec::from_iter(BTreeSet::from_iter(ranges.map(|place| place.space)))
}

/// The table whose truncations a table has: the base of a CDC log, and otherwise itself.
fn base_of(system_cache: &SystemTableCache, table: TableId) -> Result<TableId, TableError> {
    let key = system::tablets::Key { table_id: table.0 };
    let statics = system::tablets::read_static(system_cache, &key)?;
    Ok(statics
        .and_then(|one| one.base_table)
        .map_or(table, TableId))
}

/// Whether this node has a replica of a table that a command creates, truncates or drops.
fn has_replica(
    system_cache: &SystemTableCache,
    before: &ClusterState,
    table: TableId,
) -> Result<bool, TableError> {
    let (key, host) = (
        system::tablets::Key { table_id: table.0 },
        before.local.host_id,
    );
    if let Some(map) = before.tablets.get(table) {
        let is_dropped = system::tablets::read_static(system_cache, &key)?.is_none();
        return Ok(!is_dropped && map.has_host(host));
    }
    for row in system::tablets::rows(system_cache, &key, ..) {
        if row?.replicas.iter().any(|one| one.host_id == host.0) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The time of the last truncation of a table, if this node has not applied it.
fn missed_truncation(
    system_cache: &SystemTableCache,
    table: TableId,
) -> Result<Option<WriteTime>, TableError> {
    let TableId(table_id) = base_of(system_cache, table)?;
    let statics = system::tablets::read_static(system_cache, &system::tablets::Key { table_id })?;
    let Some(at) = statics
        .and_then(|statics| statics.truncated_by)
        .map(write_time)
    else {
        return Ok(None);
    };
    let key = system::truncated::Key {
        table_uuid: table.0,
    };
    let local = system::truncated::read_static(system_cache, &key)?;
    let local = local.and_then(|statics| statics.truncated_at);
    Ok(local
        .is_none_or(|local| local < Timestamp::from(at))
        .then_some(at))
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

/// The space of a table has nothing from before this time.
fn truncated_rows(table: TableId, at: WriteTime) -> Change<Local> {
    system::truncated::set_truncated_at(
        &system::truncated::Key {
            table_uuid: table.0,
        },
        Timestamp::from(at),
        at,
    )
}
