//! `/live`, `/health` and `/ready` on the REST port.

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult};
use super::services::Services;
use crate::probes::{Probe, alive};

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/live",
        "200 as long as the process responds, also while it starts or waits",
        Handler::Sync(|_, _| Ok(alive())),
    )
    .public()
    .at_startup(),
    Endpoint::get(
        "/health",
        "200 if the node is ok or degraded, otherwise 503; lists its problems",
        Handler::Async(|services, arguments| respond(services, arguments, Probe::Health)),
    )
    .partly_public()
    .at_startup(),
    Endpoint::get(
        "/ready",
        "200 if the node is ready for clients, otherwise 503; lists its problems",
        Handler::Async(|services, arguments| respond(services, arguments, Probe::Ready)),
    )
    .partly_public()
    .at_startup(),
];

fn respond(
    services: &Services,
    arguments: &Arguments,
    probe: Probe,
) -> BoxFuture<'static, HandlerResult> {
    probe
        .respond(
            services.admin.get().cloned(),
            services.startup.wait(),
            arguments.is_anonymous,
        )
        .map(Ok)
        .boxed()
}
