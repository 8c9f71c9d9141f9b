//! The schema and the roles as the archive of writes has them. Field names are file format.

use cql_schema::KeyspaceKind;
use node_auth::{describe_grants, describe_roles};
use node_cluster::{ClusterFeature, ClusterState};
use serde::{Deserialize, Serialize};

use crate::catalog::Catalog;
use crate::format::{FormatError, decode_document, encode_document};

/// Release 0.5 reads it as a catalog.
#[derive(Serialize)]
struct Document {
    #[serde(flatten)]
    catalog: Catalog,
    #[serde(skip_serializing_if = "Option::is_none")]
    roles: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct Roles {
    #[serde(default)]
    roles: Option<Vec<String>>,
}

/// The statements for roles, service levels, and permissions outside of user keyspaces. They have password hashes.
pub(crate) fn saved_roles(state: &ClusterState) -> Vec<String> {
    let is_of_user = |name: &str| {
        let keyspace = state.schema.keyspace(name);
        keyspace.is_some_and(|one| one.kind == KeyspaceKind::User)
    };
    let grants = describe_grants(&state.access)
        .filter(|grant| !grant.keyspace.as_deref().is_some_and(is_of_user));
    let mut statements = describe_roles(&state.access);
    statements.extend(grants.map(|grant| grant.statement));
    statements
}

/// Equal schemas and roles give equal bytes.
#[must_use]
pub fn encode_archived_schema(state: &ClusterState) -> Vec<u8> {
    // A node of release 0.5 would not replace the document when a role changes.
    let has_roles = state.feature_enabled(ClusterFeature::FINALIZED);
    encode_document(&Document {
        catalog: Catalog::of_schema(state),
        roles: has_roles.then(|| saved_roles(state)),
    })
}

/// Returns the catalog, and the roles unless the document is from before the upgrade from release 0.5 was finalized.
///
/// # Errors
/// It is newer or damaged.
pub fn decode_archived_schema(bytes: &[u8]) -> Result<(Catalog, Option<Vec<String>>), FormatError> {
    let Roles { roles } = decode_document(bytes)?;
    Ok((decode_document(bytes)?, roles))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_without_roles_is_a_plain_catalog() {
        let encode = |roles: Option<Vec<String>>| {
            let catalog = Catalog::default();
            encode_document(&Document { catalog, roles })
        };
        assert_eq!(encode(None), encode_document(&Catalog::default()));
        for roles in [None, Some(vec!["CREATE ROLE 'a'".to_owned()])] {
            let decoded = decode_archived_schema(&encode(roles.clone())).unwrap();
            assert_eq!(decoded.1, roles);
        }
    }
}
