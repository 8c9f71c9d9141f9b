//! `recovertablets`: shows the strongly consistent tablets that have lost their majority, and recovers them when forced to.

use std::collections::BTreeMap;

use clap::{ArgMatches, Command};
use http::Method;
use node_api_types::LostTablet;

use crate::arguments::flag;
use crate::client::Client;
use crate::output::{Output, table};
use crate::{data_at_risk, transactions};

const PATH: &str = "/raft/tablet_recovery";

pub(crate) fn command() -> Command {
    Command::new("recovertablets")
        .about("Recover the strongly consistent tablets that have lost their Raft majority to excluded nodes; without --force, only list them")
        .arg(flag("force", "Go on from the best replica of each; acknowledged writes that only the excluded nodes had are lost"))
        .arg(flag("dry-run", "Only say what would be recovered and what is lost, also with --force"))
}

/// The tablets that have lost their majority; with `force` they are recovered.
pub(crate) async fn request(node: &Client<'_>, force: bool) -> Result<Vec<LostTablet>, String> {
    let method = if force { Method::POST } else { Method::GET };
    Client::parse(&node.wait(method, PATH).await?)
}

/// A line for each table, and what their recovery means.
pub(crate) fn summary(lost: &[LostTablet]) -> Vec<String> {
    let mut tables = BTreeMap::<_, BTreeMap<&str, usize>>::new();
    for one in lost {
        let survivors = tables.entry((&one.keyspace, &one.table)).or_default();
        *survivors.entry(&one.survivor).or_default() += 1;
    }
    let rows = tables.into_iter().map(|((keyspace, table), survivors)| {
        let best = survivors
            .iter()
            .map(|(address, tablets)| format!("{tablets} on {address}"));
        [
            format!("{keyspace}.{table}"),
            survivors.values().sum::<usize>().to_string(),
            Vec::from_iter(best).join(", "),
        ]
    });
    let mut lines = table("  ", ["Table", "Tablets", "Best replicas"], rows);
    lines.push("Acknowledged writes to these tablets that only the excluded nodes had are lost, and writes whose outcome was unknown may appear.".to_owned());
    lines.push(data_at_risk::REPAIR_VIEWS.to_owned());
    lines
}

pub(crate) async fn run(node: &Client<'_>, given: &ArgMatches) -> Result<Output, String> {
    let force = given.get_flag("force") && !given.get_flag("dry-run");
    let lost = request(node, force).await?;
    let mut lines = if lost.is_empty() {
        let line = "No tablet has lost its majority to excluded nodes, so there is nothing to recover. \
                    If other nodes are down for good, `messina nodetool recover --all` leads through all steps.";
        vec![line.to_owned()]
    } else {
        summary(&lost)
    };
    // A node of release 0.4 cannot tell. Those that are only down may come back, and do not count.
    if let Ok(mut risk) = data_at_risk::fetch(node, &[]).await {
        if risk.nodes.iter().all(|one| one.is_excluded) {
            lines.extend(data_at_risk::without_replica(&risk));
        }
        risk.nodes.retain(|one| one.is_excluded && !lost.is_empty());
        lines.extend(risk.nodes.iter().map(data_at_risk::silence));
        lines.extend(data_at_risk::emptied(&risk));
        if lost.is_empty() && !risk.emptied.is_empty() {
            lines.push(data_at_risk::REPAIR_VIEWS.to_owned());
        }
    }
    if !lost.is_empty() {
        lines.extend(transactions::affected(node, force).await);
    }
    if force && !lost.is_empty() {
        lines.push(format!(
            "{} tablets go on from these replicas, and get their other replicas again once there are enough nodes. \
             `messina nodetool recover --all` leads through the remaining steps.",
            lost.len()
        ));
    } else if !lost.is_empty() {
        lines.push("Nothing was changed yet; --json lists the tokens of each tablet. To recover, run this command with --force alone.".to_owned());
    }
    Ok(Output::new(lines, lost))
}
