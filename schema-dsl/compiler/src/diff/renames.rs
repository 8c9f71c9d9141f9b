//! Renamed tables and columns. The older schema takes the new names, as a cluster would, before the rest is compared.

use super::change::{Change, Difference, Report};
use crate::ast::Role;
use crate::clause;
use crate::definition::{Column, Schema, Table};
use crate::model::Annotated;
use crate::names::{self, qualified};

pub(super) fn follow(
    old: &Schema,
    new: &Schema,
    indexes_follow: bool,
    report: &mut Report<'_>,
) -> Schema {
    let mut old = old.clone();
    for now in &new.tables {
        table(&mut old, now, report);
        let Some(before) = old.table(&now.keyspace, &now.name) else {
            continue;
        };
        let mut renames = declared_columns(before, now, report);
        renames.extend(key_columns(before, now, &renames));
        let renames = Vec::from_iter(
            renames
                .iter()
                .map(|(was, is)| (was.name.clone(), was.span, *is)),
        );
        for (former, place, is) in renames {
            let (from, to) = (names::cql(&former), names::cql(&is.name));
            let why = format!("queries that name {from} fail; its values stay, as {to}");
            let change = Change::ColumnRenamed(now, is, &former);
            report(change.at(place, is.span).breaks(why));
            rename_column(&mut old, now, &former, &is.name, indexes_follow);
        }
    }
    old
}

fn ambiguous<'a>(difference: Difference<'a>, names: &[String]) -> Difference<'a> {
    difference.impossible(
        format!("{} exist side by side, but the files have them as one", names.join(" and ")),
        "A rename merges nothing. Drop the one that you do not need, or remove its name from `@renamed_from`.",
    )
}

fn table(old: &mut Schema, now: &Table, report: &mut Report<'_>) {
    if now.former_names.is_empty() {
        return;
    }
    let names = now.former_names.iter().chain([&now.name]);
    let found = Vec::from_iter(names.filter_map(|name| old.table(&now.keyspace, name)));
    let (former, place) = match found.as_slice() {
        [only] if only.name != now.name => (only.name.clone(), only.span),
        [] | [_] => return,
        [first, ..] => {
            let names = Vec::from_iter(found.iter().map(|table| table.qualified()));
            return report(ambiguous(
                Change::AmbiguousName.at(first.span, now.span),
                &names,
            ));
        }
    };
    let (from, to) = (qualified(&now.keyspace, &former), now.qualified());
    let why = format!("queries that name {from} fail; its rows stay, in {to}");
    report(
        Change::TableRenamed(now, &former)
            .at(place, now.span)
            .breaks(why),
    );

    let follow = |keyspace: &str, name: &mut String| {
        if keyspace == now.keyspace && *name == former {
            name.clone_from(&now.name);
        }
    };
    for table in &mut old.tables {
        follow(&table.keyspace, &mut table.name);
    }
    for view in &mut old.views {
        follow(&view.keyspace, &mut view.base);
    }
    rename_annotated(old, &|target| {
        if let Annotated::Table(keyspace, table) | Annotated::Column(keyspace, table, _) = target {
            follow(keyspace, table);
        }
    });
}

/// Each column of the older table with the column that it becomes.
type Renames<'a, 'b> = Vec<(&'a Column, &'b Column)>;

fn declared_columns<'a, 'b>(
    before: &'a Table,
    now: &'b Table,
    report: &mut Report<'_>,
) -> Renames<'a, 'b> {
    let mut renames = Vec::new();
    for is in now.columns.iter().filter(|is| !is.former_names.is_empty()) {
        let names = is.former_names.iter().chain([&is.name]);
        let found = Vec::from_iter(names.filter_map(|name| before.column(name)));
        match found.as_slice() {
            [only] if only.name != is.name => renames.push((*only, is)),
            [] | [_] => {}
            [first, ..] => {
                let name = |one: &&Column| format!("{}.{}", now.qualified(), names::cql(&one.name));
                let names = Vec::from_iter(found.iter().map(name));
                report(ambiguous(
                    Change::AmbiguousName.at(first.span, is.span),
                    &names,
                ));
            }
        }
    }
    renames
}

/// A key column is known by its place, so it needs no attribute unless the keys differ in more than names.
fn key_columns<'a, 'b>(
    before: &'a Table,
    now: &'b Table,
    declared: &Renames<'_, '_>,
) -> Renames<'a, 'b> {
    if before.key().count() != now.key().count() {
        return Vec::new();
    }
    let mut renames = Vec::new();
    for (was, is) in before.key().zip(now.key()) {
        let mut declared = declared.iter();
        let own = declared.find(|(from, to)| from.name == was.name || to.name == is.name);
        let is_kept = match own {
            Some((from, to)) => from.name == was.name && to.name == is.name,
            None if was.name == is.name => true,
            None => {
                renames.push((was, is));
                before.column(&is.name).is_none() && now.column(&was.name).is_none()
            }
        };
        if !is_kept || !was.is_stored_like(is) {
            return Vec::new();
        }
    }
    renames
}

fn rename_column(old: &mut Schema, of: &Table, from: &str, to: &str, indexes_follow: bool) {
    let is_meant = |keyspace: &str, table: &str| keyspace == of.keyspace && table == of.name;
    let follow = |name: &mut String| {
        if name == from {
            to.clone_into(name);
        }
    };
    for table in old
        .tables
        .iter_mut()
        .filter(|one| is_meant(&one.keyspace, &one.name))
    {
        table
            .columns
            .retain(|one| one.role != Role::Retired || one.name != to);
        table
            .columns
            .iter_mut()
            .for_each(|one| follow(&mut one.name));
        for index in table.indexes.iter_mut().filter(|_| indexes_follow) {
            follow(&mut index.column);
            index.more_columns.iter_mut().for_each(follow);
        }
    }
    for view in old
        .views
        .iter_mut()
        .filter(|one| is_meant(&one.keyspace, &one.base))
    {
        view.columns
            .iter_mut()
            .for_each(|one| follow(&mut one.name));
        for condition in &mut view.conditions {
            if let Some(renamed) = clause::renamed(view.span.file, condition, from, to) {
                *condition = renamed;
            }
        }
    }
    rename_annotated(old, &|target| {
        if let Annotated::Column(keyspace, table, name) = target
            && is_meant(keyspace, table)
        {
            follow(name);
        }
    });
}

fn rename_annotated(old: &mut Schema, rename: &dyn Fn(&mut Annotated)) {
    for ((mut target, kind), text) in std::mem::take(&mut old.annotations) {
        rename(&mut target);
        old.annotations.insert((target, kind), text);
    }
}
