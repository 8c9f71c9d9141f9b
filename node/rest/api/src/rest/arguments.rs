//! The parameters of a request, checked against what its endpoint declares.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;

use axum::extract::{FromRequestParts, Query, RawPathParams};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Uri};
use cql_suggest::did_you_mean;

use super::endpoint::{Endpoint, Presence};
use crate::error::ApiError;

/// Parameters by name; those of the path and of the query string.
#[derive(Default)]
pub(crate) struct Arguments {
    values: BTreeMap<String, String>,
    pub(crate) uri: Uri,
    pub(crate) headers: HeaderMap,
    /// Whether the guard has found a superuser's credentials in the request.
    pub(crate) is_authorized: bool,
    /// Whether the node requires logins, and the request has come through without one.
    pub(crate) is_anonymous: bool,
}

/// The router's mark on a request that the guard has let through.
#[derive(Clone, Copy)]
pub(super) struct Authorized;

/// The router's mark on a request that gets a reduced response for lack of a login.
#[derive(Clone, Copy)]
pub(super) struct NotLoggedIn;

impl Arguments {
    /// Takes them out of a request.
    ///
    /// # Errors
    /// 400 for what is not UTF-8, unknown, given twice, or missing.
    pub(crate) async fn of(endpoint: &Endpoint, parts: &mut Parts) -> Result<Self, ApiError> {
        let mut arguments = Self {
            uri: parts.uri.clone(),
            headers: parts.headers.clone(),
            is_authorized: parts.extensions.get::<Authorized>().is_some(),
            is_anonymous: parts.extensions.get::<NotLoggedIn>().is_some(),
            ..Self::default()
        };
        let path = RawPathParams::from_request_parts(parts, &())
            .await
            .map_err(|error| ApiError::bad(error.body_text()))?;
        for (name, value) in &path {
            arguments.put(name, value)?;
        }
        let Query(query) = Query::<Vec<(String, String)>>::try_from_uri(&parts.uri)
            .map_err(|error| ApiError::bad(error.body_text()))?;
        for (name, value) in query {
            if !endpoint.parameters.iter().any(|known| known.name == name) {
                return Err(unknown(endpoint, &name));
            }
            arguments.put(&name, &value)?;
        }
        for parameter in endpoint.parameters {
            if parameter.presence == Presence::Required
                && arguments.optional(parameter.name).is_none()
            {
                return Err(ApiError::bad(format!(
                    "missing parameter `{}`: {}",
                    parameter.name, parameter.summary
                )));
            }
        }
        Ok(arguments)
    }

    /// One that may be absent; empty is absent.
    pub(crate) fn optional(&self, name: &str) -> Option<&str> {
        self.values
            .get(name)
            .map(String::as_str)
            .filter(|value| !value.is_empty())
    }

    /// The name of one that is given without a value.
    pub(crate) fn first_empty(&self) -> Option<&str> {
        self.values
            .iter()
            .find_map(|(name, value)| value.is_empty().then_some(name.as_str()))
    }

    /// One that the endpoint declares as required, or that is a part of its path.
    ///
    /// # Errors
    /// 400 if it is missing after all.
    pub(crate) fn required(&self, name: &str) -> Result<&str, ApiError> {
        self.optional(name)
            .ok_or_else(|| ApiError::bad(format!("missing parameter `{name}`")))
    }

    /// One that is something else than text; absent means its default.
    ///
    /// # Errors
    /// 400 if the text does not say such a thing.
    pub(crate) fn parsed<T>(&self, name: &str, default: T) -> Result<T, ApiError>
    where
        T: FromStr,
        T::Err: Display,
    {
        if self.optional(name).is_none() {
            return Ok(default);
        }
        self.required_as(name)
    }

    /// One that must be given and is something else than text.
    ///
    /// # Errors
    /// 400 if it is missing, or the text does not say such a thing.
    pub(crate) fn required_as<T>(&self, name: &str) -> Result<T, ApiError>
    where
        T: FromStr,
        T::Err: Display,
    {
        let text = self.required(name)?;
        text.parse()
            .map_err(|error| ApiError::bad(format!("invalid value `{text}` for `{name}`: {error}")))
    }

    fn put(&mut self, name: &str, value: &str) -> Result<(), ApiError> {
        match self.values.insert(name.to_owned(), value.to_owned()) {
            None => Ok(()),
            Some(_) => Err(ApiError::bad(format!("duplicate parameter `{name}`"))),
        }
    }
}

fn unknown(endpoint: &Endpoint, name: &str) -> ApiError {
    let names: Vec<&str> = endpoint
        .parameters
        .iter()
        .map(|parameter| parameter.name)
        .collect();
    let hint = match did_you_mean(name, names.iter().copied()) {
        Some(near) => format!("did you mean `{near}`?"),
        None if names.is_empty() => "it takes none".to_owned(),
        None => format!("it takes {}", names.join(", ")),
    };
    ApiError::bad(format!(
        "{} has no parameter `{name}`; {hint}",
        endpoint.path
    ))
}
