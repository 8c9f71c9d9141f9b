//! DESCRIBE: a page of the schema, or the cluster.

use std::collections::{BTreeMap, BTreeSet};

use bytes::BytesMut;
use cql_plan::{DescribePlan, DescribedObject};
use cql_protocol::{ColumnsMetadata, ErrorBody, QueryParameters};
use cql_types::{ValueError, length_u32, push_count, push_element};
use node_cluster::ClusterState;

use super::read_reply::write_cells;
use crate::failure;
use crate::responder::Responder;

/// The page of a description that a client asks for.
pub(super) struct Page {
    rows: usize,
    /// How many rows came before, and the version of the schema that they were of.
    state: Option<Vec<u8>>,
}

impl From<&QueryParameters<'_>> for Page {
    fn from(parameters: &QueryParameters<'_>) -> Self {
        Self {
            rows: parameters
                .page_size
                .map_or(usize::MAX, |rows| rows as usize),
            state: parameters.paging_state.map(<[u8]>::to_vec),
        }
    }
}

/// Responds to DESCRIBE CLUSTER.
pub(super) fn cluster(
    state: &ClusterState,
    snitch: &str,
    responder: Responder,
    columns: &ColumnsMetadata,
    plan: &DescribePlan,
    out: &mut BytesMut,
) -> Result<(), ErrorBody> {
    let mut row = Vec::from(
        [&*state.local.cluster_name, "Murmur3Partitioner", snitch]
            .map(|cell| Some(Vec::from(cell))),
    );
    if let Some(keyspace) = plan.keyspace.as_deref().filter(|_| plan.has_ranges) {
        let ranges = range_ownership(state, keyspace);
        row.push(Some(
            ranges.map_err(|error| failure::invalid(error.to_string()))?,
        ));
    }
    write_cells(responder, columns, [row], None, out)
}

/// Responds with one page of schema objects.
pub(super) fn schema(
    state: &ClusterState,
    responder: Responder,
    text: &str,
    columns: &ColumnsMetadata,
    plan: &DescribePlan,
    page: &Page,
    out: &mut BytesMut,
) -> Result<(), ErrorBody> {
    let version = state.schema.version().into_bytes();
    let first = match page.state.as_deref().map(<[u8]>::split_first_chunk) {
        None => 0,
        Some(Some((first, of))) if of == version => u32::from_be_bytes(*first) as usize,
        Some(_) => {
            return Err(failure::invalid(
                "The schema has changed since the previous page; restart the DESCRIBE",
            ));
        }
    };
    let objects = plan
        .objects(&state.schema)
        .map_err(|error| failure::plan(&error, text))?;
    let end = first.saturating_add(page.rows);
    let next =
        (end < objects.len()).then(|| [&length_u32(end).to_be_bytes()[..], &version].concat());
    let rows = objects
        .iter()
        .take(end)
        .skip(first)
        .map(DescribedObject::row);
    write_cells(
        responder,
        columns,
        rows.map(|row| row.into_iter().map(Some)),
        next.as_deref(),
        out,
    )
}

/// A serialized map from the last tokens of a keyspace's tablets to the nodes that keep them.
fn range_ownership(state: &ClusterState, keyspace: &str) -> Result<Vec<u8>, ValueError> {
    let mut owners = BTreeMap::<_, BTreeSet<_>>::new();
    let tables = state
        .schema
        .keyspace(keyspace)
        .into_iter()
        .flat_map(|keyspace| keyspace.tables.values());
    for tablet in tables
        .filter_map(|table| state.tablets.get(table.id))
        .flat_map(|map| map.tablets())
    {
        let addresses = tablet
            .replicas
            .iter()
            .filter_map(|replica| state.topology.nodes.get(&replica.host)?.addresses);
        owners
            .entry(tablet.last_token)
            .or_default()
            .extend(addresses.map(|addresses| addresses.internal));
    }
    let mut map = Vec::new();
    push_count(owners.len(), &mut map)?;
    for (token, nodes) in BTreeMap::from_iter(
        owners
            .iter()
            .map(|(token, nodes)| (token.0.to_string(), nodes)),
    ) {
        let mut list = Vec::new();
        push_count(nodes.len(), &mut list)?;
        for node in nodes {
            push_element(
                Some(format!("/{node}:{}", state.local.storage_port).as_bytes()),
                &mut list,
            )?;
        }
        push_element(Some(token.as_bytes()), &mut map)?;
        push_element(Some(&list), &mut map)?;
    }
    Ok(map)
}
