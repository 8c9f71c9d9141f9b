//! `/messina/upgrade`: the status of the upgrade from the previous release, and its finalization.

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, json};
use super::services::Services;

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/messina/upgrade",
        "how far each node is with the upgrade, whether it is finalized, and whether nodes can go back to the previous release",
        Handler::Async(status),
    )
    // The Helm chart asks a pod whose certificate it cannot verify, and so sends no token.
    .public(),
    Endpoint::post(
        "/messina/upgrade/finalize",
        "finalizes the upgrade, which cannot be undone; returns the status when every node has raised its data format, or 400 unless every node confirms",
        Handler::LongRunning(finalize),
    ),
];

fn status(services: &Services, _: &Arguments) -> BoxFuture<'static, HandlerResult> {
    let status = services.admin().group0().upgrade_status();
    async move { json(status.await?) }.boxed()
}

fn finalize(services: &Services, _: &Arguments) -> BoxFuture<'static, HandlerResult> {
    let status = services.admin().group0().finalize_upgrade();
    async move { json(status.await?) }.boxed()
}
