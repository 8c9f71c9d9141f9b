//! The signature of a function in a statement about permissions, and in the name of its resource.

use std::sync::Arc;

use cql_schema::{Schema, SchemaError, Signature};
use cql_types::{CqlType, UdtType, parse_java_class_name, parse_type};

/// Spells the types as the schema does. Only the name of a user type matters, so it need not be looked up.
pub(crate) fn from_statement(
    keyspace: &str,
    name: &str,
    written: impl IntoIterator<Item: ToString>,
) -> Result<Signature, SchemaError> {
    let user_type = |name: &str| {
        Some(Arc::new(UdtType {
            keyspace: keyspace.into(),
            name: name.into(),
            fields: Vec::new(),
            added: 0,
        }))
    };
    let types = written
        .into_iter()
        .map(|ty| parse_type(&ty.to_string(), &user_type).map(as_argument));
    let types = types
        .collect::<Result<Vec<_>, _>>()
        .map_err(|error| SchemaError::invalid(error.to_string()).at(name))?;
    Ok(Signature::new(name, &types))
}

/// No function has a frozen argument, but Cassandra accepts the word in a grant.
fn as_argument(mut ty: CqlType) -> CqlType {
    if let CqlType::List { frozen, .. }
    | CqlType::Set { frozen, .. }
    | CqlType::Map { frozen, .. }
    | CqlType::Udt { frozen, .. } = &mut ty
    {
        *frozen = false;
    }
    ty
}

/// Whether there is such a function or aggregate.
pub(crate) fn exists(schema: &Schema, keyspace: &str, signature: &Signature) -> bool {
    schema.keyspace(keyspace).is_some_and(|home| {
        home.functions.contains_key(signature) || home.aggregates.contains_key(signature)
    })
}

/// `f[int^text]`. Cassandra writes marshal classes instead, which would change with the fields of a user type.
pub(crate) fn to_path(signature: &Signature) -> String {
    format!("{}[{}]", signature.name, signature.argument_types.join("^"))
}

/// Reads both forms, since Cassandra's permissions can be imported.
pub(crate) fn from_path(path: &str) -> Option<Signature> {
    let (name, types) = path.strip_suffix(']')?.split_once('[')?;
    let mut is_quoted = false;
    let types = types.split_terminator(|sign| {
        is_quoted ^= sign == '"';
        sign == '^' && !is_quoted
    });
    let types = types.map(|ty| {
        if ty.starts_with("org.") {
            parse_java_class_name(ty).ok().map(|ty| ty.to_string())
        } else {
            Some(ty.to_owned())
        }
    });
    Some(Signature {
        name: name.into(),
        argument_types: types.collect::<Option<_>>()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[rstest::rstest]
    #[case("f[]", &[])]
    #[case("f[map<int, text>^\"a^b\"]", &["map<int, text>", "\"a^b\""])]
    #[case("f[org.apache.cassandra.db.marshal.Int32Type^org.apache.cassandra.db.marshal.UTF8Type]", &["int", "text"])]
    fn a_path_has_the_types(#[case] path: &str, #[case] types: &[&str]) {
        let signature = from_path(path).unwrap();
        assert_eq!(signature.argument_types, types);
        assert_eq!(from_path(&to_path(&signature)), Some(signature));
    }
}
