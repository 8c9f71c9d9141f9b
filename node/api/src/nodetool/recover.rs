//! `recover`: shows what a recovery of group 0 would do, and does it once the operator has named the dead.

use axum::http::Method;
use clap::{Arg, ArgMatches, Command};

use super::arguments::list_of;
use super::client::Client;
use super::output::{Output, table};
use crate::recovery::{RecoveryNode, RecoveryStatus};

const PATH: &str = "/raft/recovery";

pub(super) fn command() -> Command {
    Command::new("recover")
        .about("Form a new Raft group from the survivors of a lost majority; without --confirm-dead, only show the plan")
        .arg(
            Arg::new("nodes")
                .long("confirm-dead")
                .num_args(0..=1)
                .help("Comma-separated host IDs or addresses of all missing nodes, which must never run again"),
        )
}

pub(super) async fn run(node: &Client<'_>, given: &ArgMatches) -> Result<Output, String> {
    let status: RecoveryStatus = node.get(PATH).await?;
    let dead = Vec::from_iter(status.nodes.iter().filter(|one| one.state.is_none()));
    if !given.contains_id("nodes") {
        return Ok(Output::new(plan(&status, &dead), &status));
    }
    node.wait(
        Method::POST,
        &format!("{PATH}?dead_nodes={}", list_of(given, "nodes")),
    )
    .await?;
    let mut lines = vec!["Group 0 is recovered. Check recent changes of schema, roles and permissions, and repeat any that are missing.".to_owned()];
    if let Some(loss) = &status.data_loss {
        lines.push(format!("Data was at risk: {loss}. If a tablet has lost its last replica, the log of the Raft leader names it."));
        lines.push(
            "If there are strongly consistent tables, run `messina nodetool recovertablets` next."
                .to_owned(),
        );
    }
    if !dead.is_empty() {
        lines.push("To rebuild the replicas of the dead nodes, start new nodes with these options, or use `removenode --force`:".to_owned());
        lines.extend(
            dead.iter()
                .map(|one| format!("  --replace-node-first-boot {}", one.host_id)),
        );
    }
    Ok(Output::new(lines, serde_json::json!({ "excluded": dead })))
}

fn plan(status: &RecoveryStatus, dead: &[&RecoveryNode]) -> Vec<String> {
    let rows = status.nodes.iter().map(|one| {
        let best = if one.host_id == status.founder {
            " (best founder)"
        } else {
            ""
        };
        [
            one.address.clone(),
            one.host_id.clone(),
            one.state.as_deref().unwrap_or("no response").to_owned(),
            one.applied_index
                .map(|index| format!("{index}{best}"))
                .unwrap_or_default(),
        ]
    });
    let mut lines = table("  ", ["Address", "Host ID", "State", "Applied index"], rows);
    lines.push(String::new());
    if status.has_quorum {
        lines.push("Group 0 has a quorum and needs no recovery.".to_owned());
        return lines;
    }
    lines.push(
        "Group 0 has no quorum, or a node takes no part in it. Nothing was changed yet.".to_owned(),
    );
    lines.extend(
        status
            .data_loss
            .iter()
            .map(|loss| format!("Data at risk: {loss}.")),
    );
    if !dead.is_empty() {
        lines.push("Bring the missing nodes back if you can. Otherwise make sure that they never run again:".to_owned());
        lines.push("behind a partition they would go on as a second cluster, and its writes would be lost.".to_owned());
    }
    let names = Vec::from_iter(dead.iter().map(|one| one.address.as_str())).join(",");
    lines.push(
        format!("To recover, repeat this command with: --confirm-dead {names}")
            .trim_end()
            .to_owned(),
    );
    lines
}
