//! Which names an object may have.

use crate::error::SchemaError;

/// Longest name of a keyspace.
const MAX_KEYSPACE: usize = 48;

/// Longest name of a table or type: those systems that make a folder of it take no more.
const MAX_NAME: usize = 222;

/// Longest name of a column or field: what the protocol can carry.
const MAX_COLUMN_BYTES: usize = 65_535;

/// Keyspaces of the node, which no user may create.
const SYSTEM_KEYSPACES: [&str; 8] = [
    "system",
    "system_auth",
    "system_distributed",
    "system_replicated_keys",
    "system_schema",
    "system_traces",
    "system_views",
    "system_virtual_schema",
];

/// Checks the name of a new keyspace.
pub(crate) fn check_keyspace(name: &str) -> Result<(), SchemaError> {
    if SYSTEM_KEYSPACES.contains(&name) {
        return Err(SchemaError::system_keyspace(format!(
            "{name} keyspace is not user-modifiable."
        ))
        .at(name));
    }
    if !is_plain(name) || name.len() > MAX_KEYSPACE {
        return Err(SchemaError::invalid(format!(
            "a keyspace name must consist of 1 to {MAX_KEYSPACE} letters, digits and underscores (got \"{name}\")"
        ))
        .at(name));
    }
    Ok(())
}

/// Checks the name of a new table.
pub(crate) fn check_table(name: &str) -> Result<(), SchemaError> {
    if !is_plain(name) || name.len() > MAX_NAME {
        return Err(SchemaError::config(format!(
            "a table name must consist of 1 to {MAX_NAME} letters, digits and underscores (got \"{name}\")"
        ))
        .at(name));
    }
    Ok(())
}

/// Checks the name of a new index.
pub(crate) fn check_index(name: &str) -> Result<(), SchemaError> {
    if !is_plain(name) || name.len() > MAX_NAME {
        return Err(SchemaError::config(format!(
            "an index name must consist of 1 to {MAX_NAME} letters, digits and underscores (got \"{name}\")"
        ))
        .at(name));
    }
    Ok(())
}

fn is_plain(name: &str) -> bool {
    let is_letter = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    !name.is_empty() && name.bytes().all(is_letter)
}

/// Checks the name of a new user type.
pub(crate) fn check_type(name: &str) -> Result<(), SchemaError> {
    if crate::types::is_native(name) {
        return Err(SchemaError::invalid(format!("{name} is a built-in type")).at(name));
    }
    if name.is_empty() || name.len() > MAX_NAME {
        return Err(
            SchemaError::invalid(format!("a type name must have 1 to {MAX_NAME} bytes")).at(name),
        );
    }
    Ok(())
}

/// Checks the name of a new function or aggregate, which becomes part of the path of a resource.
pub(crate) fn check_function(name: &str) -> Result<(), SchemaError> {
    if name.is_empty() || name.len() > MAX_NAME || name.contains(['/', '[', ']']) {
        return Err(SchemaError::invalid(format!(
            "a function name must have 1 to {MAX_NAME} bytes, and no '/', '[' or ']'"
        ))
        .at(name));
    }
    Ok(())
}

/// Checks the name of a new column or field.
pub(crate) fn check_column(name: &str) -> Result<(), SchemaError> {
    if name.is_empty() || name.len() > MAX_COLUMN_BYTES {
        return Err(SchemaError::invalid(format!(
            "Column and field names must have 1 to {MAX_COLUMN_BYTES} bytes"
        )));
    }
    Ok(())
}
