//! Differences of user-defined types.

use super::change::{Change, Report};
use crate::definition::{Schema, UserType};
use crate::names::{self, qualified};

pub(super) fn compare(old: &Schema, new: &Schema, report: &mut Report<'_>) {
    for now in &new.types {
        match old.user_type(&now.keyspace, &now.name) {
            Some(before) => fields(before, now, report),
            None => report(Change::TypeAdded(now).at(None, now.span)),
        }
    }
    for before in old.types.iter().rev() {
        if new.user_type(&before.keyspace, &before.name).is_none() {
            let name = qualified(&before.keyspace, &before.name);
            let why = format!("the type {name} is not in the files");
            report(
                Change::TypeRemoved(before)
                    .at(before.span, None)
                    .breaks(why),
            );
        }
    }
}

fn fields(before: &UserType, now: &UserType, report: &mut Report<'_>) {
    let name = qualified(&now.keyspace, &now.name);
    let has = |ty: &UserType, name: &str| ty.fields.iter().any(|field| field.name == name);
    for (place, was) in before.fields.iter().enumerate() {
        let field = names::cql(&was.name);
        match now.fields.get(place) {
            Some(is) if is.name == was.name && is.ty.has_same_values(&was.ty) => {}
            Some(is) if is.name == was.name => {
                report(Change::FieldChanged.at(was.span, is.span).impossible(
                    format!("the field {field} of {name} changes from {} to {}", was.ty, is.ty),
                    "CQL cannot change a type. Keep the field, and add one with a new name at the end.",
                ));
            }
            Some(is)
                if is.ty.has_same_values(&was.ty)
                    && !has(before, &is.name)
                    && !has(now, &was.name) =>
            {
                let why = format!(
                    "clients that use the field {field} fail; its values stay under the new name"
                );
                report(
                    Change::FieldRenamed(now, was, is)
                        .at(was.span, is.span)
                        .breaks(why),
                );
            }
            Some(_) | None => {
                return report(Change::FieldChanged.at(was.span, now.span).impossible(
                    format!("the field {field} of {name} is moved or removed"),
                    "Fields are stored by position. Keep them all in their order, and add new ones at the end.",
                ));
            }
        }
    }
    for is in now.fields.iter().skip(before.fields.len()) {
        report(Change::FieldAdded(now, is).at(None, is.span));
    }
}
