//! Gives each new role an ID, by which a login tells its role from a later one of the same name. Pure.

use cql_types::WriteTime;
use node_cluster::{ClusterFeature, ClusterState, SystemTableCache};
use system_tables::system::{messina_role_ids, roles};
use system_tables::{Change, Group0, Group0Rows, TableError};

/// Adds and removes the IDs of the roles that `rows` create and drop, whether by a statement, an import or a write to version 1.
pub(super) fn with_role_ids(
    rows: Change<Group0>,
    state: &ClusterState,
    at: WriteTime,
) -> Result<Change<Group0>, TableError> {
    if !state.feature_enabled(ClusterFeature::RoleIds) {
        return Ok(rows);
    }
    let rows = Group0Rows::try_from(rows)?;
    let table = state.access.version().table(roles::TABLE.id());
    let mut changes = Vec::new();
    for mutation in rows.mutations().iter().filter(|one| one.table == table) {
        let roles::Key { role } = roles::TABLE.key_of(mutation)?;
        let mut after = SystemTableCache::default();
        after.copy_partition(&state.system_cache, mutation);
        after.apply(mutation);
        let (existed, exists) = (state.access.has_role(&role), after.has_rows(table));
        let key = messina_role_ids::Key { role };
        if exists && !existed {
            let row = messina_role_ids::Row { id: at.0 };
            changes.push(messina_role_ids::upsert(&key, &row, at));
        } else if existed && !exists {
            changes.push(messina_role_ids::delete_partition(&key, at));
        }
    }
    Ok(std::iter::once(Change::from(rows)).chain(changes).collect())
}
