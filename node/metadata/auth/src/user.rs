//! Who has logged in, and what that role may do in one state of the cluster.

use std::cell::Cell;
use std::sync::Arc;

use cql_schema::{
    AlterTableAction, AnnotationTarget, Change, Schema, SchemaError, Signature, Table,
    is_staging_name,
};
use cql_syntax::Permission::{self, Alter, Create, Drop, Modify, Select};
use cql_types::{TableId, Uuid};
use system_tables::{
    system, system_distributed, system_schema, system_traces, system_virtual_schema,
};

use crate::access::{Access, Role, RoleId};
use crate::error::AccessError;
use crate::external::ExternalRoles;
use crate::origin::{NetworkDenial, NetworkPolicy, Origin};
use crate::permission::{Permissions, Resource, governing_name};
use crate::signature;

/// How many tables a user remembers its permissions on.
const RECENT_TABLES: usize = 8;

/// Who has logged in.
#[derive(Debug, Clone)]
pub struct Login {
    /// The name of the role. For an external user it is a label such as `ldap:ann`, which must never be looked up as a role.
    pub role: Arc<str>,
    /// The ID that its own role had at the login.
    pub role_id: Option<RoleId>,
    /// The roles of a user of an identity provider.
    pub external: Option<Arc<ExternalRoles>>,
    /// Where the client has connected. An operation of the node itself has none.
    pub origin: Option<Arc<Origin>>,
    /// Whether the node has an authorizer. Without one, permissions guard only the roles of a cluster that has some.
    pub needs_permissions: bool,
}

impl Login {
    /// The login of a local role, whose credentials were checked against `access`.
    #[must_use]
    pub fn new(role: Arc<str>, access: &Access, needs_permissions: bool) -> Self {
        Self {
            role_id: access.roles.get(&role).map(|role| role.id),
            role,
            external: None,
            origin: None,
            needs_permissions,
        }
    }

    /// Its own role, or the mapped roles of an external user.
    #[must_use]
    pub fn direct_roles(&self) -> Vec<Arc<str>> {
        match &self.external {
            Some(roles) => roles.get(),
            None => vec![Arc::clone(&self.role)],
        }
    }

    /// Whether its own role was dropped, and the name now belongs to another.
    #[must_use]
    pub fn is_of_former_role(&self, access: &Access) -> bool {
        let now = self.own_role().and_then(|name| access.roles.get(name));
        now.is_some_and(|role| Some(role.id) != self.role_id)
    }

    /// Its own role. An external user has none.
    pub(crate) fn own_role(&self) -> Option<&Arc<str>> {
        self.external.is_none().then_some(&self.role)
    }
}

/// A login with its rights in one state.
#[derive(Debug, Clone)]
pub struct User {
    /// Who it is.
    pub login: Login,
    /// With those that it inherits from; none if it was dropped, or may not log in any more.
    roles: Arc<[Arc<Role>]>,
    pub(crate) is_superuser: bool,
    /// The restriction because of which it has no roles.
    denial: Option<Arc<NetworkDenial>>,
    recent: [Cell<(TableId, Permissions)>; RECENT_TABLES],
}

impl User {
    /// Costs a look-up for each of its roles.
    #[must_use]
    pub fn new(login: Login, access: &Access) -> Self {
        // The roles of an external user can change at any moment, so they are read once.
        let direct = login.direct_roles();
        let denial = login
            .origin
            .as_ref()
            .and_then(|origin| origin.check(access, &direct).err());
        let is_valid = login.own_role().is_none_or(|role| access.can_login(role))
            && !login.is_of_former_role(access);
        let roles: Arc<[_]> = if denial.is_none() && is_valid {
            let roles = access.roles_of_all(&direct);
            roles.into_iter().cloned().collect()
        } else {
            Arc::default()
        };
        Self {
            login,
            is_superuser: roles.iter().any(|role| role.is_superuser),
            roles,
            denial: denial.map(Arc::new),
            recent: std::array::from_fn(|_| {
                Cell::new((TableId(Uuid::nil()), Permissions::default()))
            }),
        }
    }

    /// Whether one of its roles is a superuser.
    #[must_use]
    pub fn is_superuser(&self) -> bool {
        self.is_superuser
    }

    /// Whether it has a role, directly or not.
    pub(crate) fn has_role(&self, name: &str) -> bool {
        self.roles.iter().any(|role| *role.name == *name)
    }

    /// The policy of the node that the client is connected to.
    pub(crate) fn network_policy(&self) -> Option<NetworkPolicy> {
        self.login.origin.as_ref().map(|origin| origin.policy)
    }

    /// Rejects a role that could not log in now.
    ///
    /// # Errors
    /// `UNAUTHORIZED`.
    pub fn check_login(&self) -> Result<(), AccessError> {
        if self.roles.is_empty() {
            if let Some(denial) = &self.denial {
                return Err(AccessError::unauthorized(denial.to_string()));
            }
            return Err(AccessError::unauthorized(format!(
                "User {} is not permitted to log in any more",
                self.login.role
            )));
        }
        Ok(())
    }

    /// Whether [`User::check_table`] has lately allowed this.
    #[must_use]
    #[inline]
    pub fn was_allowed(&self, permission: Permission, table: &Table) -> bool {
        self.recent
            .iter()
            .map(Cell::get)
            .any(|(id, allowed)| id == table.id && allowed.contains(permission))
    }

    /// Rejects to read or write a table without the permission.
    ///
    /// # Errors
    /// `UNAUTHORIZED`.
    pub fn check_table(&self, permission: Permission, table: &Table) -> Result<(), AccessError> {
        let mut newest = (table.id, Permissions::from_iter([permission]));
        match permission {
            Select if is_public(table) => self.check_login()?,
            // Whoever may write to all keyspaces could else turn the audit off.
            Modify if table.id == system::config::TABLE.id() => {
                self.check_superuser("change options")?
            }
            Modify if table.is_superuser_writable() => {
                self.check_superuser("write to system tables")?
            }
            _ => self.check(permission, &Resource::guarding(permission, table))?,
        }
        for slot in &self.recent {
            newest = slot.replace(newest);
        }
        Ok(())
    }

    /// Rejects to call a user-defined function or aggregate without the permission.
    ///
    /// # Errors
    /// `UNAUTHORIZED`.
    pub fn check_execute(&self, keyspace: &str, signature: &Signature) -> Result<(), AccessError> {
        self.check(
            Permission::Execute,
            &Resource::function(keyspace, signature.clone()),
        )
    }

    /// Whether it may create functions in at least one keyspace.
    #[must_use]
    pub fn may_create_functions(&self) -> bool {
        self.permissions(&Resource::AllFunctions).contains(Create)
            || self.roles.iter().any(|role| {
                role.grants
                    .range(Resource::FunctionsIn(Arc::from(""))..)
                    .take_while(|(resource, _)| matches!(resource, Resource::FunctionsIn(_)))
                    .any(|(_, granted)| granted.contains(Create))
            })
    }

    /// Whether it sees the values of a table's masked columns.
    #[must_use]
    pub fn may_unmask(&self, table: &Table) -> bool {
        self.permissions(&Resource::governing(table))
            .contains(Permission::Unmask)
    }

    /// Rejects conditions on masked columns, by which their values could be guessed, without SELECT_MASKED or UNMASK.
    ///
    /// # Errors
    /// `UNAUTHORIZED`.
    pub fn check_masked_tests<'a>(
        &self,
        table: &Table,
        columns: impl Iterator<Item = &'a str>,
    ) -> Result<(), AccessError> {
        let columns = Vec::from_iter(columns);
        if columns.is_empty()
            || self.may_unmask(table)
            || self
                .permissions(&Resource::governing(table))
                .contains(Permission::SelectMasked)
        {
            return Ok(());
        }
        Err(AccessError::unauthorized(format!(
            "User {} has no UNMASK nor SELECT_MASKED permission on table {}.{}, cannot query masked columns [{}]",
            self.login.role,
            table.keyspace,
            governing_name(table),
            columns.join(", ")
        )))
    }

    pub(crate) fn permissions(&self, resource: &Resource) -> Permissions {
        if self.is_superuser || !self.login.needs_permissions {
            return Permissions::ALL;
        }
        // A permission on its keyspace must not show deleted rows, or values without their masks.
        if matches!(resource, Resource::Table(_, name) if is_staging_name(name)) {
            return Permissions::default();
        }
        let grants = resource
            .chain()
            .flat_map(|above| self.roles.iter().map(move |role| role.granted(&above)));
        grants.fold(Permissions::default(), Permissions::with)
    }

    pub(crate) fn check(
        &self,
        permission: Permission,
        resource: &Resource,
    ) -> Result<(), AccessError> {
        self.check_login()?;
        if self.permissions(resource).contains(permission) {
            return Ok(());
        }
        let (role, permission) = (&self.login.role, permission.word());
        Err(AccessError::unauthorized(format!(
            "User {role} has no {permission} permission on {resource} or any of its parents"
        )))
    }

    pub(crate) fn check_superuser(&self, action: &str) -> Result<(), AccessError> {
        if self.is_superuser {
            Ok(())
        } else {
            Err(AccessError::unauthorized(format!(
                "Only superusers can {action}"
            )))
        }
    }

    pub(crate) fn check_authorizer(&self) -> Result<(), AccessError> {
        if self.login.needs_permissions {
            return Ok(());
        }
        Err(
            SchemaError::invalid("Permissions are not supported by AllowAllAuthorizer")
                .help("set the option authorizer to CassandraAuthorizer")
                .into(),
        )
    }
}

/// Rejects a client of a node without logins.
pub(crate) fn logged_in(user: Option<&User>) -> Result<&User, AccessError> {
    let user = user.ok_or_else(|| {
        AccessError::unauthorized(
            "You have to be logged in and not anonymous to perform this request",
        )
        .help("set the option authenticator to PasswordAuthenticator")
    })?;
    user.check_login().map(|()| user)
}

/// Rejects what needs a permission on service levels. Without logins there are no permissions either.
pub(crate) fn check_levels(user: Option<&User>, permission: Permission) -> Result<(), AccessError> {
    user.map_or(Ok(()), |user| {
        user.check(permission, &Resource::AllServiceLevels)
    })
}

/// Rejects a change of the schema without the permission.
///
/// # Errors
/// `UNAUTHORIZED`.
pub fn check_schema_change(
    user: &User,
    change: &Change,
    schema: &Schema,
) -> Result<(), AccessError> {
    user.check_login()?;
    visit_permissions(change, schema, &|permission, resource| {
        user.check(permission, resource)
    })
}

/// Calls `check` with each permission that a change of the schema needs.
pub(crate) fn visit_permissions(
    change: &Change,
    schema: &Schema,
    check: &dyn Fn(Permission, &Resource) -> Result<(), AccessError>,
) -> Result<(), AccessError> {
    let (keyspace, name) = change.subject();
    let (home, own) = (schema.keyspace(keyspace), name.unwrap_or_default());
    // An index or view is part of its base table. If it is missing there is nothing to protect.
    let alter_base =
        |base: Option<&Table>| base.map_or(Ok(()), |base| check(Alter, &Resource::from(base)));
    let all_tables = Resource::AllTables(keyspace.into());
    let table = match schema.table(keyspace, own) {
        Some(table) => Resource::governing(table),
        None => Resource::Table(keyspace.into(), own.into()),
    };
    let define_function = |signature, or_replace| {
        if or_replace && signature::exists(schema, keyspace, &signature) {
            check(Alter, &Resource::function(keyspace, signature))
        } else {
            check(Create, &Resource::FunctionsIn(keyspace.into()))
        }
    };
    match change {
        Change::CreateKeyspace(_) => check(Create, &Resource::AllKeyspaces),
        Change::AlterKeyspace(_) => check(Alter, &Resource::Keyspace(keyspace.into())),
        Change::DropKeyspace(_) => check(Drop, &Resource::Keyspace(keyspace.into())),
        Change::CreateTable(_) | Change::CreateType(_) => check(Create, &all_tables),
        // To the clients of both names, it is a DROP and a CREATE.
        Change::AlterTable(alter) if matches!(alter.action, AlterTableAction::RenameTo { .. }) => {
            check(Alter, &table)?;
            check(Drop, &table)?;
            check(Create, &all_tables)
        }
        Change::AlterTable(_) | Change::CreateIndex(_) => check(Alter, &table),
        Change::DropIndex(_) => alter_base(
            home.and_then(|home| home.index(own))
                .map(|(base, _)| &**base),
        ),
        Change::CreateView(create) => {
            alter_base(schema.table_by_id(create.base).map(|base| &**base))
        }
        Change::AlterView(_) | Change::DropView(_) => {
            alter_base(schema.table(keyspace, own).map(|view| schema.base_of(view)))
        }
        Change::DropTable(_) => check(Drop, &table),
        Change::AlterType(_) => check(Alter, &all_tables),
        Change::CreateFunction(create) => {
            let types = create.arguments.iter().map(|(_, ty)| ty);
            define_function(
                signature::from_statement(keyspace, &create.name, types)?,
                create.or_replace,
            )
        }
        Change::CreateAggregate(create) => {
            define_function(
                signature::from_statement(keyspace, &create.name, &create.argument_types)?,
                create.or_replace,
            )?;
            let state = &create.state_type;
            let parts = [
                (
                    Some(&create.state_function),
                    Vec::from_iter([state].into_iter().chain(&create.argument_types)),
                ),
                (create.final_function.as_ref(), vec![state]),
                (create.reduce_function.as_ref(), vec![state, state]),
            ];
            let mut parts = parts
                .into_iter()
                .filter_map(|(name, types)| Some((name?, types)));
            parts.try_for_each(|(name, types)| {
                let signature = signature::from_statement(keyspace, name, types)?;
                check(
                    Permission::Execute,
                    &Resource::function(keyspace, signature),
                )
            })
        }
        Change::DropFunction(drop) | Change::DropAggregate(drop) => {
            let is_aggregate = matches!(change, Change::DropAggregate(_));
            match home.map_or(Ok(None), |home| home.signature_to_drop(drop, is_aggregate))? {
                Some(signature) => check(Drop, &Resource::function(keyspace, signature)),
                None => Ok(()),
            }
        }
        Change::DropType(_) => check(Drop, &all_tables),
        Change::Annotate(set) => match set.target {
            AnnotationTarget::Keyspace => check(Alter, &Resource::Keyspace(keyspace.into())),
            AnnotationTarget::Table(_) | AnnotationTarget::Column(..) => check(Alter, &table),
            AnnotationTarget::Type(_) | AnnotationTarget::Field(..) => check(Alter, &all_tables),
        },
    }
}

/// Whether everybody may read a table, because drivers, shells, copies and CDC libraries cannot do without it.
#[must_use]
pub fn is_public(table: &Table) -> bool {
    let keyspaces = [
        system_schema::tables::TABLE.declaration().keyspace,
        system_virtual_schema::tables::TABLE.declaration().keyspace,
    ];
    let tables = [
        system::built_views::TABLE.id(),
        system::index_info::TABLE.id(),
        system::local::TABLE.id(),
        system::messina_cluster::TABLE.id(),
        system::messina_columns::TABLE.id(),
        system::messina_pending_writes::TABLE.id(),
        system::messina_restores::TABLE.id(),
        system::messina_standby_tables::TABLE.id(),
        system::peers::TABLE.id(),
        system::peers_v2::TABLE.id(),
        system::size_estimates::TABLE.id(),
        system::table_conversions::TABLE.id(),
        system::table_estimates::TABLE.id(),
        system::unsupported_features::TABLE.id(),
        system::versions::TABLE.id(),
        system::cdc_streams::TABLE.id(),
        system::cdc_timestamps::TABLE.id(),
        system_distributed::cdc_generation_timestamps::TABLE.id(),
        system_distributed::cdc_streams_descriptions_v2::TABLE.id(),
        system_traces::sessions::TABLE.id(),
        system_traces::events::TABLE.id(),
    ];
    keyspaces.contains(&&*table.keyspace) || tables.contains(&table.id)
}
