//! `/storage_service`: snapshots, and the steps of backups and restores.

use std::collections::BTreeMap;

use axum::response::IntoResponse as _;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use node_api_types::{Pair, SnapshotRequest};

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, json};
use super::services::Services;
use crate::error::ApiError;

const KEYSPACES: Parameter = Parameter::optional(
    "kn",
    "keyspaces or `keyspace.table`, separated by commas; default: all user keyspaces",
);
const TABLES: Parameter =
    Parameter::optional("cf", "tables of the one keyspace, separated by commas");

const TAKE: &[Parameter] = &[
    Parameter::optional("tag", "its name; default: the time in milliseconds"),
    KEYSPACES,
    TABLES,
    Parameter::optional("sf", "`true` to leave out what is not flushed"),
    Parameter::optional("ttl", "when it is cleared, such as `12h`; default: never"),
];
const CLEAR: &[Parameter] = &[
    Parameter::optional("tag", "the snapshot; default: all"),
    KEYSPACES,
    TABLES,
];

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/storage_service/snapshots",
        "the snapshots on this node, with their tables and sizes",
        Handler::Async(list),
    )
    .unprotected(),
    Endpoint::post(
        "/storage_service/snapshots",
        "takes a snapshot on this node; returns its tag in a list",
        Handler::LongRunning(|services, arguments| change(services, take(arguments))),
    )
    .with(TAKE),
    Endpoint::delete(
        "/storage_service/snapshots",
        "clears snapshots on this node; returns their tags",
        Handler::LongRunning(|services, arguments| change(services, clear(arguments))),
    )
    .with(CLEAR),
    Endpoint::get(
        "/storage_service/snapshots/size/true",
        "estimated bytes on disk that only snapshots use",
        Handler::Async(|services, _| {
            let listing = services.admin().snapshots().list();
            listing
                .map(|all| json(all?.iter().map(|(_, table)| table.live).sum::<u64>()))
                .boxed()
        }),
    )
    .unprotected(),
    Endpoint::get(
        "/messina/snapshots",
        "the snapshots of all nodes, with their summed sizes; `failures` names the nodes that have not answered",
        Handler::LongRunning(|services, _| {
            let listing = services.admin().snapshots().cluster_snapshots();
            listing.map(|all| json(all?)).boxed()
        }),
    )
    .for_any_host(),
    Endpoint::post(
        "/messina/snapshots",
        "takes a snapshot on all nodes; 500 names those that have not taken it",
        Handler::LongRunning(|services, arguments| change_all(services, take(arguments))),
    )
    .with(TAKE),
    Endpoint::delete(
        "/messina/snapshots",
        "clears snapshots on all nodes; 500 names those that have not cleared them",
        Handler::LongRunning(|services, arguments| change_all(services, clear(arguments))),
    )
    .with(CLEAR),
    Endpoint::post(
        "/messina/backup",
        "a step of `messina backup` or `messina restore`, in their internal format",
        Handler::Transfer(|services, body| {
            services
                .admin()
                .snapshots().backup_step(body)
                .map(|response| Ok(response?.into_response()))
                .boxed()
        }),
    )
    .private(),
];

fn list(services: &Services, _: &Arguments) -> BoxFuture<'static, HandlerResult> {
    let listing = services.admin().snapshots().list();
    Box::pin(async {
        let mut by_tag = BTreeMap::<_, Vec<_>>::new();
        for (tag, table) in listing.await? {
            by_tag.entry(tag).or_default().push(table);
        }
        json(Vec::from_iter(
            by_tag.into_iter().map(|(key, value)| Pair { key, value }),
        ))
    })
}

fn names(arguments: &Arguments) -> Result<Vec<String>, ApiError> {
    match (arguments.optional("kn"), arguments.optional("cf")) {
        (None, None) => Ok(Vec::new()),
        (Some(names), None) => Ok(names.split(',').map(str::to_owned).collect()),
        (Some(keyspace), Some(tables)) if !keyspace.contains([',', '.']) => Ok(tables
            .split(',')
            .map(|table| format!("{keyspace}.{table}"))
            .collect()),
        (_, Some(_)) => Err(ApiError::bad("a table needs exactly one keyspace")),
    }
}

fn take(arguments: &Arguments) -> Result<SnapshotRequest, ApiError> {
    Ok(SnapshotRequest::Take {
        tag: arguments.optional("tag").map(str::to_owned),
        names: names(arguments)?,
        skip_flush: arguments.parsed("sf", false)?,
        ttl: arguments.optional("ttl").map(str::to_owned),
    })
}

fn clear(arguments: &Arguments) -> Result<SnapshotRequest, ApiError> {
    // An empty variable of a script must not mean all.
    if let Some(name) = arguments.first_empty() {
        return Err(ApiError::bad(format!(
            "parameter `{name}` is empty; leave it out to clear all"
        )));
    }
    Ok(SnapshotRequest::Clear {
        tag: arguments.optional("tag").map(str::to_owned),
        names: names(arguments)?,
    })
}

fn change(
    services: &Services,
    request: Result<SnapshotRequest, ApiError>,
) -> BoxFuture<'static, HandlerResult> {
    match request {
        Ok(request) => services
            .admin()
            .snapshots()
            .change_snapshots(request)
            .map(|tags| json(tags?))
            .boxed(),
        Err(error) => ready(Err(error)).boxed(),
    }
}

fn change_all(
    services: &Services,
    request: Result<SnapshotRequest, ApiError>,
) -> BoxFuture<'static, HandlerResult> {
    let change = request.map(|request| {
        services
            .admin()
            .snapshots()
            .change_cluster_snapshots(request)
    });
    Box::pin(async { json(change?.await?) })
}
