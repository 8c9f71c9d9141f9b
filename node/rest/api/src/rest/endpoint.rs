//! The definition of an endpoint.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::response::{IntoResponse, Response};
use futures_util::future::BoxFuture;
use serde::Serialize;

use super::arguments::Arguments;
use super::services::Services;
use crate::error::ApiError;
use crate::queries::RoleSession;

/// One line of the table of endpoints.
pub(crate) struct Endpoint {
    pub(crate) method: Method,
    /// With `{name}` for what varies.
    pub(crate) path: &'static str,
    /// Of the query string.
    pub(crate) parameters: &'static [Parameter],
    /// For readers of the list: the answer, or the effect.
    pub(crate) summary: &'static str,
    pub(crate) handler: Handler,
    /// Whether it needs a login on a node with an authenticator: a superuser's, except for [`Handler::AsRole`].
    /// True unless it is declared [`Endpoint::unprotected`].
    pub(crate) is_protected: bool,
    /// What an anonymous client gets from it on a node with `api_require_login`.
    pub(crate) anonymous: Anonymous,
    /// Whether it shows keys, schemas, statements, clients or options, which the page of another site must not read.
    /// True for a protected GET, unless it is declared [`Endpoint::for_any_host`].
    pub(crate) is_private: bool,
    /// Whether it is served while the node starts.
    pub(crate) is_served_at_startup: bool,
}

/// What an anonymous client gets from an endpoint on a node with `api_require_login`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Anonymous {
    Refused,
    /// The response, without what [`Arguments::is_anonymous`] makes its handler leave out.
    Reduced,
    Served,
}

/// The methods that endpoints have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Method {
    Get,
    Post,
    Delete,
}

/// A parameter of the query string.
pub(crate) struct Parameter {
    pub(crate) name: &'static str,
    pub(crate) presence: Presence,
    pub(crate) summary: &'static str,
}

/// Whether a parameter must be given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    Required,
    Optional,
}

/// The function behind an endpoint.
#[derive(Clone, Copy)]
pub(crate) enum Handler {
    /// Returns immediately.
    Sync(fn(&Services, &Arguments) -> HandlerResult),
    /// Waits briefly for other threads.
    Async(fn(&Services, &Arguments) -> BoxFuture<'static, HandlerResult>),
    /// Waits for an operation that may take minutes.
    LongRunning(fn(&Services, &Arguments) -> BoxFuture<'static, HandlerResult>),
    /// Waits for the cluster to move data, without a timeout.
    Waiting(fn(&Services, &Arguments) -> BoxFuture<'static, HandlerResult>),
    /// Returns immediately, and needs the request body.
    WithBody(fn(&Services, &Arguments, &Bytes) -> HandlerResult),
    /// As `LongRunning`, with a large binary body. Too frequent to be logged.
    Transfer(fn(&Services, Bytes) -> BoxFuture<'static, HandlerResult>),
    /// Serves any role that may log in, and the node's own pages. It must change nothing.
    AsRole(RoleHandler),
}

/// A function of the user, the arguments and the body.
pub(crate) type RoleHandler =
    fn(Arc<dyn RoleSession>, &Arguments, &Bytes) -> BoxFuture<'static, HandlerResult>;

/// A response, or an error with its status.
pub(crate) type HandlerResult = Result<Response, ApiError>;

impl Method {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Get => "GET",
            Self::Post => "POST",
            Self::Delete => "DELETE",
        }
    }
}

impl Parameter {
    pub(crate) const fn required(name: &'static str, summary: &'static str) -> Self {
        Self {
            name,
            presence: Presence::Required,
            summary,
        }
    }

    pub(crate) const fn optional(name: &'static str, summary: &'static str) -> Self {
        Self {
            name,
            presence: Presence::Optional,
            summary,
        }
    }
}

impl Endpoint {
    pub(crate) const fn get(path: &'static str, summary: &'static str, handler: Handler) -> Self {
        Self::new(Method::Get, path, summary, handler)
    }

    pub(crate) const fn post(path: &'static str, summary: &'static str, handler: Handler) -> Self {
        Self::new(Method::Post, path, summary, handler)
    }

    pub(crate) const fn delete(
        path: &'static str,
        summary: &'static str,
        handler: Handler,
    ) -> Self {
        Self::new(Method::Delete, path, summary, handler)
    }

    pub(crate) const fn with(mut self, parameters: &'static [Parameter]) -> Self {
        self.parameters = parameters;
        self
    }

    /// Opens it to everybody, unless the node has `api_require_login`: it cannot defeat logins or the audit, show user data
    /// or secrets, lose data or stop the node.
    pub(crate) const fn unprotected(mut self) -> Self {
        self.is_protected = false;
        self.is_private = false;
        self
    }

    /// Opens a GET to everybody on every node: it shows no name of a keyspace, table or role.
    pub(crate) const fn public(mut self) -> Self {
        self.anonymous = Anonymous::Served;
        self.unprotected()
    }

    /// As [`Endpoint::public`], but its handler shows such names to a client that has logged in.
    pub(crate) const fn partly_public(mut self) -> Self {
        self.anonymous = Anonymous::Reduced;
        self.unprotected()
    }

    /// Declares that it shows keys, schemas, statements, clients or options, although it is no protected GET.
    /// It comes after [`Endpoint::unprotected`].
    pub(crate) const fn private(mut self) -> Self {
        self.is_private = true;
        self
    }

    /// Declares that this protected GET shows no keys, schemas, statements, clients or options.
    pub(crate) const fn for_any_host(mut self) -> Self {
        self.is_private = false;
        self
    }

    /// Serves it while the node starts; its handler must not need [`Services::admin`].
    pub(crate) const fn at_startup(mut self) -> Self {
        self.is_served_at_startup = true;
        self
    }

    /// The names of the parts of its path that vary.
    pub(crate) fn path_parameters(&self) -> impl Iterator<Item = &'static str> + use<> {
        let parts = self.path.split('/');
        parts.filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'))
    }

    /// A unique name, for the functions of generated clients.
    pub(crate) fn id(&self) -> String {
        format!("{}{}", self.method.as_str().to_lowercase(), self.path)
            .replace('{', "by_")
            .replace('}', "")
            .replace(|one: char| !one.is_ascii_alphanumeric(), "_")
    }

    const fn new(
        method: Method,
        path: &'static str,
        summary: &'static str,
        handler: Handler,
    ) -> Self {
        Self {
            method,
            path,
            parameters: &[],
            summary,
            handler,
            is_protected: true,
            anonymous: Anonymous::Refused,
            is_private: matches!(method, Method::Get),
            is_served_at_startup: false,
        }
    }
}

/// A JSON response.
#[expect(
    clippy::unnecessary_wraps,
    reason = "it ends handlers, which may fail before"
)]
pub(crate) fn json(value: impl Serialize) -> HandlerResult {
    Ok(Json(value).into_response())
}

/// An empty response.
#[expect(
    clippy::unnecessary_wraps,
    reason = "it ends handlers, which may fail before"
)]
pub(crate) fn done() -> HandlerResult {
    Ok(().into_response())
}
