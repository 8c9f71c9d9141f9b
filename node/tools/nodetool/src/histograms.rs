//! `tablehistograms` and `proxyhistograms`, with Cassandra's columns. One that Messina does not measure shows NaN.

use std::collections::BTreeMap;

use clap::{Arg, ArgMatches, Command};
use node_api_types::reports::LatencySummary;
use serde_json::{Value, json};

use crate::arguments::text;
use crate::client::Client;
use crate::output::Output;
use crate::table_stats::fetch;

const MICROS: &str = "(micros)";

pub(crate) fn commands() -> [Command; 2] {
    [
        Command::new("tablehistograms")
            .alias("cfhistograms")
            .about("Print the latency percentiles of tables on this node's replicas")
            .args([
                Arg::new("keyspace").help("`keyspace` or `keyspace.table`; default: all"),
                Arg::new("table").help("A table of that keyspace"),
            ]),
        Command::new("proxyhistograms")
            .about("Print the latency percentiles of the requests that this node coordinated"),
    ]
}

/// Each column has a heading and a unit.
fn percentiles(
    title: &str,
    width: usize,
    columns: &[(&str, &str, Option<&LatencySummary>)],
) -> Vec<String> {
    let mut lines = [
        "Percentile",
        "",
        "50%",
        "75%",
        "95%",
        "98%",
        "99%",
        "Min",
        "Max",
    ]
    .map(|label| format!("{label:10}"));
    for (heading, unit, latency) in columns {
        // Cassandra shows 0 without requests.
        let values = latency.map_or([f64::NAN; 7], |of| {
            [of.p50, of.p75, of.p95, of.p98, of.p99, of.min, of.max].map(Option::unwrap_or_default)
        });
        let cells = [*heading, *unit]
            .map(str::to_owned)
            .into_iter()
            .chain(values.map(|value| format!("{value:.2}")));
        for (line, cell) in lines.iter_mut().zip(cells) {
            line.push_str(&format!("{cell:>width$}"));
        }
    }
    [format!("{title} histograms")]
        .into_iter()
        .chain(lines)
        .chain([String::new()])
        .collect()
}

pub(crate) async fn of_tables(node: &Client<'_>, given: &ArgMatches) -> Result<Output, String> {
    let name = [text(given, "keyspace"), text(given, "table")].join(".");
    let tables = fetch(node, name.trim_end_matches('.')).await?;
    let lines = tables.iter().flat_map(|table| {
        let columns = [
            ("Read Latency", MICROS, Some(&table.local_reads)),
            ("Write Latency", MICROS, Some(&table.local_writes)),
            ("SSTables", "", None),
            ("Partition Size", "(bytes)", None),
            ("Cell Count", "", None),
        ];
        percentiles(&format!("{}/{}", table.keyspace, table.table), 18, &columns)
    });
    let json = tables.iter().map(|table| {
        (
            format!("{}.{}", table.keyspace, table.table),
            json!({ "read": table.local_reads, "write": table.local_writes }),
        )
    });
    Ok(Output::new(lines, Value::from_iter(json)))
}

pub(crate) async fn of_coordinator(node: &Client<'_>) -> Result<Output, String> {
    let kinds: BTreeMap<String, LatencySummary> = node.get("/messina/requests").await?;
    let columns = [
        ("Read Latency", MICROS, kinds.get("read")),
        ("Write Latency", MICROS, kinds.get("unconditional_write")),
        ("Range Latency", MICROS, kinds.get("scan")),
        ("CAS Read Latency", MICROS, None),
        ("CAS Write Latency", MICROS, kinds.get("lwt")),
        ("View Write Latency", MICROS, None),
    ];
    Ok(Output::new(percentiles("proxy", 19, &columns), &kinds))
}
