//! The generated code's declarations of tables, types and keyspaces, and their conversion to schema objects.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_schema::{
    Annotations, Column, ColumnKind, ColumnNumber, TableOptions, TableParts, TablePartsError,
};
use cql_types::{
    ComponentOrder, CqlType, Partitioner, TableId, TypeParseError, UdtType, Uuid, parse_type,
};

/// A table as the generated code declares it.
#[derive(Clone, Copy, Debug)]
pub struct TableDeclaration {
    /// The keyspace's name.
    pub keyspace: &'static str,
    /// Name without the keyspace.
    pub name: &'static str,
    /// Its id, the same on all nodes and in all versions.
    pub id: Uuid,
    /// Its documentation.
    pub comment: &'static str,
    /// The version that introduced it, from 1.
    pub since: u32,
    /// Seconds for which tombstones are kept; none for the default.
    pub gc_grace_s: Option<u32>,
    /// Seconds after which its cells expire; none for never.
    pub default_ttl_s: Option<u32>,
    /// CQL's property; empty for the default.
    pub caching: &'static [(&'static str, &'static str)],
    /// The number under which each node stores it; none for virtual tables.
    pub space: Option<u32>,
    /// How its keys become tokens.
    pub partitioner: Partitioner,
    /// The user-defined types of all keyspaces.
    pub user_types: &'static [TypeDeclaration],
    /// Its columns: partition key, clustering key, static, regular, retired.
    pub columns: &'static [ColumnDeclaration],
}

/// A column of a [`TableDeclaration`].
#[derive(Clone, Copy, Debug)]
pub struct ColumnDeclaration {
    name: &'static str,
    ty: &'static str,
    role: Role,
    on_disk: bool,
}

#[derive(Clone, Copy, Debug)]
enum Role {
    Partition,
    Clustering(ComponentOrder),
    Static(u16),
    Regular(u16),
    Retired(u16),
}

impl ColumnDeclaration {
    const fn new(name: &'static str, ty: &'static str, role: Role) -> Self {
        Self {
            name,
            ty,
            role,
            on_disk: false,
        }
    }

    /// A column of the partition key.
    #[must_use]
    pub const fn partition(name: &'static str, ty: &'static str) -> Self {
        Self::new(name, ty, Role::Partition)
    }

    /// A column of the clustering key.
    #[must_use]
    pub const fn clustering(name: &'static str, ty: &'static str, order: ComponentOrder) -> Self {
        Self::new(name, ty, Role::Clustering(order))
    }

    /// A static column with its number.
    #[must_use]
    pub const fn of_partition(number: u16, name: &'static str, ty: &'static str) -> Self {
        Self::new(name, ty, Role::Static(number))
    }

    /// A regular column with its number.
    #[must_use]
    pub const fn of_row(number: u16, name: &'static str, ty: &'static str) -> Self {
        Self::new(name, ty, Role::Regular(number))
    }

    /// A column that once was; its number stays taken.
    #[must_use]
    pub const fn retired(number: u16, name: &'static str, ty: &'static str) -> Self {
        Self::new(name, ty, Role::Retired(number))
    }

    /// Leaves the values of the column out of what a node keeps in memory.
    #[must_use]
    pub const fn on_disk(self) -> Self {
        Self {
            on_disk: true,
            ..self
        }
    }

    fn number(self) -> Option<u16> {
        match self.role {
            Role::Partition | Role::Clustering(_) => None,
            Role::Static(number) | Role::Regular(number) | Role::Retired(number) => Some(number),
        }
    }
}

/// A user-defined type.
#[derive(Clone, Copy, Debug)]
pub struct TypeDeclaration {
    /// The keyspace that declares it.
    pub keyspace: &'static str,
    /// Name without the keyspace.
    pub name: &'static str,
    /// The names and types of its fields.
    pub fields: &'static [(&'static str, &'static str)],
}

/// A keyspace.
#[derive(Clone, Copy, Debug)]
pub struct KeyspaceDeclaration {
    /// Name, without quotes.
    pub name: &'static str,
    /// CQL's replication map.
    pub replication: &'static [(&'static str, &'static str)],
    /// Are its writes logged?
    pub durable_writes: bool,
}

/// A declaration that makes no schema object: a mistake of the generator, found by a test that builds all tables.
#[derive(Clone, Debug, thiserror::Error)]
pub enum DeclarationError {
    /// A type that cannot be read.
    #[error("cannot parse the type of `{name}`: {source}")]
    Type {
        /// The column or field.
        name: &'static str,
        /// The parser's words.
        source: TypeParseError,
    },
    /// Columns that make no table.
    #[error("invalid table definition: {0}")]
    Columns(TablePartsError),
}

impl TableDeclaration {
    /// The schema object.
    ///
    /// # Errors
    /// [`DeclarationError`] if the generator and the schema disagree.
    pub fn build(&self) -> Result<cql_schema::Table, DeclarationError> {
        let types = user_types(self.user_types, self.keyspace)?;
        let mut columns = Vec::with_capacity(self.columns.len());
        let mut positions = [0_u16; 2];
        for column in self.columns {
            let (kind, order, key) = match column.role {
                Role::Partition => (ColumnKind::PartitionKey, ComponentOrder::Asc, Some(0)),
                Role::Clustering(order) => (ColumnKind::Clustering, order, Some(1)),
                Role::Static(_) => (ColumnKind::Static, ComponentOrder::Asc, None),
                Role::Regular(_) => (ColumnKind::Regular, ComponentOrder::Asc, None),
                Role::Retired(_) => continue,
            };
            let mut position = 0;
            if let Some(next) = key.and_then(|key: usize| positions.get_mut(key)) {
                position = *next;
                *next += 1;
            }
            columns.push(Column {
                name: Arc::from(column.name),
                ty: column_type(column.name, column.ty, &types)?,
                kind,
                number: column.number().map_or(ColumnNumber::KEY, ColumnNumber),
                position,
                order,
                void_until: None,
                mask: None,
                constraints: Vec::new(),
                is_ttl: false,
                annotations: Annotations::default(),
            });
        }
        let numbers = self.columns.iter().filter_map(|column| column.number());
        cql_schema::Table::from_parts(TableParts {
            id: TableId(self.id),
            keyspace: Arc::from(self.keyspace),
            name: Arc::from(self.name),
            version: self.id,
            partitioner: self.partitioner,
            columns,
            next_column: numbers.map(|number| number + 1).max().unwrap_or(0),
            dropped: Vec::new(),
            options: self.options(),
            dependents: cql_schema::Dependents::default(),
            view: None,
            is_strongly_consistent: false,
            renames: 0,
        })
        .map_err(DeclarationError::Columns)
    }

    /// Whether a static or regular column has this number, or had it before it was retired.
    #[must_use]
    pub fn has_column(&self, column: ColumnNumber) -> bool {
        let mut columns = self.columns.iter();
        columns.any(|declared| declared.number() == Some(column.0))
    }

    /// Whether the values of a column are left out of what a node keeps in memory.
    #[must_use]
    pub fn is_on_disk(&self, column: ColumnNumber) -> bool {
        let mut columns = self.columns.iter().filter(|column| column.on_disk);
        columns.any(|declared| declared.number() == Some(column.0))
    }

    fn options(&self) -> TableOptions {
        let mut options = TableOptions {
            comment: self.comment.to_owned(),
            ..TableOptions::default()
        };
        if let Some(seconds) = self.gc_grace_s {
            options.gc_grace_seconds = seconds;
        }
        if let Some(seconds) = self.default_ttl_s {
            options.default_time_to_live = seconds;
        }
        for (name, value) in self.caching {
            options
                .caching
                .insert((*name).to_owned(), (*value).to_owned());
        }
        options
    }
}

/// The user-defined types of a keyspace by name.
///
/// # Errors
/// [`DeclarationError::Type`] for a field whose type cannot be read.
pub fn user_types(
    declarations: &[TypeDeclaration],
    keyspace: &str,
) -> Result<BTreeMap<&'static str, Arc<UdtType>>, DeclarationError> {
    let mut types = BTreeMap::new();
    for declaration in declarations
        .iter()
        .filter(|declaration| declaration.keyspace == keyspace)
    {
        let mut fields = Vec::with_capacity(declaration.fields.len());
        for (name, ty) in declaration.fields {
            fields.push((Arc::from(*name), column_type(name, ty, &types)?));
        }
        let keyspace = Arc::from(declaration.keyspace);
        types.insert(
            declaration.name,
            Arc::new(UdtType {
                keyspace,
                name: Arc::from(declaration.name),
                fields,
                added: 0,
            }),
        );
    }
    Ok(types)
}

fn column_type(
    name: &'static str,
    ty: &str,
    types: &BTreeMap<&'static str, Arc<UdtType>>,
) -> Result<CqlType, DeclarationError> {
    let resolve = |name: &str| types.get(name).cloned();
    parse_type(ty, &resolve).map_err(|source| DeclarationError::Type { name, source })
}
