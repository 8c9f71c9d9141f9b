//! Differences of indexes and views. CQL alters only the options of a view; anything else is dropped and built again.

use std::collections::{BTreeMap, BTreeSet};

use super::change::{Change, Owner, Report, Risk};
use super::options;
use crate::ast::Role;
use crate::definition::{Schema, Table};
use crate::model::{Index, View};
use crate::names::qualified;

fn by_name(schema: &Schema) -> BTreeMap<(&str, &str), (&Table, &Index)> {
    let mut all = BTreeMap::new();
    for (table, index) in schema.indexes() {
        all.insert((&*table.keyspace, &*index.name), (table, index));
    }
    all
}

fn without(index: &Index, why: String) -> Risk {
    Risk::Breaks(if index.is_unique {
        format!(
            "{why}, and without it {} can get duplicates",
            index.target()
        )
    } else {
        why
    })
}

/// What it costs to drop an index for this cause, and to build it again.
pub fn index_rebuild(index: &Index, cause: &str) -> Risk {
    without(
        index,
        format!("{cause}; queries lack it until it is built again"),
    )
}

/// Does `index` refuse all duplicates that `other` does?
fn implies(index: &Index, other: &Index) -> bool {
    let ignores_case = |index: &Index| {
        let option = index.options.get("case_sensitive");
        option.is_some_and(|value| value.eq_ignore_ascii_case("false"))
    };
    let is_shared = |name| other.columns().any(|own| own == name);
    index.is_unique
        && other.is_unique
        && index.columns().all(is_shared)
        && (ignores_case(index) || !ignores_case(other))
}

pub(super) fn compare_indexes(old: &Schema, new: &Schema, report: &mut Report<'_>) {
    let (older, newer) = (by_name(old), by_name(new));
    for (table, was) in old.indexes() {
        let name = qualified(&table.keyspace, &was.name);
        match newer.get(&(&*table.keyspace, &*was.name)) {
            Some((owner, is)) if owner.name == table.name && is.is_like(was) => {}
            Some(&(owner, is)) => {
                let risk = index_rebuild(was, &format!("CQL cannot alter the index {name}"));
                let change = Change::IndexChanged((table, was), (owner, is));
                report(change.at(was.span, is.span).risks(risk));
            }
            None => {
                // Otherwise it goes with its table.
                let Some(now) = new.table(&table.keyspace, &table.name) else {
                    continue;
                };
                let why = format!("queries that need the index {name} fail");
                let risk = if now.indexes.iter().any(|is| implies(is, was)) {
                    Risk::Breaks(why)
                } else {
                    without(was, why)
                };
                report(
                    Change::IndexRemoved(table, was)
                        .at(was.span, None)
                        .risks(risk),
                );
            }
        }
    }
    for (table, is) in new.indexes() {
        if !older.contains_key(&(&*table.keyspace, &*is.name)) {
            report(Change::IndexAdded(table, is).at(None, is.span));
        }
    }
}

pub(super) fn compare_views(old: &Schema, new: &Schema, report: &mut Report<'_>) {
    for before in &old.views {
        if new.view(&before.keyspace, &before.name).is_none() {
            let name = qualified(&before.keyspace, &before.name);
            let why = format!("queries of {name} fail; its rows stay in their table");
            report(
                Change::ViewRemoved(before)
                    .at(before.span, None)
                    .breaks(why),
            );
        }
    }
    let selected = |view: &View| {
        let names = view.with_role(Role::Regular).map(|one| one.name.clone());
        (!view.has_all_columns).then(|| names.collect::<BTreeSet<_>>())
    };
    for now in &new.views {
        match old.view(&now.keyspace, &now.name) {
            None => report(Change::ViewAdded(now).at(None, now.span)),
            Some(before) if before.has_same_rows(now) && selected(before) == selected(now) => {
                options::compare(Owner::View(before), Owner::View(now), report);
            }
            Some(before) => {
                let cause = "CQL cannot alter the key, columns or conditions of a view";
                let change = Change::ViewChanged(before, now);
                report(
                    change
                        .at(before.span, now.span)
                        .risks(view_rebuild(new, now, cause)),
                );
            }
        }
    }
}

/// What it costs to drop a view for this cause, and to build it again.
pub fn view_rebuild(schema: &Schema, view: &View, cause: &str) -> Risk {
    let name = qualified(&view.keyspace, &view.name);
    let keyspace = schema.keyspace(&view.keyspace);
    let base = schema.table(&view.keyspace, &view.base);
    let is_strong = keyspace.is_some_and(|one| one.is_strongly_consistent)
        || base.is_some_and(|one| one.options.transactional_mode().is_some());
    let harm = if is_strong { "fail" } else { "lack rows" };
    Risk::Breaks(format!(
        "{cause}; queries of {name} {harm} until it is built again"
    ))
}
