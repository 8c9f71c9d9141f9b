//! Changes that break only code which uses the generated types, and that `--frozen` rejects.
//!
//! What the other comparisons report is not repeated here.

use super::findings::Findings;
use super::types::uses;
use crate::ast::Role;
use crate::codes;
use crate::model::{Enum, Fields, Home, Model, Table};

pub(super) fn compare(old: &Model, new: &Model, findings: &mut Findings) {
    for before in &old.tables {
        if let Some(now) = new.table_once_called(&before.keyspace, &before.name) {
            writers(before, now, findings);
            columns((old, before), (new, now), findings);
        }
    }
    for before in &old.views {
        let mut views = new.views.iter();
        let now = views.find(|view| view.full_name() == before.full_name());
        let now = now.and_then(|view| new.view_as_table(view));
        if let (Some(before), Some(now)) = (old.view_as_table(before), now) {
            columns((old, &before), (new, &now), findings);
        }
    }
    for before in old.user_types.iter().chain(&old.tuples) {
        let now = match &before.keyspace {
            Some(keyspace) => new.user_type(keyspace, &before.name),
            None => new.tuple(&before.name),
        };
        if let Some(now) = now {
            fields((old, before), (new, now), findings);
        }
    }
    for before in &old.enums {
        if let Some(now) = new.enumeration(&before.name) {
            values(before, now, findings);
        }
    }
    removed_types(old, new, findings);
}

/// The functions of a table depend on its home, and on whether it has counters.
fn writers(before: &Table, now: &Table, findings: &mut Findings) {
    let change = if before.home == Home::Virtual && now.home != Home::Virtual {
        "is no longer virtual, which changes the result of `insert`"
    } else if now.home != Home::Virtual && now.has_counters() && !before.has_counters() {
        "now has counters, and so no `insert` or `upsert`"
    } else {
        return;
    };
    let message = format!("`{}` {change}", now.full_name());
    findings.add(codes::B309, Some(now.span), Some(before.span), message);
}

fn columns((old, before): (&Model, &Table), (new, now): (&Model, &Table), findings: &mut Findings) {
    let full = now.full_name();
    for is in now.columns.iter().filter(|is| is.role != Role::Retired) {
        let name = format!("`{}` of `{full}`", is.name);
        let mut earlier = before.columns.iter();
        let was = earlier.find(|was| was.name == is.name || is.former_names.contains(&was.name));
        let Some(was) = was else {
            if !is.is_extension && !is.role.is_key() {
                let record = if is.role == Role::Static {
                    "Static"
                } else {
                    "Row"
                };
                let message = format!("the new column {name} changes the frozen struct `{record}`");
                findings.add(codes::B306, Some(is.span), None, message);
            }
            continue;
        };
        let change = if was.is_extension && !is.is_extension {
            "lost its `@extension`"
        } else if is.is_extension && !was.is_extension {
            "became an `@extension`"
        } else if was.ty != is.ty && old.cql_type(&was.ty) == new.cql_type(&is.ty) {
            "has another type in Rust"
        } else {
            continue;
        };
        findings.add(
            codes::B309,
            Some(is.span),
            Some(was.span),
            format!("{name} {change}"),
        );
    }
    // The order of the fields is that of the arguments of `new`, and decides how structs compare.
    for role in [Role::Static, Role::Regular] {
        let names = |table: &Table| -> Vec<String> {
            let fields = table.with_role(role).filter(|column| !column.is_extension);
            fields.map(|column| column.name.clone()).collect()
        };
        if is_reordered(&names(before), &names(now)) {
            let message = format!("the order of the columns of `{full}` changed");
            findings.add(codes::B309, Some(now.span), Some(before.span), message);
        }
    }
}

fn fields(
    (old, before): (&Model, &Fields),
    (new, now): (&Model, &Fields),
    findings: &mut Findings,
) {
    for (was, is) in before.fields.iter().zip(&now.fields) {
        if was.ty != is.ty && old.cql_type(&was.ty) == new.cql_type(&is.ty) {
            let message = format!("`{}` of `{}` has another type in Rust", is.name, now.name);
            findings.add(codes::B309, Some(is.span), Some(was.span), message);
        }
    }
    let added = now.fields.iter().skip(before.fields.len());
    for is in added.filter(|is| before.keyspace.is_some() && is.optional) {
        let message = format!(
            "the new field `{}` changes the frozen struct of `{}`",
            is.name, now.name
        );
        findings.add(codes::B307, Some(is.span), None, message);
    }
}

fn values(before: &Enum, now: &Enum, findings: &mut Findings) {
    for is in &now.values {
        let mut known = before.values.iter().chain(&before.retired);
        if !known.any(|was| was.name == is.name || was.stored == is.stored) {
            let message = format!(
                "the new value `{}` changes the frozen enum `{}`",
                is.name, now.name
            );
            findings.add(codes::B308, Some(is.span), None, message);
        }
    }
    let names =
        |of: &Enum| -> Vec<String> { of.values.iter().map(|value| value.name.clone()).collect() };
    if is_reordered(&names(before), &names(now)) {
        let message = format!("the order of the values of `{}` changed", now.name);
        findings.add(codes::B309, Some(now.span), Some(before.span), message);
    }
}

/// A tuple or enum has generated code even if no column uses it.
fn removed_types(old: &Model, new: &Model, findings: &mut Findings) {
    let tuples = old
        .tuples
        .iter()
        .filter(|was| new.tuple(&was.name).is_none());
    let enums = old
        .enums
        .iter()
        .filter(|was| new.enumeration(&was.name).is_none());
    let tuples = tuples.map(|was| (&was.name, was.span));
    let removed = tuples.chain(enums.map(|was| (&was.name, was.span)));
    for (name, span) in removed.filter(|(name, _)| !uses(old, name)) {
        findings.add(
            codes::B309,
            None,
            Some(span),
            format!("`{name}` was removed"),
        );
    }
}

/// Whether the names that both lists have are in different orders.
fn is_reordered(before: &[String], now: &[String]) -> bool {
    let kept = before.iter().filter(|name| now.contains(name));
    !kept.eq(now.iter().filter(|name| before.contains(name)))
}
