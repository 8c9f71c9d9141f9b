//! The console's queries. Each is a CQL connection in memory, which a shard serves with the address and the login of the HTTP client.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use node_api::{
    AuthError, Credentials, QueryApi, QueryError, QueryRequest, QueryResult, RoleSession,
};
use node_auth::Login;
use node_config::{ClientEncryption, Config};
use node_env::Published;
use node_query::{Clients, ReadOnlyQuery};
use node_roles::rest_guard::{RestGuard, RestUser};
use tokio::io::{DuplexStream, duplex};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::listener::{Accepted, RestConnection};
use crate::rest_host_names::known_host_names;

/// The bytes that a connection buffers in each direction.
const BUFFER_BYTES: usize = 64 << 10;

/// The node's side of `POST /messina/query`.
pub(crate) struct RestQueries {
    /// `None` on a node without an authenticator.
    guard: Option<Arc<RestGuard>>,
    host_names: Vec<String>,
    shards: Arc<Shards>,
}

/// Opens connections to the shards, in turn.
struct Shards {
    queues: Vec<mpsc::Sender<Accepted>>,
    next: AtomicUsize,
    /// Why the REST port runs no queries, if it is more open than the CQL port.
    refusal: Option<&'static str>,
    is_transport_disabled: Published<bool>,
    stops_cql: CancellationToken,
}

struct Session {
    /// `None` on a node without an authenticator.
    user: Option<RestUser>,
    client: SocketAddr,
    shards: Arc<Shards>,
}

impl RestQueries {
    pub(crate) fn new(
        config: &Config,
        guard: Option<Arc<RestGuard>>,
        clients: &Clients,
        queues: &[mpsc::Sender<Accepted>],
        stops_cql: &CancellationToken,
    ) -> Self {
        let options = &config.options;
        let refusal = config.api().and_then(|(api, _)| {
            let is_open = guard.is_none() && is_wider(api, config.native().0);
            weaker_tls(
                &options.api_encryption_options,
                &options.client_encryption_options,
            )
            .or(is_open.then_some(WIDER_ADDRESS))
        });
        Self {
            guard,
            host_names: known_host_names(config),
            shards: Arc::new(Shards {
                queues: queues.to_vec(),
                next: AtomicUsize::new(0),
                refusal,
                is_transport_disabled: clients.is_transport_disabled.clone(),
                stops_cql: stops_cql.clone(),
            }),
        }
    }
}

const WIDER_ADDRESS: &str = "set an authenticator, or set api_address to a loopback address or to rpc_address; without logins, the \
                             console runs no queries for clients that may be unable to reach the CQL port";

/// Whether a client may reach the REST API, but not the CQL port.
fn is_wider(api: IpAddr, cql: IpAddr) -> bool {
    let (api, cql) = (api.to_canonical(), cql.to_canonical());
    let has_all = cql.is_unspecified() && (cql.is_ipv6() || api.is_ipv4());
    !(api.is_loopback() || api == cql || has_all)
}

/// The remedy, if the TLS of the REST port lets in a client that the CQL port would refuse.
fn weaker_tls(api: &ClientEncryption, cql: &ClientEncryption) -> Option<&'static str> {
    let authorities = |port: &ClientEncryption| port.tls.as_ref()?.truststore.clone();
    let has_same_clients = api.require_client_auth && authorities(api) == authorities(cql);
    if !cql.requires_tls() {
        None
    } else if cql.require_client_auth && !(api.requires_tls() && has_same_clients) {
        Some(
            "enable api_encryption_options with require_client_auth and the truststore of client_encryption_options, or \
             use `messina cql`; the CQL port requires client certificates, so the console's queries do too",
        )
    } else if api.requires_tls() {
        None
    } else {
        Some(
            "enable api_encryption_options without `optional`, or use `messina cql --ssl`; the CQL port requires TLS, so \
             the console's queries do too",
        )
    }
}

impl QueryApi for RestQueries {
    fn log_in(
        &self,
        credentials: Option<Credentials>,
        client: SocketAddr,
    ) -> BoxFuture<'_, Result<Arc<dyn RoleSession>, AuthError>> {
        async move {
            let user = match &self.guard {
                Some(guard) => Some(guard.log_in(credentials, client.ip()).await?),
                None => None,
            };
            let session: Arc<dyn RoleSession> = Arc::new(Session {
                user,
                client,
                shards: Arc::clone(&self.shards),
            });
            Ok(session)
        }
        .boxed()
    }

    fn host_names(&self) -> &[String] {
        &self.host_names
    }
}

impl RoleSession for Session {
    fn name(&self) -> Option<&str> {
        Some(&*self.user.as_ref()?.login.as_ref()?.role)
    }

    fn is_superuser(&self) -> bool {
        self.user.as_ref().is_none_or(|user| user.is_superuser)
    }

    fn select(&self, request: QueryRequest) -> BoxFuture<'_, Result<QueryResult, QueryError>> {
        async move {
            if let Some(why) = self.shards.refusal {
                return Err(QueryError::Forbidden(why.to_owned()));
            }
            let login = self.login()?;
            let query = ReadOnlyQuery::new(request)?;
            let stream = self.shards.connect(self.client, login)?;
            query.run(stream).await
        }
        .boxed()
    }
}

impl Session {
    fn login(&self) -> Result<Option<Login>, QueryError> {
        let Some(user) = &self.user else {
            return Ok(None);
        };
        let why = "log in as a role, or use `messina cql`; a query runs with the permissions and masks of a role, and the \
                   node's token has none";
        let login = user.login.clone().map(Some);
        login.ok_or_else(|| QueryError::Forbidden(why.to_owned()))
    }
}

impl Shards {
    fn connect(&self, peer: SocketAddr, login: Option<Login>) -> Result<DuplexStream, QueryError> {
        let unavailable = |why: &str| QueryError::Unavailable(why.to_owned());
        if self.stops_cql.is_cancelled() {
            return Err(unavailable(
                "use the console of another node; this one is drained, leaving or stopping",
            ));
        }
        if *self.is_transport_disabled.load() {
            return Err(unavailable(
                "use the console of another node, or run `messina nodetool enablebinary`; this node's CQL ports are closed",
            ));
        }
        let (client, stream) = duplex(BUFFER_BYTES);
        let connection = Accepted::Rest(Box::new(RestConnection {
            stream,
            peer,
            login,
            closing: self.stops_cql.child_token(),
        }));
        let turn = self.next.fetch_add(1, Ordering::Relaxed);
        let queue = self.queues.get(turn % self.queues.len().max(1));
        if queue.is_none_or(|queue| queue.try_send(connection).is_err()) {
            return Err(unavailable(
                "retry in a moment; too many connections wait for the shard",
            ));
        }
        Ok(client)
    }
}

#[cfg(test)]
mod tests {
    use node_config::TlsOptions;

    use super::*;

    #[test]
    fn an_address_is_wider_if_it_has_clients_that_the_cql_port_lacks() {
        for (api, cql, expected) in [
            ("127.0.0.1", "10.0.0.1", false),
            ("10.0.0.1", "10.0.0.1", false),
            ("10.0.0.1", "0.0.0.0", false),
            ("0.0.0.0", "::", false),
            ("0.0.0.0", "127.0.0.1", true),
            ("0.0.0.0", "10.0.0.1", true),
            ("10.0.0.1", "10.0.0.2", true),
            ("::", "0.0.0.0", true),
        ] {
            let found = is_wider(api.parse().unwrap(), cql.parse().unwrap());
            assert_eq!(found, expected, "{api} {cql}");
        }
    }

    #[test]
    fn the_rest_port_must_demand_what_the_cql_port_does() {
        let port = |optional: bool, truststore: Option<&str>| ClientEncryption {
            require_client_auth: truststore.is_some(),
            tls: Some(TlsOptions {
                certificate: "node.pem".into(),
                keyfile: "node.key".into(),
                truststore: truststore.map(Into::into),
                protocols: Default::default(),
                cipher_suites: Default::default(),
                optional,
            }),
        };
        let (plain, optional) = (ClientEncryption::default(), port(true, Some("a.pem")));
        let (tls, ours) = (port(false, None), port(false, Some("a.pem")));
        let theirs = port(false, Some("b.pem"));
        for (api, cql, is_weaker) in [
            (&plain, &plain, false),
            (&plain, &optional, false),
            (&tls, &tls, false),
            (&ours, &ours, false),
            (&theirs, &tls, false),
            (&plain, &tls, true),
            (&optional, &tls, true),
            (&optional, &ours, true),
            (&tls, &ours, true),
            (&theirs, &ours, true),
        ] {
            assert_eq!(weaker_tls(api, cql).is_some(), is_weaker, "{api:?} {cql:?}");
        }
    }
}
