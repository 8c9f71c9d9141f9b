//! Permissions, and the tree of resources that they are granted on.

use std::fmt;
use std::sync::Arc;

use cql_schema::cdc::LOG_SUFFIX;
use cql_schema::{KeyspaceKind, Schema, Signature, Table};
use cql_syntax::Permission::{
    self, Alter, Authorize, Create, Describe, Drop, Execute, Modify, Select, SelectMasked, Unmask,
};

use crate::signature;

/// A set of permissions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Permissions(u16);

impl Permissions {
    pub(crate) const ALL: Self = Self(u16::MAX);

    pub(crate) fn contains(self, permission: Permission) -> bool {
        self.0 & 1 << permission as u16 != 0
    }

    pub(crate) fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(crate) fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(crate) fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    pub(crate) fn within(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = Permission> {
        Permission::all().filter(move |one| self.contains(*one))
    }
}

impl FromIterator<Permission> for Permissions {
    fn from_iter<T: IntoIterator<Item = Permission>>(all: T) -> Self {
        Self(all.into_iter().fold(0, |bits, one| bits | 1 << one as u16))
    }
}

impl fmt::Display for Permissions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.iter().map(Permission::word)).join(", "))
    }
}

/// What a permission is granted on. One on a resource counts for all below it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Resource {
    AllKeyspaces,
    Keyspace(Arc<str>),
    AllTables(Arc<str>),
    Table(Arc<str>, Arc<str>),
    AllRoles,
    Role(Arc<str>),
    AllFunctions,
    FunctionsIn(Arc<str>),
    /// A function or an aggregate.
    Function(Arc<str>, Arc<Signature>),
    AllMbeans,
    Mbean(Arc<str>),
    AllServiceLevels,
}

impl From<&Table> for Resource {
    fn from(table: &Table) -> Self {
        Self::Table(Arc::clone(&table.keyspace), Arc::clone(&table.name))
    }
}

/// The name in [`Resource::governing`].
pub(crate) fn governing_name(table: &Table) -> Arc<str> {
    match table.name.strip_suffix(LOG_SUFFIX) {
        Some(base) if table.is_cdc_log() => base.into(),
        Some(_) | None => Arc::clone(&table.name),
    }
}

impl Resource {
    /// The table whose permissions apply to a table: itself, or the base table of a CDC log.
    pub(crate) fn governing(table: &Table) -> Self {
        Self::Table(Arc::clone(&table.keyspace), governing_name(table))
    }

    /// The table on which a role needs a permission in order to use it on `table`. A view is read with that of its base table.
    pub(crate) fn guarding(permission: Permission, table: &Table) -> Self {
        match table.view.as_ref().and_then(|view| view.materialized()) {
            Some(view) if matches!(permission, Select) => {
                Self::Table(Arc::clone(&table.keyspace), Arc::clone(&view.base_name))
            }
            Some(_) | None => Self::governing(table),
        }
    }

    pub(crate) fn function(keyspace: &str, signature: Signature) -> Self {
        Self::Function(keyspace.into(), Arc::new(signature))
    }

    /// Itself, and all above it.
    pub(crate) fn chain(&self) -> impl Iterator<Item = Self> + use<> {
        std::iter::successors(Some(self.clone()), |below| {
            Some(match below {
                Self::Table(keyspace, _) => Self::AllTables(Arc::clone(keyspace)),
                Self::AllTables(keyspace) => Self::Keyspace(Arc::clone(keyspace)),
                Self::Keyspace(_) => Self::AllKeyspaces,
                Self::Role(_) => Self::AllRoles,
                Self::Function(keyspace, _) => Self::FunctionsIn(Arc::clone(keyspace)),
                Self::FunctionsIn(_) => Self::AllFunctions,
                Self::Mbean(_) => Self::AllMbeans,
                Self::AllKeyspaces
                | Self::AllRoles
                | Self::AllFunctions
                | Self::AllMbeans
                | Self::AllServiceLevels => return None,
            })
        })
    }

    /// The keyspace that it goes with.
    pub(crate) fn keyspace(&self) -> Option<&str> {
        match self {
            Self::Keyspace(name)
            | Self::AllTables(name)
            | Self::Table(name, _)
            | Self::Function(name, _)
            | Self::FunctionsIn(name) => Some(name),
            _ => None,
        }
    }

    /// The permissions that can be granted on it.
    pub(crate) fn applicable(&self) -> Permissions {
        let all: &[Permission] = match self {
            Self::AllKeyspaces | Self::Keyspace(_) | Self::AllTables(_) => &[
                Create,
                Alter,
                Drop,
                Select,
                Modify,
                Authorize,
                Unmask,
                SelectMasked,
            ],
            Self::Table(..) => &[Alter, Drop, Select, Modify, Authorize, Unmask, SelectMasked],
            Self::AllRoles | Self::AllServiceLevels => &[Create, Alter, Drop, Authorize, Describe],
            Self::Role(_) => &[Alter, Drop, Authorize, Describe],
            Self::AllFunctions | Self::FunctionsIn(_) => &[Create, Alter, Drop, Authorize, Execute],
            Self::Function(..) => &[Alter, Drop, Authorize, Execute],
            Self::AllMbeans | Self::Mbean(_) => &[Select, Modify, Authorize, Describe, Execute],
        };
        all.iter().copied().collect()
    }

    /// Whether it is or lies in a system keyspace on which Cassandra grants only `SELECT` and `ALTER`: any but its virtual ones.
    pub(crate) fn is_system_data(&self, schema: &Schema) -> bool {
        let (Self::Keyspace(name) | Self::AllTables(name) | Self::Table(name, _)) = self else {
            return false;
        };
        !matches!(&**name, "system_views" | "system_virtual_schema")
            && schema
                .keyspace(name)
                .is_some_and(|keyspace| keyspace.kind != KeyspaceKind::User)
    }

    /// Its name in `system.role_permissions`.
    pub(crate) fn path(&self) -> String {
        match self {
            Self::AllKeyspaces => "data".to_owned(),
            Self::Keyspace(keyspace) => format!("data/{keyspace}"),
            Self::AllTables(keyspace) => format!("data/{keyspace}/*"),
            Self::Table(keyspace, table) => format!("data/{keyspace}/{table}"),
            Self::AllRoles => "roles".to_owned(),
            Self::Role(role) => format!("roles/{role}"),
            Self::AllFunctions => "functions".to_owned(),
            Self::FunctionsIn(keyspace) => format!("functions/{keyspace}"),
            Self::Function(keyspace, function) => {
                format!("functions/{keyspace}/{}", signature::to_path(function))
            }
            Self::AllMbeans => "mbean".to_owned(),
            Self::Mbean(pattern) => format!("mbean/{pattern}"),
            Self::AllServiceLevels => "service_levels".to_owned(),
        }
    }

    /// `None` for a resource of a later version, which grants nothing here.
    pub(crate) fn from_path(path: &str) -> Option<Self> {
        Some(match path.split_once('/') {
            None => [
                Self::AllKeyspaces,
                Self::AllRoles,
                Self::AllFunctions,
                Self::AllMbeans,
                Self::AllServiceLevels,
            ]
            .into_iter()
            .find(|root| root.path() == path)?,
            Some(("data", rest)) => match rest.split_once('/') {
                None => Self::Keyspace(rest.into()),
                Some((keyspace, "*")) => Self::AllTables(keyspace.into()),
                Some((keyspace, table)) => Self::Table(keyspace.into(), table.into()),
            },
            Some(("roles", role)) => Self::Role(role.into()),
            Some(("functions", rest)) => match rest.split_once('/') {
                None => Self::FunctionsIn(rest.into()),
                Some((keyspace, function)) => {
                    Self::function(keyspace, signature::from_path(function)?)
                }
            },
            Some(("mbean", pattern)) => Self::Mbean(pattern.into()),
            Some(_) => return None,
        })
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AllKeyspaces => f.write_str("<all keyspaces>"),
            Self::Keyspace(keyspace) => write!(f, "<keyspace {keyspace}>"),
            Self::AllTables(keyspace) => write!(f, "<all tables in {keyspace}>"),
            Self::Table(keyspace, table) => write!(f, "<table {keyspace}.{table}>"),
            Self::AllRoles => f.write_str("<all roles>"),
            Self::Role(role) => write!(f, "<role {role}>"),
            Self::AllFunctions => f.write_str("<all functions>"),
            Self::FunctionsIn(keyspace) => write!(f, "<all functions in {keyspace}>"),
            Self::Function(keyspace, function) => {
                let (name, types) = (&function.name, function.argument_types.join(", "));
                write!(f, "<function {keyspace}.{name}({types})>")
            }
            Self::AllMbeans => f.write_str("<all mbeans>"),
            Self::Mbean(pattern) => write!(f, "<mbean {pattern}>"),
            Self::AllServiceLevels => f.write_str("<all service levels>"),
        }
    }
}
