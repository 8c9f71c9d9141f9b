//! The query of CREATE MATERIALIZED VIEW.

use std::sync::Arc;

use cql_schema::{CreateView, Table};
use cql_syntax::{self as ast, ExprKind, Left, Name, Relation, Selectors, Test};

use crate::compile::relation::Filtering;
use crate::compile::resolve::{Scope, column};
use crate::error::PlanError;
use crate::expr::{Variables, constant};
use crate::plan::Restrictions;

/// The change, without the options of `WITH`.
pub(crate) fn query(create: &ast::CreateView, scope: &Scope<'_>) -> Result<CreateView, PlanError> {
    let base = base_table(create, scope)?;
    let names = |names: &[Name]| names.iter().map(|name| name.as_str().to_owned()).collect();
    let mut restricted = Vec::new();
    for relation in &create.relations {
        for name in restricted_columns(relation, base)? {
            restricted.push((name.as_str().to_owned(), column(base, name)?.id()));
        }
    }
    let tests = Vec::from_iter(
        create
            .relations
            .iter()
            .filter(|relation| relation.test != Test::IsNotNull)
            .cloned(),
    );
    let restrictions =
        Restrictions::compile(&tests, base, &mut Variables::new(0), Filtering::Allowed)?;
    Ok(CreateView {
        keyspace: base.keyspace.to_string(),
        name: create.name.name.as_str().to_owned(),
        base: base.id,
        base_name: base.name.to_string(),
        columns: selected(&create.selectors, base)?,
        partition_key: names(&create.primary_key.partition),
        clustering: names(&create.primary_key.clustering),
        clustering_order: Vec::new(),
        restricted,
        where_clause: Vec::from_iter(create.relations.iter().map(ToString::to_string))
            .join(" AND "),
        selection: constant(|values, ctx| restrictions.row_selection(base, values, ctx))?.encode(),
        properties: Vec::new(),
        if_not_exists: create.if_not_exists,
    })
}

/// Either name may give the keyspace of both.
fn base_table<'s>(
    create: &ast::CreateView,
    scope: &Scope<'s>,
) -> Result<&'s Arc<Table>, PlanError> {
    let mut from = create.from.clone();
    from.keyspace = from.keyspace.or_else(|| {
        create
            .name
            .keyspace
            .clone()
            .filter(|_| scope.keyspace.is_none())
    });
    let base = scope.table(&from)?.1;
    let own = create
        .name
        .keyspace
        .as_ref()
        .map(Name::as_str)
        .or(scope.keyspace);
    if own.is_some_and(|own| *own != *base.keyspace) {
        return Err(PlanError::invalid(
            "Cannot create a materialized view on a table in a different keyspace",
        )
        .at(create.from.span()));
    }
    Ok(base)
}

fn selected(selectors: &Selectors, base: &Table) -> Result<Option<Vec<String>>, PlanError> {
    let Selectors::List(selectors) = selectors else {
        return Ok(None);
    };
    let name = |selector: &ast::Selector| match (&selector.expr.kind, &selector.alias) {
        (ExprKind::Column(name), None) => Ok(column(base, name)?.name.to_string()),
        (_, Some(alias)) => Err(PlanError::invalid(
            "Cannot use aliases when defining a materialized view",
        )
        .at(alias.span)),
        (_, None) => Err(PlanError::invalid(
            "Can only select columns by name when defining a materialized view",
        )
        .at(selector.expr.span)),
    };
    selectors
        .iter()
        .map(name)
        .collect::<Result<_, _>>()
        .map(Some)
}

/// A row must stay in or out of the view for its whole life, so only key columns can be tested.
fn restricted_columns<'r>(relation: &'r Relation, base: &Table) -> Result<&'r [Name], PlanError> {
    if relation.test == Test::IsNull {
        return Err(
            PlanError::invalid("Cannot use IS NULL when defining a materialized view")
                .at(relation.span),
        );
    }
    let names = match &relation.left {
        Left::Column(name)
        | Left::Coalesce { column: name, .. }
        | Left::Element { column: name, .. }
        | Left::Field { column: name, .. } => std::slice::from_ref(name),
        Left::Columns(names) => names,
        Left::Token(_) | Left::Index(_) => {
            return Err(PlanError::invalid(
                "Cannot use token relations or index expressions when defining a materialized view",
            )
            .at(relation.span));
        }
    };
    for name in names {
        if !column(base, name)?.is_key() && relation.test != Test::IsNotNull {
            return Err(PlanError::invalid(format!(
                "Non-primary key columns can only be restricted with 'IS NOT NULL' (got: {} restricted illegally)",
                name.as_str()
            ))
            .at(relation.span));
        }
    }
    Ok(names)
}
