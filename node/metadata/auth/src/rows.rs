//! From a change to the rows that make it, against the state of the moment.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_schema::{Delta, Diff, Schema, SchemaError, Table};
use cql_syntax::Permission;
use cql_types::WriteTime;
use system_tables::system::{
    role_attributes, role_members, role_permissions, roles, service_levels_v2,
};
use system_tables::{Change, Group0};

use crate::access::{Access, IDENTITY, LEVEL, OPTION, Role};
use crate::change::{AccessChange, Action, LevelOption, Password, RoleOptions};
use crate::error::AccessError;
use crate::network_change::Clauses;
use crate::permission::{Permissions, Resource};
use crate::service_level::ServiceLevel;
use crate::user::User;

/// With no more, the grants of all roles on a keyspace can go in the command that drops it.
pub(crate) const ROLES_MAX: usize = 10_000;
pub(crate) const LEVELS_MAX: usize = 8;

type Rows = Change<Group0>;

/// One command of a change.
#[derive(Debug, Default)]
pub struct AccessRows {
    /// None if there is nothing to change.
    pub rows: Rows,
    /// For the client.
    pub warnings: Vec<String>,
    /// Whether the change must be asked for again, for the rest. What is done until then only takes rights away.
    pub is_partial: bool,
}

impl AccessChange {
    /// The rows of its next command, which removes `removals_max` grants at most.
    ///
    /// # Errors
    /// The user may not make it, or it makes no sense in this state.
    pub fn rows(
        &self,
        user: Option<&User>,
        access: &Access,
        schema: &Schema,
        data_centers: &BTreeSet<&str>,
        removals_max: usize,
        at: WriteTime,
    ) -> Result<AccessRows, AccessError> {
        self.authorize(user, access)?;
        let mut writer = Writer {
            access,
            user,
            at,
            out: AccessRows::default(),
        };
        if let Action::CreateRole(options) | Action::AlterRole(options) = &self.action {
            let policy = user.and_then(User::network_policy);
            writer.out.warnings = options.network.validate(policy, access, data_centers)?;
        }
        if !self.is_noop(access)? {
            writer.change(self, schema, removals_max)?;
        }
        Ok(writer.finish())
    }

    /// Whether its condition fails. Rejects to make what exists.
    fn is_noop(&self, access: &Access) -> Result<bool, SchemaError> {
        let name = &*self.name;
        let (kind, exists) = match self.action {
            Action::MakeSuperuser(_) => return Ok(self.is_conditional && access.has_roles()),
            Action::AddIdentity(_) | Action::DropIdentity => {
                ("Identity", access.role_of_identity(name).is_some())
            }
            Action::CreateLevel(_) | Action::AlterLevel(_) | Action::DropLevel => {
                ("Service level", access.levels.contains_key(name))
            }
            _ => ("Role", access.roles.contains_key(name)),
        };
        let creates = matches!(
            self.action,
            Action::CreateRole(_) | Action::AddIdentity(_) | Action::CreateLevel(_)
        );
        if creates && exists && !self.is_conditional {
            return Err(SchemaError::invalid(format!("{kind} {name} already exists")).at(name));
        }
        Ok(self.is_conditional && creates == exists)
    }
}

/// The rights of whoever makes a keyspace, table or function, and the end of all rights on those that are dropped.
/// Those on a renamed table move to its new name.
pub fn permission_rows_for_schema_change(
    delta: &Delta,
    user: Option<&User>,
    access: &Access,
    at: WriteTime,
) -> Rows {
    let mut writer = Writer {
        access,
        user,
        at,
        out: AccessRows::default(),
    };
    for diff in &delta.keyspaces {
        match diff {
            Diff::Created(keyspace) => {
                writer.grant_to_creator(&Resource::Keyspace(Arc::clone(&keyspace.name)));
                writer.grant_to_creator(&Resource::FunctionsIn(Arc::clone(&keyspace.name)));
            }
            Diff::Dropped(keyspace) => writer.revoke_in_keyspace(&keyspace.name),
            Diff::Updated { .. } => {}
        }
    }
    for diff in &delta.tables {
        match diff {
            // The permissions on its base table govern it.
            Diff::Created(table) if table.view.is_some() || table.is_cdc_log() => {}
            Diff::Created(table) if table.is_standby_positions() => {}
            Diff::Created(table) => writer.grant_to_creator(&Resource::from(&**table)),
            Diff::Dropped(table) if delta.schema.keyspace(&table.keyspace).is_some() => {
                writer.revoke_from_all(&Resource::from(&**table))
            }
            Diff::Updated { before, after } if before.name != after.name => {
                writer.move_grants(before, after);
            }
            Diff::Dropped(_) | Diff::Updated { .. } => {}
        }
    }
    writer.follow(&delta.functions, |one| {
        Resource::function(&one.keyspace, one.signature())
    });
    writer.follow(&delta.aggregates, |one| {
        Resource::function(&one.keyspace, one.signature())
    });
    writer.finish().rows
}

fn check_not_native(resource: &Resource) -> Result<(), SchemaError> {
    match resource {
        Resource::FunctionsIn(keyspace) if &**keyspace == "system" => Err(SchemaError::invalid(
            "Altering permissions on builtin functions is not supported",
        )
        .at(keyspace)
        .help("they require no permissions")),
        _ => Ok(()),
    }
}

pub(crate) fn check_grantable(
    named: Permissions,
    resource: &Resource,
    schema: &Schema,
) -> Result<(), AccessError> {
    if let Resource::Table(keyspace, name) = resource
        && let Some(log) = schema.table(keyspace, name).filter(|one| one.is_cdc_log())
    {
        let error = SchemaError::invalid("A CDC log has the permissions of its base table")
            .at(name)
            .help(format!(
                "grant them on {keyspace}.{}",
                schema.base_of(log).name
            ));
        return Err(error.into());
    }
    let forbidden = named.without(Permissions::from_iter([
        Permission::Select,
        Permission::Alter,
    ]));
    if forbidden.is_empty() || !resource.is_system_data(schema) {
        return Ok(());
    }
    Err(
        AccessError::unauthorized(format!("{forbidden} cannot be granted on {resource}"))
            .help("system keyspaces support only SELECT and ALTER"),
    )
}

struct Writer<'a> {
    access: &'a Access,
    user: Option<&'a User>,
    at: WriteTime,
    out: AccessRows,
}

impl Writer<'_> {
    /// The rows, in the tables of the version that is in force.
    fn finish(self) -> AccessRows {
        let version = self.access.version();
        AccessRows {
            rows: self.out.rows.map_tables(|id| version.table(id)),
            ..self.out
        }
    }

    fn change(
        &mut self,
        change: &AccessChange,
        schema: &Schema,
        removals_max: usize,
    ) -> Result<(), AccessError> {
        let (access, name, at) = (self.access, &*change.name, self.at);
        let invalid = |message: String| Err(SchemaError::invalid(message).at(name).into());
        let new_role = Role {
            name: name.into(),
            ..Role::default()
        };
        match &change.action {
            Action::MakeSuperuser(hash) => {
                let options = RoleOptions {
                    password: hash.clone().map(Password::Imported),
                    can_login: Some(true),
                    is_superuser: Some(true),
                    network: Clauses::unrestricted(),
                    ..RoleOptions::default()
                };
                self.set_role(
                    access.roles.get(name).map_or(&new_role, |role| role),
                    &options,
                );
            }
            Action::CreateRole(_) if access.roles.size() >= ROLES_MAX => {
                return invalid(format!(
                    "the limit of {ROLES_MAX} roles is reached; drop some"
                ));
            }
            Action::CreateRole(options) => {
                self.set_role(&new_role, options);
                self.grant_to_creator(&Resource::Role(name.into()));
            }
            Action::AlterRole(options) => self.set_role(access.role(name)?, options),
            Action::DropRole
                if self
                    .user
                    .is_some_and(|user| user.login.direct_roles().contains(&name.into())) =>
            {
                return invalid("Cannot DROP primary role for current login".to_owned());
            }
            Action::DropRole => self.drop_role(access.role(name)?, removals_max),
            Action::GrantRole(role) => {
                for (member, of) in [(name, &**role), (role, name)] {
                    if access.inherits(&access.role(member)?.name, of) {
                        return invalid(format!("{member} is a member of {of}"));
                    }
                }
                self.warn_of_restrictions_in_grant(role, name);
                self.add(membership(role, name, true, at));
            }
            Action::RevokeRole(role)
                if access
                    .role(name)?
                    .member_of
                    .contains(&*access.role(role)?.name) =>
            {
                self.add(membership(role, name, false, at))
            }
            Action::RevokeRole(role) => {
                return invalid(format!("{name} is not a member of {role}"));
            }
            Action::Grant(named, resource) | Action::Revoke(named, resource) => {
                access.check_exists(resource, schema)?;
                let (role, grants) = (
                    access.role(name)?,
                    matches!(change.action, Action::Grant(..)),
                );
                // What an earlier version has granted can still be revoked.
                if grants || role.granted(resource).is_empty() {
                    check_not_native(resource)?;
                }
                if grants {
                    check_grantable(*named, resource, schema)?;
                }
                self.grant(role, resource, *named, grants);
            }
            Action::AddIdentity(role) => self.add(attribute(
                &access.role(role)?.name,
                &format!("{IDENTITY}{name}"),
                Some(""),
                at,
            )),
            Action::DropIdentity => match access.role_of_identity(name) {
                Some(role) => self.add(attribute(role, &format!("{IDENTITY}{name}"), None, at)),
                None => return invalid(format!("Identity {name} doesn't exist")),
            },
            Action::CidrGroup(change) => self.add(change.rows(&access.network, at)?),
            other => self.change_levels(name, other)?,
        }
        Ok(())
    }

    fn change_levels(&mut self, name: &str, action: &Action) -> Result<(), SchemaError> {
        let (access, at) = (self.access, self.at);
        let invalid = |message: String| Err(SchemaError::invalid(message).at(name));
        match action {
            Action::CreateLevel(_) if access.created_levels() >= LEVELS_MAX => {
                return invalid(format!(
                    "Can't create service level: the limit of {LEVELS_MAX} is reached; drop one"
                ));
            }
            Action::CreateLevel(options) => self.set_level(&ServiceLevel::new(name), options),
            Action::AlterLevel(options) => self.set_level(access.level(name)?, options),
            Action::DropLevel if name == ServiceLevel::DRIVER => {
                return invalid(
                    "The service level of drivers is built in: it can be altered, not dropped"
                        .to_owned(),
                );
            }
            Action::DropLevel => {
                let service_level = access.level(name)?.name.to_string();
                for role in access
                    .roles
                    .values()
                    .filter(|role| role.attributes.get(LEVEL) == Some(&service_level))
                {
                    self.add(attribute(&role.name, LEVEL, None, at));
                }
                self.add(service_levels_v2::delete_partition(
                    &service_levels_v2::Key { service_level },
                    at,
                ));
            }
            Action::Attach(level) => {
                let level = level
                    .as_deref()
                    .map(|level| access.level(level))
                    .transpose()?;
                self.add(attribute(
                    &access.role(name)?.name,
                    LEVEL,
                    level.map(|level| &*level.name),
                    at,
                ));
            }
            other => unreachable!("{other:?} is not a service level change"),
        }
        Ok(())
    }

    fn add(&mut self, rows: Rows) {
        self.out.rows.add(rows);
    }

    fn set_role(&mut self, role: &Role, options: &RoleOptions) {
        let hash = options.password.as_ref().map(|password| match password {
            Password::Hashed(hash) | Password::Imported(hash) => hash,
            Password::Generated | Password::Plain(_) => {
                unreachable!("a password is hashed before its change is proposed")
            }
        });
        let row = roles::Row {
            can_login: options.can_login.or(Some(role.can_login)),
            is_superuser: options.is_superuser.or(Some(role.is_superuser)),
            member_of: role.member_of.clone(),
            salted_hash: hash.or(role.hash.as_ref()).map(|hash| hash.0.clone()),
        };
        self.add(roles::upsert(
            &roles::Key {
                role: role.name.to_string(),
            },
            &row,
            self.at,
        ));
        self.add(
            options
                .network
                .rows(&role.name, &self.access.network, self.at),
        );
        self.warn_of_restrictions(&role.name, &row, &options.network);
        if let Some(custom) = &options.custom {
            let before = role
                .attributes
                .keys()
                .filter_map(|name| name.strip_prefix(OPTION));
            for name in before.chain(custom.keys().map(String::as_str)) {
                self.add(attribute(
                    &role.name,
                    &format!("{OPTION}{name}"),
                    custom.get(name).map(String::as_str),
                    self.at,
                ));
            }
        }
    }

    /// Tells the client where the restrictions of a role, as `row` and `clauses` leave it, have no effect.
    fn warn_of_restrictions(&mut self, role: &str, row: &roles::Row, clauses: &Clauses) {
        let (access, warnings) = (self.access, &mut self.out.warnings);
        let Some(policy) = self.user.and_then(User::network_policy) else {
            return;
        };
        let is_superuser = row.is_superuser == Some(true)
            || row.member_of.iter().any(|of| access.is_superuser(of));
        for clause in clauses.in_force(role, &access.network) {
            warnings.extend(
                policy
                    .why_unenforced(clause, is_superuser)
                    .map(str::to_owned),
            );
            if access
                .roles
                .values()
                .any(|one| one.member_of.contains(role))
            {
                warnings.push(format!(
                    "{} is not inherited; set it on the members of {role} too",
                    clause.words()
                ));
            }
        }
    }

    /// Tells the client of the restrictions that a grant of `role` to `member` gets around.
    fn warn_of_restrictions_in_grant(&mut self, role: &str, member: &str) {
        let (access, warnings) = (self.access, &mut self.out.warnings);
        let Some(policy) = self.user.and_then(User::network_policy) else {
            return;
        };
        for (clause, _) in access.network.of_role(role) {
            if !access.network.roles(clause).contains_key(member) {
                warnings.push(format!(
                    "{} is not inherited; set it on {member} too",
                    clause.words()
                ));
            }
        }
        for (clause, _) in access.network.of_role(member) {
            warnings.extend(
                policy
                    .why_unenforced(clause, access.is_superuser(role))
                    .map(str::to_owned),
            );
        }
    }

    fn drop_role(&mut self, role: &Role, removals_max: usize) {
        let (access, name, at, none) = (self.access, &*role.name, self.at, Permissions::default());
        let itself = Resource::Role(name.into());
        // Whatever the right to drop it may rest on goes last.
        let is_last = |other: &str| self.user.is_some_and(|user| user.has_role(other));
        let grants = role
            .grants
            .keys()
            .filter(|resource| ![&itself, &Resource::AllRoles].contains(resource))
            .map(|resource| grant(name, resource, none, at));
        let members = || {
            access
                .roles
                .values()
                .filter(|other| other.member_of.contains(name))
                .map(|other| &*other.name)
        };
        let removals = grants.chain(
            members()
                .filter(|member| !is_last(member))
                .map(|member| membership(name, member, false, at)),
        );
        let removals = Vec::from_iter(removals.take(removals_max));
        let key = roles::Key {
            role: name.to_owned(),
        };
        if removals.len() == removals_max {
            self.out.is_partial = true;
            self.add(roles::set_can_login(&key, false, at));
            return removals.into_iter().for_each(|rows| self.add(rows));
        }
        members().for_each(|member| self.add(membership(name, member, false, at)));
        role.member_of
            .iter()
            .for_each(|of| self.add(membership(of, name, false, at)));
        self.revoke_from_all(&itself);
        self.add(role_permissions::delete_partition(
            &role_permissions::Key {
                role: name.to_owned(),
            },
            at,
        ));
        self.add(role_attributes::delete_partition(
            &role_attributes::Key {
                role: name.to_owned(),
            },
            at,
        ));
        self.add(Clauses::unrestricted().rows(name, &access.network, at));
        self.add(roles::delete_partition(&key, at));
    }

    fn grant(&mut self, role: &Role, resource: &Resource, named: Permissions, gives: bool) {
        let before = role.granted(resource);
        let (after, redundant, how) = if gives {
            (before.with(named), named.within(before), "already")
        } else {
            (before.without(named), named.without(before), "not")
        };
        if !redundant.is_empty() {
            self.out.warnings.push(format!(
                "Role '{}' was {how} granted {redundant} on {resource}",
                role.name
            ));
        }
        if after != before {
            self.add(grant(&role.name, resource, after, self.at));
        }
    }

    /// An external user gains nothing, because a grant to a mapped role would reach all of its members.
    fn grant_to_creator(&mut self, resource: &Resource) {
        if let Some(user) = self.user.filter(|user| user.login.needs_permissions)
            && let Some(role) = user.login.own_role()
        {
            self.add(grant(role, resource, resource.applicable(), self.at));
        }
    }

    /// Gives new functions or aggregates to their creator, and ends all rights on dropped ones.
    fn follow<T>(&mut self, diffs: &[Diff<T>], resource: impl Fn(&T) -> Resource) {
        for diff in diffs {
            match diff {
                Diff::Created(one) => self.grant_to_creator(&resource(one)),
                Diff::Dropped(one) => self.revoke_from_all(&resource(one)),
                Diff::Updated { .. } => {}
            }
        }
    }

    /// No role gains a right: grants on the new name, which an import may have left without a table, end.
    fn move_grants(&mut self, before: &Table, after: &Table) {
        let (old, new) = (Resource::from(before), Resource::from(after));
        for role in self.access.roles.values() {
            let permissions = role.granted(&old);
            if permissions != role.granted(&new) {
                self.add(grant(&role.name, &new, permissions, self.at));
            }
        }
        self.revoke_from_all(&old);
    }

    fn revoke_from_all(&mut self, resource: &Resource) {
        for role in self
            .access
            .roles
            .values()
            .filter(|role| role.grants.contains_key(resource))
        {
            self.add(grant(&role.name, resource, Permissions::default(), self.at));
        }
    }

    fn revoke_in_keyspace(&mut self, keyspace: &str) {
        let itself = Resource::Keyspace(keyspace.into());
        for role in self.access.roles.values().filter(|role| {
            role.grants
                .keys()
                .any(|resource| resource.keyspace() == Some(keyspace))
        }) {
            // One range, however many tables: `/` is the last sign before `0`, and names have none before that.
            let [start, end] = ["", "0"].map(|behind| role_permissions::Clustering {
                resource: itself.path() + behind,
            });
            self.add(role_permissions::delete_range(
                &role_permissions::Key {
                    role: role.name.to_string(),
                },
                start..end,
                self.at,
            ));
        }
        self.revoke_from_all(&Resource::FunctionsIn(keyspace.into()));
    }

    fn set_level(&mut self, level: &ServiceLevel, options: &[LevelOption]) {
        let mut row = service_levels_v2::Row {
            shares: Some(level.shares),
            timeout: level.timeout,
            workload_type: level.workload,
        };
        for option in options {
            match *option {
                LevelOption::Timeout(timeout) => row.timeout = timeout,
                LevelOption::Workload(workload) => row.workload_type = workload,
                LevelOption::Shares(shares) => row.shares = Some(shares),
            }
        }
        self.add(service_levels_v2::upsert(
            &service_levels_v2::Key {
                service_level: level.name.to_string(),
            },
            &row,
            self.at,
        ));
    }
}

/// A role has just these permissions on a resource.
pub(crate) fn grant(
    role: &str,
    resource: &Resource,
    permissions: Permissions,
    at: WriteTime,
) -> Rows {
    let key = role_permissions::Key {
        role: role.to_owned(),
    };
    let row = role_permissions::Row {
        resource: resource.path(),
        permissions: permissions
            .iter()
            .map(|one| one.word().to_owned())
            .collect(),
    };
    if permissions.is_empty() {
        role_permissions::delete_row(&key, &row.clustering(), at)
    } else {
        role_permissions::upsert(&key, &row, at)
    }
}

pub(crate) fn membership(role: &str, member: &str, is_member: bool, at: WriteTime) -> Rows {
    let (of_member, of_role) = (
        roles::Key {
            role: member.to_owned(),
        },
        role_members::Key {
            role: role.to_owned(),
        },
    );
    let row = role_members::Row {
        member: member.to_owned(),
    };
    let (mut rows, reverse) = if is_member {
        (
            roles::add_member_of(&of_member, role, at),
            role_members::upsert(&of_role, &row, at),
        )
    } else {
        (
            roles::remove_member_of(&of_member, role, at),
            role_members::delete_row(&of_role, &row.clustering(), at),
        )
    };
    rows.add(reverse);
    rows
}

pub(crate) fn attribute(role: &str, name: &str, value: Option<&str>, at: WriteTime) -> Rows {
    let (key, name) = (
        role_attributes::Key {
            role: role.to_owned(),
        },
        name.to_owned(),
    );
    match value {
        Some(value) => role_attributes::upsert(
            &key,
            &role_attributes::Row {
                name,
                value: value.to_owned(),
            },
            at,
        ),
        None => role_attributes::delete_row(&key, &role_attributes::Clustering { name }, at),
    }
}
