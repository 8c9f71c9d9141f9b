//! `/v2/error_injection`: fault injection, for testing.

use std::collections::BTreeMap;

use axum::Json;
use axum::body::Bytes;
use node_api_types::Pair;
use node_env::Injections;
use node_env::injection::{Action, Parameters, PointState, UnknownPoint, names, read_settings};
use serde::Serialize;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, done, json};
use super::services::Services;
use crate::error::ApiError;

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/v2/error_injection/points",
        "all injection points, with description, enabled action and hit count",
        Handler::Sync(points),
    ).unprotected(),
    Endpoint::get(
        "/v2/error_injection/injection",
        "names of the enabled injection points",
        Handler::Sync(enabled),
    ).unprotected().at_startup(),
    Endpoint::get(
        "/v2/error_injection/injection/{name}",
        "whether an injection point is enabled, with its parameters and the values that it has published",
        Handler::Sync(one),
    ).for_any_host().at_startup(),
    Endpoint::post(
        "/v2/error_injection/injection/{name}",
        "enables an injection point; the optional body is a JSON object of string parameters",
        Handler::WithBody(enable),
    ).at_startup()
    .with(&[
        Parameter::optional("one_shot", "`true` to trigger once and then disable the point"),
        Parameter::optional("skip", "with `one_shot`, the number of hits to skip first"),
        Parameter::optional(
            "action",
            "`fail` (default), `panic`, `delay`, `await_message`, `await_own_message`, or `custom` for \
             the point's own behaviour",
        ),
        Parameter::optional("delay_ms", "with `delay`, its duration in milliseconds"),
    ]),
    Endpoint::delete(
        "/v2/error_injection/injection/{name}",
        "disables an injection point and resumes its waiters",
        Handler::Sync(|services, arguments| known(services, arguments, Injections::disable)),
    ).at_startup(),
    Endpoint::delete(
        "/v2/error_injection/injection",
        "disables all injection points",
        Handler::Sync(|services, _| {
            injections(services)?.disable_all();
            done()
        }),
    ).at_startup(),
    Endpoint::post(
        "/v2/error_injection/injection/{name}/message",
        "resumes the waiters of an enabled injection point; with `await_own_message`, only one",
        Handler::Sync(|services, arguments| known(services, arguments, Injections::message)),
    ).at_startup(),
    Endpoint::get(
        "/v2/error_injection/injection/{name}/enters",
        "hit count of an injection point since it was first enabled",
        Handler::Sync(|services, arguments| json(state(services, arguments)?.hits)),
    ).unprotected().at_startup(),
    Endpoint::post(
        "/v2/error_injection/disconnect/{ip}",
        "closes all connections to and from the node at that address; in-flight requests fail, and later ones reconnect",
        Handler::Sync(|services, arguments| {
            services.admin().membership().disconnect(arguments.required_as("ip")?);
            done()
        }),
    ),
];

fn injections(services: &Services) -> Result<&Injections, ApiError> {
    services
        .injections
        .as_ref()
        .ok_or_else(|| ApiError::not_found("error injection is not available on this node"))
}

fn unknown(error: UnknownPoint) -> ApiError {
    ApiError::bad(error.to_string())
}

fn state(services: &Services, arguments: &Arguments) -> Result<PointState, ApiError> {
    let state = injections(services)?.state(arguments.required("name")?);
    state.map_err(unknown)
}

fn known(
    services: &Services,
    arguments: &Arguments,
    act: fn(&Injections, &str) -> Result<(), UnknownPoint>,
) -> HandlerResult {
    let acted = act(injections(services)?, arguments.required("name")?);
    acted.map_err(unknown)?;
    done()
}

fn points(services: &Services, _: &Arguments) -> HandlerResult {
    #[derive(Serialize)]
    struct Listed {
        name: &'static str,
        doc: &'static str,
        action: Option<&'static str>,
        enters: u64,
    }
    let states = injections(services)?.list().into_iter();
    let listed = states.flat_map(|state| {
        names(state.point.name).map(move |name| Listed {
            name,
            doc: state.point.doc,
            action: state.action.map(Action::word),
            enters: state.hits,
        })
    });
    json(listed.collect::<Vec<_>>())
}

fn enabled(services: &Services, _: &Arguments) -> HandlerResult {
    let states = injections(services)?.list().into_iter();
    json(Vec::from_iter(states.filter_map(|state| state.enabled_as)))
}

fn one(services: &Services, arguments: &Arguments) -> HandlerResult {
    #[derive(Serialize)]
    struct State {
        enabled: bool,
        parameters: Vec<Pair<String>>,
    }
    let state = state(services, arguments)?;
    let parameters = state.parameters.into_iter();
    // Tools expect a list with an element for each place that keeps points; here the node keeps them.
    json([State {
        enabled: state.action.is_some(),
        parameters: parameters.map(|(key, value)| Pair { key, value }).collect(),
    }])
}

fn enable(services: &Services, arguments: &Arguments, body: &Bytes) -> HandlerResult {
    let (action, times) =
        read_settings(|setting| arguments.optional(setting)).map_err(ApiError::bad)?;
    let (name, parameters) = (arguments.required("name")?, parameters(body)?);
    if services.admin.initialized() {
        injections(services)?
            .enable(name, action, times, parameters)
            .map_err(unknown)?;
    } else {
        // Not all points are known yet; the end of the start refuses a name that none has.
        injections(services)?.enable_early(name, action, times, parameters);
    }
    done()
}

fn parameters(body: &Bytes) -> Result<Parameters, ApiError> {
    if body.is_empty() {
        return Ok(Parameters::new());
    }
    let Json(parameters) = Json::<BTreeMap<String, String>>::from_bytes(body).map_err(|error| {
        ApiError::bad(format!(
            "the body must be a JSON object with string values: {}",
            error.body_text()
        ))
    })?;
    Ok(parameters)
}
