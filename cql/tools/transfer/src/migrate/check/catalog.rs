//! Reads system tables as JSON, because their columns vary with the server and its version.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use cql_client::{describe_failure, quote_literal, quote_table};
use futures_util::{StreamExt, stream};
use scylla::cluster::Node;
use scylla::errors::{DbError, ExecutionError, RequestAttemptError};
use scylla::policies::load_balancing::{NodeIdentifier, SingleTargetLoadBalancingPolicy};
use scylla::response::PagingState;
use scylla::statement::{Consistency, Statement};
use serde_json::{Map, Value};

use crate::error::Error;
use crate::request::Retry;
use crate::source::Cluster;

/// The most JSON text that one query may put into memory.
const RESULT_BYTES_MAX: usize = 32 << 20;
const NODES_AT_ONCE: usize = 32;
/// Sizes and snapshots are costly to list, and alike on the nodes of a data center.
const NODES_OF_DATA_CENTER: usize = 8;

/// What is checked.
pub(super) struct Scope<'a> {
    pub(super) from: Catalog<'a>,
    pub(super) to: Option<Catalog<'a>>,
    pub(super) keyspaces: &'a [String],
    /// The tables whose rows would be copied.
    pub(super) tables: &'a [(&'a str, String)],
    pub(super) jobs: usize,
}

/// A row of a system table.
#[derive(serde::Deserialize)]
pub(super) struct Record(pub(super) Map<String, Value>);

impl Record {
    /// It is empty if the column is null or missing.
    pub(super) fn text(&self, column: &str) -> &str {
        self.0
            .get(column)
            .and_then(Value::as_str)
            .unwrap_or_default()
    }

    pub(super) fn number(&self, column: &str) -> Option<f64> {
        self.0.get(column)?.as_f64()
    }

    pub(super) fn is_true(&self, column: &str) -> bool {
        self.0.get(column) == Some(&Value::Bool(true))
    }

    pub(super) fn list(&self, column: &str) -> Vec<&str> {
        let elements = self
            .0
            .get(column)
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        elements.filter_map(Value::as_str).collect()
    }

    pub(super) fn map(&self, column: &str) -> BTreeMap<&str, &str> {
        let entries = self
            .0
            .get(column)
            .and_then(Value::as_object)
            .into_iter()
            .flatten();
        entries
            .filter_map(|(key, value)| Some((key.as_str(), value.as_str()?)))
            .collect()
    }

    /// The name in a column, behind its keyspace.
    pub(super) fn qualified(&self, column: &str) -> String {
        quote_table(self.text("keyspace_name"), self.text(column))
    }
}

/// Why a query has no result.
pub(super) struct Unread {
    /// The server has no such table.
    pub(super) is_absent: bool,
    pub(super) why: String,
}

impl Unread {
    fn other(why: impl ToString) -> Self {
        Self {
            is_absent: false,
            why: why.to_string(),
        }
    }

    fn of_request(error: &ExecutionError) -> Self {
        // A guardrail also answers INVALID, and must not pass for a missing table.
        let is_absent = matches!(
            error,
            ExecutionError::LastAttemptError(RequestAttemptError::DbError(DbError::Invalid, text))
                if ["does not exist", "unconfigured"].iter().any(|words| text.contains(words))
        );
        Self {
            is_absent,
            why: describe_failure(error),
        }
    }
}

/// A cluster, and the nodes that answer for themselves.
pub(super) struct Catalog<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) is_messina: bool,
    pub(super) release: String,
    pub(super) partitioner: String,
    /// The number of nodes in each.
    pub(super) data_centers: BTreeMap<String, usize>,
    pub(super) nodes: Vec<Arc<Node>>,
    /// The addresses of the other nodes.
    pub(super) silent: Vec<String>,
}

impl<'a> Catalog<'a> {
    pub(super) async fn new(cluster: &'a Cluster) -> Result<Self, Error> {
        let local = cluster.query("SELECT release_version, partitioner FROM system.local", ());
        let (release, partitioner) = local
            .await?
            .pop()
            .ok_or_else(|| cluster.blame(&"system.local is empty"))?;
        let mut catalog = Self {
            cluster,
            is_messina: false,
            release,
            partitioner,
            data_centers: BTreeMap::new(),
            nodes: Vec::new(),
            silent: Vec::new(),
        };
        catalog.is_messina = catalog
            .select(None, "area FROM system.unsupported_features")
            .await
            .is_ok();
        let mut nodes = cluster
            .session
            .get_cluster_state()
            .get_nodes_info()
            .to_vec();
        nodes.sort_by_key(|node| node.host_id);
        let ids = stream::iter(&nodes)
            .map(|node| catalog.select(Some(node), "host_id FROM system.local"));
        let ids: Vec<_> = ids.buffered(NODES_AT_ONCE).collect().await;
        for (node, id) in nodes.into_iter().zip(ids) {
            *catalog
                .data_centers
                .entry(node.datacenter.clone().unwrap_or_default())
                .or_default() += 1;
            // The contact point stands in for a node that cannot be reached.
            if id
                .iter()
                .flatten()
                .any(|row| row.text("host_id") == node.host_id.to_string())
            {
                catalog.nodes.push(node);
            } else {
                catalog.silent.push(node.address.ip().to_string());
            }
        }
        Ok(catalog)
    }

    /// A few nodes of each data center.
    pub(super) fn some_nodes(&self) -> Vec<&Node> {
        let mut counts = BTreeMap::new();
        let nodes = self.nodes.iter().map(Arc::as_ref).filter(|node| {
            let count = counts.entry(node.datacenter.clone()).or_insert(0);
            *count += 1;
            *count <= NODES_OF_DATA_CENTER
        });
        nodes.collect()
    }

    /// The rows of a table of `system_schema` for one keyspace.
    pub(super) async fn schema(&self, table: &str, keyspace: &str) -> Result<Vec<Record>, Unread> {
        let query = format!(
            "* FROM system_schema.{table} WHERE keyspace_name = {}",
            quote_literal(keyspace)
        );
        self.select(None, &query).await
    }

    /// Runs the query that follows `SELECT JSON`, on this node or on any.
    pub(super) async fn select(
        &self,
        node: Option<&Node>,
        query: &str,
    ) -> Result<Vec<Record>, Unread> {
        let mut statement = Statement::new(format!("SELECT JSON {query}")).with_page_size(1_000);
        statement.set_consistency(Consistency::One);
        statement.set_load_balancing_policy(node.map(|node| {
            SingleTargetLoadBalancingPolicy::new(NodeIdentifier::HostId(node.host_id), None)
        }));
        let (mut records, mut bytes, mut state) = (Vec::new(), 0, PagingState::start());
        loop {
            let read = || {
                self.cluster
                    .session
                    .query_single_page(statement.clone(), (), state.clone())
            };
            let (page, next) = Retry(2)
                .run(read)
                .await
                .map_err(|error| Unread::of_request(&error))?;
            let page = page.into_rows_result().map_err(Unread::other)?;
            for row in page.rows::<(&str,)>().map_err(Unread::other)? {
                let (json,) = row.map_err(Unread::other)?;
                bytes += json.len();
                records.push(serde_json::from_str(json).map_err(Unread::other)?);
            }
            match next.into_paging_control_flow() {
                ControlFlow::Break(()) => return Ok(records),
                ControlFlow::Continue(next) if bytes <= RESULT_BYTES_MAX => state = next,
                ControlFlow::Continue(_) => {
                    return Err(Unread::other(format!(
                        "the result exceeds {} MiB",
                        RESULT_BYTES_MAX >> 20
                    )));
                }
            }
        }
    }
}
