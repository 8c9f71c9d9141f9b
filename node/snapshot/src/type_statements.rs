//! The statements that create a saved user type again.

use cql_types::quoted;

use crate::catalog::SavedType;

/// CREATE TYPE, and an ALTER TYPE for each field that was added later.
#[must_use]
pub fn type_statements(keyspace: &str, saved: &SavedType) -> Vec<String> {
    let field = |(name, ty): &(String, String)| format!("{} {ty}", quoted(name));
    let name = format!("{}.{}", quoted(keyspace), quoted(&saved.name));
    let fields = Vec::from_iter(saved.fields.iter().map(field)).join(", ");
    let added = saved.added.iter();
    let added = added.map(|added| format!("ALTER TYPE {name} ADD IF NOT EXISTS {}", field(added)));
    std::iter::once(format!("CREATE TYPE {name} ({fields})"))
        .chain(added)
        .collect()
}
