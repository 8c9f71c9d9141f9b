//! The data centers and CIDR groups of each restricted role, and their tables.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_mutation::Mutation;
use cql_schema::SchemaError;
use cql_types::WriteTime;
use rpds::RedBlackTreeMapSync;
use system_tables::system::{cidr_permissions, network_permissions};
use system_tables::system_auth::cidr_groups;
use system_tables::{Change, Group0, TableError, TableReader};

use crate::cidr_groups::CidrGroups;
use crate::version::AccessVersion;

/// Cassandra keys `network_permissions` by the resource of a role, and `cidr_permissions` by its name.
pub(crate) const ROLE_PREFIX: &str = "roles/";

/// Data centers or CIDR groups. As in Cassandra's tables, an empty set restricts nothing.
pub(crate) type Names = BTreeSet<String>;

/// The two clauses that restrict a role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Clause {
    DataCenters,
    Cidrs,
}

impl Clause {
    pub(crate) const ALL: [Self; 2] = [Self::DataCenters, Self::Cidrs];

    pub(crate) fn words(self) -> &'static str {
        match self {
            Self::DataCenters => "ACCESS TO DATACENTERS",
            Self::Cidrs => "ACCESS FROM CIDRS",
        }
    }

    /// Returns the clause in CQL.
    pub(crate) fn describe(self, names: &Names) -> String {
        let quoted = names
            .iter()
            .map(|name| format!("'{}'", name.replace('\'', "''")));
        format!("{} {{{}}}", self.words(), Vec::from_iter(quoted).join(", "))
    }
}

/// The restrictions of all roles. A clone is cheap.
#[derive(Debug, Clone, Default)]
pub(crate) struct Restrictions {
    data_centers: RedBlackTreeMapSync<String, Names>,
    cidrs: RedBlackTreeMapSync<String, Names>,
    pub(crate) groups: Arc<CidrGroups>,
}

impl Restrictions {
    pub(crate) fn load(tables: &impl TableReader) -> Result<Self, TableError> {
        let mut all = Self {
            groups: Arc::new(CidrGroups::load(tables)?),
            ..Self::default()
        };
        for (key, row) in network_permissions::scan(tables)? {
            all.put(Clause::DataCenters, &key.role, row.dcs);
        }
        for (key, row) in cidr_permissions::scan(tables)? {
            all.put(Clause::Cidrs, &key.role, row.cidr_groups);
        }
        Ok(all)
    }

    pub(crate) fn is(&self, other: &Self) -> bool {
        self.data_centers.ptr_eq(&other.data_centers)
            && self.cidrs.ptr_eq(&other.cidrs)
            && Arc::ptr_eq(&self.groups, &other.groups)
    }

    /// Reads again what these mutations, of any tables, have changed.
    pub(crate) fn reload(
        &mut self,
        tables: &impl TableReader,
        version: AccessVersion,
        changed: &[&Mutation],
    ) -> Result<(), TableError> {
        if changed
            .iter()
            .any(|one| one.table == cidr_groups::TABLE.id())
        {
            self.groups = Arc::new(CidrGroups::load(tables)?);
        }
        let [of_data_centers, of_cidrs] = [
            network_permissions::TABLE.id(),
            cidr_permissions::TABLE.id(),
        ]
        .map(|id| version.table(id));
        for mutation in changed {
            if mutation.table == of_data_centers
                && let Ok(key) =
                    network_permissions::TABLE.key_of::<network_permissions::Key>(mutation)
            {
                let row = network_permissions::read(tables, &key)?;
                self.put(Clause::DataCenters, &key.role, row.and_then(|row| row.dcs));
            } else if mutation.table == of_cidrs
                && let Ok(key) = cidr_permissions::TABLE.key_of::<cidr_permissions::Key>(mutation)
            {
                let row = cidr_permissions::read(tables, &key)?;
                self.put(
                    Clause::Cidrs,
                    &key.role,
                    row.and_then(|row| row.cidr_groups),
                );
            }
        }
        Ok(())
    }

    fn put(&mut self, clause: Clause, key: &str, names: Option<Names>) {
        let (roles, role) = match clause {
            Clause::DataCenters => (&mut self.data_centers, key.strip_prefix(ROLE_PREFIX)),
            Clause::Cidrs => (&mut self.cidrs, Some(key)),
        };
        match (role, names.filter(|names| !names.is_empty())) {
            (Some(role), Some(names)) => roles.insert_mut(role.to_owned(), names),
            (Some(role), None) => drop(roles.remove_mut(role)),
            (None, _) => {}
        }
    }

    /// Returns the roles that a clause restricts. None of their sets is empty.
    pub(crate) fn roles(&self, clause: Clause) -> &RedBlackTreeMapSync<String, Names> {
        match clause {
            Clause::DataCenters => &self.data_centers,
            Clause::Cidrs => &self.cidrs,
        }
    }

    pub(crate) fn of_role<'a>(
        &'a self,
        role: &'a str,
    ) -> impl Iterator<Item = (Clause, &'a Names)> {
        Clause::ALL
            .into_iter()
            .filter_map(move |clause| Some((clause, self.roles(clause).get(role)?)))
    }

    /// Returns the rows that give a role these names. A role that stays unrestricted needs none, and so no cluster feature.
    pub(crate) fn rows(
        &self,
        clause: Clause,
        role: &str,
        names: &Names,
        at: WriteTime,
    ) -> Change<Group0> {
        let names = (!names.is_empty()).then(|| names.clone());
        if self.roles(clause).get(role) == names.as_ref() {
            return Change::new();
        }
        let resource = network_permissions::Key {
            role: format!("{ROLE_PREFIX}{role}"),
        };
        let name = cidr_permissions::Key {
            role: role.to_owned(),
        };
        match (clause, names) {
            (Clause::DataCenters, None) => network_permissions::delete_partition(&resource, at),
            (Clause::DataCenters, dcs) => {
                network_permissions::upsert(&resource, &network_permissions::Row { dcs }, at)
            }
            (Clause::Cidrs, None) => cidr_permissions::delete_partition(&name, at),
            (Clause::Cidrs, cidr_groups) => {
                cidr_permissions::upsert(&name, &cidr_permissions::Row { cidr_groups }, at)
            }
        }
    }

    /// Rejects the names that the cluster does not have.
    pub(crate) fn check_known(
        &self,
        clause: Clause,
        names: &Names,
        data_centers: &BTreeSet<&str>,
    ) -> Result<(), SchemaError> {
        let mut names = names.iter();
        let problem = match clause {
            Clause::DataCenters => names
                .find(|name| !data_centers.contains(name.as_str()))
                .map(|name| {
                    let known = Vec::from_iter(data_centers.iter().copied()).join(", ");
                    format!("Data center {name} doesn't exist; the cluster has {known}")
                }),
            Clause::Cidrs => names
                .find(|name| !self.groups.by_name.contains_key(*name))
                .map(|name| {
                    format!(
                        "CIDR group {name} doesn't exist; create it with nodetool updatecidrgroup"
                    )
                }),
        };
        problem.map_or(Ok(()), |why| Err(SchemaError::invalid(why)))
    }
}
