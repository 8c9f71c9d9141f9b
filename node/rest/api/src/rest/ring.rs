//! Which nodes keep which tokens. Each table has tablets of its own, so these questions name one, except in a vnode keyspace.

use std::collections::BTreeMap;

use node_api_types::{EndpointDetail, Pair, TokenRange};
use node_env::ColdCollect as _;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, json};
use super::services::Services;
use crate::error::ApiError;

const TABLE: &str = "the table; required unless the keyspace has vnodes";

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/storage_service/describe_ring/{keyspace}",
        "token range and replicas of each tablet of a table, or of each vnode",
        Handler::Sync(|services, arguments| json(ranges(services, arguments, "table")?)),
    )
    .unprotected()
    .with(&[Parameter::optional("table", TABLE)]),
    Endpoint::get(
        "/storage_service/ownership/{keyspace}",
        "the fraction of a table's token range that each node owns, from 0 to 1",
        Handler::Sync(ownership),
    )
    .unprotected()
    .with(&[Parameter::optional("cf", TABLE)]),
    Endpoint::get(
        "/storage_service/natural_endpoints/{keyspace}",
        "addresses of the replicas of a partition",
        Handler::Sync(natural_endpoints),
    )
    .unprotected()
    .with(&[
        Parameter::required("cf", "the table"),
        Parameter::required(
            "key",
            "the partition key; separate the columns of a composite key with colons",
        ),
    ]),
];

/// The tablets of the table that this parameter names, or else the vnodes of the keyspace.
fn ranges(
    services: &Services,
    arguments: &Arguments,
    parameter: &str,
) -> Result<Vec<TokenRange>, ApiError> {
    let keyspace = arguments.required("keyspace")?;
    let (tablets, mut before) = if let Some(table) = arguments.optional(parameter) {
        (services.admin().ring().tablets(keyspace, table)?, i64::MIN)
    } else {
        let vnodes = services.admin().ring().vnodes(keyspace)?;
        let wrapped = vnodes.last().map_or(i64::MIN, |last| last.last_token.0);
        (vnodes, wrapped)
    };
    let nodes = services.admin().ring().endpoints()?;
    let nodes: BTreeMap<_, _> = nodes
        .iter()
        .map(|node| (&node.host_id, node))
        .cold_collect();
    let ranges = tablets.iter().map(|tablet| {
        let end = tablet.last_token.0;
        let start = std::mem::replace(&mut before, end);
        let replicas = tablet
            .hosts
            .iter()
            .filter_map(|host| nodes.get(&host.to_string()).copied());
        let details = replicas.clone().map(|node| EndpointDetail {
            host: node.address.to_string(),
            datacenter: node.data_center.clone(),
            rack: node.rack.clone(),
        });
        TokenRange {
            start_token: start.to_string(),
            end_token: end.to_string(),
            endpoints: replicas
                .clone()
                .map(|node| node.address.to_string())
                .collect(),
            rpc_endpoints: replicas.map(|node| node.rpc_address.to_string()).collect(),
            endpoint_details: details.collect(),
            tokens: (start, end),
        }
    });
    Ok(ranges.collect())
}

fn ownership(services: &Services, arguments: &Arguments) -> HandlerResult {
    let nodes = services.admin().ring().endpoints()?.into_iter();
    let mut tokens: BTreeMap<String, u64> = nodes
        .map(|node| (node.address.to_string(), 0))
        .cold_collect();
    for range in ranges(services, arguments, "cf")? {
        let (start, end) = range.tokens;
        for address in range.endpoints {
            // The only vnode of a ring has all tokens.
            let width = end
                .wrapping_sub(start)
                .cast_unsigned()
                .wrapping_sub(1)
                .saturating_add(1);
            let owned = tokens.entry(address).or_default();
            *owned = owned.saturating_add(width);
        }
    }
    json(Vec::from_iter(tokens.into_iter().map(|(key, tokens)| {
        Pair {
            key,
            value: tokens as f64 / u64::MAX as f64,
        }
    })))
}

fn natural_endpoints(services: &Services, arguments: &Arguments) -> HandlerResult {
    let [keyspace, table, key] = ["keyspace", "cf", "key"].map(|name| arguments.required(name));
    let token = services.admin().ring().token(keyspace?, table?, key?)?;
    let range = ranges(services, arguments, "cf")?
        .into_iter()
        .find(|range| token.0 <= range.tokens.1);
    json(range.map(|range| range.endpoints))
}
