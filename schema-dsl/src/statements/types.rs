//! The planner's types with the names that the files give to them.

use cql_types::CqlType;

use crate::model::{Column, Field, Form, Model, Native, Stored, Type};
use crate::names;

/// `hint` is the type that the files have in that place. It counts as far as it has the shape of `ty`.
pub(super) fn of(model: &Model, ty: &CqlType, hint: Option<&Type>) -> Type {
    let form = |frozen: &bool| if *frozen { Form::Frozen } else { Form::Cells };
    let parts = hint.map(Type::children).unwrap_or_default();
    let inner = |ty: &CqlType, hint: Option<&&Type>| Box::new(of(model, ty, hint.copied()));
    let plain = if let CqlType::List { element, frozen } = ty {
        Type::List(inner(element, parts.first()), form(frozen))
    } else if let CqlType::Set { element, frozen } = ty {
        Type::Set(inner(element, parts.first()), form(frozen))
    } else if let CqlType::Map { key, value, frozen } = ty {
        let key = inner(key, parts.first());
        Type::Map(key, inner(value, parts.last()), form(frozen))
    } else if let CqlType::Vector {
        element,
        dimensions,
    } = ty
    {
        Type::Vector(inner(element, parts.first()), *dimensions)
    } else if let CqlType::Tuple(elements) = ty {
        let elements = elements.iter().enumerate();
        Type::Tuple(Vec::from_iter(
            elements.map(|(index, ty)| *inner(ty, parts.get(index))),
        ))
    } else if let CqlType::Udt { def, frozen } = ty {
        Type::User {
            keyspace: def.keyspace.to_string(),
            name: def.name.to_string(),
            form: form(frozen),
        }
    } else {
        // What has no name is a custom type, whose values are bytes.
        Type::Native(Native::of_name(&ty.to_string()).unwrap_or(Native::Blob))
    };
    match hint {
        Some(named @ (Type::Enum(_) | Type::Record(_)))
            if is_stored_alike(model, named, &plain) =>
        {
            named.clone()
        }
        Some(_) | None => plain,
    }
}

/// Can the mask of the column give a value that its type in the files does not allow? Null does not count.
pub fn mask_leaves_type(model: &Model, column: &Column) -> bool {
    let Some(mask) = &column.mask else {
        return false;
    };
    let is_value = |text: &str| {
        matches!(&column.ty, Type::Enum(name) if model.enumeration(name).is_some_and(|declared| {
            (declared.values.iter()).any(|one| literal(&one.stored) == text)
        }))
    };
    match (mask.function.as_str(), mask.arguments.as_slice()) {
        _ if mask.keyspace.is_some() => differs_from_raw(model, &column.ty),
        ("mask_null", _) => false,
        ("mask_default", _) => default_holds_enum(model, &column.ty),
        ("mask_replace", [only]) if only.eq_ignore_ascii_case("null") || is_value(only) => false,
        _ => differs_from_raw(model, &column.ty),
    }
}

/// `mask_default` empties a collection, and fills in each part of any other type.
fn default_holds_enum(model: &Model, ty: &Type) -> bool {
    let mut parts = parts(model, ty).into_iter();
    matches!(ty, Type::Enum(_))
        || (!matches!(ty, Type::List(..) | Type::Set(..) | Type::Map(..))
            && parts.any(|part| default_holds_enum(model, part)))
}

/// Does it hold an enum, or a user type with a field without `?`? The *raw* form of a type has neither, as in CQL.
pub fn differs_from_raw(model: &Model, ty: &Type) -> bool {
    let has_required_field =
        matches!(ty, Type::User { .. }) && fields(model, ty).iter().any(|one| !one.optional);
    matches!(ty, Type::Enum(_))
        || has_required_field
        || (parts(model, ty).into_iter()).any(|part| differs_from_raw(model, part))
}

/// The fields of a user type or a named tuple.
fn fields<'m>(model: &'m Model, ty: &Type) -> &'m [Field] {
    let declaration = if let Type::User { keyspace, name, .. } = ty {
        model.user_type(keyspace, name)
    } else if let Type::Record(name) = ty {
        model.tuple(name)
    } else {
        None
    };
    declaration.map_or(&[], |one| one.fields.as_slice())
}

/// The types of its elements or fields.
fn parts<'a>(model: &'a Model, ty: &'a Type) -> Vec<&'a Type> {
    let fields = fields(model, ty).iter().map(|one| &one.ty);
    ty.children().into_iter().chain(fields).collect()
}

/// With each enum that is written in it replaced by the type in which it is stored.
pub fn without_enums(model: &Model, ty: &Type) -> Type {
    let inner = |ty: &Type| Box::new(without_enums(model, ty));
    match ty {
        Type::Enum(name) => {
            (model.enumeration(name)).map_or(Type::Unknown, |one| Type::Native(one.base))
        }
        Type::List(element, form) => Type::List(inner(element), *form),
        Type::Set(element, form) => Type::Set(inner(element), *form),
        Type::Map(key, value, form) => Type::Map(inner(key), inner(value), *form),
        Type::Vector(element, dimensions) => Type::Vector(inner(element), *dimensions),
        Type::Tuple(all) => Type::Tuple(all.iter().map(|one| without_enums(model, one)).collect()),
        Type::Native(_) | Type::Record(_) | Type::User { .. } | Type::Unknown => ty.clone(),
    }
}

/// The value of an enum as CQL writes it.
pub(super) fn literal(stored: &Stored) -> String {
    match stored {
        Stored::Text(text) => names::cql_text(text),
        Stored::Number(number) => number.to_string(),
    }
}

/// Do the two take the same bytes?
pub(super) fn is_stored_alike(model: &Model, a: &Type, b: &Type) -> bool {
    model.signature([a]) == model.signature([b])
}

/// The type for a value that must be of both, which is the one with the names of the files.
pub(super) fn common<'a>(model: &Model, a: &'a Type, b: &'a Type) -> Option<&'a Type> {
    let has_names = |ty: &Type| {
        let mut found = false;
        ty.walk(&mut |part| found |= matches!(part, Type::Enum(_) | Type::Record(_)));
        found
    };
    if !is_stored_alike(model, a, b) {
        None
    } else if !has_names(b) || text(a) == text(b) {
        Some(a)
    } else {
        (!has_names(a)).then_some(b)
    }
}

/// The type of `value[key]`, after that of the key.
pub(super) fn element(ty: Option<&Type>) -> (Option<&Type>, Option<&Type>) {
    match ty {
        Some(Type::Map(key, value, _)) => (Some(key), Some(value)),
        Some(Type::Set(element, _)) => (Some(element), Some(element)),
        Some(Type::List(element, _)) => (None, Some(element)),
        Some(_) | None => (None, None),
    }
}

/// The type of `value.name`.
pub(super) fn field<'m>(model: &'m Model, ty: Option<&Type>, field: &str) -> Option<&'m Type> {
    Some(&declared_field(model, ty, field)?.ty)
}

/// The declaration of `value.name`.
pub(super) fn declared_field<'m>(
    model: &'m Model,
    ty: Option<&Type>,
    field: &str,
) -> Option<&'m Field> {
    let Type::User { keyspace, name, .. } = ty? else {
        return None;
    };
    let fields = &model.user_type(keyspace, name)?.fields;
    fields.iter().find(|one| one.name == field)
}

/// As the files write it, but without `frozen`, which makes no difference to a caller.
pub(super) fn text(ty: &Type) -> String {
    let inner = Vec::from_iter(ty.children().into_iter().map(text)).join(", ");
    match ty {
        Type::Native(native) => native.name().to_owned(),
        Type::List(..) => format!("list<{inner}>"),
        Type::Set(..) => format!("set<{inner}>"),
        Type::Map(..) => format!("map<{inner}>"),
        Type::Tuple(_) => format!("tuple<{inner}>"),
        Type::Vector(_, dimensions) => format!("vector<{inner}, {dimensions}>"),
        Type::Record(name) | Type::Enum(name) => name.clone(),
        Type::User { name, .. } => names::dsl(name),
        Type::Unknown => "unknown".to_owned(),
    }
}
