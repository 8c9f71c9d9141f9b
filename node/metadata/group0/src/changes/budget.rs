//! The memory budget of schema and roles. Pure.
//!
//! ```text
//!  0 ─ keyspaces, tables, types, roles ─ max ─ roles ─ + 1/8 ─ changes by superusers ─ + 1/4
//! ```
//!
//! So whoever may create tables cannot block changes of roles, and whoever may create roles cannot block a superuser.

use cql_schema::SchemaError;
use node_auth::AccessVersion;
use node_cluster::{ClusterState, SystemTableCache};
use system_tables::{catalog, system, system_auth, system_schema};

/// The budget that a change counts against.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Budget {
    /// It adds no schema or role, or revokes permissions.
    #[default]
    Unbounded,
    Schema,
    Access,
    Superuser,
}

/// The bytes of the schema, and those of roles and service levels.
fn used(system_cache: &SystemTableCache) -> (usize, usize) {
    let keyspace = system_schema::tables::TABLE.declaration().keyspace;
    let tables = catalog::tables().iter();
    let details = [
        system::messina_aggregates::TABLE.id(),
        system::messina_constraints::TABLE.id(),
        system::messina_former_tables::TABLE.id(),
        system::messina_keyspace_annotations::TABLE.id(),
        system::messina_table_annotations::TABLE.id(),
    ];
    let schema = tables
        .filter(|table| table.declaration().keyspace == keyspace || details.contains(&table.id()));
    let access = [AccessVersion::One, AccessVersion::Two]
        .into_iter()
        .flat_map(AccessVersion::tables)
        .chain([
            system_auth::cidr_groups::TABLE.id(),
            system::messina_role_ids::TABLE.id(),
        ]);
    (
        schema
            .map(|table| system_cache.table_bytes(table.id()))
            .sum(),
        access.map(|table| system_cache.table_bytes(table)).sum(),
    )
}

/// Rejects a change that exceeds its budget. What is too large already may shrink.
pub(super) fn check_growth(
    budget: Budget,
    before: &SystemTableCache,
    after: &SystemTableCache,
    schema_max: usize,
) -> Result<(), SchemaError> {
    // A node with more memory may have let the schema grow beyond the limit of this one.
    let (counted_schema, reserve, remedy) = match budget {
        Budget::Unbounded => return Ok(()),
        Budget::Schema => (usize::MAX, 0, "drop tables, shorten comments"),
        Budget::Access => (
            schema_max,
            schema_max / 8,
            "ask a superuser, drop roles or tables",
        ),
        Budget::Superuser => (schema_max, schema_max / 4, "drop roles or tables"),
    };
    let count = |system_cache| {
        let (schema, access) = used(system_cache);
        schema.min(counted_schema) + access
    };
    let (bytes, max) = (count(after), schema_max.saturating_add(reserve));
    if bytes <= max || bytes <= count(before) {
        return Ok(());
    }
    Err(SchemaError::invalid(format!(
        "schema and roles would take {bytes} bytes, and this node has memory for {max}; {remedy}, or raise the `memory` option"
    )))
}

/// The bytes that are left for tablets beyond the usual number: all tablets may take as much as the schema.
pub(super) fn left_for_tablets(state: &ClusterState, schema_max: usize) -> usize {
    schema_max.saturating_sub(state.system_cache.table_bytes(system::tablets::TABLE.id()))
}
