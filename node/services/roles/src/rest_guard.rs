//! Protected REST endpoints on a node with an authenticator: who may call them, and their audit.
//!
//! Roles are those of this node's state, as for CQL, so nothing here needs a quorum.

use std::net::IpAddr;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::{BoxFuture, LocalBoxFuture};
use futures_util::{FutureExt as _, TryFutureExt as _};
use node_api::{AuditEntry, AuthError, Credentials, Guard};
use node_auth::{Login, User};
use node_cluster::ClusterState;
use node_config::Config;
use node_coordinator::{AuditRecord, Coordinator};
use node_env::{Deadline, Published};
use node_group0::Group0Handle;
use node_query::{
    ANONYMOUS, Clients, LoginThrottle, PasswordError, PasswordLogin, Policy, check_origin,
};
use tokio::sync::{mpsc, oneshot};

use crate::LOGGER;
use crate::rest_token::{RestToken, TOKEN_FILE};

/// So many requests of each kind of login may wait for their check. Together they must leave some of the port's 256
/// connections to probes and the token.
const PASSWORDS_MAX: usize = 64;

/// Records that may wait for the audit table; further ones go to the log.
const RECORDS_MAX: usize = 512;

/// How long a request waits for its record. An injection may hold up the disk, and the request that ends it must get through.
const RECORD_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a login waits for the first superuser of a new node.
const FIRST_ROLE_TIMEOUT: Duration = Duration::from_secs(3);

/// The handles that logins to the REST API use.
pub struct LoginContext {
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that waits for the first superuser.
    pub group0: Group0Handle,
    /// The state that all client connections share.
    pub clients: Clients,
}

/// The guard of a node.
pub struct RestGuard {
    token: RestToken,
    /// That of `api_token_file`.
    configured_token: Option<RestToken>,
    /// Set when the node serves.
    node: OnceLock<LoginContext>,
    /// The policy that applies until then.
    first_policy: Arc<Policy>,
    throttle: LoginThrottle,
    records: mpsc::Sender<Queued>,
}

/// The sender of a request whose credentials are right.
pub struct RestUser {
    /// `None` for the node's token, which is no role.
    pub login: Option<Login>,
    /// Whether the user may call all protected endpoints.
    pub is_superuser: bool,
}

/// The records that wait to be stored in `system.audit_log`, which a shard writes.
pub struct AuditQueue(mpsc::Receiver<Queued>);

struct Queued {
    record: AuditRecord,
    ttl: u32,
    stored: oneshot::Sender<()>,
}

impl RestGuard {
    /// Returns `None` without an authenticator, or without REST. `policy` follows from `config`.
    /// The error says what is wrong with `api_token_file`.
    pub fn new(config: &Config, policy: Policy) -> Result<Option<(Arc<Self>, AuditQueue)>, String> {
        let first_policy = Arc::new(policy);
        if !first_policy.authentication.is_on() || config.api().is_none() {
            return Ok(None);
        }
        let token_file = config.options.api_token_file.as_deref();
        let (records, queue) = mpsc::channel(RECORDS_MAX);
        let guard = Self {
            token: RestToken::load(&config.data_directory()),
            configured_token: token_file.map(RestToken::configured).transpose()?,
            node: OnceLock::new(),
            first_policy,
            throttle: LoginThrottle::new(PASSWORDS_MAX),
            records,
        };
        Ok(Some((Arc::new(guard), AuditQueue(queue))))
    }

    /// Creates the token unless there is one. The data directory must be locked.
    pub fn ensure_token(&self) {
        self.token.ensure();
    }

    /// The node serves: from now on passwords count too.
    pub fn serve(&self, node: LoginContext) {
        assert!(self.node.set(node).is_ok(), "a node starts once");
    }

    fn is_token(&self, given: &str) -> bool {
        let mut tokens = self.configured_token.iter().chain([&self.token]);
        tokens.any(|token| token.matches(given))
    }

    fn policy(&self) -> Arc<Policy> {
        let node = self.node.get();
        node.map_or_else(
            || Arc::clone(&self.first_policy),
            |node| node.clients.policy.load(),
        )
    }

    /// Checks the credentials of any role that may log in from that address, or the token.
    ///
    /// # Errors
    /// They are missing or wrong, or cannot be checked now.
    pub fn log_in(
        &self,
        credentials: Option<Credentials>,
        client: IpAddr,
    ) -> BoxFuture<'_, Result<RestUser, AuthError>> {
        self.counted_check(credentials, client, false)
    }

    /// `needs_superuser` only decides what a client without credentials is told to send.
    fn counted_check(
        &self,
        credentials: Option<Credentials>,
        client: IpAddr,
        needs_superuser: bool,
    ) -> BoxFuture<'_, Result<RestUser, AuthError>> {
        let is_login = credentials.is_some();
        let checking = self.check(credentials, client, needs_superuser);
        checking
            .inspect_err(move |error| self.count(error, is_login))
            .boxed()
    }

    fn count(&self, error: &AuthError, is_login: bool) {
        let Some(counters) = self.node.get().map(|node| &node.clients.counters) else {
            return;
        };
        match error {
            AuthError::Unauthenticated(_) if is_login => counters.failed_logins.add(1),
            AuthError::Unauthenticated(_) | AuthError::Forbidden(_) => counters.denied.add(1),
            AuthError::Unavailable(_) => {}
        }
    }

    async fn check(
        &self,
        credentials: Option<Credentials>,
        client: IpAddr,
        needs_superuser: bool,
    ) -> Result<RestUser, AuthError> {
        let token =
            format!("the token in {TOKEN_FILE} of the data directory, as `Authorization: Bearer`");
        // Roles have passwords under any authenticator, the first superuser even a well-known one.
        let accepts_passwords = self.policy().authentication.accepts_passwords;
        let why = match credentials {
            Some(Credentials::Token(given)) if self.is_token(&given) => {
                return Ok(RestUser {
                    login: None,
                    is_superuser: true,
                });
            }
            Some(Credentials::Token(given))
                if let Some(node) = self.node.get()
                    && node.clients.is_token(&given) =>
            {
                return self
                    .check_password(node, client, "", given.as_bytes())
                    .await;
            }
            Some(Credentials::Token(_)) => format!("invalid token; send {token}"),
            _ if !accepts_passwords => {
                format!(
                    "this endpoint is protected, and the authenticator does not accept passwords; send {token}"
                )
            }
            None if !needs_superuser => {
                "send the name and password of any role with HTTP Basic authentication; this endpoint needs a login".to_owned()
            }
            None => format!(
                "this endpoint is protected; send a superuser's name and password with HTTP Basic authentication, or {token}"
            ),
            Some(Credentials::Password { role, password }) => {
                let Some(node) = self.node.get() else {
                    return Err(AuthError::Unavailable(format!(
                        "the node is starting and cannot verify passwords yet; send {token}"
                    )));
                };
                return self.check_password(node, client, &role, &password).await;
            }
        };
        Err(AuthError::Unauthenticated(why))
    }

    async fn check_password(
        &self,
        node: &LoginContext,
        client: IpAddr,
        username: &str,
        password: &[u8],
    ) -> Result<RestUser, AuthError> {
        let access = || node.published.load().access.clone();
        if !access().has_roles() {
            drop(node.group0.read_barrier(FIRST_ROLE_TIMEOUT).await);
        }
        let attempt = PasswordLogin {
            clients: &node.clients,
            access,
            throttle: Some(&self.throttle),
            client,
            username,
            password,
        };
        let login = attempt.check().await.map_err(|error| {
            tracing::info!(target: LOGGER, %client, why = error.reason(), "authentication failed");
            auth_error(error)
        })?;
        let login = check_origin(login, client, &node.clients, &node.published.load()).map_err(
            |denial| {
                let why = denial.to_string();
                tracing::info!(target: LOGGER, %client, why, "authentication failed");
                AuthError::Forbidden(why)
            },
        )?;
        Ok(RestUser {
            is_superuser: User::new(login.clone(), &access()).is_superuser(),
            login: Some(login),
        })
    }

    /// Whatever the categories and users of the audit are: these requests can change them.
    async fn record(&self, entry: AuditEntry) -> bool {
        let Some(audit) = self.policy().audit.clone() else {
            return false;
        };
        let record = AuditRecord {
            username: entry.username.unwrap_or_else(|| ANONYMOUS.to_owned()),
            source: entry.source,
            category: "ADMIN",
            consistency: None,
            keyspace: None,
            table: None,
            operation: entry.operation,
            error: Some(entry.is_error),
        };
        // The table gets it if the start succeeds.
        let is_starting = self.node.get().is_none();
        let is_logged = audit.to_log || is_starting;
        if is_logged {
            record.log();
        }
        if let Some(ttl) = audit.table_ttl {
            let (stored, is_stored) = oneshot::channel();
            let queued = Queued {
                record: record.clone(),
                ttl,
                stored,
            };
            // A full queue drops the sender, which ends the wait.
            drop(self.records.try_send(queued));
            let storing = Deadline::after(RECORD_TIMEOUT).run(is_stored);
            if !is_starting && !matches!(storing.await, Ok(Ok(()))) && !is_logged {
                tracing::error!(target: LOGGER, "the following audit record may be missing from system.audit_log");
                record.log();
            }
        }
        true
    }
}

fn auth_error(error: PasswordError) -> AuthError {
    match error {
        PasswordError::Malformed(_) | PasswordError::Incorrect(_) => {
            AuthError::Unauthenticated("username and/or password are incorrect".to_owned())
        }
        PasswordError::Refused(why) => AuthError::Unauthenticated(why),
        PasswordError::Overloaded(_) => AuthError::Unavailable(
            "too many concurrent logins; retry, or send the token".to_owned(),
        ),
        PasswordError::Unavailable(..) | PasswordError::Delayed(_) => {
            AuthError::Unavailable(error.to_string())
        }
    }
}

impl Guard for RestGuard {
    fn authorize(
        &self,
        credentials: Option<Credentials>,
        client: IpAddr,
    ) -> BoxFuture<'_, Result<Option<String>, AuthError>> {
        async move {
            let user = self.counted_check(credentials, client, true).await?;
            let name = user.login.map(|login| login.role.to_string());
            if user.is_superuser {
                return Ok(name);
            }
            let refusal = AuthError::Forbidden(format!(
                "only superusers can call this endpoint, and {:?} is not a superuser",
                name.unwrap_or_default()
            ));
            self.count(&refusal, true);
            Err(refusal)
        }
        .boxed()
    }

    fn authenticate(
        &self,
        credentials: Option<Credentials>,
        client: IpAddr,
    ) -> BoxFuture<'_, Result<(), AuthError>> {
        self.log_in(credentials, client).map_ok(drop).boxed()
    }

    fn audit(&self, entry: AuditEntry) -> BoxFuture<'_, bool> {
        self.record(entry).boxed()
    }
}

impl AuditQueue {
    /// Stores the records, on the shard of the coordinator.
    pub fn store(self, coordinator: Rc<Coordinator>) -> LocalBoxFuture<'static, ()> {
        Box::pin(self.store_records(coordinator))
    }

    async fn store_records(mut self, coordinator: Rc<Coordinator>) {
        while let Some(Queued {
            record,
            ttl,
            stored,
        }) = self.0.recv().await
        {
            coordinator.audit().store(vec![record], ttl).await;
            // The request may have stopped waiting.
            let _ = stored.send(());
        }
    }
}
