//! The commands for the snapshots of one node.

use std::collections::BTreeMap;

use clap::builder::NonEmptyStringValueParser;
use clap::{Arg, ArgGroup, ArgMatches, Command};
use http::Method;
use node_api_types::{Pair, SnapshotTable};
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::arguments::{flag, list_of, text};
use crate::client::{Client, escaped};
use crate::output::{Output, table};
use crate::progress::{Console, size};

const PATH: &str = "/storage_service/snapshots";

pub(crate) fn commands() -> [Command; 3] {
    // An empty variable of a script must not mean all.
    let value = |name| Arg::new(name).value_parser(NonEmptyStringValueParser::new());
    let keyspaces = || {
        value("keyspaces")
            .num_args(0..)
            .help("KEYSPACE or KEYSPACE.TABLE; default: all user keyspaces")
    };
    let tag = || {
        value("tag")
            .short('t')
            .long("tag")
            .help("Name of the snapshot")
    };
    [
        Command::new("snapshot")
            .about("Take a snapshot of this node's data")
            .args([
                keyspaces(),
                tag(),
                value("table")
                    .long("table")
                    .alias("column-family")
                    .help("A table of the one keyspace; also -cf"),
                value("kt-list")
                    .long("kt-list")
                    .conflicts_with_all(["keyspaces", "table"])
                    .help("KEYSPACE.TABLE, separated by commas; also -kt"),
                flag("skip-flush", "Leave out what is not flushed; also -sf"),
                value("ttl")
                    .long("ttl")
                    .help("Clear it after this time, such as 12h or 30d"),
            ]),
        Command::new("listsnapshots").about("Print this node's snapshots and their sizes"),
        Command::new("clearsnapshot")
            .about("Remove snapshots from this node")
            .args([keyspaces(), tag(), flag("all", "Remove all snapshots")])
            .group(ArgGroup::new("which").args(["tag", "all"]).required(true)),
    ]
}

pub(crate) async fn run(
    node: &Client<'_>,
    name: &str,
    given: &ArgMatches,
    console: Console<'_>,
) -> Result<Output, String> {
    if name == "listsnapshots" {
        return list(node).await;
    }
    let tags: Vec<String> = change(node, PATH, name, given).await?;
    let mut json = json!({"tags": tags});
    // Scripts read the tag from the line `Snapshot directory`, so the real one goes to standard error.
    if let ("snapshot", [tag]) = (name, &tags[..])
        && let Some(directory) = directory(node, tag).await
    {
        (console.write)(&format!(
            "The files are in {directory} on this node. `nodetool cluster snapshot` takes a snapshot on all nodes.\n"
        ));
        json = json!({"tags": tags, "directory": directory});
    }
    Ok(Output::new(changed_lines(name, &tags), json))
}

/// Sends the request of `snapshot` or `clearsnapshot` to a path.
pub(crate) async fn change<T: DeserializeOwned>(
    node: &Client<'_>,
    path: &str,
    name: &str,
    given: &ArgMatches,
) -> Result<T, String> {
    let [tag, tables, listed, ttl] =
        ["tag", "table", "kt-list", "ttl"].map(|name| escaped(text(given, name)));
    let keyspaces = list_of(given, "keyspaces") + &listed;
    let pairs = [("tag", tag), ("kn", keyspaces), ("cf", tables)]
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| format!("{name}={value}"));
    let path = format!("{path}?{}", Vec::from_iter(pairs).join("&"));
    let response = if name == "snapshot" {
        let path = format!("{path}&ttl={ttl}&sf={}", given.get_flag("skip-flush"));
        node.wait(Method::POST, &path).await?
    } else {
        node.wait(Method::DELETE, &path).await?
    };
    Client::parse(&response)
}

/// What `snapshot` or `clearsnapshot` prints of these tags.
pub(crate) fn changed_lines(name: &str, tags: &[String]) -> Vec<String> {
    let label = if name == "snapshot" {
        "Snapshot directory"
    } else {
        "Cleared"
    };
    let lines = tags.iter().map(|tag| format!("{label}: {tag}"));
    let none = tags.is_empty().then(|| "No snapshot matches.".to_owned());
    lines.chain(none).collect()
}

/// Where a snapshot is. It has been taken, so a node that cannot tell is no reason to fail.
async fn directory(node: &Client<'_>, tag: &str) -> Option<String> {
    let snapshots: Vec<Pair<Vec<SnapshotTable>>> = node.get(PATH).await.ok()?;
    let snapshot = snapshots.into_iter().find(|one| one.key == tag)?;
    snapshot.value.into_iter().next()?.directory
}

/// The bytes that only snapshots hold, by keyspace and table.
pub(crate) async fn bytes_by_table(
    node: &Client<'_>,
) -> Result<BTreeMap<(String, String), u64>, String> {
    let snapshots: Vec<Pair<Vec<SnapshotTable>>> = node.get(PATH).await?;
    let mut bytes = BTreeMap::new();
    for table in snapshots.into_iter().flat_map(|snapshot| snapshot.value) {
        *bytes.entry((table.keyspace, table.table)).or_default() += table.live;
    }
    Ok(bytes)
}

async fn list(node: &Client<'_>) -> Result<Output, String> {
    let snapshots: Vec<Pair<Vec<SnapshotTable>>> = node.get(PATH).await?;
    let mut lines = vec!["Snapshot Details:".to_owned()];
    if snapshots.is_empty() {
        lines.push("There are no snapshots".to_owned());
        return Ok(Output::new(lines, snapshots));
    }
    let all = || {
        snapshots
            .iter()
            .flat_map(|snapshot| snapshot.value.iter().map(|one| (&snapshot.key, one)))
    };
    let header = [
        "Snapshot name",
        "Keyspace name",
        "Column family name",
        "True size",
        "Size on disk",
        "Creation time",
        "Expiration time",
    ];
    let rows = all().map(|(tag, one)| {
        [
            tag.clone(),
            one.keyspace.clone(),
            one.table.clone(),
            size(one.live),
            size(one.total),
            time(one.created_at),
            one.expires_at.map(time).unwrap_or_default(),
        ]
    });
    lines.extend(table(" ", header, rows));
    lines.push(format!(
        "\nTotal TrueDiskSpaceUsed: {}",
        size(all().map(|(_, one)| one.live).sum())
    ));
    Ok(Output::new(lines, snapshots))
}

/// A time in milliseconds since the epoch, as listings print it.
pub(crate) fn time(millis: i64) -> String {
    let time = jiff::Timestamp::from_millisecond(millis).unwrap_or_default();
    format!("{time:.3}")
}
