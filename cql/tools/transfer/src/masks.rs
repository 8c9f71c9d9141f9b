//! Whether a role reads the values of masked columns, or only their masks. A response does not tell.
//!
//! A mask may be added, or `UNMASK` revoked, at any time. So the question is asked after each read, and a command
//! must [accept](Masks::accept) the masks with which it goes on.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use cql_client::{Options, quote_literal, quote_table};
use parking_lot::Mutex;
use scylla::client::session::Session;
use scylla::errors::{DbError, ExecutionError, RequestAttemptError};
use scylla::policies::load_balancing::{NodeIdentifier, SingleTargetLoadBalancingPolicy};
use scylla::response::query_result::QueryRowsResult;
use scylla::statement::Statement;
use scylla::value::{CqlValue, Row};
use tokio::sync::OnceCell;

use crate::error::Error;
use crate::request::{ReadError, Retry, select_all};
use crate::table::{Column, Table};

/// What one login is known to see of one cluster.
pub(crate) struct Masks {
    /// `source`, `target` or `cluster`.
    cluster: &'static str,
    role: Option<String>,
    /// A cluster that needs no login has no permissions.
    has_login: bool,
    accepts_all: bool,
    has_catalog: OnceCell<bool>,
    /// Whether the cluster has shown that it does not know `MUTATION_FRAGMENTS`, as Cassandra does not.
    lacks_fragments: AtomicBool,
    /// Whether its settings have not shown that it allows everything, so that only the grants tell.
    needs_grants: AtomicBool,
    /// The columns of each table.
    accepted: Mutex<HashMap<String, Vec<String>>>,
    /// By table and host ID.
    checks: Mutex<HashMap<(String, u128), Arc<Checks>>>,
}

/// The checks of one table on one node. Each serves all reads that had ended before it began.
#[derive(Default)]
struct Checks {
    begun: AtomicU64,
    /// The number of the last one that found nothing, counted from 1.
    passed: tokio::sync::Mutex<u64>,
}

/// A table of which a role may see only the masks.
pub(crate) struct Masked {
    pub(crate) why: String,
    pub(crate) is_certain: bool,
    pub(crate) columns: Vec<String>,
    table: String,
}

impl Masked {
    pub(crate) fn covers(&self, column: &Column) -> bool {
        self.columns.contains(&column.name)
    }
}

impl Masks {
    pub(crate) fn new(options: &Options, cluster: &'static str) -> Self {
        let has_certificate = options.tls.iter().any(|tls| tls.identity.is_some());
        Self {
            cluster,
            role: options.login.as_ref().map(|(role, _)| role.clone()),
            has_login: options.login.is_some() || options.token_file.is_some() || has_certificate,
            accepts_all: false,
            has_catalog: OnceCell::new(),
            lacks_fragments: AtomicBool::new(false),
            needs_grants: AtomicBool::new(false),
            accepted: Mutex::default(),
            checks: Mutex::default(),
        }
    }

    pub(crate) fn accepting_all(self, accepts_all: bool) -> Self {
        Self {
            accepts_all,
            ..self
        }
    }

    /// Lets reads return these masks, and returns whether any is new.
    pub(crate) fn accept(&self, masked: &Masked) -> bool {
        let mut all = self.accepted.lock();
        let accepted = all.entry(masked.table.clone()).or_default();
        let count = accepted.len();
        for column in &masked.columns {
            if !accepted.contains(column) {
                accepted.push(column.clone());
            }
        }
        accepted.len() > count
    }

    pub(crate) fn has_accepted(&self, table: &Table) -> bool {
        self.accepted.lock().contains_key(&table.quoted())
    }

    /// Returns `None` only if the role is known to read the table's values.
    pub(crate) async fn find(
        &self,
        session: &Session,
        (keyspace, name): (&str, &str),
    ) -> Result<Option<Masked>, Error> {
        let columns = self.columns(session, None, (keyspace, name)).await?;
        let table = quote_table(keyspace, name);
        self.masked(session, None, table, columns).await
    }

    /// Finds the masks that a page with these columns may hold, unless they are accepted.
    pub(crate) async fn notice(
        &self,
        session: &Session,
        (table, read): (&Table, &[Column]),
        page: &QueryRowsResult,
    ) -> Result<Option<Masked>, Error> {
        if !self.has_login || self.accepts_all {
            return Ok(None);
        }
        // Another node may not know yet what has made this one mask the page.
        let (quoted, node) = (table.quoted(), page.request_coordinator().node());
        let key = (quoted.clone(), node.host_id.as_u128());
        let checks = Arc::clone(self.checks.lock().entry(key).or_default());
        let earlier = checks.begun.load(Ordering::SeqCst);
        let mut passed = checks.passed.lock().await;
        if *passed > earlier {
            return Ok(None);
        }
        let number = checks.begun.fetch_add(1, Ordering::SeqCst) + 1;
        let node = NodeIdentifier::Node(Arc::clone(node));
        let name = (&*table.keyspace, &*table.name);
        let mut columns = self.columns(session, Some(&node), name).await?;
        columns.retain(|name| read.iter().any(|column| column.name == *name));
        if let Some(accepted) = self.accepted.lock().get(&quoted) {
            columns.retain(|name| !accepted.contains(name));
        }
        let masked = self.masked(session, Some(&node), quoted, columns).await?;
        if masked.is_none() {
            *passed = number;
        }
        Ok(masked)
    }

    /// The columns with a mask. Any node is asked if the given one fails.
    async fn columns(
        &self,
        session: &Session,
        node: Option<&NodeIdentifier>,
        name: (&str, &str),
    ) -> Result<Vec<String>, Error> {
        let has_catalog = async || {
            let query = "SELECT table_name FROM system_schema.tables \
                WHERE keyspace_name = 'system_schema' AND table_name = 'column_masks'";
            let rows: Vec<(String,)> =
                select_all(session, query.into(), (), Retry::default()).await?;
            Ok::<_, Error>(!rows.is_empty())
        };
        if !self.has_login || !*self.has_catalog.get_or_try_init(has_catalog).await? {
            return Ok(Vec::new());
        }
        let query = "SELECT column_name FROM system_schema.column_masks WHERE keyspace_name = ? AND table_name = ?";
        let rows: Vec<(String,)> = match select_all(session, on(node, query), name, Retry(1)).await
        {
            Ok(rows) => rows,
            Err(_) => select_all(session, query.into(), name, Retry::default()).await?,
        };
        Ok(rows.into_iter().map(|(column,)| column).collect())
    }

    async fn masked(
        &self,
        session: &Session,
        node: Option<&NodeIdentifier>,
        table: String,
        columns: Vec<String>,
    ) -> Result<Option<Masked>, Error> {
        if columns.is_empty() {
            return Ok(None);
        }
        let sees = self.sees_values(session, node, &table).await;
        let why = match &sees {
            Ok(true) => return Ok(None),
            Ok(false) => "the role lacks UNMASK".to_owned(),
            Err(error) if error.is_refusal => {
                format!("the role's permissions are unknown ({error})")
            }
            Err(error) => return Err(error.error.clone()),
        };
        let cluster = self.cluster;
        Ok(Some(Masked {
            why: format!("{table} has masked columns on the {cluster} and {why}"),
            is_certain: sees.is_ok(),
            columns,
            table,
        }))
    }

    /// `table` is quoted, and has masks. A refusal means that the cluster does not tell.
    pub(crate) async fn sees_values(
        &self,
        session: &Session,
        node: Option<&NodeIdentifier>,
        table: &str,
    ) -> Result<bool, ReadError> {
        if !self.has_login {
            return Ok(true);
        }
        if self.lacks_fragments.load(Ordering::Relaxed) {
            return self.is_granted(session, table).await;
        }
        // Messina asks for UNMASK here, which also judges a login by certificate, LDAP or token.
        let probe = format!("SELECT mutation_source FROM MUTATION_FRAGMENTS({table}) LIMIT 1");
        let Err(error) = session.query_unpaged(on(node, &probe), ()).await else {
            return Ok(true);
        };
        if let ExecutionError::LastAttemptError(RequestAttemptError::DbError(kind, why)) = &error {
            match kind {
                DbError::Unauthorized if why.contains("no UNMASK permission") => return Ok(false),
                DbError::SyntaxError => self.lacks_fragments.store(true, Ordering::Relaxed),
                _ => {}
            }
        }
        let failure = ReadError::of(&error);
        let granted = self.is_granted(session, table).await;
        granted.map_err(|other| if failure.is_refusal { other } else { failure })
    }

    async fn allows_all(&self, session: &Session) -> Result<bool, ReadError> {
        if self.needs_grants.load(Ordering::Relaxed) {
            return Ok(false);
        }
        let query = "SELECT value FROM system_views.settings WHERE name IN ('authorizer', 'authorizer.class_name')";
        let authorizer: Vec<(Option<String>,)> =
            match select_all(session, query.into(), (), Retry::default()).await {
                Err(error) if error.is_refusal => Vec::new(),
                rows => rows?,
            };
        let mut classes = authorizer.iter().flat_map(|row| &row.0);
        let allows_all = classes.any(|class| class.ends_with("AllowAllAuthorizer"));
        self.needs_grants.store(!allows_all, Ordering::Relaxed);
        Ok(allows_all)
    }

    async fn is_granted(&self, session: &Session, table: &str) -> Result<bool, ReadError> {
        if self.allows_all(session).await? {
            return Ok(true);
        }
        // Every role may list its own roles and permissions, with those that it inherits.
        let role = quote_literal(self.role.as_deref().ok_or_else(|| ReadError {
            error: "the command names no role".into(),
            is_refusal: true,
        })?);
        let query = format!("LIST ROLES OF {role}");
        let roles: Vec<Row> = select_all(session, query.into(), (), Retry::default()).await?;
        let is_superuser = |row: &Row| row.columns.get(1) == Some(&Some(CqlValue::Boolean(true)));
        if roles.iter().any(is_superuser) {
            return Ok(true);
        }
        let query = format!("LIST UNMASK ON TABLE {table} OF {role}");
        let grants = Retry::default()
            .run(|| session.query_unpaged(query.as_str(), ()))
            .await;
        let grants = grants.map_err(|error| ReadError::of(&error))?;
        // Cassandra answers an empty list without a result set.
        Ok(grants
            .into_rows_result()
            .is_ok_and(|grants| grants.rows_num() > 0))
    }
}

fn on(node: Option<&NodeIdentifier>, text: &str) -> Statement {
    let mut statement = Statement::new(text);
    let policy = node.map(|node| SingleTargetLoadBalancingPolicy::new(node.clone(), None));
    statement.set_load_balancing_policy(policy);
    statement
}
