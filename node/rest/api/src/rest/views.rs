//! `/storage_service`: builds and checks of materialized views and global indexes.

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use node_api_types::Pair;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, json};
use super::services::Services;
use crate::error::ApiError;

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/storage_service/views/{keyspace}",
        "names of the materialized views and global indexes of a keyspace",
        Handler::Sync(|services, arguments| json(services.admin().views().list(arguments.required("keyspace")?)?)),
    )
    .unprotected(),
    Endpoint::get(
        "/storage_service/view_build_statuses/{keyspace}/{view}",
        "for each node, whether it has built its part of a view or global index: `STARTED` or `SUCCESS`",
        Handler::Sync(build_statuses),
    )
    .unprotected(),
    Endpoint::post(
        "/storage_service/view_check/{keyspace}/{view}",
        "compares every replica of a view or global index with the base table; returns the numbers of missing, surplus, different, skipped and repaired rows",
        Handler::Waiting(check),
    )
    .with(&[Parameter::optional("repair", "`true` to repair the rows that differ")]),
];

fn build_statuses(services: &Services, arguments: &Arguments) -> HandlerResult {
    let (keyspace, view) = (arguments.required("keyspace")?, arguments.required("view")?);
    let statuses = services
        .admin()
        .views()
        .view_build_statuses(keyspace, view)?;
    json(Vec::from_iter(statuses.into_iter().map(
        |(address, status)| Pair {
            key: address.to_string(),
            value: status.as_str(),
        },
    )))
}

fn check(services: &Services, arguments: &Arguments) -> BoxFuture<'static, HandlerResult> {
    let begin = || {
        let (keyspace, view) = (arguments.required("keyspace")?, arguments.required("view")?);
        let repair = arguments.parsed("repair", false)?;
        Ok::<_, ApiError>(services.admin().check_view(keyspace, view, repair))
    };
    match begin() {
        Ok(checking) => checking.map(|result| json(result?)).boxed(),
        Err(error) => ready(Err(error)).boxed(),
    }
}
