//! `/storage_service`, `/stream_manager`: nodes leave and are removed, and data moves.

use cql_types::HostId;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use node_api_types::{DryRun, NodeSelection, Operation, Removal};

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, json};
use super::services::Services;
use super::storage_service::{TABLES, finished, target};
use crate::admin::Membership;
use crate::error::ApiError;

const REMOVAL: &[Parameter] = &[
    Parameter::required("host_id", "host ID of the dead node"),
    Parameter::optional(
        "ignore_nodes",
        "comma-separated host IDs or addresses of other dead nodes, which must be removed or replaced afterwards",
    ),
    Parameter::optional(
        "allow_fewer_replicas",
        "`true` to go below a replication factor",
    ),
    Parameter::optional(
        "accept_data_loss",
        "`true` to lose acknowledged writes that only the dead nodes had",
    ),
    Parameter::optional("force", "`true` for both"),
];

const SELECTION: &[Parameter] = &[
    Parameter::optional(
        "match",
        "a `node_name` with one `*`; without it, no node leaves",
    ),
    Parameter::required(
        "keep",
        "comma-separated names of the nodes that stay, or may join",
    ),
];

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::post(
        "/storage_service/decommission",
        "moves this node's tablets to the others; returns when it has left the cluster, and then the node stops",
        Handler::Waiting(|services, arguments| operate(services, decommission(arguments))),
    )
    .with(&[
        Parameter::optional("force", "`true` to go below a replication factor"),
        Parameter::optional("accept_data_loss", "`true` to lose the writes that only this node has; refused until its decommission waits for them"),
    ]),
    Endpoint::post(
        "/messina/resize",
        "decommissions the matching nodes that are not kept, and lets the kept ones stay or join again; returns when the others have left",
        Handler::Waiting(|services, arguments| operate(services, selection(arguments).map(Operation::Resize))),
    )
    .with(SELECTION),
    Endpoint::get(
        "/messina/dry_run/resize",
        "the `effects` that this resize would have; changes nothing",
        Handler::Sync(|services, arguments| json(services.admin().membership().dry_run(&DryRun::Resize(selection(arguments)?))?)),
    )
    .with(SELECTION),
    Endpoint::post(
        "/storage_service/remove_node",
        "removes a dead node for good; returns when its replicas are rebuilt",
        Handler::Waiting(|services, arguments| operate(services, removal(arguments).map(Operation::RemoveNode))),
    )
    .with(REMOVAL),
    Endpoint::get(
        "/messina/dry_run/remove_node",
        "the `effects` that this removal would have, and its `refusal` if it needs further parameters; changes nothing",
        Handler::Sync(|services, arguments| json(services.admin().membership().dry_run(&DryRun::RemoveNode(removal(arguments)?))?)),
    )
    .for_any_host()
    .with(REMOVAL),
    Endpoint::get(
        "/messina/dry_run/alter_keyspace",
        "the `effects` that an `ALTER KEYSPACE` would have on the replicas; changes nothing",
        Handler::Sync(|services, arguments| {
            let statement = arguments.required("statement")?.to_owned();
            json(services.admin().membership().dry_run(&DryRun::AlterKeyspace(statement))?)
        }),
    )
    .for_any_host()
    .with(&[Parameter::required("statement", "the statement, in CQL")]),
    Endpoint::post(
        "/storage_service/rebuild",
        "waits until every tablet has the replicas that its keyspace asks for; the cluster adds them by itself. Fails if a factor exceeds the nodes",
        Handler::Waiting(|services, arguments| operate(services, arguments.parsed("force", false).map(|_| Operation::Rebuild))),
    )
    .with(&[
        Parameter::optional("source_dc", "ignored; a new replica is built from all existing ones"),
        Parameter::optional("force", "ignored"),
    ]),
    Endpoint::post(
        "/storage_service/cleanup_all",
        "waits until no tablet is moving, and the disk space of those that have moved away is free",
        Handler::Waiting(|services, arguments| {
            operate(services, arguments.parsed("global", false).map(|is_global| Operation::Cleanup { is_global }))
        }),
    )
    .with(&[Parameter::optional("global", "`true` to wait for all nodes; default: this node")]),
    Endpoint::post(
        "/storage_service/keyspace_cleanup/{keyspace}",
        "as `cleanup_all` on this node, which covers all keyspaces; returns 0",
        Handler::Waiting(|services, arguments| {
            let operation = target(services, arguments).map(|_| Operation::Cleanup { is_global: false });
            operate(services, operation).map(|done| done.and_then(|_| json(0))).boxed()
        }),
    )
    .with(&[TABLES]),
    Endpoint::post(
        "/storage_service/cdc_streams_check_and_repair",
        "checks with a quorum that every table with CDC has its log; streams never change, so none needs a repair",
        Handler::LongRunning(|services, _| services.admin().group0().check_cdc_streams().map(finished).boxed()),
    ),
    Endpoint::post(
        "/storage_service/drain",
        "closes CQL connections and flushes; the other nodes count this one as down until it is restarted",
        Handler::Waiting(|services, _| operate(services, Ok(Operation::Drain))),
    ),
    Endpoint::post(
        "/storage_service/tablets/balancing",
        "enables or disables the balancer of the cluster; disabling returns when the running transitions have ended",
        Handler::Waiting(|services, arguments| operate(services, arguments.required_as("enabled").map(Operation::SetBalancing))),
    )
    .with(&[Parameter::required("enabled", "`true` or `false`")]),
    Endpoint::post(
        "/storage_service/quiesce_topology",
        "waits until no topology request or tablet transition is pending, and the balancer has nothing to begin; fails if tablets wait for down nodes or disk space",
        Handler::Waiting(|services, _| operate(services, Ok(Operation::Quiesce))),
    ),
    Endpoint::get(
        "/storage_service/nodes/joining",
        "addresses of the nodes that are joining, or rebuilding the replicas of a node that they replace",
        Handler::Sync(|services, _| nodes(services, Membership::Joining)),
    )
    .unprotected(),
    Endpoint::get(
        "/storage_service/nodes/leaving",
        "addresses of the nodes that are being decommissioned",
        Handler::Sync(|services, _| nodes(services, Membership::Leaving)),
    )
    .unprotected(),
    Endpoint::get(
        "/storage_service/nodes/excluded",
        "addresses of the dead nodes that can never come back, and are not yet removed or replaced",
        Handler::Sync(|services, _| nodes(services, Membership::Excluded)),
    )
    .unprotected(),
    Endpoint::get(
        "/messina/topology",
        "whether the balancer is enabled, how many tablets are in transition or lack replicas, what they wait for, and which tables are uneven",
        Handler::Async(|services, _| services.admin().progress().topology().map(json).boxed()),
    )
    .unprotected(),
    Endpoint::get(
        "/stream_manager",
        "the token ranges that this node is receiving, with their progress",
        Handler::Sync(|services, _| json(services.admin().progress().streams())),
    )
    .unprotected(),
    Endpoint::get(
        "/stream_manager/metrics/incoming",
        "bytes that this node has received in streams since it started",
        Handler::Sync(|services, _| json(services.admin().progress().stream_totals().received_bytes)),
    )
    .unprotected(),
    Endpoint::get(
        "/stream_manager/metrics/outgoing",
        "bytes that this node has sent in streams since it started",
        Handler::Sync(|services, _| json(services.admin().progress().stream_totals().sent_bytes)),
    )
    .unprotected(),
];

pub(super) fn operate(
    services: &Services,
    operation: Result<Operation, ApiError>,
) -> BoxFuture<'static, HandlerResult> {
    match operation {
        Ok(operation) => services.admin().operate(operation).map(finished).boxed(),
        Err(error) => ready(Err(error)).boxed(),
    }
}

fn decommission(arguments: &Arguments) -> Result<Operation, ApiError> {
    let force = arguments.parsed("force", false)?;
    Ok(if arguments.parsed("accept_data_loss", false)? {
        Operation::DecommissionWithLoss
    } else {
        Operation::Decommission { force }
    })
}

fn selection(arguments: &Arguments) -> Result<NodeSelection, ApiError> {
    let keep = arguments.required("keep")?.split(',').map(str::trim);
    Ok(NodeSelection {
        pattern: arguments.optional("match").map(str::to_owned),
        keep: keep.map(str::to_owned).collect(),
    })
}

fn removal(arguments: &Arguments) -> Result<Removal, ApiError> {
    let ignored = arguments
        .optional("ignore_nodes")
        .unwrap_or_default()
        .split(',');
    let name = arguments.required("host_id")?;
    let host = name.parse().map_err(|_| {
        ApiError::bad(format!(
            "`{name}` is not a host ID; `nodetool status` lists them"
        ))
    })?;
    let force = arguments.parsed("force", false)?;
    Ok(Removal {
        host: HostId(host),
        ignore: ignored
            .map(str::trim)
            .filter(|name| !name.is_empty())
            .map(str::to_owned)
            .collect(),
        allows_fewer_replicas: arguments.parsed("allow_fewer_replicas", false)? || force,
        accepts_data_loss: arguments.parsed("accept_data_loss", false)? || force,
    })
}

fn nodes(services: &Services, membership: Membership) -> HandlerResult {
    let nodes = services.admin().ring().endpoints()?.into_iter();
    let wanted = nodes.filter(|node| node.membership == membership);
    json(Vec::from_iter(wanted.map(|node| node.address.to_string())))
}
