//! `recovertablets`: shows the strongly consistent tablets that have lost their majority, and recovers them when forced to.

use axum::http::Method;
use clap::{ArgMatches, Command};

use super::arguments::flag;
use super::client::Client;
use super::output::{Output, table};
use crate::recovery::LostTablet;

const PATH: &str = "/raft/tablet_recovery";

pub(super) fn command() -> Command {
    Command::new("recovertablets")
        .about("Recover the strongly consistent tablets that have lost their Raft majority to excluded nodes; without --force, only list them")
        .arg(flag("force", "Go on from the best replica of each; acknowledged writes that only the excluded nodes had are lost"))
}

pub(super) async fn run(node: &Client<'_>, given: &ArgMatches) -> Result<Output, String> {
    let force = given.get_flag("force");
    let lost: Vec<LostTablet> = Client::parse(
        &node
            .wait(if force { Method::POST } else { Method::GET }, PATH)
            .await?,
    )?;
    if lost.is_empty() {
        let line = "No tablet has lost its majority to excluded nodes, so there is nothing to recover. \
                    If other nodes are down for good, exclude them with `removenode --force ID --ignore-dead-nodes OTHER_IDS`, and repeat this command.";
        return Ok(Output::new(vec![line.to_owned()], lost));
    }
    let rows = lost.iter().map(|one| {
        [
            format!("{}.{}", one.keyspace, one.table),
            one.first_token.to_string(),
            one.last_token.to_string(),
            one.survivor.clone(),
        ]
    });
    let mut lines = table(
        "  ",
        ["Table", "First token", "Last token", "Best replica"],
        rows,
    );
    lines.push(String::new());
    lines.push("Acknowledged writes to these tokens that only the excluded nodes had are lost, and writes whose outcome was unknown may appear.".to_owned());
    lines.push(if force {
        format!(
            "{} tablets go on from these replicas, and get their other replicas again once there are enough nodes.",
            lost.len()
        )
    } else {
        "Nothing was changed yet. To recover, repeat this command with --force.".to_owned()
    });
    Ok(Output::new(lines, lost))
}
