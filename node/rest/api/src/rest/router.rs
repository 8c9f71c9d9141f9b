//! The way of a request through the table of endpoints.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::HeaderValue;
use axum::http::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use axum::http::request::Parts;
use axum::response::IntoResponse;
use axum::routing::{MethodFilter, MethodRouter, on};
use node_api_types::QUERY_TIMEOUT;
use node_env::Deadline;
use tokio::sync::Semaphore;

use super::arguments::{Arguments, Authorized};
use super::auth::{
    AuditedRequest, OPERATION_BYTES_MAX, check_origin, check_reader, credentials, in_time,
    operation, peer, redacted,
};
use super::endpoint::{Endpoint, Handler, HandlerResult, Method};
use super::services::Services;
use super::{body, config, cross_site, listing, not_found};
use crate::error::ApiError;
use crate::queries::RoleSession;

/// The rows of one import, which may end with the largest value.
const TRANSFER_BYTES_MAX: usize = 288 << 20;

/// Timeouts and size limits of requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Timeout of an ordinary request.
    pub request_timeout: Duration,
    /// Timeout of a long operation such as a flush, which then continues in the background.
    pub operation_timeout: Duration,
    /// Maximum number of concurrent ordinary requests, and of waits for changes of the cluster.
    pub concurrent: usize,
    /// Maximum number of concurrent long operations, and of queries.
    pub concurrent_operations: usize,
    /// Bytes of a request's body.
    pub body_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            request_timeout: Duration::from_secs(10),
            operation_timeout: Duration::from_secs(3_600),
            concurrent: 64,
            concurrent_operations: 8,
            body_bytes: 64 << 10,
        }
    }
}

/// Services, limits and permits of all requests.
struct RouterState {
    services: Services,
    limits: Limits,
    permits: Semaphore,
    operation_permits: Semaphore,
    transfer_permits: Semaphore,
    query_permits: Semaphore,
    /// One very large body is in memory at a time.
    large_body_permit: Semaphore,
    /// Waits have no end, so those that anybody may begin must not keep out an operator's.
    protected_wait_permits: Semaphore,
    open_wait_permits: Semaphore,
}

/// The REST interface of a node, to be served or called in memory.
pub fn router(services: Services, limits: Limits) -> Router {
    let metrics = services.metrics.clone();
    let state = Arc::new(RouterState {
        services,
        limits,
        permits: Semaphore::new(limits.concurrent),
        operation_permits: Semaphore::new(limits.concurrent_operations),
        transfer_permits: Semaphore::new(limits.concurrent_operations),
        query_permits: Semaphore::new(limits.concurrent_operations),
        large_body_permit: Semaphore::new(1),
        protected_wait_permits: Semaphore::new(limits.concurrent),
        open_wait_permits: Semaphore::new(limits.concurrent),
    });
    let mut router = Router::new();
    for endpoint in listing::all() {
        router = router.route(endpoint.path, route(endpoint));
        // Tools write some of the paths with a slash at the end.
        if endpoint.path != "/" {
            router = router.route(&format!("{}/", endpoint.path), route(endpoint));
        }
    }
    router
        .fallback(move |request: Request| {
            std::future::ready(not_found::path(request.uri().path(), metrics.as_deref()))
        })
        .method_not_allowed_fallback(async |request: Request| {
            not_found::method(request.method().as_str(), request.uri().path())
        })
        .with_state(state)
}

fn route(endpoint: &'static Endpoint) -> MethodRouter<Arc<RouterState>> {
    let filter = match endpoint.method {
        Method::Get => MethodFilter::GET,
        Method::Post => MethodFilter::POST,
        Method::Delete => MethodFilter::DELETE,
    };
    on(
        filter,
        async move |State(state): State<Arc<RouterState>>, request: Request| {
            let is_console = request
                .headers()
                .get("x-requested-with")
                .is_some_and(|sender| sender == "console");
            let mut response = state.handle(endpoint, request).await.into_response();
            if is_console && response.headers().contains_key(WWW_AUTHENTICATE) {
                // The console has a login form; a Basic challenge would open the browser's over it.
                response.headers_mut().insert(
                    WWW_AUTHENTICATE,
                    HeaderValue::from_static("Bearer realm=\"Messina\""),
                );
            }
            response
        },
    )
}

impl RouterState {
    async fn handle(&self, endpoint: &'static Endpoint, request: Request) -> HandlerResult {
        if !endpoint.is_served_at_startup && !self.services.admin.initialized() {
            return Err(ApiError::starting());
        }
        let (mut parts, body) = request.into_parts();
        // Before a challenge, which would make the browser ask for a password on behalf of another site.
        cross_site::check(endpoint, &parts, &self.services)?;
        if let Handler::AsRole(_) = endpoint.handler {
            return self.handle_as_role(endpoint, parts, body).await;
        }
        let may_see_more =
            parts.headers.contains_key(AUTHORIZATION) && config::hides_values(parts.uri.path());
        let guard = self.services.guard.as_deref();
        // Logins come before a permit is taken, so that wrong passwords keep out neither probes nor the token.
        let deadline = Deadline::after(self.limits.request_timeout);
        let requires_login = self.services.requires_login;
        let is_protected =
            endpoint.is_protected || (requires_login && endpoint.method != Method::Get);
        if let Some(guard) = guard.filter(|_| requires_login && !is_protected) {
            check_reader(guard, endpoint, &mut parts, deadline).await?;
        }
        let Some(guard) = guard.filter(|_| is_protected || may_see_more) else {
            check_origin(endpoint, &parts)?;
            return self.run_with_timeout(endpoint, parts, body).await;
        };
        let admitted = match AuditedRequest::check(guard, endpoint, &parts, deadline).await {
            Ok(admitted) => admitted,
            Err(error) if is_protected => return Err(error),
            Err(_) => return self.run_with_timeout(endpoint, parts, body).await,
        };
        parts.extensions.insert(Authorized);
        let result = self.run_with_timeout(endpoint, parts, body).await;
        admitted.finish(result.is_err()).await;
        result
    }

    /// As for a superuser, the login comes before a permit is taken, and the record before any effect.
    async fn handle_as_role(
        &self,
        endpoint: &'static Endpoint,
        mut parts: Parts,
        body: Body,
    ) -> HandlerResult {
        let queries = self.services.queries.get().ok_or_else(ApiError::starting)?;
        let guard = self.services.guard.as_deref();
        // Without logins, only the name keeps out a site that points its own at this node.
        let is_name_checked = guard.is_none() || self.services.host_names.is_some();
        let known = is_name_checked.then(|| queries.host_names());
        let session = match cross_site::check_same_origin(&parts, known) {
            Ok(()) => {
                let deadline = Deadline::after(self.limits.request_timeout);
                in_time(deadline, queries.log_in(credentials(&parts), peer(&parts))).await
            }
            Err(refused) => Err(refused),
        };
        let audited = match guard {
            Some(guard) => {
                let verdict = match &session {
                    Ok(session) => Ok(session.name().map(str::to_owned)),
                    Err(refused) => Err(refused.clone()),
                };
                Some(AuditedRequest::record(guard, endpoint, &parts, verdict).await?)
            }
            None => None,
        };
        parts.extensions.insert(session?);
        let result = self.run_with_timeout(endpoint, parts, body).await;
        if let Some(audited) = audited {
            audited.finish(result.is_err()).await;
        }
        result
    }

    async fn run_with_timeout(
        &self,
        endpoint: &'static Endpoint,
        parts: Parts,
        body: Body,
    ) -> HandlerResult {
        let limits = &self.limits;
        let (timeout, permits, concurrent) = match endpoint.handler {
            // A query ends by its own timeout, with the rows that it has. This one is for a client that withholds the body.
            Handler::AsRole(_) if endpoint.method == Method::Post => (
                Some(QUERY_TIMEOUT + limits.request_timeout),
                &self.query_permits,
                limits.concurrent_operations,
            ),
            Handler::Sync(_) | Handler::Async(_) | Handler::WithBody(_) | Handler::AsRole(_) => (
                Some(limits.request_timeout),
                &self.permits,
                limits.concurrent,
            ),
            Handler::LongRunning(_) => (
                Some(limits.operation_timeout),
                &self.operation_permits,
                limits.concurrent_operations,
            ),
            Handler::Transfer(_) => (
                Some(limits.operation_timeout),
                &self.transfer_permits,
                limits.concurrent_operations,
            ),
            Handler::Waiting(_) if endpoint.is_protected => {
                (None, &self.protected_wait_permits, limits.concurrent)
            }
            Handler::Waiting(_) => (None, &self.open_wait_permits, limits.concurrent),
        };
        let Ok(_permit) = permits.try_acquire() else {
            return Err(ApiError::busy(concurrent));
        };
        let running = self.run(endpoint, parts, body);
        let result = match timeout {
            Some(timeout) => Deadline::after(timeout)
                .run(running)
                .await
                .unwrap_or_else(|_| Err(ApiError::timeout(timeout))),
            None => running.await,
        };
        if let Err(error) = &result {
            tracing::debug!(
                method = endpoint.method.as_str(),
                path = endpoint.path,
                why = redacted(error.message(), OPERATION_BYTES_MAX),
                "REST request failed"
            );
        }
        result
    }

    async fn run(
        &self,
        endpoint: &'static Endpoint,
        mut parts: Parts,
        body: Body,
    ) -> HandlerResult {
        if endpoint.method != Method::Get && !matches!(endpoint.handler, Handler::Transfer(_)) {
            tracing::info!(request = operation(endpoint, &parts.uri), "REST request");
        }
        let arguments = Arguments::of(endpoint, &mut parts).await?;
        match endpoint.handler {
            Handler::Sync(run) => run(&self.services, &arguments),
            Handler::Async(run) | Handler::LongRunning(run) | Handler::Waiting(run) => {
                run(&self.services, &arguments).await
            }
            Handler::Transfer(run) => {
                let (body, _permit) =
                    body::read(body, TRANSFER_BYTES_MAX, &self.large_body_permit).await?;
                run(&self.services, body).await
            }
            Handler::WithBody(run) => {
                let (body, _permit) =
                    body::read(body, self.limits.body_bytes, &self.large_body_permit).await?;
                run(&self.services, &arguments, &body)
            }
            Handler::AsRole(run) => {
                let Some(session) = parts.extensions.remove::<Arc<dyn RoleSession>>() else {
                    unreachable!("the user has logged in before the request runs")
                };
                let (body, _permit) =
                    body::read(body, self.limits.body_bytes, &self.large_body_permit).await?;
                run(session, &arguments, &body).await
            }
        }
    }
}
