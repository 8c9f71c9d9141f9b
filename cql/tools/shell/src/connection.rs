//! The session with one node, used from a thread that blocks.

use std::num::NonZeroUsize;
use std::sync::Arc;

use cql_client::{Environment, Error, Options, connect_with, describe_failure, quote_identifier};
use scylla::client::PoolSize;
use scylla::client::session::Session;
use scylla::errors::ExecutionError;
use scylla::response::query_result::QueryResult;
use scylla::response::{PagingState, PagingStateResponse};
use scylla::statement::Statement;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::failure::Failure;
use crate::terminal;

/// Runs futures until they end or the user presses Ctrl-C.
pub(crate) struct Waiter {
    /// `None` only while it is dropped.
    runtime: Option<Runtime>,
    pub(crate) handle: Handle,
    /// `None` in a script, which Ctrl-C ends at any point.
    interrupts: Option<Signal>,
}

impl Waiter {
    /// From now on, Ctrl-C ends a wait and not the process. Earlier ones are forgotten.
    pub(crate) fn catch_interrupts(&mut self) {
        let _context = self.handle.enter();
        self.interrupts = signal(SignalKind::interrupt()).ok();
    }

    pub(crate) fn wait<T>(&mut self, future: impl Future<Output = T>) -> Result<T, Failure> {
        let Some(interrupts) = &mut self.interrupts else {
            return Ok(self.handle.block_on(future));
        };
        self.handle.block_on(async {
            tokio::select! {
                biased;
                _ = interrupts.recv() => Err(Failure::Interrupted),
                value = future => Ok(value),
            }
        })
    }
}

/// A name lookup or a cancelled `COPY` may still block a thread.
impl Drop for Waiter {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

pub(crate) struct Connection {
    pub(crate) environment: &'static dyn Environment,
    pub(crate) session: Arc<Session>,
    pub(crate) options: Options,
    pub(crate) waiter: Waiter,
    /// The nodes to go on with when this one is down.
    pub(crate) other_hosts: Vec<String>,
    /// The REST port of the nodes, if the shell's caller knows it.
    pub(crate) rest_port: Option<u16>,
}

async fn open_session(
    environment: &'static dyn Environment,
    options: &Options,
) -> Result<Arc<Session>, Error> {
    // As in cqlsh, so that system.local and other tables of one node are those of the node that was named.
    let options = Options {
        single_coordinator: true,
        ..options.clone()
    };
    let session = connect_with(environment, &options, |builder| {
        builder
            .fetch_schema_metadata(false)
            .pool_size(PoolSize::PerHost(NonZeroUsize::MIN))
    });
    Ok(Arc::new(session.await?))
}

impl Connection {
    /// The inner error is that of connecting.
    pub(crate) fn open(
        environment: &'static dyn Environment,
        options: Options,
    ) -> Result<Result<Self, Error>, Failure> {
        let runtime = Builder::new_multi_thread().enable_all().build();
        let runtime =
            runtime.map_err(|error| Failure::Setup(format!("cannot start threads: {error}")))?;
        let mut waiter = Waiter {
            handle: runtime.handle().clone(),
            runtime: Some(runtime),
            interrupts: None,
        };
        let session = waiter.wait(open_session(environment, &options))?;
        Ok(session.map(|session| Self {
            environment,
            session,
            options,
            waiter,
            other_hosts: Vec::new(),
            rest_port: None,
        }))
    }

    pub(crate) fn keyspace(&self) -> Option<String> {
        self.session.get_keyspace().as_deref().cloned()
    }

    /// The keyspace of exactly this name, or else of this name in lower case.
    pub(crate) fn use_keyspace(&mut self, name: &str) -> Result<(), Failure> {
        let name = name.trim_matches('"');
        let session = &self.session;
        let switch =
            |name: &str| session.query_unpaged(format!("USE {}", quote_identifier(name)), ());
        match self.waiter.wait(switch(name))? {
            Err(error) if self.waiter.wait(switch(&name.to_lowercase()))?.is_err() => {
                let (message, _) = crate::report::locate(&describe_failure(&error), "");
                Err(Failure::Setup(message))
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Replaces the session and keeps its keyspace. If that fails, the old one stays.
    pub(crate) fn reconnect(&mut self, options: Options) -> Result<(), Failure> {
        let keyspace = self.keyspace();
        self.session = self
            .waiter
            .wait(open_session(self.environment, &options))??;
        self.options = options;
        keyspace.map_or(Ok(()), |keyspace| self.use_keyspace(&keyspace))
    }

    /// Connects to the same node again, or else to the first of the others that answers.
    pub(crate) fn reopen(&mut self) -> Result<(), Failure> {
        let own = self.reconnect(self.options.clone());
        if !matches!(own, Err(Failure::Setup(_))) {
            return own;
        }
        let before = self.options.clone();
        for host in self.other_hosts.clone() {
            match self.reconnect(Options {
                host,
                ..before.clone()
            }) {
                Err(Failure::Setup(_)) => {}
                Ok(()) if self.options.host != before.host => {
                    let address = self.options.address();
                    terminal::note(&format!("The shell now uses the node at {address}."));
                    return Ok(());
                }
                outcome => return outcome,
            }
        }
        own
    }

    /// One page. The inner error is the request's.
    pub(crate) fn query(
        &mut self,
        statement: &Statement,
        state: &PagingState,
    ) -> Result<Result<(QueryResult, PagingStateResponse), ExecutionError>, Failure> {
        let send = |this: &mut Self| {
            this.waiter.wait(
                this.session
                    .query_single_page(statement.clone(), (), state.clone()),
            )
        };
        match send(self)? {
            // Nothing was sent. The driver would come back to a restarted node only after its backoff.
            Err(ExecutionError::ConnectionPoolError(_) | ExecutionError::EmptyPlan) => {
                self.reopen()?;
                send(self)
            }
            response => Ok(response),
        }
    }

    /// The cluster's name, and the versions of the server and of CQL.
    pub(crate) fn about(&mut self) -> Result<(String, String, String), Failure> {
        let query = "SELECT cluster_name, release_version, cql_version FROM system.local";
        let response = self.query(&Statement::new(query), &PagingState::start())?;
        let (result, _) = response.map_err(|error| Failure::statement(describe_failure(&error)))?;
        let row = result
            .into_rows_result()
            .ok()
            .and_then(|rows| rows.first_row().ok());
        row.ok_or_else(|| Failure::statement("system.local does not tell the version"))
    }
}
