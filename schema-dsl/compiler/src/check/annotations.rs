//! `@comment` and `@security_label`.

use super::checker::Checker;
use crate::ast::{Attribute, Fields, Item, Member, Role, Table};
use crate::codes;
use crate::diagnostic::Diagnostic;
use crate::model::{Annotated, AnnotationKind};

pub(super) fn check(checker: &mut Checker, items: &[&Item]) {
    for item in items {
        match item {
            Item::Keyspace(keyspace) => {
                let target = Annotated::Keyspace(keyspace.name.text.clone());
                add(checker, Some(&target), &keyspace.attributes);
            }
            Item::Type(written) | Item::Tuple(written) => fields(checker, written),
            Item::Table(written) => table(checker, written),
            Item::View(_)
            | Item::RetiredTable(_)
            | Item::Enum(_)
            | Item::Function(_)
            | Item::Statement(_) => {}
        }
    }
}

fn fields(checker: &mut Checker, ty: &Fields) {
    let names = || Some((ty.keyspace.as_ref()?.text.clone(), ty.name.text.clone()));
    let target = names().map(|(keyspace, name)| Annotated::Type(keyspace, name));
    add(checker, target.as_ref(), &ty.attributes);
    for field in &ty.block.members {
        let target = names()
            .map(|(keyspace, name)| Annotated::Field(keyspace, name, field.name.text.clone()));
        add(checker, target.as_ref(), &field.attributes);
    }
}

/// The rules of tables look at the other attributes.
fn table(checker: &mut Checker, table: &Table) {
    let is_own = |one: &&Attribute| AnnotationKind::of_keyword(&one.name.text).is_some();
    let (keyspace, name) = (&table.name.keyspace.text, &table.name.name.text);
    let target = Annotated::Table(keyspace.clone(), name.clone());
    add(
        checker,
        Some(&target),
        table.attributes.iter().filter(is_own),
    );
    for member in &table.block.members {
        if let Member::Column(column) = member {
            let target =
                Annotated::Column(keyspace.clone(), name.clone(), column.name.text.clone());
            let target = (column.role != Role::Retired).then_some(&target);
            add(checker, target, column.attributes.iter().filter(is_own));
        }
    }
}

/// There is no target if CQL does not know the object.
fn add<'a>(
    checker: &mut Checker,
    target: Option<&Annotated>,
    attributes: impl IntoIterator<Item = &'a Attribute>,
) {
    for attribute in attributes {
        let name = &attribute.name.text;
        let Some(kind) = AnnotationKind::of_keyword(name) else {
            let message = format!("unknown attribute `@{name}`");
            let help = "valid attributes here are `@comment` and `@security_label`";
            checker.report(Diagnostic::error(codes::S0402, attribute.span, message).help(help));
            continue;
        };
        let longest = match kind {
            AnnotationKind::Comment => 128,
            AnnotationKind::SecurityLabel => 48,
        };
        let fits = |text: &str| (1..=longest).contains(&text.encode_utf16().count());
        let (cause, help) = match (target, attribute.arguments.as_slice()) {
            (None, _) => (
                "does not apply to a tuple or a retired column".to_owned(),
                "remove it",
            ),
            (Some(Annotated::Table(..)), _) if kind == AnnotationKind::Comment => (
                "does not apply to a table".to_owned(),
                "write `///` lines, which become its comment",
            ),
            (Some(target), [text]) if fits(&text.text) => {
                let all = &mut checker.model.annotations;
                if all
                    .insert((target.clone(), kind), text.text.clone())
                    .is_none()
                {
                    continue;
                }
                ("is specified twice".to_owned(), "remove one of them")
            }
            (Some(_), _) => (
                format!("takes one string of 1 to {longest} characters"),
                "put a longer text in `///` lines",
            ),
        };
        let message = format!("`@{name}` {cause}");
        checker.report(Diagnostic::error(codes::S0225, attribute.span, message).help(help));
    }
}
