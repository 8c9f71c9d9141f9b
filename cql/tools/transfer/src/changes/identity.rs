//! Which table a reader follows. That goes by its ID, because it may be renamed, and another table may take its name.

use cql_schema::{STANDBY_POSITIONS, STANDBY_POSITIONS_COMMENT};
use cql_types::Uuid;
use scylla::value::CqlValue;

use crate::error::Error;
use crate::source::{Cluster, Extensions};

/// How the comment of a table ends while it is being restored.
const RESTORING: &str = "[restoring from a backup]";

/// A table as the schema lists it.
pub(super) struct Listed {
    pub(super) id: Uuid,
    pub(super) name: String,
    pub(super) has_cdc: bool,
    pub(super) is_restoring: bool,
    pub(super) is_standby_positions: bool,
}

/// The tables of a keyspace.
pub(super) struct Tables(pub(super) Vec<Listed>);

impl Tables {
    pub(super) async fn load(cluster: &Cluster, keyspace: &str) -> Result<Self, Error> {
        let query = "SELECT table_name, id, comment, extensions FROM system_schema.tables WHERE keyspace_name = ?";
        let rows: Vec<(String, CqlValue, Option<String>, Option<Extensions>)> =
            cluster.query(query, (keyspace,)).await?;
        let tables = rows.into_iter().filter_map(|(name, id, comment, all)| {
            Some(Listed {
                id: Uuid::from_bytes(id.as_uuid()?.into_bytes()),
                is_standby_positions: name == STANDBY_POSITIONS
                    && comment.as_deref() == Some(STANDBY_POSITIONS_COMMENT),
                name,
                has_cdc: all.is_some_and(|all| all.contains_key("cdc")),
                is_restoring: comment.is_some_and(|text| text.ends_with(RESTORING)),
            })
        });
        Ok(Self(tables.collect()))
    }

    pub(super) fn named(&self, name: &str) -> Option<&Listed> {
        self.0.iter().find(|table| table.name == name)
    }

    pub(super) fn with_id(&self, id: &[u8]) -> Option<&Listed> {
        self.0.iter().find(|table| table.id.as_bytes() == id)
    }
}

/// Whether a name still means the table of this ID.
pub(super) async fn has_name(
    cluster: &Cluster,
    (keyspace, name): (&str, &str),
    id: Uuid,
) -> Result<bool, Error> {
    let query = "SELECT id FROM system_schema.tables WHERE keyspace_name = ? AND table_name = ?";
    let rows: Vec<(CqlValue,)> = cluster.query(query, (keyspace, name)).await?;
    let found = rows.first().and_then(|(id,)| id.as_uuid());
    Ok(found.is_some_and(|found| found.as_bytes() == id.as_bytes()))
}
