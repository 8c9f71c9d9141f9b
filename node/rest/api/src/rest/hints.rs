//! `/hinted_handoff`: sync points, with which an operator waits until other nodes have the writes that they missed.
//!
//! An id holds a time and host ids, so the node keeps nothing for it, and it is good after a restart.

use std::time::Duration;

use cql_types::{HostId, WriteTime};
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use node_env::Deadline;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, json};
use super::services::Services;
use crate::error::ApiError;

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::post(
        "/hinted_handoff/sync_point",
        "creates a sync point that covers the hints of all writes acknowledged by this node so far; returns its ID",
        Handler::LongRunning(create),
    )
    .unprotected()
    .with(&[Parameter::optional(
        "target_hosts",
        "comma-separated addresses of the target nodes; default: all",
    )]),
    Endpoint::get(
        "/hinted_handoff/sync_point",
        "`DONE` if the hints of a sync point have been delivered or have expired, otherwise `IN_PROGRESS`",
        Handler::LongRunning(wait),
    )
    .unprotected()
    .with(&[
        Parameter::required("id", "the sync point ID"),
        Parameter::optional(
            "timeout",
            "seconds to wait for `DONE`, or -1 for as long as possible; default: 0",
        ),
    ]),
];

fn create(services: &Services, arguments: &Arguments) -> BoxFuture<'static, HandlerResult> {
    let (targets, time) = (
        targets(services, arguments),
        services.admin().hints().hint_time(),
    );
    async move {
        let targets = targets?;
        json(format!("{}{targets}", time.await))
    }
    .boxed()
}

/// The end of an id.
fn targets(services: &Services, arguments: &Arguments) -> Result<String, ApiError> {
    let nodes = services.admin().ring().endpoints()?;
    let mut id = String::new();
    for target in arguments
        .optional("target_hosts")
        .unwrap_or_default()
        .split_terminator(',')
    {
        let node = nodes
            .iter()
            .find(|node| target.trim().parse() == Ok(node.address));
        let node = node.ok_or_else(|| {
            ApiError::bad(format!(
                "no node has the address `{target}`; /storage_service/host_id lists them"
            ))
        })?;
        id = format!("{id}_{}", node.host_id);
    }
    Ok(id)
}

fn wait(services: &Services, arguments: &Arguments) -> BoxFuture<'static, HandlerResult> {
    let parsed = arguments.required("id").and_then(|id| {
        let point = parse(id).ok_or_else(|| {
            ApiError::bad("invalid sync point ID; POST to this path to create one")
        })?;
        Ok((point, arguments.parsed("timeout", 0_i32)?))
    });
    let ((until, targets), seconds) = match parsed {
        Ok(parsed) => parsed,
        Err(error) => return ready(Err(error)).boxed(),
    };
    let deadline = u64::try_from(seconds).map_or(Deadline::never(), |seconds| {
        Deadline::after(Duration::from_secs(seconds))
    });
    let delivered = deadline.run(services.admin().hints().hints_delivered(until, targets));
    delivered
        .map(|in_time| {
            json(if in_time.is_ok() {
                "DONE"
            } else {
                "IN_PROGRESS"
            })
        })
        .boxed()
}

fn parse(id: &str) -> Option<(WriteTime, Vec<HostId>)> {
    let mut words = id.split('_');
    let until = WriteTime(words.next()?.parse().ok()?);
    let targets = words.map(|as_str| as_str.parse().ok().map(HostId));
    Some((until, targets.collect::<Option<_>>()?))
}
