//! Differences of types that CQL does not see: enums, the fields of tuples, and optional fields.

use super::findings::Findings;
use crate::codes;
use crate::model::{Enum, Fields, Model, Table, Type};

pub(super) fn compare(old: &Model, new: &Model, findings: &mut Findings) {
    for before in &old.user_types {
        let keyspace = before.keyspace.as_deref().unwrap_or("");
        if let Some(now) = new.user_type(keyspace, &before.name) {
            optional_fields(before, now, findings);
        }
    }
    for before in &old.tuples {
        match new.tuple(&before.name) {
            Some(now) => {
                tuple_fields(old, new, before, now, findings);
                optional_fields(before, now, findings);
            }
            None if uses(old, &before.name) => {
                findings.add(
                    codes::B304,
                    None,
                    Some(before.span),
                    format!("the tuple `{}` is no longer available", before.name),
                );
            }
            None => {}
        }
    }
    for before in &old.enums {
        match new.enumeration(&before.name) {
            Some(now) => values(before, now, findings),
            None if uses(old, &before.name) => {
                findings.add(
                    codes::B304,
                    None,
                    Some(before.span),
                    format!("the enum `{}` is no longer available", before.name),
                );
            }
            None => {}
        }
    }
}

pub(super) fn uses(model: &Model, name: &str) -> bool {
    let in_table = |table: &Table| {
        let mut found = false;
        for column in &table.columns {
            column.ty.walk(&mut |ty| {
                found |= matches!(ty, Type::Record(used) | Type::Enum(used) if used == name);
            });
        }
        found
    };
    model.tables.iter().any(in_table)
}

fn tuple_fields(old: &Model, new: &Model, before: &Fields, now: &Fields, findings: &mut Findings) {
    for (place, was) in before.fields.iter().enumerate() {
        let Some(is) = now.fields.get(place) else {
            let message = format!("the field `{}` of `{}` was removed", was.name, now.name);
            findings.add(codes::B110, Some(now.span), Some(was.span), message);
            continue;
        };
        let (old_type, new_type) = (old.cql_type(&was.ty), new.cql_type(&is.ty));
        if old_type != new_type {
            let message = format!(
                "field {} of `{}` changed from `{old_type}` to `{new_type}`",
                place + 1,
                now.name
            );
            findings.add(codes::B110, Some(is.span), Some(was.span), message);
        } else if was.name != is.name {
            let message = format!(
                "the field `{}` of `{}` was renamed to `{}`",
                was.name, now.name, is.name
            );
            findings.add(codes::B304, Some(is.span), Some(was.span), message);
        }
    }
}

fn optional_fields(before: &Fields, now: &Fields, findings: &mut Findings) {
    for (was, is) in before.fields.iter().zip(&now.fields) {
        let name = format!("`{}` of `{}`", is.name, now.name);
        match (was.optional, is.optional) {
            (true, false) => findings.add(
                codes::B301,
                Some(is.span),
                Some(was.span),
                format!("{name} is no longer optional"),
            ),
            (false, true) => {
                findings.add(
                    codes::B302,
                    Some(is.span),
                    Some(was.span),
                    format!("{name} is now optional"),
                );
            }
            (true, true) | (false, false) => {}
        }
    }
    for is in now.fields.iter().skip(before.fields.len()) {
        let grows = before.keyspace.is_some() && is.optional;
        if !grows {
            let message = format!("the field `{}` of `{}` is new", is.name, now.name);
            findings.add(codes::B110, Some(is.span), Some(before.span), message);
        }
    }
}

fn values(before: &Enum, now: &Enum, findings: &mut Findings) {
    if before.base != now.base {
        let message = format!(
            "the enum `{}` was stored as {} and is now stored as {}",
            now.name,
            before.base.name(),
            now.base.name()
        );
        findings.add(codes::B107, Some(now.span), Some(before.span), message);
        return;
    }
    for was in &before.values {
        let same_name = now.values.iter().find(|value| value.name == was.name);
        let same_stored = now.values.iter().find(|value| value.stored == was.stored);
        let retired = now.retired.iter().find(|value| value.stored == was.stored);
        match (same_name, same_stored, retired) {
            (Some(is), _, _) if is.stored == was.stored => {}
            (Some(is), _, _) => {
                let message = format!(
                    "the value `{}` of `{}` was stored as {} and is now stored as {}",
                    was.name, now.name, was.stored, is.stored
                );
                findings.add(codes::B107, Some(is.span), Some(was.span), message);
            }
            (None, Some(is), _) => {
                let message = format!(
                    "the value `{}` of `{}` was renamed to `{}`",
                    was.name, now.name, is.name
                );
                findings.add(codes::B304, Some(is.span), Some(was.span), message);
            }
            (None, None, Some(retired)) => {
                let message = format!("the value `{}` of `{}` was retired", was.name, now.name);
                findings.add(codes::B303, Some(retired.span), Some(was.span), message);
            }
            (None, None, None) => {
                // Rows that hold it are still there, and nothing says any more what it was.
                let message = format!("the value `{}` of `{}` was removed", was.name, now.name);
                findings.add(codes::B107, Some(now.span), Some(was.span), message);
            }
        }
    }
    for was in &before.retired {
        if let Some(is) = now.values.iter().find(|value| value.stored == was.stored) {
            let message = format!(
                "the value `{}` of `{}` was retired and is being reused",
                is.name, now.name
            );
            findings.add(codes::B113, Some(is.span), Some(was.span), message);
        }
    }
}
