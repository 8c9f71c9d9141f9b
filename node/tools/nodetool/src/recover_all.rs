//! `recover --all`: from a lost majority to a healthy cluster.
//!
//! ```text
//! give up the dead ─► recover tablets ─► replace or remove the dead ─► rebuild ─► repair
//! ```
//!
//! It remembers nothing. Each step asks the cluster whether it is due, so the command can be repeated at any point, on any node.

use std::time::Duration;

use clap::ArgMatches;
use http::Method;
use node_api_types::{DataAtRisk, DeadNode};
use serde_json::json;

use crate::client::{Client, escaped};
use crate::operations::{Watched, with_progress};
use crate::output::Output;
use crate::placement::host_ids_by_name;
use crate::progress::Console;
use crate::recover::{RECOVERED, Situation};
use crate::{data_at_risk, recover_tablets, repair, transactions};

const AGAIN: &str = "messina nodetool recover --all";

const POLL_PERIOD: Duration = Duration::from_millis(250);

/// A wait ends after this many polls without progress.
const STALLED_POLLS: u32 = 60;

/// The steps of one run of the command.
struct Steps<'a> {
    node: &'a Client<'a>,
    given: &'a ArgMatches,
    console: Console<'a>,
}

pub(crate) async fn run(
    node: &Client<'_>,
    given: &ArgMatches,
    console: Console<'_>,
) -> Result<Output, String> {
    let steps = Steps {
        node,
        given,
        console,
    };
    let situation = Situation::fetch(node).await?;
    if given.get_flag("dry-run") {
        return steps.dry_run(&situation).await;
    }
    steps.give_up_the_dead(&situation).await?;
    steps.recover_tablets().await?;
    steps.remove_the_dead().await?;
    steps.rebuild().await?;
    steps.repair().await?;
    let risk = data_at_risk::fetch(node, &[]).await?;
    let mut lines = data_at_risk::emptied(&risk);
    // A tablet without any surviving replica has answered its transactions only since it began again.
    if !risk.emptied.is_empty() {
        lines.extend(transactions::affected(node, false).await);
    }
    lines.push(
        "The cluster is recovered: every tablet has its replicas, and is repaired.".to_owned(),
    );
    // An earlier run may have recovered the tablets, and the cluster does not remember that.
    lines.push(data_at_risk::REPAIR_VIEWS.to_owned());
    Ok(Output::new(lines, json!({ "emptied": risk.emptied })))
}

/// Counts the tokens that have no surviving replica. Neighbouring tablets share a range, so ranges would not show progress.
fn count_without_replica(risk: &DataAtRisk) -> u128 {
    let ranges = risk
        .tables
        .iter()
        .flat_map(|one| &one.ranges_without_replica);
    ranges
        .map(|(first, last)| u128::from(last.abs_diff(*first)) + 1)
        .sum()
}

/// Returns the line that tells the operator how to replace a dead node.
fn replacement(dead: &DeadNode) -> String {
    let DeadNode {
        address,
        host_id,
        data_center,
        rack,
        ..
    } = dead;
    match &dead.successor {
        Some(successor) => format!(
            "  wait until {successor} has joined in the place of {address}; its log says what it waits for"
        ),
        None => format!(
            "  for {address}, start a node with an empty directory and --dc {data_center} --rack {rack} --replace-node-first-boot {host_id}"
        ),
    }
}

impl Steps<'_> {
    /// Prints lines at once, so that the operator sees them even if a later step fails or takes hours.
    fn say(&self, lines: impl IntoIterator<Item = String>) {
        for line in lines {
            (self.console.write)(&format!("{line}\n"));
        }
    }

    fn begin(&self, step: u8, what: &str) {
        self.say([format!("Step {step} of 5: {what}")]);
    }

    /// Returns the line that asks the operator to confirm the dead nodes, unless they have. It names host ids, because a
    /// replacement may have the same address.
    fn confirmation(&self, situation: &Situation) -> Option<String> {
        let why = match self
            .given
            .contains_id("nodes")
            .then(|| situation.check_names(self.given))
        {
            Some(Ok(())) => return None,
            Some(Err(why)) => format!("{why}. If the missing nodes are"),
            None => "if the missing nodes are".to_owned(),
        };
        let ids = Vec::from_iter(situation.missing().map(|one| one.host_id.as_str())).join(",");
        let next = format!("Next: {why} gone for good, run: {AGAIN} --confirm-dead {ids}");
        Some(next.trim_end().to_owned())
    }

    async fn dry_run(&self, situation: &Situation) -> Result<Output, String> {
        let (mut lines, has_quorum) = (situation.plan(), situation.status.has_quorum);
        let lost = if has_quorum {
            recover_tablets::request(self.node, false).await?
        } else {
            Vec::new()
        };
        if !lost.is_empty() {
            lines.extend(recover_tablets::summary(&lost));
        }
        let dead = if self.given.get_flag("remove-dead") {
            "remove them"
        } else {
            "wait for their replacements"
        };
        lines.push(format!(
            "Without --dry-run, the command would give up the dead nodes, recover the strongly consistent tablets that have \
             lost their majority, {dead}, wait for all replicas, and repair all tables. Nothing was changed."
        ));
        if !has_quorum || situation.missing().next().is_some() {
            lines.extend(self.confirmation(situation));
        }
        Ok(Output::new(lines, situation))
    }

    async fn give_up_the_dead(&self, situation: &Situation) -> Result<(), String> {
        self.begin(1, "giving up the dead nodes");
        let missing = Vec::from_iter(situation.missing().map(|one| one.host_id.as_str()));
        if situation.status.has_quorum && missing.is_empty() {
            return Ok(());
        }
        if let Some(next) = self.confirmation(situation) {
            return Err([situation.plan(), vec![next]].concat().join("\n"));
        }
        self.say(situation.risk());
        if situation.status.has_quorum {
            let path = format!(
                "/raft/exclude_nodes?dead_nodes={}",
                escaped(&missing.join(","))
            );
            self.node.wait(Method::POST, &path).await?;
        } else {
            situation
                .regroup(self.node, self.given, self.console)
                .await?;
            self.say([RECOVERED.to_owned()]);
        }
        Ok(())
    }

    async fn recover_tablets(&self) -> Result<(), String> {
        self.begin(
            2,
            "recovering the strongly consistent tablets that have lost their majority",
        );
        let recovered = recover_tablets::request(self.node, true).await;
        let recovered =
            recovered.map_err(|why| format!("{why}\nNext: when that is settled, run: {AGAIN}"))?;
        if !recovered.is_empty() {
            self.say(recover_tablets::summary(&recovered));
            self.say(transactions::affected(self.node, true).await);
        }
        Ok(())
    }

    /// Waits while tablets without a surviving replica begin again empty, since no node can replace their last one before.
    async fn await_empty_tablets(&self) -> Result<DataAtRisk, String> {
        let (mut fewest, mut polls_left) = (u128::MAX, 0);
        loop {
            let risk = data_at_risk::fetch_excluded(self.node).await?;
            let left = count_without_replica(&risk);
            if left > 0 && fewest == u128::MAX {
                self.say([
                    "waiting: for the tablets without a surviving replica to begin again empty"
                        .to_owned(),
                ]);
            }
            if left < fewest {
                (fewest, polls_left) = (left, STALLED_POLLS);
            }
            if left == 0 || polls_left == 0 {
                return Ok(risk);
            }
            polls_left -= 1;
            tokio::time::sleep(POLL_PERIOD).await;
        }
    }

    /// Gives the nodes that have waited under the names of dead ones the time to replace them.
    async fn await_named_nodes(&self, mut dead: Vec<DeadNode>) -> Result<Vec<DeadNode>, String> {
        let named = host_ids_by_name(self.node).await;
        let is_awaited = |one: &DeadNode| {
            !one.is_being_removed && named.values().any(|host| *host == one.host_id)
        };
        if self.given.get_flag("remove-dead") || !dead.iter().any(is_awaited) {
            return Ok(dead);
        }
        self.say(["waiting: for empty nodes with the node_name of the dead ones, which replace them without further options".to_owned()]);
        for _ in 0..STALLED_POLLS {
            tokio::time::sleep(POLL_PERIOD).await;
            dead = data_at_risk::fetch_excluded(self.node).await?.nodes;
            if !dead.iter().any(is_awaited) {
                break;
            }
        }
        Ok(dead)
    }

    async fn remove_the_dead(&self) -> Result<(), String> {
        self.begin(3, "replacing or removing the dead nodes");
        let risk = self.await_empty_tablets().await?;
        let lacks_last_replicas = count_without_replica(&risk) > 0;
        let dead = self.await_named_nodes(risk.nodes).await?;
        let removes = |one: &&DeadNode| {
            one.is_being_removed || one.successor.is_none() && self.given.get_flag("remove-dead")
        };
        // Before any removal, which may wait for the replicas that a replacement is to take.
        let open = Vec::from_iter(dead.iter().filter(|one| !removes(one)).map(replacement));
        if !open.is_empty() && lacks_last_replicas {
            return Err(format!(
                "Next: some tablets have no surviving replica and have not begun again, so a replacement would be refused. \
                 `messina nodetool netstats` says what they wait for; if no node can own tablets, add one. Then run: {AGAIN}"
            ));
        }
        if !open.is_empty() {
            return Err(format!(
                "Next: replace the dead nodes:\n{}\nThen run: {AGAIN}\nTo go on with the other nodes, or with new ones that you add, run: {AGAIN} --remove-dead\n\
                 If a whole data center is lost, first take it out of each keyspace; see docs/operations/data-centers.md",
                open.join("\n")
            ));
        }
        for DeadNode {
            host_id, address, ..
        } in &dead
        {
            self.say([format!("Removing node {address}.")]);
            let path = format!("/storage_service/remove_node?host_id={host_id}&force=true");
            let (removal, watched) = (
                self.node.wait(Method::POST, &path),
                Watched::Request("remove node", host_id),
            );
            with_progress(self.node, removal, &watched, self.console).await?;
        }
        Ok(())
    }

    async fn rebuild(&self) -> Result<(), String> {
        self.begin(4, "waiting until every tablet has its replicas");
        let rebuild = self.node.wait(Method::POST, "/storage_service/rebuild");
        let rebuilt =
            with_progress(self.node, rebuild, &Watched::MissingReplicas, self.console).await;
        rebuilt
            .map(drop)
            .map_err(|why| format!("Next: {why}\nThen run: {AGAIN}"))
    }

    async fn repair(&self) -> Result<(), String> {
        self.begin(5, "repairing all tables");
        let everything = repair::cluster_command().try_get_matches_from(["repair"]);
        let everything = everything.map_err(|error| error.to_string())?;
        let repaired = repair::run(self.node, &everything, true, self.console).await;
        repaired
            .map(drop)
            .map_err(|why| format!("{why}\nNext: when that is settled, run: {AGAIN}"))
    }
}
