//! The upgrade and the import of roles and service levels.

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use node_api_types::RoleImport;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, json};
use super::services::Services;
use super::storage_service::finished;

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/storage_service/raft_topology/upgrade",
        "how far roles and service levels are upgraded from version 1: `not_upgraded`, `build_coordinator_state` or `done`",
        Handler::Sync(|services, _| json(services.admin().roles().role_upgrade_state())),
    )
    .unprotected(),
    Endpoint::post(
        "/storage_service/raft_topology/upgrade",
        "begins the upgrade of roles and service levels, unless it has begun; it ends once all nodes are up",
        Handler::Waiting(|services, _| services.admin().roles().begin_role_upgrade().map(finished).boxed()),
    ),
    Endpoint::post(
        "/messina/import_roles",
        "adds the roles and service levels that were loaded into the version 1 tables, and empties these; returns what was added",
        Handler::Waiting(import),
    )
    .with(&[
        Parameter::optional("dry_run", "`true` to report and change nothing"),
        Parameter::optional("skip_invalid", "`true` to leave invalid entries out instead of refusing"),
    ]),
];

fn import(services: &Services, arguments: &Arguments) -> BoxFuture<'static, HandlerResult> {
    match ["dry_run", "skip_invalid"].map(|name| arguments.parsed(name, false)) {
        [Ok(dry_run), Ok(skip_invalid)] => {
            let importing = services.admin().roles().import_roles(RoleImport {
                dry_run,
                skip_invalid,
            });
            importing.map(|result| json(result?)).boxed()
        }
        [Err(error), _] | [_, Err(error)] => ready(Err(error)).boxed(),
    }
}
