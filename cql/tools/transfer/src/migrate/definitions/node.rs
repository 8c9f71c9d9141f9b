//! Requests about the schema that must all go to one node, and the version of its schema.

use std::collections::BTreeSet;

use cql_client::quote_literal;
use cql_types::{Uuid, timeuuid_micros};
use futures_util::future::join_all;
use schema_plan::plan::{Product, Server};
use scylla::deserialize::row::DeserializeRow;
use scylla::policies::load_balancing::{NodeIdentifier, SingleTargetLoadBalancingPolicy};
use scylla::statement::Statement;
use scylla::value::CqlValue;

use crate::error::Error;
use crate::migrate::schema;
use crate::request::{ReadError, Retry, select_all};
use crate::source::Cluster;

const VERSION: &str = "SELECT schema_version FROM system.local WHERE key = 'local'";
/// Another node may respond sooner than this one would to more attempts.
const RETRY: Retry = Retry(3);

pub(super) struct Node<'a> {
    cluster: &'a Cluster,
    id: NodeIdentifier,
}

/// A schema batch that commits only on this version.
pub(super) fn batch<'s>(version: Uuid, statements: impl Iterator<Item = &'s str>) -> String {
    let statements = String::from_iter(statements.flat_map(|text| [text, ";\n"]));
    format!("BEGIN SCHEMA BATCH IF VERSION = {version}\n{statements}APPLY BATCH")
}

/// `None` for a refusal, as when the role lacks a permission or the server a table.
pub(super) fn unless_refused<T>(result: Result<T, ReadError>) -> Result<Option<T>, ReadError> {
    match result {
        Err(error) if error.is_refusal => Ok(None),
        result => result.map(Some),
    }
}

impl<'a> Node<'a> {
    pub(super) fn connected(cluster: &'a Cluster) -> Vec<Self> {
        let state = cluster.session.get_cluster_state();
        let nodes = state.get_nodes_info().iter();
        Vec::from_iter(nodes.filter(|node| node.is_connected()).map(|node| Self {
            cluster,
            id: NodeIdentifier::HostId(node.host_id),
        }))
    }

    /// One that has just responded.
    pub(super) async fn any(cluster: &'a Cluster) -> Result<Self, Error> {
        let query = "SELECT host_id FROM system.local WHERE key = 'local'";
        let rows: Vec<(CqlValue,)> = cluster.query(query, ()).await?;
        let id = rows.first().and_then(|(id,)| id.as_uuid());
        let id = id.ok_or_else(|| cluster.blame(&"a node has no host ID"))?;
        Ok(Self {
            cluster,
            id: NodeIdentifier::HostId(id),
        })
    }

    /// The one with the newest schema, and its version. Only Messina's versions have an order.
    pub(super) async fn newest(cluster: &'a Cluster) -> Result<(Self, Uuid), Error> {
        let nodes = Self::connected(cluster);
        let versions = join_all(nodes.iter().map(|node| node.read_version(Retry(1)))).await;
        let responses = nodes.into_iter().zip(versions);
        let known = responses.filter_map(|(node, version)| Some((node, version.ok()?)));
        known
            .max_by_key(|(_, version)| timeuuid_micros(version))
            .ok_or_else(|| cluster.blame(&"no node responds"))
    }

    fn statement(&self, text: &str) -> Statement {
        let mut statement = Statement::new(text);
        let policy = SingleTargetLoadBalancingPolicy::new(self.id.clone(), None);
        statement.set_load_balancing_policy(Some(policy));
        statement
    }

    async fn select<R: for<'r> DeserializeRow<'r, 'r>>(
        &self,
        query: &str,
        retry: Retry,
    ) -> Result<Vec<R>, ReadError> {
        let rows = select_all(&self.cluster.session, self.statement(query), (), retry).await;
        rows.map_err(|error| self.cluster.blame_read(error))
    }

    pub(super) async fn rows<R: for<'r> DeserializeRow<'r, 'r>>(
        &self,
        query: &str,
    ) -> Result<Vec<R>, ReadError> {
        self.select(query, RETRY).await
    }

    /// The rows of a keyspace in a table of `system_schema`.
    pub(super) async fn schema_rows<R: for<'r> DeserializeRow<'r, 'r>>(
        &self,
        columns: &str,
        table: &str,
        keyspace: &str,
    ) -> Result<Vec<R>, ReadError> {
        let name = quote_literal(keyspace);
        let query =
            format!("SELECT {columns} FROM system_schema.{table} WHERE keyspace_name = {name}");
        self.rows(&query).await
    }

    pub(super) async fn keyspaces(&self) -> Result<BTreeSet<String>, ReadError> {
        let query = "SELECT keyspace_name FROM system_schema.keyspaces";
        let rows: Vec<(String,)> = self.rows(query).await?;
        Ok(rows.into_iter().map(|(name,)| name).collect())
    }

    async fn read_version(&self, retry: Retry) -> Result<Uuid, ReadError> {
        let rows: Vec<(CqlValue,)> = self.select(VERSION, retry).await?;
        let version = rows.first().and_then(|(version,)| version.as_uuid());
        let version = version.ok_or_else(|| self.cluster.blame(&"a node has no schema yet"))?;
        Ok(Uuid::from_u128(version.as_u128()))
    }

    pub(super) async fn schema_version(&self) -> Result<Uuid, ReadError> {
        self.read_version(RETRY).await
    }

    /// Brings this node up to date with an empty schema batch, and returns whether its schema then has the version.
    pub(super) async fn has_version(&self, version: Uuid) -> Result<bool, ReadError> {
        let statement = self.statement(&batch(version, std::iter::empty()));
        let send = || self.cluster.session.query_unpaged(statement.clone(), ());
        let result = RETRY.run(send).await;
        let result = result.map_err(|error| self.cluster.blame_read(ReadError::of(&error)));
        Ok(unless_refused(result)?.is_some())
    }
}

/// Whether no node has a schema that is newer than this version.
pub(super) async fn is_newest(
    cluster: &Cluster,
    product: Product,
    version: Uuid,
) -> Result<bool, Error> {
    if product == Product::Messina {
        let empty = batch(version, std::iter::empty());
        return Ok(schema::execute(cluster, &empty).await?.is_ok());
    }
    // Release 0.5 has no statement that is a read barrier.
    Ok(Node::newest(cluster).await?.1 == version)
}

/// What the planner must know of a cluster.
pub(super) async fn server(cluster: &Cluster) -> Result<Server, Error> {
    let has = async |keyspace: &str, table: &str| {
        let query = "SELECT table_name FROM system_schema.tables WHERE keyspace_name = ? AND table_name = ?";
        let rows: Vec<(String,)> = cluster.query(query, (keyspace, table)).await?;
        Ok::<_, Error>(!rows.is_empty())
    };
    let probe = "EXPLAIN BEGIN SCHEMA BATCH APPLY BATCH";
    let product = if !has("system_schema", "scylla_keyspaces").await? {
        Product::Cassandra
    } else if !has("system", "messina_view_builds").await? {
        Product::Scylla
    } else if schema::execute(cluster, probe).await?.is_ok() {
        Product::Messina
    } else {
        Product::OlderMessina
    };
    let state = cluster.session.get_cluster_state();
    let nodes = state.get_nodes_info();
    let names = BTreeSet::from_iter(nodes.iter().filter_map(|node| node.datacenter.clone()));
    Ok(Server {
        data_centers: names.into_iter().collect(),
        has_several_nodes: nodes.len() > 1,
        ..Server::of(product)
    })
}
