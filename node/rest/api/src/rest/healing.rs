//! `/messina/self_healing`: its status, and the maintenance of nodes, which suspends it.

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, json};
use super::services::Services;
use super::storage_service::finished;

/// How long a maintenance lasts if the operator does not say it.
const MAINTENANCE_SECONDS: u32 = 4 * 3_600;

const NODE: Parameter = Parameter::optional("node", "host ID or address; default: this node");

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/messina/self_healing",
        "the delay of self-healing, the nodes that are marked out or in maintenance, and why replicas are not rebuilt",
        Handler::Sync(|services, _| json(services.admin().membership().self_healing())),
    )
    .unprotected(),
    Endpoint::post(
        "/messina/self_healing/maintenance",
        "announces the maintenance of a node, during which its replicas are not rebuilt on others",
        Handler::LongRunning(|services, arguments| {
            match arguments.parsed("duration", MAINTENANCE_SECONDS) {
                Ok(seconds) => set_maintenance(services, arguments, Some(seconds)),
                Err(error) => ready(Err(error)).boxed(),
            }
        }),
    )
    .with(&[
        NODE,
        Parameter::optional("duration", "seconds until it expires, at most 30 days; default: 14400"),
    ]),
    Endpoint::delete(
        "/messina/self_healing/maintenance",
        "ends the maintenance of a node",
        Handler::LongRunning(|services, arguments| set_maintenance(services, arguments, None)),
    )
    .with(&[NODE]),
];

fn set_maintenance(
    services: &Services,
    arguments: &Arguments,
    seconds: Option<u32>,
) -> BoxFuture<'static, HandlerResult> {
    let node = arguments.optional("node").map(str::to_owned);
    let done = services.admin().membership().set_maintenance(node, seconds);
    done.map(finished).boxed()
}
