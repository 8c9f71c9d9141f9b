//! Differences of user-defined types.

use super::steps::{IF_NOT_EXISTS, Phase, Plan, Step};
use crate::ast::Role;
use crate::cql;
use crate::definition::{Schema, Type, UserType};
use crate::names;
use crate::parse::DEPTH_MAX;

const NEW_TYPE: &str = "Declare a new type and a new column that uses it, and copy the values.";

pub(super) fn compare(live: &Schema, wanted: &Schema, plan: &mut Plan) {
    for now in &wanted.types {
        match live.user_type(&now.keyspace, &now.name) {
            Some(before) => fields(live, before, now, plan),
            None => plan.push(Step::new(Phase::Types, cql::user_type(now, IF_NOT_EXISTS))),
        }
    }
    for before in live.types.iter().rev() {
        if wanted.user_type(&before.keyspace, &before.name).is_none() {
            let name = cql::qualified(&before.keyspace, &before.name);
            let step = Step::new(Phase::DropTypes, format!("DROP TYPE IF EXISTS {name}"));
            plan.push(step.breaks(format!("the type {name} is not in the files")));
        }
    }
}

fn fields(live: &Schema, before: &UserType, now: &UserType, plan: &mut Plan) {
    let name = cql::qualified(&now.keyspace, &now.name);
    let has = |ty: &UserType, field: &str| ty.fields.iter().any(|(other, _)| other == field);
    for (place, (was, old_type)) in before.fields.iter().enumerate() {
        let field = names::cql(was);
        match now.fields.get(place) {
            Some((is, ty)) if is == was && ty.has_same_values(old_type) => {}
            Some((is, ty)) if is == was => {
                let difference =
                    format!("the field {field} of {name} changes from {old_type} to {ty}");
                plan.obstacle(difference, "CQL cannot change a type. Keep the field, and add one with a new name at the end.");
            }
            Some((is, ty))
                if ty.has_same_values(old_type) && !has(before, is) && !has(now, was) =>
            {
                let step = Step::new(
                    Phase::Alter,
                    format!("ALTER TYPE {name} RENAME {field} TO {}", names::cql(is)),
                );
                plan.push(step.breaks(format!(
                    "clients that use the field {field} fail; its values stay under the new name"
                )));
            }
            Some(_) | None => {
                let difference = format!("the field {field} of {name} is moved or removed");
                return plan.obstacle(difference, "Fields are stored by position. Keep them all in their order, and add new ones at the end.");
            }
        }
    }
    let tables = live
        .tables
        .iter()
        .filter(|table| table.keyspace == now.keyspace);
    let mut keys = tables.flat_map(|table| table.with_role(Role::Partition));
    let is_in_key = keys.any(|column| contains(live, &column.ty, before, DEPTH_MAX));
    for (field, ty) in now.fields.iter().skip(before.fields.len()) {
        let field = names::cql(field);
        if is_in_key {
            plan.obstacle(
                format!("{name} gets the field {field}, but is part of a partition key"),
                NEW_TYPE,
            );
        } else {
            plan.push(Step::new(
                Phase::Types,
                format!("ALTER TYPE {name} ADD {field} {ty}"),
            ));
        }
    }
}

/// Do values of `ty` hold values of `part`, within so many user-defined types?
fn contains(schema: &Schema, ty: &Type, part: &UserType, depth: usize) -> bool {
    match ty {
        Type::Named(name) if *name == part.name => true,
        Type::Named(name) => {
            let inner = schema.user_type(&part.keyspace, name).filter(|_| depth > 0);
            inner.is_some_and(|inner| {
                inner
                    .fields
                    .iter()
                    .any(|(_, ty)| contains(schema, ty, part, depth - 1))
            })
        }
        Type::Composed(_, arguments) => {
            arguments.iter().any(|ty| contains(schema, ty, part, depth))
        }
        Type::Literal(_) => false,
    }
}
