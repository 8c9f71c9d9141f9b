//! The rules of a materialized view.

use cql_suggest::did_you_mean;

use super::checker::Checker;
use super::indexes;
use crate::ast::{self, Name, Role, ViewMember};
use crate::clause;
use crate::codes;
use crate::diagnostic::Diagnostic;
use crate::model::{Condition, Home, Model, Native, Table, Type, View, ViewColumn};
use crate::options::{self, Owner};

/// Checks a view, once all tables are in the model.
pub(super) fn check(checker: &mut Checker, written: &ast::View) {
    let name = &written.name;
    checker.member_name(&name.keyspace.text, &name.name, "a view");
    checker.known_keyspace(&name.keyspace);
    let (mut columns, mut clauses, mut blocks) = (Vec::new(), Vec::new(), Vec::new());
    for member in &written.block.members {
        match member {
            ViewMember::Where(_, text) => clauses.push(text),
            ViewMember::Options(options) => blocks.extend(options.block.members.iter().cloned()),
            ViewMember::Column(column) => columns.push(column),
        }
    }
    let names: Vec<&Name> = columns.iter().map(|column| &column.name).collect();
    checker.distinct(codes::S0103, "the column", &names);
    let Checker {
        model, diagnostics, ..
    } = checker;
    let mut view = View {
        keyspace: name.keyspace.text.clone(),
        name: name.name.text.clone(),
        base: written.base.text.clone(),
        doc: written.margin.doc(),
        columns: Vec::new(),
        has_all_columns: columns.iter().any(|column| column.is_all()),
        conditions: Vec::new(),
        options: options::check(&blocks, Owner::View, diagnostics),
        span: name.span(),
    };
    if let Some(diagnostic) = taken_name(model, &view) {
        return diagnostics.push(diagnostic);
    }
    let Some(base) = base(model, &view, &written.base, diagnostics) else {
        return;
    };
    let before = diagnostics.len();
    for written in columns {
        view.columns.extend(column(base, written, diagnostics));
    }
    for text in clauses {
        view.conditions.extend(conditions(base, text, diagnostics));
    }
    let is_untested = |column: &&ViewColumn| {
        !view
            .conditions
            .iter()
            .any(|one| one.columns.contains(&column.name))
    };
    let implied = Vec::from_iter(
        view.key()
            .filter(is_untested)
            .map(|column| Condition::not_null(&column.name)),
    );
    view.conditions.extend(implied);
    if !written.block.is_torn && diagnostics.len() == before {
        diagnostics.extend(key(base, &view));
    }
    model.views.push(view);
}

fn taken_name(model: &Model, view: &View) -> Option<Diagnostic> {
    let table = model
        .table(&view.keyspace, &view.name)
        .map(|table| table.span);
    let other = model
        .views
        .iter()
        .find(|other| other.full_name() == view.full_name());
    let mut retired = model.retired_tables.iter();
    let retired = retired.find(|old| old.keyspace == view.keyspace && old.name == view.name);
    let first = table
        .or(other.map(|other| other.span))
        .or(retired.map(|old| old.span))?;
    let message = format!("the name `{}` is already taken", view.full_name());
    Some(
        Diagnostic::error(codes::S0101, view.span, message)
            .also(first, "first defined here")
            .help("rename the view: tables and views share their names"),
    )
}

fn base<'a>(
    model: &'a Model,
    view: &View,
    name: &Name,
    diagnostics: &mut Vec<Diagnostic>,
) -> Option<&'a Table> {
    let Some(base) = model.table(&view.keyspace, &name.text) else {
        let tables = model
            .tables
            .iter()
            .filter(|table| table.keyspace == view.keyspace);
        let message = format!(
            "the keyspace `{}` has no table `{}`",
            view.keyspace, name.text
        );
        diagnostics.push(
            Diagnostic::error(codes::S0601, name.span, message)
                .did_you_mean(did_you_mean(
                    &name.text,
                    tables.map(|table| table.name.as_str()),
                ))
                .help("a view is made of a table in its own keyspace"),
        );
        return None;
    };
    let (cause, help) = if base.home != Home::Distributed {
        ("it is not distributed", "remove the view")
    } else if base.has_counters() {
        ("it has counters", "remove the view")
    } else if base.options.number("gc_grace") == Some(0) {
        (
            "its `gc_grace` is 0, which would expire undelivered updates",
            "raise `gc_grace`",
        )
    } else {
        return Some(base);
    };
    let message = format!("`{}` cannot have views: {cause}", base.full_name());
    diagnostics.push(Diagnostic::error(codes::S0605, name.span, message).help(help));
    Some(base)
}

fn column(
    base: &Table,
    written: &ast::ViewColumn,
    diagnostics: &mut Vec<Diagnostic>,
) -> Option<ViewColumn> {
    let name = &written.name;
    let mut refuse = |code, span, message: String, help: &str| {
        diagnostics.push(Diagnostic::error(code, span, message).help(help));
    };
    if let Some((_, span)) = written.order.filter(|_| written.role != Role::Clustering) {
        let message = format!(
            "`{}` has a sort order, but only clustering columns are ordered",
            name.text
        );
        refuse(codes::S0211, span, message, "remove it");
    }
    let is_meant = |column: &&crate::model::Column| written.is_all() || column.name == name.text;
    if let Some(column) = base.with_role(Role::Static).find(is_meant) {
        let message = format!("a view cannot have the static column `{}`", column.name);
        refuse(
            codes::S0605,
            name.span,
            message,
            "name only key columns and regular columns",
        );
    }
    if written.is_all() {
        return None;
    }
    match indexes::column(base, name) {
        Ok(column)
            if written.role.is_key()
                && (column.ty.is_multi_cell() || column.ty == Type::Native(Native::Duration)) =>
        {
            let message = format!("`{}` cannot be part of the primary key", name.text);
            refuse(
                codes::S0210,
                name.span,
                message,
                "choose a column that is frozen, and no duration",
            );
        }
        Ok(_) => {}
        Err(diagnostic) => diagnostics.push(*diagnostic),
    }
    Some(ViewColumn {
        name: name.text.clone(),
        role: written.role,
        order: written.order.map(|(order, _)| order).unwrap_or_default(),
    })
}

fn conditions(base: &Table, text: &Name, diagnostics: &mut Vec<Diagnostic>) -> Vec<Condition> {
    let tokens = clause::tokens(text.span.file, &text.text);
    let Some(conditions) = tokens.and_then(|tokens| clause::conditions(&tokens)) else {
        let diagnostic = Diagnostic::error(codes::S0607, text.span, "these are not CQL conditions");
        diagnostics.push(diagnostic.help("write `where \"day > '2026-01-01' AND kind = 1\"`"));
        return Vec::new();
    };
    for condition in &conditions {
        for column in &condition.columns {
            let name = Name {
                text: column.clone(),
                ..text.clone()
            };
            match indexes::column(base, &name) {
                Ok(found) if found.role.is_key() || condition.is_not_null() => {}
                Ok(_) => {
                    let message = format!(
                        "`{column}` is not in the primary key of `{}`",
                        base.full_name()
                    );
                    let help = "a view can select rows only by the key of its table";
                    diagnostics
                        .push(Diagnostic::error(codes::S0607, text.span, message).help(help));
                }
                Err(diagnostic) => diagnostics.push(*diagnostic),
            }
        }
    }
    conditions
}

/// Each row of the base table must have at most one row in the view.
fn key(base: &Table, view: &View) -> Option<Diagnostic> {
    let base_key = || {
        base.columns
            .iter()
            .filter(|column| column.role.is_key())
            .map(|column| column.name.as_str())
    };
    let view_key = || view.key().map(|column| column.name.as_str());
    let missing = Vec::from_iter(base_key().filter(|name| !view_key().any(|other| other == *name)));
    let extra = Vec::from_iter(view_key().filter(|name| !base_key().any(|other| other == *name)));
    let (message, help) = if view.with_role(Role::Partition).next().is_none() {
        (
            "the view has no partition key".to_owned(),
            "add a line `partition name`".to_owned(),
        )
    } else if let Some(first) = missing.first() {
        (
            format!(
                "the key of the view lacks `{}` of the table's key",
                missing.join("`, `")
            ),
            format!("add a line `clustering {first}`"),
        )
    } else if extra.len() > 1 {
        (
            format!(
                "the key of the view has several columns that the table's key lacks: `{}`",
                extra.join("`, `")
            ),
            "keep one of them in the key, and write `column` for the others".to_owned(),
        )
    } else {
        return None;
    };
    Some(Diagnostic::error(codes::S0606, view.span, message).help(help))
}
