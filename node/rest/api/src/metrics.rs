//! Metrics for Prometheus: those of a [`NodeStatus`], written as text, and their table for `docs/`.
//!
//! A scrape asks the node once for its status and writes every metric; between scrapes nothing is kept.
//!
//! OpenMetrics wants the names of counters to end with `_total`, which many of the ecosystem's do not.
//! There they keep their name and have the type `unknown`; they count up all the same, and `rate()` works on them.

mod format;
mod markdown;

use std::fmt;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::{ACCEPT, CONTENT_TYPE, VARY};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use futures_util::future::join;
use node_env::metrics::{Reading, Value};
use node_env::{Deadline, Metric};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use tokio::sync::{Semaphore, SemaphorePermit, SetOnce};

use crate::admin::AdminApi;
use crate::aliases::with_aliases;
use crate::error::ApiError;
use crate::probes::{Probe, alive};
use crate::rest::{HTML_HEADERS, Limits};
use crate::startup::Startup;
use crate::status::{NodeStatus, Series};

pub use format::MetricsFormat;
pub use markdown::metrics_markdown;

const INDEX: &str =
    "<!doctype html>\n<title>Messina metrics</title><p><a href=\"/metrics\">/metrics</a></p>\n";

struct MetricsState {
    admin: Arc<SetOnce<Arc<dyn AdminApi>>>,
    startup: Arc<Startup>,
    limits: Limits,
    permits: Semaphore,
}

/// The metrics of a node at `/metrics`, with the probes, to be served or called in memory. The operator is set
/// when the node has started.
pub fn metrics_router(
    admin: Arc<SetOnce<Arc<dyn AdminApi>>>,
    startup: Arc<Startup>,
    limits: Limits,
) -> Router {
    let state = Arc::new(MetricsState {
        admin,
        startup,
        limits,
        permits: Semaphore::new(limits.concurrent),
    });
    Router::new()
        .route("/", get(async || (HTML_HEADERS, INDEX)))
        .route("/metrics", get(scrape))
        .route("/live", get(async || alive()))
        .route("/health", get(|state| probe(state, Probe::Health)))
        .route("/ready", get(|state| probe(state, Probe::Ready)))
        .fallback(async || ApiError::not_found("metrics are at /metrics"))
        .with_state(state)
}

impl MetricsState {
    fn permit(&self) -> Result<SemaphorePermit<'_>, ApiError> {
        let permit = self.permits.try_acquire();
        permit.map_err(|_| ApiError::busy(self.limits.concurrent))
    }
}

async fn probe(State(state): State<Arc<MetricsState>>, probe: Probe) -> Result<Response, ApiError> {
    let _permit = state.permit()?;
    Ok(probe
        .respond(state.admin.get().cloned(), state.startup.wait(), false)
        .await)
}

async fn scrape(
    State(state): State<Arc<MetricsState>>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let _permit = state.permit()?;
    let (status, series) = match state.admin.get() {
        None => (NodeStatus::starting(), Vec::new()),
        Some(admin) => Deadline::after(state.limits.request_timeout)
            .run(join(
                admin.monitoring().status(),
                admin.monitoring().series(),
            ))
            .await
            .map_err(|_| ApiError::timeout(state.limits.request_timeout))?,
    };
    let accept = headers.get_all(ACCEPT).into_iter();
    let format = MetricsFormat::negotiate(accept.filter_map(|header| header.to_str().ok()));
    let headers = [(CONTENT_TYPE, format.content_type()), (VARY, "Accept")];
    Ok((headers, metrics_text(status, series, format)).into_response())
}

/// The metrics of a status as text; renamed ones under both names.
#[must_use]
pub fn metrics_text(
    mut status: NodeStatus,
    mut series: Vec<Series>,
    format: MetricsFormat,
) -> String {
    let of_shards = status.shards.iter_mut().map(|shard| &mut shard.metrics);
    let of_levels = status.levels.iter_mut().map(|level| &mut level.metrics);
    for metrics in of_shards.chain(of_levels).chain([&mut status.metrics]) {
        *metrics = with_aliases(metrics);
    }
    let of_shards = status
        .shards
        .into_iter()
        .map(|shard| ("shard", shard.shard.to_string(), shard.metrics));
    let of_levels = status
        .levels
        .into_iter()
        .map(|level| ("service_level", level.name, level.metrics));
    series.splice(
        ..0,
        of_shards
            .chain(of_levels)
            .map(|(label, value, metrics)| Series {
                labels: vec![(label, value)],
                metrics,
            }),
    );
    let mut registry = Registry::default();
    registry.register_collector(Box::new(StatusCollector {
        series,
        unlabelled: status.metrics,
        format,
    }));
    let mut page = String::new();
    // Writing to a string cannot fail.
    let _ = match format {
        // For what is written here, the formats differ only in the end mark and in how counters are described.
        MetricsFormat::Prometheus => text::encode_registry(&mut page, &registry),
        MetricsFormat::OpenMetrics => text::encode(&mut page, &registry),
    };
    page
}

#[derive(Debug)]
struct StatusCollector {
    series: Vec<Series>,
    unlabelled: Vec<Metric>,
    format: MetricsFormat,
}

impl Collector for StatusCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for family in Series::families(&self.series) {
            for (index, metric) in family
                .iter()
                .take(1)
                .flat_map(|series| &series.metrics)
                .enumerate()
            {
                let mut lines = describe(&mut encoder, metric, self.format)?;
                for (labels, metric) in family
                    .iter()
                    .filter_map(|series| Some((&series.labels, series.metrics.get(index)?)))
                {
                    write(&mut lines.encode_family(labels)?, metric, self.format)?;
                }
            }
        }
        for metric in &self.unlabelled {
            if !matches!(
                metric.reading,
                Reading::Counter(Value::Unknown) | Reading::Gauge(Value::Unknown)
            ) {
                write(
                    &mut describe(&mut encoder, metric, self.format)?,
                    metric,
                    self.format,
                )?;
            }
        }
        Ok(())
    }
}

/// The name and the type. OpenMetrics describes a counter without its `_total`.
fn described(metric: &Metric, format: MetricsFormat) -> (&'static str, MetricType) {
    match (&metric.reading, metric.name.strip_suffix("_total")) {
        (Reading::Counter(_), _) if format == MetricsFormat::Prometheus => {
            (metric.name, MetricType::Counter)
        }
        (Reading::Counter(_), Some(name)) => (name, MetricType::Counter),
        (Reading::Counter(_), None) => (metric.name, MetricType::Unknown),
        (Reading::Gauge(_), _) => (metric.name, MetricType::Gauge),
        (Reading::Histogram(_), _) => (metric.name, MetricType::Histogram),
    }
}

fn describe<'e>(
    encoder: &'e mut DescriptorEncoder<'_>,
    metric: &Metric,
    format: MetricsFormat,
) -> Result<MetricEncoder<'e>, fmt::Error> {
    let (name, kind) = described(metric, format);
    encoder.encode_descriptor(name, metric.help, None, kind)
}

fn write(lines: &mut MetricEncoder<'_>, metric: &Metric, format: MetricsFormat) -> fmt::Result {
    // The library adds `_total` to what it writes as a counter.
    let is_counter = described(metric, format).0 != metric.name;
    match &metric.reading {
        Reading::Counter(value) | Reading::Gauge(value) => match value {
            Value::Integer(count) if is_counter => {
                lines.encode_counter::<NoLabelSet, _, u64>(count, None)
            }
            Value::Float(measured) if is_counter => {
                lines.encode_counter::<NoLabelSet, _, u64>(measured, None)
            }
            // All others are alike but for the type, which stands above them.
            Value::Integer(count) => lines.encode_gauge(count),
            Value::Float(measured) => lines.encode_gauge(measured),
            Value::Unknown => Ok(()),
        },
        Reading::Histogram(histogram) => {
            let count = histogram.buckets.iter().map(|(_, count)| count).sum();
            lines.encode_histogram::<NoLabelSet>(histogram.sum, count, &histogram.buckets, None)
        }
    }
}
