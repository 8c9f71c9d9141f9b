//! Authentication by password or certificate, and the rejection of a connection before it.

use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use bytes::BytesMut;
use cql_protocol::{Encoder, ErrorBody, ErrorKind, FrameDecoder, Limits, Peer};
use node_auth::{Login, password};
use node_coordinator::Coordinator;
use node_env::Deadline;
use node_env::spawn::OffloadError;
use node_group0::Group0Handle;
use node_tls::{CertificateNames, TLS_HANDSHAKE, TLS_HANDSHAKE_FAILURE};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::audit::{ANONYMOUS, AuditedRequest};
use crate::clients::Clients;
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
    #[error("{0}")]
    MalformedToken(&'static str),
    /// Clients are not told which of the two is wrong.
    #[error("Username and/or password are incorrect")]
    Incorrect,
    #[error("this node needs a certificate from its clients")]
    NoCertificate,
    #[error("the certificate of '{0:.256}' names no role that may log in")]
    NoRole(String),
    #[error("too many concurrent logins: {0}")]
    Overloaded(OffloadError),
}

impl From<LoginError> for ErrorBody {
    fn from(error: LoginError) -> Self {
        let kind = match error {
            LoginError::MalformedToken(_)
            | LoginError::Incorrect
            | LoginError::NoCertificate
            | LoginError::NoRole(_) => ErrorKind::BadCredentials,
            LoginError::Overloaded(_) => ErrorKind::Overloaded,
        };
        Self::new(kind, error.to_string())
    }
}

/// Checks the credentials of clients.
pub(crate) struct Authenticator<'a> {
    pub(crate) coordinator: &'a Rc<Coordinator>,
    pub(crate) clients: &'a Clients,
    pub(crate) group0: &'a Group0Handle,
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
        let (role, result) = match credentials {
            Credentials::Password(token) => match password::plain(token) {
                Ok((role, password)) => {
                    (role, self.check_password(role, password.to_owned()).await)
                }
                Err(why) => (ANONYMOUS, Err(LoginError::MalformedToken(why))),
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
                    .map(drop)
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
        let (policy, counters) = (self.clients.policy.load(), &self.clients.counters);
        match &result {
            Ok(()) => counters.logins.add(1),
            Err(error) => {
                counters.failed_logins.add(1);
                let why = if let LoginError::Incorrect = error {
                    access.login_failure_reason(role)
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
        result?;
        Ok(Login {
            role: role.into(),
            needs_permissions: policy.authentication.needs_permissions,
        })
    }

    async fn check_password(&self, role: &str, password: Vec<u8>) -> Result<(), LoginError> {
        let (access, name) = (self.coordinator.state().access.clone(), role.to_owned());
        match self
            .clients
            .passwords
            .run(move || access.verify_password(&name, &password).then_some(access))
            .await
        {
            // It may have waited for seconds.
            Ok(Some(then))
                if self
                    .coordinator
                    .state()
                    .access
                    .password_unchanged(role, &then) =>
            {
                Ok(())
            }
            Ok(_) => Err(LoginError::Incorrect),
            Err(error) => Err(LoginError::Overloaded(error)),
        }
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
