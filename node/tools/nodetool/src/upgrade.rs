//! `upgrade`: how far the upgrade from the previous release is, and its finalization.

#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use clap::{ArgMatches, Command};
use http::{Method, Response, StatusCode};
use node_api_types::{Downgrade, UpgradeStage, UpgradeStatus};
use node_env::ColdSort as _;
use tokio::time::timeout;

use crate::client::Client;
use crate::output::Output;

/// It is longer than the timeout of the node, which then says why.
const STATUS_TIMEOUT: Duration = Duration::from_secs(15);

/// The node waits for its `group0_raft_op_timeout_in_ms`, which is a minute by default and at most an hour.
const FINALIZE_TIMEOUT: Duration = Duration::from_secs(3_615);

/// A list of addresses is wrapped at so many characters.
const LINE_WIDTH: usize = 100;

/// The stages that need attention come last, where a long list leaves them on the screen.
const STAGES: [(UpgradeStage, &str); 7] = [
    (
        UpgradeStage::Finalized,
        "Upgraded, with the new data format",
    ),
    (UpgradeStage::Held, "Upgraded, with a hold"),
    (UpgradeStage::Upgraded, "Upgraded, without a hold"),
    (UpgradeStage::EarlierRelease, "On an earlier release"),
    (UpgradeStage::LaterRelease, "On a later release"),
    (UpgradeStage::JoiningOrLeaving, "Joining or leaving"),
    (UpgradeStage::Unreachable, "Not responding"),
];

/// The stages that keep an upgrade from being finalized, each with its remedy.
const OBSTACLES: [(UpgradeStage, &str); 3] = [
    (
        UpgradeStage::Unreachable,
        "Start the nodes that do not respond, or remove those that are lost for good.",
    ),
    (
        UpgradeStage::JoiningOrLeaving,
        "Wait for the nodes that are joining or leaving.",
    ),
    (
        UpgradeStage::EarlierRelease,
        "Upgrade the nodes that run an earlier release, each when `messina nodetool ok-to-stop` allows it.",
    ),
];

pub(crate) fn command() -> Command {
    Command::new("upgrade")
        .about("Inspect or finalize the upgrade from the previous release")
        .subcommand_required(true)
        .subcommands([
            Command::new("status")
                .about("Print how far each node is, and whether nodes can go back to the previous release"),
            Command::new("finalize")
                .about("Enable the features of the new release, after which no node can go back; every node must confirm it"),
        ])
}

pub(crate) async fn run(node: &Client<'_>, given: &ArgMatches) -> Result<Output, String> {
    let status = match given.subcommand_name() {
        Some("status") => status(node).await?,
        Some("finalize") => finalize(node).await?,
        other => unreachable!("unknown command `upgrade {other:?}`"),
    };
    let lines = [node_lines(&status), vec![String::new()], sentences(&status)];
    Ok(Output::new(lines.concat(), status))
}

async fn status(node: &Client<'_>) -> Result<UpgradeStatus, String> {
    let sending = node.send(Method::GET, "/messina/upgrade", Bytes::new());
    let silence = |_| format!("{}:{} does not respond", node.host, node.port);
    let response = timeout(STATUS_TIMEOUT, sending).await.map_err(silence)??;
    parse(node, "status", response)
}

async fn finalize(node: &Client<'_>) -> Result<UpgradeStatus, String> {
    let sending = node.send(Method::POST, "/messina/upgrade/finalize", Bytes::new());
    let silence = |_| {
        format!(
            "{}:{} does not respond; the upgrade may be finalized, so repeat the command",
            node.host, node.port
        )
    };
    let response = timeout(FINALIZE_TIMEOUT, sending)
        .await
        .map_err(silence)??;
    let status = parse(node, "finalize", response)?;
    // The operator means the latest upgrade, which this node has no part in yet.
    if has(&status, UpgradeStage::LaterRelease) {
        return Err(format!(
            "the upgrade from release {} is finalized, but {} cannot finalize the upgrade to the later release that \
             other nodes run; upgrade it, and repeat the command",
            status.previous_release, node.host
        ));
    }
    Ok(status)
}

fn parse(
    node: &Client<'_>,
    command: &str,
    response: Response<Bytes>,
) -> Result<UpgradeStatus, String> {
    if response.status() == StatusCode::NOT_FOUND {
        return Err(format!(
            "{} runs a release without this command; ask an upgraded node: `messina nodetool -h UPGRADED upgrade {command}`",
            node.host
        ));
    }
    Client::parse(&node.body_of(response)?)
}

fn addresses(status: &UpgradeStatus, stage: UpgradeStage) -> Vec<&str> {
    let nodes = status.nodes.iter().filter(|node| node.stage == stage);
    nodes.map(|node| node.address.as_str()).collect()
}

fn has(status: &UpgradeStatus, stage: UpgradeStage) -> bool {
    status.nodes.iter().any(|node| node.stage == stage)
}

fn count_of_nodes(count: usize) -> String {
    format!("{count} node{}", if count == 1 { "" } else { "s" })
}

/// Lists the nodes by stage, so that hundreds of them fit on a screen.
fn node_lines(status: &UpgradeStatus) -> Vec<String> {
    let mut lines = Vec::new();
    for (stage, words) in STAGES {
        let mut addresses = addresses(status, stage);
        let Some(longest) = addresses.iter().map(|address| address.len()).max() else {
            continue;
        };
        addresses.cold_sort_by_key(|address| address.parse::<IpAddr>().ok());
        lines.push(format!("{words} ({}):", count_of_nodes(addresses.len())));
        for row in addresses.chunks((LINE_WIDTH / (longest + 2)).max(1)) {
            let cells = row.iter().map(|address| format!("  {address:longest$}"));
            lines.push(String::from_iter(cells).trim_end().to_owned());
        }
    }
    lines
}

/// Says whether the way back is open, what becomes of the upgrade, and what to do next.
fn sentences(status: &UpgradeStatus) -> Vec<String> {
    let mut lines = vec![way_back(status)];
    if has(status, UpgradeStage::LaterRelease) {
        lines.push(
            "This node cannot tell how far the upgrade to the later release is. \
             Run `messina nodetool upgrade status` on a node of that release."
                .to_owned(),
        );
    } else if status.is_finalized {
        lines.extend(after_finalization(status));
    } else {
        lines.extend(before_finalization(status));
    }
    lines
}

fn way_back(status: &UpgradeStatus) -> String {
    let release = &status.previous_release;
    match status.downgrade {
        Downgrade::Possible => format!("Every node can go back to release {release}."),
        Downgrade::Impossible if status.is_finalized => {
            format!("No node can go back to release {release}, because the upgrade is finalized.")
        }
        Downgrade::Impossible if has(status, UpgradeStage::LaterRelease) => format!(
            "The cluster cannot go back to release {release}, because a node runs a later release than this one."
        ),
        Downgrade::Impossible => format!(
            "The cluster cannot go back to release {release}, because a node has raised its data format."
        ),
        Downgrade::Unknown => format!(
            "It is unknown whether the nodes can go back to release {release}, because this node could not confirm its state with the others in time."
        ),
    }
}

fn after_finalization(status: &UpgradeStatus) -> Vec<String> {
    let all = [
        (
            has(status, UpgradeStage::Held) || has(status, UpgradeStage::Upgraded),
            "The upgraded nodes that lack the new data format raise theirs by themselves. \
             To wait for that, run `messina nodetool upgrade finalize`.",
        ),
        (
            has(status, UpgradeStage::EarlierRelease),
            "Upgrade the nodes that run an earlier release. They then raise their data format.",
        ),
        // The stage of such a node does not tell its data format.
        (
            has(status, UpgradeStage::Unreachable),
            "A node that does not respond must return with the new release. \
             It then raises its data format, unless it has done so.",
        ),
    ];
    let applying = all.into_iter().filter(|(applies, _)| *applies);
    applying.map(|(_, text)| text.to_owned()).collect()
}

fn before_finalization(status: &UpgradeStatus) -> Vec<String> {
    let obstacles = OBSTACLES.iter().filter(|(stage, _)| has(status, *stage));
    let remedies = Vec::from_iter(obstacles.map(|(_, remedy)| (*remedy).to_owned()));
    let verb = if remedies.is_empty() {
        "Run"
    } else {
        "After that, run"
    };
    let holders = addresses(status, UpgradeStage::Held).len();
    // These stages do not tell whether a node has a hold.
    let may_miss_holds =
        has(status, UpgradeStage::Unreachable) || has(status, UpgradeStage::JoiningOrLeaving);
    let (first, last) = match status.downgrade {
        Downgrade::Unknown => {
            return vec![
                "The other nodes may have finalized the upgrade. Start any node that does not respond, \
                 and repeat the command here or on another node."
                    .to_owned(),
            ];
        }
        Downgrade::Impossible => (
            vec!["As far as this node knows, the upgrade is not finalized yet.".to_owned()],
            Some(format!(
                "{verb} `messina nodetool upgrade finalize` to complete it."
            )),
        ),
        Downgrade::Possible if holders > 0 => {
            let at_least = if may_miss_holds { "at least " } else { "" };
            let holders = count_of_nodes(holders);
            (
                vec![format!("The upgrade is held by {at_least}{holders}.")],
                Some(format!(
                    "{verb} `messina nodetool upgrade finalize` to close the way back and enable the new features."
                )),
            )
        }
        Downgrade::Possible if remedies.is_empty() => {
            return vec![
                "No node holds the upgrade, so the cluster is about to finalize it by itself. \
                 To wait for that, run `messina nodetool upgrade finalize`."
                    .to_owned(),
            ];
        }
        Downgrade::Possible => {
            let hold = if may_miss_holds {
                "It is unknown whether the upgrade is held, because a node does not respond, or is joining or leaving."
            } else {
                "No upgraded node holds the upgrade."
            };
            let lines = [
                hold,
                "Without a hold, the cluster finalizes the upgrade by itself as soon as the last node is upgraded and responds.",
                "To keep the way back open, start every upgraded node with MESSINA_HOLD_UPGRADE=true before that.",
            ];
            (lines.map(str::to_owned).to_vec(), None)
        }
    };
    first.into_iter().chain(remedies).chain(last).collect()
}
