//! Differences of tables and their columns.

use super::change::{Change, Owner, Report};
use super::{literals, options};
use crate::ast::{Order, Role};
use crate::definition::{Column, Schema, Table};
use crate::model::{Constraint, Mask};
use crate::names;

const NEW_TABLE: &str = "Rows are stored by their primary key. Declare a table with a new name, copy the rows, and then remove the old one.";
const NEW_COLUMN: &str = "CQL cannot change a column. Add one with a new name, copy the values, and then remove the old one.";

pub(super) fn compare(old: &Schema, new: &Schema, report: &mut Report<'_>) {
    for now in &new.tables {
        match old.table(&now.keyspace, &now.name) {
            Some(before) => table(before, now, report),
            None => report(Change::TableAdded(now).at(None, now.span)),
        }
    }
    for before in &old.tables {
        // One that is still there under a former name has been reported as ambiguous.
        let is_kept = |now: &Table| {
            now.keyspace == before.keyspace
                && (now.name == before.name || now.former_names.contains(&before.name))
        };
        if !new.tables.iter().any(is_kept) {
            let what = format!(
                "all rows of {}, which is not in the files",
                before.qualified()
            );
            report(
                Change::TableRemoved(before)
                    .at(before.span, None)
                    .loses(what),
            );
        }
    }
}

fn table(before: &Table, now: &Table, report: &mut Report<'_>) {
    let name = now.qualified();
    if let (Some(was), Some(is)) = (&before.id, &now.id)
        && !was.eq_ignore_ascii_case(is)
    {
        report(
            Change::TableId(before, now)
                .at(before.span, now.span)
                .impossible(
                    format!("the id of {name} changes from {was} to {is}"),
                    "A table keeps its id. Remove the `id` line.",
                ),
        );
    }
    let is_kept = |(was, is): (&Column, &Column)| was.name == is.name && was.is_stored_like(is);
    if before.key().count() != now.key().count() || !before.key().zip(now.key()).all(is_kept) {
        let (was, is) = (key_text(before), key_text(now));
        let difference = format!("the primary key of {name} changes from {was} to {is}");
        let change = Change::PrimaryKey(before, now);
        report(
            change
                .at(before.span, now.span)
                .impossible(difference, NEW_TABLE),
        );
    }
    for is in now.key().chain(now.values()) {
        match before.column(&is.name) {
            Some(was) if was.is_stored_like(is) => {
                mask(now, was, is, report);
                constraints(now, was, is, report);
            }
            Some(was) => {
                let [old, new] = [was, is].map(column_text);
                let difference = format!("a column of {name} changes from `{old}` to `{new}`");
                let change = Change::ColumnChanged(now, was, is);
                report(
                    change
                        .at(was.span, is.span)
                        .impossible(difference, NEW_COLUMN),
                );
            }
            None if is.role.is_key() => {}
            None if is.constraints.contains(&Constraint::NOT_NULL) => {
                let why = format!("writes that do not name {} fail", names::cql(&is.name));
                report(Change::ColumnAdded(now, is).at(None, is.span).breaks(why));
            }
            None => report(Change::ColumnAdded(now, is).at(None, is.span)),
        }
    }
    removed_columns(before, now, report);
    ttl_column(before, now, report);
    options::compare(Owner::Table(before), Owner::Table(now), report);
}

fn removed_columns(before: &Table, now: &Table, report: &mut Report<'_>) {
    for was in before.values() {
        let is_kept = |is: &Column| is.name == was.name || is.former_names.contains(&was.name);
        if now.key().chain(now.values()).any(is_kept) {
            continue;
        }
        let heir = now
            .values()
            .find(|is| before.column(&is.name).is_none() && was.is_stored_like(is));
        let retired = now.columns.iter().find(|is| is.name == was.name);
        let what = format!(
            "all values of {} in {}",
            names::cql(&was.name),
            now.qualified()
        );
        let place = retired.map_or(now.span, |is| is.span);
        report(
            Change::ColumnRemoved(now, was, heir)
                .at(was.span, place)
                .loses(what),
        );
    }
}

fn ttl_column(before: &Table, now: &Table, report: &mut Report<'_>) {
    let [was, is] = [before, now].map(|table| table.values().find(|column| column.is_ttl));
    if was.map(|was| &was.name) == is.map(|is| &is.name) {
        return;
    }
    if let Some(was) = was {
        let why = format!("rows no longer expire by {}", names::cql(&was.name));
        report(
            Change::TtlColumnRemoved(now)
                .at(was.span, now.span)
                .breaks(why),
        );
    }
    if let Some(is) = is {
        let column = names::cql(&is.name);
        let what = format!("the rows of {} whose {column} has passed", now.qualified());
        let place = before.column(&is.name).map(|was| was.span);
        report(
            Change::TtlColumnAdded(now, is)
                .at(place, is.span)
                .loses(what),
        );
    }
}

fn constraints(table: &Table, was: &Column, is: &Column, report: &mut Report<'_>) {
    let has_all = |column: &Column, of: &Column| {
        of.constraints.iter().all(|a| {
            let is_same = |b: &Constraint| {
                a.function == b.function && literals::is_same(&a.comparison, &b.comparison)
            };
            column.constraints.iter().any(is_same)
        })
    };
    let has_new = !has_all(was, is);
    let why = match (has_new, has_all(is, was)) {
        (false, true) => return,
        (false, false) => format!("{} takes values that were refused", names::cql(&is.name)),
        (true, _) => "writes that violate it fail; stored rows are not checked".to_owned(),
    };
    let change = Change::Constraints(table, was, is, has_new);
    report(change.at(was.span, is.span).breaks(why));
}

fn column_text(column: &Column) -> String {
    let suffix = match (column.role, column.order) {
        (Role::Static, _) => " static",
        (_, Order::Descending) => " DESC",
        (_, Order::Ascending) => "",
    };
    format!("{} {}{suffix}", names::cql(&column.name), column.ty)
}

fn key_text(table: &Table) -> String {
    let columns = |role| Vec::from_iter(table.with_role(role).map(column_text));
    let mut parts = vec![format!("({})", columns(Role::Partition).join(", "))];
    parts.extend(columns(Role::Clustering));
    format!("({})", parts.join(", "))
}

fn mask(table: &Table, was: &Column, is: &Column, report: &mut Report<'_>) {
    let column = names::cql(&is.name);
    let difference = Change::Mask(table, was, is).at(was.span, is.span);
    report(match (&was.mask, &is.mask) {
        (None, None) => return,
        (Some(was), Some(is)) if is_same_mask(was, is) => return,
        (None, Some(_)) => difference,
        (Some(_), Some(_)) => {
            difference.breaks(format!("readers may see more of the values of {column}"))
        }
        (Some(_), None) => difference.breaks(format!("every reader sees the values of {column}")),
    });
}

fn is_same_mask(a: &Mask, b: &Mask) -> bool {
    (&a.keyspace, &a.function) == (&b.keyspace, &b.function)
        && literals::is_same(&a.arguments.join(", "), &b.arguments.join(", "))
}
