//! `/gossiper`, `/failure_detector`, `/snitch`: which nodes there are, where they are, and whether they answer.

use std::collections::BTreeMap;

use node_api_types::{APPLICATION_STATES, ApplicationState, EndpointState, Pair};

use super::arguments::Arguments;
use super::endpoint::{Endpoint as Route, Handler, HandlerResult, Parameter, json};
use super::services::Services;
use crate::admin::{Endpoint, Liveness, Membership};
use crate::error::ApiError;

const HOST: Parameter = Parameter::optional("host", "address of a node; default: this node");

pub(super) const ENDPOINTS: &[Route] = &[
    Route::get(
        "/gossiper/endpoint/live",
        "addresses of the nodes that are up",
        Handler::Sync(|services, _| json(addresses(services, Liveness::Up)?)),
    )
    .unprotected(),
    Route::get(
        "/gossiper/endpoint/down",
        "addresses of the nodes that are down",
        Handler::Sync(|services, _| json(addresses(services, Liveness::Down)?)),
    )
    .unprotected(),
    Route::get(
        "/failure_detector/endpoints",
        "liveness, state, load, schema version, data center, rack and host ID of every node",
        Handler::Sync(|services, _| {
            json(Vec::from_iter(
                services
                    .admin()
                    .ring()
                    .endpoints()?
                    .into_iter()
                    .map(endpoint_state),
            ))
        }),
    )
    .unprotected(),
    Route::get(
        "/storage_proxy/schema_versions",
        "node addresses grouped by schema version",
        Handler::Sync(schema_versions),
    )
    .unprotected(),
    Route::get(
        "/failure_detector/simple_states",
        "address and `UP` or `DOWN` of every node",
        Handler::Sync(simple_states),
    )
    .unprotected(),
    Route::get(
        "/failure_detector/count/endpoint/up",
        "number of nodes that are up",
        Handler::Sync(|services, _| json(addresses(services, Liveness::Up)?.len())),
    )
    .unprotected(),
    Route::get(
        "/failure_detector/count/endpoint/down",
        "number of nodes that are down",
        Handler::Sync(|services, _| json(addresses(services, Liveness::Down)?.len())),
    )
    .unprotected(),
    Route::get(
        "/snitch/datacenter",
        "the data center of a node",
        Handler::Sync(|services, arguments| json(endpoint(services, arguments)?.data_center)),
    )
    .unprotected()
    .with(&[HOST]),
    Route::get(
        "/snitch/rack",
        "the rack of a node",
        Handler::Sync(|services, arguments| json(endpoint(services, arguments)?.rack)),
    )
    .unprotected()
    .with(&[HOST]),
    Route::get(
        "/snitch/name",
        "the name of the snitch",
        Handler::Sync(|services, _| json(services.admin().monitoring().identity()?.snitch)),
    )
    .unprotected(),
];

fn endpoint_state(node: Endpoint) -> EndpointState {
    let status = match node.membership {
        Membership::Joining => "BOOT",
        Membership::Normal => "NORMAL",
        Membership::Leaving => "LEAVING",
        Membership::Excluded => "removing",
    };
    let values = [
        Some(status.to_owned()),
        node.disk_bytes.map(|bytes| bytes.to_string()),
        node.schema_version,
        Some(node.data_center),
        Some(node.rack),
        Some(node.rpc_address.to_string()),
        Some(node.host_id),
    ];
    let states = APPLICATION_STATES
        .into_iter()
        .zip(values)
        .filter_map(|((number, _), value)| {
            Some(ApplicationState {
                application_state: number,
                value: value?,
            })
        });
    EndpointState {
        addrs: node.address.to_string(),
        name: node.name,
        is_alive: node.liveness == Liveness::Up,
        application_state: states.collect(),
    }
}

fn schema_versions(services: &Services, _: &Arguments) -> HandlerResult {
    let mut nodes: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for node in services.admin().ring().endpoints()? {
        let version = node
            .schema_version
            .unwrap_or_else(|| "UNREACHABLE".to_owned());
        nodes
            .entry(version)
            .or_default()
            .push(node.address.to_string());
    }
    json(Vec::from_iter(
        nodes.into_iter().map(|(key, value)| Pair { key, value }),
    ))
}

fn addresses(services: &Services, liveness: Liveness) -> Result<Vec<String>, ApiError> {
    let endpoints = services.admin().ring().endpoints()?.into_iter();
    let wanted = endpoints.filter(|endpoint| endpoint.liveness == liveness);
    Ok(wanted
        .map(|endpoint| endpoint.address.to_string())
        .collect())
}

fn simple_states(services: &Services, _: &Arguments) -> HandlerResult {
    let endpoints = services.admin().ring().endpoints()?.into_iter();
    let states = endpoints.map(|endpoint| Pair {
        key: endpoint.address.to_string(),
        value: match endpoint.liveness {
            Liveness::Up => "UP",
            Liveness::Down => "DOWN",
        },
    });
    json(states.collect::<Vec<_>>())
}

/// The node that `host` names.
fn endpoint(services: &Services, arguments: &Arguments) -> Result<Endpoint, ApiError> {
    let host = match arguments.optional("host") {
        Some(host) => host.to_owned(),
        None => services
            .admin()
            .monitoring()
            .identity()?
            .address
            .to_string(),
    };
    let mut endpoints = services.admin().ring().endpoints()?.into_iter();
    endpoints
        .find(|endpoint| endpoint.address.to_string() == host)
        .ok_or_else(|| ApiError::bad(format!("no node has the address `{host}`")))
}
