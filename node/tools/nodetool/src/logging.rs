//! The commands for log levels.

use std::collections::BTreeMap;

use clap::{Arg, ArgMatches, Command};
use http::Method;

use crate::arguments::text;
use crate::client::{Client, escaped};
use crate::output::Output;

pub(crate) fn commands() -> [Command; 2] {
    [
        Command::new("getlogginglevels").about("Print the level of each logger"),
        Command::new("setlogginglevel")
            .about("Set the level of a logger until the next restart")
            .args([
                Arg::new("logger")
                    .help("As `getlogginglevels` prints it; default: ROOT, which is all of them"),
                Arg::new("level")
                    .help("ERROR, WARN, INFO, DEBUG or TRACE; default: the option log_level"),
            ]),
    ]
}

pub(crate) async fn run(
    node: &Client<'_>,
    name: &str,
    given: &ArgMatches,
) -> Result<Output, String> {
    if name == "getlogginglevels" {
        return levels(node).await;
    }
    let logger = match text(given, "logger") {
        "ROOT" | "root" | "org.apache.cassandra" => "",
        // Cassandra's components.
        "bootstrap" => "node_group0",
        "compaction" => "node_storage",
        "cql" => "node_query",
        "ring" => "node_liveness",
        "streaming" => "node_streaming",
        other => other,
    };
    let level = match text(given, "level") {
        "" => node.get("/v2/config/log_level").await?,
        level => escaped(&level.to_lowercase()),
    };
    node.change(
        Method::POST,
        &format!("/system/logger/{}?level={level}", escaped(logger)),
    )
    .await
}

async fn levels(node: &Client<'_>) -> Result<Output, String> {
    let mut levels = BTreeMap::new();
    for name in node.get::<Vec<String>>("/system/logger").await? {
        let level: String = node
            .get(&format!("/system/logger/{}", escaped(&name)))
            .await?;
        levels.insert(name, level.to_uppercase());
    }
    let row = |name: &str, level: &str| format!("{name:50}{level:>10}");
    let mut lines = vec![String::new(), row("Logger Name", "Log Level")];
    lines.extend(levels.iter().map(|(name, level)| row(name, level)));
    Ok(Output::new(lines, levels))
}
