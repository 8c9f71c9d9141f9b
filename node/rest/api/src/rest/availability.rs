//! `/messina/ok_to_stop`: whether nodes can be stopped without costing a tablet, or the Raft log, its quorum.

use axum::Json;
use axum::http::StatusCode;
use axum::http::header::CACHE_CONTROL;
use axum::response::IntoResponse as _;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use node_api_types::reports::{MonitorRequest, Selection};
use node_api_types::{StopRequest, StopVerdict};
use serde::Serialize;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter};
use super::services::Services;
use crate::admin::AdminError;
use crate::error::ApiError;

const LOW_REPLICATION: Parameter = Parameter::optional(
    "allow_low_replication",
    "`true` to accept the outage of keyspaces with a replication factor below 3, and of the Raft log of fewer than 3 nodes",
);

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/messina/ok_to_stop",
        "200 if stopping these nodes costs no tablet and not the Raft log its quorum, otherwise 409; lists the `reasons`",
        Handler::Async(|services, arguments| respond(services, arguments, false)),
    )
    .unprotected()
    .with(&[
        Parameter::optional(
            "nodes",
            "comma-separated addresses or host IDs; default: this node",
        ),
        LOW_REPLICATION,
    ]),
    Endpoint::post(
        "/messina/ok_to_stop",
        "the same for this node; after a 200, other checks count it as stopped for 60 s or until it restarts",
        Handler::Async(|services, arguments| respond(services, arguments, true)),
    )
    .with(&[LOW_REPLICATION]),
];

/// With `message` and `code`, as every error of REST.
#[derive(Serialize)]
struct Body {
    #[serde(flatten)]
    verdict: StopVerdict,
    message: String,
    code: u16,
}

fn request(arguments: &Arguments, reserves: bool) -> Result<MonitorRequest, ApiError> {
    // An unset variable of a script must not turn the question into one about another node.
    let names = arguments.optional("nodes").into_iter();
    let nodes = Vec::from_iter(names.flat_map(|all| all.split(',')).map(str::trim));
    if nodes.contains(&"") || arguments.first_empty() == Some("nodes") {
        return Err(ApiError::bad(
            "`nodes` has an empty name; leave it out to ask about this node",
        ));
    }
    Ok(MonitorRequest::OkToStop(StopRequest {
        nodes: nodes.into_iter().map(str::to_owned).collect(),
        allows_low_replication: arguments.parsed("allow_low_replication", false)?,
        reserves,
    }))
}

fn respond(
    services: &Services,
    arguments: &Arguments,
    reserves: bool,
) -> BoxFuture<'static, HandlerResult> {
    let json = request(arguments, reserves).map(|request| {
        services
            .admin()
            .monitoring()
            .monitor(request, Selection::default())
    });
    async move {
        let verdict: StopVerdict =
            serde_json::from_str(&json?.await?).map_err(|error| AdminError::Failed {
                why: format!("malformed verdict: {error}"),
            })?;
        let code = if verdict.ok {
            StatusCode::OK
        } else {
            StatusCode::CONFLICT
        };
        let body = Body {
            message: verdict.message(),
            verdict,
            code: code.as_u16(),
        };
        Ok((code, [(CACHE_CONTROL, "no-store")], Json(body)).into_response())
    }
    .boxed()
}
