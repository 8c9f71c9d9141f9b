//! SQL's names for the types of CQL.
//!
//! The planner replaces them, so that permissions, the schema and other nodes
//! see only the names of CQL.

use crate::ast::{QualifiedName, TypeName, TypeNameKind};

/// Only names with one meaning are here: `real`, `int8` and `datetime` differ between databases.
const SQL_NAMES: [(&str, &str); 9] = [
    ("bool", "boolean"),
    ("bytea", "blob"),
    ("float4", "float"),
    ("float8", "double"),
    ("int2", "smallint"),
    ("int4", "int"),
    ("integer", "int"),
    ("numeric", "decimal"),
    ("timestamptz", "timestamp"),
];

/// The type with the names of CQL. A user type keeps its name, whichever that is.
#[must_use]
pub fn standard_type(ty: &TypeName, is_user_type: &dyn Fn(&str) -> bool) -> TypeName {
    let mut standard = ty.clone();
    replace_names(&mut standard, is_user_type);
    standard
}

fn replace_names(ty: &mut TypeName, is_user_type: &dyn Fn(&str) -> bool) {
    match &mut ty.kind {
        TypeNameKind::Named(QualifiedName { keyspace, name }) => {
            if let Some((sql, cql)) = SQL_NAMES.into_iter().find(|(sql, _)| *sql == name.as_str())
                && keyspace.is_none()
                && !name.quoted
                && !is_user_type(sql)
            {
                name.text = cql.into();
            }
        }
        TypeNameKind::List(part)
        | TypeNameKind::Set(part)
        | TypeNameKind::Frozen(part)
        | TypeNameKind::Vector { element: part, .. } => replace_names(part, is_user_type),
        TypeNameKind::Map(key, value) => {
            replace_names(key, is_user_type);
            replace_names(value, is_user_type);
        }
        TypeNameKind::Tuple(parts) | TypeNameKind::Unchecked(_, parts) => {
            for part in parts {
                replace_names(part, is_user_type);
            }
        }
        TypeNameKind::Custom(_) => {}
    }
}
