//! DESCRIBE: a page of the schema, or the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use cql_plan::DescribePlan;
use cql_protocol::{ColumnsMetadata, Described, ErrorBody, QueryParameters, RowsMetadata};
use cql_syntax::DescribeTarget;
use cql_types::{ValueError, length_u32, push_count, push_element};
use node_cluster::ClusterState;
use node_env::YieldTimer;

use super::read_reply::{finish, write_cells};
use super::schema_sync::SchemaSync;
use crate::authorization::Requester;
use crate::clients::Clients;
use crate::failure;
use crate::responder::Responder;
use crate::response::{Response, SyncWait};
use crate::statement::{Utility, UtilityKind};

/// An object or a tablet takes as long as so many bytes of text.
const OBJECT_BYTES: usize = 128;

/// The page of a description that a client asks for.
#[derive(Clone)]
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

/// A DESCRIBE, and the state of the cluster that it describes.
pub(super) struct DescribeRequest {
    pub(super) state: Arc<ClusterState>,
    pub(super) clients: Rc<Clients>,
    pub(super) schema_sync: Rc<SchemaSync>,
    pub(super) responder: Responder,
    pub(super) utility: Arc<Utility>,
    pub(super) page: Page,
}

impl DescribeRequest {
    /// Makes the response, and yields between its rows.
    pub(super) async fn respond(mut self, requester: Requester) -> Result<Response, ErrorBody> {
        let utility = Arc::clone(&self.utility);
        let UtilityKind::Describe(columns, plan) = &utility.kind else {
            unreachable!("the statement is a DESCRIBE")
        };
        // A connection has one unfinished response at a time, since each may take megabytes.
        let _guard = requester.offload_lock.lock().await;
        let mut out = BytesMut::new();
        if plan.target == DescribeTarget::Cluster {
            self.cluster(columns, plan, &mut out).await?;
        } else {
            let written = self.schema(columns, plan, &mut out).await;
            if let Err(error) = written {
                // The object may be missing only because this node is behind.
                let version = self.state.schema.version();
                self.state = self.schema_sync.catch_up(version, error).await?.shared();
                self.schema(columns, plan, &mut out).await?;
            }
        }
        Ok(Response::new(out, SyncWait::NONE))
    }

    /// Responds to DESCRIBE CLUSTER.
    async fn cluster(
        &self,
        columns: &ColumnsMetadata,
        plan: &DescribePlan,
        out: &mut BytesMut,
    ) -> Result<(), ErrorBody> {
        let (state, snitch) = (&*self.state, self.clients.snitch.as_str());
        let mut row = Vec::from(
            [&*state.local.cluster_name, "Murmur3Partitioner", snitch]
                .map(|cell| Some(Vec::from(cell))),
        );
        if let Some(keyspace) = plan.keyspace.as_deref().filter(|_| plan.has_ranges) {
            let ranges = range_ownership(state, keyspace).await;
            row.push(Some(
                ranges.map_err(|error| failure::invalid(error.to_string()))?,
            ));
        }
        write_cells(self.responder, columns, [row], None, out)
    }

    /// Responds with one page of schema objects.
    async fn schema(
        &self,
        columns: &ColumnsMetadata,
        plan: &DescribePlan,
        out: &mut BytesMut,
    ) -> Result<(), ErrorBody> {
        let (schema, page) = (&self.state.schema, &self.page);
        let version = schema.version().into_bytes();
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
            .objects(schema)
            .map_err(|error| failure::plan(&error, &self.utility.text))?;
        let end = first.saturating_add(page.rows);
        let next =
            (end < objects.len()).then(|| [&length_u32(end).to_be_bytes()[..], &version].concat());
        let metadata = RowsMetadata {
            columns,
            described: Described::Yes,
            paging_state: next.as_deref(),
        };
        let responder = self.responder;
        let mut writer = responder.encoder.rows(out, responder.stream, &metadata);
        let mut timer = YieldTimer::default();
        for object in objects.iter().take(end).skip(first) {
            let mut bytes = OBJECT_BYTES;
            for cell in object.row() {
                writer.cell(cell.as_bytes());
                bytes += cell.len();
            }
            writer.end_row();
            if timer.should_yield(bytes) {
                timer.yield_now().await;
            }
        }
        finish(writer)
    }
}

/// A serialized map from the last tokens of a keyspace's tablets to the nodes that keep them.
async fn range_ownership(state: &ClusterState, keyspace: &str) -> Result<Vec<u8>, ValueError> {
    let mut timer = YieldTimer::default();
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
        if timer.should_yield(OBJECT_BYTES) {
            timer.yield_now().await;
        }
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
        if timer.should_yield(OBJECT_BYTES) {
            timer.yield_now().await;
        }
    }
    Ok(map)
}
