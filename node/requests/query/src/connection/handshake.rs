//! A connection until it is ready: STARTUP, and the login. No statement is reached from here.
//!
//! ```text
//!  STARTUP ─┬─ no logins, or a login by REST ───────────────► READY
//!           ├─ a certificate that names a role ─────────────► READY
//!           └─ AUTHENTICATE ─► AUTH_RESPONSE ─► hash, beside ─► AUTH_SUCCESS, or an error and another try
//! ```

use cql_protocol::{ErrorBody, Request, Startup};
use node_auth::{Login, User};
use node_tls::TLS_HANDSHAKE_FAILURE;
use tokio::io::{AsyncRead, AsyncWrite};

use super::state::{CloseReason, Connection, unexpected};
use crate::exec::Outcome;
use crate::login::{Authenticator, Credentials};
use crate::responder::Responder;
use crate::session::Stage;

/// Drivers choose SASL PLAIN by this name.
const PASSWORD_AUTHENTICATOR: &str = "org.apache.cassandra.auth.PasswordAuthenticator";

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<'_, S> {
    /// Executes one frame, since each may change how the next is read; gives whether there was one.
    #[cold]
    pub(super) fn execute_first_frame(&mut self) -> bool {
        if self.closing.is_some() {
            return false;
        }
        if self
            .login_deadline
            .is_some_and(|deadline| deadline.has_passed())
        {
            self.closing = Some(CloseReason::NoLogin);
        } else if self.inbound.is_tls() {
            self.outbound
                .bytes
                .extend_from_slice(&TLS_HANDSHAKE_FAILURE);
            self.closing = Some(CloseReason::Tls);
        } else {
            match self.inbound.next() {
                Ok(Some((frame, _))) => {
                    self.client.requests.add(1);
                    self.service.counters.requests.add(1);
                    let (responder, start) =
                        (self.session.responder(&frame), self.outbound.bytes.len());
                    let request = Request::decode(&frame).map_err(|error| ErrorBody::from(&error));
                    match request.and_then(|request| self.handshake(responder, &request)) {
                        Ok(Some(credentials)) => self.login = Some((responder, credentials)),
                        result => self.finish_handshake_request(responder, start, result.map(drop)),
                    }
                }
                Ok(None) => return false,
                Err(error) => self.reject(&error),
            }
        }
        true
    }

    /// Answers a request, or gives what must be checked for that.
    fn handshake(
        &mut self,
        responder: Responder,
        request: &Request<'_>,
    ) -> Result<Option<Credentials>, ErrorBody> {
        let (
            Responder {
                encoder, stream, ..
            },
            out,
        ) = (responder, &mut self.outbound.bytes);
        match (self.session.stage, request) {
            (_, Request::Options) => encoder.supported(out, stream, &self.service.supported),
            (Stage::Connected, Request::Startup(startup)) => return self.start(responder, startup),
            (Stage::Connected, other) => return Err(unexpected(other, "STARTUP or OPTIONS")),
            // SASL lets a client begin without its token; an empty challenge asks for it.
            (Stage::Authenticating, Request::AuthResponse(None | Some([]))) => {
                encoder.auth_challenge(out, stream, &[]);
                self.session.stage = Stage::Challenged;
            }
            (_, Request::AuthResponse(token)) => {
                return Ok(Some(Credentials::Password(
                    token.unwrap_or_default().to_vec(),
                )));
            }
            (_, other) => return Err(unexpected(other, "AUTH_RESPONSE")),
        }
        Ok(None)
    }

    fn start(
        &mut self,
        responder: Responder,
        startup: &Startup<'_>,
    ) -> Result<Option<Credentials>, ErrorBody> {
        self.session
            .start(startup)
            .map_err(|error| ErrorBody::from(&error))?;
        self.client
            .set_startup_options(responder.encoder.version, startup.options.iter());
        self.inbound
            .start(&self.session.encoder, self.session.segments);
        let (
            Responder {
                encoder, stream, ..
            },
            out,
        ) = (responder, &mut self.outbound.bytes);
        let authentication = self.service.policy.borrow_mut().load().authentication;
        let needs_login = self.session.caller.user.is_none();
        match authentication.certificates.filter(|_| needs_login) {
            Some(by) if self.names.is_some() || !authentication.accepts_passwords => {
                return Ok(Some(Credentials::Certificate(by, self.names.take())));
            }
            _ if needs_login && authentication.accepts_passwords => {
                encoder.authenticate(out, stream, PASSWORD_AUTHENTICATOR);
                self.session.stage = Stage::Authenticating;
            }
            _ => {
                encoder.ready(out, stream);
                self.mark_ready();
            }
        }
        Ok(None)
    }

    /// Checks and answers the attempt to log in.
    pub(super) async fn log_in(&mut self) {
        let Some((responder, credentials)) = self.login.take() else {
            return;
        };
        let (executor, start) = (&self.service.executor, self.outbound.bytes.len());
        let authenticator = Authenticator {
            coordinator: executor.coordinator(),
            clients: &executor.clients,
            group0: &executor.group0,
            is_python_driver: self.session.is_python_driver,
        };
        let result = authenticator
            .log_in(&credentials, self.session.client)
            .await;
        let (
            Responder {
                encoder, stream, ..
            },
            out,
        ) = (responder, &mut self.outbound.bytes);
        match (&credentials, &result) {
            (Credentials::Password(_), Ok(_)) => encoder.auth_success(out, stream, None),
            (Credentials::Password(_), Err(_)) => {}
            (Credentials::Certificate(..), Ok(_)) => encoder.ready(out, stream),
            // It has no other.
            (Credentials::Certificate(..), Err(_)) => self.closing = Some(CloseReason::NoLogin),
        }
        let result = result.map(|login| {
            self.set_user(login);
            self.mark_ready();
        });
        self.finish_handshake_request(responder, start, result);
    }

    pub(super) fn set_user(&mut self, login: Login) {
        self.client.update(|client| {
            client.role = Some(login.role.clone());
            client.direct_roles = login.direct_roles();
        });
        let state = self.service.executor.coordinator().state();
        self.session.caller.user = Some(User::new(login, &state.access));
    }

    fn mark_ready(&mut self) {
        (self.session.stage, self.login_deadline) = (Stage::Ready, None);
        self.inbound.lift_size_limit();
    }

    fn finish_handshake_request(
        &mut self,
        responder: Responder,
        start: usize,
        result: Result<(), ErrorBody>,
    ) {
        self.handle_outcome(
            self.slice.start(),
            responder,
            start,
            result.map(|()| Outcome::READY),
            None,
        );
    }
}
