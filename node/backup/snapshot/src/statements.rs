//! The statements that create a saved keyspace again, up to its tables.

use cql_types::quoted;

use crate::catalog::{SavedKeyspace, SavedType};

/// What each statement creates, and its text. What the `live` keyspace has keeps its definition, comment and label.
#[must_use]
pub fn keyspace_statements(
    name: &str,
    saved: &SavedKeyspace,
    live: Option<&SavedKeyspace>,
) -> Vec<(String, String)> {
    let mut all = Vec::new();
    if live.is_none() {
        let texts = std::iter::once(&saved.create).chain(&saved.annotations);
        all.extend(texts.map(|text| (format!("keyspace {name}"), text.clone())));
    }
    for one in &saved.types {
        let mut texts = type_statements(name, one);
        if live.is_none_or(|live| live.types.iter().all(|other| other.name != one.name)) {
            texts.extend_from_slice(&one.annotations);
        }
        all.extend(
            texts
                .into_iter()
                .map(|text| (format!("type {name}.{}", one.name), text)),
        );
    }
    for one in &saved.functions {
        if live.is_none_or(|live| {
            live.functions
                .iter()
                .all(|other| other.signature != one.signature)
        }) {
            all.push((one.subject(name), one.create.clone()));
        }
    }
    all
}

/// CREATE TYPE, and an ALTER TYPE for each field that was added later.
fn type_statements(keyspace: &str, saved: &SavedType) -> Vec<String> {
    let field = |(name, ty): &(String, String)| format!("{} {ty}", quoted(name));
    let name = format!("{}.{}", quoted(keyspace), quoted(&saved.name));
    let fields = Vec::from_iter(saved.fields.iter().map(field)).join(", ");
    let added = saved.added.iter();
    let added = added.map(|added| format!("ALTER TYPE {name} ADD IF NOT EXISTS {}", field(added)));
    std::iter::once(format!("CREATE TYPE {name} ({fields})"))
        .chain(added)
        .collect()
}
