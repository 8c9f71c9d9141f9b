//! Metrics for Prometheus: those of a [`NodeStatus`], written as OpenMetrics text, and their table for `docs/`.
//!
//! A scrape asks the node once for its status and writes every metric; between scrapes nothing is kept.
//!
//! OpenMetrics wants the names of counters to end with `_total`, which many of the ecosystem's do not.
//! Those keep their name and are written with the type `unknown`; they count up all the same, and `rate()` works on them.

use std::fmt::{self, Write as _};
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use node_env::metrics::{Reading, Value};
use node_env::{Deadline, Metric};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use tokio::sync::Semaphore;

use crate::error::ApiError;
use crate::operator::Operator;
use crate::rest::{HTML_HEADERS, Limits};
use crate::status::{NodeStatus, is_for_dashboards};

/// The type of the text, as Prometheus knows it.
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

const INDEX: &str =
    "<!doctype html>\n<title>Messina metrics</title><p><a href=\"/metrics\">/metrics</a></p>\n";

struct Shared {
    operator: Arc<dyn Operator>,
    limits: Limits,
    places: Semaphore,
}

/// The metrics of a node at `/metrics`, to be served or called in memory.
pub fn metrics_router(operator: Arc<dyn Operator>, limits: Limits) -> Router {
    let shared = Arc::new(Shared {
        operator,
        limits,
        places: Semaphore::new(limits.concurrent),
    });
    Router::new()
        .route("/", get(async || (HTML_HEADERS, INDEX)))
        .route("/metrics", get(scrape))
        .fallback(async || ApiError::not_found("metrics are at /metrics"))
        .with_state(shared)
}

async fn scrape(State(shared): State<Arc<Shared>>) -> Result<Response, ApiError> {
    let limits = &shared.limits;
    let Ok(_place) = shared.places.try_acquire() else {
        return Err(ApiError::busy(limits.concurrent));
    };
    let status = Deadline::after(limits.answer)
        .run(shared.operator.status())
        .await
        .map_err(|_| ApiError::timeout(limits.answer))?;
    Ok(([(CONTENT_TYPE, OPEN_METRICS)], metrics_text(status)).into_response())
}

/// The metrics of a status as OpenMetrics text.
#[must_use]
pub fn metrics_text(status: NodeStatus) -> String {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(Collected { status }));
    let mut page = String::new();
    // Writing to a string cannot fail.
    let _ = text::encode(&mut page, &registry);
    page
}

/// The metrics of a status as a table in Markdown, those with names of the ecosystem first.
#[must_use]
pub fn metrics_markdown(status: &NodeStatus) -> String {
    let of_shards = status.shards.iter().take(1);
    let of_shards = of_shards.flat_map(|shard| &shard.metrics);
    let of_shards = of_shards.map(|metric| ("shard", metric));
    let of_node = status.metrics.iter().map(|metric| ("node", metric));
    let of_levels = status
        .levels
        .iter()
        .take(1)
        .flat_map(|level| &level.metrics)
        .map(|metric| ("service level", metric));
    let mut rows: Vec<_> = of_shards.chain(of_node).chain(of_levels).collect();
    rows.sort_by_key(|(_, metric)| !is_for_dashboards(metric));
    let mut text = String::from("| metric | per | moves | what it is |\n|---|---|---|---|\n");
    for (
        per,
        Metric {
            name,
            help,
            reading,
        },
    ) in rows
    {
        let moves = match reading {
            Reading::Counter(_) => "up",
            Reading::Gauge(_) => "both ways",
            Reading::Histogram(_) => "up, in buckets",
        };
        // Writing to a string cannot fail.
        let _ = writeln!(text, "| `{name}` | {per} | {moves} | {help} |");
    }
    text
}

#[derive(Debug)]
struct Collected {
    status: NodeStatus,
}

impl Collector for Collected {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for metrics in self.status.of_shards() {
            let Some((_, metric)) = metrics.first() else {
                continue;
            };
            let mut lines = describe(&mut encoder, metric)?;
            for (shard, metric) in metrics {
                let labels = [("shard", shard)];
                write(&mut lines.encode_family(&labels)?, metric)?;
            }
        }
        let levels = &self.status.levels;
        for (index, metric) in levels
            .iter()
            .take(1)
            .flat_map(|level| &level.metrics)
            .enumerate()
        {
            let mut lines = describe(&mut encoder, metric)?;
            for (name, metric) in levels
                .iter()
                .filter_map(|level| Some((&level.name, level.metrics.get(index)?)))
            {
                let labels = [("service_level", name.as_str())];
                write(&mut lines.encode_family(&labels)?, metric)?;
            }
        }
        for metric in &self.status.metrics {
            if !matches!(
                metric.reading,
                Reading::Counter(Value::Unknown) | Reading::Gauge(Value::Unknown)
            ) {
                write(&mut describe(&mut encoder, metric)?, metric)?;
            }
        }
        Ok(())
    }
}

/// The name without the `_total` that OpenMetrics adds to counters, and the type.
fn described(metric: &Metric) -> (&'static str, MetricType) {
    match (&metric.reading, metric.name.strip_suffix("_total")) {
        (Reading::Counter(_), Some(name)) => (name, MetricType::Counter),
        (Reading::Counter(_), None) => (metric.name, MetricType::Unknown),
        (Reading::Gauge(_), _) => (metric.name, MetricType::Gauge),
        (Reading::Histogram(_), _) => (metric.name, MetricType::Histogram),
    }
}

fn describe<'e>(
    encoder: &'e mut DescriptorEncoder<'_>,
    metric: &Metric,
) -> Result<MetricEncoder<'e>, fmt::Error> {
    let (name, kind) = described(metric);
    encoder.encode_descriptor(name, metric.help, None, kind)
}

fn write(lines: &mut MetricEncoder<'_>, metric: &Metric) -> fmt::Result {
    let is_counter = matches!(described(metric), (_, MetricType::Counter));
    match &metric.reading {
        Reading::Counter(value) | Reading::Gauge(value) => match value {
            Value::Whole(count) if is_counter => {
                lines.encode_counter::<NoLabelSet, _, u64>(count, None)
            }
            Value::Fraction(measured) if is_counter => {
                lines.encode_counter::<NoLabelSet, _, u64>(measured, None)
            }
            // All others are alike but for the type, which stands above them.
            Value::Whole(count) => lines.encode_gauge(count),
            Value::Fraction(measured) => lines.encode_gauge(measured),
            Value::Unknown => Ok(()),
        },
        Reading::Histogram(histogram) => {
            let count = histogram.buckets.iter().map(|(_, count)| count).sum();
            lines.encode_histogram::<NoLabelSet>(histogram.sum, count, &histogram.buckets, None)
        }
    }
}
