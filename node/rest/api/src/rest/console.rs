//! Serves the web console, whose files are compiled in. They hold no data of the node.

use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS,
};
use axum::response::IntoResponse as _;

use super::endpoint::{Endpoint, Handler, HandlerResult};
use crate::error::ApiError;

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/",
        "the web console",
        Handler::Sync(|_, _| file("index.html")),
    )
    .public()
    .at_startup(),
    Endpoint::get(
        "/console/{file}",
        "a script, style or licence of the console",
        Handler::Sync(|_, arguments| file(arguments.required("file")?)),
    )
    .public()
    .at_startup(),
];

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

macro_rules! files {
    ($($name:literal,)*) => {
        &[$(($name, include_str!(concat!("../../console/", $name))),)*]
    };
}

const FILES: &[(&str, &str)] = files![
    "api.js",
    "availability.js",
    "chart.js",
    "charts.js",
    "console.css",
    "dom.js",
    "failures.js",
    "format.js",
    "grid.js",
    "health.js",
    "history.js",
    "index.html",
    "login.js",
    "machines.js",
    "main.js",
    "markdown.js",
    "merge.js",
    "page-clients.js",
    "page-events.js",
    "page-keyspaces.js",
    "page-overview.js",
    "page-query.js",
    "page-reference.js",
    "page-statements.js",
    "page-tables.js",
    "page-tablets.js",
    "page-tasks.js",
    "page-warnings.js",
    "partitions.js",
    "poll.js",
    "statement-filter.js",
    "theme.js",
    "transactions.js",
    "uPlot.LICENSE.txt",
    "uPlot.iife.min.js",
    "uPlot.min.css",
    "view.js",
    "widgets.js",
];

fn file(name: &str) -> HandlerResult {
    let found = FILES.iter().find(|(known, _)| *known == name);
    let (_, content) =
        found.ok_or_else(|| ApiError::not_found("the console has no such file; it is at /"))?;
    let content_type = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/plain; charset=utf-8",
    };
    let headers = [
        (CONTENT_TYPE, content_type),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (CACHE_CONTROL, "no-cache"),
    ];
    Ok((headers, *content).into_response())
}
