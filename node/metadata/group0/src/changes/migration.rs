//! The commands that involve version 1 of the tables of roles and service levels. Pure.
//!
//! ```text
//!  upgrade_state   not_upgraded ─► build_coordinator_state ─► done ─────────► null
//!  version 1 has   the roles       the roles, being copied    stale rows      a dump to import
//! ```
//!
//! No progress is stored: each command is the difference between the two versions at that moment. So any leader can resume,
//! and grants that DDL adds or removes during the copy are not missed.

use std::convert::identity;

use cql_mutation::Mutation;
use cql_schema::SchemaError;
use cql_types::{TableId, WriteTime};
use node_auth::AccessVersion::{One, Two};
use node_auth::{
    Access, CidrGroups, Import, ImportReport, check_version_1_rows, stored_upgrade_state,
};
use node_cluster::{ClusterFeature, ClusterState, SystemTableCache, topology_key};
use node_env::injected_bug;
use system_tables::system_auth::cidr_groups;
use system_tables::types::UpgradeState;
use system_tables::{Change, Group0, Group0Rows, catalog, system};

use crate::error::Group0Error;
use crate::features::require;
use crate::request::MigrationStep;
use crate::rows::markers;
use crate::versions::Versions;

/// What an imported entry takes of a frame at most, and how many entries or mutations a command has, so that applying it is brief.
const ENTRY_BYTES: usize = 4 << 10;
const ENTRIES_MAX: usize = 1_000;
const COPY_BYTES_MAX: usize = 256 << 10;

type Rows = Change<Group0>;

/// Lets a new cluster start at version 1.
pub(super) fn founding_rows(state: &ClusterState, versions: &Versions, at: WriteTime) -> Rows {
    if state.topology.nodes.is_empty()
        && versions
            .features
            .contains(&ClusterFeature::RolesVersion1.name())
    {
        enter(UpgradeState::NotUpgraded, at)
    } else {
        Rows::new()
    }
}

/// The next command of a step; empty if there is nothing left to do.
pub(super) fn rows(
    step: &MigrationStep,
    state: &ClusterState,
    frame_max: usize,
    at: WriteTime,
) -> Result<Rows, Group0Error> {
    match (step, state.access.upgrade_state()) {
        (MigrationStep::BeginUpgrade, UpgradeState::NotUpgraded) => begin_upgrade(state, at),
        (MigrationStep::Copy, UpgradeState::BuildCoordinatorState) => {
            Ok(copy(state, frame_max, at))
        }
        (MigrationStep::BeginUpgrade | MigrationStep::Copy, _) => Ok(Rows::new()),
        (MigrationStep::Write(mutations, authorized), _) => write(mutations, authorized, state, at),
        (MigrationStep::Truncate(table), _) => {
            if *table != cidr_groups::TABLE.id() {
                check_upgraded(state)?;
            }
            Ok(clear(&[*table], state, frame_max, at))
        }
        (MigrationStep::Import { skips_invalid }, _) => {
            let entries_max = frame_max.div_ceil(ENTRY_BYTES).min(ENTRIES_MAX);
            let rows = import(state, *skips_invalid, entries_max, at)?.rows;
            Ok(if rows.is_empty() {
                clear(&One.tables(), state, frame_max, at)
            } else {
                rows
            })
        }
    }
}

/// What [`MigrationStep::Import`] would do in a state.
///
/// # Errors
/// It would be refused, or has nothing to import.
pub fn preview_import(
    state: &ClusterState,
    skips_invalid: bool,
) -> Result<ImportReport, Group0Error> {
    if !state.has_version_1_rows() {
        return Err(invalid(
            "there is nothing to import; first load a dump into system_auth with COPY FROM",
        ));
    }
    Ok(import(state, skips_invalid, 0, WriteTime(0))?.report)
}

/// Rejects a change of roles or service levels during the upgrade.
pub(super) fn check_not_copying(state: &ClusterState) -> Result<(), Group0Error> {
    if state.access.upgrade_state() == UpgradeState::BuildCoordinatorState {
        return Err(invalid(
            "roles and service levels cannot be changed while they are upgraded to version 2, which needs all nodes; \
             start or remove those that are down, and retry",
        ));
    }
    Ok(())
}

fn check_upgraded(state: &ClusterState) -> Result<(), Group0Error> {
    check_not_copying(state)?;
    if state.access.version() == One {
        return Err(invalid(
            "this cluster is at version 1 of roles and service levels, so the rows of these tables are in force; \
             upgrade it with POST /storage_service/raft_topology/upgrade",
        ));
    }
    Ok(())
}

/// Importing what the upgrade has left would bring back the roles and grants that were removed since.
fn check_no_stale_rows(state: &ClusterState) -> Result<(), Group0Error> {
    let cache = &*state.system_cache;
    if stored_upgrade_state(cache)? != Some(UpgradeState::Done) || !state.has_version_1_rows() {
        return Ok(());
    }
    let stale = One
        .tables()
        .into_iter()
        .filter(|id| cache.has_rows(*id))
        .filter_map(catalog::find);
    let names = Vec::from_iter(
        stale.map(|table| format!("{}.{}", table.schema().keyspace, table.schema().name)),
    );
    Err(invalid(format!(
        "the version 1 tables still have the rows from before the upgrade; first TRUNCATE {}",
        names.join(", ")
    )))
}

fn begin_upgrade(state: &ClusterState, at: WriteTime) -> Result<Rows, Group0Error> {
    let cache = &*state.system_cache;
    if let Some(row) = system::scylla_local::read(cache, &markers::key("group0_upgrade_state"))?
        && row.value != "use_post_raft_procedures"
    {
        return Err(invalid(format!(
            "the upgrade onto group 0 has not finished (it is at {}); restart all nodes with consistent_cluster_management: true, and retry",
            row.value
        )));
    }
    let all = Import::next(
        cache,
        &Access::default(),
        &state.schema,
        &state.topology.data_centers(),
        0,
        at,
    )?;
    all.report
        .check("correct or delete them, and start the upgrade again")?;
    Ok(enter(UpgradeState::BuildCoordinatorState, at))
}

fn copy(state: &ClusterState, frame_max: usize, at: WriteTime) -> Rows {
    let cache = &state.system_cache;
    let wanted = cache.select_tables(&One.tables(), |id| Two.table(id));
    let mut missing = cache
        .select_tables(&Two.tables(), identity)
        .difference(&wanted, at);
    let mut rows = take_command(&mut missing, frame_max);
    if missing.is_empty() || injected_bug!(state.local.bugs, SwitchVersionEarly) {
        rows.add(enter(UpgradeState::Done, at));
    }
    rows
}

fn import(
    state: &ClusterState,
    skips_invalid: bool,
    entries_max: usize,
    at: WriteTime,
) -> Result<Import, Group0Error> {
    check_upgraded(state)?;
    check_no_stale_rows(state)?;
    let import = Import::next(
        &*state.system_cache,
        &state.access,
        &state.schema,
        &state.topology.data_centers(),
        entries_max,
        at,
    )?;
    if !skips_invalid {
        import.report.check("create the missing keyspaces and tables, correct the rows, or leave them out with --skip-invalid")?;
    }
    Ok(import)
}

fn clear(tables: &[TableId], state: &ClusterState, frame_max: usize, at: WriteTime) -> Rows {
    let stored = state.system_cache.select_tables(tables, identity);
    take_command(
        &mut stored.difference(&SystemTableCache::default(), at),
        frame_max,
    )
}

/// Gives a client's mutations the time of the command: in group 0 the later write wins, whatever the client's clock says.
fn write(
    mutations: &[Mutation],
    authorized: &Access,
    state: &ClusterState,
    at: WriteTime,
) -> Result<Rows, Group0Error> {
    // A node that lags lends nobody a right.
    if !state.access.keeps_superusers_of(authorized) {
        return Err(invalid(
            "a superuser has lost its rights since this write was authorized; retry",
        ));
    }
    if mutations
        .iter()
        .any(|one| one.table == cidr_groups::TABLE.id())
    {
        return write_cidr_groups(mutations, state, at);
    }
    assert!(
        mutations
            .iter()
            .all(|one| One.tables().contains(&one.table)),
        "a client writes only to version 1"
    );
    require(ClusterFeature::RolesVersion1, state)?;
    check_not_copying(state)?;
    check_no_stale_rows(state)?;
    let (cache, empty) = (&*state.system_cache, SystemTableCache::default());
    // All service levels, since their number is limited.
    let mut before = cache.select_tables(
        &[One.table(system::service_levels_v2::TABLE.id())],
        identity,
    );
    for mutation in mutations {
        before.copy_partition(cache, mutation);
    }
    let after = empty
        .with(&empty.difference(&before, WriteTime(0)))
        .with(mutations);
    let mut rows = change_of(before.difference(&after, at));
    if state.access.version() == One {
        check_version_1_rows(&after)?;
    } else if rows.is_empty() && !state.has_version_1_rows() {
        return Err(invalid(
            "this table only shows version 2 of roles and service levels; use DROP, ALTER or REVOKE",
        ));
    } else if stored_upgrade_state(cache)?.is_some() {
        rows.add(system::topology::clear_upgrade_state(&topology_key(), at));
    }
    Ok(rows)
}

/// The CIDR groups have only one version, which is always in force.
fn write_cidr_groups(
    mutations: &[Mutation],
    state: &ClusterState,
    at: WriteTime,
) -> Result<Rows, Group0Error> {
    let (table, empty) = (cidr_groups::TABLE.id(), SystemTableCache::default());
    if mutations.iter().any(|one| one.table != table) {
        return Err(invalid(
            "a batch cannot write to system_auth.cidr_groups and to other tables",
        ));
    }
    let before = state.system_cache.select_tables(&[table], identity);
    let after = empty
        .with(&empty.difference(&before, WriteTime(0)))
        .with(mutations);
    CidrGroups::check_rows(&after)?;
    Ok(change_of(before.difference(&after, at)))
}

/// Removes the first mutations, at least one. A frame has a command twice: as a Raft entry, and as rows.
fn take_command(mutations: &mut Vec<Mutation>, frame_max: usize) -> Rows {
    let mut left = COPY_BYTES_MAX.min(frame_max / 8);
    let fits = |one: &&Mutation| {
        let has_room = left > 0;
        left = left.saturating_sub(one.encoded_len());
        has_room
    };
    let count = mutations.iter().take(ENTRIES_MAX).take_while(fits).count();
    change_of(mutations.drain(..count).collect())
}

fn change_of(mutations: Vec<Mutation>) -> Rows {
    match Group0Rows::decoded(mutations) {
        Ok(rows) => rows.into(),
        Err(table) => unreachable!("table {table} is not a group 0 table"),
    }
}

fn enter(state: UpgradeState, at: WriteTime) -> Rows {
    system::topology::set_upgrade_state(&topology_key(), state, at)
}

fn invalid(message: impl Into<String>) -> Group0Error {
    SchemaError::invalid(message).into()
}
