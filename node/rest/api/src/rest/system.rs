//! `/system`: uptime and loggers.

use cql_suggest::did_you_mean;
use futures_util::FutureExt as _;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, done, json};
use super::services::Services;
use super::storage_service::finished;
use crate::admin::{LogLevel, Loggers};
use crate::error::ApiError;

const LEVEL: Parameter = Parameter::required("level", "error, warn, info, debug or trace");

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::post(
        "/messina/clock",
        "confirms the wall clock after a jump: TTL expiry, tombstone purging and write timestamps follow it immediately",
        Handler::Async(|services, _| {
            services
                .admin()
                .membership()
                .confirm_clock()
                .map(finished)
                .boxed()
        }),
    ),
    Endpoint::get(
        "/system/uptime_ms",
        "milliseconds since the process started",
        Handler::Sync(|services, _| json(milliseconds(services))),
    )
    .unprotected(),
    Endpoint::get(
        "/system/logger",
        "logger names",
        Handler::Sync(|services, _| json(names(services))),
    )
    .unprotected()
    .at_startup(),
    Endpoint::post(
        "/system/logger",
        "sets the level of all loggers",
        Handler::Sync(|services, arguments| set(services, arguments, Loggers::All)),
    )
    .at_startup()
    .with(&[LEVEL]),
    Endpoint::get(
        "/system/logger/{name}",
        "the level of a logger",
        Handler::Sync(level),
    )
    .unprotected()
    .at_startup(),
    Endpoint::post(
        "/system/logger/{name}",
        "sets the level of a logger until the next restart",
        Handler::Sync(|services, arguments| {
            set(
                services,
                arguments,
                Loggers::One(arguments.required("name")?),
            )
        }),
    )
    .at_startup()
    .with(&[LEVEL]),
];

/// Since the node has started; it does not run for 584 million years.
fn milliseconds(services: &Services) -> u64 {
    u64::try_from(services.admin().monitoring().uptime().as_millis()).unwrap_or(u64::MAX)
}

fn names(services: &Services) -> Vec<String> {
    services.log_levels.levels().into_keys().collect()
}

fn level(services: &Services, arguments: &Arguments) -> HandlerResult {
    let name = arguments.required("name")?;
    match services.log_levels.levels().get(name) {
        Some(level) => json(level),
        None => Err(unknown(services, name)),
    }
}

fn set(services: &Services, arguments: &Arguments, which: Loggers<'_>) -> HandlerResult {
    let level: LogLevel = arguments
        .required("level")?
        .parse()
        .map_err(|error: String| ApiError::bad(error))?;
    services
        .log_levels
        .set(which, level)
        .map_err(|error| unknown(services, &error.name))?;
    done()
}

fn unknown(services: &Services, name: &str) -> ApiError {
    let names = names(services);
    let near = did_you_mean(name, names.iter().map(String::as_str));
    let hint = near.map_or_else(
        || "GET /system/logger lists them".to_owned(),
        |near| format!("did you mean `{near}`?"),
    );
    ApiError::bad(format!("unknown logger `{name}`; {hint}"))
}
