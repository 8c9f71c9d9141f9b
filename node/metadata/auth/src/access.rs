//! All roles and service levels as an immutable value, read from their tables.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use cql_mutation::Mutation;
use cql_schema::{Schema, SchemaError};
use cql_syntax::Permission;
use node_env::ColdCollect as _;
use rpds::RedBlackTreeMapSync;
use system_tables::system::{
    messina_role_ids, network_permissions, role_attributes, role_permissions, roles,
    service_levels_v2, topology,
};
use system_tables::types::UpgradeState;
use system_tables::{TableError, TableReader};

use crate::cidr_groups::CidrGroups;
use crate::password::{DEFAULT_SUPERUSER, SaltedHash};
use crate::permission::{Permissions, Resource};
use crate::restrictions::Restrictions;
use crate::service_level::{EffectiveLevel, ServiceLevel};
use crate::signature;
use crate::version::{AccessVersion, stored_upgrade_state};

/// The attribute that names a role's service level.
pub(crate) const LEVEL: &str = "service_level";
/// What the attributes begin with that are entries of `OPTIONS`, and identities of certificates.
pub(crate) const OPTION: &str = "option:";
pub(crate) const IDENTITY: &str = "identity:";

/// Tells a role from every earlier one of its name. It is comparable only among the states of one running node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RoleId {
    /// A role from before the feature `role_ids` has none.
    stored: Option<i64>,
    /// The node numbers roles as they appear. That needs no feature, but misses a role that a snapshot replaces.
    number: u64,
}

/// A role, without what it inherits.
#[derive(Debug, Clone, Default)]
pub(crate) struct Role {
    pub(crate) name: Arc<str>,
    pub(crate) id: RoleId,
    pub(crate) can_login: bool,
    pub(crate) is_superuser: bool,
    pub(crate) member_of: BTreeSet<String>,
    pub(crate) hash: Option<SaltedHash>,
    pub(crate) attributes: BTreeMap<String, String>,
    pub(crate) grants: RedBlackTreeMapSync<Resource, Permissions>,
}

impl Role {
    pub(crate) fn granted(&self, resource: &Resource) -> Permissions {
        self.grants.get(resource).copied().unwrap_or_default()
    }
}

/// The roles and service levels of a cluster. A clone is cheap.
#[derive(Debug, Clone)]
pub struct Access {
    pub(crate) roles: RedBlackTreeMapSync<Arc<str>, Arc<Role>>,
    /// The built-in ones among them.
    pub(crate) levels: RedBlackTreeMapSync<Arc<str>, Arc<ServiceLevel>>,
    pub(crate) network: Restrictions,
    /// How many roles have a level.
    attachments: usize,
    /// The number of the role that has appeared last.
    last_number: u64,
    upgrade_state: UpgradeState,
}

impl Default for Access {
    fn default() -> Self {
        let levels = [ServiceLevel::DEFAULT, ServiceLevel::DRIVER]
            .map(|name| (name.into(), Arc::new(ServiceLevel::new(name))));
        Self {
            roles: RedBlackTreeMapSync::default(),
            levels: levels.into_iter().collect(),
            network: Restrictions::default(),
            attachments: 0,
            last_number: 0,
            upgrade_state: UpgradeState::Done,
        }
    }
}

impl Access {
    /// How far the upgrade from version 1 of its tables is.
    #[must_use]
    pub fn upgrade_state(&self) -> UpgradeState {
        self.upgrade_state
    }

    /// The tables that it is kept in.
    #[must_use]
    pub fn version(&self) -> AccessVersion {
        AccessVersion::at(self.upgrade_state)
    }

    /// Whether both share their memory, so that nothing has changed between them.
    #[must_use]
    pub fn is(&self, other: &Self) -> bool {
        self.roles.ptr_eq(&other.roles)
            && self.levels.ptr_eq(&other.levels)
            && self.network.is(&other.network)
    }

    /// Reads all of it.
    ///
    /// # Errors
    /// A table is damaged.
    pub fn load(tables: &impl TableReader) -> Result<Self, TableError> {
        let mut access = Self {
            upgrade_state: stored_upgrade_state(tables)?.unwrap_or(UpgradeState::Done),
            ..Self::default()
        };
        let tables = &access.version().reader(tables);
        access.load_levels(tables)?;
        access.network = Restrictions::load(tables)?;
        for (key, _) in roles::scan(tables)? {
            access.load_role(tables, key.role, None)?;
        }
        Ok(access)
    }

    /// Makes what was loaded whole the successor of `before`, so that the logins of its roles stay valid.
    #[must_use]
    pub fn replacing(mut self, before: &Self) -> Self {
        self.last_number = before.last_number;
        let loaded = std::mem::take(&mut self.roles);
        for (name, role) in &loaded {
            let mut role = Role::clone(role);
            role.id.number = self.number_role(before.number_of(name));
            self.roles.insert_mut(Arc::clone(name), Arc::new(role));
        }
        self
    }

    fn number_of(&self, name: &str) -> Option<u64> {
        self.roles.get(name).map(|role| role.id.number)
    }

    /// The number that a role had, or else a new one.
    fn number_role(&mut self, known: Option<u64>) -> u64 {
        known.unwrap_or_else(|| {
            self.last_number += 1;
            self.last_number
        })
    }

    /// Reads again what these mutations, of any tables, have changed.
    ///
    /// # Errors
    /// A table is damaged.
    pub fn reload(
        &self,
        tables: &impl TableReader,
        changed: &[&Mutation],
    ) -> Result<Self, TableError> {
        if changed.iter().any(|one| one.table == topology::TABLE.id())
            && stored_upgrade_state(tables)?.unwrap_or(UpgradeState::Done) != self.upgrade_state
        {
            return Ok(Self::load(tables)?.replacing(self));
        }
        let version = self.version();
        let tables = &version.reader(tables);
        let (mut access, mut resources) = (self.clone(), BTreeMap::new());
        access.network.reload(tables, version, changed)?;
        for mutation in changed {
            if mutation.table == version.table(service_levels_v2::TABLE.id()) {
                access.load_levels(tables)?;
            } else if mutation.table == messina_role_ids::TABLE.id()
                || (version.tables().contains(&mutation.table)
                    && mutation.table != version.table(network_permissions::TABLE.id()))
            {
                // The other tables have the same key.
                let Ok(roles::Key { role }) = roles::TABLE.key_of(mutation) else {
                    continue;
                };
                let update = &mutation.update;
                match resources.entry(role).or_insert(Some(Vec::new())) {
                    _ if mutation.table != version.table(role_permissions::TABLE.id()) => {}
                    Some(some) if update.deletion.is_none() && update.tombstones.is_empty() => {
                        some.append(&mut role_permissions::TABLE.places_of(mutation)?)
                    }
                    all => *all = None,
                }
            }
        }
        for (role, resources) in resources {
            access.load_role(tables, role, resources)?;
        }
        Ok(access)
    }

    fn load_levels(&mut self, tables: &impl TableReader) -> Result<(), TableError> {
        self.levels = Self::default().levels;
        for (key, row) in service_levels_v2::scan(tables)? {
            let level = ServiceLevel {
                name: key.service_level.into(),
                shares: row.shares.unwrap_or(ServiceLevel::SHARES_MAX),
                timeout: row.timeout,
                workload: row.workload_type,
            };
            self.levels
                .insert_mut(Arc::clone(&level.name), Arc::new(level));
        }
        Ok(())
    }

    /// Reads a role with all its grants, or only with these anew: who has made many tables has as many grants.
    fn load_role(
        &mut self,
        tables: &impl TableReader,
        role: String,
        changed: Option<Vec<role_permissions::Clustering>>,
    ) -> Result<(), TableError> {
        let name = Arc::<str>::from(&*role);
        let attachments = |role: &Role| usize::from(role.attributes.contains_key(LEVEL));
        self.attachments -= self
            .roles
            .get(&name)
            .map_or(0, |before| attachments(before));
        let Some(row) = roles::read(tables, &roles::Key { role: role.clone() })? else {
            self.roles.remove_mut(&name);
            return Ok(());
        };
        let id = messina_role_ids::read(tables, &messina_role_ids::Key { role: role.clone() })?;
        let attributes =
            role_attributes::read(tables, &role_attributes::Key { role: role.clone() })?;
        let (key, mut grants, mut rows) = (
            role_permissions::Key { role },
            RedBlackTreeMapSync::default(),
            Vec::new(),
        );
        match self.roles.get(&name).zip(changed) {
            None => rows = role_permissions::read(tables, &key)?,
            Some((before, clusterings)) => {
                grants = before.grants.clone();
                for clustering in clusterings {
                    rows.push(
                        role_permissions::read_row(tables, &key, &clustering)?
                            .unwrap_or_else(|| role_permissions::Row::new(clustering.resource)),
                    );
                }
            }
        }
        for row in rows {
            let granted: Permissions = Permission::all()
                .filter(|one| row.permissions.contains(one.word()))
                .collect();
            // Version 1 can hold Cassandra's spelling of a function, whose row REVOKE and DROP FUNCTION would miss.
            match Resource::from_path(&row.resource).filter(|one| one.path() == row.resource) {
                Some(resource) if granted.is_empty() => drop(grants.remove_mut(&resource)),
                Some(resource) => grants.insert_mut(resource, granted),
                None => {}
            }
        }
        let known = self.number_of(&name);
        let role = Role {
            name: Arc::clone(&name),
            id: RoleId {
                stored: id.map(|row| row.id),
                number: self.number_role(known),
            },
            can_login: row.can_login == Some(true),
            is_superuser: row.is_superuser == Some(true),
            member_of: row.member_of,
            hash: row.salted_hash.map(SaltedHash),
            attributes: attributes
                .into_iter()
                .map(|row| (row.name, row.value))
                .cold_collect(),
            grants,
        };
        self.attachments += attachments(&role);
        self.roles.insert_mut(name, Arc::new(role));
        Ok(())
    }

    /// The CIDR groups.
    #[must_use]
    pub fn cidr_groups(&self) -> &CidrGroups {
        &self.network.groups
    }

    /// Whether the first superuser was made.
    #[must_use]
    pub fn has_roles(&self) -> bool {
        !self.roles.is_empty()
    }

    /// Whether some role has a permission, so that some node has or had an authorizer. Costs a look at each role at worst.
    #[must_use]
    pub fn has_grants(&self) -> bool {
        self.roles.values().any(|role| !role.grants.is_empty())
    }

    /// Whether there is such a role.
    #[must_use]
    pub fn has_role(&self, name: &str) -> bool {
        self.roles.contains_key(name)
    }

    /// Whether there is such a role, and it may log in.
    #[must_use]
    pub fn can_login(&self, name: &str) -> bool {
        self.roles.get(name).is_some_and(|role| role.can_login)
    }

    /// Why a login by password has failed, for the operator alone. A name that is no role's is left out: it may be a password.
    #[must_use]
    pub fn login_failure_reason(&self, name: &str) -> String {
        match self.roles.get(name) {
            None => "no such role".to_owned(),
            Some(role) if !role.can_login => format!("role {name:?} does not have LOGIN = true"),
            Some(_) => format!("wrong password for role {name:?}"),
        }
    }

    /// Whether a role may log in with this password. Takes the time of one hash, whatever the response.
    #[must_use]
    pub fn verify_password(&self, name: &str, password: &[u8]) -> bool {
        // Hashes differ in cost. A name without one borrows that of some role, always the same, so time tells nothing.
        let hashes = self.roles.values().filter_map(|role| role.hash.as_ref());
        let decoy = hashes
            .min_by_key(|hash| BuildHasherDefault::<DefaultHasher>::new().hash_one((hash, name)));
        let own = self.roles.get(name).and_then(|role| role.hash.as_ref());
        own.or(decoy).is_some_and(|hash| hash.matches(password))
            && own.is_some()
            && self.can_login(name)
    }

    /// Whether the first superuser can log in with the password that everybody knows. Takes the time of one hash.
    #[must_use]
    pub fn has_default_password(&self) -> bool {
        self.can_login(DEFAULT_SUPERUSER)
            && self.verify_password(DEFAULT_SUPERUSER, DEFAULT_SUPERUSER.as_bytes())
    }

    /// Whether a role is still the same one, and may log in with the password that it had before.
    #[must_use]
    pub fn password_unchanged(&self, name: &str, before: &Self) -> bool {
        self.roles
            .get(name)
            .zip(before.roles.get(name))
            .is_some_and(|(now, before)| {
                now.can_login && now.id == before.id && now.hash == before.hash
            })
    }

    /// The role that the identity of a certificate was added to.
    #[must_use]
    pub fn role_of_identity(&self, identity: &str) -> Option<&str> {
        let attribute = format!("{IDENTITY}{identity}");
        Some(
            &self
                .roles
                .values()
                .find(|role| role.attributes.contains_key(&attribute))?
                .name,
        )
    }

    /// All service levels by name, the two built-in ones among them.
    pub fn levels(&self) -> impl Iterator<Item = &Arc<ServiceLevel>> {
        self.levels.values()
    }

    /// Whether some role has a level; until then there is nothing to divide.
    #[must_use]
    pub fn uses_levels(&self) -> bool {
        self.attachments > 0
    }

    /// How many levels were made by statements.
    pub(crate) fn created_levels(&self) -> usize {
        self.levels.size() - 2
    }

    /// The level of a connection: that of drivers if it only follows the cluster, else that of its roles, else the default.
    #[must_use]
    pub fn level_of(&self, roles: &[Arc<str>], is_control: bool) -> EffectiveLevel {
        let built_in = self.levels.get(if is_control {
            ServiceLevel::DRIVER
        } else {
            ServiceLevel::DEFAULT
        });
        self.attached_level(if is_control { &[] } else { roles })
            .or_else(|| EffectiveLevel::of(built_in.into_iter()))
            .unwrap_or_else(|| unreachable!("the built-in service levels always exist"))
    }

    pub(crate) fn attached_level(&self, roles: &[impl AsRef<str>]) -> Option<EffectiveLevel> {
        EffectiveLevel::of(
            self.roles_of_all(roles)
                .iter()
                .filter_map(|role| self.levels.get(role.attributes.get(LEVEL)?.as_str())),
        )
    }

    /// A role and all that are granted to it, directly or not, by name; none if it does not exist.
    pub(crate) fn roles_of(&self, name: &str) -> Vec<&Arc<Role>> {
        self.roles_of_all(&[name])
    }

    /// The union of [`Access::roles_of`] for several roles.
    pub(crate) fn roles_of_all(&self, names: &[impl AsRef<str>]) -> Vec<&Arc<Role>> {
        let mut found = BTreeMap::new();
        let mut pending: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
        while let Some(name) = pending.pop() {
            if let Some(role) = self.roles.get(name)
                && found.insert(name, role).is_none()
            {
                pending.extend(role.member_of.iter().map(String::as_str));
            }
        }
        found.into_values().collect()
    }

    /// Whether `member` is `role`, or inherits from it.
    pub(crate) fn inherits(&self, member: &str, role: &str) -> bool {
        self.roles_of(member).iter().any(|one| *one.name == *role)
    }

    /// Whether a role is a superuser, or was granted one.
    #[must_use]
    pub fn is_superuser(&self, name: &str) -> bool {
        self.roles_of(name).iter().any(|role| role.is_superuser)
    }

    /// Whether some role can log in as a superuser without an identity provider.
    #[must_use]
    pub fn has_local_superuser(&self, accepts_certificates: bool) -> bool {
        self.roles.iter().any(|(name, role)| {
            let has_credentials = accepts_certificates || role.hash.is_some();
            has_credentials && self.can_login(name) && self.is_superuser(name)
        })
    }

    /// Whether every role that could log in as a superuser before still can.
    #[must_use]
    pub fn keeps_superusers_of(&self, before: &Self) -> bool {
        let is_active =
            |access: &Self, name: &str| access.can_login(name) && access.is_superuser(name);
        self.roles.ptr_eq(&before.roles)
            || before
                .roles
                .keys()
                .all(|name| !is_active(before, name) || is_active(self, name))
    }

    /// No similar name is proposed: not everybody may know which roles there are.
    pub(crate) fn role(&self, name: &str) -> Result<&Arc<Role>, SchemaError> {
        self.roles
            .get(name)
            .ok_or_else(|| SchemaError::invalid(format!("Role {name} doesn't exist")).at(name))
    }

    pub(crate) fn level(&self, name: &str) -> Result<&Arc<ServiceLevel>, SchemaError> {
        self.levels.get(name).ok_or_else(|| {
            SchemaError::invalid(format!("Service level {name} doesn't exist"))
                .at(name)
                .did_you_mean(name, self.levels.keys().map(|name| &**name))
        })
    }

    pub(crate) fn check_exists(
        &self,
        resource: &Resource,
        schema: &Schema,
    ) -> Result<(), SchemaError> {
        let missing = match resource {
            Resource::Role(name) => Some(&**name).filter(|name| !self.roles.contains_key(*name)),
            Resource::Table(keyspace, name) => Some(&**name).filter(|name| {
                schema
                    .table(keyspace, name)
                    .is_none_or(|table| table.is_index())
            }),
            Resource::Function(keyspace, signature) => {
                (!signature::exists(schema, keyspace, signature)).then_some(&*signature.name)
            }
            other => other
                .keyspace()
                .filter(|name| schema.keyspace(name).is_none()),
        };
        missing.map_or(Ok(()), |name| {
            Err(SchemaError::invalid(format!("Resource {resource} doesn't exist")).at(name))
        })
    }
}
