//! Validates the rows of the version 1 tables, and finds those that the roles of a cluster lack.
//!
//! An import only adds. So it locks nobody out, and one that was interrupted is resumed by computing it again.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;

use cql_schema::{Schema, SchemaError};
use cql_types::WriteTime;
use system_tables::system::{
    network_permissions, role_attributes, role_members, role_permissions, roles, service_levels_v2,
};
use system_tables::{Change, Group0, TableError, TableReader};

use crate::access::{Access, IDENTITY, LEVEL, OPTION, Role};
use crate::error::AccessError;
use crate::password::SaltedHash;
use crate::permission::{Permissions, Resource};
use crate::plan::{check_text, is_timeout, level_name};
use crate::restrictions::{Clause, ROLE_PREFIX, Restrictions};
use crate::rows::{LEVELS_MAX, ROLES_MAX, attribute, check_grantable, grant, membership};
use crate::service_level::ServiceLevel;
use crate::version::AccessVersion;

/// A report describes so many invalid entries, each in so many characters, and counts the rest.
const PROBLEMS_MAX: usize = 50;
const PROBLEM_CHARS_MAX: usize = 600;

/// What an import adds, and what it cannot.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImportReport {
    /// New roles.
    pub roles: usize,
    /// New grants of a role to a role.
    pub memberships: usize,
    /// Pairs of role and resource with new permissions.
    pub grants: usize,
    /// New options, identities, network restrictions and attached service levels.
    pub attributes: usize,
    /// New service levels.
    pub service_levels: usize,
    /// Roles that the cluster has already. They keep their password, `LOGIN` and `SUPERUSER`.
    pub existing_roles: Vec<String>,
    /// Service levels that it has already. They keep their options.
    pub existing_service_levels: Vec<String>,
    /// How many entries are invalid.
    pub invalid: usize,
    /// The first of them. No hash is repeated.
    pub problems: Vec<String>,
}

impl ImportReport {
    /// Rejects tables with invalid entries.
    ///
    /// # Errors
    /// Lists them, and then the remedy.
    pub fn check(&self, remedy: &str) -> Result<(), SchemaError> {
        if self.invalid == 0 {
            return Ok(());
        }
        Err(SchemaError::invalid(format!(
            "invalid entries in the version 1 tables: {}\n  {}\n{remedy}",
            self.invalid,
            self.problems.join("\n  ")
        )))
    }

    fn note<T>(&mut self, kind: &str, name: &str, result: Result<T, impl Display>) -> Option<T> {
        if let Err(error) = &result {
            self.invalid += 1;
            if self.problems.len() < PROBLEMS_MAX {
                let text = format!("{kind} {name:?}: {error}");
                let shown = text.chars().filter(|one| !one.is_control());
                self.problems.push(shown.take(PROBLEM_CHARS_MAX).collect());
            }
        }
        result.ok()
    }
}

/// The next command of an import.
#[derive(Debug)]
pub struct Import {
    /// Of all that is left, not only of this command.
    pub report: ImportReport,
    /// Rows of version 2. None comes before the roles and service levels that it names.
    pub rows: Change<Group0>,
    /// The roles as they will be, as far as later entries are checked against them.
    merged: Access,
    /// The restrictions in the version 1 tables.
    restrictions: Restrictions,
    entries_left: usize,
    at: WriteTime,
}

/// Rejects version 1 rows that are invalid by themselves, whichever other rows there are.
///
/// # Errors
/// Names the rows.
pub fn check_version_1_rows(tables: &impl TableReader) -> Result<(), SchemaError> {
    let tables = &AccessVersion::One.reader(tables);
    let mut import = Import::new(&Access::default(), 0, WriteTime(0));
    import.add_subjects(tables).map_err(unreadable)?;
    role_attributes::scan(tables).map_err(unreadable)?;
    import
        .report
        .check("nothing was written, because these tables are in force")
}

#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn unreadable(error: TableError) -> SchemaError {
    SchemaError::invalid(format!("invalid row in version 1 of {error}"))
}

impl Import {
    /// Compares the version 1 tables with `access`, and makes the rows of `entries_max` valid entries at most.
    ///
    /// # Errors
    /// A row lacks a value, or has one that its column cannot have.
    pub fn next(
        tables: &impl TableReader,
        access: &Access,
        schema: &Schema,
        data_centers: &BTreeSet<&str>,
        entries_max: usize,
        at: WriteTime,
    ) -> Result<Self, SchemaError> {
        let tables = &AccessVersion::One.reader(tables);
        let mut import = Self::new(access, entries_max, at);
        import.add_subjects(tables).map_err(unreadable)?;
        import.add_relations(tables, schema).map_err(unreadable)?;
        import.check_restrictions(access, data_centers);
        Ok(import)
    }

    fn new(access: &Access, entries_max: usize, at: WriteTime) -> Self {
        Self {
            report: ImportReport::default(),
            rows: Change::new(),
            merged: access.clone(),
            restrictions: Restrictions::default(),
            entries_left: entries_max,
            at,
        }
    }

    fn add_subjects(&mut self, tables: &impl TableReader) -> Result<(), TableError> {
        self.restrictions = Restrictions::load(tables)?;
        for (key, _) in network_permissions::scan(tables)? {
            let role = key
                .role
                .strip_prefix(ROLE_PREFIX)
                .ok_or("the key must be 'roles/' and the name of a role");
            self.report.note("data centers of", &key.role, role);
        }
        for (key, row) in service_levels_v2::scan(tables)? {
            let added = self.add_level(&key, &row);
            self.report.note("service level", &key.service_level, added);
        }
        for (key, row) in roles::scan(tables)? {
            let added = self.add_role(&key, row);
            self.report.note("role", &key.role, added);
        }
        Ok(())
    }

    /// Reports the restrictions that will not work as they did. A new role keeps even those, so that it admits nobody else.
    fn check_restrictions(&mut self, before: &Access, data_centers: &BTreeSet<&str>) {
        for clause in Clause::ALL {
            for (role, names) in self.restrictions.roles(clause) {
                let checked = if before.has_role(role)
                    && before.network.roles(clause).get(role) != Some(names)
                {
                    Err(SchemaError::invalid(format!(
                        "the role exists already; give it {} with ALTER ROLE",
                        clause.describe(names)
                    )))
                } else {
                    self.merged
                        .role(role)
                        .and_then(|_| self.restrictions.check_known(clause, names, data_centers))
                };
                self.report.note("restriction of", role, checked);
            }
        }
    }

    fn add_relations(
        &mut self,
        tables: &impl TableReader,
        schema: &Schema,
    ) -> Result<(), TableError> {
        for (key, row) in roles::scan(tables)? {
            for role in &row.member_of {
                let added = self.add_membership(role, &key.role);
                self.report.note("membership of", &key.role, added);
            }
        }
        // Only `member_of` gives rights; this table is its index.
        for partition in role_members::scan(tables)? {
            for row in partition.rows {
                let (role, member) = (&partition.key.role, self.merged.roles.get(&*row.member));
                if member.is_none_or(|member| !member.member_of.contains(role)) {
                    let why = format!(
                        "it is in role_members of {role}, but its member_of does not make it a member"
                    );
                    self.report
                        .note("membership of", &row.member, Err::<(), _>(why));
                }
            }
        }
        for partition in role_permissions::scan(tables)? {
            for row in &partition.rows {
                let added = self.add_grant(&partition.key.role, row, schema);
                self.report.note("grant to", &partition.key.role, added);
            }
        }
        for partition in role_attributes::scan(tables)? {
            for row in partition.rows {
                let added = self.add_attribute(&partition.key.role, row);
                self.report.note("attribute of", &partition.key.role, added);
            }
        }
        Ok(())
    }

    fn add_level(
        &mut self,
        key: &service_levels_v2::Key,
        row: &service_levels_v2::Row,
    ) -> Result<(), SchemaError> {
        let name = level_name(check_text(&key.service_level)?.into())?;
        let max = ServiceLevel::SHARES_MAX;
        if row
            .shares
            .is_some_and(|shares| !(1..=max).contains(&shares))
        {
            return Err(SchemaError::invalid(format!(
                "shares must be from 1 to {max}"
            )));
        }
        if !row.timeout.is_none_or(is_timeout) {
            return Err(SchemaError::invalid(
                "its timeout must be whole milliseconds, up to 24h",
            ));
        }
        if self.merged.levels.contains_key(&name) {
            self.report
                .existing_service_levels
                .push(key.service_level.clone());
            return Ok(());
        }
        if self.merged.created_levels() >= LEVELS_MAX {
            return Err(SchemaError::invalid(format!(
                "the limit of {LEVELS_MAX} service levels is reached"
            )));
        }
        let level = Arc::new(ServiceLevel::new(&name));
        self.merged.levels.insert_mut(name, level);
        self.report.service_levels += 1;
        self.write(|at| service_levels_v2::upsert(key, row, at));
        Ok(())
    }

    /// A role with an invalid hash is added without a password: its members still need it.
    fn add_role(&mut self, key: &roles::Key, row: roles::Row) -> Result<(), SchemaError> {
        let name = Arc::<str>::from(check_text(&key.role)?);
        if self.merged.roles.contains_key(&name) {
            self.report.existing_roles.push(key.role.clone());
            return Ok(());
        }
        if self.merged.roles.size() >= ROLES_MAX {
            return Err(SchemaError::invalid(format!(
                "the limit of {ROLES_MAX} roles is reached"
            )));
        }
        let mut is_valid = |hash: &str| {
            self.report
                .note("password of", &name, SaltedHash::parse(hash))
                .is_some()
        };
        let row = roles::Row {
            salted_hash: row.salted_hash.filter(|hash| is_valid(hash)),
            member_of: Default::default(),
            ..row
        };
        self.put(Role {
            name,
            ..Role::default()
        });
        self.report.roles += 1;
        // They share the command of the role, so that it never exists without them.
        let mut restrictions = Change::new();
        for (clause, names) in self.restrictions.of_role(&key.role) {
            restrictions.add(self.merged.network.rows(clause, &key.role, names, self.at));
            self.report.attributes += 1;
        }
        self.write(|at| roles::upsert(key, &row, at).and(restrictions));
        Ok(())
    }

    fn add_membership(&mut self, role: &str, member: &str) -> Result<(), SchemaError> {
        self.merged.role(role)?;
        let before = self.merged.role(member)?;
        if before.member_of.contains(role) {
            return Ok(());
        }
        if self.merged.inherits(role, member) {
            return Err(SchemaError::invalid(format!(
                "{role} is a member of {member}, so this would be a cycle"
            )));
        }
        let mut after = Role::clone(before);
        after.member_of.insert(role.to_owned());
        self.put(after);
        self.report.memberships += 1;
        self.write(|at| membership(role, member, true, at));
        Ok(())
    }

    fn add_grant(
        &mut self,
        role: &str,
        row: &role_permissions::Row,
        schema: &Schema,
    ) -> Result<(), AccessError> {
        let resource = Resource::from_path(&row.resource)
            .ok_or_else(|| SchemaError::invalid(format!("unknown resource {}", row.resource)))?;
        if let Resource::Mbean(pattern) = &resource {
            check_text(pattern)?;
        }
        self.merged.check_exists(&resource, schema)?;
        let parse = |word: &String| {
            let found = resource.applicable().iter().find(|one| one.word() == word);
            found
                .ok_or_else(|| SchemaError::invalid(format!("{resource} has no permission {word}")))
        };
        let named: Permissions = row
            .permissions
            .iter()
            .map(parse)
            .collect::<Result<_, _>>()?;
        check_grantable(named, &resource, schema)?;
        let before = self.merged.role(role)?.granted(&resource);
        if before.with(named) != before {
            self.report.grants += 1;
            self.write(|at| grant(role, &resource, before.with(named), at));
        }
        Ok(())
    }

    fn add_attribute(&mut self, role: &str, row: role_attributes::Row) -> Result<(), SchemaError> {
        let before = self.merged.role(role)?;
        if before.attributes.contains_key(&row.name) {
            return Ok(());
        }
        check_text(&row.value)?;
        if row.name == LEVEL {
            self.merged.level(&row.value)?;
        } else if let Some(identity) = row.name.strip_prefix(IDENTITY) {
            if let Some(owner) = self.merged.role_of_identity(check_text(identity)?) {
                return Err(SchemaError::invalid(format!(
                    "the identity {identity} belongs to {owner}"
                )));
            }
        } else {
            check_text(row.name.strip_prefix(OPTION).unwrap_or(&row.name))?;
        }
        let mut after = Role::clone(before);
        self.report.attributes += 1;
        self.write(|at| attribute(role, &row.name, Some(&row.value), at));
        after.attributes.insert(row.name, row.value);
        self.put(after);
        Ok(())
    }

    fn put(&mut self, role: Role) {
        self.merged
            .roles
            .insert_mut(Arc::clone(&role.name), Arc::new(role));
    }

    fn write(&mut self, rows: impl FnOnce(WriteTime) -> Change<Group0>) {
        if let Some(left) = self.entries_left.checked_sub(1) {
            self.entries_left = left;
            self.rows.add(rows(self.at));
        }
    }
}
