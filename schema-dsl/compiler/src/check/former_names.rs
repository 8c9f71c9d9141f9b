//! `@renamed_from`.
//!
//! A plan keeps no record, and tells by the names alone whether a rename is done. So a former name must mean one thing.

use std::collections::BTreeMap;

use super::checker::Checker;
use crate::ast::{Attribute, Item, Member, Name, Role};
use crate::codes;
use crate::diagnostic::Diagnostic;
use crate::model::Home;
use crate::source::Span;

pub(super) const ATTRIBUTE: &str = "renamed_from";

/// The names of one scope that are declared or claimed, each with its place.
type Taken<'a> = BTreeMap<&'a str, Span>;

fn written(attributes: &[Attribute]) -> impl Iterator<Item = &Attribute> {
    attributes.iter().filter(|one| one.name.text == ATTRIBUTE)
}

/// The former names among the attributes of a table or column.
pub(super) fn of(attributes: &[Attribute]) -> Vec<String> {
    let names = written(attributes).flat_map(|one| &one.arguments);
    names.map(|name| name.text.clone()).collect()
}

pub(super) fn check(checker: &mut Checker, items: &[&Item]) {
    let mut keyspaces = BTreeMap::<&str, Taken<'_>>::new();
    for item in items {
        let name = match item {
            Item::Table(table) => &table.name,
            Item::View(view) => &view.name,
            Item::RetiredTable(table) => &table.name,
            Item::Keyspace(_)
            | Item::Type(_)
            | Item::Tuple(_)
            | Item::Enum(_)
            | Item::Function(_)
            | Item::Statement(_) => {
                continue;
            }
        };
        let taken = keyspaces.entry(&name.keyspace.text).or_default();
        taken.insert(&name.name.text, name.name.span);
    }
    for item in items {
        let Item::Table(table) = item else { continue };
        let (keyspace, name) = (&table.name.keyspace.text, &table.name.name.text);
        let checked = checker.model.table(keyspace, name);
        let of_node = checked.is_some_and(|table| table.home != Home::Distributed);
        let obstacle = of_node.then_some("a system table");
        let taken = keyspaces.entry(keyspace).or_default();
        claim(checker, &table.attributes, obstacle, taken);

        let columns = table
            .block
            .members
            .iter()
            .filter_map(|member| match member {
                Member::Column(column) => Some(column),
                Member::Property(_) | Member::Options(_) | Member::Index(_) => None,
            });
        let mut taken = Taken::new();
        for column in columns.clone() {
            taken.insert(&column.name.text, column.name.span);
        }
        for column in columns {
            let retired = (column.role == Role::Retired).then_some("a retired column");
            claim(
                checker,
                &column.attributes,
                obstacle.or(retired),
                &mut taken,
            );
        }
    }
}

/// `obstacle` names the object if it is one that cannot be renamed.
fn claim<'a>(
    checker: &mut Checker,
    attributes: &'a [Attribute],
    obstacle: Option<&str>,
    taken: &mut Taken<'a>,
) {
    for attribute in written(attributes) {
        let error = |message| Diagnostic::error(codes::S0228, attribute.span, message);
        if let Some(object) = obstacle {
            checker
                .report(error(format!("{object} cannot be renamed")).help("remove the attribute"));
            continue;
        }
        if attribute.arguments.is_empty() {
            let error = error("`@renamed_from` takes the former name".to_owned());
            checker.report(error.help("write `@renamed_from(old_name)`"));
        }
        for name in &attribute.arguments {
            checker.diagnostics.extend(misspelled(name));
            if let Some(other) = taken.insert(&name.text, name.span) {
                let message = format!("the former name `{}` is still in use", name.text);
                let error = Diagnostic::error(codes::S0228, name.span, message)
                    .also(other, "used here")
                    .help("a plan could not tell whether the rename is done; apply it first, and use the name again once this attribute is removed");
                checker.report(error);
            }
        }
    }
}

/// A name that matches nothing would turn the rename into a drop.
fn misspelled(name: &Name) -> Option<Diagnostic> {
    let is_folded = !name.quoted && name.text != name.text.to_lowercase();
    (is_folded || name.text.is_empty()).then(|| {
        let message = format!("`{}` is not a name as CQL stores it", name.text);
        Diagnostic::error(codes::S0228, name.span, message)
            .help("write it in lower case, or between double quotes if it had capitals")
    })
}
