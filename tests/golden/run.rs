//! Runs a script on a connection.

use std::collections::BTreeMap;
use std::mem::replace;
use std::net::SocketAddr;
use std::time::Duration;

use cql_protocol::{
    BatchKind, Consistency, OutgoingBatch, OutgoingBatchStatement, OutgoingParameters,
    OutgoingValues, OwnedColumn, OwnedPrepared, ResultBody, StatementSource,
};
use cql_types::Bound;
use messina_tests::HANG_TIMEOUT;
use messina_tests::client::{ClientError, Connection, QueryResponse, SUPERUSER};
use messina_tests::literal::Literals;
use messina_tests::node::Node;
use messina_tests::render::{Outcome, render};
use tokio::time::{Instant, sleep};

use crate::golden::script::{Action, Request, Script, Step};

/// More pages than this are a server that never ends.
const PAGES_MAX: usize = 100;

/// That of all roles, and a mark that must show nowhere.
pub(crate) const PASSWORD: &str = "planted7mark";

pub(crate) async fn log_in(
    address: SocketAddr,
    role: &str,
    password: &str,
) -> Result<Connection, ClientError> {
    Connection::open(address)
        .await?
        .log_in(role, password)
        .await
}

/// Whether a line of an answer says that a view or an index is not built yet. Only CREATE and reads say so.
fn reports_build(line: &str) -> bool {
    line.contains("is still being built") || line.contains("cannot be read until it is built")
}

/// How statements are asked. The answers are the same.
#[derive(Clone, Copy)]
pub(crate) enum SendMode<'n> {
    /// As they stand in the script.
    AsWritten,
    /// Each row comes in a page of its own, unless the script says how many do.
    RowByRow,
    /// They are prepared first.
    Prepared,
    /// Each write is a batch: a logged one, except in the scripts about counters.
    InBatches,
    /// What is read is in the engine of this node, and no longer in memory.
    Flushed(&'n Node),
}

/// A connection in the keyspace of a script.
pub(crate) struct Runner<'n> {
    mode: SendMode<'n>,
    /// Whether something may have been written since the last flush.
    has_written: bool,
    /// What begins the batch around the current statement; `None` if a batch would have another result.
    batch_start: Option<&'static str>,
    has_counters: bool,
    address: SocketAddr,
    connection: Connection,
    /// Whose that is, and the sessions of other roles.
    role: String,
    sessions: BTreeMap<String, Connection>,
    keyspace: String,
    prepared: BTreeMap<String, OwnedPrepared>,
}

impl<'n> Runner<'n> {
    /// Makes an empty keyspace for the script and uses it.
    pub(crate) async fn start(
        address: SocketAddr,
        mut connection: Connection,
        script: &Script,
        mode: SendMode<'n>,
    ) -> Self {
        let keyspace = format!("golden_{}", script.name);
        for left in left_over(&mut connection, &keyspace).await {
            let drop = format!("DROP KEYSPACE {left}");
            connection.query(&drop).await.unwrap();
        }
        for statement in [
            format!(
                "CREATE KEYSPACE {keyspace} WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': 1}}"
            ),
            format!("USE {keyspace}"),
        ] {
            if let Err(error) = connection.query(&statement).await {
                panic!("{statement}: {error}");
            }
        }
        Self {
            mode,
            has_written: true,
            batch_start: None,
            has_counters: script.name.starts_with("counter"),
            address,
            role: SUPERUSER.to_owned(),
            sessions: BTreeMap::new(),
            connection,
            keyspace,
            prepared: BTreeMap::new(),
        }
    }

    /// Runs a statement; gives the lines of its answer.
    pub(crate) async fn step(&mut self, step: &Step) -> Vec<String> {
        let text = step
            .text
            .replace("$KS", &self.keyspace)
            .replace("$PASSWORD", PASSWORD);
        if let SendMode::Flushed(node) = self.mode {
            let reads = text.contains("SELECT");
            let may_read = self.has_counters || text.contains("EXECUTE") || text.contains(" IF ");
            if (reads || may_read) && self.has_written {
                let (status, why) = node.api("POST", "/storage_service/flush").await.unwrap();
                assert_eq!(status, 200, "{why}");
            }
            self.has_written = !reads;
        }
        // A batch that is not applied also returns the primary key.
        let is_not_applied = step.expected.iter().any(|line| line.contains("[applied]"))
            && step.expected.last().is_none_or(|line| line != "true");
        self.batch_start = (!is_not_applied).then_some(if self.has_counters {
            "BEGIN UNLOGGED BATCH"
        } else {
            "BEGIN BATCH"
        });
        // CREATE waits only a moment for a build, and the scripts have the answers that follow it.
        let started = Instant::now();
        loop {
            let mut lines = match self.request(&text).await {
                Ok(outcome) => render(&outcome, &self.keyspace),
                Err(mistake) => return vec![format!("mistake in the script: {mistake}")],
            };
            if text.contains("CREATE ") {
                lines.retain(|line| !reports_build(line));
            }
            if !lines.iter().any(|line| reports_build(line)) || started.elapsed() > HANG_TIMEOUT {
                return lines;
            }
            sleep(Duration::from_millis(50)).await;
        }
    }

    async fn change_to(&mut self, role: &str) -> Result<(), ClientError> {
        if role != self.role {
            let session = match self.sessions.remove(role) {
                Some(session) => session,
                None => {
                    let mut session = log_in(self.address, role, PASSWORD).await?;
                    session.query(&format!("USE {}", self.keyspace)).await?;
                    session
                }
            };
            self.sessions.insert(
                replace(&mut self.role, role.to_owned()),
                replace(&mut self.connection, session),
            );
        }
        Ok(())
    }

    async fn request(&mut self, text: &str) -> Result<Outcome, String> {
        let request = Request::parse(text)?;
        self.change_to(request.role.unwrap_or(SUPERUSER))
            .await
            .map_err(|error| error.to_string())?;
        let level = |name| Consistency::from_name(name).ok_or("no such consistency");
        let mut parameters = OutgoingParameters::new(level(request.consistency.unwrap_or("ONE"))?);
        parameters.serial_consistency = request.serial.map(level).transpose()?;
        parameters.page_size = match self.mode {
            SendMode::RowByRow => request.page.or(Some(1)),
            SendMode::AsWritten
            | SendMode::Prepared
            | SendMode::InBatches
            | SendMode::Flushed(_) => request.page,
        };
        parameters.timestamp = request.timestamp;
        match request.action {
            Action::Login { role, password } => Ok(log_in(self.address, role, password)
                .await
                .map_or_else(Outcome::Failed, |_| {
                    Outcome::Pages(vec![QueryResponse {
                        body: ResultBody::Void,
                        warnings: Vec::new(),
                    }])
                })),
            Action::Query(statement) => Ok(self.query(statement, parameters).await),
            Action::Prepare { name, statement } => {
                Ok(match self.connection.prepare(statement).await {
                    Ok(prepared) => {
                        self.prepared.insert(name.to_owned(), prepared.clone());
                        Outcome::Prepared(prepared)
                    }
                    Err(error) => Outcome::Failed(error),
                })
            }
            Action::Execute { name, values } => {
                let (id, variables) = self.variables(name)?;
                let mut literals = Literals::new(values);
                let bound = read_values(&mut literals, &variables)?;
                if !literals.rest().is_empty() {
                    return Err(format!("after the values: {}", literals.rest()));
                }
                let named: Vec<(&str, Bound<&[u8]>)>;
                let positional: Vec<Bound<&[u8]>>;
                parameters.values = if values.starts_with('{') {
                    named = bound
                        .iter()
                        .map(|(name, bound)| (name.as_str(), bound.view()))
                        .collect();
                    OutgoingValues::Named(&named)
                } else {
                    positional = bound.iter().map(|(_, bound)| bound.view()).collect();
                    OutgoingValues::Positional(&positional)
                };
                Ok(self.pages(Source::Prepared(&id), parameters).await)
            }
            Action::Batch { kind, members } => {
                let kind = match kind {
                    "LOGGED" => BatchKind::Logged,
                    "UNLOGGED" => BatchKind::Unlogged,
                    "COUNTER" => BatchKind::Counter,
                    other => return Err(format!("no such kind of batch: {other}")),
                };
                self.batch(kind, members, &parameters).await
            }
        }
    }

    async fn query(&mut self, statement: &str, parameters: OutgoingParameters<'_>) -> Outcome {
        match self.mode {
            SendMode::AsWritten | SendMode::RowByRow | SendMode::Flushed(_) => {
                self.pages(Source::Text(statement), parameters).await
            }
            SendMode::InBatches => {
                let is_write = ["INSERT ", "UPDATE ", "DELETE "]
                    .iter()
                    .any(|verb| statement.starts_with(verb));
                let start = self.batch_start.filter(|_| is_write);
                let batch = start.map(|start| format!("{start} {statement} APPLY BATCH"));
                let statement = batch.as_deref().unwrap_or(statement);
                self.pages(Source::Text(statement), parameters).await
            }
            SendMode::Prepared => match self.connection.prepare(statement).await {
                Ok(prepared) => self.pages(Source::Prepared(&prepared.id), parameters).await,
                Err(error) => Outcome::Failed(error),
            },
        }
    }

    fn variables(&self, name: &str) -> Result<(Vec<u8>, Vec<OwnedColumn>), String> {
        let prepared = self
            .prepared
            .get(name)
            .ok_or_else(|| format!("{name} was not prepared"))?;
        Ok((prepared.id.clone(), prepared.variables.clone()))
    }

    async fn batch(
        &mut self,
        kind: BatchKind,
        members: &str,
        parameters: &OutgoingParameters<'_>,
    ) -> Result<Outcome, String> {
        let mut literals = Literals::new(members);
        let mut statements = Vec::new();
        while !literals.rest().is_empty() {
            let (id, variables) = self.variables(literals.word())?;
            statements.push((id, read_values(&mut literals, &variables)?));
            literals.take(',');
        }
        let values: Vec<Vec<Bound<&[u8]>>> = statements
            .iter()
            .map(|(_, values)| values.iter().map(|(_, bound)| bound.view()).collect())
            .collect();
        let statements: Vec<OutgoingBatchStatement<'_>> = statements
            .iter()
            .zip(&values)
            .map(|((id, _), values)| OutgoingBatchStatement {
                source: StatementSource::Prepared(id),
                values,
            })
            .collect();
        let batch = OutgoingBatch {
            kind,
            statements: &statements,
            consistency: parameters.consistency,
            serial_consistency: parameters.serial_consistency,
            keyspace: None,
            timestamp: parameters.timestamp,
        };
        Ok(match self.connection.batch(&batch).await {
            Ok(response) => Outcome::Pages(vec![response]),
            Err(error) => Outcome::Failed(error),
        })
    }

    /// Runs a statement page by page.
    async fn pages(
        &mut self,
        source: Source<'_>,
        mut parameters: OutgoingParameters<'_>,
    ) -> Outcome {
        let mut pages: Vec<QueryResponse> = Vec::new();
        let mut state: Option<Vec<u8>> = None;
        while pages.len() < PAGES_MAX {
            let mut asked = parameters;
            asked.paging_state = state.as_deref();
            let response: Result<QueryResponse, ClientError> = match source {
                Source::Text(statement) => self.connection.query_with(statement, &asked).await,
                Source::Prepared(id) => self.connection.execute(id, &asked).await,
            };
            let response = match response {
                Ok(response) => response,
                // Some answers come in one page or not at all.
                Err(error)
                    if parameters.page_size == Some(1)
                        && error.to_string().contains("Cannot page") =>
                {
                    parameters.page_size = None;
                    continue;
                }
                Err(error) => return Outcome::Failed(error),
            };
            state = response
                .rows()
                .and_then(|rows| rows.metadata.paging_state.clone());
            pages.push(response);
            if state.is_none() {
                break;
            }
            parameters.skip_metadata = false;
        }
        Outcome::Pages(pages)
    }
}

/// Keyspaces of a run before: the script's own and those whose names begin with it.
async fn left_over(connection: &mut Connection, keyspace: &str) -> Vec<String> {
    let names = connection
        .query("SELECT keyspace_name FROM system_schema.keyspaces")
        .await
        .unwrap();
    let names = names.cells().into_iter().flatten().flatten();
    names
        .map(|name| String::from_utf8(name).unwrap())
        .filter(|name| {
            name.strip_prefix(keyspace)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('_'))
        })
        .collect()
}

#[derive(Clone, Copy)]
enum Source<'a> {
    Text(&'a str),
    Prepared(&'a [u8]),
}

/// The name of a variable, empty if none was given, and its value.
type NamedValue = (String, Bound<Vec<u8>>);

/// `(value, …)` by position or `{name: value, …}` by name.
fn read_values(
    literals: &mut Literals<'_>,
    variables: &[OwnedColumn],
) -> Result<Vec<NamedValue>, String> {
    let mut values = Vec::new();
    if literals.take('{') {
        while !literals.take('}') {
            literals.take(',');
            let name = literals.word();
            literals.expect(':')?;
            let variable = variables
                .iter()
                .find(|variable| variable.name == name)
                .ok_or_else(|| format!("no variable is called {name}"))?;
            values.push((name.to_owned(), literals.bound(&variable.ty)?));
        }
        return Ok(values);
    }
    literals.expect('(')?;
    while !literals.take(')') {
        literals.take(',');
        // A value too many is bound as a text.
        let text = cql_types::CqlType::Text;
        let ty = variables.get(values.len()).map_or(&text, |each| &each.ty);
        values.push((String::new(), literals.bound(ty)?));
    }
    Ok(values)
}
