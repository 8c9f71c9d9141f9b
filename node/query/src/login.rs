//! Logins, by password or certificate; and the last word to a client that does not get that far.

use std::net::IpAddr;
use std::time::Duration;

use bytes::BytesMut;
use cql_protocol::{Encoder, ErrorBody, ErrorKind, FrameDecoder, Limits, Peer};
use node_auth::{Login, password};
use node_env::Deadline;
use node_tls::{CertificateNames, TLS_HANDSHAKE, TLS_REFUSAL};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::audit::{ANONYMOUS, Audited};
use crate::exec::Executor;
use crate::policy::RoleBy;
use crate::responder::with_code;

/// All that a client is told of its name and password.
const INCORRECT: &str = "Username and/or password are incorrect";

/// What a client proves its role with.
pub(crate) enum Proof {
    /// A token of SASL PLAIN.
    Password(Vec<u8>),
    Certificate(RoleBy, Option<CertificateNames>),
}

fn refused(why: &str) -> ErrorBody {
    ErrorBody::new(ErrorKind::BadCredentials, why)
}

impl Executor {
    /// Checks a proof against the roles that this node knows; counts and audits the attempt.
    pub(crate) async fn log_in(&self, proof: &Proof, client: IpAddr) -> Result<Login, ErrorBody> {
        /// For the first superuser, whom a new node has asked for before it took clients.
        const PATIENCE: Duration = Duration::from_secs(3);
        if !self.coordinator().state().access.has_roles() {
            drop(self.group0.read_barrier(PATIENCE).await);
        }
        let access = self.coordinator().state().access.clone();
        let (role, verdict) = match proof {
            Proof::Password(token) => match password::plain(token) {
                Ok((role, password)) => {
                    (role, self.check_password(role, password.to_owned()).await)
                }
                Err(why) => (ANONYMOUS, Err(refused(why))),
            },
            Proof::Certificate(_, None) => (
                ANONYMOUS,
                Err(refused("this node needs a certificate of its clients")),
            ),
            Proof::Certificate(by, Some(names)) => {
                let role = match by {
                    RoleBy::CommonName => names.common_name.as_deref(),
                    RoleBy::Identity => names
                        .identities
                        .iter()
                        .find_map(|identity| access.role_of_identity(identity)),
                };
                let verdict = role
                    .filter(|role| access.can_login(role))
                    .map(drop)
                    .ok_or_else(|| {
                        let shown = match by {
                            RoleBy::CommonName => names.common_name.as_ref(),
                            RoleBy::Identity => names.identities.first(),
                        };
                        refused(&format!(
                            "the certificate of '{:.256}' names no role that may log in",
                            shown.map_or("", String::as_str)
                        ))
                    });
                (role.unwrap_or(ANONYMOUS), verdict)
            }
        };
        let (policy, counters) = (self.clients.policy.load(), &self.clients.counters);
        match &verdict {
            Ok(()) => counters.logins.add(1),
            Err(error) => {
                counters.failed_logins.add(1);
                let why = if error.message == INCORRECT {
                    &access.why_refused(role)
                } else {
                    &error.message
                };
                tracing::info!(%client, why, "a login has failed");
            }
        }
        if let Some(audited) =
            Audited::begin(policy.audit.as_ref(), role, client, self.coordinator())
        {
            audited.trail.note_event("AUTH", "LOGIN");
            audited.finish(verdict.is_err()).await;
        }
        verdict.map(|()| Login {
            role: role.into(),
            needs_permissions: policy.authentication.needs_permissions,
        })
    }

    async fn check_password(&self, role: &str, password: Vec<u8>) -> Result<(), ErrorBody> {
        let (access, name) = (self.coordinator().state().access.clone(), role.to_owned());
        match self
            .clients
            .passwords
            .run(move || access.takes_password(&name, &password).then_some(access))
            .await
        {
            // It may have waited for seconds.
            Ok(Some(then))
                if self
                    .coordinator()
                    .state()
                    .access
                    .keeps_password(role, &then) =>
            {
                Ok(())
            }
            Ok(_) => Err(refused(INCORRECT)),
            Err(error) => Err(ErrorBody::new(
                ErrorKind::Overloaded,
                format!("too many logins at once: {error}"),
            )),
        }
    }
}

/// Answers the first request of a client with an error, or its TLS with an alert, if that comes within a second, and closes the socket.
///
/// # Cancel safety
/// Cancelling closes the socket.
pub async fn turn_away(mut socket: impl AsyncRead + AsyncWrite + Unpin, error: &ErrorBody) {
    let (mut decoder, mut input, mut out) = (
        FrameDecoder::new(Peer::Client, Limits::default()),
        BytesMut::new(),
        BytesMut::new(),
    );
    let answering = async {
        while out.is_empty() && socket.read_buf(&mut input).await? > 0 {
            if input.first() == Some(&TLS_HANDSHAKE) {
                out.extend_from_slice(&TLS_REFUSAL);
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
    drop(Deadline::after(Duration::from_secs(1)).run(answering).await);
}
