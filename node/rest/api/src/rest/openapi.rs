//! The OpenAPI description, generated from the endpoint table.

use std::collections::BTreeMap;

use node_env::ColdFromIter as _;
use serde_json::{Value, json};

use super::endpoint::{Endpoint, Handler, Method, Presence};

pub(super) fn description(endpoints: impl Iterator<Item = &'static Endpoint>) -> Value {
    let mut paths = BTreeMap::<_, BTreeMap<_, _>>::new();
    for endpoint in endpoints {
        let method = endpoint.method.as_str().to_lowercase();
        paths
            .entry(endpoint.path)
            .or_default()
            .insert(method, operation(endpoint));
    }
    let error = json!({
        "type": "object",
        "required": ["message", "code"],
        "properties": {"message": {"type": "string"}, "code": {"type": "integer"}},
    });
    json!({
        "openapi": "3.0.3",
        "info": {
            "title": "Messina REST API",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Credentials are needed only on a node with an authenticator.",
        },
        "paths": paths,
        "components": {
            "responses": {"Error": {
                "description": "The cause; `code` is the HTTP status.",
                "content": {"application/json": {"schema": error}},
            }},
            "securitySchemes": {
                "superuser": {"type": "http", "scheme": "basic"},
                "token": {"type": "http", "scheme": "bearer", "description": "The content of `rest.token`, or an OIDC token."},
            },
        },
    })
}

fn operation(endpoint: &Endpoint) -> BTreeMap<&'static str, Value> {
    let text = json!({"type": "string"});
    let in_path = endpoint
        .path_parameters()
        .map(|name| json!({"name": name, "in": "path", "required": true, "schema": text}));
    let in_query = endpoint.parameters.iter().map(|parameter| {
        json!({
            "name": parameter.name,
            "in": "query",
            "required": parameter.presence == Presence::Required,
            "description": parameter.summary,
            "schema": text,
        })
    });
    let area = endpoint
        .path
        .trim_start_matches("/v2")
        .trim_start_matches('/')
        .split_once('/');
    let responses = json!({
        "200": {"description": "The result, if there is one.", "content": {"*/*": {"schema": {}}}},
        "default": {"$ref": "#/components/responses/Error"},
    });
    let mut operation = BTreeMap::cold_from_iter([
        ("operationId", json!(endpoint.id())),
        ("summary", json!(endpoint.summary)),
        ("tags", json!([area.map_or("general", |(area, _)| area)])),
        ("parameters", in_path.chain(in_query).collect()),
        ("responses", responses),
    ]);
    if endpoint.is_protected {
        operation.insert("security", json!([{"superuser": []}, {"token": []}]));
    }
    if matches!(endpoint.handler, Handler::WithBody(_) | Handler::AsRole(_))
        && endpoint.method == Method::Post
    {
        operation.insert(
            "requestBody",
            json!({"content": {"application/json": {"schema": {"type": "object"}}}}),
        );
    }
    operation
}
