//! Which requests the node traces by itself: a share of all, and the slow ones.

use std::time::Duration;

use node_env::Sampling;
use serde::Serialize;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, json};
use super::services::Services;
use super::storage_service::finished;
use crate::error::ApiError;

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/storage_service/trace_probability",
        "the fraction of requests that this node traces",
        Handler::Sync(|services, _| json(services.admin().config().sampling().load().probability)),
    )
    .unprotected(),
    Endpoint::post(
        "/storage_service/trace_probability",
        "sets the fraction of requests to trace, until the next restart",
        Handler::Sync(set_probability),
    )
    .with(&[Parameter::required("probability", "from 0 to 1")]),
    Endpoint::get(
        "/storage_service/slow_query",
        "the slow query log settings",
        Handler::Sync(slow_queries),
    )
    .unprotected(),
    Endpoint::post(
        "/storage_service/slow_query",
        "changes the slow query log settings until the next restart; omitted parameters are unchanged",
        Handler::Sync(set_slow_queries),
    )
    .with(&[
        Parameter::optional("enable", "true or false"),
        Parameter::optional("threshold", "minimum latency of a slow query, in microseconds"),
        Parameter::optional("ttl", "TTL of the log entries, in seconds"),
        Parameter::optional("fast", "`true` omits trace events and table names"),
    ]),
];

#[derive(Serialize)]
struct SlowQueries {
    enable: bool,
    ttl: u32,
    threshold: u128,
    fast: bool,
}

fn set_probability(services: &Services, arguments: &Arguments) -> HandlerResult {
    let probability = arguments.required_as("probability")?;
    if !(0.0..=1.0).contains(&probability) {
        return Err(ApiError::bad(format!(
            "the probability must be from 0 to 1, not {probability}"
        )));
    }
    let sampling = services.admin().config().sampling();
    sampling.publish(Sampling {
        probability,
        ..*sampling.load()
    });
    finished(Ok(()))
}

fn slow_queries(services: &Services, _: &Arguments) -> HandlerResult {
    let now = services.admin().config().sampling().load();
    json(SlowQueries {
        enable: now.logs_slow,
        ttl: now.ttl,
        threshold: now.threshold.as_micros(),
        fast: now.is_fast,
    })
}

fn set_slow_queries(services: &Services, arguments: &Arguments) -> HandlerResult {
    const TTL_MAX: u32 = 365 * 86_400;
    let sampling = services.admin().config().sampling();
    let old = *sampling.load();
    let threshold = match arguments.optional("threshold") {
        Some(_) => Duration::from_micros(arguments.required_as("threshold")?),
        None => old.threshold,
    };
    let ttl = arguments.parsed("ttl", old.ttl)?;
    if !(1..=TTL_MAX).contains(&ttl) {
        return Err(ApiError::bad(format!(
            "the ttl must be from 1 to {TTL_MAX} seconds"
        )));
    }
    sampling.publish(Sampling {
        logs_slow: arguments.parsed("enable", old.logs_slow)?,
        is_fast: arguments.parsed("fast", old.is_fast)?,
        threshold,
        ttl,
        ..old
    });
    finished(Ok(()))
}
