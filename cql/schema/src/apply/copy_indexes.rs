//! CREATE TABLE ... LIKE ... WITH INDEXES.

use super::index::{self, generated_name, unused_name};
use super::transaction::{TableChange, Transaction};
use crate::change::{CreateIndex, CreateTable, IndexedColumn, PropertyValue};
use crate::column::Column;
use crate::delta::Delta;
use crate::error::SchemaError;
use crate::index::{CLASS_NAME, Index, IndexClass, IndexTarget, TARGET, UNIQUE};
use crate::keyspace::Keyspace;
use crate::table::Table;

/// Gives the table that `created` has made the indexes of its model, if the statement asks for them.
///
/// Each goes through CREATE INDEX, because the options of the new table decide which are allowed and how they are stored.
pub(super) fn with_indexes(
    created: Delta,
    create: &CreateTable,
    transaction: &mut Transaction<'_>,
) -> Result<Delta, SchemaError> {
    let like = create
        .like
        .as_ref()
        .filter(|_| create.copies.indexes && !created.is_empty());
    let Some(model) = like.and_then(|(keyspace, name)| transaction.schema.table(keyspace, name))
    else {
        return Ok(created);
    };
    let Delta {
        mut schema,
        mut warnings,
        ..
    } = created;
    for index in model.indexes() {
        let mut step = Transaction {
            schema: &schema,
            proposer: &mut *transaction.proposer,
        };
        let statement = statement(model, index, step.keyspace(&create.keyspace)?, &create.name);
        let indexed = index::create(&statement, &mut step)?;
        warnings.extend(indexed.warnings);
        schema = indexed.schema;
    }
    let Some(table) = schema.table(&create.keyspace, &create.name) else {
        unreachable!("table {} was just created", create.name)
    };
    let tables = std::iter::once(table).chain(schema.views_of(table));
    let changes = tables
        .map(|table| TableChange::from(Table::clone(table)))
        .collect();
    let keyspace = transaction.keyspace(&create.keyspace)?;
    Ok(Delta {
        warnings,
        ..transaction.change_tables(keyspace, schema.version(), changes)
    })
}

/// The statement that creates an index like this one on `table`.
fn statement(model: &Table, index: &Index, keyspace: &Keyspace, table: &str) -> CreateIndex {
    let columns = Vec::from_iter(index.columns().filter_map(|id| model.column_by_id(id)));
    let indexed = |column: &&Column| IndexedColumn {
        name: column.name.to_string(),
        target: (index.target != IndexTarget::Whole || column.ty.is_collection())
            .then_some(index.target),
    };
    let Some(column) = columns.first().map(indexed) else {
        unreachable!("index {} has a column", index.name)
    };
    // As in Cassandra, a generated name is generated anew, and any other gets a number if it is taken.
    let is_generated = index.name.starts_with(&generated_name(model, &columns));
    let mut options = index.options.clone();
    options.remove(TARGET);
    let class = options.remove(CLASS_NAME);
    if index.is_unique() {
        options.remove(UNIQUE);
    }
    let has_options = class.is_some() || !options.is_empty();
    let options = (
        "options".to_owned(),
        PropertyValue::Map(Vec::from_iter(options)),
    );
    let key = model
        .partition_key()
        .iter()
        .map(|column| column.name.to_string());
    CreateIndex {
        keyspace: keyspace.name.to_string(),
        table: table.to_owned(),
        name: (!is_generated).then(|| unused_name(keyspace, &index.name)),
        partition_key: (index.class == IndexClass::Local).then(|| key.collect()),
        column,
        unique: columns
            .iter()
            .filter(|_| index.is_unique())
            .map(indexed)
            .collect(),
        is_custom: class.is_some(),
        properties: Vec::from_iter(has_options.then_some(options)),
        class,
        if_not_exists: false,
    }
}
