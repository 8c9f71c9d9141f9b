//! How a request fails: `{"message": ..., "code": ...}` with that code as the HTTP status.

use std::time::Duration;

use axum::Json;
use axum::http::header::WWW_AUTHENTICATE;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use node_api_types::QueryError;
use serde::Serialize;

use crate::admin::AdminError;
use crate::guard::AuthError;

/// A request that was not answered as asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ApiError {
    status: StatusCode,
    message: String,
}

impl ApiError {
    pub(crate) fn starting() -> Self {
        Self::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "the node is starting or waiting for its cluster; see its log".to_owned(),
        )
    }

    /// 400: the request makes no sense; it names something that does not exist, or a value that is not one.
    pub(crate) fn bad(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    /// 403: a web page asks.
    pub(crate) fn forbidden(message: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, message)
    }

    /// 404: nothing is here.
    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, message)
    }

    /// 405: something is here, but not for this method.
    pub(crate) fn wrong_method(message: impl Into<String>) -> Self {
        Self::new(StatusCode::METHOD_NOT_ALLOWED, message)
    }

    /// 408: the time that the caller wanted to wait is over.
    pub(crate) fn wait_timeout(message: impl Into<String>) -> Self {
        Self::new(StatusCode::REQUEST_TIMEOUT, message)
    }

    /// 413: the body is too large.
    pub(crate) fn too_large(bytes_max: usize) -> Self {
        Self::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("the request body exceeds the limit of {bytes_max} bytes"),
        )
    }

    /// 503: too many requests at a time.
    pub(crate) fn busy(concurrent: usize) -> Self {
        Self::new(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("too many requests: {concurrent} are in progress; retry later"),
        )
    }

    /// 504: not done in time.
    pub(crate) fn timeout(timeout: Duration) -> Self {
        Self::new(
            StatusCode::GATEWAY_TIMEOUT,
            format!(
                "timed out after {} s; the operation continues in the background",
                timeout.as_secs()
            ),
        )
    }

    pub(crate) fn message(&self) -> &str {
        &self.message
    }

    /// The request may succeed when it is repeated.
    pub(crate) fn not_yet(message: String) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }

    fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self {
            status,
            message: message.into(),
        }
    }
}

impl From<AdminError> for ApiError {
    fn from(error: AdminError) -> Self {
        let status = match &error {
            AdminError::Starting | AdminError::Busy(_) | AdminError::Stopping => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            AdminError::UnknownKeyspace(_)
            | AdminError::UnknownTable { .. }
            | AdminError::Rejected { .. } => StatusCode::BAD_REQUEST,
            AdminError::Timeout { .. } => StatusCode::GATEWAY_TIMEOUT,
            AdminError::Failed { .. } => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::new(status, error.to_string())
    }
}

impl From<AuthError> for ApiError {
    fn from(error: AuthError) -> Self {
        match error {
            AuthError::Unauthenticated(why) => Self::new(StatusCode::UNAUTHORIZED, why),
            AuthError::Forbidden(why) => Self::forbidden(why),
            AuthError::Unavailable(why) => Self::new(StatusCode::SERVICE_UNAVAILABLE, why),
        }
    }
}

impl From<QueryError> for ApiError {
    fn from(error: QueryError) -> Self {
        match error {
            QueryError::Invalid(why) => Self::bad(why),
            QueryError::Forbidden(why) => Self::forbidden(why),
            QueryError::Unavailable(why) => Self::not_yet(why),
            QueryError::Timeout(why) => Self::new(StatusCode::GATEWAY_TIMEOUT, why),
            QueryError::Failed(why) => Self::new(StatusCode::INTERNAL_SERVER_ERROR, why),
        }
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        #[derive(Serialize)]
        struct Body {
            message: String,
            code: u16,
        }
        let body = Body {
            message: self.message,
            code: self.status.as_u16(),
        };
        let mut response = (self.status, Json(body)).into_response();
        if self.status == StatusCode::UNAUTHORIZED {
            // Some clients send credentials only when they are challenged.
            for challenge in [
                r#"Basic realm="Messina", charset="UTF-8""#,
                r#"Bearer realm="Messina""#,
            ] {
                response
                    .headers_mut()
                    .append(WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
            }
        }
        response
    }
}
