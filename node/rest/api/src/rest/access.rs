//! `/authorization_cache`, `/service_levels`. Nothing of roles is cached, so to drop a cache is to catch up with the cluster.

use std::collections::BTreeMap;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use node_env::ColdFromIter as _;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, json};
use super::raft::{TIMEOUT, run};
use super::services::Services;
use crate::admin::RaftAdminOp;

const CATCH_UP: Handler =
    Handler::LongRunning(|services, arguments| run(services, arguments, RaftAdminOp::ReadBarrier));

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::post(
        "/authorization_cache/reset",
        "waits until this node has applied all committed changes to roles and permissions",
        CATCH_UP,
    )
    .unprotected()
    .with(&[TIMEOUT]),
    Endpoint::post(
        "/service_levels/switch_tenants",
        "waits until this node has applied all committed changes to service levels; connections switch \
         level with their next request",
        CATCH_UP,
    )
    .unprotected()
    .with(&[TIMEOUT]),
    Endpoint::get(
        "/service_levels/count_connections",
        "client connection counts of this node, by service level and role",
        Handler::LongRunning(count_connections),
    )
    .unprotected()
    .private(),
];

fn count_connections(services: &Services, _: &Arguments) -> BoxFuture<'static, HandlerResult> {
    services
        .admin()
        .monitoring()
        .status()
        .map(|status| {
            json(BTreeMap::cold_from_iter(status.levels.into_iter().map(
                |level| (format!("sl:{}", level.name), level.connections),
            )))
        })
        .boxed()
}
