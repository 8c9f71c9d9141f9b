//! The attached indexes of this node, for operators.

use std::time::Duration;

use cql_schema::{Index, Table};
use node_api::{AdminError, IndexRebuild};
use node_cluster::ClusterState;
use node_env::Published;
use node_storage::Storage;

/// The time between two polls of a build.
const POLL_PERIOD: Duration = Duration::from_millis(50);

/// Builds attached indexes again, and waits until each is built or dropped.
pub(crate) async fn rebuild(
    states: &Published<ClusterState>,
    storage: &Storage,
    request: &IndexRebuild,
) -> Result<(), AdminError> {
    let state = states.load();
    let keyspace = state.schema.keyspace(&request.keyspace);
    let Some(table) = keyspace.and_then(|keyspace| keyspace.tables.get(request.table.as_str()))
    else {
        return Err(AdminError::UnknownTable {
            keyspace: request.keyspace.clone(),
            table: request.table.clone(),
        });
    };
    let numbers = request
        .indexes
        .iter()
        .map(|name| Ok(attached_index(table, name)?.number));
    let (table, numbers) = (table.id, numbers.collect::<Result<Vec<u32>, AdminError>>()?);
    drop(state);
    for &number in &numbers {
        storage.rebuild_index(table, number);
    }
    while !numbers
        .iter()
        .all(|&number| storage.index_status(table, number).is_built)
    {
        tokio::time::sleep(POLL_PERIOD).await;
    }
    Ok(())
}

fn attached_index<'t>(table: &'t Table, name: &str) -> Result<&'t Index, AdminError> {
    let why = match table.indexes().iter().find(|index| &*index.name == name) {
        Some(index) if index.is_attached() => return Ok(index),
        Some(_) => format!(
            "index `{name}` is a global index, which no node can rebuild from its own rows; repair it with `nodetool viewcheck --repair`"
        ),
        None => {
            let names = Vec::from_iter(table.indexes().iter().map(|index| &*index.name));
            let known = if names.is_empty() {
                "none".to_owned()
            } else {
                names.join(", ")
            };
            format!(
                "table `{}` has no index `{name}`; it has {known}",
                table.name
            )
        }
    };
    Err(AdminError::Rejected { why })
}
