//! Indexes and materialized views.

use std::collections::BTreeMap;

use cql_syntax::{CreateIndex, CreateView, ExprKind, IndexTarget, Selectors, Span};
use schema_compiler::clause;

use super::properties::{Value, With, with};
use super::reader::{Imported, Reader};
use super::tables::{key_columns, known_table};
use crate::ast::Role;
use crate::definition::{Schema, Table};
use crate::model::{Index, IndexPart, View, ViewColumn};

pub(super) fn index(
    reader: &mut Reader<'_>,
    create: &CreateIndex,
    schema: &mut Schema,
) -> Imported<()> {
    let table = known_table(reader, &create.table, schema)?;
    let span = create.name.as_ref().unwrap_or(&create.table).span();
    let (is_local, targets) = match &create.targets[..] {
        [IndexTarget::Columns(_), rest @ ..] => (true, rest),
        all => (false, all),
    };
    let (mut targets, mut more_columns) = (targets, Vec::new());
    while create.is_unique
        && let [
            others @ ..,
            IndexTarget::Column(last) | IndexTarget::Full(last),
        ] = targets
        && !others.is_empty()
    {
        more_columns.push(last.text.to_string());
        targets = others;
    }
    more_columns.reverse();
    let (column, part) = match targets {
        [IndexTarget::Column(column)] => (column, None),
        [IndexTarget::Keys(column)] => (column, Some(IndexPart::Keys)),
        [IndexTarget::Values(column)] => (column, Some(IndexPart::Values)),
        [IndexTarget::Entries(column)] => (column, Some(IndexPart::Entries)),
        [IndexTarget::Full(column)] => (column, Some(IndexPart::Full)),
        _ => return reader.fail(span, "an index of the schema DSL has exactly one column"),
    };
    let mut options = BTreeMap::new();
    for property in &create.options {
        match (property.name.as_str(), Value::of(property)) {
            ("options", Value::Map(entries)) => options.extend(entries),
            ("options", Value::Scalar(_)) => {
                return reader.fail(property.value.span, "expected a map");
            }
            _ => {
                return reader.fail(
                    property.name.span,
                    "an index of the schema DSL takes only OPTIONS",
                );
            }
        }
    }
    let name = match &create.name {
        Some(name) => name.name.text.to_string(),
        None => {
            let others = String::from_iter(more_columns.iter().map(|name| format!("_{name}")));
            default_name(table, &format!("{}{others}", column.as_str()))
        }
    };
    table.indexes.push(Index {
        name,
        column: column.text.to_string(),
        part: part.filter(|_| more_columns.is_empty()),
        more_columns,
        is_unique: create.is_unique,
        is_local,
        class: create.using.as_ref().map(|class| class.node.to_string()),
        options,
        doc: String::new(),
        span: reader.span(span),
    });
    Ok(())
}

/// The name that a cluster gives an index without one.
fn default_name(table: &Table, column: &str) -> String {
    let mut stem = format!("{}_{column}_idx", table.name);
    stem.retain(|c| c.is_ascii_alphanumeric() || c == '_');
    match table
        .indexes
        .iter()
        .filter(|other| other.name.starts_with(&stem))
        .count()
    {
        0 => stem,
        taken => format!("{stem}_{taken}"),
    }
}

pub(super) fn view(
    reader: &mut Reader<'_>,
    create: &CreateView,
    schema: &Schema,
) -> Imported<View> {
    let (keyspace, name) = reader.qualified_name(&create.name)?;
    let (_, base) = reader.qualified_name(&create.from)?;
    let clause = Span::new(create.from.span().end, create.primary_key.span.start);
    let tokens = reader.tokens(clause);
    let Some(conditions) = tokens
        .split_first()
        .and_then(|(_where, rest)| clause::conditions(rest))
    else {
        return reader.fail(create.primary_key.span, "expected conditions before this");
    };
    let key = key_columns(&create.primary_key);
    let (has_all_columns, selectors) = match &create.selectors {
        Selectors::All(_) => (true, &[][..]),
        Selectors::List(selectors) => (false, &selectors[..]),
    };
    let selected = selectors
        .iter()
        .filter_map(|selector| match &selector.expr.kind {
            ExprKind::Column(name) if key.iter().all(|(key, _)| key.text != name.text) => {
                Some((name, Role::Regular))
            }
            _ => None,
        });
    let With {
        orders,
        comment,
        mut options,
        ..
    } = with(reader, &create.options)?;
    // Some versions print it, though a view cannot set it.
    options.set.retain(|(spec, _)| spec.name != "default_ttl");
    let table = schema
        .tables
        .iter()
        .find(|table| table.keyspace == keyspace && table.name == base);
    let columns = key.iter().copied().chain(selected).map(|(name, role)| {
        let name = name.text.to_string();
        // Without a CLUSTERING ORDER, a column keeps the order that it has in the table.
        let inherited =
            table.and_then(|table| table.columns.iter().find(|column| column.name == name));
        let inherited = inherited
            .filter(|_| role == Role::Clustering)
            .map(|column| column.order);
        let order = orders.get(&name).copied().or(inherited).unwrap_or_default();
        ViewColumn { name, role, order }
    });
    let columns = columns.collect();
    Ok(View {
        keyspace,
        name,
        base,
        doc: comment,
        columns,
        has_all_columns,
        conditions,
        options,
        span: reader.span(create.name.span()),
    })
}
