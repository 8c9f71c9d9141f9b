//! `/raft`: the Raft log, to which all nodes belong.

use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use node_api_types::Operation;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, json};
use super::services::Services;
use super::storage_service::finished;
use crate::admin::RaftAdminOp;

/// How long an operator waits who does not say it.
const TIMEOUT_SECONDS: u64 = 60;

const GROUP: Parameter = Parameter::optional("group_id", "ignored; these routes concern group 0");

pub(super) const TIMEOUT: Parameter =
    Parameter::optional("timeout", "seconds to wait; default: 60");

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/raft/leader_host",
        "host ID of the Raft leader; the nil UUID if there is none",
        Handler::Sync(|services, _| json(services.admin().group0().leader().0.to_string())),
    ).unprotected()
    .with(&[GROUP]),
    Endpoint::post(
        "/raft/read_barrier",
        "waits until this node has applied all committed Raft entries",
        Handler::LongRunning(|services, arguments| run(services, arguments, RaftAdminOp::ReadBarrier)),
    ).unprotected()
    .with(&[GROUP, TIMEOUT]),
    Endpoint::post(
        "/raft/trigger_snapshot/{group_id}",
        "takes a Raft snapshot and compacts this node's Raft log up to the applied index; `group_id` is ignored",
        Handler::LongRunning(|services, arguments| run(services, arguments, RaftAdminOp::Snapshot)),
    ).unprotected()
    .with(&[TIMEOUT]),
    Endpoint::post(
        "/raft/trigger_stepdown",
        "transfers Raft leadership to another node, if this node is the leader",
        Handler::LongRunning(|services, arguments| run(services, arguments, RaftAdminOp::StepDown)),
    ).unprotected()
    .with(&[GROUP, TIMEOUT]),
    Endpoint::get(
        "/raft/recovery",
        "the upgrade state and applied index of every member, whether there is a quorum, and the best founder of a new group",
        Handler::LongRunning(|services, _| services.admin().group0().recovery_status().map(|status| json(status?)).boxed()),
    ).unprotected(),
    Endpoint::post(
        "/raft/recovery",
        "forms a new group 0 from the members that respond; returns when all of them have its tables",
        Handler::Waiting(|services, arguments| services.admin().group0().recover(dead_nodes(arguments)).map(finished).boxed()),
    )
    .with(&[Parameter::optional("dead_nodes", "comma-separated host IDs or addresses of all other members, which can never come back")]),
    Endpoint::get(
        "/raft/data_at_risk",
        "the tables and consistency levels whose acknowledged writes may be lost with dead nodes, and since when each is out of touch",
        Handler::Sync(|services, arguments| json(services.admin().membership().data_at_risk(&dead_nodes(arguments))?)),
    ).unprotected()
    .with(&[Parameter::optional("dead_nodes", "comma-separated host IDs or addresses; default: the nodes that are down. Excluded nodes always count")]),
    Endpoint::post(
        "/raft/exclude_nodes",
        "gives up dead nodes while group 0 has a quorum; they must be removed or replaced afterwards",
        Handler::Waiting(|services, arguments| {
            services.admin().operate(Operation::ExcludeNodes(dead_nodes(arguments))).map(finished).boxed()
        }),
    )
    .with(&[Parameter::required("dead_nodes", "comma-separated host IDs or addresses of nodes that are down, which can never come back")]),
    Endpoint::get(
        "/raft/tablet_recovery",
        "the strongly consistent tablets that have lost their Raft majority to removed nodes, each with its best replica",
        Handler::LongRunning(|services, _| services.admin().membership().recover_tablets(false).map(|lost| json(lost?)).boxed()),
    )
    .for_any_host(),
    Endpoint::post(
        "/raft/tablet_recovery",
        "lets each of them go on from that replica, without the writes that only the removed nodes had; returns the tablets",
        Handler::Waiting(|services, _| services.admin().membership().recover_tablets(true).map(|lost| json(lost?)).boxed()),
    ),
];

fn dead_nodes(arguments: &Arguments) -> Vec<String> {
    let names = arguments.optional("dead_nodes").unwrap_or_default();
    let names = names.split_terminator(',');
    names.map(|name| name.trim().to_owned()).collect()
}

/// Has a task of the Raft log done.
pub(super) fn run(
    services: &Services,
    arguments: &Arguments,
    task: RaftAdminOp,
) -> BoxFuture<'static, HandlerResult> {
    match arguments.parsed("timeout", TIMEOUT_SECONDS) {
        Ok(seconds) => {
            let timeout = Duration::from_secs(seconds);
            let done = services.admin().group0().raft_admin(task, timeout);
            done.map(finished).boxed()
        }
        Err(error) => ready(Err(error)).boxed(),
    }
}
