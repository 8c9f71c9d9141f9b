//! The tables of views and global indexes, built from their base table and their definition.

use std::sync::Arc;

use cql_types::{ComponentOrder, CqlType, Partitioner, TableId, Uuid};

use crate::annotation::Annotations;
use crate::column::{Column, ColumnId, ColumnKind, ColumnNumber};
use crate::error::SchemaError;
use crate::index::{Index, IndexTarget};
use crate::options::TableOptions;
use crate::table::{Dependents, Table, TableParts};
use crate::view::{MaterializedView, View, ViewKind};

/// The table that holds a global index; `None` for an attached one.
///
/// A term is a partition, and its entries are in the order of the base table. As in Cassandra it is named
/// `<table>.<index>`, which no table of a user can be.
#[must_use]
pub fn index_table(base: &Table, index: &Index) -> Option<Table> {
    let (id, name) = (index.table?, Arc::clone(&index.name));
    let kind = match index.column {
        _ if index.is_unique() => ViewKind::Unique {
            name,
            columns: index.unique.clone(),
            ignores_case: index.ignores_case(),
        },
        ColumnId::Cell(column) => ViewKind::Index {
            name,
            column,
            target: index.target,
        },
        ColumnId::PartitionKey(_) | ColumnId::Clustering(_) => return None,
    };
    let table = Table::builder(&base.keyspace, &format!("{}.{}", base.name, index.name))
        .id(id)
        .version(id.0)
        .partition_key("term", CqlType::Blob)
        .clustering("token", CqlType::BigInt, ComponentOrder::Asc)
        .clustering("partition_key", CqlType::Blob, ComponentOrder::Asc)
        .clustering("clustering", CqlType::Blob, ComponentOrder::Asc)
        .build();
    let Ok(mut table) = table else {
        unreachable!("the columns of an index table are constant")
    };
    table.view = Some(Arc::new(View {
        base: base.id,
        hidden: Vec::from_iter((index.target != IndexTarget::Whole).then_some(View::ELEMENTS)),
        synchronous_updates: true,
        kind,
    }));
    table.is_strongly_consistent = base.is_strongly_consistent;
    table.options.transactional_mode = base.options.transactional_mode;
    Some(table)
}

/// The stored parts of a materialized view. Columns are named as in the base table.
#[derive(Debug, Clone)]
pub struct ViewParts {
    /// See [`Table::id`].
    pub id: TableId,
    /// See [`Table::name`].
    pub name: Arc<str>,
    /// See [`Table::version`].
    pub version: Uuid,
    /// See [`Table::options`].
    pub options: TableOptions,
    /// The columns of the partition key.
    pub partition_key: Vec<Arc<str>>,
    /// The columns of the clustering key.
    pub clustering: Vec<(Arc<str>, ComponentOrder)>,
    /// The other selected columns.
    pub regulars: Vec<Arc<str>>,
    /// See [`View::synchronous_updates`].
    pub synchronous_updates: bool,
    /// See [`MaterializedView::includes_all_columns`].
    pub includes_all_columns: bool,
    /// See [`MaterializedView::where_clause`].
    pub where_clause: String,
    /// See [`MaterializedView::selection`].
    pub selection: Vec<u8>,
}

impl ViewParts {
    /// Takes a materialized view apart; `None` for other tables.
    pub(crate) fn of(table: &Table) -> Option<Self> {
        let view = table.view.as_ref()?;
        let definition = view.materialized()?;
        let name = |column: &Column| Arc::clone(&column.name);
        Some(Self {
            id: table.id,
            name: Arc::clone(&table.name),
            version: table.version,
            options: table.options.clone(),
            partition_key: table.partition_key().iter().map(name).collect(),
            clustering: table
                .clustering()
                .iter()
                .map(|column| (name(column), column.order))
                .collect(),
            regulars: table.regulars().iter().map(name).collect(),
            synchronous_updates: view.synchronous_updates,
            includes_all_columns: definition.includes_all_columns,
            where_clause: definition.where_clause.clone(),
            selection: definition.selection.clone(),
        })
    }

    /// The view, with the types, numbers and masks that its columns have in `base`.
    ///
    /// # Errors
    /// A column is not in the base table, or the columns make no table.
    pub fn into_table(self, base: &Table) -> Result<Table, SchemaError> {
        let of_base = |name: &str| {
            // The rows of a view are checked and expired as rows of the base table.
            let inherited = |column: &Column| Column {
                constraints: Vec::new(),
                is_ttl: false,
                annotations: Annotations::default(),
                ..column.clone()
            };
            base.column(name).map(inherited).ok_or_else(|| {
                SchemaError::invalid(format!(
                    "Column {name} was not found in table '{}.{}'",
                    base.keyspace, base.name
                ))
                .at(name)
            })
        };
        let partition = self
            .partition_key
            .iter()
            .zip(0..)
            .map(|(name, at)| (name, ColumnKind::PartitionKey, at, ComponentOrder::Asc));
        let clustering = self
            .clustering
            .iter()
            .zip(0..)
            .map(|((name, order), at)| (name, ColumnKind::Clustering, at, *order));
        let (mut columns, mut key) = (Vec::new(), Vec::new());
        for (name, kind, position, order) in partition.chain(clustering) {
            let column = of_base(name)?;
            key.push(column.id());
            columns.push(Column {
                kind,
                position,
                order,
                number: ColumnNumber::KEY,
                void_until: None,
                ..column
            });
        }
        for name in &self.regulars {
            columns.push(of_base(name)?);
        }
        let numbers = columns
            .iter()
            .filter(|column| !column.is_key())
            .map(|column| column.number);
        let has_key_cell = key.iter().any(|column| matches!(column, ColumnId::Cell(_)));
        let unselected = base
            .regulars()
            .iter()
            .filter(|column| !has_key_cell && !self.regulars.contains(&column.name));
        let view = View {
            base: base.id,
            hidden: unselected.map(|column| column.number).collect(),
            synchronous_updates: self.synchronous_updates,
            kind: ViewKind::Materialized(MaterializedView {
                base_name: Arc::clone(&base.name),
                key,
                includes_all_columns: self.includes_all_columns,
                where_clause: self.where_clause,
                selection: self.selection,
            }),
        };
        Table::from_parts(TableParts {
            id: self.id,
            keyspace: Arc::clone(&base.keyspace),
            name: self.name,
            version: self.version,
            partitioner: Partitioner::default(),
            next_column: numbers.max().map_or(0, |last| last.0.saturating_add(1)),
            columns,
            dropped: Vec::new(),
            options: TableOptions {
                transactional_mode: base.options.transactional_mode,
                ..self.options
            },
            dependents: Dependents::default(),
            view: Some(Arc::new(view)),
            is_strongly_consistent: base.is_strongly_consistent,
            renames: base.renames,
        })
        .map_err(|error| SchemaError::invalid(error.to_string()))
    }
}
