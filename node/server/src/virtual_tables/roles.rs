//! `system_auth`: without this keyspace cqlsh prints the answer to no LIST.

use system_tables::system;
use system_tables::system_auth::{role_permissions, roles};

use super::view::{NodeView, Rows, RowsResult};

pub(super) fn add_roles(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    for (key, row) in system::roles::scan(&*view.state.system_cache)? {
        let row = roles::Row {
            can_login: row.can_login,
            is_superuser: row.is_superuser,
            member_of: row.member_of,
            salted_hash: row.salted_hash,
        };
        rows.add(roles::insert(
            &roles::Key { role: key.role },
            &row,
            view.now,
        ))?;
    }
    Ok(())
}

pub(super) fn add_permissions(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    for partition in system::role_permissions::scan(&*view.state.system_cache)? {
        let key = role_permissions::Key {
            role: partition.key.role,
        };
        for row in partition.rows {
            let row = role_permissions::Row {
                resource: row.resource,
                permissions: row.permissions,
            };
            rows.add(role_permissions::insert(&key, &row, view.now))?;
        }
    }
    Ok(())
}
