//! Authorization and audit of a request to a protected endpoint, and how requests are shown without their secrets.

use std::net::{Ipv4Addr, SocketAddr};

use axum::extract::ConnectInfo;
use axum::http::Uri;
use axum::http::header::{AUTHORIZATION, ORIGIN};
use axum::http::request::Parts;
use futures_util::future::BoxFuture;
use node_api_types::{Credentials, TOKEN_DIGITS, without_jwts};
use node_env::Deadline;

use super::arguments::NotLoggedIn;
use super::endpoint::{Anonymous, Endpoint, Method};
use crate::error::ApiError;
use crate::guard::{AuditEntry, AuthError, Guard};

/// The user name that the audit has for whoever sends a token.
const TOKEN_USER: &str = "<token>";

/// Bytes of a request, of a parameter and of a name that log and audit keep.
pub(super) const OPERATION_BYTES_MAX: usize = 4 << 10;
const VALUE_BYTES_MAX: usize = 1 << 10;
const NAME_BYTES_MAX: usize = 256;

/// A request that the guard has let through.
pub(super) struct AuditedRequest<'g> {
    guard: &'g dyn Guard,
    entry: AuditEntry,
    is_recorded: bool,
}

impl<'g> AuditedRequest<'g> {
    /// Checks a request, and records it before it has any effect: it may switch the audit off, or end the node.
    pub(super) async fn check(
        guard: &'g dyn Guard,
        endpoint: &Endpoint,
        request: &Parts,
        deadline: Deadline,
    ) -> Result<Self, ApiError> {
        let verdict = match check_origin(endpoint, request) {
            Ok(()) => {
                let authorizing = guard.authorize(credentials(request), peer(request).ip());
                in_time(deadline, authorizing).await
            }
            Err(refused) => Err(refused),
        };
        Self::record(guard, endpoint, request, verdict).await
    }

    /// Records a request with the name of its user, or with the error that refuses it.
    pub(super) async fn record(
        guard: &'g dyn Guard,
        endpoint: &Endpoint,
        request: &Parts,
        verdict: Result<Option<String>, ApiError>,
    ) -> Result<Self, ApiError> {
        let source = peer(request).ip();
        // An identity provider decides who the user is, whatever name the client has sent.
        let username = match &verdict {
            Ok(Some(name)) => Some(redacted(name, NAME_BYTES_MAX)),
            Ok(None) | Err(_) => credentials(request).map(|credentials| match credentials {
                Credentials::Password { role, .. } => redacted(&role, NAME_BYTES_MAX),
                Credentials::Token(_) => TOKEN_USER.to_owned(),
            }),
        };
        let entry = AuditEntry {
            username,
            source,
            operation: operation(endpoint, &request.uri),
            is_error: verdict.is_err(),
        };
        if let Err(error) = &verdict {
            let (request, why) = (&entry.operation, error.message());
            tracing::info!(client = %source, request, why, "rejected REST request");
        }
        let is_recorded = guard.audit(entry.clone()).await;
        verdict.map(|_| Self {
            guard,
            entry,
            is_recorded,
        })
    }

    /// Records a failure, or a request that has switched the audit on.
    pub(super) async fn finish(self, is_error: bool) {
        if is_error || !self.is_recorded {
            let entry = AuditEntry {
                is_error,
                ..self.entry
            };
            self.guard.audit(entry).await;
        }
    }
}

/// Checks the login for an unprotected read on a node that requires one. Only refusals are recorded, because the console polls.
pub(super) async fn check_reader(
    guard: &dyn Guard,
    endpoint: &Endpoint,
    request: &mut Parts,
    deadline: Deadline,
) -> Result<(), ApiError> {
    let (given, client) = (credentials(request), peer(request).ip());
    match endpoint.anonymous {
        Anonymous::Served => {}
        // A probe gets its verdict whatever it sends, and without credentials it counts as no denial.
        Anonymous::Reduced => {
            if given.is_none()
                || in_time(deadline, guard.authenticate(given, client))
                    .await
                    .is_err()
            {
                request.extensions.insert(NotLoggedIn);
            }
        }
        Anonymous::Refused => {
            if let Err(refused) = in_time(deadline, guard.authenticate(given, client)).await {
                AuditedRequest::record(guard, endpoint, request, Err(refused)).await?;
            }
        }
    }
    Ok(())
}

pub(super) fn credentials(request: &Parts) -> Option<Credentials> {
    Credentials::parse(request.headers.get(AUTHORIZATION)?.as_bytes())
}

/// The client's address. A router that is called in memory has no peer.
pub(super) fn peer(request: &Parts) -> SocketAddr {
    let peer = request.extensions.get::<ConnectInfo<SocketAddr>>();
    peer.map_or((Ipv4Addr::UNSPECIFIED, 0).into(), |peer| peer.0)
}

/// Waits for the check of credentials until the deadline.
pub(super) async fn in_time<T>(
    deadline: Deadline,
    checking: BoxFuture<'_, Result<T, AuthError>>,
) -> Result<T, ApiError> {
    let verdict = deadline.run(checking).await.unwrap_or_else(|_| {
        Err(AuthError::Unavailable(
            "password verification timed out; retry, or send the token".to_owned(),
        ))
    });
    verdict.map_err(ApiError::from)
}

/// A web page can make its reader's browser send requests here, with the password that it has stored; browsers say so.
pub(super) fn check_origin(endpoint: &Endpoint, request: &Parts) -> Result<(), ApiError> {
    if endpoint.method != Method::Get && request.headers.contains_key(ORIGIN) {
        return Err(ApiError::forbidden(
            "browser requests cannot change the node; send the request without an `Origin` header",
        ));
    }
    Ok(())
}

/// A request for log and audit. Whatever may be a misplaced secret is masked.
pub(super) fn operation(endpoint: &Endpoint, uri: &Uri) -> String {
    let path = uri.path();
    let names_secret = ["password", "encryption"]
        .iter()
        .any(|as_str| path.contains(as_str));
    let mut query = form_urlencoded::Serializer::new(String::new());
    let given: Vec<_> =
        form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes()).collect();
    // In the order of the declaration, and each cut short, so that padding pushes nothing out of the record.
    for parameter in endpoint.parameters {
        if let Some((name, value)) = given.iter().find(|(name, _)| name == parameter.name) {
            // A URL with credentials is refused, but only after it is recorded.
            let may_have_credentials = matches!(parameter.name, "location" | "endpoint")
                && value.contains(['@', '?', '#']);
            let is_masked = names_secret || may_have_credentials;
            let value = if is_masked { "***" } else { value.trim() };
            query.append_pair(name, &redacted(value, VALUE_BYTES_MAX));
        }
    }
    let query = query.finish();
    let mark = if query.is_empty() { "" } else { "?" };
    let text = format!("{} {path}{mark}{query}", endpoint.method.as_str());
    redacted(&text, OPERATION_BYTES_MAX)
}

/// The beginning of a text, without anything that looks like a token.
pub(super) fn redacted(text: &str, bytes_max: usize) -> String {
    let mut redacted = String::new();
    for part in without_jwts(text).split_inclusive(|letter: char| !letter.is_ascii_hexdigit()) {
        let rest = part.trim_start_matches(|letter: char| letter.is_ascii_hexdigit());
        if part.len() - rest.len() >= TOKEN_DIGITS {
            redacted.extend(["***", rest]);
        } else {
            redacted.push_str(part);
        }
    }
    if redacted.len() > bytes_max {
        redacted.truncate(redacted.floor_char_boundary(bytes_max));
        redacted.push_str("...");
    }
    redacted
}
