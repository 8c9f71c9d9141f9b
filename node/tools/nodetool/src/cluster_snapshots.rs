//! The commands for the snapshots of all nodes: those for one node, as subcommands of `cluster`.

use clap::{ArgMatches, Command};
use http::Method;
use node_api_types::{ClusterSnapshotChange, ClusterSnapshots};

use crate::client::Client;
use crate::output::{Output, table};
use crate::progress::{Console, size};
use crate::snapshots::{self, change, changed_lines, time};

const PATH: &str = "/messina/snapshots";

pub(crate) fn commands() -> [Command; 3] {
    let [take, list, clear] = snapshots::commands();
    [
        take.about("Take a snapshot on all nodes, under one tag"),
        list.about("Print the snapshots of all nodes, and how many nodes have each"),
        clear.about("Remove snapshots from all nodes"),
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
    let done: ClusterSnapshotChange = change(node, PATH, name, given).await?;
    if let Some(warning) = &done.warning {
        (console.write)(&format!("warning: {warning}\n"));
    }
    let lines = match (name, &done.tags[..]) {
        ("snapshot", [tag]) => vec![format!(
            "Took snapshot {tag} on {} of {0} nodes.",
            done.nodes
        )],
        _ => changed_lines(name, &done.tags),
    };
    Ok(Output::new(lines, done))
}

async fn list(node: &Client<'_>) -> Result<Output, String> {
    let all: ClusterSnapshots = Client::parse(&node.wait(Method::GET, PATH).await?)?;
    let header = [
        "Snapshot name",
        "Keyspace name",
        "Column family name",
        "Nodes",
        "True size",
        "Size on disk",
        "Creation time",
        "Expiration time",
    ];
    let rows = all.tables.iter().map(|one| {
        [
            one.tag.clone(),
            one.table.keyspace.clone(),
            one.table.table.clone(),
            format!("{}/{}", one.nodes, all.nodes),
            size(one.table.live),
            size(one.table.total),
            time(one.table.created_at),
            one.table.expires_at.map(time).unwrap_or_default(),
        ]
    });
    let mut lines = vec!["Snapshot Details:".to_owned()];
    if all.tables.is_empty() {
        lines.push("There are no snapshots".to_owned());
    } else {
        lines.extend(table(" ", header, rows));
        let live = all.tables.iter().map(|one| one.table.live);
        let live = size(live.fold(0, u64::saturating_add));
        lines.push(format!("\nTotal TrueDiskSpaceUsed: {live}"));
    }
    if all.failures.is_empty() {
        return Ok(Output::new(lines, all));
    }
    lines.push("\nThis list lacks the snapshots of:".to_owned());
    lines.extend(all.failures);
    Err(lines.join("\n"))
}
