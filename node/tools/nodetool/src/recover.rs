//! `recover`: shows what a recovery of group 0 would do, and does it once the operator has named the dead.

use std::collections::BTreeMap;

use clap::{Arg, ArgMatches, Command};
use http::Method;
use node_api_types::{DataAtRisk, RecoveryNode, RecoveryStatus};
use serde::Serialize;

use crate::arguments::{flag, list_of, text};
use crate::client::Client;
use crate::data_at_risk;
use crate::output::{Output, table};
use crate::placement::host_ids_by_name;
use crate::progress::Console;

const PATH: &str = "/raft/recovery";

pub(crate) fn command() -> Command {
    Command::new("recover")
        .about("Form a new Raft group from the survivors of a lost majority; without --confirm-dead, only show the plan")
        .arg(
            Arg::new("nodes")
                .long("confirm-dead")
                .num_args(0..=1)
                .help("Comma-separated host IDs, addresses or names of all missing nodes, which must never run again"),
        )
        .arg(flag("all", "Take all steps to a healthy cluster, as far as possible; exits with 1 and says what to do if it needs you, and can be repeated"))
        .arg(flag("remove-dead", "Remove the dead nodes instead of waiting for their replacements, also if keyspaces then have fewer replicas").requires("all"))
        .arg(flag("dry-run", "Only say what would be done and what is lost, also with --confirm-dead"))
}

/// The members as a node finds them, and what is lost with the missing ones.
#[derive(Serialize)]
pub(crate) struct Situation {
    #[serde(flatten)]
    pub(crate) status: RecoveryStatus,
    /// `None` if the node is of release 0.4, or too far behind to know all members.
    pub(crate) data_at_risk: Option<DataAtRisk>,
    #[serde(skip)]
    host_ids: BTreeMap<String, String>,
}

impl Situation {
    pub(crate) async fn fetch(node: &Client<'_>) -> Result<Self, String> {
        let mut situation = Self {
            status: node.get(PATH).await?,
            data_at_risk: None,
            host_ids: host_ids_by_name(node).await,
        };
        let missing = Vec::from_iter(situation.missing().map(|one| one.host_id.as_str()));
        let risk = data_at_risk::fetch(node, &missing).await;
        situation.data_at_risk = risk.ok();
        Ok(situation)
    }

    /// The members that do not respond, and are not excluded.
    pub(crate) fn missing(&self) -> impl Iterator<Item = &RecoveryNode> {
        self.status.nodes.iter().filter(|one| one.state.is_none())
    }

    /// What is lost with them.
    pub(crate) fn risk(&self) -> Vec<String> {
        match &self.data_at_risk {
            Some(risk) => data_at_risk::describe(risk),
            None => Vec::from_iter(
                self.status
                    .data_loss
                    .iter()
                    .map(|loss| format!("Data at risk: {loss}.")),
            ),
        }
    }

    /// The members, and what is at stake.
    pub(crate) fn plan(&self) -> Vec<String> {
        let status = &self.status;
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
        } else {
            lines.push(
                "Group 0 has no quorum, or a node takes no part in it. Nothing was changed yet."
                    .to_owned(),
            );
            lines.push("A recovery loses the changes of schema, roles and permissions that no survivor has applied.".to_owned());
            lines.push("Start all survivors first, and recover once: survivors that are recovered apart form two clusters, which cannot merge.".to_owned());
        }
        lines.extend(self.risk());
        if self.missing().next().is_some() {
            lines.push("Bring the missing nodes back if you can. Otherwise make sure that they never run again:".to_owned());
            lines.push("behind a partition they would go on as a second cluster, and its writes would be lost.".to_owned());
        }
        lines
    }

    /// Why `--confirm-dead` does not name just the missing members. Other names may be those of excluded nodes.
    pub(crate) fn check_names(&self, given: &ArgMatches) -> Result<(), String> {
        let is_named = |one: &RecoveryNode| {
            let mut names = text(given, "nodes").split(',').map(str::trim);
            names.any(|name| {
                name == one.address
                    || name.eq_ignore_ascii_case(&one.host_id)
                    || self.host_ids.get(name) == Some(&one.host_id)
            })
        };
        let mut nodes = self.status.nodes.iter();
        match nodes.find(|one| is_named(one) == one.state.is_some()) {
            None => Ok(()),
            Some(one) if is_named(one) => Err(format!(
                "node {} is named as dead, and is still up",
                one.address
            )),
            Some(one) => Err(format!(
                "node {} does not respond, and is not named as dead",
                one.address
            )),
        }
    }

    /// Has the survivors form a new group.
    pub(crate) async fn regroup(
        &self,
        node: &Client<'_>,
        given: &ArgMatches,
        console: Console<'_>,
    ) -> Result<(), String> {
        let survivors = self.status.nodes.iter().filter(|one| one.state.is_some());
        let survivors = Vec::from_iter(survivors.map(|one| one.address.as_str())).join(", ");
        if !self.status.has_quorum {
            (console.write)(&format!(
                "waiting: for {survivors} to stop hearing the dead nodes, and to install the tables of the new group\n"
            ));
        }
        let path = format!("{PATH}?dead_nodes={}", list_of(given, "nodes"));
        node.wait(Method::POST, &path).await.map(drop)
    }
}

/// What to do after group 0 is recovered.
pub(crate) const RECOVERED: &str = "Group 0 is recovered. Check recent changes of schema, roles and permissions, and repeat any that are missing.";

pub(crate) async fn run(
    node: &Client<'_>,
    given: &ArgMatches,
    console: Console<'_>,
) -> Result<Output, String> {
    let situation = Situation::fetch(node).await?;
    if !given.contains_id("nodes") || given.get_flag("dry-run") {
        let mut lines = situation.plan();
        lines.extend(advice(&situation, given));
        return Ok(Output::new(lines, &situation));
    }
    situation.regroup(node, given, console).await?;
    let mut lines = vec![RECOVERED.to_owned()];
    lines.extend(situation.risk());
    let dead = Vec::from_iter(situation.missing());
    if !dead.is_empty() {
        lines.push("`messina nodetool recover --all` leads through the remaining steps. By hand, run `recovertablets` for strongly consistent tables.".to_owned());
        lines.push("To rebuild the replicas of the dead nodes, start new nodes with these options, or use `removenode --force`:".to_owned());
        lines.extend(
            dead.iter()
                .map(|one| format!("  --replace-node-first-boot {}", one.host_id)),
        );
    }
    let json = serde_json::json!({ "excluded": dead, "data_at_risk": situation.data_at_risk });
    Ok(Output::new(lines, json))
}

/// What follows the plan.
fn advice(situation: &Situation, given: &ArgMatches) -> Vec<String> {
    const ALL: &str =
        "`messina nodetool recover --all` leads through all steps to a healthy cluster.";
    let mut dead = situation.data_at_risk.iter().flat_map(|risk| &risk.nodes);
    if situation.status.has_quorum {
        return Vec::from_iter(
            dead.next()
                .map(|_| format!("If nodes are gone for good, {ALL}")),
        );
    }
    let names = Vec::from_iter(situation.missing().map(|one| one.address.as_str())).join(",");
    let last = match given.contains_id("nodes").then(|| situation.check_names(given)) {
        None => format!("To recover, repeat this command with: --confirm-dead {names}"),
        Some(Ok(())) => "Without --dry-run, the survivors would form a new group, and the named nodes could never return.".to_owned(),
        Some(Err(why)) => format!("Without --dry-run, the command would be refused: {why}."),
    };
    vec![ALL.to_owned(), last.trim_end().to_owned()]
}
