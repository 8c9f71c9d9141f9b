//! `toppartitions`.

use std::collections::BTreeMap;

use clap::{Arg, ArgMatches, Command};
use http::Method;
use serde::{Deserialize, Serialize};

use crate::arguments::text;
use crate::client::{Client, escaped};
use crate::output::{Output, table};

#[derive(Deserialize, Serialize)]
struct Counted {
    table: String,
    partition: String,
    count: u64,
    error: u64,
}

pub(crate) fn command() -> Command {
    Command::new("toppartitions").about("Count the requests that this node coordinates for a while, and print the busiest partitions").args([
        Arg::new("target").num_args(0..=3).help("[KEYSPACE TABLE] [MILLISECONDS]; TABLE may be `*`; default: all tables for 10 s"),
        Arg::new("limit").short('k').default_value("10").help("Partitions to print"),
        Arg::new("capacity").short('s').default_value("256").help("Partitions that each shard counts at a time"),
        Arg::new("samplers").short('a').value_delimiter(',').ignore_case(true).value_parser(["reads", "writes"]).default_value("reads,writes").help("What to count"),
    ])
}

pub(crate) async fn run(node: &Client<'_>, given: &ArgMatches) -> Result<Output, String> {
    let values = |name| {
        given
            .get_many::<String>(name)
            .into_iter()
            .flatten()
            .map(String::as_str)
    };
    let target = match Vec::from_iter(values("target"))[..] {
        [] => ["", "", "10000"],
        [duration] => ["", "", duration],
        [keyspace, table] => [keyspace, table, "10000"],
        [keyspace, table, duration, ..] => [keyspace, table, duration],
    };
    let [keyspace, name, duration] =
        target.map(|word| escaped(if word == "*" { "" } else { word }));
    let [limit, capacity] = ["limit", "capacity"].map(|name| escaped(text(given, name)));
    let path = format!(
        "/messina/top_partitions?keyspace={keyspace}&table={name}&duration={duration}&limit={limit}&capacity={capacity}"
    );
    let mut kinds: BTreeMap<String, Vec<Counted>> =
        Client::parse(&node.wait(Method::GET, &path).await?)?;
    kinds.retain(|kind, _| {
        values("samplers").any(|sampler| sampler.to_lowercase().starts_with(kind))
    });
    let mut lines = Vec::new();
    for (kind, partitions) in &kinds {
        lines.push(format!("Frequency of {kind}s by partition:"));
        let rows = partitions.iter().map(|one| {
            // A key must not steer the terminal.
            let key = cql_types::escape_controls(&one.partition).into_owned();
            [
                one.table.clone(),
                key,
                one.count.to_string(),
                one.error.to_string(),
            ]
        });
        if partitions.is_empty() {
            lines.push("   Nothing recorded during sampling period...".to_owned());
        } else {
            lines.extend(
                table(" ", ["Table", "Partition", "Count", "+/-"], rows)
                    .iter()
                    .map(|line| format!("  {line}")),
            );
        }
        lines.push(String::new());
    }
    Ok(Output::new(lines, kinds))
}
