//! The client requests of all shards, by kind.

use node_api::Series;
use node_api::reports::LatencySummary;
use node_env::metrics;
use node_query::stats::{ClassStats, ErrorClass, RequestClass};
use serde_json::{Value, json};

use crate::context::MonitorContext;

pub(super) fn by_class(
    node: &MonitorContext,
) -> [(RequestClass, ClassStats); RequestClass::ALL.len()] {
    RequestClass::ALL.map(|class| {
        let mut sum = ClassStats::default();
        for shard in node.clients.stats.iter() {
            shard.add_class(class, &mut sum);
        }
        (class, sum)
    })
}

pub(super) fn report(node: &MonitorContext) -> Value {
    let (classes, mut writes) = (by_class(node), ClassStats::default());
    for (class, stats) in &classes {
        if [
            RequestClass::Write,
            RequestClass::Batch,
            RequestClass::Counter,
        ]
        .contains(class)
        {
            writes.merge(stats);
        }
    }
    let all = classes
        .iter()
        .map(|(class, stats)| (class.as_str(), stats))
        .chain([("unconditional_write", &writes)]);
    all.map(|(name, stats)| (name, json!(LatencySummary::from(&stats.latency))))
        .collect()
}

pub(super) fn series(node: &MonitorContext) -> Vec<Series> {
    let (mut latencies, mut errors) = (Vec::new(), Vec::new());
    for (class, stats) in by_class(node) {
        let kind = || ("kind", class.as_str().to_owned());
        latencies.push(Series {
            labels: vec![kind()],
            metrics: metrics! {
                /// Latency of client requests; `kind` is `read`, `scan`, `write`, `batch`, `lwt`, `counter`, `transaction`, `feed` or `other`.
                Histogram "messina_client_request_seconds" = &stats.latency,
            },
        });
        errors.extend(
            ErrorClass::ALL
                .into_iter()
                .zip(stats.errors)
                .map(|(error, count)| Series {
                    labels: vec![kind(), ("error", error.as_str().to_owned())],
                    metrics: metrics! {
                        /// Error responses; `error` is `timeout`, `unavailable`, `overloaded`, `failure`, `unauthorized`, `invalid`, `unprepared` or `server`.
                        Counter "messina_client_errors_total" = count,
                    },
                }),
        );
    }
    latencies.append(&mut errors);
    latencies
}
