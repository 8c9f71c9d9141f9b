//! The status page: one page of HTML without scripts, and the same as JSON.

use std::fmt::{Display, Write};
use std::time::Duration;

use axum::http::HeaderName;
use axum::http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::response::IntoResponse;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use node_env::Metric;
use node_env::metrics::{Histogram, Reading, Value};

use super::arguments::Arguments;
use super::cross_site::foreign_host;
use super::endpoint::{Endpoint, Handler, HandlerResult, json};
use super::services::Services;
use crate::admin::{self, AdminError, Identity, Keyspace, KeyspaceOwner, Liveness, Membership};
use crate::aliases::current_name;
use crate::status::{NodeStatus, has_scylla_name};

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/status",
        "the status page: all counters of this node, without scripts",
        Handler::Async(status_page),
    )
    .unprotected(),
    Endpoint::get(
        "/messina/status",
        "mode, problems and all metrics, as JSON",
        Handler::Async(status_json),
    )
    .unprotected(),
];

/// Headers of a page that runs nothing and loads nothing.
pub(crate) const HTML_HEADERS: [(HeaderName, &str); 3] = [
    (CONTENT_TYPE, "text/html; charset=utf-8"),
    (
        CONTENT_SECURITY_POLICY,
        "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'",
    ),
    (CACHE_CONTROL, "no-store"),
];

const STYLE: &str = "body{font:15px/1.5 system-ui,sans-serif;margin:2em auto;max-width:70em;padding:0 1em;color:#222}\
h1{font-size:1.5em}h2{font-size:1.15em;margin-top:1.6em}table{border-collapse:collapse}\
td,th{padding:.15em 1em .15em 0;text-align:left;vertical-align:top}th{font-weight:600;color:#555}\
td.n,th.n{text-align:right;font-variant-numeric:tabular-nums}.bad{color:#b00020;font-weight:600}";

/// Scripts read it under any host name, but only a known one is told which roles are connected.
fn status_json(services: &Services, arguments: &Arguments) -> BoxFuture<'static, HandlerResult> {
    // Without an authenticator, no client has a role.
    let known = services.guard.as_ref().and(services.host_names.as_deref());
    let hides_roles = foreign_host(&arguments.uri, &arguments.headers, known).is_some();
    let respond = move |mut status: NodeStatus| {
        for level in &mut status.levels {
            if hides_roles && !level.connections.is_empty() {
                level.connections = [("***".to_owned(), level.connections.values().sum())].into();
            }
        }
        json(status)
    };
    services.admin().monitoring().status().map(respond).boxed()
}

fn status_page(services: &Services, _: &Arguments) -> BoxFuture<'static, HandlerResult> {
    let identity = services.admin().monitoring().identity();
    let keyspaces = services.admin().ring().keyspaces();
    let nodes = services.admin().ring().endpoints();
    let uptime = services.admin().monitoring().uptime();
    let status = services.admin().monitoring().status();
    async move {
        let status = status.await;
        let mut page = Page::new();
        page.node(&status, uptime, &identity);
        page.problems(&status.problems);
        page.nodes(&nodes.unwrap_or_default());
        page.keyspaces(keyspaces);
        page.metrics(&status);
        Ok((HTML_HEADERS, page.finish()).into_response())
    }
    .boxed()
}

/// A page as it grows. Text from outside goes in escaped.
struct Page {
    html: String,
}

impl Page {
    fn new() -> Self {
        let html = format!(
            "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\"><title>Messina</title>\
             <style>{STYLE}</style></head><body>\n"
        );
        Self { html }
    }

    fn finish(mut self) -> String {
        self.html.push_str(
            "<p><a href=\"/\">Console</a>, <a href=\"/messina/status\">Status as JSON</a>, \
             <a href=\"/api-doc/\">REST API</a>, <a href=\"/v2/config\">Options</a>, \
             <a href=\"/limits\">Limits</a>.</p>\n</body></html>\n",
        );
        self.html
    }

    fn node(
        &mut self,
        status: &NodeStatus,
        uptime: Duration,
        identity: &Result<Identity, AdminError>,
    ) {
        match identity {
            Ok(node) => self.heading(
                "h1",
                format_args!("Node {} in cluster {}", node.address, node.cluster_name),
            ),
            Err(_) => self.heading("h1", "Messina"),
        }
        self.html.push_str("<table>\n");
        self.row("State", status.mode.as_str());
        self.row("Health", status.health().as_str());
        if let Some(standby) = &status.standby {
            self.row("Standby", &standby.summary);
        }
        self.row("Uptime", duration(uptime));
        match identity {
            Ok(node) => {
                self.row("Version", &node.program_version);
                self.row(
                    "CQL address",
                    format_args!("{}, port {}", node.native.0, node.native.1),
                );
                if let Some(url) = &node.metrics {
                    self.row("Metrics", url);
                }
                self.row("Host ID", &node.host_id);
                self.row("Schema version", &node.schema_version);
            }
            Err(error) => self.row("Details unavailable", error),
        }
        self.html.push_str("</table>\n");
    }

    fn problems(&mut self, problems: &[String]) {
        for problem in problems {
            let problem = escape(problem);
            self.put(format_args!("<p class=\"bad\">{problem}</p>\n"));
        }
    }

    fn nodes(&mut self, nodes: &[admin::Endpoint]) {
        if nodes.is_empty() {
            return;
        }
        self.heading("h2", "Nodes");
        self.html.push_str(
            "<table>\n<tr><th>Address</th><th>Status</th><th>Data center</th><th>Rack</th><th>Host ID</th></tr>\n",
        );
        for node in nodes {
            let (class, status) = match node.liveness {
                Liveness::Down if node.membership == Membership::Excluded => {
                    (" class=\"bad\"", "EXCLUDED")
                }
                Liveness::Down => (" class=\"bad\"", "DOWN"),
                Liveness::Up if node.membership == Membership::Joining => ("", "JOINING"),
                Liveness::Up if node.membership == Membership::Leaving => ("", "LEAVING"),
                Liveness::Up => ("", "UP"),
            };
            let [data_center, rack, id] =
                [&node.data_center, &node.rack, &node.host_id].map(escape);
            self.put(format_args!(
                "<tr{class}><td>{}</td><td>{status}</td><td>{data_center}</td><td>{rack}</td><td>{id}</td></tr>\n",
                node.address
            ));
        }
        self.html.push_str("</table>\n");
    }

    /// Every metric under its own name: a column for each shard, then the node.
    fn metrics(&mut self, status: &NodeStatus) {
        self.heading("h2", "Shard metrics");
        self.html.push_str("<table>\n<tr><th></th>");
        for shard in &status.shards {
            self.put(format_args!("<th class=\"n\">{}</th>", shard.shard));
        }
        self.html.push_str("</tr>\n");
        for metrics in status.of_shards() {
            let metrics: Vec<&Metric> = metrics.into_iter().map(|(_, metric)| metric).collect();
            self.metric(&metrics);
        }
        self.html.push_str("</table>\n");
        self.heading("h2", "Node metrics");
        self.html.push_str("<table>\n");
        for metric in &status.metrics {
            self.metric(&[metric]);
        }
        self.html.push_str("</table>\n");
    }

    /// A line with what a metric means and its readings; its name shows when the pointer rests there.
    fn metric(&mut self, readings: &[&Metric]) {
        let Some(metric) = readings.first().filter(|one| !has_scylla_name(one)) else {
            return;
        };
        let help = escape(metric.help);
        self.put(format_args!(
            "<tr title=\"{}\"><th>{help}</th>",
            current_name(metric.name)
        ));
        for metric in readings {
            self.put(format_args!(
                "<td class=\"n\">{}</td>",
                format_reading(metric)
            ));
        }
        self.html.push_str("</tr>\n");
    }

    fn keyspaces(&mut self, keyspaces: Result<Vec<Keyspace>, AdminError>) {
        self.heading("h2", "Keyspaces");
        let keyspaces = keyspaces.unwrap_or_default().into_iter();
        let mut own = keyspaces
            .filter(|keyspace| keyspace.owner == KeyspaceOwner::User)
            .peekable();
        if own.peek().is_none() {
            self.html.push_str("<p>No user keyspaces.</p>\n");
            return;
        }
        self.html.push_str("<table>\n");
        for keyspace in own {
            self.row(&keyspace.name, keyspace.tables.join(", "));
        }
        self.html.push_str("</table>\n");
    }

    fn heading(&mut self, tag: &str, text: impl Display) {
        let text = escape(text);
        self.put(format_args!("<{tag}>{text}</{tag}>\n"));
    }

    fn row(&mut self, name: &str, value: impl Display) {
        let (name, value) = (escape(name), escape(value));
        self.put(format_args!("<tr><th>{name}</th><td>{value}</td></tr>\n"));
    }

    fn put(&mut self, text: std::fmt::Arguments<'_>) {
        // Writing to a string cannot fail.
        let _ = self.html.write_fmt(text);
    }
}

/// A reading for readers, in the unit that the metric's name ends with.
fn format_reading(metric: &Metric) -> String {
    let unit = metric.name.strip_suffix("_total").unwrap_or(metric.name);
    match &metric.reading {
        Reading::Counter(value) | Reading::Gauge(value) => match value {
            Value::Integer(count) if unit.ends_with("_bytes") => bytes(*count),
            Value::Integer(count) if unit.ends_with("_seconds") => format!("{count} s"),
            Value::Integer(count) => count.to_string(),
            Value::Float(measured) if unit.ends_with("_seconds") => format!("{measured:.1} s"),
            Value::Float(measured) => format!("{measured:.1}"),
            Value::Unknown => "unknown".to_owned(),
        },
        Reading::Histogram(times) => quantiles(times),
    }
}

/// The p50 and p99 latencies, as the upper bounds of their buckets.
fn quantiles(times: &Histogram) -> String {
    let total: u64 = times.buckets.iter().map(|(_, requests)| requests).sum();
    let below = |percent: u64| {
        let mut seen = 0;
        let mut buckets = times.buckets.iter();
        let bucket = buckets.find(|(_, requests)| {
            seen += *requests;
            seen * 100 >= total * percent
        });
        match bucket {
            Some((end, _)) if *end < 0.001 => format!("{:.0} µs", end * 1e6),
            Some((end, _)) if *end < 1.0 => format!("{:.1} ms", end * 1e3),
            Some((end, _)) if end.is_finite() => format!("{end:.0} s"),
            _ => "∞".to_owned(),
        }
    };
    match total {
        0 => "no samples".to_owned(),
        _ => format!("p50 ≤ {}, p99 ≤ {}", below(50), below(99)),
    }
}

fn escape(text: impl Display) -> String {
    let mut escaped = String::new();
    for letter in text.to_string().chars() {
        match letter {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            '\'' => escaped.push_str("&#39;"),
            other => escaped.push(other),
        }
    }
    escaped
}

/// Bytes for readers: `512 B`, `1.5 MiB`.
fn bytes(count: u64) -> String {
    const UNITS: [&str; 4] = ["KiB", "MiB", "GiB", "TiB"];
    if count < 1_024 {
        return format!("{count} B");
    }
    let mut tenths = count.saturating_mul(10) / 1_024;
    let mut unit = "KiB";
    for larger in UNITS.into_iter().skip(1) {
        if tenths < 10_240 {
            break;
        }
        (tenths, unit) = (tenths / 1_024, larger);
    }
    format!("{}.{} {unit}", tenths / 10, tenths % 10)
}

/// A time for readers: `3 d 4 h`, `5 m 6 s`.
fn duration(time: Duration) -> String {
    let seconds = time.as_secs();
    let (minutes, hours, days) = (seconds / 60, seconds / 3_600, seconds / 86_400);
    match (days, hours, minutes) {
        (1.., _, _) => format!("{days} d {} h", hours % 24),
        (0, 1.., _) => format!("{hours} h {} m", minutes % 60),
        (0, 0, 1..) => format!("{minutes} m {} s", seconds % 60),
        (0, 0, 0) => format!("{seconds} s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_for_readers() {
        let format_reading = [0, 1_023, 1_024, 1_536, 1 << 20, 5 << 40, u64::MAX].map(bytes);
        let expected = ["0 B", "1023 B", "1.0 KiB", "1.5 KiB", "1.0 MiB", "5.0 TiB"];
        assert_eq!(format_reading[..6], expected);
        let format_reading =
            [0, 61, 3_660, 180_000].map(|seconds| duration(Duration::from_secs(seconds)));
        assert_eq!(format_reading, ["0 s", "1 m 1 s", "1 h 1 m", "2 d 2 h"]);
    }

    #[test]
    fn text_from_outside_is_escaped() {
        assert_eq!(
            escape("<a href=\"x\">&'"),
            "&lt;a href=&quot;x&quot;&gt;&amp;&#39;"
        );
    }
}
