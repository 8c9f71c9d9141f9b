//! `/storage_service`: who the node is, what it holds, flush, compaction, and where tablets are.

use std::collections::BTreeMap;

use axum::response::Response;
use cql_suggest::did_you_mean;
use cql_types::{HostId, ShardId, Token};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use node_api_types::Pair;
use serde::Serialize;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, done, json};
use super::services::Services;
use crate::admin::{
    AdminError, Identity, IndexRebuild, Keyspace, KeyspaceOwner, Placement, RecallRequest,
    TabletMove, Target,
};
use crate::error::ApiError;
use crate::status::Mode;

pub(super) const TABLES: Parameter =
    Parameter::optional("cf", "comma-separated tables; default: all");

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/storage_service/release_version",
        "the Cassandra version reported to drivers",
        Handler::Sync(|services, _| identity(services, |node| node.release_version)),
    ).unprotected(),
    Endpoint::get(
        "/storage_service/scylla_release_version",
        "the Messina version",
        Handler::Sync(|services, _| identity(services, |node| node.program_version)),
    ).unprotected(),
    Endpoint::get(
        "/storage_service/schema_version",
        "the schema version, a UUID",
        Handler::Sync(|services, _| identity(services, |node| node.schema_version)),
    ).unprotected(),
    Endpoint::get(
        "/storage_service/cluster_name",
        "the cluster name",
        Handler::Sync(|services, _| identity(services, |node| node.cluster_name)),
    ).unprotected(),
    Endpoint::get(
        "/storage_service/cluster_id",
        "the ID of the cluster, for the option `cluster_id`; null on a node whose group was deleted for a recovery",
        Handler::Sync(|services, _| json(services.admin().membership().cluster_id().map(|id| id.to_string()))),
    ).unprotected(),
    Endpoint::get(
        "/storage_service/partitioner_name",
        "the name of the partitioner",
        Handler::Sync(|services, _| identity(services, |node| node.partitioner)),
    ).unprotected(),
    Endpoint::get(
        "/storage_service/hostid/local",
        "this node's host ID",
        Handler::Sync(|services, _| identity(services, |node| node.host_id)),
    ).unprotected(),
    Endpoint::get(
        "/storage_service/host_id",
        "address and host ID of every node",
        Handler::Sync(host_ids),
    ).unprotected(),
    Endpoint::get(
        "/storage_service/tokens",
        "this node's tokens, as strings",
        Handler::Sync(tokens),
    ).unprotected(),
    Endpoint::get(
        "/storage_service/tokens/{endpoint}",
        "the tokens of the node at that address",
        Handler::Sync(tokens),
    ).unprotected(),
    Endpoint::get(
        "/storage_service/tokens_endpoint",
        "every token of the ring, with the address of its node",
        Handler::Sync(tokens_endpoint),
    ).unprotected(),
    Endpoint::get(
        "/storage_service/operation_mode",
        "`STARTING`, `JOINING`, `NORMAL`, `LEAVING`, `DECOMMISSIONED`, `DRAINING` or `DRAINED`",
        Handler::Sync(|services, _| json(services.mode().as_str())),
    ).public().at_startup(),
    Endpoint::get(
        "/storage_service/is_initialized",
        "whether startup has finished",
        Handler::Sync(|services, _| json(services.mode() != Mode::Starting)),
    ).public().at_startup(),
    Endpoint::get(
        "/storage_service/is_starting",
        "whether the node is starting",
        Handler::Sync(|services, _| json(services.mode() == Mode::Starting)),
    ).public().at_startup(),
    Endpoint::get(
        "/storage_service/native_transport",
        "whether the node accepts CQL connections",
        Handler::Sync(|services, _| json(services.admin().monitoring().native_transport())),
    ).unprotected(),
    Endpoint::get(
        "/storage_service/load",
        "size of the data on disk, in bytes",
        Handler::Sync(|services, _| json(services.admin().monitoring().disk_bytes())),
    ).unprotected(),
    Endpoint::get(
        "/storage_service/metrics/load",
        "size of the data on disk, in bytes",
        Handler::Sync(|services, _| json(services.admin().monitoring().disk_bytes())),
    ).unprotected(),
    Endpoint::get(
        "/storage_service/load_map",
        "address and data size on disk of every reachable node",
        Handler::Sync(load_map),
    ).unprotected(),
    Endpoint::get(
        "/storage_service/keyspaces",
        "keyspace names",
        Handler::Sync(keyspaces),
    ).unprotected()
    .with(&[
        Parameter::optional("type", "`all`, `user` or `non_local_strategy`"),
        Parameter::optional("replication", "`all`, `vnodes` or `tablets`"),
    ]),
    Endpoint::post(
        "/storage_service/flush",
        "flushes the memtables of all tables",
        Handler::LongRunning(|services, _| work(services, Operation::Flush, Ok(Target::Node))),
    ).unprotected(),
    Endpoint::post(
        "/storage_service/keyspace_flush/{keyspace}",
        "flushes the memtables of a keyspace",
        Handler::LongRunning(|services, arguments| work(services, Operation::Flush, target(services, arguments))),
    ).unprotected()
    .with(&[TABLES]),
    Endpoint::post(
        "/storage_service/compact",
        "flushes all tables, then runs a major compaction",
        Handler::LongRunning(|services, _| work(services, Operation::Compact, Ok(Target::Node))),
    ).unprotected(),
    Endpoint::post(
        "/storage_service/keyspace_compaction/{keyspace}",
        "flushes a keyspace, then runs a major compaction",
        Handler::LongRunning(|services, arguments| work(services, Operation::Compact, target(services, arguments))),
    ).unprotected()
    .with(&[TABLES]),
    Endpoint::post(
        "/storage_service/rebuild_index/{keyspace}/{table}",
        "builds attached indexes again from this node's rows; returns when they are built. Reads scan meanwhile",
        Handler::Waiting(|services, arguments| match index_rebuild(services, arguments) {
            Ok(wanted) => services.admin().storage().rebuild_indexes(wanted).map(finished).boxed(),
            Err(error) => ready(Err(error)).boxed(),
        }),
    )
    .with(&[Parameter::required("index", "comma-separated indexes")]),
    Endpoint::get(
        "/storage_service/index_recall/{keyspace}/{index}",
        "measures recall@10 of a vector index, by searches for stored vectors and one scan of the whole table",
        Handler::Waiting(|services, arguments| match recall_request(services, arguments) {
            Ok(request) => services.admin().storage().index_recall(request).map(|recall| json(recall?)).boxed(),
            Err(error) => ready(Err(error)).boxed(),
        }),
    )
    .for_any_host()
    .with(&[Parameter::optional("samples", "how many searches, from 1 to 200; 50 by default")]),
    Endpoint::post(
        "/storage_service/tablets/move",
        "moves a tablet to another shard or node; returns when the move has ended, and fails if it was rolled back",
        Handler::Waiting(|services, arguments| match tablet_move(services, arguments) {
            Ok((wanted, force)) => services.admin().membership().move_tablet(wanted, force).map(finished).boxed(),
            Err(error) => ready(Err(error)).boxed(),
        }),
    )
    .with(&[
        Parameter::required("ks", "the keyspace"),
        Parameter::required("table", "the table"),
        Parameter::required("token", "any token of the tablet"),
        Parameter::required("src_host", "host ID of the source node"),
        Parameter::required("src_shard", "the source shard"),
        Parameter::required("dst_host", "host ID of the destination node"),
        Parameter::required("dst_shard", "the destination shard"),
        Parameter::optional(
            "force",
            "`true` to allow another data center, or the rack of another replica",
        ),
    ]),
];

fn identity<T: Serialize>(services: &Services, part: fn(Identity) -> T) -> HandlerResult {
    json(part(services.admin().monitoring().identity()?))
}

fn host_ids(services: &Services, _: &Arguments) -> HandlerResult {
    let endpoints = services.admin().ring().endpoints()?;
    let pairs = endpoints.into_iter().map(|endpoint| Pair {
        key: endpoint.address.to_string(),
        value: endpoint.host_id,
    });
    json(pairs.collect::<Vec<_>>())
}

/// The tokens of the node at that address, or else of this one.
fn tokens(services: &Services, arguments: &Arguments) -> HandlerResult {
    let address = arguments.optional("endpoint");
    let mut nodes = services.admin().ring().endpoints()?.into_iter();
    let node = nodes.find(|node| address.is_none_or(|address| node.address.to_string() == address));
    let node = node.ok_or_else(|| {
        ApiError::bad(format!(
            "no node has the address `{}`",
            address.unwrap_or_default()
        ))
    })?;
    json(Vec::from_iter(
        node.tokens.iter().map(|token| token.0.to_string()),
    ))
}

fn tokens_endpoint(services: &Services, _: &Arguments) -> HandlerResult {
    let nodes = services.admin().ring().endpoints()?;
    let owners = nodes
        .iter()
        .flat_map(|node| node.tokens.iter().map(|token| (*token, node.address)));
    let ring = BTreeMap::from_iter(owners).into_iter();
    json(Vec::from_iter(ring.map(|(token, address)| Pair {
        key: token.0.to_string(),
        value: address.to_string(),
    })))
}

fn load_map(services: &Services, _: &Arguments) -> HandlerResult {
    let nodes = services.admin().ring().endpoints()?.into_iter();
    let loads = nodes.filter_map(|node| {
        Some(Pair {
            key: node.address.to_string(),
            value: node.disk_bytes?,
        })
    });
    json(loads.collect::<Vec<_>>())
}

fn keyspaces(services: &Services, arguments: &Arguments) -> HandlerResult {
    let kept: fn(&Keyspace) -> bool = match arguments.optional("type").unwrap_or("all") {
        "all" => |_| true,
        "user" => |keyspace| keyspace.owner == KeyspaceOwner::User,
        "non_local_strategy" => |keyspace| keyspace.placement != Placement::Local,
        other => {
            return Err(ApiError::bad(format!(
                "invalid value `{other}` for `type`; expected all, user or non_local_strategy"
            )));
        }
    };
    let placed: fn(&Keyspace) -> bool = match arguments.optional("replication").unwrap_or("all") {
        "all" => |_| true,
        "vnodes" => |keyspace| keyspace.placement != Placement::Tablets,
        "tablets" => |keyspace| keyspace.placement == Placement::Tablets,
        other => {
            return Err(ApiError::bad(format!(
                "invalid value `{other}` for `replication`; expected all, vnodes or tablets"
            )));
        }
    };
    let keyspaces = services.admin().ring().keyspaces()?.into_iter();
    let names = keyspaces.filter(|keyspace| kept(keyspace) && placed(keyspace));
    json(names.map(|keyspace| keyspace.name).collect::<Vec<_>>())
}

/// Work that may take minutes.
#[derive(Clone, Copy, Debug)]
enum Operation {
    Flush,
    Compact,
}

fn work(
    services: &Services,
    work: Operation,
    target: Result<Target, ApiError>,
) -> BoxFuture<'static, HandlerResult> {
    let target = match target {
        Ok(target) => target,
        Err(error) => return ready(Err(error)).boxed(),
    };
    tracing::info!(operation = ?work, %target, "maintenance operation requested");
    let working = match work {
        Operation::Flush => services.admin().storage().flush(target),
        Operation::Compact => services.admin().storage().compact(target),
    };
    working.map(finished).boxed()
}

/// The answer to work that has nothing to say.
pub(super) fn finished(result: Result<(), AdminError>) -> Result<Response, ApiError> {
    result?;
    done()
}

/// The indexes in `index`, of a table that exists.
fn index_rebuild(services: &Services, arguments: &Arguments) -> Result<IndexRebuild, ApiError> {
    let keyspace = keyspace(services, arguments.required("keyspace")?)?;
    Ok(IndexRebuild {
        table: table(&keyspace, arguments.required("table")?)?,
        indexes: arguments
            .required("index")?
            .split(',')
            .map(str::to_owned)
            .collect(),
        keyspace: keyspace.name,
    })
}

fn recall_request(services: &Services, arguments: &Arguments) -> Result<RecallRequest, ApiError> {
    let samples = arguments.parsed("samples", 50)?;
    if !(1..=200).contains(&samples) {
        let why = format!("samples must be from 1 to 200, not {samples}");
        return Err(AdminError::Rejected { why }.into());
    }
    Ok(RecallRequest {
        keyspace: keyspace(services, arguments.required("keyspace")?)?.name,
        index: arguments.required("index")?.to_owned(),
        samples,
    })
}

/// The tablet of a table that exists, and whether its move is forced.
fn tablet_move(services: &Services, arguments: &Arguments) -> Result<(TabletMove, bool), ApiError> {
    let force = arguments.parsed("force", false)?;
    let keyspace = keyspace(services, arguments.required("ks")?)?;
    let place = |host, shard| -> Result<_, ApiError> {
        Ok((
            HostId(arguments.required_as(host)?),
            ShardId(arguments.required_as(shard)?),
        ))
    };
    let wanted = TabletMove {
        table: table(&keyspace, arguments.required("table")?)?,
        token: Token(arguments.required_as("token")?),
        from: place("src_host", "src_shard")?,
        to: place("dst_host", "dst_shard")?,
        keyspace: keyspace.name,
    };
    Ok((wanted, force))
}

/// The keyspace in the path and the tables in `cf`, all of which exist.
pub(super) fn target(services: &Services, arguments: &Arguments) -> Result<Target, ApiError> {
    let keyspace = keyspace(services, arguments.required("keyspace")?)?;
    let Some(wanted) = arguments.optional("cf") else {
        return Ok(Target::Keyspace(keyspace.name));
    };
    let names = wanted.split(',').filter(|name| !name.is_empty());
    let tables: Vec<String> = names
        .map(|name| table(&keyspace, name))
        .collect::<Result<_, _>>()?;
    if tables.is_empty() {
        return Err(ApiError::bad(format!("`cf` names no table: `{wanted}`")));
    }
    Ok(Target::Tables {
        keyspace: keyspace.name,
        tables,
    })
}

/// A keyspace that exists.
fn keyspace(services: &Services, name: &str) -> Result<Keyspace, ApiError> {
    let mut keyspaces = services.admin().ring().keyspaces()?;
    if let Some(found) = keyspaces.iter().position(|keyspace| keyspace.name == name) {
        return Ok(keyspaces.swap_remove(found));
    }
    let names = keyspaces.iter().map(|keyspace| keyspace.name.as_str());
    Err(ApiError::bad(format!(
        "keyspace `{name}` does not exist{}",
        suggestion(did_you_mean(name, names))
    )))
}

/// The name of a table that exists.
fn table(keyspace: &Keyspace, name: &str) -> Result<String, ApiError> {
    let tables = keyspace.tables.iter().map(String::as_str);
    if tables.clone().any(|known| known == name) {
        return Ok(name.to_owned());
    }
    Err(ApiError::bad(format!(
        "table `{name}` does not exist in keyspace `{}`{}",
        keyspace.name,
        suggestion(did_you_mean(name, tables))
    )))
}

fn suggestion(near: Option<&str>) -> String {
    near.map_or_else(String::new, |near| format!("; did you mean `{near}`?"))
}
