//! Which table a reader follows. That goes by its ID, because it may be renamed, and another table may take its name.

use scylla::value::CqlValue;

use crate::error::Error;
use crate::source::Cluster;

/// The names and IDs of the tables of a keyspace.
pub(super) struct Tables(Vec<(String, [u8; 16])>);

impl Tables {
    pub(super) async fn load(cluster: &Cluster, keyspace: &str) -> Result<Self, Error> {
        let query = "SELECT table_name, id FROM system_schema.tables WHERE keyspace_name = ?";
        let rows: Vec<(String, CqlValue)> = cluster.query(query, (keyspace,)).await?;
        let tables = rows.into_iter();
        let tables = tables.filter_map(|(name, id)| Some((name, id.as_uuid()?.into_bytes())));
        Ok(Self(tables.collect()))
    }

    pub(super) fn id_of(&self, name: &str) -> Option<[u8; 16]> {
        let mut tables = self.0.iter();
        tables.find(|(own, _)| own == name).map(|(_, id)| *id)
    }

    pub(super) fn name_of(&self, id: &[u8]) -> Option<&str> {
        let mut tables = self.0.iter();
        let (name, _) = tables.find(|(_, own)| own == id)?;
        Some(name)
    }
}

/// Whether a name still means the table of this ID.
pub(super) async fn has_name(
    cluster: &Cluster,
    (keyspace, name): (&str, &str),
    id: [u8; 16],
) -> Result<bool, Error> {
    let query = "SELECT id FROM system_schema.tables WHERE keyspace_name = ? AND table_name = ?";
    let rows: Vec<(CqlValue,)> = cluster.query(query, (keyspace, name)).await?;
    let found = rows.first().and_then(|(id,)| id.as_uuid());
    Ok(found.is_some_and(|found| found.into_bytes() == id))
}
