//! Authentication by password or certificate, and the rejection of a connection before it.

use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use bytes::BytesMut;
use cql_protocol::{Encoder, ErrorBody, ErrorKind, FrameDecoder, Limits, Peer};
use node_api_types::contains_jwt;
use node_auth::{Login, NetworkDenial, password};
use node_coordinator::Coordinator;
use node_env::Deadline;
use node_group0::Group0Handle;
use node_tls::{CertificateNames, TLS_HANDSHAKE, TLS_HANDSHAKE_FAILURE};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::audit::{ANONYMOUS, AuditedRequest};
use crate::clients::Clients;
use crate::network_access::check_origin;
use crate::password_login::{PasswordError, PasswordLogin};
use crate::policy::CertificateMapping;
use crate::responder::with_code;

/// What a client authenticates with.
pub(crate) enum Credentials {
    /// A token of SASL PLAIN.
    Password(Vec<u8>),
    Certificate(CertificateMapping, Option<CertificateNames>),
}

/// Why a login failed.
#[derive(Debug, thiserror::Error)]
enum LoginError {
    #[error(transparent)]
    Password(#[from] PasswordError),
    #[error("this node needs a certificate from its clients")]
    NoCertificate,
    #[error("the certificate of '{0:.256}' names no role that may log in")]
    NoRole(String),
    #[error(transparent)]
    Network(#[from] NetworkDenial),
}

impl LoginError {
    /// The Python driver never reconnects to a node after an error response to its password, unless that is a protocol
    /// error. It therefore gets that code for the failures that pass by themselves. Closing the connection instead would
    /// hide the cause, and block a thread of the driver until its timeout.
    fn response(&self, is_python_driver: bool) -> ErrorBody {
        let retried = |code| ErrorBody {
            diagnostic_code: Some(code),
            ..ErrorBody::new(ErrorKind::ProtocolError, self.to_string())
        };
        let kind = match self {
            // Releases have given this code to every driver.
            Self::Password(PasswordError::Overloaded(_)) => ErrorKind::Overloaded,
            Self::Password(error) if error.is_transient() && is_python_driver => {
                return retried("overloaded");
            }
            Self::Password(error) if error.is_transient() => ErrorKind::Overloaded,
            // A token expires while its issuer is down, and is renewed afterwards.
            Self::Password(PasswordError::Refused(_)) if is_python_driver => {
                return retried("unauthorized");
            }
            Self::Password(_) | Self::NoCertificate | Self::NoRole(_) => ErrorKind::BadCredentials,
            Self::Network(_) => ErrorKind::Unauthorized,
        };
        ErrorBody::new(kind, self.to_string())
    }
}

/// Checks the credentials of clients.
pub(crate) struct Authenticator<'a> {
    pub(crate) coordinator: &'a Rc<Coordinator>,
    pub(crate) clients: &'a Clients,
    pub(crate) group0: &'a Group0Handle,
    pub(crate) is_python_driver: bool,
}

impl Authenticator<'_> {
    /// Checks credentials against the roles that this node knows; counts and audits the attempt.
    pub(crate) async fn log_in(
        &self,
        credentials: &Credentials,
        client: IpAddr,
    ) -> Result<Login, ErrorBody> {
        /// For the first superuser, whom a new node has asked for before it took clients.
        const BARRIER_TIMEOUT: Duration = Duration::from_secs(3);
        if !self.coordinator.state().access.has_roles() {
            drop(self.group0.read_barrier(BARRIER_TIMEOUT).await);
        }
        let access = self.coordinator.state().access.clone();
        let needs_permissions = self.clients.policy.load().authentication.needs_permissions;
        let (role, result) = match credentials {
            Credentials::Password(token) => match password::plain(token) {
                Ok((username, password)) => {
                    let attempt = PasswordLogin {
                        clients: self.clients,
                        access: || self.coordinator.state().access.clone(),
                        throttle: None,
                        client,
                        username,
                        password,
                    };
                    // A token that was pasted as the name must stay out of the audit log.
                    let is_token = contains_jwt(username.as_bytes());
                    let shown = if is_token { ANONYMOUS } else { username };
                    (shown, attempt.check().await.map_err(LoginError::from))
                }
                Err(why) => (ANONYMOUS, Err(PasswordError::Malformed(why).into())),
            },
            Credentials::Certificate(_, None) => (ANONYMOUS, Err(LoginError::NoCertificate)),
            Credentials::Certificate(by, Some(names)) => {
                let role = match by {
                    CertificateMapping::CommonName => names.common_name.as_deref(),
                    CertificateMapping::Identity => names
                        .identities
                        .iter()
                        .find_map(|identity| access.role_of_identity(identity)),
                };
                let result = role
                    .filter(|role| access.can_login(role))
                    .map(|role| Login::new(role.into(), &access, needs_permissions))
                    .ok_or_else(|| {
                        let name = match by {
                            CertificateMapping::CommonName => names.common_name.as_ref(),
                            CertificateMapping::Identity => names.identities.first(),
                        };
                        LoginError::NoRole(name.cloned().unwrap_or_default())
                    });
                (role.unwrap_or(ANONYMOUS), result)
            }
        };
        let role = &result.as_ref().map_or(role, |login| &login.role).to_owned();
        let result = result.and_then(|login| {
            Ok(check_origin(
                login,
                client,
                self.clients,
                &self.coordinator.state(),
            )?)
        });
        let (policy, counters) = (self.clients.policy.load(), &self.clients.counters);
        match &result {
            Ok(_) => counters.logins.add(1),
            Err(error) => {
                counters.failed_logins.add(1);
                let why = if let LoginError::Password(error) = error {
                    error.reason()
                } else {
                    error.to_string()
                };
                tracing::info!(%client, why, "authentication failed");
            }
        }
        if let Some(audited) =
            AuditedRequest::begin(policy.audit.as_ref(), role, client, self.coordinator)
        {
            audited.trail.record_event("AUTH", "LOGIN");
            audited.finish(result.is_err()).await;
        }
        result.map_err(|error| error.response(self.is_python_driver))
    }
}

/// Answers the first request of a client with an error, or its TLS with an alert, if that comes within a second, and closes the socket.
///
/// # Cancel safety
/// Cancelling closes the socket.
pub async fn reject_connection(mut socket: impl AsyncRead + AsyncWrite + Unpin, error: &ErrorBody) {
    let (mut decoder, mut input, mut out) = (
        FrameDecoder::new(Peer::Client, Limits::default()),
        BytesMut::new(),
        BytesMut::new(),
    );
    let responding = async {
        while out.is_empty() && socket.read_buf(&mut input).await? > 0 {
            if input.first() == Some(&TLS_HANDSHAKE) {
                out.extend_from_slice(&TLS_HANDSHAKE_FAILURE);
                break;
            }
            match decoder.decode(&mut input) {
                Ok(Some(frame)) => {
                    Encoder::new(frame.version).error(&mut out, frame.stream, &with_code(error))
                }
                Ok(None) => {}
                // A driver comes again with a version in which it can be told.
                Err(mistake) => Encoder::reject(&mut out, &mistake),
            }
        }
        socket.write_all(&out).await?;
        socket.shutdown().await
    };
    // A client that does not listen is not told.
    drop(
        Deadline::after(Duration::from_secs(1))
            .run(responding)
            .await,
    );
}
