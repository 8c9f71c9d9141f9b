//! Validates changes of restrictions and CIDR groups, and makes their rows.

use std::collections::{BTreeMap, BTreeSet};

use cql_schema::SchemaError;
use cql_types::WriteTime;
use system_tables::system_auth::cidr_groups;
use system_tables::{Change, Group0};

use crate::access::Access;
use crate::cidr_groups::CidrGroup;
use crate::error::AccessError;
use crate::origin::NetworkPolicy;
use crate::restrictions::{Clause, Names, Restrictions};
use crate::user::User;

/// The `ACCESS` clauses of a statement. An absent one changes nothing.
#[derive(Debug, Clone, Default)]
pub(crate) struct Clauses(BTreeMap<Clause, Names>);

impl Clauses {
    /// Adds a clause, and returns whether it contradicts an earlier one. As in Cassandra, two lists add up.
    pub(crate) fn add(&mut self, clause: Clause, names: Names) -> bool {
        let contradicts = self
            .0
            .get(&clause)
            .is_some_and(|earlier| earlier.is_empty() != names.is_empty());
        self.0.entry(clause).or_default().extend(names);
        contradicts
    }

    /// Returns the clauses that lift all restrictions.
    pub(crate) fn unrestricted() -> Self {
        Self(Clause::ALL.map(|clause| (clause, Names::new())).into())
    }

    /// Authorizes them for `ALTER ROLE`. Releases let everybody say `ALL` of an unrestricted role, which changes nothing.
    pub(crate) fn authorize(
        &self,
        user: &User,
        role: &str,
        access: &Access,
    ) -> Result<(), AccessError> {
        for (clause, names) in &self.0 {
            if !names.is_empty() || access.network.roles(*clause).contains_key(role) {
                user.check_superuser(&format!("alter {}", clause.words()))?;
            }
        }
        Ok(())
    }

    /// Checks the restrictions that a statement sets, and returns warnings.
    ///
    /// A restore has no `policy`. It keeps names that the cluster lacks, because the role would otherwise be lost or unrestricted.
    pub(crate) fn validate(
        &self,
        policy: Option<NetworkPolicy>,
        access: &Access,
        data_centers: &BTreeSet<&str>,
    ) -> Result<Vec<String>, SchemaError> {
        let mut warnings = Vec::new();
        for (clause, names) in self.0.iter().filter(|(_, names)| !names.is_empty()) {
            let off = policy.filter(|policy| policy.is_off(*clause));
            if let Some(why) = off.and_then(|policy| policy.why_unenforced(*clause, false)) {
                return Err(SchemaError::invalid(why));
            }
            match access.network.check_known(*clause, names, data_centers) {
                Err(error) if policy.is_none() => warnings.push(format!(
                    "the role keeps {}. {error}",
                    clause.describe(names)
                )),
                result => result?,
            }
        }
        Ok(warnings)
    }

    /// Returns the clauses that restrict a role after the statement.
    pub(crate) fn in_force(
        &self,
        role: &str,
        before: &Restrictions,
    ) -> impl Iterator<Item = Clause> {
        Clause::ALL.into_iter().filter(move |clause| {
            let names = self
                .0
                .get(clause)
                .or_else(|| before.roles(*clause).get(role));
            names.is_some_and(|names| !names.is_empty())
        })
    }

    pub(crate) fn rows(&self, role: &str, before: &Restrictions, at: WriteTime) -> Change<Group0> {
        self.0.iter().fold(Change::new(), |rows, (clause, names)| {
            rows.and(before.rows(*clause, role, names, at))
        })
    }
}

/// An operator's change of a CIDR group.
#[derive(Debug, Clone)]
pub enum CidrGroupChange {
    /// Creates the group, unless one of this name has other networks.
    Create(CidrGroup),
    /// Creates the group, or replaces its networks.
    Update(CidrGroup),
    /// Drops the group of this name. The roles that name it stay restricted.
    Drop(String),
}

impl CidrGroupChange {
    pub(crate) fn name(&self) -> &str {
        match self {
            Self::Create(group) | Self::Update(group) => &group.name,
            Self::Drop(name) => name,
        }
    }

    pub(crate) fn rows(
        &self,
        before: &Restrictions,
        at: WriteTime,
    ) -> Result<Change<Group0>, SchemaError> {
        let name = self.name();
        match (self, before.groups.by_name.get(name)) {
            (Self::Create(group), Some(existing)) if group != existing => {
                Err(SchemaError::invalid(format!(
                    "CIDR group {name} already exists with other networks"
                )))
            }
            (Self::Create(group) | Self::Update(group), _) => {
                before.groups.check_room(group)?;
                Ok(group.rows(at))
            }
            (Self::Drop(_), Some(_)) => Ok(cidr_groups::delete_partition(
                &cidr_groups::Key {
                    cidr_group: name.to_owned(),
                },
                at,
            )),
            (Self::Drop(_), None) => Err(SchemaError::invalid(format!(
                "CIDR group {} doesn't exist; see nodetool listcidrgroups",
                name.escape_debug()
            ))),
        }
    }
}
