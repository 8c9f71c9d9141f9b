//! The endpoints in Swagger 1.2, from which `scylla-api-client` builds its commands.

use std::collections::{BTreeMap, BTreeSet};

use axum::http::header::{CONTENT_TYPE, HOST};
use node_env::ColdFromIter as _;
use serde_json::{Value, json};

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Presence};

/// Whether `scylla-api-client` asks. It expects an object at the path where scripts get an array.
///
/// Unlike them, it gives a type to a GET, names the host without the port, and ends the path without a slash.
pub(super) fn is_expected(Arguments { uri, headers, .. }: &Arguments) -> bool {
    let header = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let has_port = |host: &str| host.contains(':') && !host.ends_with(']');
    !uri.path().ends_with('/')
        && header(CONTENT_TYPE) == Some("application/json")
        && header(HOST).is_some_and(|host| !has_port(host))
}

/// The first part of its path.
fn module(endpoint: &Endpoint) -> &'static str {
    endpoint.path.split('/').nth(1).unwrap_or_default()
}

/// The resource listing: the modules that have commands.
pub(super) fn modules(endpoints: impl Iterator<Item = &'static Endpoint>) -> Value {
    let commands = endpoints.filter(|endpoint| endpoint.path.matches('/').count() > 1);
    let mut modules = BTreeSet::cold_from_iter(commands.map(module));
    modules.retain(|name| !["api-doc", "console"].contains(name));
    let apis = modules.into_iter().map(|name| {
        json!({"path": format!("/{name}"), "description": format!("the endpoints below /{name}")})
    });
    json!({
        "swaggerVersion": "1.2",
        "apiVersion": env!("CARGO_PKG_VERSION"),
        "apis": Vec::from_iter(apis),
    })
}

/// The declaration of one module, if there is such a module.
pub(super) fn declaration(
    endpoints: impl Iterator<Item = &'static Endpoint>,
    name: &str,
) -> Option<Value> {
    let mut paths = BTreeMap::<_, Vec<_>>::new();
    for endpoint in endpoints.filter(|endpoint| module(endpoint) == name) {
        paths
            .entry(endpoint.path)
            .or_default()
            .push(operation(endpoint));
    }
    let apis = paths
        .iter()
        .map(|(path, operations)| json!({"path": path, "operations": operations}));
    (!paths.is_empty()).then(|| {
        json!({
            "swaggerVersion": "1.2",
            "basePath": "/",
            "resourcePath": format!("/{name}"),
            "apis": Vec::from_iter(apis),
        })
    })
}

fn operation(endpoint: &Endpoint) -> Value {
    let parameter = |name: &str, place: &str, is_required: bool, description: &str| {
        json!({
            "name": name,
            "paramType": place,
            "required": is_required,
            "description": description,
            "type": "string",
        })
    };
    let in_path = endpoint
        .path_parameters()
        .map(|name| parameter(name, "path", true, "a part of the path"));
    let in_query = endpoint.parameters.iter().map(|one| {
        parameter(
            one.name,
            "query",
            one.presence == Presence::Required,
            one.summary,
        )
    });
    json!({
        "method": endpoint.method.as_str(),
        "nickname": endpoint.id(),
        "summary": endpoint.summary,
        "parameters": Vec::from_iter(in_path.chain(in_query)),
    })
}
