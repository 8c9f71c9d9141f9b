//! Differences of indexes and views. CQL alters only the options of a view; anything else is dropped and built again.

use std::collections::BTreeSet;

use super::properties;
use super::steps::{IF_NOT_EXISTS, Phase, Plan, Server, Step};
use crate::ast::Role;
use crate::cql;
use crate::definition::{Schema, Table};
use crate::model::{Index, View};
use crate::names;

/// When an index or view of a table can be created: early, unless the table or something of it must first go or change.
fn phase(live: &Schema, now: &Table, is_in_the_way: bool) -> Phase {
    let waits = match live.table(&now.keyspace, &now.name) {
        Some(before) => before
            .key()
            .any(|column| now.column(&column.name).is_none()),
        None => live.view(&now.keyspace, &now.name).is_some(),
    };
    if waits || is_in_the_way {
        Phase::Replace
    } else {
        Phase::AddDerived
    }
}

fn indexes(schema: &Schema) -> impl Iterator<Item = (&Table, &Index)> {
    schema
        .tables
        .iter()
        .flat_map(|table| table.indexes.iter().map(move |index| (table, index)))
}

fn index<'a>(schema: &'a Schema, keyspace: &str, name: &str) -> Option<(&'a Table, &'a Index)> {
    indexes(schema).find(|(table, index)| table.keyspace == keyspace && index.name == name)
}

pub(super) fn compare_indexes(live: &Schema, wanted: &Schema, plan: &mut Plan) {
    for (table, was) in indexes(live) {
        let name = cql::qualified(&table.keyspace, &was.name);
        let why = match index(wanted, &table.keyspace, &was.name) {
            Some((owner, is)) if owner.name == table.name && is.is_like(was) => continue,
            Some(_) => format!(
                "CQL cannot alter the index {name}; queries lack it until it is built again"
            ),
            // It goes with its table.
            None if wanted.table(&table.keyspace, &table.name).is_none() => continue,
            None => format!("queries that need the index {name} fail"),
        };
        let why = if was.is_unique {
            format!("{why}, and without it {} can get duplicates", was.target())
        } else {
            why
        };
        let step = Step::new(Phase::DropDerived, format!("DROP INDEX IF EXISTS {name}"));
        plan.push(step.breaks(why).notes([format!(
            "it was {}",
            cql::index(table, was, "").replace("\n   ", "")
        )]));
    }
    for (table, is) in indexes(wanted) {
        let namesake = index(live, &table.keyspace, &is.name);
        if namesake.is_some_and(|(owner, was)| owner.name == table.name && is.is_like(was)) {
            continue;
        }
        // IF NOT EXISTS would take an index of another name on the same values for this one.
        let before = live.table(&table.keyspace, &table.name);
        let has_twin =
            before.is_some_and(|before| before.indexes.iter().any(|was| was.covers_same(is)));
        let phase = phase(live, table, namesake.is_some() || has_twin);
        plan.push(Step::new(phase, cql::index(table, is, IF_NOT_EXISTS)));
    }
}

pub(super) fn compare_views(live: &Schema, wanted: &Schema, server: &Server, plan: &mut Plan) {
    let drop = |view: &View, why: String| {
        let name = cql::qualified(&view.keyspace, &view.name);
        Step::new(
            Phase::DropDerived,
            format!("DROP MATERIALIZED VIEW IF EXISTS {name}"),
        )
        .breaks(why)
    };
    for before in live
        .views
        .iter()
        .filter(|one| wanted.view(&one.keyspace, &one.name).is_none())
    {
        let name = cql::qualified(&before.keyspace, &before.name);
        plan.push(drop(
            before,
            format!("queries of {name} fail; its rows stay in their table"),
        ));
    }
    for now in &wanted.views {
        let Some(base) = wanted.table(&now.keyspace, &now.base) else {
            continue;
        };
        let name = cql::qualified(&now.keyspace, &now.name);
        let before = live.view(&now.keyspace, &now.name);
        if let Some(before) = before {
            let Some(cause) = cause_to_rebuild(live, before, now, base, server) else {
                let subject = format!("MATERIALIZED VIEW {name}");
                plan.steps.extend(properties::alter(
                    &subject,
                    (&before.doc, &before.options),
                    (&now.doc, &now.options),
                ));
                continue;
            };
            plan.push(drop(
                before,
                format!("{cause}; queries of {name} lack rows until it is built again"),
            ));
        }
        let is_taken = before.is_some() || live.table(&now.keyspace, &now.name).is_some();
        // A view needs a grace period, and can keep columns from being dropped.
        let is_early = live.table(&now.keyspace, &now.base).is_some_and(|old| {
            old.options.number("gc_grace") == Some(0)
                || old
                    .values()
                    .any(|column| base.column(&column.name).is_none())
        });
        plan.push(Step::new(
            phase(live, base, is_taken || is_early),
            cql::view(now, IF_NOT_EXISTS),
        ));
    }
}

fn cause_to_rebuild(
    live: &Schema,
    before: &View,
    now: &View,
    base: &Table,
    server: &Server,
) -> Option<String> {
    let selected = |view: &View| {
        let names = view
            .with_role(Role::Regular)
            .map(|column| column.name.clone());
        (!view.has_all_columns).then(|| names.collect::<BTreeSet<_>>())
    };
    if !before.has_same_rows(now) || selected(before) != selected(now) {
        return Some("CQL cannot alter the key, columns or conditions of a view".to_owned());
    }
    // Without a key column of its own, a view's row lives by any regular cell of the base row.
    let has_own_key = now
        .key()
        .any(|column| base.key().all(|key| key.name != column.name));
    let old_base = live.table(&before.keyspace, &before.base)?;
    let mut dropped = old_base
        .values()
        .filter(|column| base.column(&column.name).is_none());
    let needed = dropped.find(|column| {
        let is_tested = before
            .conditions
            .iter()
            .any(|one| one.columns.contains(&column.name));
        server.is_cassandra
            || is_tested
            || (column.role == Role::Regular && (now.has_all_columns || !has_own_key))
    })?;
    Some(format!(
        "{} cannot be dropped while the view exists",
        names::cql(&needed.name)
    ))
}
