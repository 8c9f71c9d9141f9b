//! `/messina/counters`: the counters and gauges of this node with their descriptions, for the console.

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use node_env::Metric;
use node_env::metrics::{Reading, Value as Number};
use serde_json::{Value, json};

use super::endpoint::{self, HandlerResult};
use super::services::Services;
use crate::aliases::current_name;
use crate::status::has_scylla_name;

pub(super) fn respond(services: &Services) -> BoxFuture<'static, HandlerResult> {
    let status = services.admin().monitoring().status();
    let list = async move {
        let status = status.await;
        let of_node = status
            .metrics
            .iter()
            .filter_map(|metric| row("node", &[metric]));
        let of_shards = status.of_shards().filter_map(|shards| {
            row(
                "shard",
                &Vec::from_iter(shards.into_iter().map(|(_, metric)| metric)),
            )
        });
        endpoint::json(Value::from_iter(of_node.chain(of_shards)))
    };
    list.boxed()
}

/// One metric with its value on the node or on each shard. A histogram, or a name that repeats others, has no row.
fn row(scope: &str, readings: &[&Metric]) -> Option<Value> {
    let metric = readings.first().filter(|metric| !has_scylla_name(metric))?;
    let values = readings.iter().map(|one| match one.reading {
        Reading::Counter(number) | Reading::Gauge(number) => Some(match number {
            Number::Integer(value) => json!(value),
            Number::Float(value) => json!(value),
            Number::Unknown => Value::Null,
        }),
        Reading::Histogram(_) => None,
    });
    Some(json!({
        "name": current_name(metric.name),
        "description": metric.help,
        "scope": scope,
        "values": values.collect::<Option<Vec<_>>>()?,
    }))
}
