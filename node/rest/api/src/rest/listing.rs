//! The whole table of endpoints, and its listing at `/api-doc`.

use serde::Serialize;

use super::endpoint::{Endpoint, Handler, HandlerResult, Presence, json};
use super::{
    access, availability, backup_schedule, cidr_groups, config, console, docs, encryption, gossip,
    healing, health, hints, init, injection, maintenance, monitoring, openapi, query, raft, repair,
    ring, roles, snapshots, status_page, storage_service, swagger, system, tasks, topology, traces,
    upgrade, views,
};
use crate::error::ApiError;

/// The listing itself.
const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/api-doc",
        "all endpoints, as JSON",
        Handler::Sync(|_, arguments| {
            if swagger::is_expected(arguments) {
                json(swagger::modules(all()))
            } else {
                listing()
            }
        }),
    )
    .public(),
    Endpoint::get(
        "/api-doc/{module}",
        "the endpoints whose paths begin with that word, in Swagger 1.2",
        Handler::Sync(|_, arguments| {
            let module = arguments.required("module")?;
            json(swagger::declaration(all(), module).ok_or_else(|| {
                ApiError::not_found(format!(
                    "no endpoint begins with /{module}; /api-doc/ lists all endpoints"
                ))
            })?)
        }),
    )
    .public(),
    Endpoint::get(
        "/openapi.json",
        "all endpoints, as an OpenAPI 3.0 description",
        Handler::Sync(|_, _| json(openapi::description(all()))),
    )
    .public(),
];

/// Every endpoint, area by area.
pub(crate) fn all() -> impl Iterator<Item = &'static Endpoint> {
    [
        console::ENDPOINTS,
        status_page::ENDPOINTS,
        monitoring::ENDPOINTS,
        query::ENDPOINTS,
        health::ENDPOINTS,
        init::ENDPOINTS,
        availability::ENDPOINTS,
        docs::ENDPOINTS,
        ENDPOINTS,
        storage_service::ENDPOINTS,
        maintenance::ENDPOINTS,
        snapshots::ENDPOINTS,
        backup_schedule::ENDPOINTS,
        topology::ENDPOINTS,
        healing::ENDPOINTS,
        encryption::ENDPOINTS,
        upgrade::ENDPOINTS,
        views::ENDPOINTS,
        repair::ENDPOINTS,
        tasks::ENDPOINTS,
        ring::ENDPOINTS,
        gossip::ENDPOINTS,
        hints::ENDPOINTS,
        raft::ENDPOINTS,
        traces::ENDPOINTS,
        access::ENDPOINTS,
        roles::ENDPOINTS,
        cidr_groups::ENDPOINTS,
        system::ENDPOINTS,
        config::ENDPOINTS,
        injection::ENDPOINTS,
    ]
    .into_iter()
    .flatten()
}

#[derive(Serialize)]
struct Listed {
    method: &'static str,
    path: &'static str,
    summary: &'static str,
    parameters: Vec<ListedParameter>,
    protected: bool,
}

#[derive(Serialize)]
struct ListedParameter {
    name: &'static str,
    required: bool,
    summary: &'static str,
}

fn listing() -> HandlerResult {
    let parameters = |endpoint: &Endpoint| {
        endpoint
            .parameters
            .iter()
            .map(|parameter| ListedParameter {
                name: parameter.name,
                required: parameter.presence == Presence::Required,
                summary: parameter.summary,
            })
            .collect()
    };
    let listed: Vec<Listed> = all()
        .map(|endpoint| Listed {
            method: endpoint.method.as_str(),
            path: endpoint.path,
            summary: endpoint.summary,
            parameters: parameters(endpoint),
            protected: endpoint.is_protected,
        })
        .collect();
    json(listed)
}
