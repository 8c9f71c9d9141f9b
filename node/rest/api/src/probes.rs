//! `/live`, `/health` and `/ready`, for monitors and load balancers: the status code is the answer, and the body says why.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::http::StatusCode;
use axum::http::header::CACHE_CONTROL;
use axum::response::{IntoResponse, Response};
use node_api_types::StandbyStatus;
use node_env::metrics::{Reading, Value};
use node_env::{Deadline, Metric};
use serde::Serialize;

use crate::admin::AdminApi;
use crate::status::{Health, NodeStatus, under_both_names};

/// A node whose shards do not answer within this time is neither healthy nor ready.
const TIMEOUT: Duration = Duration::from_secs(5);

const HIDDEN_PROBLEMS: &str = "Log in to see the problems of this node";

/// The question of a probe.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Probe {
    /// Can the node do all of its work?
    Health,
    /// Should clients be sent to it?
    Ready,
}

/// With `message` and `code`, as every error of REST.
#[derive(Serialize)]
struct Body {
    status: &'static str,
    ready: bool,
    #[serde(flatten, serialize_with = "under_both_names")]
    problems: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    restorable_age_seconds: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    standby: Option<StandbyStatus>,
    message: String,
    code: u16,
}

/// The age of the last time that all tables can be restored to, if a restore check has found one.
fn restorable_age_seconds(metrics: &[Metric]) -> Option<u64> {
    let gauge = |name: &str| {
        let metric = metrics.iter().find(|metric| metric.name == name)?;
        let Reading::Gauge(Value::Integer(value)) = metric.reading else {
            return None;
        };
        Some(value)
    };
    let is_known = gauge("messina_backup_restorable_timestamp_seconds")? > 0;
    gauge("messina_backup_restorable_age_seconds").filter(|_| is_known)
}

/// The response of `/live`. It asks no other thread, because a restart does not help a node that waits, replays or is overloaded.
pub(crate) fn alive() -> Response {
    ([(CACHE_CONTROL, "no-store")], Json("alive")).into_response()
}

impl Probe {
    /// Asks a node; `None` while it starts, when `wait` may say what delays it. Problems and the standby name keyspaces and
    /// tables, so they can be hidden.
    pub(crate) async fn respond(
        self,
        admin: Option<Arc<dyn AdminApi>>,
        wait: Option<String>,
        hides_problems: bool,
    ) -> Response {
        let mut status = match admin {
            None => NodeStatus {
                problems: Vec::from_iter(wait),
                ..NodeStatus::starting()
            },
            Some(admin) => Deadline::after(TIMEOUT)
                .run(admin.monitoring().status())
                .await
                .unwrap_or_else(|_| NodeStatus {
                    mode: admin.monitoring().mode(),
                    is_impaired: true,
                    problems: vec![format!(
                        "A shard has not responded for {} s",
                        TIMEOUT.as_secs()
                    )],
                    ..NodeStatus::starting()
                }),
        };
        let health = status.health();
        if hides_problems && !status.problems.is_empty() {
            status.problems = vec![HIDDEN_PROBLEMS.to_owned()];
        }
        let passes = match self {
            Self::Health => matches!(health, Health::Ok | Health::Degraded),
            Self::Ready => status.ready,
        };
        let code = if passes {
            StatusCode::OK
        } else {
            StatusCode::SERVICE_UNAVAILABLE
        };
        let problems = status.problems.iter().map(String::as_str);
        let body = Body {
            status: health.as_str(),
            ready: status.ready,
            message: Vec::from_iter([health.as_str()].into_iter().chain(problems)).join("\n"),
            restorable_age_seconds: restorable_age_seconds(&status.metrics),
            standby: status.standby.filter(|_| !hides_problems),
            problems: status.problems,
            code: code.as_u16(),
        };
        (code, [(CACHE_CONTROL, "no-store")], Json(body)).into_response()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_known_restorable_time_has_an_age() {
        let gauge = |name, value| Metric::new(name, "", Reading::Gauge(Value::Integer(value)));
        let age_with = |time: u64| {
            restorable_age_seconds(&[
                gauge("messina_backup_restorable_age_seconds", 20),
                gauge("messina_backup_restorable_timestamp_seconds", time),
            ])
        };
        assert_eq!((age_with(0), age_with(1_000)), (None, Some(20)));
    }
}
