//! Opens a driver session, and explains why that fails.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroUsize;
use std::pin::Pin;
use std::sync::Arc;

use cql_types::escape_controls;
use scylla::client::PoolSize;
use scylla::client::execution_profile::ExecutionProfile;
use scylla::client::session::Session;
use scylla::client::session_builder::SessionBuilder;
use scylla::errors::{
    ConnectionError, ConnectionPoolError, ConnectionSetupRequestErrorKind, DbError, MetadataError,
    NewSessionError,
};
use scylla::policies::load_balancing::{NodeIdentifier, SingleTargetLoadBalancingPolicy};
use scylla::policies::timestamp_generator::MonotonicTimestampGenerator;
use tokio::time::timeout;
use uuid::Uuid;

use crate::environment::{Environment, TunnelError};
use crate::error::{Error, describe_failure};
use crate::options::Options;
use crate::routing::{AnyOneNode, Router};
use crate::token_file::TokenFile;

/// A session with the driver's defaults: `LOCAL_QUORUM`, token-aware routing, and waiting for schema agreement.
/// Writes get their times from this machine's clock.
///
/// # Errors
/// [`Error`], whose text says what to do.
pub async fn connect(
    environment: &'static dyn Environment,
    options: &Options,
) -> Result<Session, Error> {
    connect_with(environment, options, |builder| builder).await
}

/// As [`connect`], after `adjust` has changed what else the command needs.
///
/// # Errors
/// As [`connect`].
pub async fn connect_with(
    environment: &'static dyn Environment,
    options: &Options,
    adjust: impl FnOnce(SessionBuilder) -> SessionBuilder,
) -> Result<Session, Error> {
    boxed_open(environment, options, Box::new(adjust)).await
}

type Adjust<'a> = Box<dyn FnOnce(SessionBuilder) -> SessionBuilder + 'a>;

/// Each crate that awaits an `async fn` compiles it again, and this one reaches most of the driver.
#[inline(never)]
fn boxed_open<'a>(
    environment: &'static dyn Environment,
    options: &'a Options,
    adjust: Adjust<'a>,
) -> Pin<Box<dyn Future<Output = Result<Session, Error>> + 'a>> {
    Box::pin(open(environment, options, adjust))
}

async fn open(
    environment: &'static dyn Environment,
    options: &Options,
    adjust: Adjust<'_>,
) -> Result<Session, Error> {
    let tunnels = (options.tls.as_ref()).map(|tls| environment.tunnels(tls, options));
    let tunnels = tunnels.transpose().map_err(Error::Options)?;
    let contact_point = reach(environment, options).await?;
    let mut router = Router {
        environment,
        contact_point,
        host_id: None,
        tunnels,
    };
    let entrance = router.entrance(contact_point).await;
    let mut builder = SessionBuilder::new()
        .known_node_addr(entrance.map_err(|error| failure(options, &error.to_string()))?)
        .connection_timeout(options.connect_timeout)
        // Routing needs no columns, and the driver cannot read them if any has a custom type.
        .fetch_full_schema_metadata(false)
        // It is seldom mapped together with the CQL port.
        .disallow_shard_aware_port(true);
    if let Some((role, password)) = &options.login {
        builder = builder.user(role, password);
    } else if let Some(file) = options.token_file.clone().map(TokenFile) {
        file.read().map_err(Error::Options)?;
        builder = builder.authenticator_provider(Arc::new(file));
    }
    let (host_id, advertised) = identify(options, builder.clone(), &router).await?;
    // Beyond a tunnel is another network. Whoever has its addresses in this one must not get the password.
    let is_direct =
        advertised.is_some_and(|ip| ip.to_canonical() == contact_point.ip().to_canonical());
    router.host_id = is_direct.then_some(host_id);
    let mut profile = ExecutionProfile::builder().request_timeout(Some(options.request_timeout));
    if options.single_coordinator {
        let node = NodeIdentifier::HostId(host_id);
        profile = profile.load_balancing_policy(SingleTargetLoadBalancingPolicy::new(node, None));
    }
    let builder = builder
        // COPY stamps its rows with this clock, so the statements around it must use the same.
        .timestamp_generator(Arc::new(MonotonicTimestampGenerator::new()))
        .default_execution_profile_handle(profile.build().into_handle())
        .address_translator(Arc::new(router.clone()));
    let limit = options.connect_timeout + options.request_timeout;
    match timeout(limit, adjust(builder).build()).await {
        Ok(session) => session.map_err(|error| explain(options, &router, &error)),
        Err(_) => Err(silence(options)),
    }
}

fn failure(options: &Options, reason: &str) -> Error {
    Error::Connect {
        address: options.address(),
        reason: escape_controls(reason).into_owned(),
    }
}

fn silence(options: &Options) -> Error {
    let reason = format!(
        "no answer within {:?}; check the address and firewalls, or raise {}",
        options.connect_timeout,
        options.flag("connect-timeout")
    );
    failure(options, &reason)
}

/// The first address of the host that accepts a connection.
async fn reach(environment: &dyn Environment, options: &Options) -> Result<SocketAddr, Error> {
    let lookup = environment.resolve(&options.host, options.port);
    let lookup = timeout(options.connect_timeout, lookup).await;
    let mut error = failure(options, "the host name is unknown; check its spelling");
    for address in lookup.map_err(|_| silence(options))?.into_iter().flatten() {
        error = match timeout(options.connect_timeout, environment.probe(address)).await {
            Ok(Ok(())) => return Ok(address),
            Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => failure(
                options,
                "connection refused; check that a node is running and serves CQL at this address and port",
            ),
            Ok(Err(error)) => failure(options, &error.to_string()),
            Err(_) => silence(options),
        };
    }
    Err(error)
}

/// The host ID and the advertised address of the contact point. The driver does not tell them, so a short session asks.
async fn identify(
    options: &Options,
    builder: SessionBuilder,
    router: &Router,
) -> Result<(Uuid, Option<IpAddr>), Error> {
    let builder = builder
        .fetch_schema_metadata(false)
        .pool_size(PoolSize::PerHost(NonZeroUsize::MIN))
        .host_filter(Arc::new(AnyOneNode::default()))
        .address_translator(Arc::new(router.clone()));
    let ask = async {
        let session = builder
            .build()
            .await
            .map_err(|error| explain(options, router, &error))?;
        let query = "SELECT host_id, rpc_address FROM system.local WHERE key = 'local'";
        let result = session.query_unpaged(query, ()).await;
        let result = result.map_err(|error| failure(options, &describe_failure(&error)))?;
        let row = result
            .into_rows_result()
            .ok()
            .and_then(|rows| rows.first_row().ok());
        row.ok_or_else(|| {
            failure(
                options,
                "system.local has no host ID; wait until the node has started",
            )
        })
    };
    let answer = timeout(options.connect_timeout, ask).await;
    answer.map_err(|_| silence(options))?
}

fn explain(options: &Options, router: &Router, error: &NewSessionError) -> Error {
    let NewSessionError::MetadataError(MetadataError::ConnectionPoolError(
        ConnectionPoolError::Broken {
            last_connection_error: error,
        },
    )) = error
    else {
        return failure(options, &error.to_string());
    };
    let login = |reason: &str| Error::Login {
        address: options.address(),
        reason: escape_controls(reason).into_owned(),
    };
    match error {
        ConnectionError::ConnectTimeout => return silence(options),
        ConnectionError::ConnectionSetupRequestError(setup) => match &setup.error {
            ConnectionSetupRequestErrorKind::MissingAuthentication => {
                let flag = options.flag("username");
                return login(&format!("the node requires a login; give {flag}"));
            }
            ConnectionSetupRequestErrorKind::DbError(DbError::AuthenticationError, message) => {
                return login(message);
            }
            ConnectionSetupRequestErrorKind::DbError(_, message) => {
                return failure(options, message);
            }
            _ => {}
        },
        _ => {}
    }
    let cause = router
        .tunnels
        .as_ref()
        .and_then(|tunnels| tunnels.first_error());
    let closed = TunnelError::Other("the connection was closed".to_owned());
    failure(
        options,
        &explain_transport(options, cause.unwrap_or(&closed)),
    )
}

fn explain_transport(options: &Options, error: &TunnelError) -> String {
    let flag = |name| options.flag(name);
    if options.tls.is_none() {
        return format!(
            "the node closed the connection or does not speak CQL on this port; if it requires TLS, give {}",
            flag("ssl")
        );
    }
    match error {
        TunnelError::Untrusted => {
            let given = options
                .tls
                .as_ref()
                .and_then(|tls| tls.authorities.as_ref());
            let by = given.map_or("the system".to_owned(), |file| file.display().to_string());
            format!(
                "the node's certificate is not trusted by {by}; give it or its authority with {}",
                flag("ssl-ca")
            )
        }
        TunnelError::WrongName(error) => {
            format!(
                "{error}; connect by a name in the certificate, or give {} ca with {}",
                flag("ssl-verify"),
                flag("ssl-ca")
            )
        }
        TunnelError::InvalidCertificate(error) => error.clone(),
        TunnelError::HandshakeFailure => {
            format!(
                "the node refused the TLS handshake; if it does not use TLS on this port, leave out {}; otherwise it may require {}",
                flag("ssl"),
                flag("ssl-cert")
            )
        }
        TunnelError::Alert(alert) => {
            format!(
                "the node rejected the TLS handshake ({alert}); if it requires a client certificate, give one that it trusts with {} and {}",
                flag("ssl-cert"),
                flag("ssl-key")
            )
        }
        TunnelError::Other(error) => {
            format!(
                "the TLS handshake failed ({error}); if the node does not use TLS on this port, leave out {}",
                flag("ssl")
            )
        }
    }
}
