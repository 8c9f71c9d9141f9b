//! The endpoints that any role may call: the console's login, and its queries.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::http::HeaderMap;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::IntoResponse as _;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use node_api_types::QueryRequest;
use serde_json::json;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult};
use crate::error::ApiError;
use crate::queries::RoleSession;

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/messina/login",
        "checks the credentials of any role; returns its `name`, and `is_superuser`",
        Handler::AsRole(login),
    ),
    Endpoint::post(
        "/messina/query",
        "runs one `SELECT` for any role, with its own permissions, and returns the first rows and the plan; the JSON body has \
         `statement`, and optionally `consistency`",
        Handler::AsRole(query),
    )
    .private(),
];

fn login(
    session: Arc<dyn RoleSession>,
    _: &Arguments,
    _: &Bytes,
) -> BoxFuture<'static, HandlerResult> {
    let user = json!({ "name": session.name(), "is_superuser": session.is_superuser() });
    let response = ([(CACHE_CONTROL, "no-store")], Json(user)).into_response();
    ready(Ok(response)).boxed()
}

fn query(
    session: Arc<dyn RoleSession>,
    arguments: &Arguments,
    body: &Bytes,
) -> BoxFuture<'static, HandlerResult> {
    let request = parse(&arguments.headers, body);
    async move {
        let result = session.select(request?).await?;
        let headers = [
            (CACHE_CONTROL, "no-store"),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        ];
        Ok((headers, Json(result)).into_response())
    }
    .boxed()
}

/// A form cannot send the type of JSON, and a script of another site needs a preflight for it, which the node never grants.
fn parse(headers: &HeaderMap, body: &[u8]) -> Result<QueryRequest, ApiError> {
    let is_json = headers
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok()?.split(';').next())
        .is_some_and(|name| name.trim().eq_ignore_ascii_case("application/json"));
    if !is_json {
        return Err(ApiError::bad(
            "send the header `Content-Type: application/json`; this endpoint takes no other body",
        ));
    }
    serde_json::from_slice(body).map_err(|error| {
        ApiError::bad(format!(
            "send a body such as {{\"statement\": \"SELECT * FROM shop.orders\"}}; this one is invalid: {error}"
        ))
    })
}
