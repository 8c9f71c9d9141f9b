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

/// The type in which the column's enum is stored, if its mask can give a value that the enum lacks.
pub fn type_under_mask(model: &Model, column: &Column) -> Option<Type> {
    let (Type::Enum(name), Some(mask)) = (&column.ty, &column.mask) else {
        return None;
    };
    let declared = model.enumeration(name)?;
    let is_value = |text: &str| (declared.values.iter()).any(|one| literal(&one.stored) == text);
    let keeps_enum = match (mask.function.as_str(), mask.arguments.as_slice()) {
        _ if mask.keyspace.is_some() => false,
        ("mask_null", _) => true,
        ("mask_replace", [only]) => only.eq_ignore_ascii_case("null") || is_value(only),
        _ => false,
    };
    (!keeps_enum).then_some(Type::Native(declared.base))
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
