//! The resources that authorization checks, as the audit log names them.

use std::cell::RefCell;
use std::sync::Arc;

use cql_schema::{AlterTableAction, Change, Column, Schema, Table, is_staging_name};
use cql_syntax::Permission;
use system_tables::system;

use crate::permission::Resource;
use crate::user::visit_permissions;

/// What one check was about.
#[derive(Debug)]
pub struct CheckedResource {
    /// The keyspace that it is or lies in.
    pub keyspace: Arc<str>,
    /// The resource's name, those in the statement, and those of the tables that the statement alters through it. A keyspace has none.
    pub names: Vec<Arc<str>>,
    /// Whether no grant would have been enough.
    pub needs_superuser: bool,
}

/// Whether only a superuser may use a permission on a table.
#[must_use]
pub fn needs_superuser(permission: Permission, table: &Table) -> bool {
    let is_protected = table.is_superuser_writable() || table.id == system::config::TABLE.id();
    (matches!(permission, Permission::Modify) && is_protected) || is_staging_name(&table.name)
}

impl CheckedResource {
    /// The resource that [`User::check_table`](crate::User::check_table) checks.
    #[must_use]
    pub fn of_table(permission: Permission, table: &Table, schema: &Schema) -> Self {
        let mut names = Vec::from_iter(table_name(&Resource::guarding(permission, table)));
        names.extend([&schema.base_of(table).name, &table.name].map(Arc::clone));
        names.dedup();
        Self {
            keyspace: Arc::clone(&table.keyspace),
            names,
            needs_superuser: needs_superuser(permission, table),
        }
    }

    /// The resource that [`check_schema_change`](crate::check_schema_change) checks.
    #[must_use]
    pub fn of_change(change: &Change, schema: &Schema) -> Self {
        let (keyspace, name) = change.subject();
        let checked = RefCell::new(Vec::<Arc<str>>::new());
        // An invalid statement is recorded under its own name.
        let _is_valid = visit_permissions(change, schema, &|_, resource| {
            checked.borrow_mut().extend(table_name(resource));
            Ok(())
        });
        let mut names = checked.into_inner();
        names.extend(name.map(Arc::from));
        if let Change::AlterTable(alter) = change
            && let AlterTableAction::RenameTo { name } = &alter.action
        {
            names.push(name.as_str().into());
        }
        let home = schema.keyspace(keyspace).into_iter();
        let tables = home.flat_map(|home| home.tables.values());
        let tables = tables.filter(|table| !table.is_cdc_log());
        let altered = tables.filter(|table| table.columns().iter().any(|one| alters(change, one)));
        names.extend(altered.map(|table| Arc::clone(&table.name)));
        Self {
            keyspace: keyspace.into(),
            names,
            needs_superuser: false,
        }
    }
}

fn table_name(resource: &Resource) -> Option<Arc<str>> {
    let Resource::Table(_, name) = resource else {
        return None;
    };
    Some(Arc::clone(name))
}

/// Whether a change alters the mask or the type of a column of its keyspace, without naming the table.
fn alters(change: &Change, column: &Column) -> bool {
    if let Change::CreateFunction(create) = change {
        let mask = column.mask.as_ref();
        mask.is_some_and(|mask| mask.user_types.is_some() && mask.function == create.name)
    } else if let Change::AlterType(alter) = change {
        column.ty.references_udt(&alter.keyspace, &alter.name)
    } else {
        false
    }
}
