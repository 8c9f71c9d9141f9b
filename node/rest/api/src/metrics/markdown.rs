//! Generates `docs/reference/metrics.md`.

use std::fmt::Write as _;

use node_env::Metric;
use node_env::metrics::Reading;

use crate::aliases::current_name;
use crate::status::{NodeStatus, Series, has_scylla_name};

const INTRODUCTION: &str = "\
# Metrics

Generated from the metric declarations in the code; do not edit.

A node serves its metrics at `http://127.0.0.1:9180/metrics` (options `prometheus_address` and `prometheus_port`), or [with TLS](../operations/security.md#tls-for-rest-the-console-and-metrics) if `prometheus_encryption_options` is enabled.
The format is Prometheus text 0.0.4, or OpenMetrics 1.0.0 if the `Accept` header prefers it.
`GET /messina/status` of the [REST API](rest-api.md) returns those of shards, node and service levels as JSON.
For a scrape configuration and alert rules, see [monitoring](../operations/monitoring.md).
The [glossary](glossary.md) explains terms such as postings, offload threads and the lists of a vector index.

- Counters restart at 0 with the process.
- During startup, only `messina_ready`, `scylla_node_operation_mode` and `scylla_raft_group0_status` are exported.
- A metric whose value is unavailable is omitted.
";

const SCYLLA: &str = "
## ScyllaDB names

These metrics use ScyllaDB's names and have the meaning given here; those of a shard have the label `shard`.
They are too few for ScyllaDB's dashboards to work.
A counter whose name does not end in `_total` has the type `unknown` in OpenMetrics; `rate()` still works on it.
";

const RENAMED: &str = "
## Former names

These metrics were renamed. Both names are exported, with the same labels and value.

| former name | current name |
|---|---|
";

/// The reference page for the metrics of a status.
#[must_use]
pub fn metrics_markdown(status: &NodeStatus, series: &[Series]) -> String {
    let shard = status
        .shards
        .first()
        .map_or(&[][..], |shard| &shard.metrics);
    let level = status
        .levels
        .first()
        .map_or(&[][..], |level| &level.metrics);
    let all = || shard.iter().chain(&status.metrics).chain(level);

    let mut page = String::from(INTRODUCTION);
    for (heading, labels, metrics) in [
        ("Per shard", "Label: `shard`, from 0.", shard),
        ("Per node", "No labels.", &status.metrics),
        ("Per service level", "Label: `service_level`.", level),
    ] {
        // Writing to a string cannot fail.
        _ = writeln!(page, "\n## {heading}\n\n{labels}");
        table(
            &mut page,
            metrics.iter().filter(|metric| !has_scylla_name(metric)),
        );
    }
    for first in Series::families(series).filter_map(<[Series]>::first) {
        let labels = Vec::from_iter(first.label_names());
        _ = writeln!(
            page,
            "\n## Per {}\n\nLabels: `{}`.",
            labels.join(" and "),
            labels.join("`, `")
        );
        table(&mut page, first.metrics.iter());
    }
    page.push_str(SCYLLA);
    table(&mut page, all().filter(|metric| has_scylla_name(metric)));
    page.push_str(RENAMED);
    for Metric { name, .. } in all().filter(|metric| current_name(metric.name) != metric.name) {
        _ = writeln!(page, "| `{name}` | `{}` |", current_name(name));
    }
    page
}

fn table<'m>(page: &mut String, metrics: impl Iterator<Item = &'m Metric>) {
    page.push_str("\n| metric | type | description |\n|---|---|---|\n");
    for metric in metrics {
        let kind = match metric.reading {
            Reading::Counter(_) => "counter",
            Reading::Gauge(_) => "gauge",
            Reading::Histogram(_) => "histogram",
        };
        _ = writeln!(
            page,
            "| `{}` | {kind} | {} |",
            current_name(metric.name),
            metric.help
        );
    }
}
