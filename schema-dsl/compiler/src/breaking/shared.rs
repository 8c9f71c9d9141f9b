//! The findings for the differences that a plan has too. Whatever a plan marks is a finding.

use std::collections::BTreeSet;

use super::findings::Findings;
use crate::ast::Role;
use crate::codes::{self, Code};
use crate::definition::{Column, Schema, Table, signature};
use crate::diff::{self, Change, Context, Difference, Obstacle, Owner, Risk};
use crate::model::{AnnotationKind, Home, Index, Model, View};
use crate::options::OptionSpec;

type Finding = (Code, String);

pub(super) fn compare(old: &Model, new: &Model, findings: &mut Findings) {
    let context = Context {
        data_centers: &data_centers(old, new),
        indexes_follow_renames: true,
    };
    let mut report = |mut difference: Difference<'_>| {
        if let Change::TableRemoved(table) = difference.change {
            let mut retired = new.retired_tables.iter();
            let retired =
                retired.find(|one| one.keyspace == table.keyspace && one.name == table.name);
            difference.now = retired.map(|one| one.span);
        }
        for (code, message) in describe(&difference, new) {
            findings.add(code, difference.now, difference.before, message);
        }
    };
    diff::compare(&Schema::of(old), &Schema::of(new), context, &mut report);
}

/// Without a cluster, they are those that the files name, and one more that they may not know of.
fn data_centers(old: &Model, new: &Model) -> Vec<String> {
    let keyspaces = old.keyspaces.iter().chain(&new.keyspaces);
    let mut names = BTreeSet::from([String::new()]);
    names.extend(keyspaces.flat_map(|one| one.replication.keys().cloned()));
    names.retain(|name| name != "class" && name != "replication_factor");
    names.into_iter().collect()
}

fn full(table: &Table) -> String {
    format!("`{}.{}`", table.keyspace, table.name)
}

fn column_of(table: &Table, column: &Column) -> String {
    format!("`{}` of {}", column.name, full(table))
}

fn describe(difference: &Difference<'_>, new: &Model) -> Vec<Finding> {
    let marked = |code, subject: &str| match &difference.cost {
        Ok(Risk::Safe) => Vec::new(),
        Ok(Risk::Breaks(why) | Risk::LosesData(why))
        | Err(Obstacle {
            difference: why, ..
        }) => {
            vec![(code, format!("{subject}{why}"))]
        }
    };
    let one = |code, message| vec![(code, message)];
    match difference.change {
        Change::KeyspaceAdded(_)
        | Change::KeyspaceSetting(..)
        | Change::TypeAdded(_)
        | Change::FieldAdded(..)
        | Change::FunctionAdded(_)
        | Change::FunctionReplaced(_)
        | Change::TableAdded(_)
        | Change::Constraints(.., false)
        | Change::TtlColumnRemoved(_)
        | Change::Comment(..)
        | Change::IndexAdded(..)
        | Change::ViewAdded(_) => marked(codes::B212, ""),
        Change::Annotation((_, kind), ..) => match kind {
            AnnotationKind::Comment => marked(codes::B401, "the comment "),
            AnnotationKind::SecurityLabel => marked(codes::B212, "the security label "),
        },
        Change::Option(owner, spec, ..) => match option(owner, spec, new) {
            Some(subject) => marked(codes::B212, &subject),
            None => Vec::new(),
        },
        Change::KeyspaceStorage(now) => {
            let what = "the consistency or the use of tablets";
            one(codes::B115, format!("{what} of `{}` changed", now.name))
        }
        Change::TypeRemoved(ty) => {
            let name = format!("{}.{}", ty.keyspace, ty.name);
            one(
                codes::B204,
                format!("the type `{name}` is no longer available"),
            )
        }
        Change::FieldRenamed(ty, was, is) => {
            let field = format!("the field `{}` of `{}`", was.name, ty.name);
            one(codes::B204, format!("{field} was renamed to `{}`", is.name))
        }
        Change::FieldChanged => marked(codes::B110, ""),
        Change::FunctionChanged => marked(codes::B210, ""),
        Change::FunctionRemoved(was) => {
            one(codes::B210, format!("`{}` was removed", signature(was)))
        }
        Change::TableRenamed(table, former) => {
            renamed(&format!("the table {}", full(table)), former)
        }
        Change::TableRemoved(table) => removed_table(table, difference.now.is_some()),
        Change::AmbiguousName => marked(codes::B113, ""),
        Change::TableId(before, now) => {
            let [was, is] = [before, now].map(|one| one.id.as_deref().unwrap_or_default());
            let table = full(now);
            one(
                codes::B105,
                format!("the id of {table} changed from {was} to {is}"),
            )
        }
        Change::PrimaryKey(before, now) => key(before, now),
        Change::ModeSwitchedOff => marked(codes::B116, ""),
        Change::ColumnAdded(..) if difference.cost == Ok(Risk::Safe) => Vec::new(),
        Change::ColumnAdded(_, is) => one(
            codes::B209,
            format!("every write must name the new column `{}`", is.name),
        ),
        Change::ColumnRenamed(table, is, former) => renamed(&column_of(table, is), former),
        Change::ColumnChanged(table, was, is) => column(table, was, is),
        Change::ColumnRemoved(table, was, _) => removed_column(table, was),
        Change::Mask(table, _, is) => one(
            codes::B208,
            format!("the mask of {} changed", column_of(table, is)),
        ),
        Change::Constraints(table, _, is, true) => one(
            codes::B209,
            format!("{} has a new constraint", column_of(table, is)),
        ),
        Change::TtlColumnAdded(table, is) => one(
            codes::B209,
            format!("{} now expires its rows", column_of(table, is)),
        ),
        Change::IndexChanged((table, was), _) => index(table, was, "changed"),
        Change::IndexRemoved(table, was) => index(table, was, "was removed"),
        Change::ViewChanged(was, is) if was.has_same_rows(is) => view(is, "has other columns"),
        Change::ViewChanged(_, is) => view(is, "has another table, key or condition"),
        Change::ViewRemoved(was) => view(was, "was removed"),
    }
}

/// How a finding begins; none for the tables that each node keeps for itself, which no plan changes.
fn option(owner: Owner<'_>, spec: &OptionSpec, new: &Model) -> Option<String> {
    let (keyspace, name) = match owner {
        Owner::Table(table) => (&table.keyspace, &table.name),
        Owner::View(view) => (&view.keyspace, &view.name),
    };
    let table = new.table(keyspace, name);
    table
        .is_none_or(|table| table.home == Home::Distributed)
        .then(|| format!("`{}` of `{keyspace}.{name}` changed: ", spec.name))
}

fn renamed(subject: &str, former: &str) -> Vec<Finding> {
    vec![(codes::B213, format!("{subject} was called `{former}`"))]
}

fn index(table: &Table, index: &Index, what: &str) -> Vec<Finding> {
    let message = format!("the index `{}` of {} {what}", index.name, full(table));
    vec![(codes::B206, message)]
}

fn view(view: &View, what: &str) -> Vec<Finding> {
    vec![(
        codes::B207,
        format!("the view `{}` {what}", view.full_name()),
    )]
}

fn removed_table(table: &Table, is_retired: bool) -> Vec<Finding> {
    let (code, what) = if is_retired {
        (codes::B201, "is no longer available")
    } else {
        (codes::B109, "was removed")
    };
    vec![(code, format!("the table {} {what}", full(table)))]
}

fn removed_column(table: &Table, was: &Column) -> Vec<Finding> {
    let name = column_of(table, was);
    vec![if table.columns.iter().any(|is| is.name == was.name) {
        (codes::B202, format!("{name} was retired"))
    } else {
        (codes::B108, format!("the column {name} was removed"))
    }]
}

/// A change of a column's type or direction is found with the column.
fn key(before: &Table, now: &Table) -> Vec<Finding> {
    let parts = [
        (Role::Partition, "partition"),
        (Role::Clustering, "clustering"),
    ];
    let changed = |(role, what)| {
        let [was, is] = [before, now]
            .map(|table| Vec::from_iter(table.with_role(role).map(|column| &*column.name)));
        let (table, from, to) = (full(now), was.join(", "), is.join(", "));
        let message = format!("the {what} key of {table} changed from ({from}) to ({to})");
        (was != is).then_some((codes::B102, message))
    };
    parts.into_iter().filter_map(changed).collect()
}

fn column(table: &Table, was: &Column, is: &Column) -> Vec<Finding> {
    let (name, mut found) = (column_of(table, is), Vec::new());
    if !is.ty.stores_like(&was.ty) {
        let message = format!(
            "the type of {name} changed from `{}` to `{}`",
            was.ty, is.ty
        );
        found.push((codes::B101, message));
    }
    if was.order != is.order {
        found.push((
            codes::B103,
            format!("the clustering order of {name} changed"),
        ));
    }
    // A move within the key is found with the key.
    if was.role != is.role && !(was.role.is_key() && is.role.is_key()) {
        let (from, to) = (was.role.keyword(), is.role.keyword());
        found.push((
            codes::B106,
            format!("{name} changed from `{from}` to `{to}`"),
        ));
    }
    found
}
