//! Reads the schema of a cluster, as DESCRIBE prints it, and executes statements.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use clap::ArgMatches;
use cql_client::{Environment, Options, describe_failure, described};
use scylla::client::session::Session;
use scylla::deserialize::row::DeserializeRow;
use scylla::errors::{DbError, ExecutionError, RequestAttemptError};
use scylla::policies::load_balancing::{NodeIdentifier, SingleTargetLoadBalancingPolicy};
use scylla::statement::Statement;
use scylla::value::{CqlValue, Row};

use crate::definition::Schema;
use crate::diagnostic::{Diagnostic, has_errors, render};
use crate::names;
use crate::plan::{self, Live, Plan, Product, Server};
use crate::source::Sources;

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error(transparent)]
    Connect(#[from] cql_client::Error),
    #[error("cannot read the schema with `{query}`: {cause}")]
    Read { query: String, cause: String },
    #[error("cannot read `{query}`: {cause}")]
    Unauthorized { query: String, cause: String },
    #[error("the cluster has a schema that cannot be compared with the files:\n{0}")]
    Unreadable(String),
    #[error(
        "the nodes do not agree on the schema: {0}; check that all are up with `nodetool describecluster`, and run this again"
    )]
    Disagreement(String),
    #[error(transparent)]
    Output(#[from] io::Error),
}

pub(super) struct Connection {
    session: Session,
    /// The node that gets all requests.
    coordinator: Option<NodeIdentifier>,
}

/// A statement that has not succeeded.
pub(super) struct Failure {
    pub(super) cause: String,
    /// Whether the server has answered that it does not take it. Otherwise it may have taken effect.
    pub(super) is_refusal: bool,
}

fn db_error(error: &ExecutionError) -> Option<&DbError> {
    match error {
        ExecutionError::LastAttemptError(RequestAttemptError::DbError(error, _)) => Some(error),
        _ => None,
    }
}

fn if_allowed<R>(rows: Result<Vec<R>, Error>) -> Result<Vec<R>, Error> {
    if matches!(rows, Err(Error::Unauthorized { .. })) {
        Ok(Vec::new())
    } else {
        rows
    }
}

fn unread(query: &str, cause: String) -> Error {
    Error::Read {
        query: query.to_owned(),
        cause,
    }
}

impl Connection {
    pub(super) async fn open(
        environment: &'static dyn Environment,
        flags: &ArgMatches,
    ) -> Result<Self, Error> {
        let options = Options::from_matches(flags)?;
        let session = cql_client::connect_with(environment, &options, |builder| {
            builder
                .fetch_schema_metadata(false)
                .auto_await_schema_agreement(false)
                .schema_agreement_interval(std::time::Duration::from_millis(20))
                .schema_agreement_timeout(options.request_timeout)
        });
        let session = session.await?;
        let state = session.get_cluster_state();
        let nodes = state.get_nodes_info();
        // Cassandra orders schema changes only within a node, so concurrent runs must choose the same one.
        let first = nodes
            .iter()
            .filter(|node| node.is_connected())
            .map(|node| node.host_id)
            .min();
        Ok(Self {
            session,
            coordinator: first.map(NodeIdentifier::HostId),
        })
    }

    /// What kind of cluster this is.
    pub(super) async fn server(&self) -> Result<Server, Error> {
        let has = async |keyspace: &str, table: &str| {
            let query = format!(
                "SELECT table_name FROM system_schema.tables WHERE keyspace_name = '{keyspace}' AND table_name = '{table}'"
            );
            Ok::<_, Error>(!self.texts(&query).await?.is_empty())
        };
        let product = if !has("system_schema", "scylla_keyspaces").await? {
            Product::Cassandra
        } else if !has("system", "messina_view_builds").await? {
            Product::Scylla
        } else {
            // This needs no majority of the nodes. If it fails for a passing cause, the node has at least understood it.
            match self.execute("EXPLAIN BEGIN SCHEMA BATCH APPLY BATCH").await {
                Err(failure) if failure.is_refusal => Product::OlderMessina,
                Ok(_) | Err(_) => Product::Messina,
            }
        };
        let nodes = self.nodes();
        let data_centers = BTreeSet::from_iter(nodes.values().cloned());
        Ok(Server {
            data_centers: data_centers.into_iter().collect(),
            has_several_nodes: nodes.len() > 1,
            ..Server::of(product)
        })
    }

    /// The data center of each node, by its host ID.
    pub(super) fn nodes(&self) -> BTreeMap<u128, String> {
        let state = self.session.get_cluster_state();
        let nodes = state.get_nodes_info().iter();
        nodes
            .filter_map(|node| Some((node.host_id.as_u128(), node.datacenter.clone()?)))
            .collect()
    }

    fn statement(&self, text: &str) -> Statement {
        let mut statement = Statement::new(text);
        let policy = self
            .coordinator
            .clone()
            .map(|node| SingleTargetLoadBalancingPolicy::new(node, None));
        statement.set_load_balancing_policy(policy);
        statement
    }

    /// Not paged, because DESCRIBE fails if the schema changes between two pages.
    pub(super) async fn rows<R>(&self, query: &str) -> Result<Vec<R>, Error>
    where
        R: for<'frame> DeserializeRow<'frame, 'frame>,
    {
        let failure = |cause: String| unread(query, cause);
        let result = self.session.query_unpaged(self.statement(query), ()).await;
        let result = result.map_err(|error| {
            let cause = describe_failure(&error);
            if db_error(&error) == Some(&DbError::Unauthorized) {
                Error::Unauthorized {
                    query: query.to_owned(),
                    cause,
                }
            } else {
                failure(cause)
            }
        })?;
        let result = result
            .into_rows_result()
            .map_err(|error| failure(error.to_string()))?;
        let rows = result.rows().map_err(|error| failure(error.to_string()))?;
        rows.map(|row| row.map_err(|error| failure(error.to_string())))
            .collect()
    }

    /// The last column of each row.
    pub(super) async fn texts(&self, query: &str) -> Result<Vec<String>, Error> {
        let rows = self.rows::<Row>(query).await?.into_iter();
        rows.map(|mut row| match row.columns.pop() {
            Some(Some(CqlValue::Text(text))) => Ok(text),
            Some(Some(CqlValue::Uuid(id))) => Ok(id.to_string()),
            _ => Err(unread(query, "a row does not end in text".to_owned())),
        })
        .collect()
    }

    /// The names of all keyspaces, sorted.
    pub(super) async fn keyspaces(&self) -> Result<Vec<String>, Error> {
        // Cassandra lists a new keyspace in `system_schema` before DESCRIBE finds it.
        let names = self.texts("DESCRIBE KEYSPACES").await?;
        let mut names = Vec::from_iter(names.iter().map(|name| name.trim_matches('"').to_owned()));
        names.sort();
        Ok(names)
    }

    /// The schema of keyspaces that exist; the diagnostics point into their description, which is added to `sources`.
    pub(super) async fn describe(
        &self,
        keyspaces: &[String],
        sources: &mut Sources,
    ) -> Result<(Live, Vec<Diagnostic>), Error> {
        let mut script = String::new();
        for name in keyspaces {
            let query = format!("DESCRIBE KEYSPACE {} WITH INTERNALS", names::cql(name));
            script.extend(
                self.texts(&query)
                    .await?
                    .into_iter()
                    .map(|text| described::with_quotes(&text) + "\n"),
            );
        }
        let file = sources.add(format!("(DESCRIBE {})", keyspaces.join(", ")), &script);
        Ok(Live::read(file, script))
    }

    /// The plan for the schema that all nodes have now, and the version of that schema.
    pub(super) async fn plan(
        &self,
        wanted: &Schema,
        server: &Server,
    ) -> Result<(Plan, String), Error> {
        self.await_agreement().await?;
        // The version is read first, so a change during the other reads makes it stale, and no batch commits.
        let query = "SELECT schema_version FROM system.local WHERE key = 'local'";
        let version = self.texts(query).await?.pop();
        let version = version.ok_or_else(|| unread(query, "there is no row".to_owned()))?;
        let mut names = self.keyspaces().await?;
        names.retain(|name| {
            wanted
                .keyspaces
                .iter()
                .any(|keyspace| keyspace.name == *name)
        });
        let mut sources = Sources::new();
        let (mut live, diagnostics) = self.describe(&names, &mut sources).await?;
        if has_errors(&diagnostics) {
            return Err(Error::Unreadable(render(&sources, &diagnostics)));
        }
        if server.product == Product::Messina {
            self.add_tasks(&mut live).await?;
        }
        Ok((plan::plan(&live, wanted, server), version))
    }

    /// Adds the conversions and moves that have not ended, as far as the role may know them.
    async fn add_tasks(&self, live: &mut Live) -> Result<(), Error> {
        let query = "SELECT keyspace_name, table_name, state FROM system.table_conversions";
        let conversions = if_allowed(self.rows::<(String, String, String)>(query).await)?;
        let open = conversions
            .into_iter()
            .filter(|(.., state)| state != "done" && state != "failed");
        live.converting = open.map(|(keyspace, table, _)| (keyspace, table)).collect();
        let query = "SELECT new_keyspace_rf_change_ks_name, done FROM system.topology_requests";
        let requests = if_allowed(self.rows::<(Option<String>, Option<bool>)>(query).await)?;
        let open = requests.into_iter().filter(|(_, done)| *done != Some(true));
        live.moving = open.filter_map(|(keyspace, _)| keyspace).collect();
        Ok(())
    }

    /// Gives the server's warnings.
    pub(super) async fn execute(&self, statement: &str) -> Result<Vec<String>, Failure> {
        let result = self
            .session
            .query_unpaged(self.statement(statement), ())
            .await;
        let result = result.map_err(|error| Failure {
            cause: describe_failure(&error),
            is_refusal: matches!(
                db_error(&error),
                Some(
                    DbError::SyntaxError
                        | DbError::Invalid
                        | DbError::ConfigError
                        | DbError::Unauthorized
                        | DbError::AlreadyExists { .. }
                )
            ),
        })?;
        Ok(result.warnings().map(str::to_owned).collect())
    }

    pub(super) async fn await_agreement(&self) -> Result<(), Error> {
        let version = self.session.await_schema_agreement().await;
        version
            .map(drop)
            .map_err(|error| Error::Disagreement(error.to_string()))
    }
}
