//! `/v2/config`: the options that the node runs with.

use cql_suggest::did_you_mean;
use serde::Serialize;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, done, json};
use super::services::Services;
use crate::admin::{OptionKind, OptionRow};
use crate::error::ApiError;

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/v2/config",
        "all options, with value, source and description",
        Handler::Sync(options),
    )
    .unprotected()
    .private(),
    Endpoint::get(
        "/v2/config/{id}",
        "the value of an option; `null` if it is unset",
        Handler::Sync(option),
    )
    .unprotected()
    .private(),
    Endpoint::post(
        "/v2/config/{id}",
        "sets a live option until the next reload or restart",
        Handler::Sync(set),
    )
    .with(&[Parameter::required(
        "value",
        "the new value, written as in the options file",
    )]),
];

/// Whether its value may name roles, or a company's accounts and groups. A name is half of a login.
fn is_for_superusers(option: &str) -> bool {
    matches!(
        option,
        "auth_superuser_name" | "audit_logging_options" | "oidc_issuers"
    ) || option.starts_with("ldap_")
}

/// Whether the response at this path hides something from those who are no superusers.
pub(super) fn hides_values(path: &str) -> bool {
    let rest = path.trim_end_matches('/').strip_prefix("/v2/config");
    rest.is_some_and(|id| id.is_empty() || is_for_superusers(id.trim_start_matches('/')))
}

fn names_roles(row: &OptionRow) -> bool {
    match row.name.as_str() {
        "audit_logging_options" => {
            let options: serde_json::Value = serde_json::from_str(&row.value).unwrap_or_default();
            let mut lists = ["/included_users/0", "/excluded_users/0"].into_iter();
            lists.any(|first| options.pointer(first).is_some())
        }
        name => is_for_superusers(name) && row.source != "default",
    }
}

/// The options, as the sender of a request may see them.
fn rows(services: &Services, arguments: &Arguments) -> Vec<OptionRow> {
    let mut rows = services.admin().config().options();
    if services.guard.is_some() && !arguments.is_authorized {
        for row in &mut rows {
            if names_roles(row) {
                "***".clone_into(&mut row.value);
            }
        }
    }
    rows
}

/// The value of an option as JSON.
#[derive(Serialize)]
#[serde(untagged)]
enum Value {
    Number(i64),
    Flag(bool),
    Text(String),
    /// It follows from other options.
    Absent,
}

#[derive(Serialize)]
struct Listed {
    name: String,
    value: Value,
    source: String,
    doc: String,
}

fn value(row: &OptionRow) -> Value {
    if row.value.is_empty() {
        return Value::Absent;
    }
    let parsed = match row.kind {
        OptionKind::Number => row.value.parse().ok().map(Value::Number),
        OptionKind::Flag => row.value.parse().ok().map(Value::Flag),
        OptionKind::Text => None,
    };
    parsed.unwrap_or_else(|| Value::Text(row.value.clone()))
}

fn options(services: &Services, arguments: &Arguments) -> HandlerResult {
    let rows = rows(services, arguments).into_iter();
    let listed = rows.map(|row| Listed {
        value: value(&row),
        name: row.name,
        source: row.source,
        doc: row.doc,
    });
    json(listed.collect::<Vec<_>>())
}

fn option(services: &Services, arguments: &Arguments) -> HandlerResult {
    json(value(&find(services, arguments)?))
}

fn set(services: &Services, arguments: &Arguments) -> HandlerResult {
    let name = find(services, arguments)?.name;
    services
        .admin()
        .config()
        .set_option(&name, arguments.required("value")?)?;
    done()
}

fn find(services: &Services, arguments: &Arguments) -> Result<OptionRow, ApiError> {
    let id = arguments.required("id")?;
    let mut rows = rows(services, arguments);
    if let Some(found) = rows.iter().position(|row| row.name == id) {
        return Ok(rows.swap_remove(found));
    }
    let near = did_you_mean(id, rows.iter().map(|row| row.name.as_str()));
    let hint = near.map_or_else(
        || "GET /v2/config lists them".to_owned(),
        |near| format!("did you mean `{near}`?"),
    );
    Err(ApiError::not_found(format!(
        "unknown option `{id}`; {hint}"
    )))
}
